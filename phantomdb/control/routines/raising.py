"""Compiles the statements about errors: RAISE, ASSERT, GET DIAGNOSTICS and handlers' conditions.

PostgreSQL finds a few mistakes only when their statement runs. Those compile to a RAISE.
"""

import re

from phantomdb.base.conditions import CONDITIONS
from phantomdb.control.routines.errors import SYNTAX, UNDEFINED
from phantomdb.control.routines.program import Json, Program, StatementLocation
from phantomdb.control.routines.targets import check_scalar, read_target

_LEVELS = ("debug", "log", "info", "notice", "warning", "exception")
_OPTIONS = (
    *("message", "detail", "hint", "errcode"),
    *("column", "constraint", "datatype", "table", "schema"),
)
_STACKED_ITEMS = (
    *("returned_sqlstate", "message_text", "pg_exception_detail", "pg_exception_hint"),
    *("pg_exception_context", "column_name", "constraint_name", "pg_datatype_name"),
    *("table_name", "schema_name"),
)
_SQLSTATE = re.compile(r"[0-9A-Z]{5}")
_PLACEHOLDER = re.compile(r"(%%?)")


def emit_error(
    program: Program, location: StatementLocation, sqlstate: str, message: str, hint: str = ""
) -> None:
    """Emit an instruction that raises a fixed error. The hint must not contain a quote."""
    options = [{"name": "hint", "value": program.sql(f"'{hint}'")}] if hint else []
    fields = {"sqlstate": sqlstate, "condition": None, "pieces": [message], "arguments": []}
    program.emit(location, "raise", level="exception", options=options, **fields)


def raise_(program: Program, line: int) -> None:
    """Compile RAISE."""
    reader, location = program.reader, StatementLocation(line, "RAISE")
    if reader.accept(";"):
        program.emit(location, "reraise", error=program.handled_error())
        return
    level = reader.accept(*_LEVELS) or "exception"
    fields: Json = {"sqlstate": None, "condition": None, "pieces": None, "arguments": []}
    if reader.peek().kind == "string":
        fields["pieces"] = _pieces(reader.take().value)
        if reader.accept(","):
            fields["arguments"] = program.read_expressions(";", "using")
    elif reader.peek().key != "using":
        fields["condition"], (fields["sqlstate"], *_) = _read_condition(program)
    options: list[Json] = []
    mistake = _read_options(program, fields, options) if reader.accept("using") else None
    reader.expect(";")
    if fields["pieces"] and (excess := len(fields["arguments"]) + 1 - len(fields["pieces"])):
        amount = "many" if excess > 0 else "few"
        raise program.error(SYNTAX, f"too {amount} parameters specified for RAISE")
    if mistake is None:
        program.emit(location, "raise", level=level, options=options, **fields)
    else:
        emit_error(program, location, *mistake)


def _pieces(template: str) -> list[str]:
    """Cut a format at each placeholder."""
    pieces: list[list[str]] = [[]]
    for part in _PLACEHOLDER.split(template):
        if part == "%":
            pieces.append([])
        else:
            pieces[-1].append("%" if part == "%%" else part)
    return ["".join(piece) for piece in pieces]


def _read_options(program: Program, fields: Json, options: list[Json]) -> tuple[str, str] | None:
    """Read the options after USING. Return the SQLSTATE and message of their first mistake."""
    reader = program.reader
    given = {"message"} if fields["pieces"] else {"errcode"} if fields["sqlstate"] else set()
    mistakes = []
    while True:
        name = reader.expect(*_OPTIONS, message="unrecognized RAISE statement option")
        reader.expect("=", ":=", message='syntax error, expected "="')
        if name in given:
            mistakes.append((SYNTAX, f"RAISE option already specified: {name.upper()}"))
        given.add(name)
        if (
            name == "errcode"
            and reader.peek().kind == "string"
            and reader.peek(1).key in {",", ";"}
        ):
            code = fields["condition"] = reader.take().value
            fields["sqlstate"] = CONDITIONS.get(code, (code,))[0]
            if not _SQLSTATE.fullmatch(fields["sqlstate"]):
                mistakes.append((UNDEFINED, f'unrecognized exception condition "{code}"'))
        else:
            options.append({"name": name, "value": program.read_expression(",", ";")})
        if not reader.accept(","):
            return mistakes[0] if mistakes else None


def _read_condition(program: Program) -> tuple[str, tuple[str, ...]]:
    """Read a condition's name or `SQLSTATE 'code'`. Return it as written, and its SQLSTATEs."""
    reader = program.reader
    if reader.accept("sqlstate"):
        if reader.peek().kind != "string":
            raise reader.error()
        if not _SQLSTATE.fullmatch(reader.peek().value):
            raise reader.error("invalid SQLSTATE code")
        code = reader.take().value
        return code, (code,)
    name = reader.identifier().value
    if name not in CONDITIONS:
        raise program.error(UNDEFINED, f'unrecognized exception condition "{name}"')
    return name, CONDITIONS[name]


def read_conditions(program: Program) -> list[str]:
    """Read the conditions of a handler, between WHEN and THEN."""
    conditions: list[str] = []
    while True:
        is_others = program.reader.accept("others")
        conditions += ["others"] if is_others else _read_condition(program)[1]
        if program.reader.expect("or", "then") == "then":
            return conditions


def assert_(program: Program, line: int) -> None:
    """Compile ASSERT."""
    condition = program.read_expression(",", ";")
    message = program.read_expression(";") if program.reader.accept(",") else None
    program.reader.expect(";")
    program.emit(StatementLocation(line, "ASSERT"), "assert", condition=condition, message=message)


def diagnostics(program: Program, line: int) -> None:
    """Compile GET DIAGNOSTICS."""
    reader = program.reader
    is_stacked = reader.accept("current", "stacked") == "stacked"
    reader.expect("diagnostics")
    location = StatementLocation(
        line, "GET STACKED DIAGNOSTICS" if is_stacked else "GET DIAGNOSTICS"
    )
    error = program.handled_error() if is_stacked else None
    is_misplaced = is_stacked and error is None
    if is_misplaced:
        message = "GET STACKED DIAGNOSTICS cannot be used outside an exception handler"
        emit_error(program, location, "0Z002", message)
    while True:
        target = check_scalar(program, read_target(program))
        reader.expect("=", ":=")
        unknown = "unrecognized GET DIAGNOSTICS item"
        item = reader.expect("row_count", "pg_context", *_STACKED_ITEMS, message=unknown)
        if item != "pg_context" and (item in _STACKED_ITEMS) != is_stacked:
            area = "STACKED" if is_stacked else "CURRENT"
            message = f"diagnostics item {item.upper()} is not allowed in GET {area} DIAGNOSTICS"
            raise program.error(SYNTAX, message)
        if not is_misplaced:
            program.emit(location, "diagnostics", target=target, item=item, error=error)
        if reader.expect(",", ";") == ";":
            return
