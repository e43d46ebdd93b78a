"""Waits until an open node can serve from groups 1 and 2, and says what it is waiting for.

A restarted node needs their leaders. A joiner first needs replicas, which it makes once the leaders
have added it, and then their contents. Only then does it become `up` in the list of nodes.
"""

from collections.abc import Mapping
from functools import partial

import trio

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.periodic import every, until_done
from phantomdb.control.cluster.availability.roster import AWAY, Roster
from phantomdb.control.cluster.formation import Waiting
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.nodes import NodeState
from phantomdb.core import Node
from phantomdb.server.node.health import NodeHealth

#: The polling interval.
LOOK_S = 0.02
#: A shorter wait is part of every start, and is not logged.
QUIET_S = 3.0
_FIRST_GROUPS = (SYSTEM_GROUP, ROWS_GROUP)


class Arrival:
    """The last steps of one node's start."""

    def __init__(
        self, node: Node, membership: Membership, roster: Roster, health: NodeHealth
    ) -> None:
        self._node = node
        self._membership = membership
        self._roster = roster
        self._health = health

    async def run(self, nursery: trio.Nursery, labels: Mapping[str, str] | None) -> None:
        """Return once the node can serve. Tasks that need not hold it up go on in `nursery`."""
        is_joining = self._membership.state == NodeState.JOINING
        async with trio.open_nursery() as waits:
            waits.start_soon(self._explain)
            while self._obstacles():
                await trio.sleep(LOOK_S)
            if is_joining:
                for group in _FIRST_GROUPS:
                    barrier = partial(self._node.barrier, group)
                    await until_done(f"catch up in group {group}", barrier)
                await self._announce()
                await self._register(labels)
            waits.cancel_scope.cancel()
        self._health.missing = {}
        if not is_joining:
            nursery.start_soon(self._announce)
            nursery.start_soon(self._register, labels)

    async def _announce(self) -> None:
        await until_done("publish this node's addresses", self._membership.announce)

    async def _register(self, labels: Mapping[str, str] | None) -> None:
        register = partial(self._membership.register, labels)
        await until_done("update this node's entry in the list of nodes", register)

    async def _explain(self) -> None:
        waiting, since = Waiting(), trio.current_time()

        def explain() -> None:
            missing = self._obstacles() or {"groups 1 and 2": "this node is catching up"}
            away = [member for member in self._roster.members() if member.state in AWAY]
            self._health.missing = missing | {
                member.name: f"it is {member.state}" for member in away
            }
            if trio.current_time() - since >= QUIET_S:
                waiting.say(self._health.missing)

        await every("explain the wait for groups", LOOK_S * 10, explain)

    def _obstacles(self) -> dict[str, str]:
        """Return what keeps each of the first groups from being usable here."""
        obstacles = {}
        for number in _FIRST_GROUPS:
            group = self._node.find_group(number)
            if group is None:
                obstacles[f"group {number}"] = "its leader has not added this node yet"
            elif group.is_installing:
                obstacles[f"group {number}"] = "this node is receiving a snapshot"
            elif not group.leader:
                obstacles[f"group {number}"] = "it has no leader"
        return obstacles
