"""A key's row as a transaction holds it, and the items of its collection.

Every collection is a map of bytes to bytes, ordered by its *fields*. The modules of `commands`
choose fields so that the order serves their type. A small collection is stored in its key's row as
CBOR, so one read by key finds it. A larger one moves to the table `items`, and stays there.

Changes are kept in memory until `Items.flush`.
"""

from collections.abc import Callable, Sequence
from itertools import chain

import cbor2

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.limits import (
    ELEMENT_BYTES,
    ELEMENTS_MAX,
    INT_MAX,
    KEY_BYTES_MAX,
    READ_BYTES_MAX,
)
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.store.item_rows import RUN_ROWS_MAX, Item, ItemRows
from phantomdb.server.redis.store.ranks import BUCKET_ROWS_MAX, ORDER, Ranks
from phantomdb.server.redis.store.tables import PAGE_ROWS, ROW_BYTES, KeyKind
from phantomdb.server.redis.store.transaction import Transaction

#: A collection with more items or bytes leaves its key's row.
INLINE_ITEMS_MAX = 256
INLINE_BYTES_MAX = 8 << 10
#: Above every field that starts with a position, a hash of six bytes or a letter.
END = b"\xff" * 16

_PAGE_BYTES = 4 << 20
#: A list of up to this size is read in long runs, since any part of it fits a result.
_RUN_BYTES = 32 << 20
#: The most that a field adds to its name: a letter and a score.
_FIELD_HEAD_BYTES = 9
#: By number. Calling an enum is slow, and so is looking up one of its members.
KINDS = {kind.value: kind for kind in KeyKind}
_NONE, _STRING = KeyKind.NONE, KeyKind.STRING

#: An entry's key and then its row, in a form that is quick to pickle.
type EntryState = tuple[bytes, bytes, int, bytes, int | None, int, int | None, int, int, int]


class Entry:
    """One key. A missing or expired key has the kind `NONE`."""

    def __init__(self, key: bytes, row_id: bytes) -> None:
        self.key = key
        self.id = row_id
        self.kind = _NONE
        #: A string, the items of a small collection, or the root of a large sorted set's `Ranks`.
        self.value = b""
        #: Unix milliseconds.
        self.expires: int | None = None
        #: A time to live that starts with an optimistic commit. Until then, `expires` is unknown.
        self.ttl_ms: int | None = None
        #: As it was read; 0 for a missing key.
        self.version = 0
        #: For a collection in the table `items`.
        self.generation: int | None = None
        #: The number of a collection's items, and their bytes.
        self.count = 0
        self.items_bytes = 0
        #: The position of a list's first element. For other collections, `ItemRows.prefix_bytes`.
        self.head = 0
        #: For a key that follows a row: the row's version when the value was computed, and now.
        self.follows: int | None = None
        self.row_version: int | None = None
        self.items: Items | None = None
        self.is_changed = False

    @classmethod
    def from_state(cls, state: EntryState) -> Entry:
        """Return a copy of an entry."""
        entry = cls(state[0], state[1])
        entry.restore(state)
        return entry

    def state(self) -> EntryState:
        """Return the entry's content. Its items must have been flushed."""
        return (
            self.key,
            self.id,
            int(self.kind),
            self.value,
            self.expires,
            self.version,
            self.generation,
            self.count,
            self.items_bytes,
            self.head,
        )

    def restore(self, state: EntryState) -> None:
        """Replace the entry's content."""
        self.kind = KINDS[state[2]]
        self.value, self.expires, self.version, self.generation = state[3:7]
        self.count, self.items_bytes, self.head = state[7:]
        self.items = self.follows = None

    @property
    def exists(self) -> bool:
        """Whether the key has a value."""
        return self.kind is not _NONE

    @property
    def size_bytes(self) -> int:
        """The key's share of `maxmemory`."""
        content = len(self.value) if self.kind is _STRING else self.items_bytes
        return ROW_BYTES + len(self.id) + content

    def reset(
        self, kind: KeyKind = KeyKind.NONE, value: bytes = b"", expires: int | None = None
    ) -> None:
        """Replace the value; by default, delete the key."""
        self.is_changed |= self.exists or kind is not _NONE
        self.kind, self.value, self.expires = kind, value, expires
        self.generation = self.items = self.follows = self.ttl_ms = None
        self.count = self.items_bytes = self.head = 0

    def expire(self, expires: int | None) -> None:
        """Set or remove the time of expiry."""
        self.expires = expires
        self.ttl_ms = None
        self.is_changed = True

    def expire_after_commit(self, ttl_ms: int) -> None:
        """Set a time to live without the current time. Commands that need that time restart."""
        self.expire(INT_MAX)
        self.ttl_ms = ttl_ms


class Items:
    """The items of one collection."""

    def __init__(
        self, entry: Entry, transaction: Transaction, number: int, new_generation: Callable[[], int]
    ) -> None:
        """`number` is the database, and `new_generation` is called if the items move to rows."""
        self.entry = entry
        self._transaction = transaction
        self._number = number
        self._new_generation = new_generation
        #: `None` for a small collection.
        self.rows: ItemRows | None = None
        #: `None` except for a large sorted set.
        self._ranks: Ranks | None = None
        #: All items of a small collection; of a large one, those that were read or written.
        self._known: dict[bytes, bytes] = {}
        #: The unwritten fields of a large collection, and whether each has a row.
        self._changed: dict[bytes, bool] = {}
        #: The fields of a large collection that were looked for, whether or not they exist.
        self._sought: set[bytes] = set()
        #: The last scan's arguments and result. A batch often repeats one, such as a top ten.
        self._scanned: tuple[object, list[Item]] | None = None
        #: The same for `values_at` in a transaction that only reads.
        self._listed: tuple[range, list[bytes]] | None = None
        #: The bytes that were put since the last flush.
        self.written_bytes = 0
        #: The stored bytes that no request has been charged for. A second read replaces the first.
        self._uncharged_bytes = entry.items_bytes + ELEMENT_BYTES * entry.count
        if entry.generation is not None:
            self._open_rows(entry.generation)
        elif entry.value:
            self._known = cbor2.loads(entry.value)

    def __len__(self) -> int:
        return self.entry.count

    @property
    def is_inline(self) -> bool:
        """Whether the items are in the key's row."""
        return self.rows is None

    async def get(self, field: bytes) -> bytes | None:
        """Return the value of a field."""
        if self.rows is None or field in self._sought:
            return self._known.get(field)
        [value] = await self.get_many([field])
        return value

    async def get_many(self, fields: Sequence[bytes]) -> list[bytes | None]:
        """Return the values of fields."""
        known = self._known
        if self.rows is not None and (unread := self.unread(fields)):
            async for some in Slices(unread, self._page_size()):
                found = await self.rows.get(some)
                self._charge_read(sum(map(len, chain.from_iterable(found))), len(found))
                known.update(found)
                self._sought.update(some)
        return list(map(known.get, fields))

    def unread(self, fields: Sequence[bytes]) -> list[bytes]:
        """Return those fields of a large collection whose values would take a statement."""
        return [field for field in fields if field not in self._known and field not in self._sought]

    def put(self, field: bytes, value: bytes) -> bool:
        """Set a field, which must have been read or be new. Return whether it is new."""
        old, entry = self._known.get(field), self.entry
        size_bytes = len(field) + len(value)
        if old is None:
            charge(size_bytes + ELEMENT_BYTES)
            entry.count += 1
            entry.items_bytes += size_bytes
        elif growth_bytes := len(value) - len(old):
            charge(max(0, growth_bytes))
            entry.items_bytes += growth_bytes
        self.written_bytes += size_bytes
        self._known[field] = value
        self._mark(field, existed=old is not None)
        return old is None

    def remove(self, field: bytes) -> bool:
        """Remove a field, which must have been read. Return whether it existed."""
        old = self._known.pop(field, None)
        if old is not None:
            self.entry.count -= 1
            self.entry.items_bytes -= len(field) + len(old)
            self._mark(field, existed=True)
        return old is not None

    def remove_known(self, field: bytes, value: bytes) -> None:
        """Remove an item that is known to exist with this value, without reading it."""
        self._known[field] = value
        self.remove(field)

    async def all(self) -> list[Item]:
        """Return all items. A small collection keeps the order of insertion, as in Redis."""
        if self.is_inline:
            return list(self._known.items())
        _check_size(self.entry.count, self.entry.items_bytes)
        return await self.scan(b"", END)

    async def scan(
        self,
        start: bytes,
        stop: bytes,
        *,
        reverse: bool = False,
        offset: int = 0,
        limit: int | None = None,
    ) -> list[Item]:
        """Return items from `start` to before `stop`, in order.

        An `offset` is for the order of a sorted set.
        """
        limit = len(self) if limit is None else min(limit, len(self))
        if start >= stop or offset >= len(self) or not limit:
            return []
        await self._flush_if_large()
        if self.rows is None:
            within = (item for item in self._known.items() if start <= item[0] < stop)
            return sorted(within, reverse=reverse)[offset : offset + limit]
        arguments = (start, stop, reverse, offset, limit)
        if self._scanned is None or self._scanned[0] != arguments:
            if offset and self._ranks and (self._ranks.has_root or self.rows.prefix_bytes):
                start, stop = await self._skip(start, stop, offset, reverse=reverse)
                offset = 0
            found = await self._scan_rows((start, stop), limit, offset, reverse=reverse)
            self._scanned = arguments, found
        return self._scanned[1].copy()

    async def values_at(self, positions: range) -> list[bytes]:
        """Return the values of a list, whose fields are consecutive numbers of eight bytes."""
        await self._flush_if_large()
        if self.rows is None:
            held = [self._known.get(position.to_bytes(8)) for position in positions]
            return [value for value in held if value is not None]
        if self._transaction.writes or self.entry.items_bytes > _RUN_BYTES:
            found = await self.scan(positions.start.to_bytes(8), positions.stop.to_bytes(8))
            return [value for _, value in found]
        _check_size(len(positions), 0)
        if self._listed is None or self._listed[0] != positions:
            values: list[bytes] = []
            for at in range(0, len(positions), RUN_ROWS_MAX):
                run = await self.rows.values_at(positions[at : at + RUN_ROWS_MAX])
                self._charge_read(sum(map(len, run)), len(run))
                values += run
            self._listed = positions, values
        return self._listed[1].copy()

    async def count(self, start: bytes, stop: bytes) -> int:
        """Count the items from `start` to before `stop`, in the order of a sorted set."""
        await self._flush_if_large()
        if self.rows is None or start >= stop:
            return sum(start <= field < stop for field in self._known)
        if self._ranks and (self._ranks.has_root or self.rows.prefix_bytes):
            return await self._rank(stop) - await self._rank(start)
        return await self.rows.count(start, stop)

    async def copy_from(self, source: Items) -> None:
        """Fill an empty collection with the items of another."""
        await source.flush()
        entry, original = self.entry, source.entry
        entry.count, entry.head = original.count, original.head
        entry.items_bytes = self.written_bytes = original.items_bytes
        if source.rows is None:
            charge(original.items_bytes + ELEMENT_BYTES * original.count)
            self._known = dict(await source.all())
            return
        self._uncharged_bytes = original.items_bytes + ELEMENT_BYTES * original.count
        entry.generation, entry.value = self._new_generation(), original.value
        await self._open_rows(entry.generation).copy_from(source.rows)

    async def flush(self) -> None:
        """Store the changes: in the entry's value, or by queued statements."""
        entry, known, rows = self.entry, self._known, self.rows
        if rows is None:
            if self._fits_inline():
                entry.value = cbor2.dumps(known) if known else b""
                return
            entry.value, entry.generation = b"", self._new_generation()
            rows, self._changed = self._open_rows(entry.generation), dict.fromkeys(known, False)
        changed, self._changed = self._changed, {}
        if not changed:
            return
        if not rows.prefix_bytes and self._has_long(changed):
            await rows.allow_long_fields()
            entry.head = rows.prefix_bytes
        ranked: list[tuple[bytes, int]] = []
        async for some in Slices(changed.items(), PAGE_ROWS):
            await rows.delete([field for field, had_row in some if had_row and field not in known])
            await rows.put([(field, known[field]) for field, _ in some if field in known])
            if self._ranks and self._ranks.has_root:
                changes = ((field, (field in known) - had_row) for field, had_row in some)
                ranked += [
                    (rows.stored(field), by) for field, by in changes if by and field[:1] == ORDER
                ]
        members = entry.count // 2
        needs_root = members > BUCKET_ROWS_MAX
        if self._ranks and (ranked if self._ranks.has_root else needs_root):
            entry.value = await self._ranks.update(ranked, members)

    def _open_rows(self, generation: int) -> ItemRows:
        entry = self.entry
        rows = ItemRows(self._transaction, self._number, (entry.id, generation), entry.version)
        rows.prefix_bytes = 0 if entry.kind is KeyKind.LIST else entry.head
        self.rows = rows
        self._ranks = None
        if entry.kind is KeyKind.ZSET:
            self._ranks = Ranks(
                rows, entry.value, self._new_generation() if self._transaction.writes else 0
            )
        return rows

    def _has_long(self, fields: dict[bytes, bool]) -> bool:
        return len(self.entry.key) + max(map(len, fields)) > KEY_BYTES_MAX + _FIELD_HEAD_BYTES

    async def _scan_rows(
        self, span: tuple[bytes, bytes], limit: int, offset: int = 0, *, reverse: bool = False
    ) -> list[Item]:
        assert self.rows is not None, "a small collection is scanned in memory"
        elements = size_bytes = 0

        def on_page(page: list[Item]) -> None:
            nonlocal elements, size_bytes
            page_bytes = sum(map(len, chain.from_iterable(page)))
            self._charge_read(page_bytes, len(page))
            elements, size_bytes = elements + len(page), size_bytes + page_bytes
            _check_size(elements, size_bytes)
            if self._transaction.writes:
                self._known.update(page)

        if span[0] >= span[1]:
            return []
        return await self.rows.scan(
            span, on_page, reverse=reverse, limit=limit, page_size=self._page_size(), offset=offset
        )

    async def _rank(self, field: bytes) -> int:
        """Count the members before a field of the order."""
        rows, ranks = self.rows, self._ranks
        assert rows is not None, "a small sorted set is counted in memory"
        assert ranks is not None, "only a sorted set has ranks"
        if field >= ORDER + END:
            return len(self) // 2
        if not rows.is_long(field):
            return await ranks.before(field)
        low, _ = rows.group_of(field)
        return await ranks.before(low) + len(await self._scan_rows((low, field), len(self)))

    async def _skip(
        self, start: bytes, stop: bytes, offset: int, *, reverse: bool
    ) -> tuple[bytes, bytes]:
        """Return a span of the order without its first `offset` members, or its last."""
        rows, ranks = self.rows, self._ranks
        assert rows is not None, "a small sorted set is scanned in memory"
        assert ranks is not None, "only a sorted set has ranks"
        # The first member of the result, or the one after its last.
        rank = await self._rank(stop) - offset if reverse else await self._rank(start) + offset
        if not 0 < rank < len(self) // 2 or (field := await ranks.field_at(rank)) is None:
            return start, start
        if rows.is_long(field):
            low, _ = rows.group_of(field)
            ahead = rank - await ranks.before(low)
            field = (await self._scan_rows((low, ORDER + END), ahead + 1))[ahead][0]
        return (start, field) if reverse else (field, stop)

    def _charge_read(self, size_bytes: int, elements: int) -> None:
        """Charge the running request for items that were read."""
        due_bytes = min(size_bytes + ELEMENT_BYTES * elements, self._uncharged_bytes)
        charge(due_bytes)
        self._uncharged_bytes -= due_bytes

    def _mark(self, field: bytes, *, existed: bool) -> None:
        self.entry.is_changed = True
        self._scanned = None
        if self.rows is not None:
            self._changed.setdefault(field, existed)
            self._sought.add(field)

    def _fits_inline(self) -> bool:
        return self.entry.count <= INLINE_ITEMS_MAX and self.entry.items_bytes <= INLINE_BYTES_MAX

    async def _flush_if_large(self) -> None:
        if self._changed or (self.is_inline and not self._fits_inline()):
            await self.flush()

    def _page_size(self) -> int:
        entry = self.entry
        return max(1, min(PAGE_ROWS, _PAGE_BYTES * entry.count // (entry.items_bytes + 1)))


def _check_size(elements: int, size_bytes: int) -> None:
    if elements > ELEMENTS_MAX or size_bytes > READ_BYTES_MAX:
        raise ReplyError(
            f"ERR a command may read {ELEMENTS_MAX} elements or {READ_BYTES_MAX >> 20} MiB "
            "of a collection; use a smaller range or a cursor"
        )
