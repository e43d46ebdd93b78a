"""The local view of each member: its state, lag and tags.

Each node measures itself and reports to the others, so their values are up to half a second old.
"""

import struct
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

import trio

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.cluster.availability.absences import Absences
from phantomdb.control.cluster.availability.lag import LagMeter
from phantomdb.control.cluster.disks import Disks, is_stalled
from phantomdb.control.cluster.links import Links
from phantomdb.control.cluster.reports import Reported
from phantomdb.control.cluster.usage import Usage
from phantomdb.core import GroupStatus, Node, messages
from phantomdb.core.messages import NodeReport
from phantomdb.core.profile import Lag

#: A connected member that has not reported for this long is paused or partitioned.
SILENT_S = 5.0
#: The states of a member that sends nothing.
AWAY = ("unreachable", "stopped", "silent")


def _pack_groups(groups: Collection[int]) -> bytes:
    return struct.pack(f">{len(groups)}I", *sorted(groups))


def _unpack_groups(packed: bytes) -> frozenset[int]:
    return frozenset(group for (group,) in struct.iter_unpack(">I", packed))


@dataclass(frozen=True, slots=True)
class MemberView:
    """A member with its latest `report`.

    `state` is `running`, `starting`, `stopping`, `degraded` (full disk), `stalled` (unresponsive
    disk), `damaged` (corrupt data), or one of `AWAY`.
    """

    node: int
    name: str
    state: str
    report: NodeReport | None
    #: Whether it votes in the system group.
    is_voter: bool = True

    @property
    def lag(self) -> Lag | None:
        """The member's lag, if known."""
        if self.report is None or not self.report.has_caught_up or self.state in AWAY:
            return None
        return Lag(self.report.lag_bytes, self.report.lag_ms)

    @property
    def usage(self) -> Usage | None:
        """The member's usage, if it is reachable and reports it."""
        if self.report is None or self.state in AWAY:
            return None
        return Usage.from_wire(self.report.usage)

    @property
    def damage(self) -> tuple[str, ...]:
        """Descriptions of the damage that the member reports."""
        return tuple(self.report.damage.splitlines()) if self.report else ()

    @property
    def damaged_groups(self) -> frozenset[int]:
        """The groups of which the member has no intact copy."""
        return _unpack_groups(self.report.damaged_groups if self.report else b"")

    @property
    def suspect_groups(self) -> frozenset[int]:
        """The groups in which the member's replica may be rejected."""
        return _unpack_groups(self.report.suspect_groups if self.report else b"")

    @property
    def is_nofailover(self) -> bool:
        """Whether the member is tagged `nofailover`."""
        return self.report is not None and self.report.tags.get("nofailover") == "true"


class Roster:
    """Sends this node's reports, and stores those of the others."""

    def __init__(self, node: Node, disks: Disks, links: Links, own: NodeReport) -> None:
        """`own` supplies the constant fields of this node's report."""
        self._node = node
        self._disks = disks
        self._links = links
        self._own = own
        self._absences = Absences()
        self._reports: dict[int, tuple[NodeReport, float]] = {}
        self._meters: defaultdict[int, LagMeter] = defaultdict(LagMeter)
        #: The position of each group's leader, as it last reported.
        self._positions: dict[int, int] = {}
        #: The groups that were measured for the last report, and when that was.
        self._measured_groups: set[int] = set()
        self._reported_at = 0.0

    def linked(self, peer: int) -> None:
        """Forget a member's last report on a new link: it may have restarted or upgraded."""
        self._reports.pop(peer, None)

    def heard(self, peer: int, report: NodeReport) -> None:
        """Store a member's report."""
        self._reports[peer] = (report, trio.current_time())

    def set_usage(self, usage: Usage) -> None:
        """Set the usage that this node reports from now on."""
        self._own = replace(self._own, usage=usage.to_wire())

    def set_damage(
        self, lines: Sequence[str], groups: Collection[int], suspects: Collection[int]
    ) -> None:
        """Set the damage that this node reports from now on."""
        if lines or self._own.damage:
            self._own = replace(
                self._own,
                damage="\n".join(lines),
                damaged_groups=_pack_groups(groups),
                suspect_groups=_pack_groups(suspects),
            )

    def on_group_reports(self, groups: Sequence[Reported]) -> None:
        """Record a leader's commit indexes, unless they are from another term."""
        now, terms = trio.current_time(), {group.id: group.term for group in self._node.status()}
        for reported in groups:
            if terms.get(reported.led.group) == reported.led.term:
                self._meters[reported.led.group].heard(reported.led.commit, now)
                self._positions[reported.led.group] = reported.position

    def _groups_to_measure(self, now: float) -> list[GroupStatus]:
        """Return the replicas whose lag counts. A shard that is still arriving does not."""
        own = self._node.id
        groups = [g for g in self._node.status() if g.id <= ROWS_GROUP or own in g.committed.voters]
        numbers = {group.id for group in groups}
        if self._own.has_caught_up:
            # A new voter was empty or had caught up at the last report.
            for number in numbers - self._measured_groups:
                self._meters[number].was_current(self._reported_at)
        for number in self._meters.keys() - numbers:
            del self._meters[number]
        self._measured_groups, self._reported_at = numbers, now
        for group in groups:
            if group.leader == own:
                self._meters[group.id].heard(group.applied, now)
        return groups

    def _lag_bytes(self, groups: Sequence[GroupStatus]) -> int:
        behind = (group for group in groups if self._meters[group.id].is_behind)
        return sum(max(0, self._positions.get(group.id, 0) - group.position) for group in behind)

    def send_report(self, phase: str) -> None:
        """Measure this node's lag, and send its report to the others."""
        now = trio.current_time()
        groups = self._groups_to_measure(now)
        lags = [self._meters[group.id].lag_s(group.applied, now) for group in groups] or [None]
        position = sum(group.position for group in self._node.status())
        self._own = replace(
            self._own,
            phase=phase,
            position=position,
            has_caught_up=None not in lags,
            lag_bytes=self._lag_bytes(groups),
            lag_ms=round(1_000 * max(lag or 0 for lag in lags)),
            linked=[member.node for member in self.members() if member.state not in AWAY],
        )
        for peer in self._links.connected:
            self._node.send_control(peer, messages.encode(self._own))

    def note_absences(self) -> None:
        """Record which members are away. Call this regularly."""
        away = [member.node for member in self.members() if member.state in AWAY]
        self._absences.look(away, trio.current_time())

    def away_s(self, number: int) -> float:
        """Return for how long a member has been away while this node ran; 0 if it is reachable."""
        return self._absences.away_s(number) if self.member(number).state in AWAY else 0.0

    @property
    def own(self) -> MemberView:
        """The local node."""
        return self.member(self._node.id)

    def is_stopping(self) -> bool:
        """Whether the local node is shutting down, and so transfers its groups at its own pace."""
        return self._own.phase == "stopping"

    def members(self) -> list[MemberView]:
        """Return all members, ordered by number."""
        return [self.member(number) for number in sorted(self._node.members)]

    def member(self, number: int) -> MemberView:
        """Return the member with that number. A removed one is unreachable."""
        now, is_own = trio.current_time(), number == self._node.id
        report, heard_at = (self._own, now) if is_own else self._reports.get(number, (None, now))
        phase, disk = report.phase if report else "serving", self._disks.of(number)
        if not is_own and number not in self._links.connected:
            state = "stopped" if phase == "stopping" else "unreachable"
        elif now - heard_at > SILENT_S:
            state = "silent"
        elif phase != "serving":
            state = phase
        elif is_stalled(disk):
            state = "stalled"
        elif report and report.damaged_groups and not disk.is_short:
            state = "damaged"
        else:
            state = "degraded" if disk.is_short else "running"
        name, _ = self._node.members.get(number, (f"node {number}", ""))
        system = self._node.find_group(SYSTEM_GROUP)
        return MemberView(
            number, name, state, report, system is not None and number in system.voters
        )
