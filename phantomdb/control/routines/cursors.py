"""Compiles OPEN, FETCH, MOVE and CLOSE.

A bound cursor leaves no trace in the program: each use assigns its arguments and repeats its query.
"""

from phantomdb.control.routines.declarations import read_scroll
from phantomdb.control.routines.errors import MISMATCH, SYNTAX, UNSUPPORTED
from phantomdb.control.routines.program import Json, Program, StatementLocation
from phantomdb.control.routines.targets import read_targets, whole

#: The count of `MOVE ALL`.
_ALL = str(2**63 - 1)
#: The directions that have no count of their own, as a direction and a count.
_FIXED_DIRECTIONS = {
    "next": ("relative", None),
    "prior": ("relative", "-1"),
    "first": ("absolute", None),
    "last": ("absolute", "-1"),
    "all": ("forward", _ALL),
}
_DIRECTIONS = (*_FIXED_DIRECTIONS, "absolute", "relative", "forward", "backward")


def open_cursor(program: Program, line: int) -> None:
    """Compile OPEN."""
    location, slot = StatementLocation(line, "OPEN"), _read_cursor(program)
    if slot in program.cursors:
        scroll = program.cursors[slot].scroll
        query = bound_query(program, location, slot)
        program.reader.expect(";")
    else:
        scroll = read_scroll(program)
        program.reader.expect("for", message='syntax error, expected "FOR"')
        query = program.read_query(";")
    program.emit(location, "open", slot=slot, query=query, scroll=scroll)


def bound_query(program: Program, location: StatementLocation, slot: int) -> Json:
    """Read and assign the arguments of a bound cursor, and return its query."""
    reader, cursor = program.reader, program.cursors[slot]
    description = f'cursor "{program.variables[slot]["name"]}"'
    if bool(reader.accept("(")) != bool(cursor.arguments):
        raise program.error(
            SYNTAX, f"{description} has {'' if cursor.arguments else 'no '}arguments"
        )
    given: set[str] = set()
    for positional in cursor.arguments:
        name = positional
        if reader.peek().is_identifier and reader.peek(1).key == ":=":
            name = reader.take().value
            reader.take()
        if name not in cursor.arguments:
            raise program.error(SYNTAX, f'{description} has no argument named "{name}"')
        if name in given:
            message = f'value for parameter "{name}" of {description} specified more than once'
            raise program.error(SYNTAX, message)
        given.add(name)
        value = program.read_expression(",", ")")
        program.emit(location, "assign", target=whole(cursor.arguments[name]), value=value)
        is_last = len(given) == len(cursor.arguments)
        if (reader.take().key == ")") != is_last:
            amount = "too many" if is_last else "not enough"
            raise program.error(SYNTAX, f"{amount} arguments for {description}")
    program.charge(cursor.query["sql"]["text"])
    return cursor.query


def fetch(program: Program, line: int) -> None:
    """Compile FETCH."""
    direction, count = _read_direction(program)
    slot = _read_cursor(program)
    program.reader.expect("into")
    targets = read_targets(program)
    program.reader.expect(";")
    if direction in {"forward", "backward"}:
        raise program.error(UNSUPPORTED, "FETCH statement cannot return multiple rows")
    location = StatementLocation(line, "FETCH")
    program.emit(location, "fetch", slot=slot, targets=targets, direction=direction, count=count)


def move(program: Program, line: int) -> None:
    """Compile MOVE."""
    direction, count = _read_direction(program)
    slot = _read_cursor(program)
    program.reader.expect(";")
    location = StatementLocation(line, "MOVE")
    program.emit(location, "fetch", slot=slot, targets=[], direction=direction, count=count)


def close(program: Program, line: int) -> None:
    """Compile CLOSE."""
    program.emit(StatementLocation(line, "CLOSE"), "close", slot=_read_cursor(program))
    program.reader.expect(";")


def _read_direction(program: Program) -> tuple[str, Json | None]:
    """Read up to the cursor's name. `forward` and `backward` may pass over several rows."""
    reader = program.reader
    token = reader.peek()
    is_direction = token.key in _DIRECTIONS and reader.peek(1).key not in {"into", ";"}
    if not is_direction and token.is_identifier and program.find([token.value]) is not None:
        return "relative", None
    if reader.accept("from", "in"):
        return "relative", None
    word = reader.accept(*_DIRECTIONS)
    fixed = _FIXED_DIRECTIONS.get(word)
    if word in {"forward", "backward"}:
        if reader.accept("all"):
            fixed = (word, _ALL)
        elif reader.peek().key in {"from", "in"}:
            fixed = _FIXED_DIRECTIONS["next" if word == "forward" else "prior"]
    if fixed is None:
        direction, count = word or "forward", program.read_expression("from", "in")
        reader.take()
        return direction, count
    reader.expect("from", "in", message="expected FROM or IN")
    return fixed[0], None if fixed[1] is None else program.sql(fixed[1])


def _read_cursor(program: Program) -> int:
    slot, fields = program.read_variable()
    if fields or program.is_record(slot) or program.reader.peek().key == "[":
        raise program.error(MISMATCH, "cursor variable must be a simple variable")
    variable = program.variables[slot]
    # The types of parameters are not known here, so the interpreter checks them.
    if variable["kind"] not in {"cursor", "parameter", "variable_type"}:
        message = f'variable "{variable["name"]}" must be of type cursor or refcursor'
        raise program.error(MISMATCH, message)
    return slot
