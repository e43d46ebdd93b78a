"""Unions, intersections and differences of sorted sets. A plain set's members have the score 1."""

import heapq
import math
import operator
from collections.abc import Callable
from dataclasses import dataclass

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import double, integer, syntax_error
from phantomdb.server.redis.commands.hashed import fields_of
from phantomdb.server.redis.commands.sets import members_of
from phantomdb.server.redis.commands.sorted_sets.model import (
    EVERYTHING,
    Scored,
    SortedSet,
    members_reply,
)
from phantomdb.server.redis.commands.sorted_sets.ranges import store
from phantomdb.server.redis.commands.table import GROW, NO_KEY, ONE_KEY, READ, Args, Table
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace, wrong_type
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("sortedset")
_AGGREGATES: dict[bytes, Callable[[float, float], float]] = {
    b"sum": operator.add,
    b"min": min,
    b"max": max,
}
_ORDER = operator.itemgetter(1, 0)


@dataclass(slots=True)
class _Operation:
    command: str
    keys: Args
    weights: list[float]
    aggregate: Callable[[float, float], float] = operator.add
    has_scores: bool = False
    limit: int = 0


def _parse(db: Keyspace, args: Args, command: str) -> _Operation:
    count = integer(args[0])
    if count < 1:
        raise ReplyError(f"ERR at least 1 input key is needed for '{command}' command")
    if count >= len(args):
        raise syntax_error()
    operation = _Operation(command, args[1 : 1 + count], [1.0] * count)
    if any(db[key].kind not in (KeyKind.NONE, KeyKind.SET, KeyKind.ZSET) for key in operation.keys):
        raise wrong_type()
    counts = command == "zintercard"
    is_weighted = not counts and not command.startswith("zdiff")
    at = 1 + count
    while at < len(args):
        option, left = args[at].lower(), len(args) - at - 1
        if option == b"weights" and is_weighted and left >= count:
            texts = args[at + 1 : at + 1 + count]
            operation.weights = [double(text, "weight value is not a float") for text in texts]
            at += count
        elif (
            option == b"aggregate" and is_weighted and left and args[at + 1].lower() in _AGGREGATES
        ):
            at += 1
            operation.aggregate = _AGGREGATES[args[at].lower()]
        elif option == b"withscores" and not counts and not command.endswith("store"):
            operation.has_scores = True
        elif option == b"limit" and counts and left:
            at += 1
            operation.limit = integer(args[at], "LIMIT can't be negative", least=0)
        else:
            raise syntax_error()
        at += 1
    return operation


def _number(score: float) -> float:
    """Map NaN to 0, as Redis does for infinity times 0 and for opposite infinities' sum."""
    return 0.0 if math.isnan(score) else score


async def _members(db: Keyspace, key: bytes) -> list[Scored]:
    if db[key].kind is KeyKind.SET:
        return [(name, 1.0) for name in await members_of(await db.items(key, KeyKind.SET).all())]
    return await SortedSet(db, key).within(EVERYTHING)


async def _among(db: Keyspace, key: bytes, names: Args) -> list[Scored]:
    """Return the `names` that are members."""
    if db[key].kind is KeyKind.SET:
        found = await db.items(key, KeyKind.SET).get_many(await fields_of(names))
        scores = [None if value is None else 1.0 for value in found]
    else:
        scores = await SortedSet(db, key).scores(names)
    return [(name, score) for name, score in zip(names, scores, strict=True) if score is not None]


def _size(db: Keyspace, key: bytes) -> int:
    return db[key].count if db[key].kind is KeyKind.SET else db[key].count // 2


async def _combined(db: Keyspace, operation: _Operation) -> list[Scored]:
    """Combine the sets. Only a union reads more of a set than the result so far has members."""
    command, result = operation.command, dict[bytes, float]()
    sources = list(zip(operation.keys, operation.weights, strict=True))
    if not command.startswith("zdiff"):
        sources.sort(key=lambda source: _size(db, source[0]))
    async for [(at, (key, weight))] in Slices(enumerate(sources), 1):
        before = result
        if at and not command.startswith("zunion") and len(before) < _size(db, key):
            members = await _among(db, key, list(before))
        else:
            members = await _members(db, key)
        if command.startswith("zinter"):
            result = {}
        async for some in Slices(members):
            for name, score in some:
                weighted = _number(score * weight)
                if at and command.startswith("zdiff"):
                    result.pop(name, None)
                elif name in before:
                    result[name] = _number(operation.aggregate(before[name], weighted))
                elif not at or command.startswith("zunion"):
                    result[name] = weighted
    return list(result.items())


@TABLE.add("zunion", -3, READ, NO_KEY, counted_at=1, command="zunion")
@TABLE.add("zinter", -3, READ, NO_KEY, counted_at=1, command="zinter")
@TABLE.add("zdiff", -3, READ, NO_KEY, counted_at=1, command="zdiff")
async def _combine(db: Keyspace, args: Args, *, command: str) -> Reply:
    operation = _parse(db, args, command)
    runs = [sorted(some, key=_ORDER) async for some in Slices(await _combined(db, operation))]
    merged = [member async for some in Slices(heapq.merge(*runs, key=_ORDER)) for member in some]
    return members_reply(merged, has_scores=operation.has_scores)


@TABLE.add("zunionstore", -4, GROW, ONE_KEY, counted_at=2, command="zunionstore")
@TABLE.add("zinterstore", -4, GROW, ONE_KEY, counted_at=2, command="zinterstore")
@TABLE.add("zdiffstore", -4, GROW, ONE_KEY, counted_at=2, command="zdiffstore")
async def _combine_and_store(db: Keyspace, args: Args, *, command: str) -> Reply:
    return await store(db, args[0], await _combined(db, _parse(db, args[1:], command)), command)


@TABLE.add("zintercard", -3, READ, NO_KEY, counted_at=1)
async def _zintercard(db: Keyspace, args: Args) -> Reply:
    operation = _parse(db, args, "zintercard")
    size = len(await _combined(db, operation))
    return min(size, operation.limit or size)
