"""Commands on lists. An element's field is its position, and positions are consecutive.

The blocking commands are here in the form that they have inside MULTI, which does not wait.
"""

from collections.abc import Sequence

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import (
    NOT_POSITIVE,
    check_values,
    index_range,
    integer,
    multi_pop,
    syntax_error,
    timeout_s,
)
from phantomdb.server.redis.commands.table import (
    GROW,
    NO_KEY,
    READ,
    TWO_KEYS,
    WRITE,
    Args,
    Table,
    wrong_arity,
)
from phantomdb.server.redis.replies import NULL_ARRAY, OK, Reply, ReplyError
from phantomdb.server.redis.store.entry import Entry
from phantomdb.server.redis.store.item_rows import POINTS_MAX
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("list")
_ENDS = (b"left", b"right")
#: Added to positions, so that negative ones sort first.
_MIDDLE = 1 << 63
#: The elements that a search reads at once: at first, and at most.
_FIRST_PAGE, _PAGE_MAX = 16, 8_192


def field_at(entry: Entry, index: int) -> bytes:
    """Return the field of a list's element."""
    return (_MIDDLE + entry.head + index).to_bytes(8)


class Elements:
    """A list, by index."""

    def __init__(self, db: Keyspace, key: bytes) -> None:
        self._items = db.items(key, KeyKind.LIST)
        self._entry = db[key]

    def __len__(self) -> int:
        return len(self._items)

    async def read(self, indexes: range) -> Args:
        """Return consecutive elements."""
        if len(indexes) <= POINTS_MAX:
            found = await self._items.get_many([self._field(index) for index in indexes])
            return [value for value in found if value is not None]
        first = _MIDDLE + self._entry.head
        return await self._items.values_at(range(first + indexes.start, first + indexes.stop))

    async def find(self, wanted: bytes, most: int, *, reverse: bool, within: int = 0) -> list[int]:
        """Return the first `most` indexes of a value from one end, among `within` elements.

        For both, 0 is no limit. The pages grow, so at most twice the distance is read.
        """
        rest = (range(len(self))[::-1] if reverse else range(len(self)))[: within or None]
        found: list[int] = []
        size = _FIRST_PAGE
        while rest and not 0 < most <= len(found):
            page, rest, size = rest[:size], rest[size:], min(2 * size, _PAGE_MAX)
            values = await self.read(page[::-1] if reverse else page)
            pairs = zip(page, reversed(values) if reverse else values, strict=True)
            found += [at for at, value in pairs if value == wanted]
        return found[: most or None]

    def overwrite(self, index: int, value: bytes) -> None:
        """Replace an element that was read."""
        self._items.put(self._field(index), value)

    async def push(self, values: Sequence[bytes], *, left: bool) -> None:
        """Add elements at one end, one after the other."""
        async for some in Slices(values):
            for value in some:
                self._entry.head -= left
                self._items.put(self._field(0 if left else len(self)), value)

    async def pop(self, count: int, *, left: bool) -> Args:
        """Remove and return elements from one end, the outermost first."""
        count = min(count, len(self))
        indexes = range(count) if left else range(len(self) - count, len(self))
        values = await self.read(indexes)
        async for some in Slices(indexes):
            for index in some:
                self._items.remove(self._field(index))
        self._entry.head += count if left else 0
        return values if left else values[::-1]

    async def splice(self, changed: range, new: Args) -> None:
        """Replace some elements, and move the shorter part of the others."""
        if changed.start < len(self) - changed.stop:
            kept = (await self.pop(changed.stop, left=True))[: changed.start]
            await self.push((kept + new)[::-1], left=True)
        else:
            moved = len(self) - changed.stop
            kept = (await self.pop(len(self) - changed.start, left=False))[:moved]
            await self.push(new + kept[::-1], left=False)

    def _field(self, index: int) -> bytes:
        return field_at(self._entry, index)


def _is_left(word: bytes) -> bool:
    if word.lower() not in _ENDS:
        raise syntax_error()
    return word.lower() == b"left"


async def _pop_elements(db: Keyspace, key: bytes, count: int, *, left: bool) -> Args:
    if values := await Elements(db, key).pop(count, left=left):
        db.notify_removal("lpop" if left else "rpop", key)
    return values


@TABLE.add("lpush", -3, GROW, left=True, creates=True)
@TABLE.add("rpush", -3, GROW, left=False, creates=True)
@TABLE.add("lpushx", -3, GROW, left=True, creates=False)
@TABLE.add("rpushx", -3, GROW, left=False, creates=False)
async def _push(db: Keyspace, args: Args, *, left: bool, creates: bool) -> Reply:
    elements = Elements(db, args[0])
    check_values(args[1:])
    if elements or creates:
        await elements.push(args[1:], left=left)
        db.notify("lpush" if left else "rpush", args[0])
    return len(elements)


@TABLE.add("lpop", -2, WRITE, left=True)
@TABLE.add("rpop", -2, WRITE, left=False)
async def _pop(db: Keyspace, args: Args, *, left: bool) -> Reply:
    if args[2:]:
        raise wrong_arity("lpop" if left else "rpop")
    count = integer(args[1], NOT_POSITIVE, least=0) if args[1:] else 1
    elements = Elements(db, args[0])
    if not elements:
        return NULL_ARRAY if args[1:] else None
    values = await _pop_elements(db, args[0], count, left=left)
    return values if args[1:] else values[0]


@TABLE.add("blpop", -3, f"{WRITE} blocking", (1, -2, 1), left=True)
@TABLE.add("brpop", -3, f"{WRITE} blocking", (1, -2, 1), left=False)
async def _blocking_pop(db: Keyspace, args: Args, *, left: bool) -> Reply:
    timeout_s(args[-1])
    for key in args[:-1]:
        if Elements(db, key):
            return [key, *await _pop_elements(db, key, 1, left=left)]
    return NULL_ARRAY


@TABLE.add("lmpop", -4, WRITE, NO_KEY, counted_at=1, blocks=False)
@TABLE.add("blmpop", -5, f"{WRITE} blocking", NO_KEY, counted_at=2, blocks=True)
async def _lmpop(db: Keyspace, args: Args, *, blocks: bool) -> Reply:
    keys, end, count = multi_pop(args[blocks:], _ENDS)
    if blocks:
        timeout_s(args[0])
    for key in keys:
        if Elements(db, key):
            return [key, await _pop_elements(db, key, count, left=end == b"left")]
    return NULL_ARRAY


@TABLE.add("lmove", 5, GROW, TWO_KEYS)
@TABLE.add("blmove", 6, f"{GROW} blocking", TWO_KEYS)
async def _lmove(db: Keyspace, args: Args) -> Reply:
    from_left, to_left = _is_left(args[2]), _is_left(args[3])
    if args[4:]:
        timeout_s(args[4])
    source = Elements(db, args[0])
    if not source:
        return None
    target = Elements(db, args[1])
    values = await source.pop(1, left=from_left)
    await target.push(values, left=to_left)
    db.notify("lpush" if to_left else "rpush", args[1])
    db.notify_removal("lpop" if from_left else "rpop", args[0])
    return values[0]


@TABLE.add("rpoplpush", 3, GROW, TWO_KEYS)
@TABLE.add("brpoplpush", 4, f"{GROW} blocking", TWO_KEYS)
async def _rpoplpush(db: Keyspace, args: Args) -> Reply:
    return await _lmove(db, [*args[:2], b"right", b"left", *args[2:]])


@TABLE.add("llen", 2, READ)
async def _llen(db: Keyspace, args: Args) -> Reply:
    return len(Elements(db, args[0]))


@TABLE.add("lrange", 4, READ)
async def _lrange(db: Keyspace, args: Args) -> Reply:
    start, stop = integer(args[1]), integer(args[2])
    elements = Elements(db, args[0])
    return await elements.read(index_range(start, stop, len(elements)))


def _index(elements: Elements, text: bytes) -> range:
    index = integer(text)
    return range(0) if index < -len(elements) else index_range(index, index, len(elements))


@TABLE.add("lindex", 3, READ)
async def _lindex(db: Keyspace, args: Args) -> Reply:
    elements = Elements(db, args[0])
    return next(iter(await elements.read(_index(elements, args[1]))), None) if elements else None


@TABLE.add("lset", 4, GROW)
async def _lset(db: Keyspace, args: Args) -> Reply:
    elements = Elements(db, args[0])
    if not elements:
        raise ReplyError("ERR no such key")
    indexes = _index(elements, args[1])
    if not await elements.read(indexes):
        raise ReplyError("ERR index out of range")
    check_values(args[2:])
    elements.overwrite(indexes.start, args[2])
    db.notify("lset", args[0])
    return OK


@TABLE.add("ltrim", 4, WRITE)
async def _ltrim(db: Keyspace, args: Args) -> Reply:
    start, stop = integer(args[1]), integer(args[2])
    elements = Elements(db, args[0])
    kept = index_range(start, stop, len(elements))
    if not kept:
        if elements:
            db.notify("ltrim", args[0])
        db.delete(args[0])
        return OK
    await elements.read(range(kept.start))  # Reaches a limit before anything has changed.
    await elements.pop(len(elements) - kept.stop, left=False)
    await elements.pop(kept.start, left=True)
    db[args[0]].is_changed = True
    db.notify("ltrim", args[0])
    return OK


@TABLE.add("linsert", 5, GROW)
async def _linsert(db: Keyspace, args: Args) -> Reply:
    key, side, pivot, value = args
    if side.lower() not in (b"before", b"after"):
        raise syntax_error()
    check_values([value])
    elements = Elements(db, key)
    found = await elements.find(pivot, 1, reverse=False)
    if not found:
        return -1 if elements else 0
    at = found[0] + (side.lower() == b"after")
    await elements.splice(range(at, at), [value])
    db.notify("linsert", key)
    return len(elements)


@TABLE.add("lrem", 4, WRITE)
async def _lrem(db: Keyspace, args: Args) -> Reply:
    count = integer(args[1])
    elements = Elements(db, args[0])
    found = await elements.find(args[2], abs(count), reverse=count < 0)
    if found:
        changed = range(min(found), max(found) + 1)
        await elements.splice(
            changed, [element for element in await elements.read(changed) if element != args[2]]
        )
        db.notify_removal("lrem", args[0])
    return len(found)


@TABLE.add("lpos", -3, READ)
async def _lpos(db: Keyspace, args: Args) -> Reply:
    rank, count, length_max = 1, None, 0
    for at in range(2, len(args), 2):
        match [args[at].lower(), *args[at + 1 : at + 2]]:
            case [b"rank", text]:
                if not (rank := integer(text)):
                    raise ReplyError(
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the "
                        "second ... or use negative to start from the end of the list"
                    )
            case [b"count", text]:
                count = integer(text, "COUNT can't be negative", least=0)
            case [b"maxlen", text]:
                length_max = integer(text, "MAXLEN can't be negative", least=0)
            case _:
                raise syntax_error()
    elements = Elements(db, args[0])
    most = 0 if count == 0 else abs(rank) - 1 + (count or 1)
    found = await elements.find(args[1], most, reverse=rank < 0, within=length_max)
    found = found[abs(rank) - 1 :]
    return next(iter(found), None) if count is None else found
