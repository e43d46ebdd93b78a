"""XREAD and XREADGROUP, in the form that they have inside MULTI, which does not wait."""

import math
from dataclasses import dataclass, field

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import check_names, integer, syntax_error
from phantomdb.server.redis.commands.streams.model import (
    ID_MAX,
    Deliveries,
    Stream,
    entries_reply,
    id_text,
    no_group,
    open_group,
    parse_id,
)
from phantomdb.server.redis.commands.table import NO_KEY, READ, WRITE, Args, Table
from phantomdb.server.redis.limits import INT_MAX
from phantomdb.server.redis.replies import NULL_ARRAY, MapOrPairs, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("stream", NO_KEY)
_AT_ONCE = 256
#: The options, and the number of their values.
_OPTIONS = {b"block": 1, b"count": 1, b"group": 2, b"noack": 0}


@dataclass(slots=True)
class ReadArguments:
    """The arguments of either command."""

    keys: Args = field(default_factory=list)
    ids: Args = field(default_factory=list)
    count: int | None = None
    #: `None` without BLOCK.
    timeout_s: float | None = None
    #: The two arguments of GROUP; empty for XREAD.
    group_and_consumer: Args = field(default_factory=list)
    needs_ack: bool = True

    @property
    def group(self) -> bytes:
        """The name of the consumer group."""
        return self.group_and_consumer[0]

    @property
    def consumer(self) -> bytes:
        """The name of the consumer."""
        return self.group_and_consumer[1]

    @classmethod
    def parse(cls, name: str, args: Args) -> ReadArguments:
        """Parse the arguments of the command `name`, except for the IDs."""
        reading, at = cls(), 0
        while at < len(args) and (option := args[at].lower()) != b"streams":
            values = args[at + 1 : at + 1 + _OPTIONS.get(option, 0)]
            if len(values) != _OPTIONS.get(option):
                raise syntax_error()
            if option in (b"group", b"noack") and name == "xread":
                raise ReplyError(
                    f"ERR The {option.decode().upper()} option is only supported by XREADGROUP. "
                    "You called XREAD instead."
                )
            reading._set(option, values)
            at += 1 + len(values)
        if not (rest := args[at + 1 :]):
            raise syntax_error()
        if len(rest) % 2:
            raise ReplyError(
                "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be "
                "specified."
            )
        if name == "xreadgroup" and not reading.group_and_consumer:
            raise ReplyError("ERR Missing GROUP option for XREADGROUP")
        reading.keys, reading.ids = rest[: len(rest) // 2], rest[len(rest) // 2 :]
        return reading

    def _set(self, option: bytes, values: Args) -> None:
        if option == b"block":
            timeout_ms = integer(values[0], "timeout is not an integer or out of range")
            if timeout_ms < 0:
                raise ReplyError("ERR timeout is negative")
            self.timeout_s = timeout_ms / 1_000 or math.inf
        elif option == b"count":
            self.count = max(0, integer(values[0])) or None
        elif option == b"group":
            self.group_and_consumer = values
        else:
            self.needs_ack = False


def _keys(words: Args) -> Args:
    try:
        return ReadArguments.parse(words[0].decode().lower(), words[1:]).keys
    except ReplyError:
        return []


def would_block(words: Args) -> bool:
    """Whether the words of either command are valid, and include BLOCK."""
    try:
        return ReadArguments.parse(words[0].decode().lower(), words[1:]).timeout_s is not None
    except ReplyError:
        return False


async def last_ids(db: Keyspace, reading: ReadArguments) -> Args:
    """Return the IDs of an XREAD, with each `$` replaced by its stream's last ID."""
    ids = []
    for key, text in zip(reading.keys, reading.ids, strict=True):
        await db.pacer.pause()
        is_last = text == b"$" and db[key].kind in (KeyKind.NONE, KeyKind.STREAM)
        ids.append(id_text((await Stream.open(db, key)).header.last_id) if is_last else text)
    return ids


@TABLE.add("xread", -4, f"{READ} blocking", find_keys=_keys)
async def _xread(db: Keyspace, args: Args) -> Reply:
    reading = ReadArguments.parse("xread", args)
    found: list[tuple[bytes, Reply]] = []
    for key, text in zip(reading.keys, reading.ids, strict=True):
        await db.pacer.pause()
        stream = Stream(db, key)
        if text == b">":
            raise ReplyError(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                "<group> <consumer> option."
            )
        after = ID_MAX if text == b"$" else parse_id(text)
        if entries := await stream.between(after + 1, ID_MAX, reading.count):
            found.append((key, await entries_reply(entries)))
    return MapOrPairs(found) if found else NULL_ARRAY


async def has_undelivered(db: Keyspace, reading: ReadArguments) -> bool:
    """Whether a blocked XREADGROUP would get entries. Raises an error if its group is gone."""
    for key in reading.keys:
        await db.pacer.pause()
        if db[key].kind is not KeyKind.STREAM:
            raise ReplyError("UNBLOCKED the stream key no longer exists")
        if (deliveries := await open_group(db, key, reading.group)) is None:
            raise ReplyError(
                "NOGROUP the consumer group this client was blocked on no longer exists"
            )
        stream = deliveries.stream
        if await stream.ids(deliveries.group.delivered_id + 1, stream.header.last_id, 1):
            return True
    return False


async def _group(db: Keyspace, key: bytes, reading: ReadArguments) -> Deliveries:
    if deliveries := await open_group(db, key, reading.group):
        return deliveries
    raise no_group(key, reading.group, " in XREADGROUP with GROUP option")


@TABLE.add("xreadgroup", -7, f"{WRITE} blocking", find_keys=_keys)
async def _xreadgroup(db: Keyspace, args: Args) -> Reply:
    reading = ReadArguments.parse("xreadgroup", args)
    for key, text in zip(reading.keys, reading.ids, strict=True):
        await db.pacer.pause()
        await _group(db, key, reading)
        if text == b"$":
            raise ReplyError(
                "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the "
                "history of this consumer by specifying a proper ID, or use the > ID to get new "
                "messages. The $ ID would just return an empty result set."
            )
        if text != b">":
            parse_id(text)
    check_names(reading.group_and_consumer)
    found: list[tuple[bytes, Reply]] = []
    for key, text in zip(reading.keys, reading.ids, strict=True):
        await db.pacer.pause()
        deliveries, now_ms = await _group(db, key, reading), await db.clock_ms()
        if text != b">" and parse_id(text) < ID_MAX:
            found.append((key, await _redeliver(deliveries, reading, parse_id(text), now_ms)))
        elif entries := await _deliver(deliveries, reading, now_ms):
            found.append((key, entries))
    return MapOrPairs(found) if found else NULL_ARRAY


async def _deliver(deliveries: Deliveries, reading: ReadArguments, now_ms: int) -> list[Reply]:
    """Give a consumer the entries that its group has not seen."""
    stream, group = deliveries.stream, deliveries.group
    entries = await stream.between(group.delivered_id + 1, ID_MAX, reading.count)
    if not entries:
        return []
    # Entries are pending already if XGROUP SETID has gone back.
    await deliveries.find([number for number, _ in entries] if reading.needs_ack else [])
    consumer = await deliveries.seen(reading.consumer, now_ms)
    await _count_as_read(deliveries, [number for number, _ in entries])
    async for some in Slices(entries if reading.needs_ack else (), _AT_ONCE):
        for number, _ in some:
            await deliveries.assign(number, consumer, now_ms, 1)
    deliveries.save()
    return await entries_reply(entries)


async def _count_as_read(deliveries: Deliveries, numbers: list[int]) -> None:
    stream, group = deliveries.stream, deliveries.group
    async for some in Slices(numbers, _AT_ONCE):
        for number in some:
            if group.read is not None and not await stream.has_gaps_from(number):
                group.read = min(group.read + 1, INT_MAX)
            else:
                group.read = await stream.added_until(number)
    group.delivered_id = numbers[-1]


async def _redeliver(
    deliveries: Deliveries, reading: ReadArguments, after: int, now_ms: int
) -> Reply:
    """Give a consumer its own pending entries again. A deleted one has no fields."""
    known = await deliveries.consumer(reading.consumer)
    pending = await deliveries.between(after + 1, ID_MAX, reading.count, known) if known else []
    entries = await deliveries.stream.find([entry.id for entry in pending])
    consumer = await deliveries.seen(reading.consumer, now_ms)
    replies: list[Reply] = []
    async for some in Slices(zip(pending, entries, strict=True), _AT_ONCE):
        for entry_id, words in some:
            if words is not None:
                await deliveries.assign(
                    entry_id.id, consumer, now_ms, min(entry_id.deliveries + 1, INT_MAX)
                )
            replies.append([id_text(entry_id.id), NULL_ARRAY if words is None else words])
    deliveries.save()
    return replies
