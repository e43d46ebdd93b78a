"""Measures this node's usage, and keeps samples of the whole cluster's.

Every node receives every report, so each has its own samples. Any node can therefore explain the
plan, and a new leader can decide at once unless it has just started.
"""

from collections import deque
from collections.abc import Callable

import trio

from phantomdb.base.periodic import every
from phantomdb.base.world import Processors
from phantomdb.control.cluster.availability.candidates import LAG_MS_MAX
from phantomdb.control.cluster.availability.roster import MemberView, Roster
from phantomdb.control.cluster.nodes import NodeEntry, NodeState
from phantomdb.control.cluster.usage import HISTORY_S, Sample, Usage
from phantomdb.control.sharding.rebalancing.survey import Survey

#: The interval between samples.
SAMPLE_S = 1.0
#: Rates are means over this many intervals.
_RATE_SAMPLES = 2


class Monitor:
    """One node's measurements, and its view of whether the cluster is fit to change size."""

    def __init__(self, survey: Survey, roster: Roster, processors: Processors) -> None:
        self.survey = survey
        self._roster = roster
        self._processors = processors
        #: Returns the processor time of the node's serving processes so far.
        self.other_used_s: Callable[[], float] = float
        #: Returns the number of clients that have no SQL session.
        self.other_clients: Callable[[], int] = lambda: 0
        #: Oldest first, and a little more than the longest window.
        self.samples: deque[Sample] = deque(maxlen=round(HISTORY_S / SAMPLE_S) + 2)
        #: The last readings of the time, the processor time and the count of statements.
        self._readings: deque[tuple[float, float, int]] = deque(maxlen=_RATE_SAMPLES + 1)

    async def run(self) -> None:
        """Take samples until cancelled."""
        await every("measure the usage", SAMPLE_S, self._sample)

    def _sample(self) -> None:
        self._roster.set_usage(self._measure())
        total = Usage.total(member.usage for _, member in self.members() if member.usage)
        is_steady = not self.obstacle()
        self.samples.append(Sample(trio.current_time(), self.nodes(), total, is_steady))

    def _measure(self) -> Usage:
        stats = self.survey.node.stats()
        used_s = self._processors.used_s() + self.other_used_s()
        self._readings.append((trio.current_time(), used_s, stats["statements"]))
        span_s, used_s, statements = (
            new - old for old, new in zip(self._readings[0], self._readings[-1], strict=True)
        )
        size, free = stats["disk_total_bytes"], stats["disk_free_bytes"]
        return Usage(
            cpu=min(100 * used_s / span_s / self._processors.count, 100) if span_s else 0,
            disk=100 * max(size - free, 0) / size if size else 0,
            connections=stats["sessions"] + self.other_clients(),
            statements=statements / span_s if span_s else 0,
            load=self.survey.loads.of_own_replicas(),
        )

    def members(self) -> list[tuple[NodeEntry, MemberView]]:
        """Return each member's entry in the list of nodes, and its last report."""
        live = self.survey.membership.nodes.live
        return [(entry, self._roster.member(entry.id)) for entry in live.values()]

    def nodes(self) -> int:
        """Return the cluster's size. A node that is joining or drained does not count."""
        return sum(
            entry.state is NodeState.UP for entry in self.survey.membership.nodes.live.values()
        )

    def obstacle(self) -> str:
        """Return why the cluster must keep its size for now, or "" if it need not."""
        survey, moves = self.survey, self.survey.store.state
        for entry, member in self.members():
            if entry.state is NodeState.JOINING or entry.id in moves.leaving:
                return f"{entry.name} is {entry.state}"
            # A full disk is no reason to wait: more nodes are its remedy.
            if entry.state is NodeState.UP and member.state not in ("running", "degraded"):
                return f"{entry.name} is {member.state}"
            if entry.state is NodeState.UP and member.usage is None:
                return f"{entry.name} has reported no usage yet"
        if survey.configured.known.is_paused:
            return "maintenance mode is on"
        if moves.is_paused:
            return "rebalancing is paused until `phantomdb rebalance start`"
        if job := moves.running:
            return f"job {job.id} is moving shards"
        balanced = survey.node.founders if moves.balanced is None else moves.balanced
        for entry, member in self.members():
            if (
                entry.state is NodeState.UP
                and member.state == "running"
                and entry.id not in balanced
            ):
                return f"{entry.name} is about to get its share of the shards"
        return ""

    def risk(self) -> str:
        """Return why the loss of a node could cost a quorum now, or "" if it could not."""
        for entry, member in self.members():
            if entry.state is NodeState.UP and member.state != "running":
                return f"{entry.name} is {member.state}"
            if entry.state is NodeState.UP and (member.lag is None or member.lag.ms > LAG_MS_MAX):
                return f"{entry.name} lags"
        leaders, nodes = self.survey.leaders(), self.nodes()
        for group, placement in self.survey.store.placements.items():
            if group not in leaders:
                return f"group {group} has no leader"
            if len(self.survey.holders(group)) < min(placement.copies, nodes):
                return f"group {group} lacks a copy"
        return ""
