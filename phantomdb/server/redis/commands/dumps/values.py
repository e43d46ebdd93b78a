"""DUMP and RESTORE. DUMP writes each type's plain encoding; RESTORE also reads the compact ones."""

import struct
from collections.abc import Callable, Iterator

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import (
    check_fields,
    check_length,
    check_string,
    check_values,
    double,
    integer,
    syntax_error,
)
from phantomdb.server.redis.commands.dumps import packed
from phantomdb.server.redis.commands.dumps.payload import Body, bad_format, length, sealed, string
from phantomdb.server.redis.commands.dumps.streams import DumpedStream, dump_stream
from phantomdb.server.redis.commands.hashed import field_of, named
from phantomdb.server.redis.commands.lists import Elements
from phantomdb.server.redis.commands.sorted_sets.model import EVERYTHING, SortedSet
from phantomdb.server.redis.commands.streams.model import Stream
from phantomdb.server.redis.commands.strings import update
from phantomdb.server.redis.commands.table import GROW, READ, Args, Table
from phantomdb.server.redis.limits import INT_MAX, KEY_BYTES_MAX
from phantomdb.server.redis.replies import OK, Reply, ReplyError, double_text
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("keyspace")
#: The first byte of a body that DUMP writes.
_TYPES = {
    KeyKind.STRING: 0,
    KeyKind.LIST: 1,
    KeyKind.SET: 2,
    KeyKind.HASH: 4,
    KeyKind.ZSET: 5,
    KeyKind.STREAM: 19,
}
_PLAIN = {number: kind for kind, number in _TYPES.items()}
#: The types whose body is one compact list.
_COMPACT: dict[int, tuple[KeyKind, Callable[[bytes], Iterator[bytes]]]] = {
    10: (KeyKind.LIST, packed.read_ziplist),
    11: (KeyKind.SET, packed.read_intset),
    12: (KeyKind.ZSET, packed.read_ziplist),
    13: (KeyKind.HASH, packed.read_ziplist),
    16: (KeyKind.HASH, packed.read_listpack),
    17: (KeyKind.ZSET, packed.read_listpack),
}
_LIST_OF_ZIPLISTS, _OLD_STREAM, _LIST_OF_LISTPACKS = 14, 15, 18
_PLAIN_NODE = 1
_SCORE = struct.Struct("<d")
_FREQUENCY_MAX = 255


async def _elements(db: Keyspace, key: bytes) -> list[bytes]:
    """Return the encoding of each element of a collection."""
    kind = db[key].kind
    if kind is KeyKind.LIST:
        values = await Elements(db, key).read(range(db[key].count))
        return [string(value) async for some in Slices(values) for value in some]
    if kind is KeyKind.ZSET:
        members = Slices(await SortedSet(db, key).within(EVERYTHING))
        return [string(name) + _SCORE.pack(score) async for some in members for name, score in some]
    items = Slices(await named(await db.items(key, kind).all()))
    if kind is KeyKind.SET:
        return [string(name) async for some in items for name, _ in some]
    return [string(name) + string(value) async for some in items for name, value in some]


@TABLE.add("dump", 2, READ)
async def _dump(db: Keyspace, args: Args) -> Reply:
    entry = db[args[0]]
    match entry.kind:
        case KeyKind.NONE:
            return None
        case KeyKind.STRING:
            body = string(entry.value)
        case KeyKind.STREAM:
            body = await dump_stream(await Stream.open(db, entry.key))
        case _:
            elements = await _elements(db, entry.key)
            body = length(len(elements)) + b"".join(elements)
    return await sealed(bytes([_TYPES[entry.kind]]) + body)


async def _read_words(body: Body, number: int) -> tuple[KeyKind, Args]:
    """Return a value's strings. A field is followed by its value, and a member by its score."""
    if number in _COMPACT:
        kind, read = _COMPACT[number]
        return kind, await packed.collected(read(await body.string()))
    if number in (_LIST_OF_ZIPLISTS, _LIST_OF_LISTPACKS):
        return KeyKind.LIST, await _read_nodes(body, has_listpacks=number == _LIST_OF_LISTPACKS)
    if number not in _PLAIN:
        raise bad_format()
    kind, words = _PLAIN[number], []
    for _ in range(1 if kind is KeyKind.STRING else body.length()):
        words.append(await body.string())
        if kind is KeyKind.HASH:
            words.append(await body.string())
        elif kind is KeyKind.ZSET:
            words.append(double_text(*_SCORE.unpack(body.take(_SCORE.size))))
    return kind, words


async def _read_nodes(body: Body, *, has_listpacks: bool) -> Args:
    read = packed.read_listpack if has_listpacks else packed.read_ziplist
    words = []
    for _ in range(body.length()):
        if has_listpacks and body.length() == _PLAIN_NODE:
            words.append(await body.string())
        else:
            words += await packed.collected(read(await body.string()))
    return words


async def _check_words(kind: KeyKind, words: Args) -> None:
    """Refuse a value that `_store_words` could not store."""
    width = 2 if kind in (KeyKind.HASH, KeyKind.ZSET) else 1
    if not words or len(words) % width:
        raise bad_format()
    if kind is KeyKind.STRING:
        check_string(len(words[0]))
        return
    check_values(words)
    if kind is KeyKind.LIST:
        return
    names = words[::width]
    if len(set(names)) < len(names):
        raise bad_format()
    check_fields(names)
    async for some in Slices(zip(names, words[width - 1 :: width], strict=True)):
        for name, value in some:
            if kind is KeyKind.ZSET:
                double(value, "Bad data format")
            elif kind is KeyKind.HASH and len(name) > KEY_BYTES_MAX:
                check_length(len(name) + len(value))  # They share a row.


async def _store_words(db: Keyspace, key: bytes, kind: KeyKind, words: Args) -> None:
    if kind is KeyKind.STRING:
        update(db, key, words[0])
    elif kind is KeyKind.LIST:
        await Elements(db, key).push(words, left=False)
    elif kind is KeyKind.ZSET:
        members = SortedSet(db, key)
        async for some in Slices(range(0, len(words), 2), 256):
            for at in some:
                members.put(words[at], float(words[at + 1]))
    else:
        items = db.items(key, kind)
        async for some in Slices(range(0, len(words), 1 if kind is KeyKind.SET else 2)):
            for at in some:
                items.put(field_of(words[at]), b"" if kind is KeyKind.SET else words[at + 1])


def _options(words: Args) -> set[bytes]:
    """Parse the options. IDLETIME and FREQ are hints for eviction, which are only checked."""
    options: set[bytes] = set()
    rest = iter(words)
    for word in map(bytes.lower, rest):
        options.add(word)
        if word in (b"replace", b"absttl"):
            continue
        text = next(rest, None)
        if text is None or word not in (b"idletime", b"freq") or {b"idletime", b"freq"} <= options:
            raise syntax_error()
        if word == b"idletime" and integer(text) < 0:
            raise ReplyError("ERR Invalid IDLETIME value, must be >= 0")
        if word == b"freq" and not 0 <= integer(text) <= _FREQUENCY_MAX:
            raise ReplyError("ERR Invalid FREQ value, must be >= 0 and <= 255")
    return options


def _expiry(db: Keyspace, text: bytes, *, is_absolute: bool) -> int | None:
    if (given_ms := integer(text)) < 0:
        raise ReplyError("ERR Invalid TTL value, must be >= 0")
    expires = given_ms if is_absolute else db.now_ms + given_ms
    return min(expires, INT_MAX) if given_ms else None


@TABLE.add("restore", -4, GROW)
async def _restore(db: Keyspace, args: Args) -> Reply:
    key, options = args[0], _options(args[3:])
    entry = db[key]
    if db.store.bindings.is_followed(db.number, key):
        raise ReplyError("ERR the destination belongs to a table")
    if entry.exists and b"replace" not in options:
        raise ReplyError("BUSYKEY Target key name already exists.")
    expires = _expiry(db, args[1], is_absolute=b"absttl" in options)

    # Decode and check the whole value, before anything changes.
    body = await Body.of(args[2])
    stream = None
    if (number := body.number()) in (_OLD_STREAM, _TYPES[KeyKind.STREAM]):
        stream = await DumpedStream.decode(body, has_totals=number != _OLD_STREAM)
    else:
        kind, words = await _read_words(body, number)
        await _check_words(kind, words)

    if expires is not None and expires <= db.now_ms:
        db.delete(key)
        return OK
    if stream or entry.kind is KeyKind.STREAM:
        db.wake_readers(key)
    entry.reset()
    await (stream.store(Stream(db, key)) if stream else _store_words(db, key, kind, words))
    entry.expire(expires)
    db.notify("new", key)
    db.notify("restore", key)
    return OK
