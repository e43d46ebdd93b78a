"""Commands on hashes."""

from operator import add

from phantomdb.core.pacing import SLICE, Slices
from phantomdb.server.redis.commands import hashed
from phantomdb.server.redis.commands.arguments import (
    check_fields,
    check_length,
    check_values,
    checked_sum,
    integer,
    long_double,
    long_double_sum,
)
from phantomdb.server.redis.commands.hashed import field_of, fields_of, named
from phantomdb.server.redis.commands.table import GROW, READ, WRITE, Args, Table, wrong_arity
from phantomdb.server.redis.limits import KEY_BYTES_MAX
from phantomdb.server.redis.replies import OK, Pairs, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("hash")


async def _value(db: Keyspace, key: bytes, name: bytes) -> bytes | None:
    return await db.items(key, KeyKind.HASH).get(field_of(name))


@TABLE.add("hset", -4, GROW)
@TABLE.add("hmset", -4, GROW, command="hmset")
async def _hset(db: Keyspace, args: Args, *, command: str = "hset", event: str = "hset") -> Reply:
    key, names, values = args[0], args[1::2], args[2::2]
    if len(names) != len(values):
        raise wrong_arity(command)
    items = db.items(key, KeyKind.HASH)
    if len(names) <= SLICE and sum(map(len, args)) <= KEY_BYTES_MAX:  # No limit can apply.
        fields = list(map(field_of, names))
        if not items.is_inline:
            await items.get_many(fields)
        checked_sum = sum(map(items.put, fields, values, strict=True))
        db.notify(event, key)
        return checked_sum if command == "hset" else OK
    check_fields(names)
    check_values(values)
    if max(map(len, names)) > KEY_BYTES_MAX:
        check_length(
            max(map(add, map(len, names), map(len, values), strict=True))
        )  # They share a row.
    fields = await fields_of(names)
    await items.get_many(fields)
    slices = Slices(zip(fields, values, strict=True))
    is_new = [items.put(field, value) async for some in slices for field, value in some]
    db.notify(event, key)
    return sum(is_new) if command == "hset" else OK


@TABLE.add("hsetnx", 4, GROW)
async def _hsetnx(db: Keyspace, args: Args) -> Reply:
    return await _hset(db, args) if await _value(db, args[0], args[1]) is None else 0


@TABLE.add("hget", 3, READ)
async def _hget(db: Keyspace, args: Args) -> Reply:
    return await _value(db, args[0], args[1])


@TABLE.add("hmget", -3, READ)
async def _hmget(db: Keyspace, args: Args) -> Reply:
    return await db.items(args[0], KeyKind.HASH).get_many(await fields_of(args[1:]))


@TABLE.add("hexists", 3, READ)
async def _hexists(db: Keyspace, args: Args) -> Reply:
    return int(await _value(db, args[0], args[1]) is not None)


@TABLE.add("hstrlen", 3, READ)
async def _hstrlen(db: Keyspace, args: Args) -> Reply:
    return len(await _value(db, args[0], args[1]) or b"")


@TABLE.add("hlen", 2, READ)
async def _hlen(db: Keyspace, args: Args) -> Reply:
    return len(db.items(args[0], KeyKind.HASH))


@TABLE.add("hdel", -3, WRITE)
async def _hdel(db: Keyspace, args: Args) -> Reply:
    if count := await hashed.remove(db.items(args[0], KeyKind.HASH), args[1:]):
        db.notify_removal("hdel", args[0])
    return count


@TABLE.add("hgetall", 2, READ)
async def _hgetall(db: Keyspace, args: Args) -> Reply:
    return dict(await named(await db.items(args[0], KeyKind.HASH).all()))


@TABLE.add("hkeys", 2, READ, part=0)
@TABLE.add("hvals", 2, READ, part=1)
async def _hkeys(db: Keyspace, args: Args, *, part: int) -> Reply:
    return [item[part] for item in await named(await db.items(args[0], KeyKind.HASH).all())]


@TABLE.add("hincrby", 4, GROW)
async def _hincrby(db: Keyspace, args: Args) -> Reply:
    key, name, increment = args[0], args[1], integer(args[2])
    old = await _value(db, key, name)
    number = checked_sum(
        0 if old is None else integer(old, "hash value is not an integer"), increment
    )
    await _hset(db, [key, name, b"%d" % number], event="hincrby")
    return number


@TABLE.add("hincrbyfloat", 4, GROW)
async def _hincrbyfloat(db: Keyspace, args: Args) -> Reply:
    key, name, increment = args[0], args[1], long_double(args[2])
    if increment is None:
        raise ReplyError("ERR value is NaN or Infinity")
    old = await _value(db, key, name)
    number = long_double(b"0" if old is None else old, "hash value is not a float")
    value = long_double_sum(number, increment)
    await _hset(db, [key, name, value], event="hincrbyfloat")
    return value


@TABLE.add("hrandfield", -2, READ)
async def _hrandfield(db: Keyspace, args: Args) -> Reply:
    count, has_values = hashed.sample_options(args[1:] or [b"1"], b"withvalues")
    items = db.items(args[0], KeyKind.HASH)
    found = await named(await hashed.sample(items, count, db.store.random))
    if len(args) == 1:
        return found[0][0] if found else None
    return Pairs(found) if has_values else [name for name, _ in found]


@TABLE.add("hscan", -3, READ)
async def _hscan(db: Keyspace, args: Args) -> Reply:
    cursor, found = await hashed.scan(db, args, KeyKind.HASH)
    return [cursor, [part for item in found for part in item]]
