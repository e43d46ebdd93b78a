"""A published table, and the records for its changes."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Self

import cbor2

from phantomdb.base.oids import shown_type_oid
from phantomdb.control.catalog.alter.replica_identity import identity_of
from phantomdb.control.catalog.descriptors import Table
from phantomdb.logical import pgoutput
from phantomdb.logical.records import record

#: The texts of the columns that are not dropped.
type Row = list[str | None]
#: Types from this OID on are not built into PostgreSQL, so their names are sent.
_FIRST_NAMED_TYPE = 10_000


def positions_of(table: Table) -> dict[int, int]:
    """Return the position in a `Row` of each column, by its number."""
    numbers = (number for number, column in enumerate(table.columns, 1) if not column.is_dropped)
    return {number: at for at, number in enumerate(numbers)}


@dataclass(frozen=True, slots=True)
class Target:
    """The table, or an ancestor, under whose name some publication sends its changes."""

    table: Table
    level: int
    #: The position in a `Row` of each column that is sent.
    positions: tuple[int, ...]
    #: The positions of the columns of the replica identity. Without any, old rows are sent whole.
    key: frozenset[int]
    #: The route for inserts, and the one for changes with an old row.
    routes: tuple[bytes, bytes]

    @classmethod
    def of(
        cls,
        lineage: Sequence[Table],
        level: int,
        publications: Sequence[tuple[str, int, str]],
        type_name: Callable[[int], tuple[str, str]],
    ) -> Self:
        """`lineage` is a table with its ancestors. A publication is a name, a level and actions."""
        leaf, table = lineage[0], lineage[level]
        letter, key = identity_of(table)
        if any(table.columns[number - 1].generated for number in key):
            key = frozenset()
        columns = [
            pgoutput.Column(
                column.name,
                letter == "f" or number in key,
                column.domain or shown_type_oid(column.type_oid),
                -1 if column.domain else column.typmod,
            )
            for number, column in enumerate(table.columns, 1)
            if not column.is_dropped and not column.generated
        ]
        named = (column.type_oid for column in columns if column.type_oid >= _FIRST_NAMED_TYPE)
        types = [pgoutput.encode_type(oid, *type_name(oid)) for oid in named]

        # A foreign key's action can change a table without an identity, which then counts as FULL.
        relation = pgoutput.Relation(table.oid, table.schema, table.name, letter, columns)
        full = replace(
            relation, identity="f", columns=[replace(column, is_key=True) for column in columns]
        )
        plain, identified = (
            record(b"R", cbor2.dumps([table.oid, [*types, encoded], publications]), leaf.oid, level)
            for encoded in map(pgoutput.encode_relation, (relation, relation if key else full))
        )
        by_name = {leaf.columns[number - 1].name: at for number, at in positions_of(leaf).items()}
        return cls(
            table,
            level,
            tuple(by_name[column.name] for column in columns),
            frozenset(by_name[table.columns[number - 1].name] for number in key),
            (plain, identified),
        )

    def message(self, old: Row | None, new: Row | None) -> bytes:
        """Return the message of `pgoutput` for a change."""
        message = (
            b"I" if old is None else b"D" if new is None else b"U"
        ) + self.table.oid.to_bytes(4)
        if old is not None and not self.key:
            message += b"O" + pgoutput.encode_row([old[at] for at in self.positions])
        elif old is not None and (new is None or any(old[at] != new[at] for at in self.key)):
            values = [old[at] if at in self.key else None for at in self.positions]
            message += b"K" + pgoutput.encode_row(values)
        if new is not None:
            message += b"N" + pgoutput.encode_row([new[at] for at in self.positions])
        return message


@dataclass(frozen=True)
class Published:
    """A table that stores rows, as of one version of the catalog."""

    database: int
    table: Table
    #: Its descriptor, and those of the types in its values.
    encoded: bytes
    types: tuple[bytes, ...]
    targets: tuple[Target, ...]

    @cached_property
    def routes(self) -> tuple[bytes, ...]:
        """The routes of all targets: for inserts, and for changes with an old row."""
        return tuple(map(b"".join, zip(*(target.routes for target in self.targets), strict=True)))

    @cached_property
    def unique_positions(self) -> frozenset[int]:
        """The positions of the columns that its unique indexes read."""
        positions = positions_of(self.table)
        unique = (index for index in self.table.indexes if index.is_unique)
        return frozenset(positions[number] for index in unique for number in index.columns)

    def records(self, kind: bytes, old: Row | None, new: Row | None) -> bytes:
        """Return the records of a change."""
        oid = self.table.oid
        return b"".join(
            [record(kind, target.message(old, new), oid, target.level) for target in self.targets]
        )
