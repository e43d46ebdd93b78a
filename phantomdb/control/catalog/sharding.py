"""The part of a table's descriptor that says how its rows are distributed."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

_HOME = 3


@dataclass(frozen=True, slots=True)
class Reference:
    """Marks a reference table, whose rows are stored like those of a local table."""

    def fields(self) -> list[Any]:
        """Return the stored form."""
        return [1]


@dataclass(frozen=True, slots=True)
class Sharding:
    """The shards of a distributed table: shard `i` is set `first_set + i`."""

    #: 0 for a table in a home, which has one shard.
    column: int
    first_set: int
    count: int

    @property
    def is_home(self) -> bool:
        """Whether the whole table is in one set, and has no distribution column."""
        return not self.column

    @property
    def groups(self) -> range:
        """The Raft groups of its shards."""
        return range(self.first_set + 1, self.first_set + 1 + self.count)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        if self.is_home:
            return [_HOME, self.first_set]
        return [2, self.column, self.first_set, self.count]


def read_distribution(fields: Sequence[Any] | None) -> Reference | Sharding | None:
    """Decode the stored form, which is `None` for a local table."""
    if fields is None:
        return None
    if fields[0] == _HOME:
        return Sharding(0, fields[1], 1)
    return Reference() if fields[0] == 1 else Sharding(*fields[1:4])
