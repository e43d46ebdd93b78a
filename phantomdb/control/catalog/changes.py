"""Decodes schema changes, and decides CREATE and DROP of relations. Pure.

A change arrives with the descriptors of the objects that it names, as its transaction sees them,
and is decided from those alone. The core writes the decision in the transaction if the descriptors
are unchanged, and otherwise sends the change again. `rust_core/statements/src/schema/write.rs`
writes what `decode` reads. Sequences share the namespace of tables.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar

import cbor2

from phantomdb.base.errors import Notice
from phantomdb.control.catalog import domains, enumerations, namespaces
from phantomdb.control.catalog.alter import AlterTable, Truncate
from phantomdb.control.catalog.alter.rules import check_documents
from phantomdb.control.catalog.decisions import (
    SUCCESS,
    Decision,
    DependentObjectsExist,
    DuplicateTable,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.control.catalog.descriptors import (
    SERIAL,
    Check,
    Column,
    Comment,
    Descriptor,
    Enumeration,
    Hint,
    Namespace,
    Partitioning,
    SequenceOptions,
    Table,
    decode_any,
)
from phantomdb.control.catalog.distribution import extension
from phantomdb.control.catalog.distribution import tables as distribution
from phantomdb.control.catalog.foreign_keys import (
    MANY,
    Draft,
    NewForeignKey,
    drop_dependent_defaults,
    drop_dependents,
    shown,
)
from phantomdb.control.catalog.indexes import CreateIndex, DropIndex, NewIndex, RenameIndex
from phantomdb.control.catalog.keys import FIRST_SET
from phantomdb.control.catalog.roles import changes as roles
from phantomdb.control.catalog.roles import databases, grants
from phantomdb.control.catalog.routines import changes as routines
from phantomdb.control.catalog.routines.bodies import SyntaxCheck
from phantomdb.control.catalog.routines.dependents import Subject, WithMovedRoutines, WithRoutines
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.routines.triggers import ChangeTrigger
from phantomdb.control.catalog.temporary import ClearSchema, WithSchema
from phantomdb.control.catalog.views import CreateView, dependent_views

#: The OID of `pg_class`.
_PG_CLASS = 1259


def _decide_duplicate(name: str, *, if_not_exists: bool) -> Decision:
    """Decide a CREATE whose name is taken."""
    message = f'relation "{name}" already exists'
    if not if_not_exists:
        raise DuplicateTable(message)
    return Decision(notices=(Notice(DuplicateTable.sqlstate, f"{message}, skipping"),))


def _with_object_oid(comment: Comment, table: Table) -> Comment:
    """Replace the object's position in a comment that LIKE has copied with the object's OID."""
    if comment.column:
        return replace(comment, oid=table.oid)
    parts = table.indexes if comment.class_oid == _PG_CLASS else table.checks
    return replace(comment, oid=parts[comment.oid - 1].oid)


@dataclass(frozen=True, slots=True)
class OwnSequence:
    """A sequence created for a column: column number, kind (serial or identity), name, options."""

    column: int
    identity: int
    name: str
    options: SequenceOptions


@dataclass(frozen=True, slots=True)
class CreateTable:
    """CREATE TABLE. `table` has no OIDs yet, and `existing` is any relation with its name.

    `taken` has any relations that hold the explicit names of its indexes. `related` has the tables
    that it references.
    """

    table: Table
    sequences: tuple[OwnSequence, ...]
    indexes: tuple[NewIndex, ...]
    if_not_exists: bool
    existing: Table | None
    taken: tuple[Table | None, ...]
    related: tuple[Table, ...] = ()
    foreign_keys: tuple[NewForeignKey, ...] = ()

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: two for the table and for each index, and one for each other object."""
        others = len(self.sequences) + len(self.table.checks)
        keys = NewForeignKey.OIDS_NEEDED * len(self.foreign_keys)
        return 2 + others + NewIndex.OIDS_NEEDED * len(self.indexes) + keys

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateTable`."""
        if self.existing is not None:
            return _decide_duplicate(self.table.name, if_not_exists=self.if_not_exists)
        holder = next((it for it in self.taken if it is not None), None)
        if holder is not None:
            held = {holder.name, holder.primary_key_name, *(it.name for it in holder.indexes)}
            name = next(index.name for index in self.indexes if index.name in held)
            raise DuplicateTable(f'relation "{name}" already exists')
        unused = iter(numbers)
        oid, storage_id = next(unused), next(unused)
        tables: dict[int, Descriptor | None] = {}
        columns = list(self.table.columns)
        for own in self.sequences:
            number = next(unused)
            column = columns[own.column - 1]
            columns[own.column - 1] = replace(column, default=(number, own.identity))
            options = replace(own.options, owner=(oid, own.column))
            tables[number] = _sequence(number, self.table.schema, own.name, options)
        checks = tuple(replace(check, oid=next(unused)) for check in self.table.checks)
        made = replace(
            self.table, oid=oid, storage_id=storage_id, columns=tuple(columns), checks=checks
        )
        for index in self.indexes:
            made = index.added_to(made, unused)
        for key in self.foreign_keys:
            made = key.added_to(made, next(unused))
        draft = Draft(self.related)
        draft.put(replace(made, comments=tuple(_with_object_oid(it, made) for it in made.comments)))
        return Decision({**draft.decision().objects, **tables})


@dataclass(frozen=True, slots=True)
class CreateSequence:
    """CREATE SEQUENCE. `existing` is any relation with its name."""

    oids_needed: ClassVar[int] = 1

    schema: str
    name: str
    options: SequenceOptions
    if_not_exists: bool
    existing: Table | None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateTable`."""
        if self.existing is not None:
            return _decide_duplicate(self.name, if_not_exists=self.if_not_exists)
        [oid] = numbers
        return Decision({oid: _sequence(oid, self.schema, self.name, self.options)})


@dataclass(frozen=True, slots=True)
class AlterSequence:
    """ALTER SEQUENCE. `existing` is the relation with its name; `options` are its new options."""

    name: str
    options: SequenceOptions
    restarts: bool
    if_exists: bool
    existing: Table | None

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one for new storage, if the sequence restarts."""
        return int(self.restarts)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedTable`, `WrongObjectType`."""
        if self.existing is None:
            message = f'relation "{self.name}" does not exist'
            if not self.if_exists:
                raise UndefinedTable(message)
            return Decision(notices=(Notice(SUCCESS, f"{message}, skipping"),))
        if self.existing.sequence is None:
            raise WrongObjectType(f'"{self.name}" is not a sequence')
        [storage_id] = numbers if self.restarts else [self.existing.storage_id]
        version = self.existing.version + 1
        altered = replace(
            self.existing, version=version, storage_id=storage_id, sequence=self.options
        )
        return Decision({altered.oid: altered})


@dataclass(frozen=True, slots=True)
class Drop:
    """DROP of relations of one `kind`. `existing` has the relation of each name, or `None`."""

    oids_needed: ClassVar[int] = 0

    kind: str
    names: tuple[str, ...]
    if_exists: bool
    cascades: bool
    #: The OIDs of the sequences that columns of the tables own.
    owned: tuple[int, ...]
    existing: tuple[Table | None, ...]
    related: tuple[Table, ...] = ()

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors.

        Raises `UndefinedTable`, `WrongObjectType`, `DependentObjectsExist`.
        """
        assert not numbers
        dropped: dict[int, Table] = {}
        notices = []
        for name, table in zip(self.names, self.existing, strict=True):
            if table is not None:
                self._check(name, table)
                dropped[table.oid] = table
            elif self.if_exists:
                notices.append(Notice(SUCCESS, f'{self.kind} "{name}" does not exist, skipping'))
            else:
                raise UndefinedTable(f'{self.kind} "{name}" does not exist')
        draft = Draft([*self.related, *self.existing])
        dropped = {it.oid: it for table in dropped.values() for it in draft.tree(table)}
        lost = [it for table in dropped.values() for it in draft.references(table)]
        lost = [(child, key) for child, key in lost if child.oid not in dropped]
        views = dependent_views([*self.related, *self.existing], list(dropped.values()))
        what = MANY if len(self.names) > 1 else f"{self.kind} {self.names[0]}"
        removed = [*dropped.values(), *(it for it in self.related if it.oid in self.owned)]
        notices += drop_dependents(
            draft,
            lost,
            what,
            lambda key: f"table {dropped[key.parent].name}",
            cascades=self.cascades,
            views=[(it, f"{read.kind} {read.name}") for it, read in views],
            defaults=drop_dependent_defaults(draft, self.related, removed),
        )
        for table in dropped.values():
            draft.drop(table)
        decision = draft.decision(notices)
        return replace(decision, objects=decision.objects | dict.fromkeys(self.owned))

    def _check(self, name: str, table: Table) -> None:
        found = table.kind if table.name == name else "index"
        if found != self.kind:
            hint = f"Use DROP {found.upper()} to remove a{'n' * (found == 'index')} {found}."
            raise WrongObjectType(f'"{name}" is not a {self.kind}', hint=hint)
        owner, attnum = (table.sequence and table.sequence.owner) or (0, 0)
        for other in (it for it in self.related if it.oid == owner):
            column = other.columns[attnum - 1]
            if isinstance(column.default, tuple) and column.default[1] != SERIAL:
                of = f"column {column.name} of table {other.name}"
                message = f"cannot drop sequence {table.name} because {of} requires it"
                raise DependentObjectsExist(message, hint=f"You can drop {of} instead.")


Change = (
    CreateTable
    | CreateSequence
    | AlterSequence
    | CreateIndex
    | AlterTable
    | RenameIndex
    | Truncate
    | Drop
    | DropIndex
    | namespaces.NamespaceChange
    | ClearSchema
    | CreateView
    | roles.RoleChange
    | databases.DatabaseChange
    | grants.GrantRights
    | enumerations.CreateType
    | domains.CreateOfColumns
    | domains.AlterDomain
    | domains.SetAttributes
    | enumerations.AlterType
    | enumerations.DropTypes
    | distribution.Distribute
    | extension.CreateExtension
    | extension.DropExtension
    | routines.RoutineChange
    | ChangeTrigger
    | WithRoutines
    | WithMovedRoutines
)


def decode(encoded: bytes, check_syntax: SyntaxCheck | None = None) -> Change | WithSchema:
    """Decode a change, with the descriptors of the objects that it names.

    `check_syntax` checks the SQL in the body of a new routine.
    """
    (kind, *fields), found, connected, keys, schema, *more = cbor2.loads(encoded)
    reached = tuple(Routine.decode(*it) for listed in more for it in listed)
    others = map(decode_any, connected) if reached else ()
    related = tuple(it for it in others if isinstance(it, Table))
    change: Change
    if kind == "routine":
        change = routines.decode(fields, reached, related, check_syntax)
    else:
        change = _decode([[kind, *fields], found, connected, keys])
    if reached:
        change = _with_routines(change, related, reached)
    return change if schema is None else WithSchema(change, schema)


def _with_routines(
    change: Change, related: tuple[Table, ...], reached: tuple[Routine, ...]
) -> Change:
    """Extend a change to the routines that it may reach."""
    schemas: tuple[str, ...] = ()
    types: Sequence[Descriptor | None] = ()
    match change:
        case namespaces.RenameSchema(names=(old, new)):
            return WithMovedRoutines(change, old, new, reached)
        case ClearSchema():
            return WithRoutines(change, change, None, related, reached, (change.schema,))
        case AlterTable():
            # ALTER TABLE drops a view only with CASCADE.
            return WithRoutines(change, change, Subject(MANY, cascades=True), related, reached)
        case Drop():
            names = [f"{change.kind} {name}" for name in change.names]
        case routines.DropRoutines():
            names = [f"function {it.signature}" for it in change.existing]
        case enumerations.DropTypes():
            names, types = [f"type {name}" for name in change.names], change.existing
        case namespaces.DropSchema():
            names, types = [f"schema {name}" for name in change.names], change.types
            schemas = change.names
        case _:
            return change
    dropped = [it for it in types if isinstance(it, Enumeration)]
    named = [(it.oid + at, shown(it) + "[]" * at) for it in dropped for at in (1, 0)]
    subject = Subject(names[0] if len(names) == 1 else MANY, change.cascades)
    forced = replace(change, cascades=True)
    return WithRoutines(change, forced, subject, related, reached, schemas, tuple(named))


def _decode(encoded: list[Any]) -> Change:
    (kind, *fields), encoded_tables, encoded_related, encoded_keys = encoded
    of_roles = roles.decode(kind, fields, encoded_related)
    if of_roles is not None:
        return of_roles
    of_databases = databases.decode(kind, fields, encoded_tables)
    if of_databases is not None:
        return of_databases
    if kind == "grant" and fields[0] == "database":
        return grants.decode(fields, [databases.read(it) for it in encoded_tables])
    found = tuple(None if it is None else decode_any(it) for it in encoded_tables)
    connected = [decode_any(it) for it in encoded_related]
    related = tuple(it for it in connected if isinstance(it, Table))
    types = tuple(it for it in connected if isinstance(it, Enumeration))
    other = (
        enumerations.decode(kind, fields, found, related, types)
        or domains.decode(kind, fields, found, related)
        or namespaces.decode(kind, fields, found, (related, types))
        or extension.decode(kind, fields, found)
    )
    if other is not None:
        return other
    keys = tuple(NewForeignKey.read(key) for key in encoded_keys)
    return _decode_of_relations([kind, *fields], found, related, keys)


def _decode_of_relations(
    change: list[Any],
    found: tuple[Table | Namespace | Enumeration | Routine | None, ...],
    related: tuple[Table, ...],
    keys: tuple[NewForeignKey, ...],
) -> Change:
    kind, *fields = change
    existing = tuple(it for it in found if it is None or isinstance(it, Table))
    match kind:
        case "create_table":
            return replace(_create_table(fields, existing), related=related, foreign_keys=keys)
        case "create_sequence":
            schema, name, options, if_not_exists = fields
            return CreateSequence(
                schema, name, SequenceOptions.read(options), if_not_exists, existing[0]
            )
        case "alter_table":
            names, actions, if_exists = fields
            return AlterTable(tuple(names), tuple(actions), if_exists, existing, related, keys)
        case "create_index":
            name, index, if_not_exists = fields
            return CreateIndex(name, NewIndex.read(index), if_not_exists, existing)
        case "rename_index":
            name, new, if_exists = fields
            return RenameIndex(name, new, if_exists, existing)
        case "alter_sequence":
            name, options, restarts, if_exists = fields
            return AlterSequence(
                name, SequenceOptions.read(options), restarts, if_exists, existing[0]
            )
        case "truncate":
            names, cascades, sequences = fields
            restarted = tuple(map(Table.decode, sequences))
            return Truncate(tuple(names), cascades, restarted, existing, related)
        case "drop":
            what, names, if_exists, cascades, owned = fields
            if what == "index":
                return DropIndex(tuple(names), if_exists, cascades, existing, related)
            return Drop(what, tuple(names), if_exists, cascades, tuple(owned), existing, related)
        case "create_view":
            view, replaces, becomes_temporary, *more = fields
            return CreateView(Table.decode(view), replaces, becomes_temporary, existing[0], *more)
        case "grant":
            return grants.decode(
                fields, tuple(it for it in found if not isinstance(it, Enumeration))
            )
        case "trigger":
            return ChangeTrigger(fields[0], fields[1], existing[0])
        case "distribute":
            return distribution.decode(fields, existing)
        case "clear_schema":
            return ClearSchema(fields[0], related)
    raise AssertionError(f"unknown kind of schema change: {kind}")


def _create_table(fields: list[Any], existing: tuple[Table | None, ...]) -> CreateTable:
    schema, name, columns, key, key_name, sequences, indexes, checks = fields[:8]
    if_not_exists, *options = fields[8:]
    prefixes, mapping, comments, *more = options or ((None, None), None, ())
    read = tuple(Column.read(column) for column in columns)
    table = Table(0, 1, 0, FIRST_SET, schema, name, read, tuple(key), key_name)
    table = replace(table, search_mapping=mapping, comments=tuple(map(Comment.read, comments)))
    table = replace(
        table, checks=tuple(Check.read(check) for check in checks), prefixes=tuple(prefixes)
    )
    table = replace(table, hints=tuple(Hint(*hint) for hints in more[:1] for hint in hints))
    table = replace(table, partitioning=Partitioning.read(more[1]) if more[1:] else None)
    check_documents(table)
    own = tuple(
        OwnSequence(column, identity, of, SequenceOptions.read(options))
        for column, identity, of, options in sequences
    )
    new = tuple(NewIndex.read(index) for index in indexes)
    return CreateTable(table, own, new, if_not_exists, existing[0], existing[1:])


def _sequence(oid: int, schema: str, name: str, options: SequenceOptions) -> Table:
    return Table(oid, 1, oid, FIRST_SET, schema, name, (), (), "", options)
