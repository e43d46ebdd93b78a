"""The recent history of this node's statements, kept in memory for the overview's charts."""

import math
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass

import trio

from phantomdb.base.periodic import every
from phantomdb.core import Node
from phantomdb.core.distributions import Distributions, Histogram

INTERVAL_S = 2.0
KEPT_S = 600.0


@dataclass(frozen=True, slots=True)
class Sample:
    """One interval that ended at `at_s` on trio's clock. Latencies are `None` if it was idle."""

    at_s: float
    statements_per_s: float
    errors_per_s: float
    p50_s: float | None
    p99_s: float | None


def quantile(within: Mapping[float, int], share: float) -> float | None:
    """Estimate a quantile of a cumulative histogram by interpolation, as Prometheus does."""
    rank = share * max(within.values(), default=0)
    if not rank:
        return None
    lower, below = 0.0, 0
    for bound, count in within.items():
        if count >= rank and not math.isinf(bound):
            return lower + (bound - lower) * (rank - below) / (count - below)
        if count < rank:
            lower, below = bound, count
    return lower


def histogram_growth(before: Histogram, after: Histogram) -> dict[float, int]:
    """Return the cumulative histogram of the durations between two readings."""
    return {bound: count - before.within.get(bound, 0) for bound, count in after.within.items()}


def sample_between(
    before: Distributions, after: Distributions, at_s: float, seconds: float
) -> Sample:
    """Return the sample for the interval between two readings of the counters."""
    within = histogram_growth(before.statements, after.statements)
    errors = sum(after.errors.values()) - sum(before.errors.values())
    return Sample(
        at_s,
        max(within.values(), default=0) / seconds,
        errors / seconds,
        quantile(within, 0.5),
        quantile(within, 0.99),
    )


class Samples:
    """Takes a sample every `INTERVAL_S`, and keeps each for `KEPT_S`."""

    def __init__(self) -> None:
        self.recent: deque[Sample] = deque(maxlen=round(KEPT_S / INTERVAL_S))

    async def run(self, node: Node) -> None:
        """Sample until cancelled."""
        before, before_s = node.distributions(), trio.current_time()

        def take_sample() -> None:
            nonlocal before, before_s
            after, now_s = node.distributions(), trio.current_time()
            self.recent.append(sample_between(before, after, now_s, now_s - before_s))
            before, before_s = after, now_s

        await every("sample statements", INTERVAL_S, take_sample, sleeps_first=True)
