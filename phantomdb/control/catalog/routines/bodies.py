"""Compiles the body of a new routine, and places its errors in the CREATE statement."""

from collections.abc import Callable
from typing import Literal

from phantomdb.base.errors import PhantomError
from phantomdb.control.catalog.routines.definition import InvalidFunctionDefinition
from phantomdb.control.catalog.routines.descriptor import TRIGGER, VOID, Routine
from phantomdb.control.routines import CompileError, Signature, compile_body

#: Raises the error of a statement with invalid syntax, with its position.
SyntaxCheck = Callable[[str], None]

#: The compiler's prefix that makes a statement of an expression.
_SELECT = "SELECT "


def _returns(routine: Routine) -> Literal["value", "void", "set", "trigger", "outputs"]:
    if routine.result.oid == TRIGGER:
        return "trigger"
    if routine.returns_set:
        return "set"
    if routine.outputs:
        return "outputs"
    return "void" if routine.result.oid == VOID else "value"


def compiled(routine: Routine, position: int, check_syntax: SyntaxCheck | None) -> str:
    """Return the program of a routine in PL/pgSQL.

    `position` is that of the body in its statement, or 0 if it is unknown. Raises the errors of the
    compiler and of `check_syntax`.
    """
    if routine.result.oid == TRIGGER and routine.inputs:
        hint = "The arguments of the trigger can be accessed through TG_NARGS and TG_ARGV instead."
        message = "trigger functions cannot have declared arguments"
        raise InvalidFunctionDefinition(message, hint=hint)

    def check(statement: str) -> None:
        try:
            if check_syntax is not None:
                check_syntax(statement)
        except PhantomError as error:
            error.position = position and _position_in(routine.source, statement, error.position)
            error.position += position - 1 if error.position else 0
            raise

    parameters = tuple((parameter.name, parameter.is_output) for parameter in routine.parameters)
    signature = Signature(routine.name, parameters, _returns(routine), routine.is_procedure)
    try:
        return compile_body(routine.source, signature, check)
    except CompileError as error:
        error.position = position and position + error.offset
        raise


def _position_in(source: str, statement: str, position: int) -> int:
    """Map a position in a statement to one in the body. Returns 0 if the text was rewritten."""
    for text in (statement, statement.removeprefix(_SELECT)):
        if position and text in source:
            return source.index(text) + position - (len(statement) - len(text))
    return 0
