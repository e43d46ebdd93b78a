"""CREATE, ALTER, DROP and COMMENT of functions and procedures.

The core has resolved the names and types, and checked the privileges. A change of a routine's
behaviour gives its callers' tables new versions, so that leaders refuse writers with the old one.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar

from phantomdb.base.errors import AbsentFeature, Notice, PhantomError
from phantomdb.control.catalog.actions import SetComment, SetOwner
from phantomdb.control.catalog.decisions import SUCCESS, Decision, updated
from phantomdb.control.catalog.descriptors import Descriptor, Table
from phantomdb.control.catalog.foreign_keys import shown
from phantomdb.control.catalog.formulas import Formula
from phantomdb.control.catalog.routines.bodies import SyntaxCheck, compiled
from phantomdb.control.catalog.routines.definition import Option, check_replacement, with_options
from phantomdb.control.catalog.routines.descriptor import Parameter, Routine, named_in


class DuplicateFunction(PhantomError, sqlstate="42723"):
    """A routine with that name and those input types already exists."""


def _notices(messages: Sequence[str]) -> tuple[Notice, ...]:
    return tuple(Notice(SUCCESS, message) for message in messages)


def _with_callers(routine: Routine, tables: Sequence[Table]) -> dict[int, Descriptor | None]:
    """Return a routine's descriptor, and the next versions of the tables that call it."""
    callers = (table for table in tables if routine.oid in table.routines)
    return {
        routine.oid: routine,
        **{caller.oid: replace(caller, version=caller.version + 1) for caller in callers},
    }


def _check_aggregates(old: Routine, new: Routine, routines: Sequence[Routine]) -> None:
    """Refuse to change STRICT of a transition function, on which an aggregate's body depends."""
    for routine in routines:
        if (
            routine.aggregate
            and routine.aggregate.transition == old.oid
            and old.is_strict != new.is_strict
        ):
            raise AbsentFeature(
                f"cannot change STRICT of {old.signature}"
                f" because aggregate {routine.signature} uses it",
                hint="Drop the aggregate, change the function, and create the aggregate again.",
            )


def _check_unindexed(old: Routine, new: Routine, tables: Sequence[Table]) -> None:
    """Refuse to change the results of a function whose old results are index entries."""
    behaviours = {
        (
            routine.language,
            routine.source,
            routine.is_strict,
            routine.is_security_definer,
            routine.settings,
        )
        for routine in (old, new)
    }
    if len(behaviours) == 1 and new.volatility in ("i", old.volatility):
        return
    _refuse_indexed(old, tables, lambda formula: formula.text)


def check_movable(routine: Routine, tables: Sequence[Table]) -> None:
    """Refuse a new name or schema for the routines of an index, if they call each other by name."""
    _refuse_indexed(
        routine, tables, lambda formula: formula.text if formula.has_indirect_calls else ""
    )


def _refuse_indexed(old: Routine, tables: Sequence[Table], part: Callable[[Formula], str]) -> None:
    """Refuse to change a routine that a part of an index's formula names."""
    for table in tables:
        for index in table.indexes:
            if any(old.oid in named_in(part(formula)) for formula in index.formulas):
                name = shown(replace(table, name=index.name))
                raise AbsentFeature(
                    f"cannot change function {old.signature} because index {name} uses it",
                    hint="Drop the index, change the function, and create the index again.",
                )


@dataclass(frozen=True, slots=True)
class CreateRoutine:
    """CREATE FUNCTION or PROCEDURE. `existing` is any routine with its name and input types."""

    routine: Routine
    options: tuple[Option, ...]
    replaces: bool
    #: The setting `check_function_bodies`.
    checks_body: bool
    #: The position of the body in the statement, or 0.
    position: int
    existing: Routine | None
    related: tuple[Table, ...] = ()
    reached: tuple[Routine, ...] = field(default=(), kw_only=True)
    notices: tuple[str, ...] = ()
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
            _check_aggregates(old, new, self.reached)
            if new.source == old.source:  # Otherwise the core builds the indexes again.
                _check_unindexed(old, new, self.related)
            new = replace(new, oid=old.oid, version=old.version + 1)
            new = replace(new, access=old.access, comment=old.comment)
        else:
            message = f'function "{new.name}" already exists with same argument types'
            raise DuplicateFunction(message)
        if new.language == "plpgsql":
            new = replace(new, program=self._program(new))
        return Decision(_with_callers(new, self.related), _notices(self.notices))

    def _program(self, routine: Routine) -> str | None:
        if routine.aggregate:
            # An aggregate's body also takes the state and the array. The core types those
            # parameters.
            unnamed = Parameter(None, "i", routine.result)
            routine = replace(routine, parameters=(unnamed,) * (len(routine.parameters) + 2))
        try:
            return compiled(routine, self.position, self.check_syntax if self.checks_body else None)
        except PhantomError:
            if self.checks_body:
                raise
            return None


@dataclass(frozen=True, slots=True)
class SetOptions:
    """ALTER with options."""

    options: tuple[Option, ...]


@dataclass(frozen=True, slots=True)
class Move:
    """RENAME TO or SET SCHEMA."""

    schema: str
    name: str
    #: Whether a routine with that name and the same input types exists.
    is_taken: bool
    input_types: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class AlterRoutine:
    """ALTER and COMMENT. `related` has the routine's callers."""

    oids_needed: ClassVar[int] = 0

    existing: Routine
    action: SetOptions | Move | SetOwner | SetComment
    related: tuple[Table, ...] = ()
    reached: tuple[Routine, ...] = field(default=(), kw_only=True)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateFunction`, `NotSupported`, `UsageError`."""
        assert not numbers
        old = self.existing
        match self.action:
            case SetOptions(options):
                new = replace(with_options(old, options), version=old.version + 1)
                _check_aggregates(old, new, self.reached)
                _check_unindexed(old, new, self.related)
                return Decision(_with_callers(new, self.related))
            case Move(schema, name, is_taken, input_types):
                if is_taken:
                    subject = f"function {name}({', '.join(input_types)})"
                    raise DuplicateFunction(f'{subject} already exists in schema "{schema}"')
                check_movable(old, self.related)
                return updated(replace(old, schema=schema, name=name))
            case SetOwner(owner):
                return updated(replace(old, access=old.access.with_owner(owner)))
            case SetComment(text):
                return updated(replace(old, comment=text))


@dataclass(frozen=True, slots=True)
class DropRoutines:
    """DROP FUNCTION, PROCEDURE or ROUTINE. `WithRoutines` drops their dependents."""

    oids_needed: ClassVar[int] = 0

    existing: tuple[Routine, ...]
    cascades: bool
    notices: tuple[str, ...] = ()

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the removal of the routines."""
        assert not numbers
        return Decision(
            dict.fromkeys(routine.oid for routine in self.existing), _notices(self.notices)
        )
