"""REINDEX. The binder has chosen the indexes, and checked the role's privileges."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from phantomdb.control.catalog.decisions import Decision, updated
from phantomdb.control.catalog.descriptors import CONSTRAINT_BIT, Table
from phantomdb.control.catalog.indexes import NewIndex
from phantomdb.control.catalog.statements.context import Context


@dataclass(frozen=True, slots=True)
class Reindex:
    """Gives some indexes of `tables` new storage, which the core then fills."""

    tables: Sequence[Table]
    indexes: frozenset[int]
    #: Whether the indexes also get new OIDs, so that the core treats them as built by CREATE INDEX.
    renumbers: bool = True

    @property
    def oids_needed(self) -> int:
        """The OIDs and the storage ids of the new indexes."""
        return NewIndex.OIDS_NEEDED * len(self.indexes)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors."""
        fresh_oids = iter(numbers)
        return updated(*(self._rebuilt(table, fresh_oids) for table in self.tables))

    def _rebuilt(self, table: Table, fresh_oids: Iterator[int]) -> Table:
        oids = {
            index.oid: next(fresh_oids) if self.renumbers else index.oid
            for index in table.indexes
            if index.oid in self.indexes
        }
        # An index keeps its text and its position, which pair it with that of a parent table.
        indexes = tuple(
            replace(index, oid=oids[index.oid], storage_id=next(fresh_oids))
            if index.oid in oids
            else index
            for index in table.indexes
        )
        hints = tuple(hint._replace(of=oids.get(hint.of, hint.of)) for hint in table.hints)
        oids |= {old | CONSTRAINT_BIT: new | CONSTRAINT_BIT for old, new in oids.items()}
        comments = tuple(
            replace(comment, oid=oids.get(comment.oid, comment.oid)) for comment in table.comments
        )
        return replace(table, indexes=indexes, hints=hints, comments=comments)


def reindex(context: Context) -> Reindex:
    """REINDEX."""
    tables = [table for table in context.targets() if isinstance(table, Table)]
    return Reindex(tables, frozenset(context.rebuilt_indexes), renumbers=False)
