"""The program under construction: its variables, the names in scope, and its instructions.

Variables, names and instructions are kept as the JSON objects that the interpreter reads.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any, Literal, NamedTuple

from phantomdb.control.routines.errors import SYNTAX, TOO_LARGE, UNSUPPORTED, CompileError
from phantomdb.control.routines.tokens import Reader

FORMAT = 1
#: Blocks, loops, IF and CASE statements inside each other.
DEPTH_MAX = 100
VARIABLES_MAX = 10_000
INSTRUCTIONS_MAX = 50_000
#: Characters of SQL in a program. A bound cursor's query counts once for each use.
SQL_CHARACTERS_MAX = 2 << 20

type Json = dict[str, Any]  # type: ignore[explicit-any]


@dataclass(frozen=True, slots=True)
class Signature:
    """The parts of a routine's declaration that its body is compiled against."""

    name: str
    #: The name of each parameter, and whether it is an output.
    parameters: tuple[tuple[str | None, bool], ...]
    #: `outputs` is one row of OUT parameters.
    returns: Literal["value", "void", "set", "trigger", "outputs"]
    is_procedure: bool = False


#: The signature of a DO block.
INLINE = Signature("inline_code_block", (), "void", is_procedure=True)


class StatementLocation(NamedTuple):
    """The line and the kind of a statement, as an error's CONTEXT names them."""

    line: int
    what: str


class BoundCursor(NamedTuple):
    """A cursor that was declared with its query, and the slots of its arguments by name."""

    query: Json
    arguments: dict[str, int]
    scroll: bool | None


@dataclass(slots=True)
class Scope:
    """A block or a loop that is being compiled."""

    label: str
    kind: Literal["block", "loop"]
    slots: dict[str, int] = field(default_factory=dict)
    #: The jumps to the scope's end, whose target is not known yet.
    exits: list[Json] = field(default_factory=list)
    #: The instruction that CONTINUE jumps to.
    top: int = 0
    #: The number of a FOR loop, which must be ended when it is left.
    loop: int | None = None
    #: While a block's own statements are compiled, the instructions that set and release its
    #: savepoint. They are cancelled if the block turns out to have no handlers.
    savepoint: list[Json] | None = None
    #: The number of the error that the block's handlers are handling.
    error: int | None = None


class Program:
    """The state of one compilation."""

    def __init__(
        self, source: str, signature: Signature, check: Callable[[str], None] | None
    ) -> None:
        self.reader = Reader(source)
        self.signature = signature
        self.conflict = "error"
        self.variables: list[Json] = []
        self.code: list[Json] = []
        self.scopes: list[Scope] = []
        self.constants: set[int] = set()
        self.cursors: dict[int, BoundCursor] = {}
        #: The counts of FOR loops and of blocks with handlers, which number the next ones.
        self.loops = 0
        self.errors = 0
        self._check = check
        self._names: list[Json] = []
        self._innermost: int | None = None
        self._numbered = {f"${slot + 1}": slot for slot in range(len(signature.parameters))}
        self._depth = 0
        self._sql_characters = 0

    def to_json(self) -> str:
        """Return the finished program."""
        program = {
            "format": FORMAT,
            "variables": self.variables,
            "names": self._names,
            "code": self._compacted(),
            "conflict": self.conflict,
        }
        return json.dumps(program, ensure_ascii=False, separators=(",", ":"))

    def _compacted(self) -> list[Json]:
        """Remove the cancelled instructions, and renumber the jumps."""
        numbers = list(
            accumulate((instruction["op"] is not None for instruction in self.code), initial=0)
        )
        code = [instruction for instruction in self.code if instruction["op"] is not None]
        for instruction in code:
            for jump in instruction.get("handlers", [instruction]):
                for key in jump.keys() & {"to", "exit"}:
                    jump[key] = numbers[jump[key]]
        return code

    def error(self, sqlstate: str, message: str, *, hint: str = "") -> CompileError:
        """Return an error at the next token."""
        return CompileError(sqlstate, message, self.reader.peek().start, hint=hint)

    def unsupported(self, what: str) -> CompileError:
        """Return the refusal of a form that PostgreSQL has, at the next token."""
        error = self.error(UNSUPPORTED, f"{what} is not supported")
        error.is_refusal = True
        return error

    @contextmanager
    def nested(self) -> Iterator[None]:
        """Count one level of nesting."""
        if self._depth == DEPTH_MAX:
            raise self.error("54001", f"statements can be nested at most {DEPTH_MAX} deep")
        self._depth += 1
        yield
        self._depth -= 1

    @contextmanager
    def scope(self, scope: Scope) -> Iterator[Scope]:
        """Open a scope. Its names are forgotten at the end."""
        outer = self._innermost
        self.scopes.append(scope)
        self._add_name(scope.label, None)
        yield scope
        self.scopes.pop()
        self._innermost = outer

    def declare(self, name: str, kind: str, *, not_null: bool = False, **fields: object) -> int:
        """Add a variable to the innermost scope, and return its slot. It may have no name."""
        slot = len(self.variables)
        if slot == VARIABLES_MAX:
            raise self.error(TOO_LARGE, f"a routine can have at most {VARIABLES_MAX} variables")
        self.variables.append({"name": name, "not_null": not_null, "kind": kind, **fields})
        if name:
            self.alias(name, slot)
        return slot

    def alias(self, name: str, slot: int) -> None:
        """Give a variable a name in the innermost scope."""
        self.scopes[-1].slots[name] = slot
        self._add_name(name, slot)

    def _add_name(self, name: str, slot: int | None) -> None:
        self._names.append({"previous": self._innermost, "name": name, "slot": slot})
        self._innermost = len(self._names) - 1

    def find(self, names: Sequence[str]) -> tuple[int, Sequence[str]] | None:
        """Return the variable that a dotted name begins with, and the fields that follow it."""
        first, rest = names[0], names[1:]
        if first in self._numbered:
            return self._numbered[first], rest
        for scope in reversed(self.scopes):
            slot = scope.slots.get(first)
            is_qualified = bool(rest) and scope.label == first and rest[0] in scope.slots
            # `f.x` in a function `f` with parameters `f` and `x` is `x`, unless `f` is a row.
            if slot is not None and (not is_qualified or self.is_record(slot)):
                return slot, rest
            if is_qualified:
                return scope.slots[rest[0]], rest[1:]
        return None

    def is_record(self, slot: int) -> bool:
        """Whether a variable is certain to be a row. A type's name does not tell."""
        variable = self.variables[slot]
        if variable["kind"] == "special":
            return variable["name"] in {"new", "old"}
        return variable["kind"] in {"record", "row_type"}

    def handled_error(self) -> int | None:
        """Return the number of the error that the innermost enclosing handler handles."""
        return next(
            (scope.error for scope in reversed(self.scopes) if scope.error is not None), None
        )

    def emit(self, location: StatementLocation, op: str, **fields: object) -> Json:
        """Append an instruction, and return it so that its jump can be filled in later."""
        if len(self.code) == INSTRUCTIONS_MAX:
            message = f"a routine can have at most {INSTRUCTIONS_MAX} instructions"
            raise self.error(TOO_LARGE, message)
        self.code.append({"op": op, "line": location.line, "what": location.what, **fields})
        return self.code[-1]

    def land(self, *jumps: Json) -> None:
        """Point jumps at the next instruction."""
        for jump in jumps:
            jump["to"] = len(self.code)

    def cancel(self, instructions: list[Json]) -> None:
        """Leave instructions out of the finished program."""
        for instruction in instructions:
            instruction["op"] = None

    def charge(self, text: str) -> None:
        """Count SQL text against the limit."""
        self._sql_characters += len(text)
        if self._sql_characters > SQL_CHARACTERS_MAX:
            message = f"a routine can have at most {SQL_CHARACTERS_MAX} characters of SQL"
            raise self.error(TOO_LARGE, message)

    def check(self, statement: str) -> None:
        """Check the syntax of a statement, if the caller gave a way to."""
        if self._check is not None:
            self._check(statement)

    def sql(self, text: str) -> Json:
        """Return unchecked SQL that sees the names now in scope."""
        self.charge(text)
        return {"text": text, "scope": self._innermost}

    def expression(self, text: str) -> Json:
        """Return a checked expression."""
        self.check(f"SELECT {text}")
        return self.sql(text)

    def static_query(self, text: str) -> Json:
        """Return a checked statement."""
        self.check(text)
        return {"kind": "static", "sql": self.sql(text)}

    def read_expression(self, *ends: str) -> Json:
        """Read an expression up to one of `ends`, which stays the next token."""
        return self.expression(self.reader.text_until(ends, " or ".join(ends).upper()))

    def read_expressions(self, *ends: str) -> list[Json]:
        """Read expressions that are separated by commas."""
        expressions = [self.read_expression(",", *ends)]
        while self.reader.accept(","):
            expressions.append(self.read_expression(",", *ends))
        return expressions

    def read_query(self, end: str) -> Json:
        """Read a query or `EXECUTE text [USING ..]`, and consume `end`."""
        if self.reader.accept("execute"):
            text = self.read_expression(end, "using")
            using = self.read_expressions(end) if self.reader.accept("using") else []
            query = {"kind": "dynamic", "text": text, "using": using}
        else:
            query = self.static_query(self.reader.text_until({end}, end.upper(), "statement"))
        self.reader.expect(end)
        return query

    def read_variable(self) -> tuple[int, Sequence[str]]:
        """Read the name of a variable, and return its slot and the fields that follow it."""
        start = self.reader.peek().start
        names = self.reader.dotted_name()
        variable = self.find(names)
        if variable is None:
            raise CompileError(SYNTAX, f'"{".".join(names)}" is not a known variable', start)
        return variable
