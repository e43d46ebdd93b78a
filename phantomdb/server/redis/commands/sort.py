"""SORT of a list, set or sorted set, optionally by other keys and with their values."""

from dataclasses import dataclass, field

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import check_values, double, integer, syntax_error
from phantomdb.server.redis.commands.hashed import field_of
from phantomdb.server.redis.commands.lists import Elements
from phantomdb.server.redis.commands.sets import members_of
from phantomdb.server.redis.commands.sorted_sets.model import SortedSet
from phantomdb.server.redis.commands.table import GROW, READ, Args, Table
from phantomdb.server.redis.limits import ELEMENT_BYTES, KEY_BYTES_MAX
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind
from phantomdb.server.redis.store.transaction import Access, Restart

TABLE = Table[Keyspace]("sort")
type _Window = slice[int | None, int | None, None]
_NOT_NUMBERS = "One or more scores can't be converted into double"


@dataclass(slots=True)
class _Sort:
    by: bytes = b"#"
    #: A pattern without a star leaves the order as it is.
    keeps_order: bool = False
    gets: Args = field(default_factory=list)
    offset: int = 0
    count: int = -1
    is_descending: bool = False
    is_alpha: bool = False
    target: bytes | None = None

    @classmethod
    def parse(cls, words: Args, *, may_store: bool) -> _Sort:
        sort, at = cls(), 0
        while at < len(words):
            option, used = words[at].lower(), 2
            match [option, *words[at + 1 : at + 3]]:
                case [b"asc" | b"desc", *_]:
                    sort.is_descending, used = option == b"desc", 1
                case [b"alpha", *_]:
                    sort.is_alpha, used = True, 1
                case [b"limit", offset, count]:
                    sort.offset, sort.count, used = max(0, integer(offset)), integer(count), 3
                case [b"store", key, *_] if may_store:
                    sort.target = key
                case [b"by", pattern, *_]:
                    sort.by, sort.keeps_order = pattern, sort.keeps_order or b"*" not in pattern
                case [b"get", pattern, *_]:
                    sort.gets.append(pattern)
                case _:
                    raise syntax_error()
            at += used
        return sort

    @property
    def window(self) -> _Window:
        return slice(self.offset, None if self.count < 0 else self.offset + self.count)


def _keys(words: Args) -> Args:
    try:
        target = _Sort.parse(words[2:], may_store=True).target
    except ReplyError:
        target = None
    return words[1:2] if target is None else [words[1], target]


async def _look_up(db: Keyspace, pattern: bytes, elements: Args) -> list[bytes | None]:
    """Return the string, or the hash's field after `->`, that a pattern names for each element."""
    charge(ELEMENT_BYTES * len(elements))
    before, star, after = pattern.partition(b"*")
    if not star:
        return list(elements) if pattern == b"#" else [None] * len(elements)
    suffix, _, name = after.partition(b"->")
    suffix = suffix if name else after
    values: list[bytes | None] = []
    async for some in Slices(elements, 512):
        keys = [
            before + element + suffix if len(element) <= KEY_BYTES_MAX else None for element in some
        ]
        stored = [key for key in keys if key is not None and len(key) <= KEY_BYTES_MAX]
        if any(db.store.bindings.is_bound(db.number, key) for key in stored):
            raise ReplyError("ERR a pattern of SORT cannot name keys that are bound to a table")
        await db.load(stored)
        for key in keys:
            entry = None if key is None else db.entries.get(key)
            if entry is None or entry.kind is not (KeyKind.HASH if name else KeyKind.STRING):
                values.append(None)
            elif name:
                values.append(await db.items(entry.key, KeyKind.HASH).get(field_of(name)))
            else:
                values.append(entry.value)
    return values


async def _elements(db: Keyspace, key: bytes, window: _Window, *, reverse: bool) -> Args:
    """Return a part of a collection, in its own order or backwards."""
    if db[key].kind is KeyKind.SET:
        return (await members_of(await db.items(key, KeyKind.SET).all()))[window]
    if db[key].kind is KeyKind.ZSET:
        members = SortedSet(db, key)
        return [
            member for member, _ in await members.at(range(len(members))[window], reverse=reverse)
        ]
    elements, step = Elements(db, key), -1 if reverse else 1
    return (await elements.read(range(len(elements))[::step][window][::step]))[::step]


async def _sorted(db: Keyspace, elements: Args, sort: _Sort) -> Args:
    weights = Slices(zip(await _look_up(db, sort.by, elements), elements, strict=True))
    if sort.is_alpha:
        by_text = [
            (weight is not None, weight or b"", own)
            async for some in weights
            for weight, own in some
        ]
        return [row[-1] for row in sorted(by_text, reverse=sort.is_descending)[sort.window]]
    by_number = [
        (double(weight.lstrip() or weight, _NOT_NUMBERS) if weight else 0.0, own)
        async for some in weights
        for weight, own in some
    ]
    return [row[-1] for row in sorted(by_number, reverse=sort.is_descending)[sort.window]]


@TABLE.add("sort", -2, GROW, find_keys=_keys, may_store=True)
@TABLE.add("sort_ro", -2, READ, may_store=False)
async def _sort(db: Keyspace, args: Args, *, may_store: bool) -> Reply:
    key, sort = args[0], _Sort.parse(args[1:], may_store=may_store)
    if db.transaction.access is Access.READ and any(
        b"*" in pattern for pattern in (sort.by, *sort.gets)
    ):
        raise Restart(Access.SNAPSHOT)
    if sort.keeps_order and db[key].kind is KeyKind.SET:
        # A set has no order, and its pages must not depend on how it is stored.
        sort.by, sort.is_alpha, sort.keeps_order = b"#", True, False
    if sort.keeps_order:
        elements = await _elements(db, key, sort.window, reverse=sort.is_descending)
    else:
        elements = await _sorted(db, await _elements(db, key, slice(0, None), reverse=False), sort)
    columns = [
        await _look_up(db, pattern, elements) async for [pattern] in Slices(sort.gets or [b"#"], 1)
    ]
    values = [
        value async for rows in Slices(zip(*columns, strict=True)) for row in rows for value in row
    ]
    if sort.target is None:
        return values
    stored = [value or b"" for value in values]
    check_values(stored)  # GET reads strings, which may be longer than elements.
    db.replace_with_result(sort.target, KeyKind.LIST, len(values), "sortstore")
    await Elements(db, sort.target).push(stored, left=False)
    return len(values)
