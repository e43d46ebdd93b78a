"""The part of a table's descriptor that says how its rows are distributed."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Reference:
    """Marks a reference table, whose rows are stored like those of a local table."""

    def fields(self) -> list[Any]:
        """Return the stored form."""
        return [1]


@dataclass(frozen=True, slots=True)
class Sharding:
    """The shards of a distributed table: shard `i` is set `first_set + i`."""

    column: int
    first_set: int
    count: int

    @property
    def groups(self) -> range:
        """The Raft groups of its shards."""
        return range(self.first_set + 1, self.first_set + 1 + self.count)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        return [2, self.column, self.first_set, self.count]


def read_distribution(fields: Sequence[Any] | None) -> Reference | Sharding | None:
    """Decode the stored form, which is `None` for a local table."""
    if fields is None:
        return None
    return Reference() if fields[0] == 1 else Sharding(*fields[1:4])
