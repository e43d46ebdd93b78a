"""Decodes schema changes, and decides CREATE and DROP of relations. Pure.

A change arrives with the descriptors of the objects that it names, as its transaction sees them,
and is decided from those alone. The core writes the decision in the transaction if the descriptors
are unchanged, and otherwise sends the change again. `rust_core/sql/statement/src/schema/message`
writes what `decode` reads. Sequences share the namespace of tables.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, get_origin

import cbor2

from phantomdb.base.errors import Notice
from phantomdb.control.catalog import (
    children,
    domains,
    enumerations,
    inheritance,
    namespaces,
    statements,
)
from phantomdb.control.catalog.alter import AlterTable
from phantomdb.control.catalog.alter.rules import check_documents
from phantomdb.control.catalog.alter.truncation import Truncate
from phantomdb.control.catalog.branches import WithBranches
from phantomdb.control.catalog.decisions import (
    SUCCESS,
    Change,
    Decision,
    DependentObjectsExist,
    DuplicateTable,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.control.catalog.descriptors import (
    INDEX_BIT,
    PG_CLASS,
    SERIAL,
    TABLE_ITSELF,
    Comment,
    Descriptor,
    Hint,
    Table,
    UserType,
)
from phantomdb.control.catalog.distribution import tables as distribution
from phantomdb.control.catalog.distribution.homes import WithHome
from phantomdb.control.catalog.distribution.residents import WithResidents
from phantomdb.control.catalog.distribution.splits import SplitShard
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
from phantomdb.control.catalog.messages import Message, call, parameters_of
from phantomdb.control.catalog.parameters import with_checked_hints
from phantomdb.control.catalog.partition_steps import WithSteps, partition_steps
from phantomdb.control.catalog.publishing import PERSISTENCE
from phantomdb.control.catalog.routines import changes as routines
from phantomdb.control.catalog.routines.bodies import SyntaxCheck
from phantomdb.control.catalog.routines.dependents import (
    Subject,
    WithMovedRoutines,
    WithRoutines,
    check_type_alterable,
)
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.routines.triggers import ChangeTrigger
from phantomdb.control.catalog.sequence_options import SequenceOptions
from phantomdb.control.catalog.statistics_objects import PG_STATISTIC_EXT
from phantomdb.control.catalog.templates.copy import CopyDatabase
from phantomdb.control.catalog.temporary import ClearSchema, WithSchema
from phantomdb.control.catalog.views import CreateView, dependent_views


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
    if comment.oid == 0:
        return replace(comment, oid=table.oid | INDEX_BIT)
    if comment.class_oid == PG_STATISTIC_EXT:
        return replace(comment, oid=table.statistics[comment.oid - 1].oid)
    parts = table.indexes if comment.class_oid == PG_CLASS else table.checks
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
        others = len(self.sequences) + len(self.table.checks) + len(self.table.statistics)
        keys = NewForeignKey.OIDS_NEEDED * len(self.foreign_keys)
        return 2 + others + NewIndex.OIDS_NEEDED * len(self.indexes) + keys

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateTable`."""
        if self.existing is not None:
            return _decide_duplicate(self.table.name, if_not_exists=self.if_not_exists)
        holder = next((table for table in self.taken if table is not None), None)
        if holder is not None:
            taken_names = {
                holder.name,
                holder.primary_key_name,
                *(index.name for index in holder.indexes),
            }
            name = next(index.name for index in self.indexes if index.name in taken_names)
            raise DuplicateTable(f'relation "{name}" already exists')
        fresh_oids = iter(numbers)
        oid, storage_id = next(fresh_oids), next(fresh_oids)
        tables: dict[int, Descriptor | None] = {}
        columns = list(self.table.columns)
        for sequence in self.sequences:
            number = next(fresh_oids)
            column = columns[sequence.column - 1]
            columns[sequence.column - 1] = replace(column, default=(number, sequence.identity))
            options = replace(sequence.options, owner=(oid, sequence.column))
            tables[number] = _sequence(number, self.table.schema, sequence.name, options)
        checks = tuple(replace(check, oid=next(fresh_oids)) for check in self.table.checks)
        created = replace(
            with_checked_hints(self.table),
            oid=oid,
            version=1,
            storage_id=storage_id,
            colocation=FIRST_SET,
            columns=tuple(columns),
            checks=checks,
            statistics=tuple(
                replace(extended, oid=next(fresh_oids)) for extended in self.table.statistics
            ),
        )
        check_documents(created)
        for index in self.indexes:
            created = index.added_to(created, fresh_oids)
        for key in self.foreign_keys:
            created = key.added_to(created, next(fresh_oids))
        draft = Draft(self.related)
        draft.put(
            replace(
                created,
                comments=tuple(_with_object_oid(comment, created) for comment in created.comments),
            )
        )
        notices = tuple(children.merge_notices(created, self.related))
        return Decision({**draft.decision().objects, **tables}, notices)


@dataclass(frozen=True, slots=True)
class CreateSequence:
    """CREATE SEQUENCE. `existing` is any relation with its name."""

    oids_needed: ClassVar[int] = 1

    schema: str
    name: str
    options: SequenceOptions
    if_not_exists: bool
    existing: Table | None
    persistence: str = ""

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateTable`."""
        if self.existing is not None:
            return _decide_duplicate(self.name, if_not_exists=self.if_not_exists)
        [oid] = numbers
        created = _sequence(oid, self.schema, self.name, self.options)
        hints = (Hint(TABLE_ITSELF, 0, PERSISTENCE, self.persistence),) if self.persistence else ()
        return Decision({oid: replace(created, hints=hints)})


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

        altered = replace(self.existing, version=self.existing.version + 1)
        if self.restarts:
            altered = replace(altered, storage_id=numbers[0], sequence=self.options)
            return Decision({altered.oid: altered})

        former = self.existing.sequence
        altered = replace(altered, sequence=self.options.continuing(former))
        return Decision({altered.oid: altered}, steps=self.options.checks(former, altered.oid))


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
        named = dropped
        dropped = {member.oid: member for table in named.values() for member in draft.family(table)}
        dropped_children = {
            oid: (f"table {shown(dropped[oid])}", f"table {shown(parent)}")
            for parent in dropped.values()
            for oid in parent.inheritance.children
            if oid not in named
        }
        broken_keys = [
            reference for table in dropped.values() for reference in draft.references(table)
        ]
        broken_keys = [(child, key) for child, key in broken_keys if child.oid not in dropped]
        views = dependent_views([*self.related, *self.existing], list(dropped.values()))
        subject = MANY if len(self.names) > 1 else f"{self.kind} {self.names[0]}"
        removed = [*dropped.values(), *(table for table in self.related if table.oid in self.owned)]
        notices += drop_dependents(
            draft,
            broken_keys,
            subject,
            lambda key: f"table {dropped[key.parent].name}",
            cascades=self.cascades,
            views=[(table, f"{read.kind} {read.name}") for table, read in views],
            defaults=[
                *dropped_children.values(),
                *drop_dependent_defaults(draft, self.related, removed),
            ],
        )
        for table in dropped.values():
            draft.drop(table)
        decision = draft.decision(notices)
        return replace(decision, objects=decision.objects | dict.fromkeys(self.owned))

    def _check(self, name: str, table: Table) -> None:
        kind = table.kind if table.name == name else "index"
        if kind != self.kind:
            hint = f"Use DROP {kind.upper()} to remove a{'n' * (kind == 'index')} {kind}."
            raise WrongObjectType(f'"{name}" is not a {self.kind}', hint=hint)
        owner, attnum = (table.sequence and table.sequence.owner) or (0, 0)
        for other in (other for other in self.related if other.oid == owner):
            column = other.columns[attnum - 1]
            if isinstance(column.default, tuple) and column.default[1] != SERIAL:
                description = f"column {column.name} of table {other.name}"
                message = f"cannot drop sequence {table.name} because {description} requires it"
                raise DependentObjectsExist(message, hint=f"You can drop {description} instead.")


#: The dataclass or function that takes each kind of message.
_CHANGES: dict[str, Callable[..., Change]] = {
    "create_table": CreateTable,
    "alter_table": AlterTable,
    "truncate": Truncate,
    "distribute": distribution.distribute,
    "split_shard": SplitShard,
    "create_view": CreateView,
    "create_sequence": CreateSequence,
    "alter_sequence": AlterSequence,
    "create_index": CreateIndex,
    "rename_index": RenameIndex,
    "drop_index": DropIndex,
    "drop": Drop,
    "create_schema": namespaces.CreateSchema,
    "rename_schema": namespaces.RenameSchema,
    "own_schema": namespaces.OwnSchema,
    "drop_schema": namespaces.DropSchema,
    "clear_schema": ClearSchema,
    "create_enum": enumerations.CreateType,
    "create_composite": domains.create_composite,
    "create_domain": domains.create_domain,
    "set_attributes": domains.SetAttributes,
    "alter_domain": domains.AlterDomain,
    "alter_type": enumerations.AlterType,
    "drop_types": enumerations.DropTypes,
    "create_routine": routines.CreateRoutine,
    "alter_routine": routines.AlterRoutine,
    "drop_routines": routines.DropRoutines,
    "change_trigger": ChangeTrigger,
}


@dataclass(frozen=True, slots=True)
class ReachedRoutine:
    """A routine, and its signature for messages."""

    routine: Routine
    signature: str


@dataclass(frozen=True, slots=True)
class Request:
    """A bound change, with the descriptors that it may reach."""

    change: Message
    #: The existing object for each name in the change. An index's name yields its table.
    existing: tuple[Descriptor | None, ...] = ()
    #: The tables of `existing`, and the tables that foreign keys, partitions and views connect with
    #: them.
    related: tuple[Table, ...] = ()
    #: The types that the change moves or drops, and the types that depend on those types or on the
    #: routines that it reaches.
    types: tuple[UserType, ...] = ()
    foreign_keys: tuple[NewForeignKey, ...] = ()
    #: The temporary schema that the change must create.
    new_schema: str | None = None
    routines: tuple[ReachedRoutine, ...] = ()
    #: The OIDs of the routines that the change names.
    target_routines: tuple[int, ...] = ()
    inherited: tuple[inheritance.Inherited, ...] = ()
    #: Whether the change is a step of another change.
    is_step: bool = False
    #: The home of the schema of the change's first name, or else the home of the database.
    schema_home: int | None = None


def decode(encoded: bytes, check_syntax: SyntaxCheck | None = None) -> Change:
    """Decode a bound change, or interpret a delegated statement.

    `check_syntax` checks the SQL in the body of a new routine. Raises `LookupsNeeded`, or the
    statement's error.
    """
    message = cbor2.loads(encoded)
    if "home" in message:
        creation = decode(message["creation"], check_syntax)
        if isinstance(creation, namespaces.CreateSchema) and creation.existing:
            return creation
        home = call(distribution.ShardRequest, message["home"])
        if isinstance(creation, CopyDatabase):
            return WithHome(creation, home) if creation.template.home else creation
        return WithHome(creation, home, is_optional=message["is_optional"])
    if "tree" in message:
        return statements.interpret(message)
    request = call(Request, message)
    reached = {
        routine.routine.oid: replace(routine.routine, signature=routine.signature)
        for routine in request.routines
    }
    existing = request.existing or tuple(reached[oid] for oid in request.target_routines)

    # A change takes all named objects as `existing`, or else the first, and the others as `taken`.
    target = _CHANGES[request.change.kind]
    takes_all = get_origin(parameters_of(target).get("existing")) is tuple
    change = call(
        target,
        request.change.fields,
        existing=existing if takes_all else next(iter(existing), None),
        taken=existing[1:],
        related=request.related,
        types=request.types,
        reached=tuple(reached.values()),
        foreign_keys=request.foreign_keys,
        is_step=request.is_step,
        check_syntax=check_syntax,
    )
    return _extend_change(change, request, tuple(reached.values()))


def _extend_change(change: Change, request: Request, reached: tuple[Routine, ...]) -> Change:
    """Extend a change to the routines, children, partitions and homes that it concerns."""
    inheritance.check(change, request.inherited)
    steps = partition_steps(change, request.related)
    keeps_branches = isinstance(change, AlterTable) or bool(request.foreign_keys)
    creates = isinstance(change, CreateTable | CreateSequence | AlterTable)

    alter = change if isinstance(change, AlterTable) else None
    if reached:
        change = _with_routines(change, request, reached)
    if alter:
        change = children.guarded(change, alter, is_step=request.is_step)
    if keeps_branches and any(table.partitioning for table in request.related):
        change = WithBranches(change, request.related)
    if creates and (request.schema_home or any(table.home for table in request.related)):
        change = WithResidents(change, request.related, request.schema_home)
    if steps:
        change = WithSteps(change, steps)
    return change if request.new_schema is None else WithSchema(change, request.new_schema)


def _with_routines(change: Change, request: Request, reached: tuple[Routine, ...]) -> Change:
    """Extend a change to the routines that it may reach."""
    related = request.related
    schemas: tuple[str, ...] = ()
    types = request.types
    match change:
        case namespaces.RenameSchema(names=(old, new)):
            for routine in (routine for routine in reached if routine.schema == old):
                routines.check_movable(routine, related)
            return WithMovedRoutines(change, old, new, reached)
        case ClearSchema():
            return WithRoutines(change, change, None, related, reached, (change.schema,), types)
        case AlterTable(existing=(Table() as table, *_)):
            for action in (message for message in change.actions if message.kind == "set_type"):
                check_type_alterable(reached, table, action.fields["name"])
            cascades = any(message.fields.get("cascades") for message in change.actions)
            subject = Subject(_dropped_part(change), cascades)
            return WithRoutines(change, change, subject, related, reached, (), types)
        case Drop():
            names = [f"{change.kind} {name}" for name in change.names]
        case routines.DropRoutines():
            names = [f"function {routine.signature}" for routine in change.existing]
        case enumerations.DropTypes():
            names = [f"type {name}" for name in change.names]
            types = (
                *(user_type for user_type in change.existing if isinstance(user_type, UserType)),
                *types,
            )
        case namespaces.DropSchema():
            names = [f"schema {name}" for name in change.names]
            schemas = change.names
        case _:
            return change
    subject = Subject(names[0] if len(names) == 1 else MANY, change.cascades)
    forced = replace(change, cascades=True)
    return WithRoutines(change, forced, subject, related, reached, schemas, types)


def _dropped_part(change: AlterTable) -> str:
    """Describe the column that ALTER TABLE drops, which a routine may depend on."""
    columns = [action.fields["name"] for action in change.actions if action.kind == "drop_column"]
    return f"column {columns[0]} of table {change.names[0]}" if len(columns) == 1 else MANY


def _sequence(oid: int, schema: str, name: str, options: SequenceOptions) -> Table:
    return Table(oid, 1, oid, FIRST_SET, schema, name, (), (), "", options)
