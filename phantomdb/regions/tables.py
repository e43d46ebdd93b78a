"""Inspects the linked tables, and refuses those that cannot converge.

Rows are replicated one by one. So no constraint may span rows, a key must have one spelling, and
whatever one cluster accepts the other must accept too.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import gcd
from typing import Any

from phantomdb.base.errors import Refused
from phantomdb.base.quoting import quote_identifier
from phantomdb.regions.resolution import Encoded
from phantomdb.regions.session import Session

TABLES_MAX = 100
#: Types whose equal values can be written differently, such as 1.0 and 1.00.
_AMBIGUOUS = re.compile(r"(numeric|real|double precision|bpchar|interval.*|jsonb?|vector.*)(\[\])?")
#: These names alone mean a length of 1.
_UNBOUNDED = {"character": "bpchar", "bit": "varbit"}
_NEXTVAL = re.compile(r"nextval\('((?:[^']|'')+)'")
_RELATION = """
    SELECT c.oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname), c.relkind::text, nspname
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = to_regclass($1)
"""
_COLUMNS = """
    SELECT a.attname, format_type(a.atttypid, a.atttypmod), a.attnotnull, a.atttypid, a.atttypmod,
        a.attgenerated::text <> '', a.attnum, a.attidentity::text, pg_get_expr(d.adbin, d.adrelid)
    FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
    WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped
"""
_CONSTRAINTS = """
    SELECT contype::text, conname, conkey, pg_get_constraintdef(oid), conrelid::regclass::text
    FROM pg_constraint WHERE conrelid = $1 OR confrelid = $1
"""
_UNIQUE = """
    SELECT indexrelid::regclass::text, indkey::text, indnkeyatts FROM pg_index
    WHERE indrelid = $1 AND indisunique AND NOT indisprimary
"""
_LABELS = """
    SELECT DISTINCT format_type(t.oid, NULL) || ' ' || quote_literal(e.enumlabel::text)
    FROM pg_enum e JOIN pg_type t ON t.oid = e.enumtypid
    WHERE t.oid = ANY($1::oid[]) OR t.typarray = ANY($1::oid[])
"""


class CannotConverge(Refused):
    """The definitions of a table do not allow replication in both directions."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column. `type_oid` and `number` are local to its cluster."""

    name: str
    type: str
    is_required: bool
    type_oid: int
    typmod: int
    is_generated: bool
    number: int = 0
    #: Whether it is GENERATED ALWAYS AS IDENTITY, which UPDATE cannot set.
    is_always_identity: bool = False

    @property
    def unbounded_type(self) -> str:
        """Its type without a length. A cast to the length would silently cut a longer value."""
        if self.typmod < 0:
            return self.type
        name, brackets, _ = re.sub(r"\(.*\)", "", self.type).partition("[]")
        return _UNBOUNDED.get(name, name) + brackets


@dataclass(frozen=True, slots=True)
class Series:
    """The values that a sequence can still give."""

    name: str
    position: int
    step: int
    least: int
    most: int
    cycles: bool

    def meets(self, other: "Series") -> bool:
        """Whether both can give the same value."""
        if self.most < other.least or other.most < self.least:
            return False
        is_aligned = (self.position - other.position) % gcd(self.step, other.step) == 0
        return is_aligned or self.cycles or other.cycles


@dataclass(frozen=True)
class Table:
    """A table in one cluster. Columns are ordered by name, so both clusters encode rows alike."""

    #: With its schema, and quoted where SQL needs that.
    name: str
    columns: tuple[Column, ...]
    key: tuple[str, ...]
    #: CHECK constraints and the labels of enumerated types.
    rules: frozenset[str] = field(compare=False)
    #: The sequences that fill columns of the key.
    sequences: Mapping[str, Series] = field(compare=False)
    oid: int = 0

    @cached_property
    def stored(self) -> tuple[Column, ...]:
        """The columns that the link writes. Each cluster computes the generated ones."""
        return tuple(it for it in self.columns if not it.is_generated)

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The names of the stored columns."""
        return tuple(it.name for it in self.stored)

    @cached_property
    def assignable(self) -> tuple[str, ...]:
        """The names of the columns that an update of a row sets."""
        own = (it for it in self.stored if not it.is_always_identity)
        return tuple(it.name for it in own if it.name not in self.key)

    def encode(self, row: Mapping[str, str | None] | None) -> Encoded | None:
        """Encode a row of the change feed."""
        return None if row is None else json.dumps([row[name] for name in self.names])

    def encode_key(self, row: Mapping[str, str | None]) -> Encoded:
        """Encode the key of a row."""
        return json.dumps([row[name] for name in self.key])

    def decode(self, row: Encoded | None) -> dict[str, str | None] | None:
        """Return a row's texts by column."""
        return None if row is None else dict(zip(self.names, json.loads(row), strict=True))

    def decode_key(self, key: Encoded) -> dict[str, str]:
        """Return a key's texts by column."""
        return dict(zip(self.key, json.loads(key), strict=True))


def inspect(sql: Session, where: str, name: str) -> Table:
    """Describe a table of the cluster at `where`. Raises `CannotConverge`."""
    found = sql.run(_RELATION, name)
    if not found:
        hint = "Schemas are not replicated. Create the table in both clusters."
        raise CannotConverge(f"table {name} does not exist at {where}", hint=hint)
    [(oid, name, kind, schema)] = found
    if kind != "r" or schema in ("phantom_region", "pg_catalog", "information_schema"):
        raise CannotConverge(f"{name} at {where} is not a table that can be linked")
    attributes = {row[6]: row for row in sql.run(_COLUMNS, oid)}
    constraints = sql.run(_CONSTRAINTS, oid)
    numbers = [number for it in constraints if it[0] == "p" for number in it[2]]
    for reason, hint in _obstacles(sql, oid, constraints, [attributes[it] for it in numbers]):
        raise CannotConverge(f"{name} at {where} cannot converge: {reason}", hint=hint)
    sequences = {}
    for column, *_, identity, default in (attributes[it] for it in numbers):
        if identity:
            [(sequence,)] = sql.run("SELECT pg_get_serial_sequence($1, $2)", name, column)
            sequences[column] = _series(sql, sequence)
        elif called := _NEXTVAL.search(default or ""):
            sequences[column] = _series(sql, called[1].replace("''", "'"))
    columns = tuple(_column(*it) for it in sorted(attributes.values()))
    types = "{" + ",".join(str(it.type_oid) for it in columns) + "}"
    rules = {it[3] for it in constraints if it[0] == "c"}
    rules |= {f"the label {label}" for (label,) in sql.run(_LABELS, types)}
    key = tuple(attributes[it][0] for it in numbers)
    return Table(name, columns, key, frozenset(rules), sequences, oid)


def _column(*row: Any) -> Column:
    name, type_name, is_required, type_oid, typmod, is_generated, number, identity, _ = row
    return Column(
        name, type_name, is_required, type_oid, typmod, is_generated, number, identity == "a"
    )


def _obstacles(
    sql: Session, oid: int, constraints: Sequence[Sequence[str]], key: Sequence[Sequence[str]]
) -> Iterator[tuple[str, str]]:
    """Yield what rules a table out by itself, each with a hint."""
    if not key:
        yield "it has no primary key, so its rows cannot be matched", "Add a primary key."
    for column, type_name, _, _, _, is_generated, *_ in key:
        if is_generated:
            yield f'its key column "{column}" is generated', "Use a key of ordinary columns."
        if _AMBIGUOUS.fullmatch(type_name):
            yield (
                f'equal values of its key column "{column}" {type_name} can be written differently',
                "Use an integer, text, uuid, time or numeric(p, s) column.",
            )
    for kind, name, _, _, table in constraints:
        if kind == "f":
            yield (
                f'one cluster could delete a row that the foreign key "{name}" needs in the other',
                f"Drop that constraint of {table} in both clusters.",
            )
    for index, numbers, count in sql.run(_UNIQUE, oid):
        # Rows with different keys cannot collide in an index that has the whole key.
        if not {str(it[6]) for it in key} <= set(numbers.split()[:count]):
            yield (
                f"each cluster could give another row the same value in the unique index {index}",
                "A unique index must contain the primary key. Use an ordinary index instead.",
            )


def _series(sql: Session, sequence: str) -> Series:
    [(name, *limits)] = sql.run(
        "SELECT seqrelid::regclass::text, seqincrement, seqmin, seqmax, seqcycle"
        " FROM pg_sequence WHERE seqrelid = to_regclass($1)",
        sequence,
    )
    [(position,)] = sql.run(f"SELECT last_value FROM {name}")
    return Series(name, position, *limits)


def check_alike(first: Table, second: Table, places: tuple[str, str]) -> None:
    """Raise `CannotConverge` unless both accept the same rows, and generate distinct keys."""
    for one, other, (here, there) in ((first, second, places), (second, first, places[::-1])):
        if extra := sorted(_definition(one) - _definition(other)):
            raise CannotConverge(
                f"{one.name} differs: {here} has {extra[0]}, and {there} does not",
                hint="Schemas are not replicated. Make the same change in both clusters.",
            )
    for column, own in first.sequences.items():
        if column in second.sequences and own.meets(second.sequences[column]):
            odd = max(own.position, second.sequences[column].position) + 1 | 1
            change = f"ALTER SEQUENCE {own.name} INCREMENT 2 RESTART"
            raise CannotConverge(
                f"{first.name} cannot converge: the sequences of its key column "
                f'"{column}" can give the same value in both clusters',
                hint=f"Run `{change} {odd}` in one cluster and `{change} {odd + 1}` in the other, "
                "or use a uuid key.",
            )


def _definition(table: Table) -> set[str]:
    columns = {
        f'the column "{it.name}" {it.type}'
        + " NOT NULL" * it.is_required
        + " GENERATED" * it.is_generated
        for it in table.columns
    }
    return {f"the name {table.name}", f"the key ({', '.join(table.key)})", *columns, *table.rules}


def column_list(names: Sequence[str]) -> str:
    """Return a list of column names for SQL."""
    return ", ".join(map(quote_identifier, names))
