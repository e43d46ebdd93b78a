"""The statements that lock, search and write batches of rows. Values travel as text."""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from string.templatelib import Template
from typing import Any

from phantomdb.base.sql_templates import identifiers, join
from phantomdb.regions import spellings
from phantomdb.regions.constraints import UniqueIndex
from phantomdb.regions.datatypes import DataType
from phantomdb.regions.resolution import Encoded
from phantomdb.regions.session import Session, Texts
from phantomdb.regions.tables import Table

#: A batch ends at this many rows or characters.
BATCH_ROWS = 2_000
BATCH_CHARACTERS = 2 << 20


@dataclass(slots=True)
class Write:
    """A locked row, and what it is to become. `None` is an absent row."""

    key: Encoded
    current: Encoded | None
    result: Encoded | None

    def size(self) -> int:
        """Return the characters that its statement sends."""
        return len(self.key) + len(self.result or "")


def batches[T](items: Iterable[T], size: Callable[[Any], int] = len) -> Iterator[list[T]]:
    """Yield the items in lists that suit one statement."""
    batch, characters = list[T](), 0
    for item in items:
        if len(batch) == BATCH_ROWS or characters > BATCH_CHARACTERS:
            yield batch
            batch, characters = [], 0
        batch.append(item)
        characters += size(item)
    if batch:
        yield batch


def _arrays(rows: Iterable[Encoded]) -> list[Template]:
    """Return a parameter for each column of some rows or keys: the array of its texts."""
    columns = zip(*map(json.loads, rows), strict=True)
    return [t"{list(texts)}::text[]" for texts in columns]


def _relation(rows: Iterable[Encoded], columns: Sequence[tuple[str, str]]) -> Template:
    """Return a query for rows whose columns have these names and types."""
    casts = (
        t"c{at:l}::{Template(type_name):q} AS {name:i}"
        for at, (name, type_name) in enumerate(columns)
    )
    aliases = join(", ", (t"c{at:l}" for at in range(len(columns))))
    return t"SELECT {join(', ', casts):q} FROM unnest({join(', ', _arrays(rows)):q}) a({aliases:q})"


def _whole_rows(table: Table, rows: Iterable[Encoded]) -> Template:
    """Return a query for whole rows of a table."""
    # A key is compared with its column, and arrays compare only within one type.
    columns = [
        (column.name, column.type.name if column.name in table.key else column.unbounded_type)
        for column in table.stored
    ]
    return _relation(rows, columns)


def _matching(names: Sequence[str], types: Sequence[DataType], keys: Sequence[Encoded]) -> Template:
    """Return a condition for the rows of `t` that have one of `keys` in these columns."""
    columns = join(", ", (t"t.{name:i}" for name in names))
    if len(names) == 1:
        return _any_of(columns, types[0], _arrays(keys)[0])
    typed = [(name, datatype.name) for name, datatype in zip(names, types, strict=True)]
    return t"({columns:q}) IN ({_relation(keys, typed):q})"


def _has_key(table: Table, keys: Sequence[Encoded]) -> Template:
    """Return a condition for the rows of `t` with these keys."""
    return _matching(table.key, table.key_types, keys)


def _any_of(expression: Template, datatype: DataType, texts: Template) -> Template:
    """Return the condition that an expression has one of the values in an array of texts."""
    if datatype.is_scalar:
        return t"({expression:q}) = ANY({texts:q}::{datatype.sql:q}[])"
    return t"({expression:q}) IN (SELECT c::{datatype.sql:q} FROM unnest({texts:q}) a(c))"


def lock(
    sql: Session, table: Table, keys: Sequence[Encoded], *, mode: Template = t"UPDATE"
) -> dict[Encoded, Encoded]:
    """Lock the rows that exist, and return them by key."""
    return _locked(sql, table, t"{_has_key(table, keys):q} FOR {mode:q}") if keys else {}


def lock_referring(
    sql: Session,
    table: Table,
    names: Sequence[str],
    types: Sequence[DataType],
    keys: Sequence[Encoded],
) -> dict[Encoded, Encoded]:
    """Lock the rows that have one of another table's keys in these columns, and return them."""
    return _locked(sql, table, t"{_matching(names, types, keys):q} FOR UPDATE")


def _locked(sql: Session, table: Table, clauses: Template) -> dict[Encoded, Encoded]:
    query = t"SELECT {identifiers(table.names):q} FROM {table.sql:q} t WHERE {clauses:q}"
    return {_key_of(table, row): json.dumps(row) for row in sql.texts(query)}


def _key_of(table: Table, row: Texts) -> Encoded:
    return spellings.encode(table.key_types, (row[table.names.index(name)] for name in table.key))


def index_values(
    sql: Session, table: Table, index: UniqueIndex, rows: Sequence[Encoded]
) -> Iterator[tuple[Encoded, Encoded]]:
    """Yield the key and the value of each row that would have an entry without NULLs."""
    count = len(table.key)
    source = _relation(rows, [(column.name, column.type.name) for column in table.stored])
    query = t"SELECT {identifiers(table.key):q}, {_as_texts(index):q} FROM ({source:q}) t"
    for row in sql.texts(t"{query:q} WHERE {Template(index.condition):q}"):
        if None not in row:
            yield spellings.encode(table.key_types, row[:count]), _value_of(index, row[count:])


def index_holders(
    sql: Session, table: Table, index: UniqueIndex, values: Sequence[Encoded]
) -> Iterator[tuple[Encoded, Encoded, Encoded]]:
    """Yield the key, the row and the value of each stored row that has one of these values."""
    count, wanted = len(table.names), set(values)
    conditions = [Template(index.condition)]
    for (expression, datatype), texts in zip(index.expressions, _arrays(values), strict=True):
        conditions.append(_any_of(Template(expression), datatype, texts))
    query = t"SELECT {identifiers(table.names):q}, {_as_texts(index):q} FROM {table.sql:q}"
    for row in sql.texts(t"{query:q} WHERE ({join(') AND (', conditions):q})"):
        if (value := _value_of(index, row[count:])) in wanted:
            yield _key_of(table, row), json.dumps(row[:count]), value


def _value_of(index: UniqueIndex, texts: Texts) -> Encoded:
    return spellings.encode((datatype for _, datatype in index.expressions), texts)


def _as_texts(index: UniqueIndex) -> Template:
    return join(", ", (t"({Template(text):q})::text" for text, _ in index.expressions))


def insert(sql: Session, table: Table, rows: Sequence[Encoded]) -> None:
    """Insert rows. COPY may set an identity column."""
    if rows:
        sql.copy(table.sql, table.names, map(json.loads, rows))


def delete(sql: Session, table: Table, keys: Sequence[Encoded]) -> None:
    """Delete the rows with these keys."""
    if keys:
        sql.run(_delete(table, keys))


def write(sql: Session, table: Table, rows: Sequence[Write]) -> None:
    """Give the rows their results, with a statement for each kind of write."""
    updated, deleted, inserted = _by_kind(table, rows)
    if updated:
        sql.run(_update(table, updated))
    delete(sql, table, deleted)
    insert(sql, table, inserted)


def write_at_once(sql: Session, tables: Sequence[tuple[Table, Sequence[Write]]]) -> None:
    """Give rows of several tables their results in one statement.

    Foreign keys are checked at its end, but unique indexes after each part. So a table's deletes
    run first, and its inserts last.
    """
    statements: list[Template] = []
    for table, rows in tables:
        updated, deleted, inserted = _by_kind(table, rows)
        statements += [_delete(table, deleted)] if deleted else []
        statements += [_update(table, updated)] if updated else []
        if inserted:
            target = t"{table.sql:q} ({identifiers(table.names):q}) OVERRIDING SYSTEM VALUE"
            statements.append(t"INSERT INTO {target:q} {_whole_rows(table, inserted):q}")
    if statements:
        # As in PostgreSQL, the parts that nothing reads run from the last to the first.
        parts = (t"w{at:l} AS ({part:q})" for at, part in enumerate(reversed(statements)))
        sql.run(t"WITH {join(', ', parts):q} SELECT 1")


def _by_kind(
    table: Table, rows: Sequence[Write]
) -> tuple[dict[Encoded, Encoded], list[Encoded], list[Encoded]]:
    """Return the rows to update by key, the keys to delete, and the rows to insert."""
    updated, deleted, inserted = {}, list[Encoded](), list[Encoded]()
    for row in rows:
        if row.current and row.result and _can_update(table, row.current, row.result):
            updated[row.key] = row.result
        else:
            # A replaced row cannot cascade: `constraints` refuses foreign keys to its table.
            deleted += [row.key] if row.current else []
            inserted += [row.result] if row.result else []
    return updated, deleted, inserted


def _can_update(table: Table, old: Encoded, new: Encoded) -> bool:
    """Whether UPDATE can make one row of the other. It needs a column to assign."""
    if not table.assignable:
        return False
    fixed = [at for at, column in enumerate(table.stored) if column.is_always_identity]
    return not fixed or all(json.loads(old)[at] == json.loads(new)[at] for at in fixed)


def _update(table: Table, rows: dict[Encoded, Encoded]) -> Template:
    assignments = join(", ", (t"{name:i} = u.{name:i}" for name in table.assignable))
    same_key = join(" AND ", (t"t.{name:i} = u.{name:i}" for name in table.key))
    # The join alone would not tell the planner which shards and rows to read.
    return (
        t"UPDATE {table.sql:q} t SET {assignments:q} FROM ({_whole_rows(table, rows.values()):q}) u"
        t" WHERE {same_key:q} AND {_has_key(table, list(rows)):q}"
    )


def _delete(table: Table, keys: Sequence[Encoded]) -> Template:
    return t"DELETE FROM {table.sql:q} t WHERE {_has_key(table, keys):q}"
