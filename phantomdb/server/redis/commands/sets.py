"""Commands on sets. A member is a field with an empty value."""

from collections.abc import Sequence

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands import hashed
from phantomdb.server.redis.commands.arguments import (
    NOT_POSITIVE,
    check_fields,
    integer,
    syntax_error,
)
from phantomdb.server.redis.commands.hashed import field_of, fields_of, named
from phantomdb.server.redis.commands.table import (
    ALL_KEYS,
    GROW,
    NO_KEY,
    READ,
    TWO_KEYS,
    WRITE,
    Args,
    Table,
)
from phantomdb.server.redis.replies import Members, Reply, ReplyError
from phantomdb.server.redis.store.entry import Items
from phantomdb.server.redis.store.item_rows import Item
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("set")


async def members_of(items: Sequence[Item]) -> Args:
    """Return the members in a set's items."""
    return [name for name, _ in await named(items)]


async def _put(items: Items, fields: Sequence[bytes]) -> int:
    return sum([items.put(field, b"") async for some in Slices(fields) for field in some])


@TABLE.add("sadd", -3, GROW)
async def _sadd(db: Keyspace, args: Args) -> Reply:
    items = db.items(args[0], KeyKind.SET)
    check_fields(args[1:])
    fields = await fields_of(args[1:])
    found = await items.get_many(fields)
    missing = [field for field, old in zip(fields, found, strict=True) if old is None]
    if missing:
        db.notify("sadd", args[0])
    return await _put(items, missing)


@TABLE.add("srem", -3, WRITE)
async def _srem(db: Keyspace, args: Args) -> Reply:
    if count := await hashed.remove(db.items(args[0], KeyKind.SET), args[1:]):
        db.notify_removal("srem", args[0])
    return count


@TABLE.add("smembers", 2, READ)
async def _smembers(db: Keyspace, args: Args) -> Reply:
    return Members(await members_of(await db.items(args[0], KeyKind.SET).all()))


@TABLE.add("sismember", 3, READ)
async def _sismember(db: Keyspace, args: Args) -> Reply:
    return int(await db.items(args[0], KeyKind.SET).get(field_of(args[1])) is not None)


@TABLE.add("smismember", -3, READ)
async def _smismember(db: Keyspace, args: Args) -> Reply:
    found = await db.items(args[0], KeyKind.SET).get_many(await fields_of(args[1:]))
    return [int(value is not None) for value in found]


@TABLE.add("scard", 2, READ)
async def _scard(db: Keyspace, args: Args) -> Reply:
    return len(db.items(args[0], KeyKind.SET))


@TABLE.add("smove", 4, WRITE, TWO_KEYS)
async def _smove(db: Keyspace, args: Args) -> Reply:
    key, to_key, member = args
    if not db[key].exists:
        return 0
    source = db.items(key, KeyKind.SET)
    db.items(to_key, KeyKind.SET)
    if await source.get(field_of(member)) is None:
        return 0
    if key != to_key:
        check_fields([member])
        await _srem(db, [key, member])
        await _sadd(db, [to_key, member])
    return 1


@TABLE.add("spop", -2, WRITE)
async def _spop(db: Keyspace, args: Args) -> Reply:
    if args[2:]:
        raise syntax_error()
    count = integer(args[1], NOT_POSITIVE, least=0) if args[1:] else 1
    items = db.items(args[0], KeyKind.SET)
    members = await members_of(await hashed.sample(items, count, db.store.random))
    if await hashed.remove(items, members):
        db.notify_removal("spop", args[0])
    return Members(members) if args[1:] else next(iter(members), None)


@TABLE.add("srandmember", -2, READ)
async def _srandmember(db: Keyspace, args: Args) -> Reply:
    if args[2:]:
        raise syntax_error()
    count, _ = hashed.sample_options(args[1:] or [b"1"], None)
    items = db.items(args[0], KeyKind.SET)
    members = await members_of(await hashed.sample(items, count, db.store.random))
    return members if args[1:] else next(iter(members), None)


@TABLE.add("sscan", -3, READ)
async def _sscan(db: Keyspace, args: Args) -> Reply:
    cursor, found = await hashed.scan(db, args, KeyKind.SET)
    return [cursor, [name for name, _ in found]]


async def _combined(db: Keyspace, keys: Args, operation: str) -> list[Item]:
    """Return the items of a union, an intersection or a difference."""
    sets = [db.items(key, KeyKind.SET) for key in keys]
    if operation == "inter":
        sets.sort(key=len)
    result = dict(await sets[0].all())
    async for some in Slices(sets[1:], 1):
        if operation == "union":
            result.update(await some[0].all())
            continue
        found = await some[0].get_many(list(result))
        slices = Slices(zip(result, found, strict=True))
        keeps_found = operation == "inter"
        result = {
            field: b""
            async for pairs in slices
            for field, value in pairs
            if (value is not None) == keeps_found
        }
    return list(result.items())


@TABLE.add("sunion", -2, READ, ALL_KEYS, operation="union")
@TABLE.add("sinter", -2, READ, ALL_KEYS, operation="inter")
@TABLE.add("sdiff", -2, READ, ALL_KEYS, operation="diff")
async def _combine(db: Keyspace, args: Args, *, operation: str) -> Reply:
    return Members(await members_of(await _combined(db, args, operation)))


@TABLE.add("sunionstore", -3, GROW, ALL_KEYS, operation="union")
@TABLE.add("sinterstore", -3, GROW, ALL_KEYS, operation="inter")
@TABLE.add("sdiffstore", -3, GROW, ALL_KEYS, operation="diff")
async def _combine_and_store(db: Keyspace, args: Args, *, operation: str) -> Reply:
    result = await _combined(db, args[1:], operation)
    check_fields(await members_of(result))
    items = db.replace_with_result(args[0], KeyKind.SET, len(result), f"s{operation}store")
    return await _put(items, [field for field, _ in result])


@TABLE.add("sintercard", -3, READ, NO_KEY, counted_at=1)
async def _sintercard(db: Keyspace, args: Args) -> Reply:
    count = integer(args[0], "numkeys should be greater than 0", least=1)
    if count >= len(args):
        raise ReplyError("ERR Number of keys can't be greater than number of args")
    match [word.lower() for word in args[1 + count :]]:
        case []:
            limit = 0
        case [b"limit", text]:
            limit = integer(text, "LIMIT can't be negative", least=0)
        case _:
            raise syntax_error()
    size = len(await _combined(db, args[1 : 1 + count], "inter"))
    return min(size, limit or size)
