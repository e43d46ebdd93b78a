"""Compiles a block's DECLARE section: variables, aliases and bound cursors."""

from phantomdb.control.routines.errors import SYNTAX, UNDEFINED
from phantomdb.control.routines.program import BoundCursor, Json, Program, Scope, StatementLocation
from phantomdb.control.routines.tokens import Token

_TYPE_ENDS = frozenset({";", "collate", "not", "=", ":=", "default", ",", ")"})
#: The most parts of a table's name: a schema and the table.
_TABLE_PARTS_MAX = 2


def declarations(program: Program) -> None:
    """Compile the declarations up to BEGIN."""
    reader = program.reader
    while reader.peek().key != "begin":
        if reader.accept("declare"):
            continue
        if reader.peek().key == "<<":
            raise program.error(SYNTAX, "block label must be placed before DECLARE, not after")
        name = _new_name(program)
        if reader.accept("alias"):
            _alias(program, name.value)
        elif reader.peek().key in {"cursor", "scroll", "no"}:
            _cursor(program, name)
        else:
            _variable(program, name)


def _new_name(program: Program) -> Token:
    name = program.reader.identifier()
    if name.value in program.scopes[-1].slots:
        raise program.reader.error("duplicate declaration", name)
    return name


def _alias(program: Program, name: str) -> None:
    program.reader.expect("for")
    names = program.reader.dotted_name()
    variable = program.find(names)
    if names == ["$0"]:
        raise program.unsupported("the result variable $0")
    if variable is None or variable[1]:
        raise program.error(UNDEFINED, f'variable "{".".join(names)}" does not exist')
    program.reader.expect(";")
    program.alias(name, variable[0])


def _variable(program: Program, name: Token) -> None:
    reader = program.reader
    is_constant = reader.accept("constant")
    declared = _type(program)
    if reader.accept("collate"):
        declared["collation"] = reader.dotted_name()
    not_null = bool(reader.accept("not") and reader.expect("null"))
    value = program.read_expression(";") if reader.accept(":=", "=", "default") else None
    reader.expect(";")
    if not_null and value is None:
        message = (
            f'variable "{name.value}" must have a default value, since it\'s declared NOT NULL'
        )
        raise program.error("22004", message)
    slot = program.declare(name.value, not_null=not_null, **declared)
    if is_constant:
        program.constants.add(slot)
    program.emit(StatementLocation(name.line, "initialization"), "init", slot=slot, value=value)


def _type(program: Program) -> Json:
    """Read a type, and return the fields that describe it in a variable."""
    reader = program.reader
    first, before = reader.peek(), reader.at
    if first.key in _TYPE_ENDS:
        raise reader.error("missing data type declaration")
    if first.is_identifier:
        names = reader.dotted_name()
        if reader.accept("%"):
            return _copied_type(program, names)
        if reader.peek().key in _TYPE_ENDS and names[:-1] in ([], ["pg_catalog"]):
            kind = {"record": "record", "refcursor": "cursor"}.get(names[-1])
            if kind is not None:
                return {"kind": kind}
        reader.at = before
    text = reader.text_until(_TYPE_ENDS, ";")
    program.check(f"SELECT CAST(NULL AS {text})")
    return {"kind": "type", "text": text}


def _copied_type(program: Program, names: list[str]) -> Json:
    """Read the rest of `%TYPE` or `%ROWTYPE`."""
    reader = program.reader
    is_row = reader.expect("type", "rowtype") == "rowtype"
    if is_row and len(names) <= _TABLE_PARTS_MAX:
        return {"kind": "row_type", "names": names}
    variable = None if is_row else program.find(names)
    # In `users users.id%TYPE; name users.name%TYPE`, the second `users` is still the table.
    if variable is not None and (
        not variable[1] or (len(variable[1]) == 1 and program.is_record(variable[0]))
    ):
        slot, fields = variable
        if not fields and program.variables[slot]["kind"] in {"cursor", "record"}:
            return {"kind": program.variables[slot]["kind"]}
        return {"kind": "variable_type", "slot": slot, "field": fields[0] if fields else None}
    if is_row or not 1 <= len(names) - 1 <= _TABLE_PARTS_MAX:
        raise reader.error(token=reader.peek(-2))
    return {"kind": "column_type", "names": names}


def _cursor(program: Program, name: Token) -> None:
    reader, location = program.reader, StatementLocation(name.line, "initialization")
    scroll = read_scroll(program)
    reader.expect("cursor")
    with program.scope(Scope(name.value, "block")) as scope:
        if reader.accept("("):
            while True:
                argument = _new_name(program).value
                slot = program.declare(argument, **_type(program))
                program.emit(location, "init", slot=slot, value=None)
                if reader.expect(",", ")") == ")":
                    break
        reader.expect("for", "is")
        query = program.static_query(reader.text_until({";"}, ";", "statement"))
    reader.expect(";")
    slot = program.declare(name.value, "cursor")
    program.cursors[slot] = BoundCursor(query, scope.slots, scroll)
    # A bound cursor's portal has the name of its variable.
    literal = "'" + name.value.replace("'", "''") + "'"
    program.emit(location, "init", slot=slot, value=program.sql(literal))


def read_scroll(program: Program) -> bool | None:
    """Read `SCROLL` as true, `NO SCROLL` as false, and neither as None."""
    word = program.reader.accept("no", "scroll")
    if word == "no":
        program.reader.expect("scroll")
    return word == "scroll" if word else None
