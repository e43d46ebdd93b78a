"""Periodic reports between nodes: each node's disk, and each leader's groups.

Only a leader knows its replicas' progress, and only a node knows its disk. Reports repeat, so a
lost one is harmless. One from an older term is ignored.
"""

from collections.abc import Callable

import trio

from phantomdb.cluster.disks import Disks
from phantomdb.core import GroupStatus, Node
from phantomdb.wire import messages
from phantomdb.wire.messages import GroupReport, LedGroup, Message

#: The interval between reports.
REPORT_S = 0.5


class Reports:
    """Sends this node's reports, and stores the group reports of others."""

    def __init__(self, node: Node, disks: Disks) -> None:
        self._node = node
        self._disks = disks
        #: The newest report of each group that this node is in, whoever led it.
        self._told: dict[int, LedGroup] = {}

    async def run(self, connected: Callable[[], frozenset[int]]) -> None:
        """Report to all `connected` peers until cancelled."""
        while True:
            await trio.sleep(REPORT_S)
            told = [messages.encode(message) for message in self._own()]
            for peer in connected():
                for message in told:
                    self._node.send_control(peer, message)

    def _own(self) -> list[Message]:
        led = [
            LedGroup(g.id, g.term, g.commit, {m.node: m.applied for m in g.members})
            for g in self._node.status()
            if g.leader == self._node.id
        ]
        report = self._disks.report()
        return [report, GroupReport.of(led)] if led else [report]

    def heard(self, report: GroupReport) -> None:
        """Store a leader's report. Raises `ValueError` or `TypeError` if it is invalid."""
        own = {group.id for group in self._node.status()}
        self._told |= {led.group: led for led in report.led() if led.group in own}

    def replicas(self, group: GroupStatus) -> tuple[int, dict[int, int]]:
        """Return a group's commit index and each node's applied index.

        On a follower they come from the leader's report, or else cover only the local replica.
        """
        if group.members:
            return group.commit, {member.node: member.applied for member in group.members}
        told = self._told.get(group.id)
        if told is not None and told.term == group.term:
            return told.commit, told.applied
        return group.commit, {self._node.id: group.applied}
