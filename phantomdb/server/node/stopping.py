"""Graceful shutdown of a node.

The node first transfers its leaderships, so that the others wait for one vote instead of an
election timeout. It then finishes the statements that run here, and flushes and closes its links.
All of this shares the grace period, and a second signal skips the rest of it.

If a load balancer has recently routed clients here, the node fails its health checks first and
keeps listening for a *notice* period, so that no client is sent to a closed port.
"""

import logging
import math
from collections.abc import Awaitable, Callable

import trio

from phantomdb.base.settings import Limits
from phantomdb.control.cluster.links import Links
from phantomdb.core import Node, Reactor

logger = logging.getLogger("phantomdb.node.stopping")

#: How long the node tries to transfer its leaderships: one election timeout, which is enough for a
#: healthy target to catch up.
HAND_OVER_S = 1.0
#: How long a group's open transactions may take to end before it is transferred.
PAUSE_S = 0.25
#: The polling interval for remaining leaderships and requests.
LOOK_AGAIN_S = 0.01
#: How long peers may take to close their links.
FINISH_S = 0.5
#: How long a node that has not joined yet keeps its connections open after a stop request.
REPLY_S = 0.2
#: The minimum time allowed for the final sync, even if the grace period is used up.
CLOSE_S = 1.0
#: A load balancer counts as present if it has checked this recently.
WATCHED_S = 10.0

#: Gives each of some groups the member that should lead it next, or 0 for any.
Targets = Callable[[list[int]], dict[int, int]]


class Stopping:
    """The state and steps of a graceful shutdown."""

    def __init__(self, limits: Limits) -> None:
        self._grace_s = limits.grace_s
        self._notice_s = limits.notice_s
        #: The count of successful health checks, and when it last grew.
        self._invitations, self._invited_at = 0, -math.inf
        self.transfer_targets: Targets = lambda groups: dict.fromkeys(groups, 0)
        #: Set once the shutdown has begun.
        self.begun = trio.Event()
        #: Set once the client listeners are closed and the last session has ended.
        self.clients_gone = trio.Event()
        #: The deadline of the shutdown; infinite until it begins.
        self._end_of_grace = math.inf

    def begin(self, grace_s: float | None) -> None:
        """Begin the shutdown, optionally with another grace period. 0 also skips the notice."""
        if grace_s is not None and not self.begun.is_set():
            self._grace_s, self._notice_s = grace_s, min(grace_s, self._notice_s)
        self.begun.set()

    def watch(self, node: Node) -> None:
        """Note whether a load balancer has checked this node since the last call."""
        if (invitations := node.stats()["invitations"]) != self._invitations:
            self._invitations, self._invited_at = invitations, trio.current_time()

    def patience_s(self) -> float:
        """Return the time allowed for the final sync: the rest of the grace, or `CLOSE_S`."""
        left_s = self._end_of_grace - trio.current_time()
        return max(CLOSE_S, min(self._grace_s, left_s))

    async def run(
        self,
        reactor: Reactor,
        node: Node | None,
        links: Links | None,
        *,
        skip: Callable[[], Awaitable[None]],
    ) -> None:
        """Shut down in order, until the grace period ends or `skip` returns."""
        now = trio.current_time()
        notice_s = self._notice_s if now < self._invited_at + WATCHED_S else 0.0
        self._end_of_grace = now + notice_s + max(self._grace_s, HAND_OVER_S)
        async with trio.open_nursery() as nursery:
            nursery.cancel_scope.deadline = self._end_of_grace
            nursery.start_soon(_cancel_on, skip, nursery.cancel_scope)
            if node is not None and notice_s:
                with trio.move_on_after(notice_s):
                    await _keep_handing_over(node, self.transfer_targets)
            reactor.drain(self._grace_s)
            if node is not None and links is not None:
                await _stop_in_order(node, links, self.clients_gone, self.transfer_targets)
            else:
                # The reactor may still have to write the reply to the stop request.
                await trio.sleep(REPLY_S)
            nursery.cancel_scope.cancel()


async def _cancel_on(skip: Callable[[], Awaitable[None]], scope: trio.CancelScope) -> None:
    await skip()
    scope.cancel()


async def _stop_in_order(
    node: Node, links: Links, clients_gone: trio.Event, targets: Targets
) -> None:
    """Transfer leaderships, finish requests and close links. Safe to cancel at any point."""
    with trio.move_on_after(HAND_OVER_S):
        await _hand_over(node, targets)
    async with trio.open_nursery() as nursery:
        # A leadership may return to this node if no other can hold it.
        nursery.start_soon(_keep_handing_over, node, targets)
        await clients_gone.wait()
        while await _serves(node):
            await trio.sleep(LOOK_AGAIN_S)
        nursery.cancel_scope.cancel()
    with trio.move_on_after(FINISH_S):
        await links.finish()


async def _serves(node: Node) -> bool:
    """Whether any gateway's statements are still running on this node."""
    await node.look()
    return node.stats()["requests"] > 0


async def _leave_all(node: Node, targets: Targets) -> bool:
    """Start transferring every group that this node leads. Return whether any had a target."""
    await node.look()
    started = []

    async def leave(group: int, target: int) -> None:
        started.append(await node.leave(group, target, pause_s=PAUSE_S) or await node.leave(group))

    # Concurrently, so that one iteration of the reactor handles all groups.
    async with trio.open_nursery() as nursery:
        for group, target in targets(node.led()).items():
            nursery.start_soon(leave, group, target)
    return any(started)


async def _hand_over(node: Node, targets: Targets) -> None:
    """Return once this node's leadership transfers are complete."""
    while await _leave_all(node, targets):
        await trio.sleep(LOOK_AGAIN_S)
    logger.info("leadership transfer is complete")


async def _keep_handing_over(node: Node, targets: Targets) -> None:
    while True:
        await _leave_all(node, targets)
        await trio.sleep(LOOK_AGAIN_S)
