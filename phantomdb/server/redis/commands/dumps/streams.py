"""A stream in a payload: nodes of entries, totals, and then the consumer groups.

A node is an ID and a listpack. That starts with the numbers of live and of deleted entries, and
with field names that entries may share. Each entry has flags, and an ID relative to the node's.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import chain, islice

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import check_names, integer
from phantomdb.server.redis.commands.dumps.packed import collected, listpack, read_listpack
from phantomdb.server.redis.commands.dumps.payload import Body, bad_format, length, string
from phantomdb.server.redis.commands.streams.entries import check_entry
from phantomdb.server.redis.commands.streams.model import (
    ID_MAX,
    PART_MAX,
    SEQUENCE_BITS,
    Deliveries,
    Group,
    Header,
    PendingEntry,
    Stream,
    StreamEntry,
)
from phantomdb.server.redis.limits import INT_MAX

_DELETED, _SHARES_FIELDS = 1, 2
_NODE_ENTRIES = 100
_ID_BYTES = 16
_AT_ONCE = 128


def _halves(number: int) -> tuple[int, int]:
    return number >> SEQUENCE_BITS, number & PART_MAX


def _id(number: int) -> bytes:
    return b"".join(map(length, _halves(number)))


async def _node(entries: list[StreamEntry]) -> bytes:
    first_id, names = entries[0][0], entries[0][1][::2]
    values: list[bytes | int] = [len(entries), 0, len(names), *names, 0]
    for number, words in entries:
        distance = [a - b for a, b in zip(_halves(number), _halves(first_id), strict=True)]
        start = len(values)
        if words[::2] == names:
            values += [_SHARES_FIELDS, *distance, *words[1::2]]
        else:
            values += [0, *distance, len(words) // 2, *words]
        values.append(len(values) - start)
    return string(first_id.to_bytes(_ID_BYTES)) + string(await listpack(values))


async def _group(deliveries: Deliveries) -> bytes:
    group = deliveries.group
    read = PART_MAX if group.read is None else group.read
    parts = [string(group.name), _id(group.delivered_id), length(read), length(group.pending)]
    owned: dict[bytes, list[bytes]] = {}
    async for some in Slices(await deliveries.between(0, ID_MAX, None)):
        for entry in some:
            owned.setdefault(entry.consumer, []).append(raw_id := entry.id.to_bytes(_ID_BYTES))
            parts += raw_id, entry.delivered_ms.to_bytes(8, "little"), length(entry.deliveries)
    parts.append(length(group.consumers))
    async for consumers in Slices(await deliveries.consumers()):
        for consumer in consumers:
            parts += string(consumer.name), consumer.seen_ms.to_bytes(8, "little")
            parts += length(consumer.pending), *owned.get(consumer.name, ())
    return b"".join(parts)


async def dump_stream(stream: Stream) -> bytes:
    """Encode a stream, without its type."""
    header, entries = stream.header, await stream.between(0, ID_MAX)
    nodes = [await _node(some) async for some in Slices(entries, _NODE_ENTRIES)]
    ids = map(_id, (header.last_id, entries[0][0] if entries else 0, header.deleted_id))
    totals = [length(header.length), *ids, length(header.added)]
    groups = [
        await _group(Deliveries(stream, group))
        async for [group] in Slices(await stream.groups(), 1)
    ]
    return b"".join([length(len(nodes)), *nodes, *totals, length(len(groups)), *groups])


def _read_id(body: Body) -> int:
    return body.length() << SEQUENCE_BITS | body.length()


def _checked(number: int) -> int:
    if number > INT_MAX:
        raise bad_format()
    return number


def _entries_of(node_id: int, elements: list[bytes]) -> Iterator[StreamEntry | None]:
    """Yield the entries of a node, and `None` for each deleted one."""
    rest = iter(elements)

    def take(count: int) -> list[bytes]:
        if not 0 <= count <= len(elements) or len(taken := list(islice(rest, count))) < count:
            raise bad_format()
        return taken

    def number() -> int:
        return integer(take(1)[0], "Bad data format")

    count = number() + number()
    names = take(number())
    take(1)
    for _ in range(count):
        flags = number()
        milliseconds, sequence = [half + number() & PART_MAX for half in _halves(node_id)]
        if flags & _SHARES_FIELDS:
            words = list(chain.from_iterable(zip(names, take(len(names)), strict=True)))
        else:
            words = take(2 * number())
        take(1)
        yield None if flags & _DELETED else (milliseconds << SEQUENCE_BITS | sequence, words)


@dataclass(slots=True)
class _DumpedGroup:
    delivered_id: int
    read: int | None
    #: By name, the time at which each consumer was last seen.
    consumers: dict[bytes, int] = field(default_factory=dict)
    pending: list[PendingEntry] = field(default_factory=list)

    @classmethod
    async def decode(cls, body: Body, *, has_totals: bool) -> _DumpedGroup:
        delivered_id = _read_id(body)
        read = body.length() if has_totals else PART_MAX
        group = cls(delivered_id, None if read == PART_MAX else _checked(read))
        unowned = {
            body.take(_ID_BYTES): (_checked(body.number(8)), _checked(body.length()))
            async for some in Slices(range(body.length()))
            for _ in some
        }
        for _ in range(body.length()):
            check_names([name := await body.string()])
            group.consumers[name] = _checked(body.number(8))
            async for some in Slices(range(body.length())):
                for raw_id in (body.take(_ID_BYTES) for _ in some):
                    if raw_id not in unowned:
                        raise bad_format()
                    group.pending.append(
                        PendingEntry(int.from_bytes(raw_id), name, *unowned.pop(raw_id))
                    )
        if unowned:
            raise bad_format()
        return group

    async def store(self, stream: Stream, name: bytes) -> None:
        group = Group(name, stream.new_serial(), self.delivered_id, self.read)
        deliveries = Deliveries(stream, group)
        consumers = {
            name: deliveries.add_consumer(name, seen_ms)
            async for some in Slices(self.consumers.items())
            for name, seen_ms in some
        }
        async for pending in Slices(self.pending, _AT_ONCE):
            for delivery in pending:
                await deliveries.assign(
                    delivery.id,
                    consumers[delivery.consumer],
                    delivery.delivered_ms,
                    delivery.deliveries,
                )
        deliveries.save()


@dataclass(slots=True)
class DumpedStream:
    """A stream that was decoded and checked."""

    entries: list[StreamEntry]
    header: Header
    groups: dict[bytes, _DumpedGroup]

    @classmethod
    async def decode(cls, body: Body, *, has_totals: bool) -> DumpedStream:
        """Read a stream. Before Redis 7, one has fewer totals."""
        entries: list[StreamEntry] = []
        last_id = -1
        for _ in range(body.length()):
            node_id = int.from_bytes(await body.string())
            elements = await collected(read_listpack(await body.string()))
            async for some in Slices(_entries_of(node_id & ID_MAX, elements), _AT_ONCE):
                for number, words in filter(None, some):
                    if number <= last_id or not words:
                        raise bad_format()
                    check_entry(words)
                    entries.append((number, words))
                    last_id = number

        header = Header(body.length(), _read_id(body), added=len(entries))
        if header.length != len(entries) or header.last_id < last_id:
            raise bad_format()
        if has_totals:
            _read_id(body)  # The ID of the first entry.
            header.deleted_id, header.added = _read_id(body), _checked(body.length())

        groups = {}
        for _ in range(body.length()):
            check_names([name := await body.string()])
            groups[name] = await _DumpedGroup.decode(body, has_totals=has_totals)
        return cls(entries, header, groups)

    async def store(self, stream: Stream) -> None:
        """Fill an empty stream."""
        async for some in Slices(self.entries, _AT_ONCE):
            for entry in some:
                stream.append(*entry)
        stream.header = self.header
        stream.save()
        async for [(name, group)] in Slices(self.groups.items(), 1):
            await group.store(stream, name)
