"""Compiles the statements that contain no others: assignments, SQL, EXECUTE and RETURN."""

from collections.abc import Callable
from functools import partial

from phantomdb.control.routines import cursors, raising
from phantomdb.control.routines.errors import MISMATCH, SYNTAX
from phantomdb.control.routines.program import INLINE, Json, Program, StatementLocation
from phantomdb.control.routines.targets import read_element, read_targets
from phantomdb.control.routines.tokens import Reader, Token


def is_assignment(reader: Reader) -> bool:
    """Whether the next statement is an assignment. Its variable may be named like a keyword."""
    return reader.peek().is_identifier and reader.peek(1).key in {":=", "=", "[", "."}


def simple_statement(program: Program) -> None:
    """Compile the next statement, which contains no others."""
    reader = program.reader
    first = reader.peek()
    if is_assignment(reader):
        target = read_element(program)
        reader.expect(":=", "=")
        value = program.read_expression(";")
        reader.take()
        program.emit(
            StatementLocation(first.line, "assignment"), "assign", target=target, value=value
        )
    elif first.key in _BY_KEYWORD:
        _BY_KEYWORD[reader.take().key](program, first.line)
    elif first.key in {"call", "do"}:
        _call(program)
    elif first.is_identifier:
        _sql(program)
    else:
        raise reader.error()


def _emit_run(program: Program, location: StatementLocation, query: Json, **fields: object) -> None:
    defaults: Json = {
        "into": None,
        "strict": False,
        "discards": False,
        "outputs": [],
        "named_outputs": {},
    }
    program.emit(location, "run", query=query, **(defaults | fields))


def _read_into(program: Program) -> Json:
    is_strict = bool(program.reader.accept("strict"))
    return {"into": read_targets(program), "strict": is_strict}


def _sql(program: Program) -> None:
    """Compile an SQL statement, and cut its INTO clause out."""
    reader = program.reader
    first = previous = reader.peek()
    keys = [reader.peek(ahead).key for ahead in range(4)]
    kind = keys[3] if keys[1:3] == ["or", "replace"] else keys[1]
    # The semicolons of a BEGIN ATOMIC body do not end the statement that creates it.
    is_routine = first.key == "create" and kind in {"function", "procedure"}
    into: Json = {}
    before, start, parentheses, blocks = "", first.start, 0, 0
    while (token := reader.take()).key != ";" or parentheses or blocks:
        if token.kind == "end":
            raise reader.error("unexpected end of function definition")
        parentheses = max(0, parentheses + (token.key == "(") - (token.key == ")"))
        if is_routine and not parentheses:
            blocks = max(0, blocks + (token.key in {"begin", "case"}) - (token.key == "end"))
        if token.key == "into" and previous.key not in {"insert", "merge"} and keys[0] != "import":
            if into:
                raise reader.error("INTO specified more than once", token)
            into = _read_into(program)
            before, start = reader.source[start : token.start], reader.peek().start
        previous = token
    text = (before + reader.source[start : reader.peek(-2).end]).rstrip()
    _emit_run(
        program, StatementLocation(first.line, "SQL statement"), program.static_query(text), **into
    )


def _perform(program: Program, line: int) -> None:
    reader = program.reader
    text = "" if reader.peek().key == ";" else reader.text_until({";"}, ";")
    reader.take()
    query = program.static_query(f"SELECT {text}")
    _emit_run(program, StatementLocation(line, "PERFORM"), query, discards=True)


def _execute(program: Program, line: int) -> None:
    reader = program.reader
    text = program.read_expression("into", "using", ";")
    into: Json = {}
    using: list[Json] = []
    while not reader.accept(";"):
        if not into and reader.accept("into"):
            into = _read_into(program)
        elif not using and reader.accept("using"):
            using = program.read_expressions(";", "into")
        else:
            raise reader.error()
    query = {"kind": "dynamic", "text": text, "using": using}
    _emit_run(program, StatementLocation(line, "EXECUTE"), query, **into)


def _call(program: Program) -> None:
    """Compile CALL or DO. The variables among CALL's arguments can receive its outputs."""
    reader = program.reader
    first, start = reader.peek(), reader.at
    query = program.static_query(reader.text_until({";"}, ";", "statement"))
    outputs, named = [], {}
    for argument in _arguments(reader.tokens[start : reader.at]) if first.key == "call" else []:
        if argument[1:] and argument[1].key in {"=>", ":="}:
            if (target := _output(program, argument[2:])) is not None:
                named[argument[0].value] = target
        else:
            outputs.append(_output(program, argument))
    reader.take()
    location = StatementLocation(first.line, first.key.upper())
    _emit_run(program, location, query, outputs=outputs, named_outputs=named)


def _arguments(call: list[Token]) -> list[list[Token]]:
    """Split the tokens between a call's parentheses at their commas."""
    arguments: list[list[Token]] = [[]]
    depth = 0
    for token in call:
        depth -= token.key in {")", "]"}
        if depth == 1 and token.key == ",":
            arguments.append([])
        elif depth:
            arguments[-1].append(token)
        depth += token.key in {"(", "["}
    return arguments if arguments[0] else []


def _output(program: Program, argument: list[Token]) -> Json | None:
    """Return the target that an argument names, if it is only a variable or a field of one."""
    names, dots = argument[::2], argument[1::2]
    if len(names) != len(dots) + 1 or any(dot.key != "." for dot in dots):
        return None
    is_name = all(name.is_identifier for name in names)
    variable = program.find([name.value for name in names]) if is_name else None
    if variable is None or variable[0] in program.constants or len(variable[1]) > 1:
        return None
    return {"slot": variable[0], "field": variable[1][0] if variable[1] else None, "subscripts": []}


def _return(program: Program, line: int) -> None:
    reader, signature = program.reader, program.signature
    word = reader.peek().key
    # RETURN of a set takes no value, so there these words cannot mean variables.
    if word in {"next", "query"} and (signature.returns == "set" or program.find([word]) is None):
        reader.take()
        _return_rows(program, StatementLocation(line, f"RETURN {word.upper()}"))
        return
    value = None
    if signature.returns in {"value", "trigger"}:
        value = program.read_expression(";")
    if not reader.accept(";"):
        refusal = "RETURN cannot have a parameter in"
        if signature.returns == "set":
            hint = "Use RETURN NEXT or RETURN QUERY."
            raise program.error(MISMATCH, f"{refusal} function returning set", hint=hint)
        if signature.returns == "outputs":
            raise program.error(MISMATCH, f"{refusal} function with OUT parameters")
        if signature.is_procedure and signature != INLINE:
            raise program.error(SYNTAX, f"{refusal} a procedure")
        raise program.error(MISMATCH, f"{refusal} function returning void")
    program.emit(StatementLocation(line, "RETURN"), "return", value=value)


def _return_rows(program: Program, location: StatementLocation) -> None:
    if program.signature.returns != "set":
        raise program.error(MISMATCH, f"cannot use {location.what} in a non-SETOF function")
    if location.what == "RETURN QUERY":
        program.emit(location, "return_query", query=program.read_query(";"))
        return
    has_outputs = any(is_output for _, is_output in program.signature.parameters)
    value = None if has_outputs else program.read_expression(";")
    if not program.reader.accept(";"):
        message = "RETURN NEXT cannot have a parameter in function with OUT parameters"
        raise program.error(MISMATCH, message)
    program.emit(location, "return_next", value=value)


def _end_transaction(keyword: str, program: Program, line: int) -> None:
    reader, chain = program.reader, False
    if reader.accept("and"):
        chain = not reader.accept("no")
        reader.expect("chain")
    reader.expect(";")
    program.emit(
        StatementLocation(line, keyword),
        "end_transaction",
        commits=keyword == "COMMIT",
        chain=chain,
    )


def _null(program: Program, _line: int) -> None:
    program.reader.expect(";")


#: The compilers of the statements that begin with a keyword, which the caller has consumed.
_BY_KEYWORD: dict[str, Callable[[Program, int], None]] = {
    "assert": raising.assert_,
    "close": cursors.close,
    "commit": partial(_end_transaction, "COMMIT"),
    "execute": _execute,
    "fetch": cursors.fetch,
    "get": raising.diagnostics,
    "move": cursors.move,
    "null": _null,
    "open": cursors.open_cursor,
    "perform": _perform,
    "raise": raising.raise_,
    "return": _return,
    "rollback": partial(_end_transaction, "ROLLBACK"),
}
