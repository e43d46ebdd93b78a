"""Extends a schema change to the routines that it reaches, and to their callers.

A routine depends on its schema and on the types in its signature. Triggers, stored expressions and
views depend on the routines that they call. As in PostgreSQL, a quoted body depends on nothing.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import AbsentFeature, Notice, NotSupported
from phantomdb.control.catalog.decisions import (
    CascadeNotice,
    Change,
    Decision,
    DependentObjectsExist,
    cascaded,
)
from phantomdb.control.catalog.descriptors import Descriptor, Table, UserType
from phantomdb.control.catalog.enumerations import drop_column, drop_expressions, drop_views
from phantomdb.control.catalog.foreign_keys import (
    CASCADE_HINT,
    MANY,
    Draft,
    shown,
    without_triggers,
)
from phantomdb.control.catalog.routines.descriptor import Routine, named_in
from phantomdb.control.catalog.routines.triggers import described


def _routines_using(routines: Iterable[Routine], table: Table, number: int) -> list[Routine]:
    return [routine for routine in routines if (table.oid, number) in routine.used_columns]


def check_type_alterable(routines: Iterable[Routine], table: Table, column: str) -> None:
    """Refuse a new type for a column that a standard body uses."""
    at = table.find(column)
    if at is not None and (users := _routines_using(routines, table, at + 1)):
        raise NotSupported(
            "cannot alter type of a column used by a function or procedure",
            detail=f'function {users[0].signature} depends on column "{column}"',
        )


class _Cascade:
    """Drops the dependents of dropped objects. Its methods yield each with its cause."""

    def __init__(
        self, routines: Sequence[Routine], tables: Sequence[Table], *, cascades: bool
    ) -> None:
        self.draft = Draft(tables)
        self.left = {routine.oid: routine for routine in routines}
        self._tables = sorted(tables, key=lambda table: table.oid)
        self._cascades = cascades

    def drop_for_schema(self, name: str) -> Iterator[tuple[str, str]]:
        for routine in list(self.left.values()):
            if routine.schema == name:
                yield from self._drop(routine, f"schema {name}")

    def drop_for_object(self, oid: int, description: str) -> Iterator[tuple[str, str]]:
        for routine in list(self.left.values()):
            if oid in routine.dependencies | routine.named_objects:
                yield from self._drop(routine, description)

    def drop_for_type(self, user_type: UserType) -> Iterator[tuple[str, str]]:
        yield from self.drop_for_object(user_type.oid + 1, f"type {shown(user_type)}[]")
        yield from self.drop_for_object(user_type.oid, f"type {shown(user_type)}")

    def refusals_for_domain(
        self, domain: UserType, routines: Iterable[Routine]
    ) -> Iterator[tuple[str, str]]:
        """Yield the parts of a remaining domain that call a dropped routine. Refuses CASCADE."""
        parts = [(f"type {shown(domain)}", str(column.default)) for column in domain.columns]
        parts += [(f"constraint {check.name}", check.condition) for check in domain.checks]
        for routine in (routine for routine in routines if routine.oid not in self.left):
            for part in (part for part, text in parts if routine.oid in named_in(text)):
                if self._cascades:
                    message = f"a drop that cascades to {part} is not supported"
                    raise AbsentFeature(message, hint=f"Alter domain {shown(domain)} first.")
                yield part, f"function {routine.signature}"

    def drop_for_relation(self, table: Table) -> Iterator[tuple[str, str]]:
        for routine in list(self.left.values()):
            if table.oid in routine.dependencies:
                yield from self._drop(routine, f"type {shown(table)}")
        yield from self.drop_for_object(table.oid, f"{table.kind} {shown(table)}")

    def drop_for_columns(self, before: Table) -> Iterator[tuple[str, str]]:
        after = self.draft.get(before.oid) or before
        for number, (old, new) in enumerate(zip(before.columns, after.columns, strict=False), 1):
            if new.is_dropped and not old.is_dropped:
                for routine in _routines_using(self.left.values(), before, number):
                    yield from self._drop(routine, f"column {old.name} of table {shown(before)}")

    def _drop(self, routine: Routine, cause: str) -> Iterator[tuple[str, str]]:
        if self.left.pop(routine.oid, None) is not None:
            yield f"function {routine.signature}", cause
            yield from self.drop_for_routine(routine)

    def drop_for_routine(self, routine: Routine) -> Iterator[tuple[str, str]]:
        description = f"function {routine.signature}"
        views = [table for table in self._tables if table.view and self.draft.get(table.oid)]
        for table in self._tables:
            if routine.oid in table.routines:
                yield from self._drop_callers_in(table, routine.oid, description)
        for view in views:
            if self.draft.get(view.oid) is None:
                yield from self.drop_for_relation(view)
        yield from self.drop_for_object(routine.oid, description)

    def _drop_callers_in(
        self, before: Table, oid: int, description: str
    ) -> Iterator[tuple[str, str]]:
        draft = self.draft
        if before.view is not None and oid in named_in(before.view.text):
            yield from drop_views(draft, self._tables, [(before, description)])
            return
        for at, column in enumerate(before.columns):
            if column.generated and oid in named_in(column.generated.text):
                column_and_cause = (at, description)
                yield from drop_column(
                    draft, self._tables, before, column_and_cause, cascades=self._cascades
                )
        yield from drop_expressions(draft, before, f'pg_proc."{oid}"', description)
        table = draft.get(before.oid)
        if table is not None and (
            gone := [trigger for trigger in table.triggers if trigger.function == oid]
        ):
            parents = (parent for parent in self._tables if table.oid in parent.partitions)
            inherited = {trigger.name for parent in parents for trigger in parent.triggers}
            for trigger in sorted(gone, key=lambda trigger: trigger.oid):
                if trigger.name not in inherited:
                    yield described(trigger, table), description
            draft.put(without_triggers(table, gone))


@dataclass(frozen=True, slots=True)
class Subject:
    """The objects that a DROP names, in the words of its error, and whether it has CASCADE."""

    description: str
    cascades: bool


@dataclass(frozen=True, slots=True)
class WithRoutines:
    """Wraps a change that may drop routines, or objects that routines depend on.

    `forced` is the same change with CASCADE. `subject` is `None` if dependents go without a notice.
    `related` and `routines` have all that the drop can reach.
    """

    change: Change
    forced: Change
    subject: Subject | None
    related: tuple[Table, ...]
    routines: tuple[Routine, ...]
    #: The schemas that the change drops or empties.
    schemas: tuple[str, ...] = ()
    #: The types that the change may drop, and the domains that call the routines.
    types: tuple[UserType, ...] = ()

    @property
    def oids_needed(self) -> int:
        """The OIDs that the wrapped change needs."""
        return self.change.oids_needed

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DependentObjectsExist`, or as the change does."""
        subject, refusal = self.subject, None
        try:
            decision = self.change.decide(numbers)
        except DependentObjectsExist as error:
            try:
                decision, refusal = self.forced.decide(numbers), error
            except NotSupported:
                raise error from None
        objects, dependents = self._with_dependents_dropped(decision.objects)
        if subject is not None and not subject.cascades and (dependents or refusal):
            them = "them" if subject.description == MANY else "it"
            lines = [refusal.detail] if refusal else []
            lines += [f"{dependent} depends on {cause}" for dependent, cause in dependents]
            message = f"cannot drop {subject.description} because other objects depend on {them}"
            raise DependentObjectsExist(message, detail="\n".join(lines), hint=CASCADE_HINT)
        names = [dependent for dependent, _ in dependents] if subject else []
        return Decision(objects, _with_cascaded(decision.notices, names))

    def _with_dependents_dropped(
        self, objects: dict[int, Descriptor | None]
    ) -> tuple[dict[int, Descriptor | None], list[tuple[str, str]]]:
        """Return `objects` with the dependents dropped, and each dependent with its cause."""
        dropped_oids = {oid for oid, descriptor in objects.items() if descriptor is None}
        current_tables = (objects.get(table.oid, table) for table in self.related)
        cascade = _Cascade(
            [routine for routine in self.routines if routine.oid not in dropped_oids],
            [table for table in current_tables if isinstance(table, Table)],
            cascades=self.subject is None or self.subject.cascades,
        )
        dependents = [
            dependent for name in self.schemas for dependent in cascade.drop_for_schema(name)
        ]
        dependents += [
            dependent
            for dropped in self.types
            if dropped.oid in dropped_oids
            for dependent in cascade.drop_for_type(dropped)
        ]
        dependents += [
            dependent
            for dropped in self.related
            if dropped.oid in dropped_oids
            for dependent in cascade.drop_for_relation(dropped)
        ]
        dependents += [
            dependent
            for dropped in self.routines
            if dropped.oid in dropped_oids
            for dependent in cascade.drop_for_routine(dropped)
        ]
        dependents += [
            dependent for dropped in self.related for dependent in cascade.drop_for_columns(dropped)
        ]
        for domain in (user_type for user_type in self.types if user_type.oid not in dropped_oids):
            dependents += cascade.refusals_for_domain(domain, self.routines)
        objects = objects | {
            routine.oid: None for routine in self.routines if routine.oid not in cascade.left
        }
        versions = {table.oid: table.version + 1 for table in self.related}
        for oid, table in cascade.draft.decision().objects.items():
            objects[oid] = table and replace(table, version=versions[oid])
        return objects, dependents


def _with_cascaded(notices: Sequence[Notice], names: Sequence[str]) -> tuple[Notice, ...]:
    """Add objects to the notice that lists those dropped by CASCADE."""
    if not names:
        return tuple(notices)
    earlier = [
        name for notice in notices if isinstance(notice, CascadeNotice) for name in notice.dropped
    ]
    others = (notice for notice in notices if not isinstance(notice, CascadeNotice))
    return (*others, *cascaded([*earlier, *names]))


@dataclass(frozen=True, slots=True)
class WithMovedRoutines:
    """Wraps ALTER SCHEMA .. RENAME, and moves the routines of the schema `old` to `new`."""

    change: Change
    old: str
    new: str
    routines: tuple[Routine, ...]

    @property
    def oids_needed(self) -> int:
        """The OIDs that the wrapped change needs."""
        return self.change.oids_needed

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises as the wrapped change does."""
        decision = self.change.decide(numbers)
        inside = (routine for routine in self.routines if routine.schema == self.old)
        moved = {
            routine.oid: replace(routine, version=routine.version + 1, schema=self.new)
            for routine in inside
        }
        return replace(decision, objects={**decision.objects, **moved})
