"""The local view of each member: its state, lag and tags.

Each node measures itself and reports to the others, so their values are up to half a second old.
"""

from collections import defaultdict
from dataclasses import dataclass, replace

import trio

from phantomdb.cluster.availability.absences import Absences
from phantomdb.cluster.availability.lag import LagMeter
from phantomdb.cluster.disks import Disks, is_stalled
from phantomdb.cluster.links import Links
from phantomdb.core import Node
from phantomdb.core.profile import Lag
from phantomdb.wire import messages
from phantomdb.wire.messages import GroupReport, NodeReport

#: A connected member that has not reported for this long is paused or partitioned.
SILENT_S = 5.0
#: The states of a member that sends nothing.
AWAY = ("unreachable", "stopped", "silent")


@dataclass(frozen=True, slots=True)
class Seen:
    """A member with its latest `report`.

    `state` is `running`, `starting`, `stopping`, `degraded` (full disk), `stalled` (unresponsive
    disk), or one of `AWAY`.
    """

    node: int
    name: str
    state: str
    report: NodeReport | None

    @property
    def lag(self) -> Lag | None:
        """The member's lag, if known."""
        if self.report is None or not self.report.has_caught_up or self.state in AWAY:
            return None
        return Lag(self.report.lag_bytes, self.report.lag_ms)

    @property
    def shuns_leading(self) -> bool:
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
        self._told: dict[int, tuple[NodeReport, float]] = {}
        self._meters: defaultdict[int, LagMeter] = defaultdict(LagMeter)
        #: How many groups there were at the last report, and when that was.
        self._group_count, self._told_at = 0, 0.0

    def linked(self, peer: int) -> None:
        """Forget a member's last report on a new link: it may have restarted or upgraded."""
        self._told.pop(peer, None)

    def heard(self, peer: int, report: NodeReport) -> None:
        """Store a member's report."""
        self._told[peer] = (report, trio.current_time())

    def heard_of_groups(self, report: GroupReport) -> None:
        """Record a leader's commit indexes, unless they are from another term."""
        terms = {group.id: group.term for group in self._node.status()}
        for led in report.led():
            if terms.get(led.group) == led.term:
                self._meters[led.group].heard(led.commit, trio.current_time())

    def tell(self, phase: str) -> None:
        """Measure this node's lag, and send its report to the others."""
        now, groups = trio.current_time(), self._node.status()
        for group in groups:
            if group.leader == self._node.id:
                self._meters[group.id].heard(group.applied, now)
        if self._own.has_caught_up:
            # A group that was added since the last report was empty at that time.
            for group in groups[self._group_count :]:
                self._meters[group.id].was_current(self._told_at)
        self._group_count, self._told_at = len(groups), now
        lags = [self._meters[group.id].lag_s(group.applied, now) for group in groups] or [None]
        position = sum(group.position for group in groups)
        furthest = max([position, *(report.position for report, _ in self._told.values())])
        is_behind = any(meter.is_behind for meter in self._meters.values())
        self._own = replace(
            self._own,
            phase=phase,
            position=position,
            has_caught_up=None not in lags,
            lag_bytes=furthest - position if is_behind else 0,
            lag_ms=round(1_000 * max(lag or 0 for lag in lags)),
            linked=[it.node for it in self.members() if it.state not in AWAY],
        )
        for peer in self._links.reading(messages.AVAILABILITY):
            self._node.send_control(peer, messages.encode(self._own))

    def note_absences(self) -> None:
        """Record which members are away. Call this regularly."""
        away = [member.node for member in self.members() if member.state in AWAY]
        self._absences.look(away, trio.current_time())

    def away_s(self, number: int) -> float:
        """Return for how long a member has been away while this node ran; 0 if it is reachable."""
        return self._absences.away_s(number) if self.member(number).state in AWAY else 0.0

    @property
    def own(self) -> Seen:
        """The local node."""
        return self.member(self._node.id)

    def members(self) -> list[Seen]:
        """Return all members, ordered by number."""
        return [self.member(number) for number in sorted(self._node.members)]

    def member(self, number: int) -> Seen:
        """Return the member with that number. A removed one is unreachable."""
        now, is_own = trio.current_time(), number == self._node.id
        report, heard_at = (self._own, now) if is_own else self._told.get(number, (None, now))
        phase, disk = report.phase if report else "serving", self._disks.of(number)
        if not is_own and number not in self._links.connected:
            state = "stopped" if phase == "stopping" else "unreachable"
        elif now - heard_at > SILENT_S:
            state = "silent"
        elif phase != "serving":
            state = phase
        elif is_stalled(disk):
            state = "stalled"
        else:
            state = "degraded" if disk.is_short else "running"
        name, _ = self._node.members.get(number, (f"node {number}", ""))
        return Seen(number, name, state, report)
