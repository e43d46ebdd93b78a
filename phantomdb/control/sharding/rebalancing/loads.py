"""Measures the groups that this node leads, and keeps the loads that all leaders report.

Loads have a message of their own, because the reports of groups are cheap only while they repeat.
"""

from collections import Counter, deque
from collections.abc import Callable, Collection, Mapping, Sequence

import trio

from phantomdb.base.periodic import every
from phantomdb.control.cluster.reports import Reports
from phantomdb.control.sharding.load import Load
from phantomdb.core import Node, messages
from phantomdb.core.messages import LoadReport
from phantomdb.core.node import LeaderLoad

#: The interval between reports. A short `--balance-after-s` lowers it, down to `_REPORT_S_MIN`.
REPORT_S = 10.0
_REPORT_S_MIN = 0.5
#: A load is the mean over this many intervals.
_INTERVALS = 6
_SAMPLES = 256
#: A group's main sender has more than this share of its requests.
_SENDER_SHARE = 0.6
_STALE_S = 3 * REPORT_S

#: A group's requests, keys read and bytes written so far.
type Counts = tuple[int, int, int]


class Rates:
    """Turns the counts of leaders into rates. A new term has none until its second reading."""

    def __init__(self) -> None:
        self._readings: dict[tuple[int, int], deque[tuple[float, Counts]]] = {}

    def report(self, counts: Mapping[tuple[int, int], Counts], now: float) -> LoadReport:
        """Take the counts by group and term, and return their rates."""
        self._readings = {key: self._readings.get(key, deque(maxlen=_INTERVALS)) for key in counts}
        groups = []
        for group_and_term, readings in self._readings.items():
            if readings:
                read_at, before = readings[0]
                pairs = zip(before, counts[group_and_term], strict=True)
                rates = (round(max(new - old, 0) / (now - read_at)) for old, new in pairs)
                groups.append([*group_and_term, *rates])
            readings.append((now, counts[group_and_term]))
        return LoadReport(groups)


class Senders:
    """Finds the node that has sent most of each group's recent requests."""

    def __init__(self, own_node: int) -> None:
        self._own_node = own_node
        self._readings: dict[tuple[int, int], deque[Counter[int]]] = {}

    def main(self, led: Sequence[LeaderLoad]) -> dict[int, int]:
        """Take a reading, and return the main sender of each group that has one."""
        terms = ((load.group, load.term) for load in led)
        self._readings = {
            term: self._readings.get(term, deque(maxlen=_INTERVALS)) for term in terms
        }
        main_senders = {}
        for leader in led:
            counts = Counter(dict(leader.senders))
            counts[self._own_node] += leader.requests - counts.total()
            readings = self._readings[leader.group, leader.term]
            readings.append(counts)
            recent = counts - readings[0]
            for node, count in recent.most_common(1):
                if count > _SENDER_SHARE * recent.total():
                    main_senders[leader.group] = node
        return main_senders


class Loads:
    """One node's knowledge of all groups' loads."""

    def __init__(self, node: Node, reports: Reports, balance_after_s: float) -> None:
        self._node = node
        self._reports = reports
        #: How long a node must be hot before it is relieved; 0 if loads decide no placement.
        self.balance_after_s = balance_after_s
        #: The last load of each group, even from a former leader.
        self.last: dict[int, Load] = {}
        #: The term of each group's last load, and when it arrived.
        self._heard: dict[int, tuple[int, float]] = {}
        #: The newest samples of each group's requests.
        self.samples: dict[int, deque[int]] = {}
        #: The number of this node's reports.
        self.rounds = 0

    async def run(self, peers: Callable[[], Collection[int]]) -> None:
        """Report to `peers` until cancelled."""
        node = self._node
        rates = Rates()
        senders = Senders(node.id)

        async def send_report() -> None:
            led = await node.leader_loads()
            counts = {
                (load.group, load.term): (load.requests, load.keys, status.position)
                for load in led
                if (status := node.find_group(load.group))
            }
            main = senders.main(led)
            others = {
                load.group: [main.get(load.group, 0), int(load.has_advisory_locks), *load.samples]
                for load in led
            }
            groups = rates.report(counts, trio.current_time()).groups
            report = LoadReport([[*group, *others[group[0]]] for group in groups])
            self.heard(node.id, report)
            self.rounds += 1
            encoded = messages.encode(report)
            for peer in peers() if report.groups else ():
                node.send_control(peer, encoded)

        interval_s = min(self.balance_after_s / _INTERVALS, REPORT_S) or REPORT_S
        await every("report the loads", max(interval_s, _REPORT_S_MIN), send_report)

    def heard(self, leader: int, report: LoadReport) -> None:
        """Store a leader's loads. Raises `ValueError` if they are invalid."""
        for group, term, requests, keys, written_bytes, sender, locks, *samples in report.groups:
            if self._is_leader(group, term):
                self.last[group] = Load(leader, requests, keys, written_bytes, sender, bool(locks))
                self.samples.setdefault(group, deque(maxlen=_SAMPLES)).extend(samples)
                self._heard[group] = term, trio.current_time()

    def _is_leader(self, group: int, term: int) -> bool:
        reported = self._reports.groups.get(group)
        return reported is not None and reported.led.term == term

    def current(self, group: int) -> Load | None:
        """Return a group's load, unless its leader is new or silent."""
        if group not in self._heard:
            return None
        term, heard_at = self._heard[group]
        is_current = self._is_leader(group, term) and trio.current_time() - heard_at < _STALE_S
        return self.last[group] if is_current else None

    def has_locks(self, group: int) -> bool:
        """Whether a group's leader has last reported advisory locks."""
        load = self.current(group)
        return load is not None and load.has_locks

    def of_own_replicas(self) -> float:
        """Return this node's load."""
        return sum(
            load.of_leader if group.leader == self._node.id else load.of_follower
            for group in self._node.status()
            if (load := self.last.get(group.id))
        )
