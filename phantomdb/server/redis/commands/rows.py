"""Commands on bound keys: `user:7` is the row with primary key 7 of the table bound to `user:`.

As a string, the row is a JSON object. As a hash, it has a field for each column that is not NULL.
Statements run as the client's role, so SQL's rights and constraints apply. Values travel as text
parameters, which SQL parses as their column's type.
"""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from string.templatelib import Template
from typing import cast

from phantomdb.base.budget import charge
from phantomdb.base.errors import PhantomError
from phantomdb.base.sql_templates import cached_text, identifiers, join, placeholders
from phantomdb.core.resp import Binding
from phantomdb.server.redis.commands.arguments import check_values, integer
from phantomdb.server.redis.commands.strings import parse_options
from phantomdb.server.redis.commands.table import Args, wrong_arity
from phantomdb.server.redis.replies import OK, Reply, ReplyError, from_sql, printable
from phantomdb.server.redis.store.bindings import (
    INVALID_DATA,
    as_text,
    from_row,
    select_json,
    table_of,
)
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.transaction import Access, Restart, is_own_fault

type _Json = str | bool | list[_Json] | dict[str, _Json] | None
type _Texts = list[str | None]

_JSON_TYPES = ("json", "jsonb")


class _Number(str):
    """A JSON number, kept as text so that no digit is lost."""

    __slots__ = ()


# In these statements `$1` is the primary key, and the values of `columns` follow it.


@cached_text
def _select_texts(binding: Binding) -> Template:
    texts = join(", ", (t"{name:i}::text" for name, _ in binding.columns))
    return t"SELECT {texts:q} {from_row(binding):q}"


@cached_text
def _test_json_nulls(binding: Binding, *columns: str) -> Template:
    tests = join(", ", (t"({name:i}::jsonb = 'null')::text" for name in columns))
    return t"SELECT {tests:q} {from_row(binding):q} FOR UPDATE"


@cached_text
def _update_row(binding: Binding, *columns: str) -> Template:
    if not columns:
        return t"SELECT 1 {from_row(binding):q}"
    where = t"WHERE {binding.key_column:i} = $1"
    return t"UPDATE {table_of(binding):q} SET {_assignments(columns):q} {where:q} RETURNING 1"


@cached_text
def _insert_row(binding: Binding, *columns: str, updates: bool) -> Template:
    action = t"UPDATE SET {_assignments(columns):q}" if updates and columns else t"NOTHING"
    return (
        t"INSERT INTO {table_of(binding):q} ({identifiers([binding.key_column, *columns]):q}) "
        t"VALUES ({placeholders(1, 1 + len(columns)):q}) "
        t"ON CONFLICT ({binding.key_column:i}) DO {action:q} RETURNING 1"
    )


@cached_text
def _add_to_column(binding: Binding, column: str) -> Template:
    return (
        t"UPDATE {table_of(binding):q} SET {column:i} = coalesce({column:i}, 0) + $2::int8 "
        t"WHERE {binding.key_column:i} = $1 RETURNING {column:i}::text"
    )


@cached_text
def _delete_row(binding: Binding) -> Template:
    return t"DELETE {from_row(binding):q} RETURNING 1"


def _assignments(columns: Sequence[str]) -> Template:
    return join(", ", (t"{name:i} = ${number:l}" for number, name in enumerate(columns, 2)))


class Row:
    """The row that a bound key names."""

    def __init__(self, db: Keyspace, key: bytes) -> None:
        self._db = db
        self._transaction = db.transaction
        self._binding, self._key = db.store.bindings.row_of(key)
        self._types = dict(self._binding.columns)

    async def as_json(self) -> bytes | None:
        """Return the row, if it exists."""
        row = await self._read(select_json(self._binding))
        return row[0].encode() if row and row[0] else None

    async def as_hash(self) -> dict[bytes, bytes]:
        """Return the columns that are not NULL."""
        row = await self._read(_select_texts(self._binding))
        found = zip(self._types, row, strict=False)
        return {name.encode(): text.encode() for name, text in found if text is not None}

    async def store(
        self, values: Mapping[str, str | None], *, updates: bool, inserts: bool
    ) -> bool:
        """Set columns, and return whether a row was written. Other columns are left alone."""
        values = dict(values)
        if self._key is None or values.pop(self._binding.key_column, self._key) != self._key:
            raise ReplyError(f'ERR column "{self._binding.key_column}" must match the key')
        # An upsert alone would need every NOT NULL column, even for an existing row.
        if updates and await self._write(_update_row(self._binding, *values), *values.values()):
            return True
        if not inserts:
            return False
        insert = _insert_row(self._binding, *values, updates=updates)
        return bool(await self._write(insert, *values.values())) or updates

    async def add(self, column: str, increment: int) -> int:
        """Add to an integer column, in which NULL counts as 0. Inserts a missing row."""
        if column == self._binding.key_column:
            raise ReplyError(f'ERR column "{column}" must match the key')
        if self._types[column] not in ("smallint", "integer", "bigint", "int2", "int4", "int8"):
            raise ReplyError("ERR hash value is not an integer")
        text = _add_to_column(self._binding, column)
        while not (row := await self._write(text, str(increment))):
            if await self.store({column: str(increment)}, updates=False, inserts=True):
                return increment
        return int(row[0] or 0)

    async def delete(self) -> bool:
        """Delete the row, and return whether it existed."""
        return bool(await self._if_valid_key(self._write, _delete_row(self._binding)))

    def column(self, name: bytes | str) -> str:
        """Return a column's name. Raises an error if the table has no such column."""
        text = name if isinstance(name, str) else as_text(name)
        if text is None or text not in self._types:
            given = printable(name.encode(errors="replace") if isinstance(name, str) else name)
            raise ReplyError(f'ERR column "{given}" of table "{self._binding.name}" does not exist')
        return text

    async def with_json_nulls(self, values: dict[str, str | None]) -> dict[str, str | None]:
        """Keep JSON's null in the columns that hold it. A row's JSON shows it like SQL's NULL."""
        nulls = [
            name for name in values if values[name] is None and self._types[name] in _JSON_TYPES
        ]
        if not nulls:
            return values
        text = _test_json_nulls(self._binding, *nulls)
        found = zip(nulls, await self._if_valid_key(self._query, text), strict=False)
        return values | {name: "null" for name, is_null in found if is_null == "true"}

    def parse(self, value: bytes) -> dict[str, str | None]:
        """Return the columns of a JSON object, each in the text form of its type."""
        check_values([value])
        try:
            parsed = json.loads(value.decode(), parse_int=_Number, parse_float=_Number)
            if isinstance(parsed, dict):
                texts = {
                    name: _sql_text(parsed[name], self._types[self.column(name)]) for name in parsed
                }
                "".join(filter(None, texts.values())).encode()  # Refuses lone surrogates.
                return texts
        except ValueError, RecursionError:
            pass
        raise ReplyError(f'ERR a row of table "{self._binding.name}" must be a JSON object')

    async def _read(self, text: str) -> _Texts:
        if self._transaction.access is Access.WRITE:
            # Rows of tables are not locked, so the commit must check what was read.
            raise Restart(Access.SERIALIZABLE)
        return await self._if_valid_key(self._query, text)

    async def _write(self, text: str, *values: str | None) -> _Texts:
        row = await self._query(text, *values)
        self._transaction.has_changes = True
        if row and self._binding.follow_prefix:
            # The row has no new version before the commit, so later commands would see the key.
            follower = f"{self._binding.follow_prefix}{self._key}".encode()
            self._db.hide(follower)
        return row

    async def _query(self, text: str, *values: str | None) -> _Texts:
        result = await self._transaction.query(text, self._key, *values)
        row = cast("_Texts", result.rows[0]) if result.rows else []
        charge(sum(len(text) for text in row if isinstance(text, str)))
        return row

    async def _if_valid_key(self, run: Callable[[str], Awaitable[_Texts]], text: str) -> _Texts:
        """Run a statement by key. No row has a key that its column cannot hold."""
        try:
            async with self._transaction.savepoint():
                return await run(text)
        except PhantomError as error:
            if error.sqlstate.startswith(INVALID_DATA):
                return []
            raise


def _sql_text(value: _Json, type_name: str) -> str | None:
    if value is None:
        return None
    if isinstance(value, list) and type_name.endswith("[]"):
        return _array_text(value, type_name.removesuffix("[]"))
    if isinstance(value, str) and type_name not in _JSON_TYPES:
        return str(value)
    return _json_text(value)


def _array_text(values: Sequence[_Json], element_type: str) -> str:
    elements = []
    for value in values:
        if isinstance(value, list) and element_type not in _JSON_TYPES:
            elements.append(_array_text(value, element_type))
        elif (text := _sql_text(value, element_type)) is None:
            elements.append("NULL")
        else:
            elements.append('"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"')
    return "{" + ",".join(elements) + "}"


def _json_text(value: _Json) -> str:
    match value:
        case _Number():
            return str(value)
        case list():
            return "[" + ",".join(map(_json_text, value)) + "]"
        case dict():
            return "{" + ",".join(f"{_json_text(k)}:{_json_text(value[k])}" for k in value) + "}"
        case _:
            return json.dumps(value, ensure_ascii=False)


async def _read_hash(row: Row, name: str, args: Args) -> Reply:
    values = await row.as_hash()
    match name:
        case "hget":
            return values.get(args[0])
        case "hmget":
            return [values.get(field) for field in args]
        case "hexists":
            return int(args[0] in values)
        case "hlen":
            return len(values)
        case "hkeys":
            return list(values)
        case "hvals":
            return list(values.values())
        case _:
            return values


async def _read_string(row: Row, name: str, _args: Args) -> Reply:
    value = await row.as_json()
    match name:
        case "exists" | "touch":
            return int(value is not None)
        case "strlen":
            return len(value or b"")
        case "type":
            return "string" if value else "none"
        case "ttl" | "pttl":
            return -1 if value else -2  # Redis's codes for a key without expiry, and for no key.
        case _:
            return value


async def _set(row: Row, name: str, args: Args) -> Reply:
    options = parse_options(args[1:], (b"nx", b"xx", b"get", b"keepttl"))
    if options.keys() - {b"nx", b"xx", b"get", b"keepttl"}:
        raise ReplyError("ERR a key that is bound to a table cannot expire")
    old = await row.as_json() if b"get" in options else None
    is_written = await row.store(
        await row.with_json_nulls(row.parse(args[0])),
        updates=b"nx" not in options and name != "setnx",
        inserts=b"xx" not in options,
    )
    if name == "setnx":
        return int(is_written)
    return OK if is_written and b"get" not in options else old


async def _delete(row: Row, _name: str, _args: Args) -> Reply:
    return int(await row.delete())


async def _hset(row: Row, name: str, args: Args) -> Reply:
    if len(args) % 2:
        raise wrong_arity(name)
    check_values(args)
    values = dict(zip(map(row.column, args[::2]), map(as_text, args[1::2]), strict=True))
    if None in values.values():
        raise ReplyError("ERR a column's value must be UTF-8 text")
    old = await row.as_hash() if name == "hset" else {}
    await row.store(values, updates=True, inserts=True)
    return sum(column.encode() not in old for column in values) if name == "hset" else OK


async def _hdel(row: Row, _name: str, args: Args) -> Reply:
    old = await row.as_hash()
    values = dict.fromkeys(row.column(field) for field in args if field in old)
    if values:
        await row.store(values, updates=True, inserts=False)
    return len(values)


async def _hincrby(row: Row, _name: str, args: Args) -> Reply:
    return await row.add(row.column(args[0]), integer(args[1]))


type _Handler = Callable[[Row, str, Args], Awaitable[Reply]]
_HANDLERS: dict[str, _Handler] = {
    **dict.fromkeys(
        ("get", "mget", "exists", "touch", "strlen", "type", "ttl", "pttl"), _read_string
    ),
    **dict.fromkeys(("hget", "hmget", "hexists", "hlen", "hkeys", "hvals", "hgetall"), _read_hash),
    **dict.fromkeys(("set", "setnx", "mset"), _set),
    **dict.fromkeys(("del", "unlink"), _delete),
    **dict.fromkeys(("hset", "hmset"), _hset),
    "hdel": _hdel,
    "hincrby": _hincrby,
}


async def run(db: Keyspace, name: str, calls: Sequence[Args]) -> list[Reply]:
    """Run a command for each of `calls`, which start with a bound key: for all, or for none."""
    if name not in _HANDLERS:
        raise ReplyError(f"ERR '{name}' is not supported on a key that is bound to a table")
    if len(calls) > 1 and db.transaction.access is Access.READ:
        raise Restart(Access.SNAPSHOT)
    try:
        async with db.transaction.savepoint():
            return [await _HANDLERS[name](Row(db, key), name, args) for key, *args in calls]
    except PhantomError as error:
        if is_own_fault(error):
            raise from_sql(error, name) from error
        raise
