"""The constraints that span rows: foreign keys, and unique indexes without the primary key.

A link carries them only with `--repair`, and only where `repair` can judge them from the rows'
texts. `obstacles` names the others.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from string.templatelib import Template

from phantomdb.base.quoting import quote_identifier
from phantomdb.base.sql_templates import join
from phantomdb.regions import datatypes
from phantomdb.regions.datatypes import DataType
from phantomdb.regions.session import Session

#: Within each of these families, equal values have equal texts.
_FAMILIES = (r"smallint|integer|bigint", r"text|character varying(\(\d+\))?")
_KEY = "SELECT conkey FROM pg_constraint WHERE contype = 'p' AND conrelid = $1"
_COLUMNS = """
    SELECT attnum, attname, format_type(atttypid, atttypmod), atttypid, atttypmod, attnotnull,
        attgenerated::text <> '', attidentity::text = 'a'
    FROM pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped
"""
_UNIQUE = """
    SELECT indexrelid::regclass::text, indexrelid, indkey::text, indnkeyatts,
        pg_get_expr(indpred, indrelid), indnullsnotdistinct, indimmediate, indisexclusion
    FROM pg_index WHERE indrelid = $1 AND (indisunique AND NOT indisprimary OR indisexclusion)
    ORDER BY 1
"""

#: Why a table cannot converge, and what to do about it.
type Obstacle = tuple[str, str]


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A foreign key between two tables, which have their full names."""

    name: str = field(compare=False)
    child: str
    parent: str
    #: The child's columns, in the order of the parent's primary key.
    columns: tuple[str, ...]
    #: The columns that become NULL in an orphan. Without any, an orphan is removed.
    cleared: tuple[str, ...]
    #: Why it cannot be repaired, or nothing.
    flaw: str

    def __str__(self) -> str:
        """Return its definition, which must be the same in both clusters."""
        action = f" that sets {', '.join(self.cleared)} to NULL" * bool(self.cleared)
        return (
            f"a foreign key from {self.child} ({', '.join(self.columns)}) to {self.parent}{action}"
        )


@dataclass(frozen=True, slots=True)
class UniqueIndex:
    """A unique index in which rows with different keys can collide."""

    name: str = field(compare=False)
    #: Its key columns or expressions as SQL, each with its type.
    expressions: tuple[tuple[str, DataType], ...]
    condition: str
    flaw: str

    def __str__(self) -> str:
        """Return its definition, which must be the same in both clusters."""
        where = f" WHERE {self.condition}" * (self.condition != "true")
        return f"a unique index on ({', '.join(text for text, _ in self.expressions)}){where}"


@dataclass(frozen=True, slots=True)
class _Attribute:
    name: str
    type: DataType
    is_required: bool
    is_generated: bool
    is_always_identity: bool


def _attributes(sql: Session, oid: int) -> dict[int, _Attribute]:
    return {
        number: _Attribute(name, datatypes.describe(sql, type_name, type_oid, typmod), *flags)
        for number, name, type_name, type_oid, typmod, *flags in sql.run(_COLUMNS, oid)
    }


def _key(sql: Session, oid: int) -> list[int]:
    return [number for (numbers,) in sql.run(_KEY, oid) for number in numbers]


def full_name(oid: Template) -> Template:
    """Return an expression for the name of the table with an OID, with its schema."""
    return t"""(
        SELECT quote_ident(nspname) || '.' || quote_ident(relname)
        FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = {oid:q})"""


def foreign_keys(sql: Session, oid: int) -> Iterator[ForeignKey]:
    """Yield the foreign keys of a table, and those that refer to it."""
    # The key of a partitioned child stands for its partitions' copies of it.
    query = t"""
        SELECT conname, {full_name(t"conrelid"):q}, {full_name(t"confrelid"):q}, conrelid,
            confrelid, conkey, confkey, confdeltype::text = 'n', confdelsetcols, convalidated,
            EXISTS (SELECT FROM pg_class c WHERE c.oid = confrelid
                AND (relkind = 'p' OR relispartition AND conparentid <> 0))
        FROM pg_constraint k WHERE contype = 'f' AND (conrelid = {oid} OR confrelid = {oid})
            AND (conrelid = {oid} OR conparentid = 0 OR EXISTS (
                SELECT FROM pg_constraint p
                WHERE p.oid = k.conparentid AND p.conrelid = k.conrelid))
        ORDER BY 2, 1"""
    for name, child, parent, child_oid, parent_oid, *definition in sql.run(query):
        referring, referenced, sets_null, nulled, is_valid, is_parent_partitioned = definition
        child_columns, parent_columns = _attributes(sql, child_oid), _attributes(sql, parent_oid)
        child_key, key = _key(sql, child_oid), _key(sql, parent_oid)
        pairs = dict(zip(referenced, referring, strict=True))
        columns = [child_columns[pairs[number]] for number in key if number in pairs]

        # If SET NULL would break a NOT NULL or the child's key, an orphan is removed instead.
        cleared = [child_columns[number] for number in (nulled or referring) if sets_null]
        key_columns = [child_columns[number] for number in child_key]
        if any(column.is_required or column in key_columns for column in cleared):
            cleared = []

        flaw = ""
        if not is_valid:
            flaw = "is NOT VALID"
        elif is_parent_partitioned:
            flaw = "refers to a partitioned table"
        elif sorted(referenced) != sorted(key):
            flaw = "refers to other columns than the primary key"
        elif any(column.is_generated for column in columns):
            flaw = "has a generated column"
        elif not all(
            _is_alike(column.type.name, parent_columns[number].type.name)
            for column, number in zip(columns, key, strict=True)
        ):
            flaw = "has another type than the key that it refers to"
        elif any(
            parent_columns[number].is_always_identity for number in parent_columns.keys() - key
        ):
            # Such a row can only be replaced by a delete and an insert, which would cascade.
            flaw = "refers to a table with a GENERATED ALWAYS identity outside its key"

        names = tuple(column.name for column in columns)
        yield ForeignKey(name, child, parent, names, tuple(column.name for column in cleared), flaw)


def _is_alike(one: str, other: str) -> bool:
    return one == other or any(
        re.fullmatch(family, one) and re.fullmatch(family, other) for family in _FAMILIES
    )


def uniques(sql: Session, oid: int, key: Sequence[int]) -> Iterator[UniqueIndex]:
    """Yield a table's unique indexes, but for those that contain its `key`, which are safe."""
    for name, index, listed, count, condition, *flags in sql.run(_UNIQUE, oid):
        has_equal_nulls, is_immediate, is_exclusion = flags
        if is_exclusion:
            yield UniqueIndex(name, (), "true", "backs an exclusion constraint")
            continue
        numbers = [int(number) for number in listed.split()[:count]]
        if set(key) <= set(numbers):
            continue
        columns = _attributes(sql, oid)
        parts = tuple(
            _index_key(sql, index, at, number, columns) for at, number in enumerate(numbers, 1)
        )
        read = " ".join([*(text for text, _ in parts), condition or ""])
        flaw = "is NULLS NOT DISTINCT" * has_equal_nulls if is_immediate else "is deferrable"
        if not all(datatype.is_comparable for _, datatype in parts):
            flaw = "has a type whose values the link cannot compare"
        generated = (re.escape(column.name) for column in columns.values() if column.is_generated)
        if any(re.search(rf"(?<!\w){pattern}(?!\w)", read) for pattern in generated):
            flaw = "reads a generated column"
        yield UniqueIndex(name, parts, condition or "true", flaw)


def _index_key(
    sql: Session, index_oid: int, position: int, number: int, columns: Mapping[int, _Attribute]
) -> tuple[str, DataType]:
    """Return one key of an index as SQL, and its type. An expression has the column number 0."""
    if number:
        return quote_identifier(columns[number].name), columns[number].type
    [(text,)] = sql.run(t"SELECT pg_get_indexdef({index_oid}::oid, {position}::int, false)")
    nulls = (t"NULL::{column.type.sql:q} AS {column.name:i}" for column in columns.values())
    typed = t"SELECT pg_typeof({Template(text):q})::oid AS id FROM (SELECT {join(', ', nulls):q}) r"
    [(type_name, type_oid)] = sql.run(t"SELECT format_type(id, -1), id FROM ({typed:q}) t")
    return text, datatypes.describe(sql, type_name, type_oid, -1)


def obstacles(
    references: Sequence[ForeignKey], indexes: Sequence[UniqueIndex], *, repairs: bool
) -> Iterator[Obstacle]:
    """Yield the constraints that a link, with or without `--repair`, cannot carry."""
    for key in references:
        drop = f"Drop that constraint of {key.child} in both clusters"
        if not repairs:
            why = f'a row that the foreign key "{key.name}" needs could be deleted elsewhere'
            yield why, f"{drop}, or pass --repair, which removes orphans."
        elif key.flaw:
            yield f'the foreign key "{key.name}" {key.flaw}', f"{drop}, or change it."
    for index in indexes:
        if not repairs:
            why = f"two clusters' rows could get the same value in the unique index {index.name}"
            yield why, "Add the primary key to it, or pass --repair, which removes duplicates."
        elif index.flaw:
            yield f"the unique index {index.name} {index.flaw}", "Use an ordinary index instead."
