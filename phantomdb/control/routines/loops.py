"""Compiles the heads of loops, and the EXIT and CONTINUE statements that leave them."""

from phantomdb.control.routines.cursors import bound_query
from phantomdb.control.routines.errors import MISMATCH, SYNTAX
from phantomdb.control.routines.program import Json, Program, Scope, StatementLocation
from phantomdb.control.routines.targets import check_assignable, read_targets, whole

#: PostgreSQL's limit on the dimensions of an array.
_DIMENSIONS_MAX = 6


def loop_head(program: Program, scope: Scope) -> StatementLocation:
    """Compile a loop up to the keyword LOOP, and set the scope's `top` and `loop`."""
    reader = program.reader
    first = reader.take()
    location = StatementLocation(first.line, first.key.upper())
    scope.top = len(program.code)
    if first.key == "while":
        condition = program.read_expression("loop")
        reader.take()
        scope.exits.append(program.emit(location, "branch", condition=condition, when=False))
    elif first.key != "loop":
        location, over, targets = (_for if first.key == "for" else _foreach)(program, first.line)
        scope.loop = program.loops
        program.loops += 1
        program.emit(location, "loop_start", loop=scope.loop, over=over)
        scope.top = len(program.code)
        program.emit(location, "loop_next", loop=scope.loop, targets=targets)
    return location


def loop_tail(program: Program, scope: Scope, location: StatementLocation) -> None:
    """Emit the end of a loop's body, and the place that its exits jump to."""
    program.emit(location, "jump", to=scope.top)
    program.land(*scope.exits)
    if scope.loop is not None:
        program.code[scope.top]["exit"] = len(program.code)
        program.emit(location, "loop_end", loop=scope.loop)


def _read_variables(program: Program) -> tuple[str | None, list[Json] | None]:
    """Read a loop's variables, whose use depends on the kind of loop.

    Return the name, if there is just one, and the targets, if it names assignable variables.
    """
    reader = program.reader
    first = reader.peek()
    if not first.is_identifier or reader.peek(1).key in {",", "."}:
        return None, read_targets(program)
    reader.take()
    variable = program.find([first.value])
    return first.value, None if variable is None else [whole(variable[0])]


def _assignable(program: Program, targets: list[Json]) -> list[Json]:
    check_assignable(program, targets[0]["slot"])
    return targets


def _for(program: Program, line: int) -> tuple[StatementLocation, Json, list[Json]]:
    reader = program.reader
    name, targets = _read_variables(program)
    reader.expect("in")
    first = reader.peek()
    variable = program.find([first.value]) if first.is_identifier else None
    if variable is not None and program.variables[variable[0]]["kind"] == "cursor":
        return _for_cursor(program, StatementLocation(line, "FOR over cursor"), name, variable[0])
    if first.key == "execute":
        statement_kind, sqlstate = "FOR over EXECUTE statement", MISMATCH
        query = program.read_query("loop")
    else:
        is_reversed = variable is None and bool(reader.accept("reverse"))
        text = reader.text_until({"..", "loop"}, "LOOP")
        if reader.take().key == "..":
            location = StatementLocation(line, "FOR with integer loop variable")
            over = _range(program, text) | {"reverse": is_reversed}
            if name is None:
                raise program.error(SYNTAX, "integer FOR loop must have only one target variable")
            return location, over, [whole(program.declare(name, "type", text="integer"))]
        if is_reversed:
            raise program.error(SYNTAX, "cannot specify REVERSE in query FOR loop")
        statement_kind, sqlstate = "FOR over SELECT rows", SYNTAX
        query = program.static_query(text)
    if targets is None:
        message = (
            "loop variable of loop over rows must be a record variable or list of scalar variables"
        )
        raise program.error(sqlstate, message)
    return (
        StatementLocation(line, statement_kind),
        {"kind": "query", "query": query},
        _assignable(program, targets),
    )


def _range(program: Program, lower: str) -> Json:
    over: Json = {"kind": "range", "from": program.expression(lower), "by": None}
    over["to"] = program.expression(program.reader.text_until({"loop", "by"}, "LOOP"))
    if program.reader.accept("by"):
        over["by"] = program.read_expression("loop")
    program.reader.take()
    return over


def _for_cursor(
    program: Program, location: StatementLocation, name: str | None, slot: int
) -> tuple[StatementLocation, Json, list[Json]]:
    if name is None:
        raise program.error(SYNTAX, "cursor FOR loop must have only one target variable")
    if slot not in program.cursors:
        raise program.error(SYNTAX, "cursor FOR loop must use a bound cursor variable")
    program.reader.take()
    query = bound_query(program, location, slot)
    program.reader.expect("loop")
    over = {"kind": "query", "query": query, "cursor": slot}
    return location, over, [whole(program.declare(name, "record"))]


def _foreach(program: Program, line: int) -> tuple[StatementLocation, Json, list[Json]]:
    reader = program.reader
    _, targets = _read_variables(program)
    dimensions = 0
    if reader.accept("slice"):
        digits = reader.peek().value
        if reader.peek().kind != "number" or not digits.isdigit():
            raise reader.error()
        if len(digits) > 1 or int(digits) > _DIMENSIONS_MAX:
            message = f"slice dimension ({digits}) is out of the valid range 0..{_DIMENSIONS_MAX}"
            raise program.error("2202E", message)
        dimensions = int(reader.take().value)
    reader.expect("in")
    reader.expect("array")
    over = {"kind": "array", "array": program.read_expression("loop"), "slice": dimensions}
    reader.take()
    if targets is None:
        message = "loop variable of FOREACH must be a known variable or list of variables"
        raise program.error(SYNTAX, message)
    return StatementLocation(line, "FOREACH over array"), over, _assignable(program, targets)


def leave(program: Program) -> None:
    """Compile EXIT or CONTINUE, which first ends the loops and savepoints that it jumps out of."""
    reader = program.reader
    first = reader.take()
    location = StatementLocation(first.line, first.key.upper())
    label = reader.take().value if reader.peek().is_identifier else None
    condition = program.read_expression(";") if reader.accept("when") else None
    reader.expect(";")
    exited_scopes = _scopes_left(program, location.what, label)
    target = exited_scopes[-1]
    scopes_to_close = [
        scope
        for scope in exited_scopes
        if scope.savepoint or (scope is not target and scope.loop is not None)
    ]
    if condition is not None and not scopes_to_close:
        jump = program.emit(location, "branch", condition=condition, when=True)
    else:
        skip = condition and program.emit(location, "branch", condition=condition, when=False)
        for scope in scopes_to_close:
            if scope.savepoint:
                scope.savepoint.append(program.emit(location, "end_try"))
            else:
                program.emit(location, "loop_end", loop=scope.loop)
        jump = program.emit(location, "jump")
        if skip:
            program.land(skip)
    if first.key == "continue":
        jump["to"] = target.top
    else:
        target.exits.append(jump)


def _scopes_left(program: Program, keyword: str, label: str | None) -> list[Scope]:
    """Return the scopes from the innermost one to the one that EXIT or CONTINUE names."""
    exited_scopes = []
    for scope in reversed(program.scopes):
        exited_scopes.append(scope)
        if scope.kind == "loop" if label is None else scope.label == label:
            if keyword == "CONTINUE" and scope.kind != "loop":
                raise program.error(SYNTAX, f'block label "{label}" cannot be used in CONTINUE')
            return exited_scopes
    if label is not None:
        message = (
            f'there is no label "{label}" attached to any block or loop enclosing this statement'
        )
    elif keyword == "EXIT":
        message = "EXIT cannot be used outside a loop, unless it has a label"
    else:
        message = "CONTINUE cannot be used outside a loop"
    raise program.error(SYNTAX, message)
