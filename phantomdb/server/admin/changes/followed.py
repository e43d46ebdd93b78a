"""The table that a name means in a window, and whether a reader's copy of it must be reset.

A reader knows tables and columns by name, and resumes from a bare timestamp. The catalog's history
shows what a name meant at that timestamp, so no state is needed. Changes continue a copy only if
the names still mean the same objects, and every change of a row has left a version.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Self

import cbor2

from phantomdb.base.errors import by_sqlstate
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.oids import FIRST_USER_OID, shown_type_oid
from phantomdb.control.catalog.descriptors import TABLE, Column, Table, UserType
from phantomdb.control.catalog.keys import TABLES
from phantomdb.control.sharding.placement import Placement
from phantomdb.core import Node
from phantomdb.core.changes import Changes
from phantomdb.server.admin.changes.partitions import Tree, Version, descriptor, with_splits

#: The positions of the kind and the name in every descriptor.
_KIND, _NAME = 5, 7
_RESOLVE = "SELECT $1::text::regclass::oid::int8"
_DATABASE = "SELECT oid::int8 FROM pg_database WHERE datname = current_database()"


@dataclass(frozen=True, slots=True)
class Followed:
    """A table as of a window's end. `after` is `None` if all of its rows are sent."""

    name: str
    table: Table
    #: The tables that store its rows: its partitions, or itself.
    leaves: Sequence[Version]
    #: The commit timestamp of its descriptor, or of a newer one of a partition.
    altered: int
    after: int | None

    @property
    def qualified_name(self) -> str:
        """Its name in the catalog, whatever the request has called it."""
        return f"{self.table.schema}.{self.table.name}"

    def shown(self) -> dict[str, object]:
        """Return its description in a response."""
        table = self.table
        columns = [column for column in table.columns if not column.is_dropped]
        return {
            "name": self.name,
            "oid": table.oid,
            "columns": [
                [column.name, shown_type_oid(column.type_oid), column.typmod, column.not_null]
                for column in columns
            ],
            "numbers": list(_numbers(table).values()),
            "key": [table.columns[number - 1].name for number in table.primary_key],
            "reset": self.after is None,
            "altered": str(self.altered),
        }

    def reset_if_emptied(self, placements: Mapping[int, Placement], upto: int) -> Self:
        """Send all rows if a shard was abandoned in the window, which has left no versions."""
        groups = {group for leaf in self.leaves for group in leaf.sources(self.after)}
        emptied = (placements[group].emptied_at for group in groups if group in placements)
        is_emptied = any(self.after is not None and self.after <= at < upto for at in emptied if at)
        return replace(self, after=None) if is_emptied else self


async def resolve(node: Node, database: str, names: Sequence[str]) -> list[int]:
    """Return the present OIDs of the database and of the tables."""
    await node.barrier(ROWS_GROUP)
    with await node.connect(database=database) as session:
        results = await session.execute_many(
            [(_DATABASE, ()), *((_RESOLVE, [name]) for name in names)]
        )
    return [result.rows[0][0] for result in results]


async def follow(
    changes: Changes,
    names: Sequence[str],
    oids: Sequence[int],
    window: tuple[int | None, int],
    *,
    by_number: bool,
) -> list[Followed]:
    """Describe the tables that `resolve` has found.

    A reader `by_number` tracks the names of columns and labels itself.
    """
    after, upto = window
    if after is not None and await _was_renamed(changes, oids[0], after, upto):
        after = None
    tables = []
    for name, oid in zip(names, oids[1:], strict=True):
        found = await descriptor(changes, oid, upto)
        if found is None:
            raise by_sqlstate("42P01", f'"{name}" is not a stored table at timestamp {upto}')
        altered, encoded = found
        if cbor2.loads(encoded)[_KIND] != TABLE:
            raise by_sqlstate("42809", f'"{name}" is not a table')
        table, start = Table.decode(encoded), after
        if after is not None and altered > after:
            old = await descriptor(changes, oid, after)
            if not (old and _is_continued(Table.decode(old[1]), table, by_number=by_number)):
                start = None
        if start is not None and not by_number:
            start = None if await _has_renamed_label(changes, table.columns, start, upto) else start
        leaves = [Version(altered, encoded, table)]
        if table.partitioning:
            tree = Tree(changes, start, upto, partial(_is_continued, by_number=by_number))
            leaves = await tree.read(oid)
            altered, start = tree.altered, tree.after
        leaves = [await with_splits(changes, leaf, start) for leaf in leaves]
        tables.append(Followed(name, table, leaves, altered, start))
    return tables


async def has_row_security(changes: Changes, tables: Sequence[Followed], now: int) -> bool:
    """Whether a table has row security now, or had it at the window's end."""
    for followed in tables:
        newest = await descriptor(changes, followed.table.oid, now)
        versions = [followed.table, *([Table.decode(newest[1])] if newest else [])]
        if any(version.security.is_enabled for version in versions):
            return True
    return False


async def find_renamed(changes: Changes, tables: Sequence[Followed], now: int) -> Followed | None:
    """Return a table that has got its name only after the window's end."""
    for followed in tables:
        old, found = followed.table, await descriptor(changes, followed.table.oid, now)
        if found and found[0] != followed.altered and not _has_name_of(old, Table.decode(found[1])):
            return followed
    return None


async def _was_renamed(changes: Changes, database: int, after: int, upto: int) -> bool:
    new = await changes.version_at(TABLES, database, upto)
    if new is None or new[0] <= after:
        return False
    # The first database has no descriptor until it is altered.
    old = await changes.row_at(TABLES, database, after)
    return old is not None and cbor2.loads(old)[_NAME] != cbor2.loads(new[1])[_NAME]


async def _has_renamed_label(
    changes: Changes, columns: Sequence[Column], after: int, upto: int
) -> bool:
    """Whether an enumerated type in these columns, at any depth, has a new text for old values."""
    # The OID of an array type is that of its elements with the lowest bit set.
    types = {column.type_oid & ~1 for column in columns if not column.is_dropped}
    for oid in sorted(type_oid for type_oid in types if type_oid >= FIRST_USER_OID):
        if (found := await descriptor(changes, oid, upto)) is None:
            raise by_sqlstate("42704", f"type {oid} does not exist at timestamp {upto}")
        altered, new = found[0], UserType.decode(found[1])
        old = await descriptor(changes, oid, after) if altered > after else None
        if old and not set(UserType.decode(old[1]).labels) <= set(new.labels):
            return True
        if await _has_renamed_label(changes, new.columns, after, upto):
            return True
    return False


def _has_name_of(old: Table, new: Table) -> bool:
    return (old.schema, old.name) == (new.schema, new.name)


def _numbers(table: Table) -> dict[str, int]:
    return {
        column.name: number
        for number, column in enumerate(table.columns, 1)
        if not column.is_dropped
    }


def _is_continued(old: Table, new: Table, *, by_number: bool) -> bool:
    has_filled_column = any(
        column.missing is not None for column in new.columns[len(old.columns) :]
    )
    # Only a split changes the shards and keeps the storage id.
    storage = [(table.storage_id, table.primary_key) for table in (old, new)]
    if storage[0] != storage[1] or has_filled_column or not _has_name_of(old, new):
        return False
    before = _numbers(old)
    return by_number or all(
        before.get(name, number) == number for name, number in _numbers(new).items()
    )
