"""A survivor's tables, sequences and shard groups at a timestamp."""

from dataclasses import dataclass
from typing import Self

import cbor2

from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import (
    NAMESPACE,
    SEQUENCE,
    TABLE,
    Namespace,
    SequenceOptions,
    Table,
)
from phantomdb.control.catalog.roles.descriptor import DATABASE, Database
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
        homes = frozenset(it.home + 1 for it in units if it.home)
        return cls(found[TABLE], found[SEQUENCE], homes)

    def shards(self) -> dict[int, list[Table]]:
        """Return the tables of each shard group that has any."""
        found: dict[int, list[Table]] = {}
        for table in self.tables:
            for group in table.sharding.groups if table.sharding else ():
                found.setdefault(group, []).append(table)
        return dict(sorted(found.items()))

    def advanced_sequences(self, survivor: Survivor) -> list[RowWrite]:
        """Return the writes that move each sequence beyond its newest known position."""
        rows = survivor.rows(keys.SEQUENCES)
        positions = {key: int.from_bytes(value, "big", signed=True) for key, value, _ in rows}
        writes = []
        for it in self.sequences:
            assert it.sequence is not None, "the descriptor matches its kind"
            value = _advanced(it.sequence, positions.get(it.storage_id))
            if value is not None:
                row = value.to_bytes(8, "big", signed=True)
                writes.append(RowWrite(keys.SEQUENCES, [it.storage_id], row, None))
        return writes


def _advanced(sequence: SequenceOptions, position: int | None) -> int | None:
    """Return a sequence's new position, which is the last value that it has given."""
    first = sequence.start if sequence.restart is None else sequence.restart
    last = first - sequence.increment if position is None else position
    limit = sequence.maximum if sequence.increment > 0 else sequence.minimum
    steps = min(SKIPPED_VALUES, (limit - last) // sequence.increment // 10)
    return last + steps * sequence.increment if steps > 0 else position


def label(table: Table) -> str:
    """Return a table's name for a report. Outside the first database it has that one's OID."""
    schema, _, database = table.schema.partition("\1")
    return f"{schema}.{table.name}" + (f" (database {database})" if database else "")
