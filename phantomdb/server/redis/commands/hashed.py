"""Fields that start with a hash of their name, for cursors and random samples."""

from collections.abc import Awaitable, Callable, Sequence
from hashlib import blake2b

from phantomdb.base.world import Random
from phantomdb.core.pacing import SLICE, Slices
from phantomdb.server.redis.commands.arguments import (
    CURSOR_BYTES,
    ScanOptions,
    integer,
    syntax_error,
)
from phantomdb.server.redis.commands.arguments import cursor as parse_cursor
from phantomdb.server.redis.limits import ELEMENTS_MAX, INT_MAX, READ_BYTES_MAX
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.store.entry import END, Items
from phantomdb.server.redis.store.item_rows import Item
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

#: A sample is drawn from at least this many neighbours, which evens out the gaps between hashes.
_NEIGHBOURS = 32
#: The names that are matched against a pattern before other tasks run.
MATCHED_AT_ONCE = 64


def field_of(name: bytes) -> bytes:
    """Return the field for a member or for a hash's field."""
    return blake2b(name, digest_size=CURSOR_BYTES).digest() + name


async def fields_of(names: Sequence[bytes], prefix: bytes = b"") -> list[bytes]:
    """Return the fields for many names."""
    if len(names) <= SLICE:
        return [prefix + field_of(name) for name in names]
    return [prefix + field_of(name) async for some in Slices(names) for name in some]


async def named(items: Sequence[Item], prefix: bytes = b"") -> list[Item]:
    """Return items with their names in place of their fields."""
    at = len(prefix) + CURSOR_BYTES
    return [(field[at:], value) async for some in Slices(items) for field, value in some]


async def page[T](
    read: Callable[[int], Awaitable[list[T]]], hash_of: Callable[[T], bytes], count: int
) -> tuple[bytes, list[T]]:
    """Return the next cursor and about `count` rows. A page never ends between equal hashes."""
    while True:
        rows = await read(count + 1)
        if len(rows) <= count:
            return b"0", rows
        following = hash_of(rows[-1])
        if hash_of(rows[0]) != following:
            return b"%d" % int.from_bytes(following), [r for r in rows if hash_of(r) != following]
        count *= 2


async def scan(
    db: Keyspace, args: list[bytes], kind: KeyKind, prefix: bytes = b""
) -> tuple[bytes, list[Item]]:
    """Run HSCAN or a relative. Return the next cursor, and names with their values."""
    start = prefix + parse_cursor(args[1])
    items = db.items(args[0], kind)
    if not items:
        return b"0", []
    options = ScanOptions.parse(args[2:])
    if items.is_inline:
        cursor, found = b"0", [item for item in await items.all() if item[0].startswith(prefix)]
    else:
        cursor, found = await page(
            lambda limit: items.scan(start, prefix + END, limit=limit),
            lambda item: item[0][len(prefix) :][:CURSOR_BYTES],
            options.count,
        )
    slices = Slices(await named(found, prefix), MATCHED_AT_ONCE)
    return cursor, [item async for some in slices for item in some if options.matches(item[0])]


def sample_options(args: list[bytes], option: bytes | None) -> tuple[int, bool]:
    """Parse `count [OPTION]` of HRANDFIELD or a relative."""
    count = integer(args[0])
    if [word.lower() for word in args[1:]] not in ([], [option]):
        raise syntax_error()
    if not -ELEMENTS_MAX <= count <= INT_MAX:
        raise ReplyError("ERR value is out of range")
    return count, len(args) > 1


async def sample(items: Items, count: int, random: Random, prefix: bytes = b"") -> list[Item]:
    """Return `count` distinct random items; for a negative count, that many with repeats."""
    wanted = SLICE if items.is_inline else max(abs(count), _NEIGHBOURS)
    wanted = max(wanted, abs(count))
    start = prefix + random.randbytes(CURSOR_BYTES)
    found = await items.scan(start, prefix + END, limit=wanted)
    found += await items.scan(prefix, start, limit=wanted - len(found))
    if not found:
        return []
    if count < 0:
        if -count * sum(len(field) + len(value) for field, value in found) > READ_BYTES_MAX * len(
            found
        ):
            raise ReplyError("ERR value is out of range")
        slices = Slices(range(-count))
        return [found[int(random.random() * len(found))] async for some in slices for _ in some]
    async for some in Slices(range(min(count, len(found)))):
        for at in some:
            other = at + int(random.random() * (len(found) - at))
            found[at], found[other] = found[other], found[at]
    return found[:count]


async def remove(items: Items, names: Sequence[bytes]) -> int:
    """Remove fields by name, and return how many existed."""
    fields = await fields_of(names)
    await items.get_many(fields)
    return sum([items.remove(field) async for some in Slices(fields) for field in some])
