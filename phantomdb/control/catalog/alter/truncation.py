"""TRUNCATE gives tables new storage IDs, and a hint by which decoding tells it from a rewrite."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import Notice, NotSupported
from phantomdb.control.catalog.decisions import SUCCESS, Decision, UndefinedTable, WrongObjectType
from phantomdb.control.catalog.descriptors import TABLE_ITSELF, Descriptor, Hint, Table
from phantomdb.control.catalog.foreign_keys import Draft

TRUNCATED = "TRUNCATED"


def with_truncation(table: Table, *, cascades: bool, restarts: bool) -> Table:
    """Record that this version of a table comes from a TRUNCATE."""
    kept = (hint for hint in table.hints if hint.name != TRUNCATED)
    value = f"{table.version} {cascades | restarts << 1}"
    return replace(table, hints=(*kept, Hint(TABLE_ITSELF, 0, TRUNCATED, value)))


def truncation_since(table: Table, version: int) -> int | None:
    """Return the options of a TRUNCATE after a version, as `pgoutput` numbers them."""
    marks = (map(int, hint.value.split()) for hint in table.hints if hint.name == TRUNCATED)
    return next((options for truncated, options in marks if truncated > version), None)


def require_table(name: str, table: Table | None) -> Table:
    """Return `table`. Raises `UndefinedTable` if missing, `WrongObjectType` if not a table."""
    if table is None:
        raise UndefinedTable(f'relation "{name}" does not exist')
    if table.kind != "table" or table.name != name:
        raise WrongObjectType(f'"{name}" is not a table')
    return table


@dataclass(frozen=True, slots=True)
class Truncate:
    """TRUNCATE of tables and their indexes. `existing` has the relation of each name, or `None`.

    `related` has the tables that foreign keys connect with these. A sequence in `sequences` is
    restarted if a column of a truncated table owns it.
    """

    names: tuple[str, ...]
    cascades: bool
    sequences: tuple[Table, ...]
    existing: tuple[Table | None, ...]
    related: tuple[Table, ...] = ()
    restarts: bool = False
    #: Whether a subscription applies it. Its worker then checks the foreign keys.
    is_replicated: bool = False

    def _tables_to_empty(self) -> list[Table]:
        """Return the named tables, their partitions, and with CASCADE the referencing tables."""
        draft = Draft([*self.related, *self.existing])
        tables = {table.oid: table for table in self.existing if table is not None}
        emptied = list(tables.values())
        for table in emptied:  # The list grows during the loop.
            referring = [child for child, _ in draft.references(table) if self.cascades]
            for child in (*draft.tree(table), *referring):
                if child.oid not in tables:
                    tables[child.oid] = child
                    emptied.append(child)
        return emptied

    def _sequences_to_restart(self, emptied: Sequence[Table]) -> list[Table]:
        """Return the sequences to restart."""
        oids = {table.oid for table in emptied}
        owners = [table.sequence.owner if table.sequence else None for table in self.sequences]
        pairs = zip(self.sequences, owners, strict=True)
        return [sequence for sequence, owner in pairs if owner is not None and owner[0] in oids]

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one for the new storage of each table, index and sequence."""
        emptied = self._tables_to_empty()
        return sum(
            1 + len(table.indexes) for table in (*emptied, *self._sequences_to_restart(emptied))
        )

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the descriptors. Raises `UndefinedTable`, `WrongObjectType`, `NotSupported`."""
        for name, existing in zip(self.names, self.existing, strict=True):
            require_table(name, existing)
        emptied = self._tables_to_empty()
        oids = [table.oid for table in emptied]
        draft = Draft([*self.related, *self.existing])
        for table in emptied:
            for child, _ in draft.references(table):
                if child.oid not in oids and not self.is_replicated:
                    message = "cannot truncate a table referenced in a foreign key constraint"
                    at_once = f'Truncate table "{child.name}" at the same time'
                    hint = f"{at_once}, or use TRUNCATE ... CASCADE."
                    detail = f'Table "{child.name}" references "{table.name}".'
                    raise NotSupported(message, hint=hint, detail=detail)
        tables: dict[int, Descriptor | None] = {}
        fresh_oids = iter(numbers)
        for table in (*emptied, *self._sequences_to_restart(emptied)):
            new = replace(
                table,
                version=table.version + 1,
                storage_id=next(fresh_oids),
                indexes=tuple(
                    replace(index, storage_id=next(fresh_oids)) for index in table.indexes
                ),
                sequence=table.sequence and replace(table.sequence, restart=None),
            )
            # The first publication may be created before this transaction commits.
            if not table.sequence:
                new = with_truncation(new, cascades=self.cascades, restarts=self.restarts)
            tables[table.oid] = new
        named = {member.oid for table in self.existing if table for member in draft.tree(table)}
        cascaded_tables = [table for table in emptied if table.oid not in named]
        notices = (
            Notice(SUCCESS, f'truncate cascades to table "{table.name}"')
            for table in cascaded_tables
        )
        return Decision(tables, tuple(notices))
