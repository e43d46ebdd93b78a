"""A routine's options, and the parts of its signature that OR REPLACE must keep."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.control.catalog.decisions import WrongObjectType
from phantomdb.control.catalog.routines.descriptor import RECORD, Declared, Routine


class InvalidFunctionDefinition(PhantomError, sqlstate="42P13"):
    """The routine's definition is invalid."""


@dataclass(frozen=True, slots=True)
class Attribute:
    """An attribute, under the grammar's name for it."""

    name: str
    value: str


@dataclass(frozen=True, slots=True)
class Setting:
    """SET, or RESET if there is no value."""

    name: str
    value: str | None


@dataclass(frozen=True, slots=True)
class ResetAll:
    """RESET ALL."""


#: An option of CREATE or ALTER.
Option = Attribute | Setting | ResetAll


def with_options(routine: Routine, options: Iterable[Option]) -> Routine:
    """Apply the options of CREATE or ALTER. Raises `UsageError`."""
    for option in options:
        match option:
            case Attribute("volatility", word):
                routine = replace(routine, volatility=word[0])
            case Attribute("strict", flag):
                routine = replace(routine, is_strict=flag == "true")
            case Attribute("security", flag):
                routine = replace(routine, is_security_definer=flag == "true")
            case Setting(name, value):
                settings = dict(routine.settings) | {name: value}
                kept = tuple((key, text) for key, text in settings.items() if text is not None)
                routine = replace(routine, settings=kept)
            case ResetAll():
                routine = replace(routine, settings=())
            case Attribute(name, word):
                routine = _with_hint(routine, name, word)
    return routine


def _with_hint(routine: Routine, name: str, value: str) -> Routine:
    match name:
        case "leakproof":
            hints = routine.hints._replace(is_leakproof=value == "true")
        case "parallel":
            hints = routine.hints._replace(parallel=None if value == "unsafe" else value)
        case "cost":
            hints = routine.hints._replace(cost=value)
        case _:
            assert name == "rows", f"unknown routine option {name}"
            if not routine.returns_set:
                raise UsageError("ROWS is not applicable when function does not return a set")
            hints = routine.hints._replace(rows=value)
    return replace(routine, hints=hints)


def _columns(routine: Routine) -> list[tuple[str, Declared]]:
    """Return the names and types of a result that output parameters define."""
    numbered = enumerate(routine.outputs, start=1)
    return [
        (parameter.name or f"column{number}", parameter.declared) for number, parameter in numbered
    ]


def check_replacement(old: Routine, new: Routine) -> None:
    """Check that existing calls of `old` stay valid.

    Raises `WrongObjectType`, `InvalidFunctionDefinition`.
    """
    if old.kind != new.kind or bool(old.aggregate) != bool(new.aggregate):
        detail = f'"{old.name}" is a {old.kind}.'
        raise WrongObjectType("cannot change routine kind", detail=detail)
    hint = f"Use DROP {old.kind.upper()} {old.signature} first."
    other_result = "cannot change return type of existing function"
    if (old.result, old.returns_set) != (new.result, new.returns_set):
        if old.is_procedure:
            other_result = "cannot change whether a procedure has output parameters"
        raise InvalidFunctionDefinition(other_result, hint=hint)
    if old.result.oid == RECORD and _columns(old) != _columns(new):
        detail = "Row type defined by OUT parameters is different."
        raise InvalidFunctionDefinition(other_result, hint=hint, detail=detail)
    pairs = list(zip(old.inputs, new.inputs, strict=True))
    for before, after in pairs:
        if before.name not in (None, after.name):
            message = f'cannot change name of input parameter "{before.name}"'
            raise InvalidFunctionDefinition(message, hint=hint)
    if any(before.default is not None and after.default is None for before, after in pairs):
        message = "cannot remove parameter defaults from existing function"
        raise InvalidFunctionDefinition(message, hint=hint)
