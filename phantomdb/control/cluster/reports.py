"""Periodic reports between nodes: each node's disk, and each leader's groups.

Only a leader knows its replicas' progress, and only a node knows its disk. Every leader reports to
every node, so a node learns of groups that it does not hold, and that it has joined or left one.
Reports repeat, so a lost one is harmless. One from an older term is ignored.

An idle group repeats its entry, so an entry is built and parsed only when it has changed.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

import cbor2
import trio

from phantomdb.base.periodic import every
from phantomdb.control.cluster.disks import Disks
from phantomdb.control.consensus.members import Actual
from phantomdb.core import GroupStatus, Node, messages
from phantomdb.core.messages import GroupEntry, GroupReport, LedGroup
from phantomdb.core.status import Members

#: The interval between reports.
REPORT_S = 0.5
#: The delay of an early report, which gathers the changes of many groups. A report costs every
#: node time for each group, so beyond 40 groups the delay grows with their number.
GATHER_S = 0.01
GATHER_PER_GROUP_S = 0.000_25
#: A node that has not reported a group for this long no longer counts as its leader.
STALE_S = 5.0


def actual_of(group: GroupStatus) -> Actual:
    """Return the state of a group that this node leads."""
    ready = {member.node for member in group.members if member.is_caught_up and member.is_heard} | {
        group.leader
    }
    voters, learners = frozenset(group.committed.voters), frozenset(group.committed.learners)
    return Actual(group.leader, voters, learners, frozenset(ready))


@dataclass(frozen=True, slots=True)
class Reported:
    """A group as its leader last reported it."""

    leader: int
    led: LedGroup
    #: The committed members.
    members: Members
    #: The members that have caught up.
    ready: frozenset[int]
    #: Bytes of all entries that the leader has applied.
    position: int
    #: Bytes of snapshots that the leader has sent so far.
    sent_bytes: int

    @property
    def actual(self) -> Actual:
        """The group's state, as placement sees it."""
        voters, learners = frozenset(self.members.voters), frozenset(self.members.learners)
        return Actual(self.leader, voters, learners, self.ready)


class Reports:
    """Sends this node's reports, and stores the group reports of all nodes."""

    def __init__(self, node: Node, disks: Disks) -> None:
        self._node = node
        self._disks = disks
        #: The newest report of each group, whoever led it.
        self.groups: dict[int, Reported] = {}
        #: Called when a group's leader, members or caught-up members have changed.
        self.on_change: Callable[[], None] = lambda: None
        #: The number of such changes.
        self.version = 0
        #: Each node's last report, parsed as well, and when it came.
        self._last: dict[int, tuple[GroupReport, list[Reported], float]] = {}
        #: The led groups of this node's last report, and that report.
        self._own: tuple[list[GroupStatus], GroupReport, bytes] = ([], GroupReport([]), b"")
        #: By group: the status and its entry in that report.
        self._own_entries: dict[int, tuple[GroupStatus, GroupEntry]] = {}
        #: By node and group: the entry in its last report, and the same parsed.
        self._parsed: dict[int, dict[int, tuple[GroupEntry, Reported]]] = {}
        self._is_due = trio.Event()

    def send_soon(self) -> None:
        """Report without waiting for the interval."""
        self._is_due.set()

    async def run(self, connected: Callable[[], frozenset[int]]) -> None:
        """Report to all `connected` peers until cancelled."""
        report = partial(self._report, connected)
        await every(
            "report to peers", REPORT_S, report, wake=self._wait_until_due, sleeps_first=True
        )

    async def _wait_until_due(self) -> None:
        await self._is_due.wait()

    async def _report(self, connected: Callable[[], frozenset[int]]) -> None:
        if self._is_due.is_set():
            await trio.sleep(max(GATHER_S, GATHER_PER_GROUP_S * len(self._node.status())))
            self._is_due = trio.Event()
            await self._node.look()
        reported = [messages.encode(self._disks.report()), self._report_groups()]
        for peer in connected():
            for message in filter(None, reported):
                self._node.send_control(peer, message)

    def _report_groups(self) -> bytes:
        """Return the report of the led groups; empty if there are none, and were none before."""
        led = [group for group in self._node.status() if group.leader == self._node.id]
        before, report, encoded = self._own
        if led != before:
            report = self._report_of(led)
            encoded = messages.encode(report)
        self._own = led, report, encoded if led else b""
        self.heard(self._node.id, report)
        return encoded

    def _report_of(self, led: Sequence[GroupStatus]) -> GroupReport:
        before, self._own_entries = self._own_entries, {}
        for group in led:
            known = before.get(group.id)
            entry = known[1] if known and known[0] is group else _entry_of(group)
            self._own_entries[group.id] = group, entry
        entries = [entry for _, entry in self._own_entries.values()]
        return GroupReport(
            [entry[0] for entry in entries], cbor2.dumps([entry[1] for entry in entries])
        )

    def _parse_changes(self, peer: int, report: GroupReport) -> list[Reported]:
        before, parsed = self._parsed.get(peer, {}), []
        for entry in _entries_of(report):
            group, *_ = entry[0]
            known = before.get(group)
            parsed.append(known if known and known[0] == entry else (entry, _parse(peer, entry)))
        self._parsed[peer] = {pair[1].led.group: pair for pair in parsed}
        return [reported for _, reported in parsed]

    def heard(self, peer: int, report: GroupReport) -> Sequence[Reported]:
        """Store and return a leader's groups. Raises `ValueError` or `TypeError` if invalid."""
        last = self._last.get(peer)
        is_repeat = last is not None and last[0] == report
        groups = last[1] if last is not None and is_repeat else self._parse_changes(peer, report)
        self._last[peer] = report, groups, trio.current_time()
        if not is_repeat and sum(map(self._store, groups)):
            self.version += 1
            self.on_change()
        return groups

    def _store(self, new: Reported) -> bool:
        """Keep a group's report unless it is outdated. Returns whether it has changed."""
        old = self.groups.get(new.led.group)
        if old and (old is new or new.led.term < old.led.term):
            return False
        # A new leader may not know yet that the last change was committed.
        if old and new.members.is_before(old.members):
            new = replace(new, members=old.members)
        self.groups[new.led.group] = new
        return not old or (old.leader, old.members, old.ready) != (
            new.leader,
            new.members,
            new.ready,
        )

    def leaders(self, connected: frozenset[int]) -> dict[int, int]:
        """Return the leader of each group that has a known one. A local voter knows best."""
        now, node = trio.current_time(), self._node
        leaders = {
            group.led.group: peer
            for peer, (_, groups, heard_at) in self._last.items()
            if peer in connected and now - heard_at < STALE_S
            for group in groups
            if self.groups[group.led.group].leader == peer
        }
        for group in node.status():
            reported = self.groups.get(group.id)
            if group.leader and (reported is None or group.term >= reported.led.term):
                leaders[group.id] = group.leader
            elif reported is None or group.term >= reported.led.term:
                leaders.pop(group.id, None)
        return leaders

    def replicas(self, number: int) -> tuple[int, int, Mapping[int, int]]:
        """Return a group's term, its commit index, and each node's applied index.

        On a follower they come from the leader's report, or else cover only the local replica.
        """
        group, reported = self._node.find_group(number), self.groups.get(number)
        if group and group.members:
            return (
                group.term,
                group.commit,
                {member.node: member.applied for member in group.members},
            )
        if reported and (group is None or reported.led.term >= group.term):
            return reported.led.term, reported.led.commit, reported.led.applied
        return (group.term, group.commit, {self._node.id: group.applied}) if group else (0, 0, {})


def _entry_of(group: GroupStatus) -> GroupEntry:
    applied = {member.node: member.applied for member in group.members}
    [progress] = GroupReport.of([LedGroup(group.id, group.term, group.commit, applied)]).groups
    ready, sent_bytes = (
        sorted(actual_of(group).ready),
        sum(member.sent_bytes for member in group.members),
    )
    return progress, [group.committed.to_wire(), ready, group.position, sent_bytes]


def _entries_of(report: GroupReport) -> list[GroupEntry]:
    if not report.groups:
        return []
    try:
        details = cbor2.loads(report.details)
    except (cbor2.CBORDecodeError, RecursionError) as error:
        raise ValueError("the details of a group report are not CBOR") from error
    return [
        (progress, list(detail)) for progress, detail in zip(report.groups, details, strict=True)
    ]


def _parse(leader: int, entry: GroupEntry) -> Reported:
    progress, details = entry
    [led] = GroupReport([progress]).led()
    members, ready, position, sent_bytes, *_ = details
    if not all(
        type(number) is int and 0 <= number < 1 << 63 for number in (position, sent_bytes, *ready)
    ):
        raise ValueError("a group report has a number out of range")
    return Reported(leader, led, Members.from_wire(members), frozenset(ready), position, sent_bytes)
