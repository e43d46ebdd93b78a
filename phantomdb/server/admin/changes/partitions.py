"""The partitions of a followed table, and their changes in the terms of that table.

A new partition begins empty, so its changes continue a reader's copy. Attaching, detaching or
dropping one adds or removes rows without leaving versions, and so resets the copy.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise

from phantomdb.base.errors import by_sqlstate
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.keys import FORMER_TABLES, TABLES
from phantomdb.core.changes import Changes, KeyRange


@dataclass(frozen=True, slots=True)
class Version:
    """A table's descriptor, and the timestamp of its commit."""

    altered: int
    encoded: bytes
    table: Table
    #: If a shard was split in the window: the groups of all its shards, parents first, each with
    #: the commit that has filled it, or 0.
    filled_at: Mapping[int, int] = field(default_factory=dict)

    def sources(self, after: int | None) -> Mapping[int, int | None]:
        """Return the groups to read for a window, each with the start of its own part of it."""
        if after is None or not self.filled_at:
            return dict.fromkeys(self.table.groups, after)
        return {group: max(after, at) for group, at in self.filled_at.items()}

    def ranges(self) -> list[KeyRange]:
        """Return the table's keys in each shard."""
        table = self.table
        return [KeyRange.of_relation(group, table.storage_id) for group in table.groups]


async def descriptor(changes: Changes, oid: int, at: int) -> tuple[int, bytes] | None:
    """Return an object's descriptor as of a timestamp, after its own commit timestamp."""
    found = await changes.version_at(TABLES, oid, at)
    return found or await changes.version_at(FORMER_TABLES, oid, at)


async def _history(changes: Changes, oid: int, after: int | None, upto: int) -> list[Version]:
    """Return a table's descriptors from a window's start or its creation on, oldest first."""
    versions, at = [], upto
    while found := await descriptor(changes, oid, at):
        versions.append(Version(*found, Table.decode(found[1])))
        if after is None or found[0] <= after:
            break
        at = found[0] - 1
    if not versions:
        raise by_sqlstate("42P01", f"table {oid} does not exist at timestamp {upto}")
    return versions[::-1]


async def with_splits(changes: Changes, last: Version, after: int | None) -> Version:
    """Add the splits of a window. Their commits only copy rows, so readers must skip them."""
    sharding = last.table.sharding
    if after is None or last.altered <= after or not (sharding and sharding.splits):
        return last
    first, *later = await _history(changes, last.table.oid, after, last.altered)
    filled_at = dict.fromkeys(first.table.groups, 0)
    for version in later:
        for group in version.table.groups:
            filled_at.setdefault(group, version.altered)
    return replace(last, filled_at=filled_at)


@dataclass(slots=True)
class Tree:
    """A partitioned table in a window. `read` fills it."""

    changes: Changes
    #: The window's start, which becomes `None` if the copy must be reset.
    after: int | None
    upto: int
    #: Tests whether a table's changes continue a copy from its old descriptor to its new one.
    is_continued: Callable[[Table, Table], bool]
    #: The last schema change of any of its tables.
    altered: int = 0
    #: The partitions with rows, each after its creation's timestamp; 0 if before the window.
    _leaves: list[tuple[int, Version]] = field(default_factory=list)
    _has_default: bool = False

    async def read(self, oid: int) -> list[Version]:
        """Return the partitions that have rows.

        New ones come last, because a key can pass to them from a default partition.
        """
        await self._visit(await _history(self.changes, oid, self.after, self.upto), 0)
        self._leaves.sort(key=lambda change: change[0])
        for created, leaf in self._leaves:
            # One commit could have moved a key, which would give it two changes at one timestamp.
            if created and self._has_default and await self._has_rows(leaf, created):
                self.after = None
        return [leaf for _, leaf in self._leaves]

    async def _visit(self, versions: list[Version], created: int) -> None:
        last = versions[-1]
        self.altered = max(self.altered, last.altered)
        if not last.table.partitioning:
            self._leaves.append((created, last))
        if any(
            {*old.table.partitions} - {*new.table.partitions} for old, new in pairwise(versions)
        ):
            self.after = None

        for oid in last.table.partitions:
            own = await _history(self.changes, oid, self.after, self.upto)
            first, present = own[0], own[-1].table
            renamed = replace(first.table, schema=present.schema, name=present.name)
            was_attached = any(version.table.partition != present.partition for version in own)
            if was_attached or not self.is_continued(renamed, present):
                self.after = None
            self._has_default |= present.is_default_partition
            is_new = self.after is not None and first.altered > self.after
            await self._visit(own, first.altered if is_new else 0)

    async def _has_rows(self, leaf: Version, at: int) -> bool:
        [then] = await _history(self.changes, leaf.table.oid, None, at)
        for keys in then.ranges():
            page = await self.changes.read(keys, None, at, 1, for_text=True)
            if page.rest or bytes(page.versions):
                return True
        return False


def as_parent(text: bytes, partition: Table, parent: Table) -> bytes:
    """Give a page of a partition its parent's order of columns, and row ids that are unique."""
    if not text or partition.oid == parent.oid:
        return text
    own, wanted = (
        [column.name for column in of.columns if not column.is_dropped]
        for of in (partition, parent)
    )
    if own == wanted and parent.primary_key:
        return text

    order = [own.index(name) for name in wanted]
    key = [own.index(partition.columns[number - 1].name) for number in partition.primary_key]
    changes = []
    for ts, row_id, *rows in json.loads(text):
        before, after = (row and [row[at] for at in order] for row in rows)
        if parent.primary_key:
            changes.append([ts, None, before, after])
            continue
        # A partition can have a primary key that its parent lacks, and then has no row ids.
        old, new = (
            f"{partition.oid}:{json.dumps([row[at] for at in key]) if key else row_id}"
            for row in (rows[0] or rows[1], rows[1] or rows[0])
        )
        if old == new:
            changes.append([ts, new, before, after])
        else:
            changes += [[ts, old, before, None], [ts, new, None, after]]
    return json.dumps(changes).encode()
