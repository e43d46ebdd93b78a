"""The parts of a table's descriptor that consist of expressions over its columns."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

#: Match quoted strings and names in a stored expression, and its column references.
_QUOTED, _COLUMN = re.compile("'[^']*'" + '|"[^"]*"'), re.compile(r"\$(\d+)")


@dataclass(frozen=True, slots=True)
class Formula:
    """A stored expression over a table's columns, in the same two forms as in `Check`."""

    text: str
    shown: str

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Formula:
        """Decode the stored form."""
        return cls(*fields[:2])

    @property
    def has_indirect_calls(self) -> bool:
        """Whether `text` ends in a comment, which names the routines that its routines call."""
        return self.text.endswith("*/")


def columns_in(text: str) -> frozenset[int]:
    """Return the numbers of the columns that an expression references, ignoring quoted text."""
    return frozenset(map(int, _COLUMN.findall(_QUOTED.sub("", text))))


def with_names(text: str, names: Sequence[str]) -> str:
    """Write a table's column names into an expression, to compare it with another table's."""

    def name_of(token: re.Match[str]) -> str:
        return f"${names[int(token[1]) - 1]!r}" if token[1] else token[0]

    return re.sub(f"{_QUOTED.pattern}|{_COLUMN.pattern}", name_of, text)


@dataclass(frozen=True, slots=True)
class KeyExpression:
    """An index key that is an expression instead of a column."""

    name: str
    type_oid: int
    collation: str
    formula: Formula
    is_call: bool

    @classmethod
    def read(cls, fields: Sequence[Any]) -> KeyExpression:
        """Decode the stored form."""
        name, type_oid, collation, formula, is_call = fields[:5]
        return cls(name, type_oid, collation, Formula.read(formula), is_call)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        formula = [self.formula.text, self.formula.shown]
        return [self.name, self.type_oid, self.collation, formula, self.is_call]


@dataclass(frozen=True, slots=True)
class StatisticsObject:
    """The result of CREATE STATISTICS. `kinds` has the letters of `stxkind`."""

    oid: int
    schema: str
    name: str
    owner: int
    kinds: str
    columns: tuple[int, ...]
    expressions: tuple[KeyExpression, ...]
    target: int = -1

    @classmethod
    def read(cls, fields: Sequence[Any]) -> StatisticsObject:
        """Decode the stored form."""
        oid, schema, name, owner, kinds, columns, expressions, target = fields[:8]
        keys = tuple(map(KeyExpression.read, expressions))
        return cls(oid, schema, name, owner, kinds, tuple(columns), keys, target)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        keys = [self.columns, [expression.fields() for expression in self.expressions]]
        return [self.oid, self.schema, self.name, self.owner, self.kinds, *keys, self.target]

    @property
    def description(self) -> str:
        """Its kind and name, for messages."""
        schema = "" if self.schema == "public" else f"{self.schema}."
        return f"statistics object {schema}{self.name}"

    def computes_from(self, column: int) -> bool:
        """Whether one of its expressions reads the column with this number."""
        return any(column in columns_in(expression.formula.text) for expression in self.expressions)

    def uses(self, column: int) -> bool:
        """Whether that column is one of its keys, or is read by one."""
        return column in self.columns or self.computes_from(column)
