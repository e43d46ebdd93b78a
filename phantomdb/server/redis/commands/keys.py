"""Commands on keys of any type, and on whole databases."""

from string.templatelib import Template
from typing import cast

from phantomdb.base.budget import charge
from phantomdb.base.sql_templates import cached_text
from phantomdb.core.pacing import Slices
from phantomdb.core.sql.pool import integer_rows
from phantomdb.server.redis.commands.arguments import (
    CURSOR_BYTES,
    ScanOptions,
    cursor,
    database,
    integer,
    syntax_error,
)
from phantomdb.server.redis.commands.hashed import MATCHED_AT_ONCE, page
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
from phantomdb.server.redis.limits import INT_MAX, INT_MIN, KEYS_MAX
from phantomdb.server.redis.patterns import matcher
from phantomdb.server.redis.replies import OK, Reply, ReplyError, printable
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import HASH_BYTES, LIVE, PAGE_ROWS, KeyKind, keys_table
from phantomdb.server.redis.store.transaction import Access

TABLE = Table[Keyspace]("keyspace")
#: The row IDs and kinds of keys.
type _Listed = list[tuple[bytes, int]]
_SECOND_KEY = (2, 2, 1)
#: Redis's encodings of a small and of a large collection.
_ENCODINGS = {
    KeyKind.HASH: (b"listpack", b"hashtable"),
    KeyKind.LIST: (b"quicklist", b"quicklist"),
    KeyKind.SET: (b"hashtable", b"hashtable"),
    KeyKind.ZSET: (b"listpack", b"skiplist"),
    KeyKind.STREAM: (b"stream", b"stream"),
}
_EMBEDDED_BYTES_MAX = 44


@TABLE.add("del", -2, WRITE, ALL_KEYS)
@TABLE.add("unlink", -2, WRITE, ALL_KEYS)
async def _delete(db: Keyspace, args: Args) -> Reply:
    return sum([db.delete(key) async for keys in Slices(args) for key in keys])


@TABLE.add("exists", -2, READ, ALL_KEYS)
@TABLE.add("touch", -2, READ, ALL_KEYS)
async def _exists(db: Keyspace, args: Args) -> Reply:
    return sum(db[key].exists for key in args)


@TABLE.add("type", 2, READ)
async def _type(db: Keyspace, args: Args) -> Reply:
    return db[args[0]].kind.name.lower()


@TABLE.add("expire", -3, WRITE, command="expire")
@TABLE.add("pexpire", -3, WRITE, command="pexpire")
@TABLE.add("expireat", -3, WRITE, command="expireat")
@TABLE.add("pexpireat", -3, WRITE, command="pexpireat")
async def _expire(db: Keyspace, args: Args, *, command: str) -> Reply:
    options = _expire_options(args[2:]) if args[2:] else set()
    given_ms = integer(args[1]) * (1 if command.startswith("p") else 1_000)
    is_plain = not options and not command.endswith("at") and 0 < given_ms < INT_MAX // 2
    if is_plain and db.transaction.access is Access.OPTIMISTIC:
        return _expire_after_commit(db, args[0], given_ms)

    expires = given_ms if command.endswith("at") else db.now_ms + given_ms
    if given_ms < INT_MIN or max(given_ms, expires) > INT_MAX:
        raise ReplyError(f"ERR invalid expire time in '{command}' command")
    entry = db[args[0]]
    old = entry.expires
    holds = {
        b"nx": old is None,
        b"xx": old is not None,
        b"gt": old is not None and expires > old,
        b"lt": old is None or expires < old,
    }
    if not entry.exists or not all(holds[option] for option in options):
        return 0
    if expires <= db.now_ms:
        db.delete(args[0])
    else:
        entry.expire(expires)
        db.notify("expire", args[0])
    return 1


def _expire_after_commit(db: Keyspace, key: bytes, ttl_ms: int) -> Reply:
    if not db[key].exists:
        return 0
    db[key].expire_after_commit(ttl_ms)
    db.notify("expire", key)
    return 1


def _expire_options(words: Args) -> set[bytes]:
    for word in words:
        if word.lower() not in (b"nx", b"xx", b"gt", b"lt"):
            raise ReplyError(f"ERR Unsupported option {printable(word)}")
    options = {word.lower() for word in words}
    if b"nx" in options and len(options) > 1:
        raise ReplyError("ERR NX and XX, GT or LT options at the same time are not compatible")
    if {b"gt", b"lt"} <= options:
        raise ReplyError("ERR GT and LT options at the same time are not compatible")
    return options


@TABLE.add("ttl", 2, READ, unit_ms=1_000, is_absolute=False)
@TABLE.add("pttl", 2, READ, unit_ms=1, is_absolute=False)
@TABLE.add("expiretime", 2, READ, unit_ms=1_000, is_absolute=True)
@TABLE.add("pexpiretime", 2, READ, unit_ms=1, is_absolute=True)
async def _ttl(db: Keyspace, args: Args, *, unit_ms: int, is_absolute: bool) -> Reply:
    entry = db[args[0]]
    if entry.expires is None:
        return -1 if entry.exists else -2
    time_ms = entry.expires if is_absolute else entry.expires - db.now_ms
    return min((time_ms + unit_ms // 2) // unit_ms, INT_MAX)


@TABLE.add("persist", 2, WRITE)
async def _persist(db: Keyspace, args: Args) -> Reply:
    if db[args[0]].expires is None:
        return 0
    db[args[0]].expire(None)
    db.notify("persist", args[0])
    return 1


async def _copy_entry(db: Keyspace, key: bytes, to_db: Keyspace, to_key: bytes) -> None:
    source = db[key]
    to_db.notify("new", to_key)
    if source.kind is KeyKind.STRING:
        charge(len(source.value))
        to_db[to_key].reset(KeyKind.STRING, source.value)
    else:
        await to_db.replace(to_key, source.kind).copy_from(db.items(key, source.kind))
    if source.kind is KeyKind.STREAM:
        to_db.wake_readers(to_key)
    to_db[to_key].expire(source.expires)


async def _target(db: Keyspace, key: bytes, number: int, to_key: bytes) -> Keyspace:
    """Load the key that another is copied or moved to."""
    if (db.number, key) == (number, to_key):
        raise ReplyError("ERR source and destination objects are the same")
    bindings = db.store.bindings
    if bindings.is_bound(number, to_key) or bindings.is_followed(number, to_key):
        raise ReplyError("ERR the destination belongs to a table")
    await db.databases[number].load([to_key])
    return db.databases[number]


@TABLE.add("rename", 3, WRITE, TWO_KEYS, if_missing=False)
@TABLE.add("renamenx", 3, WRITE, TWO_KEYS, if_missing=True)
async def _rename(db: Keyspace, args: Args, *, if_missing: bool) -> Reply:
    key, to_key = args
    if not db[key].exists:
        raise ReplyError("ERR no such key")
    if if_missing and db[to_key].exists:
        return 0
    if key != to_key:
        await _copy_entry(db, key, await _target(db, key, db.number, to_key), to_key)
        db[key].reset()
        db.notify("rename_from", key)
        db.notify("rename_to", to_key)
    return 1 if if_missing else OK


@TABLE.add("copy", -3, GROW, TWO_KEYS)
async def _copy(db: Keyspace, args: Args, *, moves: bool = False) -> Reply:
    key, to_key = args[:2]
    number, replaces = db.number, False
    rest = iter(args[2:])
    for word in map(bytes.lower, rest):
        if word == b"replace":
            replaces = True
        elif word == b"db" and (text := next(rest, None)) is not None:
            number = database(text)
        else:
            raise syntax_error()
    to_db = await _target(db, key, number, to_key)
    if not db[key].exists or (to_db[to_key].exists and not replaces):
        return 0
    await _copy_entry(db, key, to_db, to_key)
    if moves:
        db[key].reset()
        db.notify("move_from", key)
    to_db.notify("move_to" if moves else "copy_to", to_key)
    return 1


@TABLE.add("move", 3, WRITE)
async def _move(db: Keyspace, args: Args) -> Reply:
    key, number = args
    return await _copy(db, [key, key, b"db", number], moves=True)


@TABLE.add("object|encoding", 3, READ, _SECOND_KEY)
async def _encoding(db: Keyspace, args: Args) -> Reply:
    entry = db[args[1]]
    if entry.kind is not KeyKind.STRING:
        return _ENCODINGS[entry.kind][entry.generation is not None] if entry.exists else None
    try:
        integer(entry.value)
    except ReplyError:
        return b"embstr" if len(entry.value) <= _EMBEDDED_BYTES_MAX else b"raw"
    return b"int"


@TABLE.add("memory|usage", -3, READ, _SECOND_KEY)
async def _usage(db: Keyspace, args: Args) -> Reply:
    match [word.lower() for word in args[2:]]:
        case [b"samples", count]:
            integer(count)
        case [_, *_]:
            raise syntax_error()
    return db[args[1]].size_bytes if db[args[1]].exists else None


@cached_text
def _select_page(number: int) -> Template:
    table = keys_table(number)
    return t"SELECT id, kind FROM {table:q} WHERE id >= $1 AND {LIVE:q} ORDER BY id LIMIT $2"


async def _read_page(db: Keyspace, start: bytes, limit: int) -> _Listed:
    await db.sync()
    return cast("_Listed", (await db.transaction.query(_select_page(db.number), start, limit)).rows)


async def _visible(db: Keyspace, rows: _Listed, options: ScanOptions) -> Args:
    """Return the keys that pass the options, without those that a table hides."""
    bindings, keys = db.store.bindings, []
    async for some in Slices(rows, MATCHED_AT_ONCE):
        for row_id, kind in some:
            key = row_id[HASH_BYTES:]
            name = KeyKind.STRING.name if kind == KeyKind.FOLLOWER else KeyKind(kind).name
            if options.type_name not in (None, name.lower().encode()) or not options.matches(key):
                continue
            if kind == KeyKind.FOLLOWER or bindings.is_followed(db.number, key):
                await db.load([key])
                if not db[key].exists:
                    continue
            if not bindings.is_bound(db.number, key):
                keys.append(key)
    return keys


@TABLE.add("scan", -2, READ, NO_KEY)
async def _scan(db: Keyspace, args: Args) -> Reply:
    start, options = cursor(args[0]), ScanOptions.parse(args[1:], has_type=True)
    following, rows = await page(
        lambda limit: _read_page(db, start, limit), lambda row: row[0][:CURSOR_BYTES], options.count
    )
    return [following, await _visible(db, rows, options)]


@TABLE.add("keys", 2, READ, NO_KEY)
async def _keys(db: Keyspace, args: Args) -> Reply:
    options, start = ScanOptions(matches=matcher(args[0])), b""
    keys: Args = []
    while True:
        rows = await _read_page(db, start, PAGE_ROWS)
        found = await _visible(db, rows, options)
        charge(sum(map(len, found)))
        keys += found
        if len(keys) > KEYS_MAX:
            raise ReplyError(f"ERR more than {KEYS_MAX} keys match; use SCAN")
        if len(rows) < PAGE_ROWS:
            return keys
        start = rows[-1][0] + b"\0"


@TABLE.add("randomkey", 1, READ, NO_KEY)
async def _randomkey(db: Keyspace, _args: Args) -> Reply:
    random = db.store.random
    for start in (random.randbytes(HASH_BYTES), b""):
        if keys := await _visible(db, await _read_page(db, start, 16), ScanOptions()):
            return keys[int(random.random() * len(keys))]
    return None


@cached_text
def _count_keys(number: int) -> Template:
    return t"SELECT count(*) FROM {keys_table(number):q} WHERE {LIVE:q}"


@TABLE.add("dbsize", 1, READ, NO_KEY)
async def _dbsize(db: Keyspace, _args: Args) -> Reply:
    await db.sync()
    return integer_rows(await db.transaction.query(_count_keys(db.number)))[0][0]


@TABLE.add("flushdb", -1, WRITE, NO_KEY, is_all=False)
@TABLE.add("flushall", -1, WRITE, NO_KEY, is_all=True)
async def _flush(db: Keyspace, args: Args, *, is_all: bool) -> Reply:
    if [word.lower() for word in args] not in ([], [b"sync"], [b"async"]):
        raise syntax_error()
    # The client's own database is included even without tables: TRUNCATE checks the role's rights.
    others = await db.store.tables.databases() if is_all else []
    for number in sorted({db.number, *others}):
        await db.databases[number].truncate()
    return OK
