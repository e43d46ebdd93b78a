"""Transfers the leaderships of a stopping node, each once its open transactions have ended.

The system group has no clients' transactions and moves at once, so there is a primary throughout.
"""

from collections.abc import Callable

import trio

from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.periodic import every
from phantomdb.control.cluster.links import Links
from phantomdb.control.sharding.transfers import Transfers
from phantomdb.core import Node

#: How long transfers may take once they wait for no transaction: one election timeout, which is
#: enough for a healthy target to catch up.
HAND_OVER_S = 1.0
#: How long a group's new transactions wait during the first attempt, and during the last.
PAUSE_S = 0.25
#: The polling interval for remaining leaderships and requests.
LOOK_AGAIN_S = 0.01

#: Gives each of some groups the member that should lead it next, or 0 for any.
type Targets = Callable[[list[int]], dict[int, int]]


class Handover:
    """The transfers of all groups that this node leads. Safe to cancel at any point."""

    def __init__(self, node: Node, links: Links, targets: Targets, patience_s: float) -> None:
        """After `patience_s`, groups move although transactions are open."""
        self._node = node
        self._links = links
        self._targets = targets
        self._transfers = Transfers(node, patience_s, PAUSE_S)
        self._forced_at = trio.current_time() + patience_s
        #: When a transfer last had to wait for transactions.
        self._waited_at = trio.current_time()

    async def finish(self) -> bool:
        """Transfer every group that has a successor. Return false if one has not taken over."""
        self._waited_at = trio.current_time()
        while await self._leave_all():
            if trio.current_time() > self._waited_at + HAND_OVER_S:
                return False
            await trio.sleep(LOOK_AGAIN_S)
        return True

    async def run(self) -> None:
        """Transfer groups until cancelled, also those that return to this node."""
        await every("transfer leaderships", LOOK_AGAIN_S, self._leave_all)

    async def _leave_all(self) -> bool:
        """Try to transfer every group that this node leads. Return whether any has a successor."""
        await self._node.look()
        pending = []

        async def leave(group: int, target: int) -> None:
            pending.append(await self._leave(group, target))

        # Concurrently, so that one iteration of the reactor handles all groups.
        async with trio.open_nursery() as nursery:
            for group, target in self._targets(self._node.led()).items():
                nursery.start_soon(leave, group, target)
        return any(pending)

    async def _leave(self, group: int, target: int) -> bool:
        node = self._node
        successors = self._successors(group)
        if group == SYSTEM_GROUP or not successors or trio.current_time() >= self._forced_at:
            return await node.leave(group, target, pause_s=PAUSE_S) or await node.leave(group)
        if not await self._transfers.attempt(group, target if target in successors else 0):
            self._waited_at = trio.current_time()
        return True

    def _successors(self, group: int) -> frozenset[int]:
        """Return the other nodes that could lead a group."""
        status = self._node.find_group(group)
        members = status.members if status else ()
        able = {
            member.node
            for member in members
            if member.is_voter and member.is_heard and not member.too_far_behind
        }
        return self._links.connected & able
