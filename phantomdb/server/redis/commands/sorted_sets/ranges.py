"""Commands on ranges of a sorted set: by rank, by score, or by name."""

from dataclasses import dataclass

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import (
    check_fields,
    double,
    index_range,
    integer,
    syntax_error,
)
from phantomdb.server.redis.commands.sorted_sets.model import (
    EVERYTHING,
    Scored,
    SortedSet,
    Span,
    members_reply,
    score_field,
)
from phantomdb.server.redis.commands.table import GROW, READ, TWO_KEYS, WRITE, Args, Table
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("sortedset")
_RANK, _SCORE, _NAME = b"byrank", b"byscore", b"bylex"


@dataclass(slots=True)
class _Query:
    """The options of ZRANGE. `None` means that the command's words may still choose."""

    by: bytes | None
    reverse: bool | None
    has_scores: bool = False
    offset: int = 0
    limit: int = -1

    def parse(self, words: Args, *, allows_scores: bool) -> None:
        rest = iter(enumerate(words))
        for at, word in rest:
            option = word.lower()
            if option == b"withscores" and allows_scores:
                self.has_scores = True
            elif option == b"limit" and at + 2 < len(words):
                self.offset, self.limit = integer(next(rest)[1]), integer(next(rest)[1])
            elif option == b"rev" and self.reverse is None:
                self.reverse = True
            elif option in (_SCORE, _NAME) and self.by is None:
                self.by = option
            else:
                raise syntax_error()
        if self.limit != -1 and self.by in (None, _RANK):
            raise ReplyError(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or "
                "BYLEX"
            )
        if self.has_scores and self.by == _NAME:
            raise ReplyError("ERR syntax error, WITHSCORES not supported in combination with BYLEX")

    async def run(self, db: Keyspace, key: bytes, first: bytes, last: bytes) -> list[Scored]:
        reverse = bool(self.reverse)
        if self.by in (None, _RANK):
            start, stop = integer(first), integer(last)
            members = SortedSet(db, key)
            return await members.at(index_range(start, stop, len(members)), reverse=reverse)
        low, high = (last, first) if reverse else (first, last)
        span = await _span(db, key, self.by, low, high)
        limit = None if self.limit < 0 else self.limit
        if self.offset < 0:
            return []
        return await SortedSet(db, key).within(
            span, reverse=reverse, offset=self.offset, limit=limit
        )


async def _span(db: Keyspace, key: bytes, by: bytes | None, low: bytes, high: bytes) -> Span:
    if by == _SCORE:
        span = _score_bound(low, is_upper=False), _score_bound(high, is_upper=True)
        SortedSet(db, key)
        return span
    if not all(bound in (b"-", b"+") or bound.startswith((b"(", b"[")) for bound in (low, high)):
        raise ReplyError("ERR min or max not valid string range item")
    members = SortedSet(db, key)
    return await _name_bound(members, low, after=b"("), await _name_bound(members, high, after=b"[")


def _score_bound(text: bytes, *, is_upper: bool) -> bytes:
    number = text.removeprefix(b"(")
    score = double(number.lstrip() if number else b"0", "min or max is not a float")
    return score_field(score, after=text.startswith(b"(") != is_upper)


async def _name_bound(members: SortedSet, text: bytes, *, after: bytes) -> bytes:
    if text in (b"-", b"+"):
        return EVERYTHING[text == b"+"]
    return await members.bound_of_name(text[1:] + (b"\0" if text.startswith(after) else b""))


async def store(db: Keyspace, key: bytes, members: list[Scored], event: str) -> int:
    """Replace a key with a sorted set, and return its size."""
    check_fields([name for name, _ in members])
    db.replace_with_result(key, KeyKind.ZSET, len(members), event)
    stored = SortedSet(db, key)
    async for some in Slices(members, 256):
        for name, score in some:
            stored.put(name, score)
    return len(stored)


@TABLE.add("zrange", -4, READ, by=None, reverse=None)
@TABLE.add("zrevrange", -4, READ, by=_RANK, reverse=True)
@TABLE.add("zrangebyscore", -4, READ, by=_SCORE, reverse=False)
@TABLE.add("zrevrangebyscore", -4, READ, by=_SCORE, reverse=True)
@TABLE.add("zrangebylex", -4, READ, by=_NAME, reverse=False)
@TABLE.add("zrevrangebylex", -4, READ, by=_NAME, reverse=True)
async def _zrange(db: Keyspace, args: Args, *, by: bytes | None, reverse: bool | None) -> Reply:
    query = _Query(by, reverse)
    query.parse(args[3:], allows_scores=True)
    return members_reply(await query.run(db, *args[:3]), has_scores=query.has_scores)


@TABLE.add("zrangestore", -5, GROW, TWO_KEYS)
async def _zrangestore(db: Keyspace, args: Args) -> Reply:
    query = _Query(None, None)
    query.parse(args[4:], allows_scores=False)
    return await store(db, args[0], await query.run(db, *args[1:4]), "zrangestore")


@TABLE.add("zcount", 4, READ, by=_SCORE)
@TABLE.add("zlexcount", 4, READ, by=_NAME)
async def _zcount(db: Keyspace, args: Args, *, by: bytes) -> Reply:
    span = await _span(db, args[0], by, args[1], args[2])
    return await SortedSet(db, args[0]).items.count(*span)


@TABLE.add("zremrangebyrank", 4, WRITE, by=_RANK)
@TABLE.add("zremrangebyscore", 4, WRITE, by=_SCORE)
@TABLE.add("zremrangebylex", 4, WRITE, by=_NAME)
async def _zremrange(db: Keyspace, args: Args, *, by: bytes) -> Reply:
    found = await _Query(by, reverse=False).run(db, *args)
    await SortedSet(db, args[0]).remove(found)
    if found:
        db.notify_removal(f"zremrange{by.decode()}", args[0])
    return len(found)
