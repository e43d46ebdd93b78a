"""Reads the variables that a statement assigns."""

from phantomdb.control.routines.errors import SYNTAX, TOO_LARGE
from phantomdb.control.routines.program import Json, Program

#: PostgreSQL's limit on the variables after INTO.
TARGETS_MAX = 1024


def whole(slot: int) -> Json:
    """Return the target that is all of a variable."""
    return {"slot": slot, "field": None, "subscripts": []}


def check_assignable(program: Program, slot: int) -> None:
    """Raise an error if a variable is constant."""
    if slot in program.constants:
        name = program.variables[slot]["name"]
        raise program.error("22005", f'variable "{name}" is declared CONSTANT')


def read_target(program: Program) -> Json:
    """Read a variable that is not constant, or a field of one."""
    slot, fields = program.read_variable()
    check_assignable(program, slot)
    if len(fields) > 1:
        raise program.unsupported("assignment to a field of a field")
    return {"slot": slot, "field": fields[0] if fields else None, "subscripts": []}


def read_element(program: Program) -> Json:
    """Read the left side of an assignment, which may have subscripts."""
    reader, target = program.reader, read_target(program)
    while reader.accept("["):
        text = "" if reader.peek().key == ":" else reader.text_until({"]", ":"}, "]")
        if reader.expect("]", ":") == ":":
            raise program.unsupported("assignment to an array slice")
        target["subscripts"].append(program.expression(text))
    if reader.peek().key == ".":
        raise program.unsupported("assignment to a field of an array element")
    return target


def is_row(program: Program, target: Json) -> bool:
    """Whether a target is certain to take a whole row."""
    return target["field"] is None and program.is_record(target["slot"])


def check_scalar(program: Program, target: Json) -> Json:
    """Return a target, or raise a syntax error if it is a row."""
    if is_row(program, target):
        name = program.variables[target["slot"]]["name"]
        raise program.error(SYNTAX, f'"{name}" is not a scalar variable')
    return target


def read_targets(program: Program) -> list[Json]:
    """Read one row variable, or a list of scalar variables."""
    targets = [read_target(program)]
    while program.reader.accept(","):
        if is_row(program, targets[0]):
            message = "record variable cannot be part of multiple-item INTO list"
            raise program.error(SYNTAX, message)
        if len(targets) == TARGETS_MAX:
            raise program.error(TOO_LARGE, "too many INTO variables specified")
        targets.append(check_scalar(program, read_target(program)))
    return targets
