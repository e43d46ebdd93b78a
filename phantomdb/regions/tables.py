"""Inspects the linked tables, and refuses those that cannot converge.

Rows are replicated one by one. So a key must have a normal form, whatever one cluster accepts the
other must accept too, and only a link that repairs can have constraints that span rows.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from functools import cached_property
from math import gcd
from string.templatelib import Template
from typing import Any

from phantomdb.base.errors import Refused
from phantomdb.base.sql_templates import render_text
from phantomdb.regions import constraints, datatypes, partitions, spellings
from phantomdb.regions.constraints import ForeignKey, Obstacle, UniqueIndex
from phantomdb.regions.datatypes import DataType, Spelling
from phantomdb.regions.resolution import Encoded
from phantomdb.regions.session import Session

TABLES_MAX = 100
#: These names alone mean a length of 1.
_UNBOUNDED = {"character": "bpchar", "bit": "varbit"}
_NUMBER = re.compile(r"smallint|integer|bigint|numeric(\(.*\))?|real|double precision")
_NEXTVAL = re.compile(r"nextval\('((?:[^']|'')+)'")
_RELATION = """
    SELECT c.oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname),
        relkind = 'r' AND NOT relhassubclass, relkind = 'p', relispartition, nspname
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = to_regclass($1)
"""
_COLUMNS = """
    SELECT a.attnum, a.attname, format_type(a.atttypid, a.atttypmod), a.atttypid, a.atttypmod,
        a.attnotnull, a.attgenerated::text <> '', a.attidentity::text,
        pg_get_expr(d.adbin, d.adrelid)
    FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
    WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped
"""
_CONSTRAINTS = """
    SELECT contype::text, conkey, pg_get_constraintdef(oid) FROM pg_constraint
    WHERE conrelid = $1 AND NOT (contype = 'p' AND condeferrable)
"""


class CannotConverge(Refused):
    """The definitions of a table do not allow replication in both directions."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column. `number` is local to its cluster."""

    name: str
    type: DataType
    is_required: bool
    is_generated: bool
    number: int = 0
    #: Whether it is GENERATED ALWAYS AS IDENTITY, which UPDATE cannot set.
    is_always_identity: bool = False

    @property
    def unbounded_type(self) -> str:
        """Its type without a length. A cast to the length would silently cut a longer value."""
        if self.type.typmod < 0:
            return self.type.name
        name, brackets, _ = re.sub(r"\(.*\)", "", self.type.name).partition("[]")
        return _UNBOUNDED.get(name, name) + brackets


@dataclass(frozen=True, slots=True)
class SequenceRange:
    """The values that a sequence can still give."""

    name: str
    position: int
    step: int
    least: int
    most: int
    cycles: bool

    def meets(self, other: SequenceRange) -> bool:
        """Whether both can give the same value."""
        if self.most < other.least or other.most < self.least:
            return False
        is_aligned = (self.position - other.position) % gcd(self.step, other.step) == 0
        return is_aligned or self.cycles or other.cycles


@dataclass(frozen=True)
class Table:
    """A table in one cluster. Columns are ordered by name, so both clusters encode rows alike."""

    #: The name with its schema, quoted where necessary.
    name: str
    columns: tuple[Column, ...]
    key: tuple[str, ...]
    #: Its CHECK constraints, and the bounds and constraints of its partitions.
    rules: frozenset[str] = field(compare=False)
    #: The sequences that fill columns of the key.
    sequences: Mapping[str, SequenceRange] = field(compare=False)
    oid: int = 0
    #: Its foreign keys, and those that refer to it.
    foreign_keys: tuple[ForeignKey, ...] = ()
    uniques: tuple[UniqueIndex, ...] = ()
    #: Its partitions, and the tables that it is a partition of.
    relatives: frozenset[str] = field(default=frozenset(), compare=False)

    @property
    def sql(self) -> Template:
        """Its name, as a fragment of a statement."""
        return Template(self.name)

    @property
    def needs_repairs(self) -> bool:
        """Whether it has a constraint that the two clusters' writes can break together."""
        return bool(self.foreign_keys or self.uniques)

    @cached_property
    def enums(self) -> dict[int, DataType]:
        """The enumerated types in its columns, at any depth, by OID."""
        types = (datatype for column in self.columns for datatype in column.type.walk())
        return {datatype.oid: datatype for datatype in types if datatype.labels is not None}

    @property
    def has_object_names(self) -> bool:
        """Whether a column has values of `regclass` or a similar type."""
        scalars = (scalar for column in self.columns for scalar in column.type.scalars())
        return any(scalar.spelling is Spelling.NAME and scalar.labels is None for scalar in scalars)

    @cached_property
    def key_types(self) -> tuple[DataType, ...]:
        """The types of the key's columns."""
        return tuple(map(self.type_of, self.key))

    def type_of(self, name: str) -> DataType:
        """Return the type of a column."""
        return next(column.type for column in self.columns if column.name == name)

    def sort_key(self, key: Encoded) -> list[Decimal | str]:
        """Return a sort key that orders numbers by value, and other types by their texts."""
        texts = self.decode_key(key).items()
        is_number = _NUMBER.fullmatch
        values: list[Decimal | str] = [
            Decimal(text.replace("NaN", "Inf")) if is_number(self.type_of(name).name) else text
            for name, text in texts
        ]
        return [*values, key]  # The texts put NaN after Infinity.

    @cached_property
    def stored(self) -> tuple[Column, ...]:
        """The columns that the link writes. Each cluster computes the generated ones."""
        return tuple(column for column in self.columns if not column.is_generated)

    @cached_property
    def names(self) -> tuple[str, ...]:
        """The names of the stored columns."""
        return tuple(column.name for column in self.stored)

    @cached_property
    def assignable(self) -> tuple[str, ...]:
        """The names of the columns that an update sets. An equal key may have another text."""
        own = (column for column in self.stored if not column.is_always_identity)
        return tuple(
            column.name
            for column in own
            if column.name not in self.key or not column.type.has_fixed_text
        )

    def encode(self, row: Mapping[str, str | None] | None) -> Encoded | None:
        """Encode a row of the change feed."""
        return None if row is None else json.dumps([row[name] for name in self.names])

    def encode_key(self, row: Mapping[str, str | None]) -> Encoded:
        """Encode the key of a row, in normal form."""
        return spellings.encode(self.key_types, (row[name] for name in self.key))

    def written_key(self, key: Encoded, *versions: Encoded | None) -> Encoded:
        """Return a key with the texts of the first version of its row that exists."""
        if all(datatype.has_fixed_text for datatype in self.key_types):
            return key
        row = self.decode(next(filter(None, versions), None))
        return json.dumps([row[name] for name in self.key]) if row else key

    def decode(self, row: Encoded | None) -> dict[str, str | None] | None:
        """Return a row's texts by column."""
        return None if row is None else dict(zip(self.names, json.loads(row), strict=True))

    def decode_key(self, key: Encoded) -> dict[str, str]:
        """Return a key's texts by column."""
        return dict(zip(self.key, json.loads(key), strict=True))


def inspect(sql: Session, where: str, name: str, *, repairs: bool = False) -> Table:
    """Describe a table of the cluster at `where`. Raises `CannotConverge`."""
    found = sql.run(_RELATION, name)
    if not found:
        hint = "Schemas are not replicated. Create the table in both clusters."
        raise CannotConverge(f"table {name} does not exist at {where}", hint=hint)
    [(oid, name, is_plain, is_partitioned, is_partition, schema)] = found
    is_internal = schema in ("phantom_region", "pg_catalog", "information_schema")
    if is_internal or not (is_plain or is_partitioned):
        raise CannotConverge(f"{name} at {where} is not a table that can be linked")

    # Read the columns and the constraints.
    attributes = {number: fields for number, *fields in sql.run(_COLUMNS, oid)}
    by_number = {number: _column(sql, number, *fields) for number, fields in attributes.items()}
    declared = sql.run(_CONSTRAINTS, oid)
    key_numbers = [number for kind, numbers, _ in declared if kind == "p" for number in numbers]
    key = [by_number[number] for number in key_numbers]
    foreign_keys = tuple(constraints.foreign_keys(sql, oid))
    uniques = tuple(constraints.uniques(sql, oid, key_numbers))
    for reason, hint in (
        *_key_obstacles(sql, Template(name), key),
        *constraints.obstacles(foreign_keys, uniques, repairs=repairs),
        *(partitions.obstacles(sql, oid) if is_partitioned else ()),
    ):
        raise CannotConverge(f"{name} at {where} cannot converge: {reason}", hint=hint)

    # Find the sequences that fill the key.
    sequences = {}
    for column, *_, identity, default in (attributes[number] for number in key_numbers):
        if identity:
            [(sequence,)] = sql.run(t"SELECT pg_get_serial_sequence({name}, {column})")
            sequences[column] = _read_sequence(sql, sequence)
        elif called := _NEXTVAL.search(default or ""):
            sequences[column] = _read_sequence(sql, called[1].replace("''", "'"))

    columns = tuple(sorted(by_number.values(), key=lambda column: column.name))
    checks = frozenset(definition for kind, _, definition in declared if kind == "c")
    rules = checks | partitions.rules(sql, oid) if is_partitioned else checks
    relatives = partitions.relatives(sql, oid) if is_partitioned or is_partition else frozenset()
    key_names = tuple(column.name for column in key)
    return Table(name, columns, key_names, rules, sequences, oid, foreign_keys, uniques, relatives)


def _column(sql: Session, number: int, *fields: Any) -> Column:
    name, type_name, type_oid, typmod, is_required, is_generated, identity, _ = fields
    described = datatypes.describe(sql, type_name, type_oid, typmod)
    return Column(name, described, is_required, is_generated, number, identity == "a")


def _key_obstacles(sql: Session, table: Template, key: Sequence[Column]) -> Iterator[Obstacle]:
    """Yield the reasons why a primary key cannot be linked, each with a hint."""
    if not key:
        yield "it has no primary key, so its rows cannot be matched", "Add a primary key."
    for column in key:
        shown = f'its key column "{column.name}"'
        hint = "Use an integer, text, uuid, time or numeric(p, s) column."
        if column.is_generated:
            yield f"{shown} is generated", "Use a key of ordinary columns."
        if not column.type.is_comparable:
            yield f"the link cannot compare the values of {shown} {column.type.name}", hint
        # `a & (b & c)` and `(a & b) & c` differ, but have one text.
        if any(scalar.name == "tsquery" for scalar in column.type.scalars()):
            reread = t"{column.name:i}::text::{column.type.sql:q}"
            where = t"WHERE {column.name:i} <> {reread:q}"
            fix = t"UPDATE {table:q} SET {column.name:i} = {reread:q} {where:q}"
            for (text,) in sql.texts(t"SELECT {column.name:i} FROM {table:q} {where:q} LIMIT 1"):
                reason = f"{shown} has a value whose text, {text}, reads as another value"
                yield reason, f"Run `{render_text(fix)}`."


def _read_sequence(sql: Session, sequence: str) -> SequenceRange:
    [(name, *limits)] = sql.run(
        t"SELECT seqrelid::regclass::text, seqincrement, seqmin, seqmax, seqcycle"
        t" FROM pg_sequence WHERE seqrelid = to_regclass({sequence})"
    )
    [(position,)] = sql.run(t"SELECT last_value FROM {Template(name):q}")
    return SequenceRange(name, position, *limits)


def check_related(tables: Mapping[str, Table], where: str) -> None:
    """Raise `CannotConverge` if two tables share rows, or a foreign key leads to another."""
    for table in tables.values():
        for name in sorted(table.relatives & tables.keys()):
            hint = "Name either a partitioned table or its partitions in --tables."
            raise CannotConverge(f"{table.name} and {name} at {where} share rows", hint=hint)
    for key in (key for table in tables.values() for key in table.foreign_keys):
        for name in {key.child, key.parent} - tables.keys():
            raise CannotConverge(
                f'{name} at {where} is not linked, but shares the foreign key "{key.name}" '
                "with a table that is",
                hint="Add it to --tables; a link that exists then needs --recopy.",
            )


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
            # The first odd number beyond both sequences.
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
        f'the column "{column.name}" {column.type.domain or column.type.name}'
        + " NOT NULL" * column.is_required
        + " GENERATED" * column.is_generated
        for column in table.columns
    }
    rules = table.rules | {*map(str, table.foreign_keys), *map(str, table.uniques)}
    rules = rules.union(
        *(datatype.rules for column in table.columns for datatype in column.type.walk())
    )
    return {f"the name {table.name}", f"the key ({', '.join(table.key)})", *columns, *rules}
