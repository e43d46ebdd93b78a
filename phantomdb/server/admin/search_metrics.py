"""The counts and timings of search on one node, which `/metrics` exports."""

import bisect
import itertools
import math
from collections import Counter
from dataclasses import dataclass, field

from phantomdb.core.distributions import Histogram

_BOUNDS_S = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, math.inf)

#: The help text of each histogram and counter, by its name after `phantomdb_search_`.
HISTOGRAMS = {
    "query_seconds": "Time of a search on its coordinating node.",
    "shard_query_seconds": "Time until a replica answered this node's request for a shard.",
    "aggregation_merge_seconds": "Time to merge and format the aggregations of a search.",
}
COUNTERS = {
    "requests": "HTTP requests to the search listener.",
    "errors": "Search requests that failed with a status of 400 or more.",
    "documents_written": "Documents that were created, updated or deleted.",
    "node_failures": "Requests for a shard that a replica failed, or did not answer in time.",
    "hedges": "Requests for a shard that were sent to another replica, as the first was slow.",
    "partial_results": "Searches that were answered without some shards.",
    "skipped_shards": "Shards that answered at once, having no value in a search's range.",
    "cancelled": "Reads that were cancelled because their client had left.",
    "shards_served": "Requests for a shard that a replica on this node answered.",
}


#: Counts by name, and each histogram's counts by bucket and its sum.
type Increments = tuple[dict[str, int], dict[str, tuple[list[int], float]]]


class Timings:
    """A histogram of durations."""

    def __init__(self) -> None:
        self._counts = [0] * len(_BOUNDS_S)
        self._sum_s = 0.0

    def add(self, seconds: float) -> None:
        """Count one duration."""
        self._counts[bisect.bisect_left(_BOUNDS_S, seconds)] += 1
        self._sum_s += seconds

    def take(self) -> tuple[list[int], float]:
        """Return the counts by bucket and the sum, and start again from zero."""
        taken = self._counts, self._sum_s
        self._counts, self._sum_s = [0] * len(_BOUNDS_S), 0.0
        return taken

    def merge(self, counts: list[int], sum_s: float) -> None:
        """Add the result of another histogram's `take`."""
        self._counts = [own + other for own, other in zip(self._counts, counts, strict=True)]
        self._sum_s += sum_s

    def histogram(self) -> Histogram:
        """Return the cumulative counts."""
        within = zip(map(float, _BOUNDS_S), itertools.accumulate(self._counts), strict=True)
        return Histogram(dict(within), self._sum_s)


@dataclass(frozen=True, slots=True)
class SearchMetrics:
    """The values of `HISTOGRAMS` and `COUNTERS`."""

    timings: dict[str, Timings] = field(default_factory=lambda: {n: Timings() for n in HISTOGRAMS})
    counts: Counter[str] = field(default_factory=Counter)

    def take(self) -> Increments:
        """Return all values, and start again from zero."""
        counts = dict(self.counts)
        self.counts.clear()
        return counts, {name: timings.take() for name, timings in self.timings.items()}

    def add(self, increments: Increments) -> None:
        """Add the result of `take` in another process."""
        counts, timings = increments
        self.counts.update(counts)
        for name, taken in timings.items():
            self.timings[name].merge(*taken)
