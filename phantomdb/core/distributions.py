"""What the core counts that is no single number (`rust_core/node/src/core/counts.rs`)."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

import cbor2


@dataclass(frozen=True, slots=True)
class Histogram:
    """Durations since the node's start."""

    #: By each bound in seconds, how many took at most that; the last bound is infinite.
    within: Mapping[float, int]
    sum_s: float


@dataclass(frozen=True, slots=True)
class Distributions:
    """All of them."""

    statements: Histogram
    #: From when something is wanted durable to the end of its sync.
    syncs: Histogram
    #: Errors that clients were told, by SQLSTATE.
    errors: Mapping[str, int]

    @classmethod
    def decode(cls, encoded: bytes) -> Self:
        """Read what the core says."""
        statements, syncs, errors = cbor2.loads(encoded)
        return cls(_histogram(*statements), _histogram(*syncs), errors)


def _histogram(buckets: list[tuple[int | None, int]], sum_ns: int) -> Histogram:
    within = {math.inf if ns is None else ns / 1e9: count for ns, count in buckets}
    return Histogram(within, sum_ns / 1e9)
