"""Commands on single members of a sorted set, and pops."""

import math

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands import hashed
from phantomdb.server.redis.commands.arguments import (
    NOT_POSITIVE,
    check_fields,
    double,
    integer,
    multi_pop,
    syntax_error,
    timeout_s,
)
from phantomdb.server.redis.commands.sorted_sets.model import (
    BY_NAME,
    EVERYTHING,
    Scored,
    SortedSet,
    members_reply,
    score_of,
)
from phantomdb.server.redis.commands.table import GROW, NO_KEY, READ, WRITE, Args, Table
from phantomdb.server.redis.replies import NULL_ARRAY, Pairs, Reply, ReplyError, double_text
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("sortedset")
_OPTIONS = (b"nx", b"xx", b"gt", b"lt", b"ch", b"incr")


def _zadd_options(words: Args) -> tuple[set[bytes], Args]:
    """Split ZADD's options from its scores and members."""
    count = next((at for at, word in enumerate(words) if word.lower() not in _OPTIONS), len(words))
    options, rest = {word.lower() for word in words[:count]}, words[count:]
    if not rest or len(rest) % 2:
        raise syntax_error()
    if {b"nx", b"xx"} <= options:
        raise ReplyError("ERR XX and NX options at the same time are not compatible")
    if len(options & {b"nx", b"gt", b"lt"}) > 1:
        raise ReplyError("ERR GT, LT, and/or NX options at the same time are not compatible")
    if b"incr" in options and rest[2:]:
        raise ReplyError("ERR INCR option supports a single increment-element pair")
    return options, rest


def _new_score(options: set[bytes], given: float, old: float | None) -> float | None:
    """Return the score that ZADD gives a member, or `None` if an option prevents that."""
    if old is None:
        return None if b"xx" in options else given
    if b"nx" in options:
        return None
    score = given + old if b"incr" in options else given
    if math.isnan(score):
        raise ReplyError("ERR resulting score is not a number (NaN)")
    is_prevented = (b"gt" in options and score <= old) or (b"lt" in options and score >= old)
    return None if is_prevented else score


@TABLE.add("zadd", -4, GROW)
async def zadd(db: Keyspace, args: Args) -> Reply:
    """Run ZADD."""
    options, rest = _zadd_options(args[1:])
    names = rest[1::2]
    given = [double(text) async for some in Slices(rest[::2]) for text in some]
    members = SortedSet(db, args[0])
    check_fields(names)
    scores = dict(zip(names, await members.scores(names), strict=True))
    count, score = 0, None
    is_changed = False
    async for some in Slices(zip(names, given, strict=True), 256):
        for name, number in some:
            old = scores[name]
            score = _new_score(options, number, old)
            if score is not None and score != old:
                members.put(name, score, old)
                scores[name] = score
                is_changed = True
                count += old is None or b"ch" in options
    if is_changed:
        db.notify("zincr" if b"incr" in options else "zadd", args[0])
    return score if b"incr" in options else count


@TABLE.add("zincrby", 4, GROW)
async def _zincrby(db: Keyspace, args: Args) -> Reply:
    return await zadd(db, [args[0], b"incr", *args[1:]])


@TABLE.add("zrem", -3, WRITE)
async def _zrem(db: Keyspace, args: Args) -> Reply:
    members = SortedSet(db, args[0])
    scores = dict(zip(args[1:], await members.scores(args[1:]), strict=True))
    found = [(name, score) for name, score in scores.items() if score is not None]
    await members.remove(found)
    if found:
        db.notify_removal("zrem", args[0])
    return len(found)


@TABLE.add("zscore", 3, READ)
async def _zscore(db: Keyspace, args: Args) -> Reply:
    [score] = await SortedSet(db, args[0]).scores(args[1:])
    return score


@TABLE.add("zmscore", -3, READ)
async def _zmscore(db: Keyspace, args: Args) -> Reply:
    return await SortedSet(db, args[0]).scores(args[1:])


@TABLE.add("zcard", 2, READ)
async def _zcard(db: Keyspace, args: Args) -> Reply:
    return len(SortedSet(db, args[0]))


@TABLE.add("zrank", 3, READ, reverse=False)
@TABLE.add("zrevrank", 3, READ, reverse=True)
async def _zrank(db: Keyspace, args: Args, *, reverse: bool) -> Reply:
    return await SortedSet(db, args[0]).rank(args[1], reverse=reverse)


async def _pop(db: Keyspace, key: bytes, count: int, *, reverse: bool) -> list[Scored]:
    members = SortedSet(db, key)
    popped = await members.within(EVERYTHING, reverse=reverse, limit=count)
    await members.remove(popped)
    if popped:
        db.notify_removal("zpopmax" if reverse else "zpopmin", key)
    return popped


@TABLE.add("zpopmin", -2, WRITE, reverse=False)
@TABLE.add("zpopmax", -2, WRITE, reverse=True)
async def _zpop(db: Keyspace, args: Args, *, reverse: bool) -> Reply:
    if args[2:]:
        raise syntax_error()
    count = integer(args[1], NOT_POSITIVE, least=0) if args[1:] else 1
    popped = await _pop(db, args[0], count, reverse=reverse)
    return Pairs(popped) if args[1:] else next(iter(popped), ())


@TABLE.add("bzpopmin", -3, f"{WRITE} blocking", (1, -2, 1), reverse=False)
@TABLE.add("bzpopmax", -3, f"{WRITE} blocking", (1, -2, 1), reverse=True)
async def _blocking_zpop(db: Keyspace, args: Args, *, reverse: bool) -> Reply:
    timeout_s(args[-1])
    for key in args[:-1]:
        if SortedSet(db, key):
            [(name, score)] = await _pop(db, key, 1, reverse=reverse)
            return [key, name, score]
    return NULL_ARRAY


@TABLE.add("zmpop", -4, WRITE, NO_KEY, counted_at=1, blocks=False)
@TABLE.add("bzmpop", -5, f"{WRITE} blocking", NO_KEY, counted_at=2, blocks=True)
async def _zmpop(db: Keyspace, args: Args, *, blocks: bool) -> Reply:
    keys, end, count = multi_pop(args[blocks:], (b"min", b"max"))
    if blocks:
        timeout_s(args[0])
    for key in keys:
        if SortedSet(db, key):
            return [key, await _pop(db, key, count, reverse=end == b"max")]
    return NULL_ARRAY


@TABLE.add("zrandmember", -2, READ)
async def _zrandmember(db: Keyspace, args: Args) -> Reply:
    count, has_scores = hashed.sample_options(args[1:] or [b"1"], b"withscores")
    items = db.items(args[0], KeyKind.ZSET)
    found = await hashed.named(await hashed.sample(items, count, db.store.random, BY_NAME), BY_NAME)
    if len(args) == 1:
        return found[0][0] if found else None
    members = [(name, score_of(value)) async for some in Slices(found) for name, value in some]
    return members_reply(members, has_scores=has_scores)


@TABLE.add("zscan", -3, READ)
async def _zscan(db: Keyspace, args: Args) -> Reply:
    cursor, found = await hashed.scan(db, args, KeyKind.ZSET, BY_NAME)
    return [
        cursor,
        [part for name, value in found for part in (name, double_text(score_of(value)))],
    ]
