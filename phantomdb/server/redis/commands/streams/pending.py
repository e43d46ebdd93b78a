"""Commands on the entries that a group has delivered: acknowledging, listing and claiming them."""

from dataclasses import dataclass

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import check_names, integer, syntax_error
from phantomdb.server.redis.commands.streams.model import (
    ID_MAX,
    Deliveries,
    PendingEntry,
    StreamEntry,
    entries_reply,
    id_text,
    no_group,
    open_group,
    parse_bound,
    parse_id,
)
from phantomdb.server.redis.commands.table import READ, WRITE, Args, Table
from phantomdb.server.redis.limits import INT_MAX
from phantomdb.server.redis.replies import NULL_ARRAY, Reply, ReplyError, printable
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import PAGE_ROWS

TABLE = Table[Keyspace]("stream")
#: XAUTOCLAIM looks at this many pending entries for each that it may claim.
_ATTEMPTS = 10
_AT_ONCE = 256


async def _group(db: Keyspace, args: Args) -> Deliveries:
    if deliveries := await open_group(db, args[0], args[1]):
        return deliveries
    raise no_group(args[0], args[1])


@TABLE.add("xack", -4, WRITE)
async def _xack(db: Keyspace, args: Args) -> Reply:
    if (deliveries := await open_group(db, args[0], args[1])) is None:
        return 0
    numbers = [parse_id(argument) for argument in args[2:]]
    await deliveries.find(numbers)
    slices = Slices(numbers, _AT_ONCE)
    if count := sum([await deliveries.release(entry) async for some in slices for entry in some]):
        deliveries.save()
    return count


async def _summary(deliveries: Deliveries) -> Reply:
    if not deliveries.group.pending:
        return [0, None, None, NULL_ARRAY]
    ends = [await deliveries.between(0, ID_MAX, 1, reverse=reverse) for reverse in (False, True)]
    owners = [
        [consumer.name, b"%d" % consumer.pending]
        for consumer in await deliveries.consumers()
        if consumer.pending
    ]
    return [deliveries.group.pending, *(id_text(end.id) for [end] in ends), owners]


@TABLE.add("xpending", -3, READ)
async def _xpending(db: Keyspace, args: Args) -> Reply:
    rest, idle_ms = args[2:], 0
    if not rest:
        return await _summary(await _group(db, args))
    if not rest[2:] or rest[6:]:
        raise syntax_error()
    if rest[0].lower() == b"idle":
        idle_ms, rest = integer(rest[1]), rest[2:]
        if not rest[2:]:
            raise syntax_error()
    count = integer(rest[2])
    first, last = parse_bound(rest[0], is_end=False), parse_bound(rest[1], is_end=True)
    deliveries, now_ms = await _group(db, args), await db.clock_ms()
    consumer = await deliveries.consumer(rest[3]) if rest[3:] else None
    if rest[3:] and not consumer:
        return []
    found: list[PendingEntry] = []
    size = min(count, PAGE_ROWS)
    while len(found) < count:
        page = await deliveries.between(first, last, size, consumer)
        found += [pending for pending in page if max(0, now_ms - pending.delivered_ms) >= idle_ms]
        if len(page) < size:
            break
        first, size = page[-1].id + 1, min(2 * size, PAGE_ROWS)
    return [
        [
            id_text(pending.id),
            pending.consumer,
            max(0, now_ms - pending.delivered_ms),
            pending.deliveries,
        ]
        async for some in Slices(found[: max(0, count)])
        for pending in some
    ]


@dataclass(slots=True)
class _Claim:
    """Moves pending entries to one consumer."""

    deliveries: Deliveries
    consumer: bytes
    now_ms: int
    idle_ms: int
    delivered_ms: int
    retries: int = -1
    is_forced: bool = False
    has_only_ids: bool = False

    def parse(self, words: Args) -> int:
        """Parse the options of XCLAIM, and return its LASTID."""
        last_id, rest = 0, iter(words)
        for word in rest:
            option = word.lower()
            has_value = option in (b"idle", b"time", b"retrycount", b"lastid")
            if option in (b"force", b"justid"):
                self.is_forced |= option == b"force"
                self.has_only_ids |= option == b"justid"
            elif not has_value or (text := next(rest, None)) is None:
                raise ReplyError(f"ERR Unrecognized XCLAIM option '{printable(word)}'")
            elif option == b"lastid":
                last_id = parse_id(text)
            else:
                name = option.decode().upper()
                number = integer(text, f"Invalid {name} option argument for XCLAIM")
                if option == b"retrycount":
                    self.retries = number
                else:
                    at_ms = number if option == b"time" else self.now_ms - number
                    self.delivered_ms = at_ms if 0 <= at_ms <= self.now_ms else self.now_ms
        return last_id

    async def take(self, number: int, pending: PendingEntry | None) -> bool:
        """Claim an entry that exists, if it qualifies."""
        if not (self._is_idle(pending) if pending else self.is_forced):
            return False
        count = (pending.deliveries if pending else 1) + (not self.has_only_ids)
        count = self.retries if self.retries >= 0 else min(count, INT_MAX)
        consumer = await self.deliveries.seen(self.consumer, self.now_ms)
        await self.deliveries.assign(number, consumer, self.delivered_ms, count)
        return True

    async def reply(self, claimed: list[StreamEntry]) -> Reply:
        return (
            [id_text(entry_id) for entry_id, _ in claimed]
            if self.has_only_ids
            else await entries_reply(claimed)
        )

    def _is_idle(self, pending: PendingEntry) -> bool:
        return max(0, self.now_ms - pending.delivered_ms) >= self.idle_ms


def _leading_ids(words: Args) -> list[int]:
    numbers: list[int] = []
    for word in words:
        try:
            numbers.append(parse_id(word))
        except ReplyError:
            break
    return numbers


@TABLE.add("xclaim", -6, WRITE)
async def _xclaim(db: Keyspace, args: Args) -> Reply:
    deliveries, now_ms = await _group(db, args), await db.clock_ms()
    idle_ms = integer(args[3], "Invalid min-idle-time argument for XCLAIM")
    claim, numbers = _Claim(deliveries, args[2], now_ms, idle_ms, now_ms), _leading_ids(args[4:])
    last_id = claim.parse(args[4 + len(numbers) :])
    check_names(args[2:3])
    entries = await deliveries.stream.find(numbers)
    await deliveries.find(numbers)
    deliveries.group.delivered_id = max(deliveries.group.delivered_id, last_id)
    claimed: list[StreamEntry] = []
    async for some in Slices(zip(numbers, entries, strict=True), _AT_ONCE):
        for number, words in some:
            if words is None:
                await deliveries.release(number)
            elif await claim.take(number, *await deliveries.find([number])):
                claimed.append((number, words))
    deliveries.save()
    return await claim.reply(claimed)


@TABLE.add("xautoclaim", -6, WRITE)
async def _xautoclaim(db: Keyspace, args: Args) -> Reply:
    idle_ms = integer(args[3], "Invalid min-idle-time argument for XAUTOCLAIM")
    first, count, has_only_ids = parse_bound(args[4], is_end=False), 100, False
    rest = iter(args[5:])
    for word in map(bytes.lower, rest):
        if word == b"justid":
            has_only_ids = True
        elif word == b"count" and (text := next(rest, None)) is not None:
            if (count := integer(text, "COUNT must be > 0", least=1)) > INT_MAX // 16:
                raise ReplyError("ERR COUNT must be > 0")
        else:
            raise syntax_error()

    deliveries, now_ms = await _group(db, args), await db.clock_ms()
    check_names(args[2:3])
    claim = _Claim(deliveries, args[2], now_ms, idle_ms, now_ms, has_only_ids=has_only_ids)

    # Claim idle entries within a bounded scan, and release those that were deleted.
    found = await deliveries.between(first, ID_MAX, _ATTEMPTS * count + 1)
    claimed: list[StreamEntry] = []
    deleted: list[Reply] = []
    at, end = 0, min(len(found), _ATTEMPTS * count)
    while at < end and (left := count - len(claimed) - len(deleted)):
        await db.pacer.pause()
        some = found[at : min(at + max(left, _ATTEMPTS), at + _AT_ONCE, end)]
        entries = await deliveries.stream.find([pending.id for pending in some])
        for pending, words in zip(some, entries, strict=True):
            if len(claimed) + len(deleted) == count:
                break
            at += 1
            if words is None:
                await deliveries.release(pending.id)
                deleted.append(id_text(pending.id))
            elif await claim.take(pending.id, pending):
                claimed.append((pending.id, words))

    if claimed or deleted:
        deliveries.save()
    return [id_text(found[at].id if at < len(found) else 0), await claim.reply(claimed), deleted]
