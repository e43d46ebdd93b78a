"""A key's row as a transaction holds it, and the items of its collection.

Every collection is a map of bytes to bytes, ordered by its *fields*. The modules of `commands`
choose fields so that the order serves their type. A small collection is stored in its key's row as
CBOR, so one read by key finds it. A larger one moves to the table `items`, and stays there.

Changes are kept in memory until `Items.flush`.
"""

from collections.abc import Sequence
from typing import cast

import cbor2

from phantomdb.base.budget import charge
from phantomdb.core.pacing import SLICE, Slices
from phantomdb.core.sql import Result, Statement
from phantomdb.core.sql.pool import byte_rows, integer_rows
from phantomdb.server.redis.limits import ELEMENT_BYTES, ELEMENTS_MAX, READ_BYTES_MAX
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.store.tables import ROW_BYTES, Kind, in_chunks, values_list
from phantomdb.server.redis.store.transaction import Access, Restart, Transaction

Item = tuple[bytes, bytes]

#: A collection with more items or bytes leaves its key's row.
INLINE_ITEMS_MAX = 256
INLINE_BYTES_MAX = 8 << 10
#: Up to this many rows are read or deleted one by one. A list of keys would span all shards.
POINTS_MAX = 8
#: Above every field: each starts with a position, a hash of six bytes or a letter.
END = b"\xff" * 16

_PAGE_BYTES = 4 << 20
_OWN = "id = $1 AND generation = $2"
_RANGE = f"{_OWN} AND field >= $3 AND field < $4"


class Entry:
    """One key. A missing or expired key has the kind `NONE`."""

    def __init__(self, key: bytes, row_id: bytes) -> None:
        self.key = key
        self.id = row_id
        self.kind = Kind.NONE
        self.value = b""
        #: Milliseconds by the cluster's clock.
        self.expires: int | None = None
        #: As it was read; 0 for a missing key.
        self.version = 0
        #: For a collection in the table `items`.
        self.generation: int | None = None
        #: The number of a collection's items, and their bytes.
        self.count = 0
        self.items_bytes = 0
        #: The position of a list's first element.
        self.head = 0
        #: For a key that follows a row: the row's version when the value was computed, and now.
        self.follows: int | None = None
        self.row_version: int | None = None
        self.items: Items | None = None
        self.is_changed = False

    @property
    def exists(self) -> bool:
        """Whether the key has a value."""
        return self.kind is not Kind.NONE

    @property
    def size_bytes(self) -> int:
        """What the key counts towards `maxmemory`."""
        content = len(self.value) if self.kind is Kind.STRING else self.items_bytes
        return ROW_BYTES + len(self.id) + content

    def reset(self, kind: Kind = Kind.NONE, value: bytes = b"", expires: int | None = None) -> None:
        """Replace the value; by default, delete the key."""
        self.is_changed |= self.exists or kind is not Kind.NONE
        self.kind, self.value, self.expires = kind, value, expires
        self.generation = self.items = self.follows = None
        self.count = self.items_bytes = self.head = 0

    def expire(self, expires: int | None) -> None:
        """Set or remove the time of expiry."""
        self.expires = expires
        self.is_changed = True


class Items:
    """The items of one collection."""

    def __init__(self, entry: Entry, transaction: Transaction, number: int, fresh: int) -> None:
        """`number` is the database, and `fresh` the generation to use if the items move."""
        self.entry = entry
        self._transaction = transaction
        self._number = number
        self.table = f"kv.items{number}"
        self._fresh = fresh
        self._generation = entry.generation
        #: All items of a small collection; of a large one, those that were read or written.
        self._known: dict[bytes, bytes] = cbor2.loads(entry.value) if entry.value else {}
        #: The fields of a large collection that are not written yet.
        self._changed: dict[bytes, None] = {}
        #: The fields of a large collection that were looked for, whether or not they exist.
        self._sought: set[bytes] = set()
        #: The last scan's arguments and result. A batch often repeats one, such as a top ten.
        self._scanned: tuple[object, list[Item]] | None = None
        #: The bytes that were put since the last flush.
        self.written_bytes = 0
        #: The stored bytes that no request has been charged for. A second read replaces the first.
        self._uncharged_bytes = entry.items_bytes + ELEMENT_BYTES * entry.count

    def __len__(self) -> int:
        return self.entry.count

    @property
    def is_inline(self) -> bool:
        """Whether the items are in the key's row."""
        return self._generation is None

    async def get(self, field: bytes) -> bytes | None:
        """Return the value of a field."""
        [value] = await self.get_many([field])
        return value

    async def get_many(self, fields: Sequence[bytes]) -> list[bytes | None]:
        """Return the values of fields."""
        known = self._known
        if not self.is_inline:
            missing = [it for it in fields if it not in known and it not in self._sought]
            select = f"SELECT field, value FROM {self.table}"
            async for some in Slices(missing, self._page_size()):
                for result in await self._read(self._by_field(select, some)):
                    rows = cast("list[Item]", result.rows)
                    self._charge_read(rows)
                    known.update(rows)
                self._sought.update(some)
        return [known.get(field) for field in fields]

    def put(self, field: bytes, value: bytes) -> bool:
        """Set a field, which must have been read or be new. Return whether it is new."""
        old, entry = self._known.get(field), self.entry
        growth_bytes = len(value) + (len(field) if old is None else -len(old))
        charge(growth_bytes + ELEMENT_BYTES if old is None else max(0, growth_bytes))
        entry.count += old is None
        entry.items_bytes += growth_bytes
        self.written_bytes += len(field) + len(value)
        self._known[field] = value
        self._mark(field)
        return old is None

    def remove(self, field: bytes) -> bool:
        """Remove a field, which must have been read. Return whether it existed."""
        old = self._known.pop(field, None)
        if old is not None:
            self.entry.count -= 1
            self.entry.items_bytes -= len(field) + len(old)
            self._mark(field)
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
        """Return items from `start` to before `stop`, in order. Takes time for `offset` too."""
        limit = len(self) if limit is None else min(limit, len(self))
        if start >= stop or offset >= len(self) or not limit:
            return []
        await self._flush_if_large()
        if self.is_inline:
            within = (item for item in self._known.items() if start <= item[0] < stop)
            return sorted(within, reverse=reverse)[offset : offset + limit]
        arguments = (start, stop, reverse, offset, limit)
        if self._scanned is None or self._scanned[0] != arguments:
            self._scanned = (
                arguments,
                await self._scan_table(start, stop, offset, limit, reverse=reverse),
            )
        return self._scanned[1].copy()

    async def _scan_table(
        self, start: bytes, stop: bytes, offset: int, limit: int, *, reverse: bool
    ) -> list[Item]:
        text = (
            f"SELECT field, value FROM {self.table} WHERE {_RANGE} "
            f"ORDER BY field {'DESC' if reverse else 'ASC'} LIMIT $5 OFFSET $6"
        )
        items: list[Item] = []
        size_bytes = 0
        while wanted := min(self._page_size(), limit - len(items)):
            parameters = (self.entry.id, self._generation, start, stop, wanted, offset)
            [result] = await self._read([(text, parameters)])
            page = [(field, value) for field, value in byte_rows(result)]
            items += page
            size_bytes += self._charge_read(page)
            _check_size(len(items), size_bytes)
            if self._transaction.writes:
                self._known.update(page)
            if len(page) < wanted:
                break
            last = page[-1][0]
            start, stop, offset = (start, last, 0) if reverse else (last + b"\0", stop, 0)
        return items

    async def count(self, start: bytes, stop: bytes) -> int:
        """Count the items from `start` to before `stop`."""
        await self._flush_if_large()
        if self.is_inline:
            return sum(start <= field < stop for field in self._known)
        text = f"SELECT count(*) FROM {self.table} WHERE {_RANGE}"
        [result] = await self._read([(text, (self.entry.id, self._generation, start, stop))])
        return integer_rows(result)[0][0]

    async def copy_from(self, source: "Items") -> None:
        """Fill an empty collection with the items of another."""
        await source.flush()
        entry, original = self.entry, source.entry
        entry.count, entry.head = original.count, original.head
        entry.items_bytes = self.written_bytes = original.items_bytes
        if source.is_inline:
            charge(original.items_bytes + ELEMENT_BYTES * original.count)
            self._known = dict(await source.all())
            return
        self._uncharged_bytes = original.items_bytes + ELEMENT_BYTES * original.count
        entry.generation = self._generation = self._fresh
        await self._transaction.write(
            f"INSERT INTO {self.table} SELECT $3::bytea, $4::int8, field, value "
            f"FROM {source.table} WHERE {_OWN}",
            (original.id, original.generation, entry.id, entry.generation),
        )

    async def flush(self) -> None:
        """Store the changes: in the entry's value, or by queued statements."""
        entry, known = self.entry, self._known
        if self.is_inline and self._fits_inline():
            entry.value = cbor2.dumps(known) if known else b""
            return
        if self.is_inline:
            entry.value, entry.generation = b"", self._fresh
            self._generation, self._changed = self._fresh, dict.fromkeys(known)
        changed, self._changed = self._changed, {}
        async for fields in Slices(changed):
            removed = [field for field in fields if field not in known]
            for text, parameters in self._by_field(f"DELETE FROM {self.table}", removed):
                await self._transaction.write(text, parameters)
            for chunk in in_chunks([field for field in fields if field in known]):
                values = [part for field in chunk for part in (field, known[field])]
                await self._transaction.write(
                    f"INSERT INTO {self.table} VALUES {values_list(len(chunk), 2, '$1, $2, ')} "
                    "ON CONFLICT (id, generation, field) DO UPDATE SET value = excluded.value",
                    (entry.id, self._generation, *values),
                    sum(map(len, values)),
                )

    def _charge_read(self, items: list[Item]) -> int:
        """Charge the running request for items that were read, and return their bytes."""
        size_bytes = sum(len(field) + len(value) for field, value in items)
        due_bytes = min(size_bytes + ELEMENT_BYTES * len(items), self._uncharged_bytes)
        charge(due_bytes)
        self._uncharged_bytes -= due_bytes
        return size_bytes

    def _mark(self, field: bytes) -> None:
        self.entry.is_changed = True
        self._scanned = None
        if not self.is_inline:
            self._changed[field] = None
            self._sought.add(field)

    def _fits_inline(self) -> bool:
        return self.entry.count <= INLINE_ITEMS_MAX and self.entry.items_bytes <= INLINE_BYTES_MAX

    async def _flush_if_large(self) -> None:
        if self._changed or (self.is_inline and not self._fits_inline()):
            await self.flush()

    def _page_size(self) -> int:
        return max(1, min(SLICE, _PAGE_BYTES * self.entry.count // (self.entry.items_bytes + 1)))

    def _by_field(self, head: str, fields: list[bytes]) -> list[Statement]:
        own = (self.entry.id, self._generation)
        if len(fields) > POINTS_MAX:
            return [(f"{head} WHERE {_OWN} AND field = ANY($3)", (*own, fields))]
        return [(f"{head} WHERE {_OWN} AND field = $3", (*own, field)) for field in fields]

    async def _read(self, statements: list[Statement]) -> list[Result]:
        if self._transaction.access is not Access.READ:
            return await self._transaction.run(statements)
        # Every write changes the version, so an equal one proves that the items match the row.
        check = (f"SELECT version FROM kv.keys{self._number} WHERE id = $1", (self.entry.id,))
        *results, version = await self._transaction.run([*statements, check])
        if [row[0] for row in version.rows] != [self.entry.version]:
            raise Restart(Access.SNAPSHOT)
        return results


def _check_size(elements: int, size_bytes: int) -> None:
    if elements > ELEMENTS_MAX or size_bytes > READ_BYTES_MAX:
        raise ReplyError(
            f"ERR a command may read {ELEMENTS_MAX} elements or {READ_BYTES_MAX >> 20} MiB "
            "of a collection; use a smaller range or a cursor"
        )
