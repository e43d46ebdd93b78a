"""A sorted set in a collection's items.

Each member has two items: one under its name, which holds the score, and one under the score and
the name, which gives the order. `store/ranks.py` counts the items of the order.
"""

import struct
from collections.abc import Iterable, Sequence

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.hashed import field_of, fields_of
from phantomdb.server.redis.replies import Pairs, Reply
from phantomdb.server.redis.store.entry import END
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.ranks import ORDER
from phantomdb.server.redis.store.tables import KeyKind

type Scored = tuple[bytes, float]
#: Fields of the order: the first, and the one after the last.
type Span = tuple[bytes, bytes]

BY_NAME, _BY_SCORE = b"m", ORDER
EVERYTHING: Span = (_BY_SCORE, _BY_SCORE + END)

_DOUBLE = struct.Struct(">d")
_SIGN, _ALL_BITS = 1 << 63, (1 << 64) - 1
_NAME_AT = 1 + _DOUBLE.size


def score_field(score: float, *, after: bool = False) -> bytes:
    """Return the field before all members with a score, or after them. Fields sort like scores."""
    bits = int.from_bytes(_DOUBLE.pack(score + 0.0))  # The sum turns -0 into 0.
    return _BY_SCORE + ((bits ^ (_ALL_BITS if bits & _SIGN else _SIGN)) + after).to_bytes(8)


def score_of(field: bytes) -> float:
    """Return the score in a field of the order, or in the value of a name's item."""
    bits = int.from_bytes(field[1:_NAME_AT])
    return float(_DOUBLE.unpack((bits ^ (_SIGN if bits & _SIGN else _ALL_BITS)).to_bytes(8))[0])


def members_reply(members: Sequence[Scored], *, has_scores: bool) -> Reply:
    """Return the reply for members."""
    return Pairs(members) if has_scores else [name for name, _ in members]


class SortedSet:
    """One sorted set."""

    def __init__(self, db: Keyspace, key: bytes) -> None:
        self.items = db.items(key, KeyKind.ZSET)

    def __len__(self) -> int:
        return len(self.items) // 2

    async def scores(self, names: Sequence[bytes]) -> list[float | None]:
        """Return the scores of members."""
        found = await self.items.get_many(await fields_of(names, BY_NAME))
        return [
            score_of(value) if value else None async for some in Slices(found) for value in some
        ]

    def put(self, name: bytes, score: float, old: float | None = None) -> None:
        """Set the score of a member that is new, or whose `old` score `scores` has returned."""
        if old is not None:
            self._remove_order(name, old)
        self.items.put(BY_NAME + field_of(name), score_field(score))
        self.items.put(score_field(score) + name, b"")

    async def remove(self, members: Iterable[Scored]) -> None:
        """Remove existing members."""
        async for some in Slices(members, 256):
            for name, score in some:
                self._remove_order(name, score)
                self.items.remove_known(BY_NAME + field_of(name), score_field(score))

    async def within(
        self, span: Span, *, reverse: bool = False, offset: int = 0, limit: int | None = None
    ) -> list[Scored]:
        """Return members of a span, in order."""
        found = await self.items.scan(*span, reverse=reverse, offset=offset, limit=limit)
        return [
            (field[_NAME_AT:], score_of(field)) async for some in Slices(found) for field, _ in some
        ]

    async def at(self, ranks: range, *, reverse: bool = False) -> list[Scored]:
        """Return members by rank, reading from the nearer end."""
        behind = len(self) - ranks.stop
        if ranks.start <= behind:
            return await self.within(
                EVERYTHING, reverse=reverse, offset=ranks.start, limit=len(ranks)
            )
        found = await self.within(EVERYTHING, reverse=not reverse, offset=behind, limit=len(ranks))
        return found[::-1]

    async def rank(self, name: bytes, *, reverse: bool) -> int | None:
        """Return the number of members before one."""
        [score] = await self.scores([name])
        if score is None:
            return None
        own, (first, end) = score_field(score) + name, EVERYTHING
        return await (
            self.items.count(own + b"\0", end) if reverse else self.items.count(first, own)
        )

    async def bound_of_name(self, name: bytes) -> bytes:
        """Return the field before which all names are less than `name`.

        That is defined only while names rise with scores, as they do if all scores are equal.
        """
        ends = [
            await self.within(EVERYTHING, reverse=reverse, limit=1) for reverse in (False, True)
        ]
        if not ends[0] or ends[0][0][1] == ends[1][0][1]:
            return score_field(ends[0][0][1] if ends[0] else 0) + name
        low, high, bound = 0, len(self), EVERYTHING[1]
        while low < high:
            middle = (low + high) // 2
            [(found, score)] = await self.at(range(middle, middle + 1))
            if found < name:
                low = middle + 1
            else:
                high, bound = middle, score_field(score) + found
        return bound

    def _remove_order(self, name: bytes, score: float) -> None:
        self.items.remove_known(score_field(score) + name, b"")
