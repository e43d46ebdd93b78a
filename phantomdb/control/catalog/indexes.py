"""Schema changes for indexes and UNIQUE constraints.

An index is stored in its table's descriptor. Its name shares the namespace of relations, and
looking that name up yields the table.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import ClassVar

from phantomdb.base.errors import AbsentFeature
from phantomdb.control.catalog import parameters
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    DuplicateObject,
    DuplicateTable,
    InvalidDefinition,
    UndefinedColumn,
    UndefinedObject,
    UndefinedTable,
    WrongObjectType,
    skipped,
)
from phantomdb.control.catalog.descriptors import DeferrableKey, ForeignKey, Hint, Index, Table
from phantomdb.control.catalog.foreign_keys import Draft, drop_dependents, has_unique_key
from phantomdb.control.catalog.formulas import Formula, KeyExpression
from phantomdb.control.catalog.partitions import check_partitioned, with_unattached


@dataclass(frozen=True, slots=True)
class NewIndexKey:
    """A key of a new index. `column` is empty for an expression."""

    column: str
    descending: bool = False
    nulls_first: bool = False
    pattern_class: int | None = None
    collation: str | None = None

    @property
    def flags(self) -> int:
        """The stored form of its direction and its operator class."""
        class_code = 0 if self.pattern_class is None else self.pattern_class + 1
        return self.descending | self.nulls_first << 1 | class_code << 2


@dataclass(frozen=True, slots=True)
class NewIndex:
    """An index to be created."""

    name: str
    keys: tuple[NewIndexKey, ...]
    is_unique: bool
    is_constraint: bool
    nulls_are_equal: bool
    expressions: tuple[KeyExpression, ...] = ()
    condition: Formula | None = None
    method: tuple[int | None, ...] | None = None
    included: tuple[str, ...] = ()
    parameters: tuple[tuple[str, str], ...] = ()
    deferrable: DeferrableKey | None = None
    exclusion: tuple[int, ...] | None = None

    #: The OIDs needed: one for the index, and one for its storage.
    OIDS_NEEDED: ClassVar[int] = 2

    def added_to(self, table: Table, numbers: Iterator[int]) -> Table:
        """Return `table` with this index. Raises `UndefinedColumn` or `DuplicateTable`."""
        if self.deferrable and self.deferrable.is_primary:
            check_keyless(table)
        names = {table.name, *(index.name for index in table.indexes)}
        if self.name in names or (table.primary_key and self.name == table.primary_key_name):
            raise DuplicateTable(f'relation "{self.name}" already exists')
        if self.is_constraint and table.has_constraint(self.name):
            description = f'constraint "{self.name}" for relation "{table.name}"'
            raise DuplicateObject(f"{description} already exists")
        keys = [(self._column_number(table, key.column), key.flags) for key in self.keys]
        collations = tuple(key.collation for key in self.keys)
        index = Index(
            next(numbers),
            next(numbers),
            self.name,
            tuple(keys),
            self.is_unique,
            self.is_constraint,
            self.nulls_are_equal,
            self.expressions,
            self.condition,
            self.method,
            tuple(self._column_number(table, name) for name in self.included),
            self.deferrable,
            collations if any(collations) else (),
            self.exclusion,
        )
        stored = parameters.checked(self.parameters, parameters.index_parameters(self.method))
        hints = (Hint(index.oid, 0, name, value) for name, value in stored.items())
        return replace(table, indexes=(*table.indexes, index), hints=(*table.hints, *hints))

    def _column_number(self, table: Table, name: str) -> int:
        """Return a column's number, or 0 for the empty name of an expression."""
        at = table.find(name) if name else -1
        if at is None:
            in_key = " named in key" if self.is_constraint else ""
            raise UndefinedColumn(f'column "{name}"{in_key} does not exist')
        return at + 1


def check_keyless(table: Table) -> None:
    """Raise `InvalidDefinition` if a table has a primary key."""
    if table.key_columns:
        raise InvalidDefinition(f'multiple primary keys for table "{table.name}" are not allowed')


def check_names_free(names: Sequence[str], existing: Sequence[Table | None]) -> None:
    """Raise `DuplicateTable` if a relation already has one of the names."""
    for name, taken in zip(names, existing, strict=True):
        if taken is not None:
            raise DuplicateTable(f'relation "{name}" already exists')


def find_index(table: Table, name: str) -> Index | None:
    """Return the index with that name. The primary key's index is not included."""
    return next((index for index in table.indexes if index.name == name), None)


def without_index(table: Table, index: Index) -> Table:
    """Return a table without one of its indexes."""
    indexes = tuple(other for other in table.indexes if other != index)
    hints = tuple(hint for hint in table.hints if hint.of != index.oid)
    return replace(table, indexes=indexes, hints=hints)


def renamed_index(table: Table, name: str, new: str) -> Table:
    """Return `table` with an index renamed, which may be the primary key's."""
    if table.primary_key and table.primary_key_name == name:
        return replace(table, primary_key_name=new)
    indexes = (replace(index, name=new) if index.name == name else index for index in table.indexes)
    return replace(table, indexes=tuple(indexes))


@dataclass(frozen=True, slots=True)
class CreateIndex:
    """CREATE INDEX. `existing` has the table, then any relation that has the index's name."""

    oids_needed: ClassVar[int] = NewIndex.OIDS_NEEDED

    table: str
    index: NewIndex
    if_not_exists: bool
    existing: tuple[Table | None, ...]
    is_concurrent: bool = False
    is_only: bool = False

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors.

        Raises `UndefinedTable`, `DuplicateTable`, `UndefinedColumn`.
        """
        table = self.existing[0]
        if table is None:
            raise UndefinedTable(f'relation "{self.table}" does not exist')
        kind = table.kind if table.name == self.table else "index"
        if kind not in ("table", "materialized view"):
            message = f'cannot create index on relation "{self.table}"'
            many = "indexes" if kind == "index" else f"{kind}s"
            detail = f"This operation is not supported for {many}."
            raise WrongObjectType(message, detail=detail)
        if any(self.existing[1:]):
            message = f'relation "{self.index.name}" already exists'
            if not self.if_not_exists:
                raise DuplicateTable(message)
            notice = replace(skipped(message), sqlstate=DuplicateTable.sqlstate)
            return Decision(notices=(notice,))
        changed = self.index.added_to(table, iter(numbers))
        check_partitioned(changed)
        if self.is_only:
            changed = with_unattached(changed, table)
        return Decision({table.oid: replace(changed, version=table.version + 1)})


@dataclass(frozen=True, slots=True)
class RenameIndex:
    """ALTER INDEX .. RENAME. `existing` has the index's table, and any holder of the new name."""

    oids_needed: ClassVar[int] = 0

    name: str
    new: str
    if_exists: bool
    existing: tuple[Table | None, ...]

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedTable`, `DuplicateTable`."""
        assert not numbers
        table, taken = self.existing
        if table is None:
            message = f'relation "{self.name}" does not exist'
            if not self.if_exists:
                raise UndefinedTable(message)
            return Decision(notices=(skipped(message),))
        check_names_free([self.new], [taken])
        if table.name == self.name:
            raise AbsentFeature("ALTER INDEX .. RENAME of a table is not supported")
        changed = renamed_index(table, self.name, self.new)
        return Decision({table.oid: replace(changed, version=table.version + 1)})


@dataclass(frozen=True, slots=True)
class DropIndex:
    """DROP INDEX. `existing` has the table of each of `names`, or `None`."""

    oids_needed: ClassVar[int] = 0

    names: tuple[str, ...]
    if_exists: bool
    cascades: bool
    existing: tuple[Table | None, ...]
    related: tuple[Table, ...] = ()

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors.

        Raises `UndefinedObject`, `WrongObjectType`, `DependentObjectsExist`.
        """
        assert not numbers
        draft = Draft([*self.related, *self.existing])
        notices = []
        for name, table in zip(self.names, self.existing, strict=True):
            if table is None:
                message = f'index "{name}" does not exist'
                if not self.if_exists:
                    raise UndefinedObject(message)
                notices.append(skipped(message))
                continue
            index = self._droppable_index(name, table)
            altered = without_index(draft.get(table.oid) or table, index)
            draft.put(altered)
            referring = draft.references(altered)
            broken_keys = [
                reference
                for reference in referring
                if not has_unique_key(altered, reference[1].parent_columns)
            ]
            description = f"index {name}"
            notices += drop_dependents(
                draft,
                broken_keys,
                description,
                partial(_named, description),
                cascades=self.cascades,
            )
        return draft.decision(notices)

    def _droppable_index(self, name: str, table: Table) -> Index:
        if table.name == name:
            kind = "table" if table.sequence is None else "sequence"
            hint = f"Use DROP {kind.upper()} to remove a {kind}."
            raise WrongObjectType(f'"{name}" is not an index', hint=hint)
        index = find_index(table, name)
        if index is None or index.is_constraint:
            description = f"constraint {name} on table {table.name}"
            message = f"cannot drop index {name} because {description} requires it"
            raise DependentObjectsExist(message, hint=f"You can drop {description} instead.")
        return index


def _named(index: str, _: ForeignKey) -> str:
    return index
