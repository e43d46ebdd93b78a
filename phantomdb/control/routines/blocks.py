"""Compiles the statements that contain others: blocks with their handlers, loops, IF and CASE."""

from phantomdb.control.routines import loops
from phantomdb.control.routines.declarations import declarations
from phantomdb.control.routines.errors import SYNTAX
from phantomdb.control.routines.program import Json, Program, Scope, StatementLocation
from phantomdb.control.routines.raising import emit_error, read_conditions
from phantomdb.control.routines.statements import is_assignment, simple_statement
from phantomdb.control.routines.targets import whole

#: The keywords that end a list of statements.
_ENDS = frozenset({"end", "else", "elsif", "elseif", "when", "exception"})
_LOOPS = frozenset({"loop", "while", "for", "foreach"})


def read_label(program: Program) -> str:
    """Read `<<label>>` if it is there. Return the label, or the empty string."""
    if not program.reader.accept("<<"):
        return ""
    label = program.reader.identifier().value
    program.reader.expect(">>")
    return label


def block(program: Program, label: str) -> None:
    """Compile a block, up to its END and the label after it."""
    reader = program.reader
    with program.scope(Scope(label, "block")) as scope:
        if reader.accept("declare"):
            declarations(program)
        location = StatementLocation(reader.peek().line, "statement block")
        reader.expect("begin")
        start = program.emit(location, "try")
        scope.savepoint = [start]
        _statements(program)
        savepoint, scope.savepoint = scope.savepoint, None
        if reader.accept("exception"):
            program.emit(location, "end_try")
            _handlers(program, scope, location, start)
        else:
            program.cancel(savepoint)
        reader.expect("end")
        program.land(*scope.exits)
    _end_label(program, label)


def _handlers(program: Program, scope: Scope, location: StatementLocation, start: Json) -> None:
    """Compile a block's handlers, and list them in its `try` instruction."""
    reader = program.reader
    handlers: list[Json] = []
    scope.error = program.errors
    program.errors += 1
    start.update(error=scope.error, handlers=handlers)
    for name in ("sqlstate", "sqlerrm"):
        start[name] = program.declare(name, "special")
        program.constants.add(start[name])
    reader.expect("when")
    while True:
        scope.exits.append(program.emit(location, "jump"))
        handlers.append({"conditions": read_conditions(program), "to": len(program.code)})
        _statements(program)
        if not reader.accept("when"):
            return


def _end_label(program: Program, label: str) -> None:
    if not program.reader.peek().is_identifier:
        return
    written = program.reader.take().value
    if not label:
        raise program.error(SYNTAX, f'end label "{written}" specified for unlabeled block')
    if written != label:
        raise program.error(SYNTAX, f'end label "{written}" differs from block\'s label "{label}"')


def _statements(program: Program) -> None:
    with program.nested():
        while program.reader.peek().key not in _ENDS or is_assignment(program.reader):
            _statement(program)


def _statement(program: Program) -> None:
    reader = program.reader
    label = read_label(program)
    key = reader.peek().key
    if key in _LOOPS:
        _loop(program, label)
    elif label or key in {"declare", "begin"}:
        block(program, label)
    elif key == "if":
        _if(program)
    elif key == "case":
        _case(program)
    elif key in {"exit", "continue"} and not is_assignment(reader):
        loops.leave(program)
        return
    else:
        simple_statement(program)
        return
    reader.expect(";")


def _loop(program: Program, label: str) -> None:
    with program.scope(Scope(label, "loop")) as scope:
        location = loops.loop_head(program, scope)
        _statements(program)
        program.reader.expect("end")
        program.reader.expect("loop")
        loops.loop_tail(program, scope, location)
    _end_label(program, label)


def _arm(
    program: Program, location: StatementLocation, condition: Json, *, is_exhaustive: bool
) -> list[Json]:
    """Compile THEN and the statements that a condition guards. Return the jump past later arms.

    An IF without ELSE is not exhaustive, so its last arm needs no jump.
    """
    program.reader.expect("then")
    skip = program.emit(location, "branch", condition=condition, when=False)
    _statements(program)
    is_last = not is_exhaustive and program.reader.peek().key == "end"
    jumps = [] if is_last else [program.emit(location, "jump")]
    program.land(skip)
    return jumps


def _if(program: Program) -> None:
    reader = program.reader
    location = StatementLocation(reader.take().line, "IF")
    jumps = _arm(program, location, program.read_expression("then"), is_exhaustive=False)
    while reader.accept("elsif", "elseif"):
        jumps += _arm(program, location, program.read_expression("then"), is_exhaustive=False)
    if reader.accept("else"):
        _statements(program)
    reader.expect("end")
    reader.expect("if")
    program.land(*jumps)


def _case(program: Program) -> None:
    reader = program.reader
    location = StatementLocation(reader.take().line, "CASE")
    with program.scope(Scope("", "block")):
        # A simple CASE evaluates its operand once, into a variable of the operand's type.
        operand = ""
        if reader.peek().key != "when":
            value = program.read_expression("when")
            operand = f"CASE operand {len(program.variables)}"
            slot = program.declare(operand, "inferred")
            program.emit(location, "assign", target=whole(slot), value=value)
        jumps = []
        while reader.accept("when"):
            text = reader.text_until({"then"}, "THEN")
            condition = program.expression(f'"{operand}" IN ({text})' if operand else text)
            jumps += _arm(program, location, condition, is_exhaustive=True)
        if reader.accept("else"):
            _statements(program)
        else:
            hint = "CASE statement is missing ELSE part."
            emit_error(program, location, "20000", "case not found", hint)
    reader.expect("end")
    reader.expect("case")
    program.land(*jumps)
