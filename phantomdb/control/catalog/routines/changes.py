"""CREATE, ALTER, DROP and COMMENT of functions and procedures.

The core has resolved the names and types, and checked the privileges. A change of a routine's
behaviour gives its callers' tables new versions, so that leaders refuse writers with the old one.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar

from phantomdb.base.errors import Notice, NotSupported, PhantomError
from phantomdb.control.catalog.decisions import SUCCESS, Decision
from phantomdb.control.catalog.descriptors import Descriptor, Table
from phantomdb.control.catalog.foreign_keys import shown
from phantomdb.control.catalog.routines.bodies import SyntaxCheck, compiled
from phantomdb.control.catalog.routines.definition import check_replacement, with_options
from phantomdb.control.catalog.routines.descriptor import Routine, named_in


class DuplicateFunction(PhantomError, sqlstate="42723"):
    """A routine with that name and those input types already exists."""


def _with_callers(routine: Routine, tables: Sequence[Table]) -> dict[int, Descriptor | None]:
    """Return a routine's descriptor, and the next versions of the tables that call it."""
    callers = (it for it in tables if routine.oid in it.routines)
    return {routine.oid: routine, **{it.oid: replace(it, version=it.version + 1) for it in callers}}


def _check_unindexed(old: Routine, new: Routine, tables: Sequence[Table]) -> None:
    """Refuse to change the results of a function whose old results are index entries."""
    behaviours = {(it.language, it.source, it.is_strict, it.settings) for it in (old, new)}
    if len(behaviours) == 1 and new.volatility == "i":
        return
    for table in tables:
        for index in table.indexes:
            if any(old.oid in named_in(it.text) for it in index.formulas):
                name = shown(replace(table, name=index.name))
                raise NotSupported(
                    f"cannot change function {old.signature} because index {name} uses it",
                    hint="Drop the index, change the function, and create the index again.",
                )


@dataclass(frozen=True, slots=True)
class CreateRoutine:
    """CREATE FUNCTION or PROCEDURE. `existing` is any routine with its name and input types."""

    routine: Routine
    options: Sequence[Sequence[Any]]
    replaces: bool
    #: The setting `check_function_bodies`.
    checks_body: bool
    #: The position of the body in the statement, or 0.
    position: int
    existing: Routine | None
    related: tuple[Table, ...] = ()
    notices: tuple[Notice, ...] = ()
    check_syntax: SyntaxCheck | None = None

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one, unless the routine exists."""
        return int(self.existing is None)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateFunction`, and the errors of the body."""
        new, old = with_options(self.routine, self.options), self.existing
        if old is None:
            new = replace(new, oid=numbers[0])
        elif self.replaces:
            check_replacement(old, new)
            if new.source == old.source:  # Otherwise the core builds the indexes again.
                _check_unindexed(old, new, self.related)
            new = replace(new, oid=old.oid, version=old.version + 1)
            new = replace(new, access=old.access, comment=old.comment)
        else:
            message = f'function "{new.name}" already exists with same argument types'
            raise DuplicateFunction(message)
        if new.language == "plpgsql":
            new = replace(new, program=self._program(new))
        return Decision(_with_callers(new, self.related), self.notices)

    def _program(self, routine: Routine) -> str | None:
        try:
            return compiled(routine, self.position, self.check_syntax if self.checks_body else None)
        except PhantomError:
            if self.checks_body:
                raise
            return None


@dataclass(frozen=True, slots=True)
class AlterRoutine:
    """ALTER and COMMENT. `change` returns the new routine, and `related` has its callers."""

    oids_needed: ClassVar[int] = 0

    existing: Routine
    change: Callable[[Routine], Routine]
    related: tuple[Table, ...] = ()

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises as `change` does."""
        assert not numbers
        new = replace(self.change(self.existing), version=self.existing.version + 1)
        _check_unindexed(self.existing, new, self.related)
        views = [it for it in self.related if it.view and new.oid in it.routines]
        if views and new.name != self.existing.name:
            # The view's text may refer to a column that is named after the function.
            subject = f"function {self.existing.signature}"
            raise NotSupported(f"cannot rename {subject} because view {shown(views[0])} uses it")
        for policy in (it for table in self.related for it in table.security.policies):
            if new.name != self.existing.name and policy.spells(f'pg_proc."{new.oid}"'):
                subject = f"function {self.existing.signature}"
                raise NotSupported(f"cannot rename {subject} because policy {policy.name} uses it")
        return Decision(_with_callers(new, self.related))


@dataclass(frozen=True, slots=True)
class DropRoutines:
    """DROP FUNCTION, PROCEDURE or ROUTINE. `WithRoutines` drops their dependents."""

    oids_needed: ClassVar[int] = 0

    existing: tuple[Routine, ...]
    cascades: bool
    notices: tuple[Notice, ...] = ()

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the removal of the routines."""
        assert not numbers
        return Decision(dict.fromkeys(it.oid for it in self.existing), self.notices)


def _moved(routine: Routine, fields: Sequence[Any]) -> Routine:
    """Rename a routine or move it to another schema. Raises `DuplicateFunction`."""
    schema, name, holder, types = fields
    if holder is not None:
        signature = f"{name}({', '.join(types)})"
        raise DuplicateFunction(f'function {signature} already exists in schema "{schema}"')
    return replace(routine, schema=schema, name=name)


RoutineChange = CreateRoutine | AlterRoutine | DropRoutines


def decode(
    fields: Sequence[Any],
    routines: Sequence[Routine],
    related: tuple[Table, ...],
    check_syntax: SyntaxCheck | None,
) -> RoutineChange:
    """Decode the fields that `rust_core/statements/src/schema/routine.rs` writes."""
    oids, messages, (kind, *own) = fields
    by_oid = {it.oid: it for it in routines}
    targets = tuple(by_oid[oid] for oid in oids)
    notices = tuple(Notice(SUCCESS, message) for message in messages)
    match kind:
        case "create":
            encoded, options, replaces, checks_body, position = own
            new = (Routine.decode(encoded), options, replaces, checks_body, position)
            return CreateRoutine(*new, next(iter(targets), None), related, notices, check_syntax)
        case "drop":
            return DropRoutines(targets, own[0], notices)
        case "alter":
            return AlterRoutine(targets[0], lambda it: with_options(it, own[0]), related)
        case "own":
            access = targets[0].access.with_owner(own[0])
            return AlterRoutine(targets[0], lambda it: replace(it, access=access))
        case "move":
            return AlterRoutine(targets[0], lambda it: _moved(it, own))
        case "comment":
            return AlterRoutine(targets[0], lambda it: replace(it, comment=own[0]))
    raise AssertionError(f"unknown kind of routine change: {kind}")
