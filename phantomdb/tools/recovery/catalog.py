"""A survivor's tables, sequences and shard groups at a timestamp."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

import cbor2

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import (
    NAMESPACE,
    SEQUENCE,
    TABLE,
    Namespace,
    Table,
)
from phantomdb.control.catalog.roles.descriptor import DATABASE, Database
from phantomdb.control.catalog.sequence_options import SequenceOptions
from phantomdb.core.changes.survivor import Survivor
from phantomdb.core.rows import RowWrite

#: How many values a sequence skips, since lost transactions may have shown theirs to clients. It
#: skips at most a tenth of the values that it has left.
SKIPPED_VALUES = 100_000
#: The position of the kind in every descriptor.
_KIND = 5


@dataclass(frozen=True, slots=True)
class Catalog:
    """The descriptors of all databases."""

    tables: list[Table]
    sequences: list[Table]
    #: The groups of all homes, including those without tables.
    homes: frozenset[int] = frozenset()
    #: The homes that have the idempotency keys of databases.
    key_homes: frozenset[int] = frozenset()

    @classmethod
    def read(cls, survivor: Survivor, at: int) -> Self:
        """Read the survivor's replica of the catalog's group."""
        found: dict[int, list[Table]] = {TABLE: [], SEQUENCE: []}
        units: list[Namespace | Database] = []
        for _, encoded, _ in survivor.rows(keys.TABLES, at):
            if (kind := cbor2.loads(encoded)[_KIND]) in found:
                found[kind].append(Table.decode(encoded))
            elif kind == NAMESPACE:
                units.append(Namespace.decode(encoded))
            elif kind == DATABASE:
                units.append(Database.decode(encoded))
        homes = frozenset(unit.home + 1 for unit in units if unit.home)
        databases = (unit for unit in units if isinstance(unit, Database))
        key_homes = frozenset(
            database.first_home + 1 for database in databases if database.first_home
        )
        return cls(found[TABLE], found[SEQUENCE], homes, key_homes)

    def shards(self) -> dict[int, list[Table]]:
        """Return the tables and sequences of each shard group that stores anything."""
        found: dict[int, list[Table]] = {group: [] for group in self.key_homes}
        for table in self.tables + self.sequences:
            for group in table.sharding.groups if table.sharding else ():
                found.setdefault(group, []).append(table)
        return dict(sorted(found.items()))

    def advanced_sequences(self, survivors: Mapping[int, Survivor]) -> list[RowWrite]:
        """Return the writes that move each sequence beyond its newest known position.

        `survivors` has the source of each group that is kept.
        """
        stored = {
            key: row
            for group, survivor in survivors.items()
            if group >= ROWS_GROUP
            for key, row, _ in survivor.rows(keys.sequences(group))
        }
        writes = []
        for sequence in self.sequences:
            assert sequence.sequence is not None, "the descriptor matches its kind"
            if row := _advanced(sequence.sequence, stored.get(sequence.storage_id)):
                writes.append(
                    RowWrite(keys.sequences(sequence.groups[0]), [sequence.storage_id], row, None)
                )
        return writes


def _advanced(sequence: SequenceOptions, row: bytes | None) -> bytes | None:
    """Return the row with a sequence's new position."""
    first = sequence.start if sequence.restart is None else sequence.restart
    value = int.from_bytes(row[:8], "big", signed=True) if row else first
    # A ninth byte marks a value that the sequence has not returned yet.
    last = value if row and not row[8:] else value - sequence.increment
    limit = sequence.maximum if sequence.increment > 0 else sequence.minimum
    steps = min(SKIPPED_VALUES, (limit - last) // sequence.increment // 10)
    return (last + steps * sequence.increment).to_bytes(8, "big", signed=True) if steps > 0 else row


def label(table: Table) -> str:
    """Return a table's name for a report. Outside the first database it has that one's OID."""
    schema, _, database = table.schema.partition("\1")
    return f"{schema}.{table.name}" + (f" (database {database})" if database else "")
