"""Commands on strings."""

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import (
    check_string,
    checked_sum,
    integer,
    long_double,
    long_double_sum,
    syntax_error,
)
from phantomdb.server.redis.commands.table import (
    ALL_KEYS,
    GROW,
    READ,
    WRITE,
    Args,
    Table,
    wrong_arity,
)
from phantomdb.server.redis.limits import INT_MAX, INT_MIN
from phantomdb.server.redis.replies import OK, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("string")
_TIMES = (b"ex", b"px", b"exat", b"pxat")
_CONDITIONS = (b"nx", b"xx")


def parse_options(words: Args, allowed: tuple[bytes, ...]) -> dict[bytes, bytes]:
    """Parse the options of SET or GETEX. An expiry option maps to its argument."""
    options: dict[bytes, bytes] = {}
    rest = iter(words)
    for word in map(bytes.lower, rest):
        argument = next(rest, None) if word in _TIMES else b""
        if argument is None or word not in _TIMES + allowed:
            raise syntax_error()
        options[word] = argument
    for exclusive in (_CONDITIONS, (*_TIMES, b"keepttl", b"persist")):
        if sum(word in options for word in exclusive) > 1:
            raise syntax_error()
    return options


def _expiry(db: Keyspace, options: dict[bytes, bytes], name: str) -> int | None:
    """Return the time that the options give, in Unix milliseconds."""
    unit = next((word for word in _TIMES if word in options), None)
    if unit is None:
        return None
    given_ms = integer(options[unit]) * (1_000 if unit.startswith(b"e") else 1)
    expires = given_ms if unit.endswith(b"at") else db.now_ms + given_ms
    if given_ms <= 0 or max(given_ms, expires) > INT_MAX:
        raise ReplyError(f"ERR invalid expire time in '{name}' command")
    return expires


def _store(
    db: Keyspace, key: bytes, value: bytes, expires: int | None = None, *, keeps_ttl: bool = False
) -> None:
    db.notify("set", key)
    if expires is not None and not keeps_ttl:
        db.notify("expire", key)
    if expires is not None and expires <= db.now_ms:
        db[key].reset()
        db.notify("expired", key)
    else:
        charge(max(0, len(value) - len(db[key].value)))
        db[key].reset(KeyKind.STRING, value, expires)


def update(db: Keyspace, key: bytes, value: bytes) -> None:
    """Change a value, and keep everything else about its key."""
    entry = db[key]
    charge(max(0, len(value) - len(entry.value)))
    entry.kind, entry.value, entry.is_changed = KeyKind.STRING, value, True


@TABLE.add("get", 2, READ)
async def _get(db: Keyspace, args: Args) -> Reply:
    return db.string(args[0])


@TABLE.add("mget", -2, READ, ALL_KEYS)
async def _mget(db: Keyspace, args: Args) -> Reply:
    return [db[key].value if db[key].kind is KeyKind.STRING else None for key in args]


@TABLE.add("set", -3, GROW)
async def _set(db: Keyspace, args: Args) -> Reply:
    key, value = args[:2]
    options = parse_options(args[2:], (*_CONDITIONS, b"get", b"keepttl"))
    expires = db[key].expires if b"keepttl" in options else _expiry(db, options, "set")
    old = db.string(key) if b"get" in options else None
    check_string(len(value))
    if (b"nx" if db[key].exists else b"xx") in options:
        return old
    _store(db, key, value, expires, keeps_ttl=b"keepttl" in options)
    return old if b"get" in options else OK


@TABLE.add("setex", 4, GROW, unit=b"ex", command="setex")
@TABLE.add("psetex", 4, GROW, unit=b"px", command="psetex")
async def _setex(db: Keyspace, args: Args, *, unit: bytes, command: str) -> Reply:
    key, time, value = args
    expires = _expiry(db, {unit: time}, command)
    check_string(len(value))
    _store(db, key, value, expires)
    return OK


@TABLE.add("setnx", 3, GROW)
async def _setnx(db: Keyspace, args: Args) -> Reply:
    return int(await _set(db, [*args, b"nx"]) is not None)


@TABLE.add("getset", 3, GROW)
async def _getset(db: Keyspace, args: Args) -> Reply:
    return await _set(db, [*args, b"get"])


@TABLE.add("mset", -3, GROW, (1, -1, 2), if_missing=False)
@TABLE.add("msetnx", -3, GROW, (1, -1, 2), if_missing=True)
async def _mset(db: Keyspace, args: Args, *, if_missing: bool) -> Reply:
    if len(args) % 2:
        raise wrong_arity("msetnx" if if_missing else "mset")
    keys, values = args[::2], args[1::2]
    check_string(max(map(len, values)))
    if if_missing and any(db[key].exists for key in keys):
        return 0
    async for some in Slices(zip(keys, values, strict=True)):
        for key, value in some:
            _store(db, key, value)
    return 1 if if_missing else OK


@TABLE.add("getdel", 2, WRITE)
async def _getdel(db: Keyspace, args: Args) -> Reply:
    value = db.string(args[0])
    db.delete(args[0])
    return value


@TABLE.add("getex", -2, WRITE)
async def _getex(db: Keyspace, args: Args) -> Reply:
    options = parse_options(args[1:], (b"persist",))
    value, entry = db.string(args[0]), db[args[0]]
    if value is None or not options:
        return value
    expires = _expiry(db, options, "getex")
    if expires is not None and expires <= db.now_ms:
        db.delete(args[0])
    elif expires is not None or entry.expires is not None:
        entry.expire(expires)
        db.notify("persist" if expires is None else "expire", args[0])
    return value


@TABLE.add("append", 3, GROW)
async def _append(db: Keyspace, args: Args) -> Reply:
    value = (db.string(args[0]) or b"") + args[1]
    check_string(len(value))
    update(db, args[0], value)
    db.notify("append", args[0])
    return len(value)


@TABLE.add("strlen", 2, READ)
async def _strlen(db: Keyspace, args: Args) -> Reply:
    return len(db.string(args[0]) or b"")


@TABLE.add("getrange", 4, READ)
@TABLE.add("substr", 4, READ)
async def _getrange(db: Keyspace, args: Args) -> Reply:
    start, end = integer(args[1]), integer(args[2])
    value = db.string(args[0]) or b""
    if end < start < 0:
        return b""
    start, end = (max(at + len(value), 0) if at < 0 else at for at in (start, end))
    return value[start : end + 1]


@TABLE.add("setrange", 4, GROW)
async def _setrange(db: Keyspace, args: Args) -> Reply:
    key, offset, patch = args[0], integer(args[1]), args[2]
    if offset < 0:
        raise ReplyError("ERR offset is out of range")
    value = db.string(key) or b""
    if patch:
        check_string(offset + len(patch))
        value = value[:offset].ljust(offset, b"\0") + patch + value[offset + len(patch) :]
        update(db, key, value)
        db.notify("setrange", key)
    return len(value)


@TABLE.add("incr", 2, GROW, sign=1)
@TABLE.add("decr", 2, GROW, sign=-1)
@TABLE.add("incrby", 3, GROW, sign=1)
@TABLE.add("decrby", 3, GROW, sign=-1)
async def _incr(db: Keyspace, args: Args, *, sign: int) -> Reply:
    increment = integer(args[1]) if len(args) > 1 else 1
    if sign < 0 and increment == INT_MIN:
        raise ReplyError("ERR decrement would overflow")
    old = db.string(args[0])
    number = checked_sum(0 if old is None else integer(old), sign * increment)
    update(db, args[0], b"%d" % number)
    db.notify("incrby", args[0])
    return number


@TABLE.add("incrbyfloat", 3, GROW)
async def _incrbyfloat(db: Keyspace, args: Args) -> Reply:
    old = db.string(args[0])
    value = long_double_sum(long_double(b"0" if old is None else old), long_double(args[1]))
    update(db, args[0], value)
    db.notify("incrbyfloat", args[0])
    return value
