"""A node's resource usage, and samples of the totals over a cluster."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Self

#: How long each node keeps samples, which is also the longest window of a policy.
HISTORY_S = 900
#: Figures travel between nodes as integers of this many parts per unit.
_PARTS = 100


class Metric(StrEnum):
    """A figure that a policy can follow."""

    CPU = "cpu"
    DISK = "disk"
    CONNECTIONS = "connections"
    STATEMENTS = "statements"
    LOAD = "load"

    @property
    def is_percent(self) -> bool:
        """Whether a node's value lies between 0 and 100."""
        return self in (Metric.CPU, Metric.DISK)

    def describe(self, value: float) -> str:
        """Return a value with its unit, for messages."""
        unit = "%" if self.is_percent else "/s" * (self is Metric.STATEMENTS)
        return f"{value:,.1f}".removesuffix(".0") + unit


@dataclass(frozen=True, slots=True)
class Usage:
    """One node's figures, or their sums over several nodes."""

    #: Percent of the processors that the node may use.
    cpu: float
    #: Percent of the data directory's file system.
    disk: float
    #: Open connections of SQL and Redis clients.
    connections: int
    #: Statements per second.
    statements: float
    #: The estimated load of the node's replicas, in percent of one processor.
    load: float = 0

    def of(self, metric: Metric) -> float:
        """Return one of the figures."""
        return float(getattr(self, metric))

    @classmethod
    def total(cls, usages: Iterable[Usage]) -> Self:
        """Return the sums."""
        listed = list(usages)
        return cls(
            sum(usage.cpu for usage in listed),
            sum(usage.disk for usage in listed),
            sum(usage.connections for usage in listed),
            sum(usage.statements for usage in listed),
            sum(usage.load for usage in listed),
        )

    def to_wire(self) -> list[int]:
        """Return the form for a node's report."""
        return [round(self.of(metric) * _PARTS) for metric in Metric]

    @classmethod
    def from_wire(cls, numbers: Sequence[int]) -> Self | None:
        """Read the result of `to_wire`. Returns `None` if the node has reported no figures."""
        if len(numbers) < len(Metric):
            return None
        cpu, disk, connections, statements, load, *_ = numbers
        return cls(
            cpu / _PARTS, disk / _PARTS, connections // _PARTS, statements / _PARTS, load / _PARTS
        )


@dataclass(frozen=True, slots=True)
class Sample:
    """The cluster's usage at one moment of a monotonic clock."""

    at_s: float
    #: The nodes that take shards.
    nodes: int
    total: Usage
    #: False during a job, a join or an outage, when the figures say little about the load.
    is_steady: bool = True

    def mean(self, metric: Metric) -> float:
        """Return a figure's mean for each node."""
        return self.total.of(metric) / max(self.nodes, 1)
