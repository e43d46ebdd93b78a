"""A stream in a collection's items. An ID is one number: milliseconds, then a sequence of 64 bits.

    h                     the header, which keeps an empty stream's key alive
    e ID                  an entry's fields and values
    g name                a consumer group
    c GROUP name          a consumer
    p GROUP ID            a pending entry: its consumer, time and number of deliveries
    q GROUP CONSUMER ID   the same entry, in its consumer's order

GROUP and CONSUMER are serial numbers, which the header counts. Values are CBOR arrays.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Self

import cbor2

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.table import Args
from phantomdb.server.redis.replies import Reply, ReplyError, printable
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

HEADER = b"h"
SEQUENCE_BITS = 64
PART_MAX = (1 << SEQUENCE_BITS) - 1
ID_MAX = (1 << 2 * SEQUENCE_BITS) - 1

_ENTRY, _GROUP, _CONSUMER, _PENDING, _OWNED = b"e", b"g", b"c", b"p", b"q"
_ID_BYTES, _SERIAL_BYTES = 16, 8
_ID = re.compile(rb"\s*\+?0*([0-9]{1,20})(?:-\s*\+?0*([0-9]{1,20}))?").fullmatch
_ID_TEXT_BYTES_MAX = 127

#: An entry's ID, and its fields and values in turn.
type StreamEntry = tuple[int, Args]


def invalid_id() -> ReplyError:
    """Return the error for a word that is no ID."""
    return ReplyError("ERR Invalid stream ID specified as stream command argument")


def parse_id(text: bytes, sequence: int = 0, *, allows_ends: bool = False) -> int:
    """Parse an ID. `sequence` replaces a missing one, and the ends are `-` and `+`."""
    if allows_ends and text in (b"-", b"+"):
        return ID_MAX if text == b"+" else 0
    if len(text) > _ID_TEXT_BYTES_MAX or not (found := _ID(text)):
        raise invalid_id()
    milliseconds, sequence = int(found[1]), int(found[2] or sequence)
    if max(milliseconds, sequence) > PART_MAX:
        raise invalid_id()
    return milliseconds << SEQUENCE_BITS | sequence


def parse_bound(text: bytes, *, is_end: bool) -> int:
    """Parse one end of an interval, which `(` excludes, into the outermost ID within it."""
    sequence = PART_MAX if is_end else 0
    if not (text.startswith(b"(") and text[1:]):
        return parse_id(text, sequence, allows_ends=True)
    bound = parse_id(text[1:], sequence) + (-1 if is_end else 1)
    if not 0 <= bound <= ID_MAX:
        raise ReplyError(f"ERR invalid {'end' if is_end else 'start'} ID for the interval")
    return bound


def id_text(number: int) -> bytes:
    """Format an ID."""
    return b"%d-%d" % (number >> SEQUENCE_BITS, number & PART_MAX)


async def entries_reply(entries: Iterable[StreamEntry]) -> list[Reply]:
    """Return the reply for entries."""
    return [[id_text(number), words] async for some in Slices(entries) for number, words in some]


@dataclass(slots=True)
class Header:
    """The totals of a stream."""

    length: int = 0
    last_id: int = 0
    added: int = 0
    #: The greatest ID that XDEL has deleted.
    deleted_id: int = 0
    serials: int = 0


@dataclass(slots=True)
class Group:
    """A consumer group."""

    name: bytes
    serial: int
    delivered_id: int
    #: The number of entries up to `delivered_id` that were ever added, if it is known.
    read: int | None
    pending: int = 0
    consumers: int = 0


@dataclass(slots=True)
class Consumer:
    """A member of a group."""

    name: bytes
    serial: int
    seen_ms: int
    pending: int = 0


@dataclass(frozen=True, slots=True)
class PendingEntry:
    """An entry that was delivered and not acknowledged."""

    id: int
    consumer: bytes
    delivered_ms: int
    deliveries: int


def _id_field(prefix: bytes, number: int) -> bytes:
    return prefix + number.to_bytes(_ID_BYTES)


def _id_in(field: bytes) -> int:
    return int.from_bytes(field[-_ID_BYTES:])


def _ids(prefix: bytes, first: int, last: int) -> tuple[bytes, bytes]:
    """Return the span of the fields from one ID to another. `first` may be beyond all IDs."""
    if first > last:
        return prefix, prefix
    return _id_field(prefix, first), _id_field(prefix, last) + b"\0"


class Stream:
    """One stream. A command that changes the header or a group must save it."""

    def __init__(self, db: Keyspace, key: bytes) -> None:
        self.items = db.items(key, KeyKind.STREAM)
        self.header = Header()
        self._db = db

    @classmethod
    async def open(cls, db: Keyspace, key: bytes) -> Self:
        """Read a stream's header. Raises WRONGTYPE."""
        stream = cls(db, key)
        if stored := await stream.items.get(HEADER):
            stream.header = Header(*cbor2.loads(stored))
        return stream

    @property
    def exists(self) -> bool:
        """Whether the key holds a stream, which may be empty."""
        return bool(self.items)

    def notify(self, event: str) -> None:
        """Publish a keyspace notification for the stream."""
        self._db.notify(event, self.items.entry.key)

    def save(self) -> None:
        """Store the header, which creates a missing stream."""
        header = self.header
        stored = cbor2.dumps(
            [header.length, header.last_id, header.added, header.deleted_id, header.serials]
        )
        self.items.put(HEADER, stored)

    def append(self, number: int, words: Args) -> None:
        """Add an entry after all others."""
        self.items.put(_id_field(_ENTRY, number), cbor2.dumps(words))
        self.header.length += 1
        self.header.added += 1
        self.header.last_id = number

    async def between(
        self, first: int, last: int, limit: int | None = None, *, reverse: bool = False
    ) -> list[StreamEntry]:
        """Return the entries from one ID to another."""
        found = await self.items.scan(*_ids(_ENTRY, first, last), reverse=reverse, limit=limit)
        return [
            (_id_in(field), cbor2.loads(v)) async for some in Slices(found) for field, v in some
        ]

    async def ids(
        self, first: int, last: int, limit: int | None = None, *, reverse: bool = False
    ) -> list[int]:
        """Return the IDs of the entries from one to another."""
        found = await self.items.scan(*_ids(_ENTRY, first, last), reverse=reverse, limit=limit)
        return [_id_in(field) async for some in Slices(found) for field, _ in some]

    async def find(self, numbers: Sequence[int]) -> list[Args | None]:
        """Return the fields and values of entries."""
        found = await self.items.get_many([_id_field(_ENTRY, number) for number in numbers])
        return [
            cbor2.loads(value) if value else None async for some in Slices(found) for value in some
        ]

    async def delete(self, numbers: Sequence[int]) -> list[int]:
        """Delete entries, and return the IDs of those that existed."""
        if not numbers:
            return []
        fields = [_id_field(_ENTRY, number) for number in numbers]
        await self.items.get_many(fields)
        slices = Slices(fields)
        deleted = [
            _id_in(field) async for some in slices for field in some if self.items.remove(field)
        ]
        self.header.length -= len(deleted)
        return deleted

    async def first_id(self) -> int:
        """Return the ID of the first entry, or 0 without one."""
        return next(iter(await self.ids(0, ID_MAX, 1)), 0)

    async def has_gaps_from(self, number: int) -> bool:
        """Whether XDEL may have deleted an entry from an ID on, that trimming has not passed."""
        deleted_id = self.header.deleted_id
        if not self.header.length or not deleted_id or number > deleted_id:
            return False
        return await self.first_id() <= deleted_id

    async def added_until(self, number: int) -> int | None:
        """Return how many entries were ever added up to an ID, where the totals prove it."""
        header = self.header
        if not header.added or number == header.last_id:
            return header.added
        if number > header.last_id:
            return None
        if not header.length:
            return header.added
        first = await self.first_id()
        if header.deleted_id >= first or number > first:
            return None
        return header.added - header.length + (number == first)

    async def group(self, name: bytes) -> Group | None:
        """Return a consumer group."""
        stored = await self.items.get(_GROUP + name)
        return Group(name, *cbor2.loads(stored)) if stored else None

    async def groups(self) -> list[Group]:
        """Return all consumer groups, by name."""
        found = await self.items.scan(_GROUP, HEADER)
        return [
            Group(field[1:], *cbor2.loads(v)) async for some in Slices(found) for field, v in some
        ]

    def save_group(self, group: Group) -> None:
        """Store a group that `group` has looked for."""
        stored = [group.serial, group.delivered_id, group.read, group.pending, group.consumers]
        self.items.put(_GROUP + group.name, cbor2.dumps(stored))

    async def delete_group(self, group: Group) -> None:
        """Delete a group with its consumers and pending entries."""
        spans = [_Prefixes(group.serial).span(kind) for kind in (_CONSUMER, _PENDING, _OWNED)]
        found = [item for span in spans for item in await self.items.scan(*span)]
        async for some in Slices(found):
            for field, value in some:
                self.items.remove_known(field, value)
        self.items.remove(_GROUP + group.name)

    def new_serial(self) -> int:
        """Return the number of a new group or consumer, and save the header."""
        self.header.serials += 1
        self.save()
        return self.header.serials


@dataclass(frozen=True, slots=True)
class _Prefixes:
    """The starts of the fields that belong to a group."""

    serial: int

    def of(self, letter: bytes) -> bytes:
        return letter + self.serial.to_bytes(_SERIAL_BYTES)

    def span(self, letter: bytes) -> tuple[bytes, bytes]:
        return self.of(letter), _Prefixes(self.serial + 1).of(letter)

    def owned_by(self, consumer: Consumer) -> bytes:
        return self.of(_OWNED) + consumer.serial.to_bytes(_SERIAL_BYTES)


class Deliveries:
    """The consumers and pending entries of one group, during one command that ends with `save`."""

    def __init__(self, stream: Stream, group: Group) -> None:
        self.stream = stream
        self.group = group
        self._items = stream.items
        self._prefixes = _Prefixes(group.serial)
        self._pending = self._prefixes.of(_PENDING)
        self._consumers: dict[bytes, Consumer] = {}

    async def consumer(self, name: bytes) -> Consumer | None:
        """Return a consumer."""
        if name not in self._consumers and (stored := await self._items.get(self._field(name))):
            self._consumers[name] = Consumer(name, *cbor2.loads(stored))
        return self._consumers.get(name)

    async def seen(self, name: bytes, now_ms: int) -> Consumer:
        """Record that a consumer is active, and create it if necessary."""
        if (consumer := await self.consumer(name)) is None:
            consumer = self.add_consumer(name, now_ms)
            self.stream.notify("xgroup-createconsumer")
        consumer.seen_ms = now_ms
        return consumer

    def add_consumer(self, name: bytes, seen_ms: int) -> Consumer:
        """Create a consumer that does not exist."""
        self._consumers[name] = Consumer(name, self.stream.new_serial(), seen_ms)
        self.group.consumers += 1
        return self._consumers[name]

    async def consumers(self) -> list[Consumer]:
        """Return all consumers, by name."""
        found, at = await self._items.scan(*self._prefixes.span(_CONSUMER)), len(self._field(b""))
        return [Consumer(f[at:], *cbor2.loads(v)) async for some in Slices(found) for f, v in some]

    async def delete_consumer(self, consumer: Consumer) -> None:
        """Delete a consumer with its pending entries."""
        async for some in Slices(await self.between(0, ID_MAX, None, consumer), 256):
            for pending in some:
                await self.release(pending.id)
        del self._consumers[consumer.name]
        self._items.remove(self._field(consumer.name))
        self.group.consumers -= 1

    async def find(self, numbers: Sequence[int]) -> list[PendingEntry | None]:
        """Return pending entries."""
        found = await self._items.get_many([_id_field(self._pending, number) for number in numbers])
        slices = Slices(zip(numbers, found, strict=True))
        return [PendingEntry(n, *cbor2.loads(v)) if v else None async for s in slices for n, v in s]

    async def between(
        self,
        first: int,
        last: int,
        limit: int | None,
        consumer: Consumer | None = None,
        *,
        reverse: bool = False,
    ) -> list[PendingEntry]:
        """Return the pending entries from one ID to another, of all consumers or of one."""
        prefix = self._prefixes.owned_by(consumer) if consumer else self._pending
        found = await self._items.scan(*_ids(prefix, first, last), limit=limit, reverse=reverse)
        if consumer:
            return [
                pending
                for pending in await self.find([_id_in(field) for field, _ in found])
                if pending
            ]
        return [PendingEntry(_id_in(f), *cbor2.loads(v)) async for s in Slices(found) for f, v in s]

    async def assign(self, number: int, consumer: Consumer, at_ms: int, deliveries: int) -> None:
        """Make an entry pending for a consumer, and for no other."""
        await self.release(number)
        stored = cbor2.dumps([consumer.name, at_ms, deliveries])
        self._items.put(_id_field(self._pending, number), stored)
        self._items.put(_id_field(self._prefixes.owned_by(consumer), number), b"")
        consumer.pending += 1
        self.group.pending += 1

    async def release(self, number: int) -> bool:
        """Acknowledge an entry, and return whether it was pending."""
        field = _id_field(self._pending, number)
        if (stored := await self._items.get(field)) is None:
            return False
        owner = await self.consumer(PendingEntry(number, *cbor2.loads(stored)).consumer)
        assert owner is not None, "a consumer is deleted with its pending entries"
        self._items.remove(field)
        self._items.remove_known(_id_field(self._prefixes.owned_by(owner), number), b"")
        owner.pending -= 1
        self.group.pending -= 1
        return True

    def save(self) -> None:
        """Store the group, and the consumers that the command has used."""
        self.stream.save_group(self.group)
        for consumer in self._consumers.values():
            self._items.put(
                self._field(consumer.name),
                cbor2.dumps([consumer.serial, consumer.seen_ms, consumer.pending]),
            )

    def _field(self, name: bytes) -> bytes:
        return self._prefixes.of(_CONSUMER) + name


async def open_group(db: Keyspace, key: bytes, name: bytes) -> Deliveries | None:
    """Return a group, if it and its stream exist. Raises WRONGTYPE."""
    stream = await Stream.open(db, key)
    group = await stream.group(name)
    return Deliveries(stream, group) if group else None


def no_group(key: bytes, name: bytes, suffix: str = "") -> ReplyError:
    """Return the error for a missing stream or group."""
    return ReplyError(
        f"NOGROUP No such key '{printable(key)}' or consumer group '{printable(name)}'{suffix}"
    )
