"""Compiles PL/pgSQL to the instructions that the core interprets.

The compiler makes one pass, and resolves control flow, labels, assigned variables and condition
names. SQL and type names stay text, which the core binds when an instruction first runs. A
program is therefore valid under every catalog, and is stored with its routine.

This package is pure. It knows no catalog, and its time is linear in the length of the body.
"""

from collections.abc import Callable

from phantomdb.control.routines.blocks import block, read_label
from phantomdb.control.routines.errors import TOO_LARGE, CompileError
from phantomdb.control.routines.program import INLINE, Program, Scope, Signature, StatementLocation

__all__ = ["INLINE", "CompileError", "Signature", "compile_body"]

#: Characters of a body. Compiling occupies the node's Python thread.
BODY_CHARACTERS_MAX = 256 << 10

_TRIGGER_VARIABLES = (
    *("new", "old", "tg_name", "tg_when", "tg_level", "tg_op", "tg_relid", "tg_relname"),
    *("tg_table_name", "tg_table_schema", "tg_nargs", "tg_argv"),
)


def compile_body(
    source: str, signature: Signature, check: Callable[[str], None] | None = None
) -> str:
    """Return the program of a body as JSON, or raise `CompileError`.

    `check` is called with each SQL statement, and with a SELECT of each expression and type name.
    It raises an error if the syntax is wrong, and that error passes through.
    """
    try:
        if len(source) > BODY_CHARACTERS_MAX:
            message = f"a routine's body can have at most {BODY_CHARACTERS_MAX} characters"
            raise CompileError(TOO_LARGE, message, 0)  # noqa: TRY301
        program = Program(source, signature, check)
        _routine(program)
    except CompileError as error:
        line = source.count("\n", 0, error.offset) + 1
        error.context = f'compilation of PL/pgSQL function "{signature.name}" near line {line}'
        raise
    return program.to_json()


def _routine(program: Program) -> None:
    reader, signature = program.reader, program.signature
    with program.scope(Scope(signature.name, "block")) as scope:
        for name, _ in signature.parameters:
            if name in scope.slots:
                raise program.error("42P13", f'parameter name "{name}" used more than once')
            program.declare(name or "", "parameter")
        for name in (*(_TRIGGER_VARIABLES if signature.returns == "trigger" else ()), "found"):
            program.declare(name, "special")
        _options(program)
        block(program, read_label(program))
    reader.accept(";")
    if reader.peek().kind != "end":
        raise reader.error()
    program.land(*scope.exits)
    if signature.returns in {"value", "trigger"}:
        program.emit(StatementLocation(reader.peek().line, "RETURN"), "no_return")
    else:
        program.emit(StatementLocation(reader.peek().line, "RETURN"), "return", value=None)


def _options(program: Program) -> None:
    """Read the options before the first block. Only `#variable_conflict` changes a result."""
    reader = program.reader
    while reader.accept("#"):
        match reader.expect("variable_conflict", "print_strict_params", "option"):
            case "variable_conflict":
                program.conflict = reader.expect("error", "use_variable", "use_column")
            case "print_strict_params":
                reader.expect("on", "off")
            case _:
                reader.expect("dump")
