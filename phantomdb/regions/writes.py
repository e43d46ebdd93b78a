"""The statements that lock, insert, update and delete a batch of rows. Values travel as text."""

import json
from collections.abc import Sequence

from phantomdb.base.quoting import quote_identifier
from phantomdb.regions.resolution import Encoded
from phantomdb.regions.session import Session
from phantomdb.regions.tables import Table, column_list


def lock(sql: Session, table: Table, keys: Sequence[Encoded]) -> dict[Encoded, Encoded]:
    """Lock the rows that exist, and return them by key."""
    if not keys:
        return {}
    condition, parameters = _matching(table, keys)
    query = f"SELECT {column_list(table.names)} FROM {table.name} t WHERE {condition} FOR UPDATE"
    places = [table.names.index(name) for name in table.key]
    rows = sql.texts(query, *parameters)
    return {json.dumps([row[at] for at in places]): json.dumps(row) for row in rows}


def insert(sql: Session, table: Table, rows: Sequence[Encoded]) -> None:
    """Insert rows. COPY may set an identity column."""
    if rows:
        sql.copy(f"{table.name} ({column_list(table.names)})", map(json.loads, rows))


def can_update(table: Table, old: Encoded, new: Encoded) -> bool:
    """Whether `update` can make one row of the other. It needs a column to assign."""
    if not table.assignable:
        return False
    fixed = [at for at, column in enumerate(table.stored) if column.is_always_identity]
    return not fixed or all(json.loads(old)[at] == json.loads(new)[at] for at in fixed)


def update(sql: Session, table: Table, rows: Sequence[tuple[Encoded, Encoded]]) -> None:
    """Give locked rows new values. Each is a key and the new row."""
    if not rows:
        return
    # The join alone would not tell the planner which shards and rows to read.
    condition, keys = _matching(table, [key for key, _ in rows])
    values = [list(it) for it in zip(*(json.loads(row) for _, row in rows), strict=True)]
    arrays = ", ".join(f"${len(keys) + at + 1}::text[]" for at in range(len(values)))
    aliases = ", ".join(f"c{at}" for at in range(len(values)))
    new = {it.name: f"u.c{at}::{it.unbounded_type}" for at, it in enumerate(table.stored)}
    assignments = ", ".join(f"{quote_identifier(name)} = {new[name]}" for name in table.assignable)
    join = " AND ".join(f"t.{quote_identifier(name)} = {new[name]}" for name in table.key)
    sql.run(
        f"UPDATE {table.name} t SET {assignments} FROM unnest({arrays}) u({aliases})"
        f" WHERE {join} AND {condition}",
        *keys,
        *values,
    )


def delete(sql: Session, table: Table, keys: Sequence[Encoded]) -> None:
    """Delete the rows with these keys."""
    if keys:
        condition, parameters = _matching(table, keys)
        sql.run(f"DELETE FROM {table.name} t WHERE {condition}", *parameters)


def _matching(table: Table, keys: Sequence[Encoded]) -> tuple[str, list[list[str]]]:
    """Return a condition for the rows of `t` with these keys, and its parameters."""
    types = {it.name: it.type for it in table.columns}
    columns = [list(it) for it in zip(*map(json.loads, keys), strict=True)]
    names = ", ".join(f"t.{quote_identifier(name)}" for name in table.key)
    if len(table.key) == 1:
        return f"{names} = ANY($1::text[]::{types[table.key[0]]}[])", columns
    places = range(1, len(table.key) + 1)
    arrays = ", ".join(f"${at}::text[]" for at in places)
    casts = ", ".join(f"k{at}::{types[name]}" for at, name in zip(places, table.key, strict=True))
    aliases = ", ".join(f"k{at}" for at in places)
    return f"({names}) IN (SELECT {casts} FROM unnest({arrays}) k({aliases}))", columns
