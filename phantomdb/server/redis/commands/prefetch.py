"""Predicts the items that commands will read, so that a batch reads them in one round trip."""

from phantomdb.server.redis.commands.hashed import field_of
from phantomdb.server.redis.commands.lists import field_at
from phantomdb.server.redis.commands.sorted_sets.model import BY_NAME
from phantomdb.server.redis.commands.streams.model import HEADER
from phantomdb.server.redis.commands.table import Args
from phantomdb.server.redis.store.entry import Entry
from phantomdb.server.redis.store.item_rows import POINTS_MAX
from phantomdb.server.redis.store.tables import KeyKind

#: The words that name a field or member.
_NAMES = {
    **dict.fromkeys(("hset", "hmset", "hsetnx", "hincrby", "hincrbyfloat"), slice(2, None, 2)),
    **dict.fromkeys(("hget", "hmget", "hexists", "hdel"), slice(2, None)),
    **dict.fromkeys(("sadd", "srem", "sismember", "zrem", "zscore"), slice(2, None)),
    **dict.fromkeys(("zadd", "zincrby"), slice(None, 2, -2)),
}


def expected_fields(name: str, words: Args, entry: Entry, earlier: int) -> list[bytes]:
    """Return fields that a command may read after `earlier` others on its key. May be wrong."""
    if name in ("lpop", "blpop"):
        return [field_at(entry, earlier)]
    if name in ("rpop", "brpop"):
        return [field_at(entry, entry.count - 1 - earlier)]
    if entry.kind is KeyKind.STREAM:
        return [HEADER]
    return fields_named(entry, member_names(name, words))


def member_names(name: str, words: Args) -> Args:
    """Return the first of a command's words that name a field or member. May be wrong."""
    return words[_NAMES[name]][:POINTS_MAX] if name in _NAMES else []


def fields_named(entry: Entry, names: Args) -> list[bytes]:
    """Return the fields under which a hash, a set or a sorted set stores some names."""
    prefix = BY_NAME if entry.kind is KeyKind.ZSET else b""
    return [prefix + field_of(name) for name in names]
