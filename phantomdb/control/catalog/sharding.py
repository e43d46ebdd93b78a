"""The part of a table's descriptor that says how its rows are distributed."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from itertools import pairwise
from typing import Any, NamedTuple

_HOME = 3
_SPLIT_HASH = 4
_PROXIED = 5
#: The number of values of the hash bits that choose a shard.
HASH_BITS_END = 1 << 16

#: The splits of a table, oldest first. Each has the parent's set, the first of the children's
#: consecutive sets, and the first hash bits of each child but the first.
Splits = tuple[tuple[int, int, tuple[int, ...]], ...]


class Shard(NamedTuple):
    """A range of hash bits in a Raft group. A split retires its number."""

    number: int
    group: int
    bits: range


@lru_cache(maxsize=256)
def shards_of(first_set: int, count: int, splits: Splits) -> tuple[Shard, ...]:
    """Return the shards that result from `count` equal shards and their splits, oldest first."""
    by_set: dict[int, Shard] = {}

    def add(first: int, bounds: Sequence[int]) -> None:
        for shard_set, bits in enumerate(pairwise(bounds), first):
            by_set[shard_set] = Shard(len(by_set), shard_set + 1, range(*bits))

    add(first_set, [math.ceil(at * HASH_BITS_END / count) for at in range(count + 1)])
    for parent, first_child, points in splits:
        add(first_child, [by_set[parent].bits.start, *points, by_set[parent].bits.stop])
    for parent, _, _ in splits:
        del by_set[parent]
    return tuple(by_set.values())


@dataclass(frozen=True, slots=True)
class Reference:
    """Marks a reference table, whose rows are stored like those of a local table."""

    #: Set for a table that is marked only because tables in homes reference it. Users see it as a
    #: local table.
    is_implied: bool = False

    def fields(self) -> list[Any]:
        """Return the stored form."""
        return [_PROXIED if self.is_implied else 1]


@dataclass(frozen=True, slots=True)
class Sharding:
    """The shards of a distributed table: `count` sets from `first_set` on, and their splits."""

    #: 0 for a table in a home, which has one shard.
    column: int
    first_set: int
    count: int
    splits: Splits = ()

    @property
    def is_home(self) -> bool:
        """Whether the whole table is in one set, and has no distribution column."""
        return not self.column

    @property
    def shards(self) -> Sequence[Shard]:
        """Its present shards, oldest first."""
        return shards_of(self.first_set, self.count, self.splits)

    @property
    def groups(self) -> Sequence[int]:
        """The Raft groups of those shards."""
        if self.splits:
            return tuple(shard.group for shard in self.shards)
        return range(self.first_set + 1, self.first_set + 1 + self.count)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        if self.is_home:
            return [_HOME, self.first_set]
        if self.splits:
            return [_SPLIT_HASH, self.column, self.first_set, self.count, self.splits]
        return [2, self.column, self.first_set, self.count]


def read_distribution(fields: Sequence[Any] | None) -> Reference | Sharding | None:
    """Decode the stored form, which is `None` for a local table."""
    if fields is None:
        return None
    if fields[0] == _PROXIED:
        return Reference(is_implied=True)
    if fields[0] == _HOME:
        return Sharding(0, fields[1], 1)
    if fields[0] == _SPLIT_HASH:
        splits = tuple((parent, first, tuple(points)) for parent, first, points in fields[4])
        return replace(Sharding(*fields[1:4]), splits=splits)
    return Reference() if fields[0] == 1 else Sharding(*fields[1:4])
