"""The core's latency histograms and error counts (`rust_core/server/node/src/core/counts.rs`)."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

import cbor2


@dataclass(frozen=True, slots=True)
class Histogram:
    """A cumulative histogram of durations since the node started."""

    #: Upper bound in seconds to the count of durations within it. The last bound is infinite.
    within: Mapping[float, int]
    sum_s: float


@dataclass(frozen=True, slots=True)
class Distributions:
    """A node's statement latencies, log sync latencies and error counts."""

    statements: Histogram
    #: The time from a request for durability to the end of its sync.
    syncs: Histogram
    #: Counts of the errors sent to clients, by SQLSTATE.
    errors: Mapping[str, int]

    @classmethod
    def decode(cls, encoded: bytes) -> Self:
        """Decode the core's CBOR."""
        statements, syncs, errors = cbor2.loads(encoded)
        return cls(_histogram(*statements), _histogram(*syncs), errors)


def _histogram(buckets: list[tuple[int | None, int]], sum_ns: int) -> Histogram:
    within = {math.inf if ns is None else ns / 1e9: count for ns, count in buckets}
    return Histogram(within, sum_ns / 1e9)
