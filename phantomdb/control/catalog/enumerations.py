"""CREATE TYPE .. AS ENUM, and ALTER and DROP of all types that users define.

Rows store a label's position, which never changes and increases in label order. Positions leave
gaps, and a new label takes the middle of one.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from phantomdb.base.errors import (
    AbsentFeature,
    LimitExceeded,
    Notice,
    PhantomError,
    UsageError,
)
from phantomdb.control.catalog.actions import Rename, SetComment, SetOwner, SetSchema
from phantomdb.control.catalog.alter import without_column
from phantomdb.control.catalog.decisions import (
    Decision,
    DependentObjectsExist,
    DuplicateObject,
    UndefinedObject,
    cascaded,
    skipped,
    updated,
)
from phantomdb.control.catalog.descriptors import (
    COMPOSITE,
    Column,
    Descriptor,
    Label,
    Table,
    UserType,
)
from phantomdb.control.catalog.foreign_keys import (
    CASCADE_HINT,
    MANY,
    Draft,
    drop_dependent_defaults,
    has_unique_key,
    shown,
    without_keys,
    without_triggers,
)
from phantomdb.control.catalog.partitions import own_indexes
from phantomdb.control.catalog.routines import triggers
from phantomdb.control.catalog.routines.descriptor import named_in
from phantomdb.control.catalog.statistics_objects import without_statistics
from phantomdb.control.catalog.typed_tables import type_of
from phantomdb.control.catalog.views import dependent_views, views_using_column

#: Positions are below this.
_END = 1 << 32
#: The usual distance between labels. It allows twenty insertions before the same label.
_GAP = 1 << 20
#: The smallest distance between the labels of a new type.
_GAP_MIN = 1 << 16


class DuplicateLabel(PhantomError, sqlstate="23505"):
    """A type would have the same label twice."""


class TooManyLabels(LimitExceeded):
    """There are too many labels, in total or in one gap."""


def first_positions(count: int) -> list[int]:
    """Return the positions of a new type's labels. Raises `TooManyLabels`."""
    gap = min(_GAP, _END // (count + 1))
    if gap < _GAP_MIN:
        raise TooManyLabels(f"a type can have at most {_END // _GAP_MIN - 1} labels")
    return [gap // 2 + at * gap for at in range(count)]


def position_between(before: int, after: int) -> int | None:
    """Return a position between two, which may be 0 and `_END`; `None` if there is none."""
    position = (before + after) // 2
    if after == _END:
        position = min(position, before + _GAP)
    return position if position > before else None


def _undefined(name: str) -> UndefinedObject:
    return UndefinedObject(f'type "{name}" does not exist')


def check_name_free(name: str, taken: Iterable[Descriptor | None]) -> None:
    """Refuse a name that a type or a table has, since a table's row type shares its name."""
    for descriptor in taken:
        is_type = isinstance(descriptor, UserType)
        if is_type or (
            isinstance(descriptor, Table)
            and descriptor.name == name
            and descriptor.sequence is None
        ):
            raise DuplicateObject(f'type "{name}" already exists')


@dataclass(frozen=True, slots=True)
class CreateType:
    """CREATE TYPE .. AS ENUM. `taken` has the objects that already use the name."""

    schema: str
    name: str
    labels: tuple[str, ...]
    taken: tuple[Descriptor | None, ...]

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one per label, and three to find an even-odd pair for the type."""
        return 3 + len(self.labels)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors.

        Raises `DuplicateObject`, `DuplicateLabel`, `TooManyLabels`.
        """
        check_name_free(self.name, self.taken)
        oid = numbers[0] + numbers[0] % 2
        assert oid + 1 in numbers[:3], "the array type has the next OID"
        for at, label in enumerate(self.labels):
            if label in self.labels[:at]:
                raise DuplicateLabel(
                    'duplicate key value violates unique constraint "pg_enum_typid_label_index"',
                    detail=f"Key (enumtypid, enumlabel)=({oid}, {label}) already exists.",
                )
        positions = first_positions(len(self.labels))
        labels = map(Label, numbers[3 : self.oids_needed], positions, self.labels, strict=True)
        return Decision({oid: UserType(oid, 1, self.schema, self.name, tuple(labels))})


def user_type_of(column: Column) -> int:
    """Return the OID of the user-defined type that a column or its elements are declared with."""
    return (column.domain or column.type_oid) & ~1


def derived_domains(
    types: Sequence[UserType], base_type: UserType
) -> Iterator[tuple[UserType, str]]:
    """Yield the domains that are based on a type, directly or not, each with its base."""
    for user_type in types:
        if (
            user_type.kind != COMPOSITE
            and user_type.columns
            and user_type_of(base := user_type.columns[0]) == base_type.oid
        ):
            is_array = base_type.oid not in (base.domain, base.type_oid)
            yield user_type, f"type {shown(base_type)}{'[]' * is_array}"
            yield from derived_domains(types, user_type)


def parts_using(
    types: Iterable[UserType], dropped: Collection[UserType], *, cascades: bool
) -> Iterator[tuple[str, str]]:
    """Yield the domains and attributes that use a dropped type, each with that type.

    Raises `NotSupported` with CASCADE, since stored values would keep an attribute.
    """
    dropped_types = {
        user_type.oid + at: f"type {shown(user_type)}{'[]' * at}"
        for user_type in dropped
        for at in (0, 1)
    }
    for holder in (user_type for user_type in types if user_type.oid not in dropped_types):
        for column in holder.columns:
            texts = [str(column.default), *(check.condition for check in holder.checks)]
            column_type = {column.domain or column.type_oid}
            named = column_type.union(*(named_in(text, "pg_type") for text in texts))
            for oid in sorted(named & dropped_types.keys()):
                description = f"type {shown(holder)}"
                if holder.kind == COMPOSITE:
                    description = f"column {column.name} of composite {description}"
                if cascades:
                    message = f"a drop that cascades to {description} is not supported"
                    raise AbsentFeature(message, hint=f"Drop type {shown(holder)} first.")
                yield description, dropped_types[oid]


@dataclass(frozen=True, slots=True)
class AddLabel:
    """ADD VALUE: before or after `beside`, or at the end."""

    text: str
    beside: str | None
    is_after: bool
    if_not_exists: bool

    def __call__(self, enum: UserType, numbers: Sequence[int]) -> UserType | Notice:
        """Return the type with the label.

        Raises `DuplicateObject`, `UsageError` or `TooManyLabels`.
        """
        texts = [label.text for label in enum.labels]
        if self.text in texts:
            message = f'enum label "{self.text}" already exists'
            if not self.if_not_exists:
                raise DuplicateObject(message)
            return Notice(DuplicateObject.sqlstate, f"{message}, skipping")
        at = len(texts)
        if self.beside is not None:
            at = _label_index(texts, self.beside) + self.is_after
        positions = [0, *(label.position for label in enum.labels), _END]
        position = position_between(positions[at], positions[at + 1])
        if position is None:
            where = " and ".join(f'"{text}"' for text in texts[max(at - 1, 0) : at + 1])
            raise TooManyLabels(
                f"no position is left for another label next to {where} of enum {enum.name}",
                hint="Create a new type with all labels, and change the columns to it.",
            )
        [oid] = numbers
        label = Label(oid, position, self.text)
        return replace(enum, labels=(*enum.labels[:at], label, *enum.labels[at:]))


def _label_index(texts: Sequence[str], text: str) -> int:
    if text not in texts:
        raise UsageError(f'"{text}" is not an existing enum label')
    return texts.index(text)


def _rename_label(text: str, new: str, enum: UserType) -> UserType:
    texts = [label.text for label in enum.labels]
    at = _label_index(texts, text)
    if new in texts:
        raise DuplicateObject(f'enum label "{new}" already exists')
    renamed = replace(enum.labels[at], text=new)
    return replace(enum, labels=(*enum.labels[:at], renamed, *enum.labels[at + 1 :]))


@dataclass(frozen=True, slots=True)
class RenameLabel:
    """RENAME VALUE."""

    text: str
    new: str


@dataclass(frozen=True, slots=True)
class AlterType:
    """ALTER TYPE and COMMENT ON TYPE.

    `existing` is the type. `taken` has the objects that already use its new name, if it is renamed.
    """

    type_name: str
    action: AddLabel | RenameLabel | Rename | SetSchema | SetOwner | SetComment
    existing: Descriptor | None
    taken: tuple[Descriptor | None, ...] = ()

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one for a new label."""
        return int(isinstance(self.action, AddLabel))

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedObject`, or the action's error."""
        if not isinstance(self.existing, UserType):
            raise _undefined(self.type_name)
        changed = self._altered_type(self.existing, numbers)
        if isinstance(changed, Notice):
            return Decision(notices=(changed,))
        check_name_free(changed.name, self.taken)
        return updated(changed)

    def _altered_type(self, old: UserType, numbers: Sequence[int]) -> UserType | Notice:
        match self.action:
            case AddLabel() as add:
                return add(old, numbers)
            case RenameLabel(text, new):
                return _rename_label(text, new, old)
            case Rename(name):
                return replace(old, name=name)
            case SetSchema(schema):
                return replace(old, schema=schema)
            case SetOwner(owner):
                return old.with_owner(owner)
            case SetComment(comment):
                return replace(old, comment=comment)


@dataclass(frozen=True, slots=True)
class DropTypes:
    """DROP TYPE. `related` includes all tables that depend on the types."""

    oids_needed: ClassVar[int] = 0

    names: tuple[str, ...]
    if_exists: bool
    cascades: bool
    existing: tuple[Descriptor | None, ...]
    related: tuple[Table, ...]
    #: The types that are made of these.
    types: tuple[UserType, ...] = ()

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedObject`, `DependentObjectsExist`."""
        assert not numbers
        dropped: dict[int, UserType] = {}
        notices = []
        for name, descriptor in zip(self.names, self.existing, strict=True):
            if isinstance(descriptor, UserType):
                dropped[descriptor.oid] = descriptor
            elif self.if_exists:
                notices.append(skipped(f'type "{name}" does not exist'))
            else:
                raise _undefined(name)
        draft = Draft(self.related)
        dependents: list[tuple[str, str]] = []
        for user_type in list(dropped.values()):
            for derived, base in derived_domains(self.types, user_type):
                if derived.oid not in dropped:
                    dropped[derived.oid] = derived
                    dependents.append((f"type {shown(derived)}", base))
                    dependents += drop_type_dependents(
                        draft, self.related, derived, cascades=self.cascades
                    )
            dependents += drop_type_dependents(
                draft, self.related, user_type, cascades=self.cascades
            )
        dependents += parts_using(self.types, dropped.values(), cascades=self.cascades)
        if dependents and not self.cascades:
            is_one = len(self.names) == 1
            subject, them = (f"type {self.names[0]}", "it") if is_one else (MANY, "them")
            message = f"cannot drop {subject} because other objects depend on {them}"
            detail = "\n".join(f"{dependent} depends on {cause}" for dependent, cause in dependents)
            raise DependentObjectsExist(message, detail=detail, hint=CASCADE_HINT)
        notices += cascaded([dependent for dependent, _ in dependents])
        decision = draft.decision(notices)
        return replace(decision, objects={**decision.objects, **dict.fromkeys(dropped)})


def drop_type_dependents(
    draft: Draft, tables: Sequence[Table], user_type: UserType, *, cascades: bool
) -> Iterator[tuple[str, str]]:
    """Drop a type's dependents in PostgreSQL's order, yielding each with its dependency.

    Raises `NotSupported` if a cascade reaches something that cannot be dropped.
    """
    name = (
        user_type.name if user_type.schema == "public" else f"{user_type.schema}.{user_type.name}"
    )
    by_oid = sorted(tables, key=lambda table: table.oid)
    for table in by_oid:
        if type_of(table) == user_type.oid:
            yield from _drop_typed_table(draft, tables, table, f"type {name}")
    # A view that names the type is reported under it, even if it also reads a dropped column.
    naming_views = [
        table
        for table in by_oid
        if table.view and any(ty.oid == user_type.oid for ty in table.view.types)
    ]
    others = [table for table in by_oid if table not in naming_views]
    for type_oid, description in (
        (user_type.oid + 1, f"type {name}[]"),
        (user_type.oid, f"type {name}"),
    ):
        for table in by_oid:
            if table.view is None:
                ty = (type_oid, description)
                yield from _drop_columns(draft, others, table, ty, cascades=cascades)
            if type_oid == user_type.oid:
                yield from drop_expressions(draft, table, user_type.stored_name, description)
                views = [(table, description)] if table in naming_views else []
                yield from drop_views(draft, tables, views)


def _drop_typed_table(
    draft: Draft, tables: Sequence[Table], typed: Table, description: str
) -> Iterator[tuple[str, str]]:
    """Drop a table with its children, its sequences, and all that depends on those."""
    table_description = f"table {shown(typed)}"
    dropped = {table.oid: table for table in draft.family(typed)}
    yield table_description, description
    yield from (
        (f"table {shown(table)}", table_description)
        for table in dropped.values()
        if table.inheritance.parents
    )
    for other in tables:
        if other.sequence and other.sequence.owner and other.sequence.owner[0] in dropped:
            dropped[other.oid] = other

    relations = list(dropped.values())
    yield from drop_dependent_defaults(draft, tables, relations)
    yield from drop_views(
        draft, (), [(table, table_description) for table, _ in dependent_views(tables, relations)]
    )
    for table in relations:
        for child, key in list(draft.references(table)):
            if child.oid not in dropped:
                yield f"constraint {key.name} on table {shown(child)}", table_description
                draft.put(without_keys(draft.get(child.oid) or child, [key]))
    for table in relations:
        draft.drop(table)


def _drop_columns(
    draft: Draft,
    tables: Sequence[Table],
    before: Table,
    dropped_type: tuple[int, str],
    *,
    cascades: bool,
) -> Iterator[tuple[str, str]]:
    type_oid, description = dropped_type
    for at, column in reversed(list(enumerate(before.columns))):
        is_in_generation_expression = (
            column.generated and f'pg_type."{type_oid}"' in column.generated.text
        )
        if not column.is_dropped and (
            type_oid in (column.type_oid, column.domain) or is_in_generation_expression
        ):
            yield from drop_column(draft, tables, before, (at, description), cascades=cascades)


def drop_column(
    draft: Draft,
    tables: Sequence[Table],
    before: Table,
    column_and_cause: tuple[int, str],
    *,
    cascades: bool,
) -> Iterator[tuple[str, str]]:
    """Drop a column and its dependents.

    `column_and_cause` has its index, and the object that it depends on.
    """
    (at, description), table = column_and_cause, draft.get(before.oid)
    if table is None or table.columns[at].is_dropped:
        return
    column_description = f"column {table.columns[at].name} of table {shown(table)}"
    yield column_description, description
    if (at + 1 in table.primary_key or table.partitioning) and not cascades:
        return  # The drop fails anyway, with the dependency error.
    yield from (
        (triggers.described(trigger, table), column_description)
        for trigger in triggers.using_column(table, at)
    )
    altered = without_column(table, at)
    draft.put(altered)
    yield from (
        (policy, column_description)
        for policy in draft.drop_policies(lambda policy: policy.reads(altered.oid, at + 1))
    )
    for child, key in list(draft.references(altered)):
        if not has_unique_key(altered, key.parent_columns):
            if not draft.is_inherited(child, key):
                yield f"constraint {key.name} on table {shown(child)}", column_description
            draft.put(without_keys(draft.get(child.oid) or child, [key]))
    views = [(view, column_description) for view in views_using_column(tables, before, at + 1)]
    yield from drop_views(draft, tables, views)


def drop_expressions(
    draft: Draft, before: Table, stored_name: str, description: str
) -> Iterator[tuple[str, str]]:
    """Drop the parts of a table, such as defaults and indexes, that name a type or routine."""
    yield from (
        (policy, description)
        for policy in draft.drop_policies(lambda policy: policy.names(stored_name))
    )
    table = draft.get(before.oid)
    if table is None:
        return
    columns = list(table.columns)
    for at, column in enumerate(columns):
        if isinstance(column.default, str) and stored_name in column.default:
            described = f"{table.kind} {shown(table)}"
            yield f"default value for column {column.name} of {described}", description
            columns[at] = replace(column, default=None)
    checks = [check for check in table.checks if stored_name in check.condition]
    for check in checks:
        yield f"constraint {check.name} on table {shown(table)}", description
    indexes = [
        index
        for index in table.indexes
        if any(stored_name in formula.text for formula in index.formulas)
    ]
    # A partition's copies of its parent's indexes and triggers go without being listed.
    parent = draft.former_parent(table)
    for index in own_indexes(table, parent):
        if index in indexes:
            yield f"index {shown(replace(table, name=index.name))}", description
    conditional = [trigger for trigger in table.triggers if stored_name in trigger.condition]
    copied = {trigger.name for trigger in parent.triggers} if parent else set()
    for trigger in conditional:
        if trigger.name not in copied:
            yield triggers.described(trigger, table), description
    kept_checks = tuple(check for check in table.checks if check not in checks)
    kept_indexes = tuple(index for index in table.indexes if index not in indexes)
    altered = replace(table, columns=tuple(columns), checks=kept_checks, indexes=kept_indexes)
    altered = without_triggers(altered, conditional)
    for statistics in table.statistics:
        if any(stored_name in expression.formula.text for expression in statistics.expressions):
            yield statistics.description, description
            altered = without_statistics(altered, [statistics])
    if altered != table:
        draft.put(altered)


def drop_views(
    draft: Draft, tables: Sequence[Table], views: Sequence[tuple[Table, str]]
) -> Iterator[tuple[str, str]]:
    """Drop views, and the views that depend on them."""
    others = dependent_views(tables, [view for view, _ in views])
    for view, why in [*views, *((view, f"{read.kind} {shown(read)}") for view, read in others)]:
        if draft.get(view.oid) is not None:
            yield f"{view.kind} {shown(view)}", why
            draft.drop(view)
