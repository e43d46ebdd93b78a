"""The rows of one large collection in the table `items`.

A field is part of its row's key, whose length is limited. So a collection with long fields has a
*prefix length*, and a longer field is stored *abbreviated*: as that prefix and a digest, with the
rest at the start of the row's value. Abbreviated fields with equal prefixes form a *group*. Rows
sort like their fields except within a group, so a scan reads whole groups and sorts them.
"""

from collections.abc import Callable, Sequence
from functools import cache
from hashlib import sha256
from string.templatelib import Template
from typing import cast

from phantomdb.base.sql_templates import Statement, cached_text, join, placeholders, render_text
from phantomdb.core.sql import Result
from phantomdb.core.sql.pool import byte_rows, integer_rows
from phantomdb.server.redis.store.tables import in_chunks, items_table, keys_table
from phantomdb.server.redis.store.transaction import Access, Restart, Transaction

type Item = tuple[bytes, bytes]

#: Up to this many rows are read or deleted one by one.
POINTS_MAX = 8
#: Its bytes all differ, so two occurrences cannot overlap.
SEPARATOR = b"\xf7\x01\xd3\x9a\xc0\x1e"
#: Up to this many consecutive positions differ in their last two bytes.
RUN_ROWS_MAX = 1 << 16

#: Those bytes, for two runs.
_HIGH_BYTES = b"".join(bytes([byte]) * 256 for byte in range(256)) * 2
_LOW_BYTES = bytes(range(256)) * 512
#: The prefix length, unless longer fields are already stored in full.
_PREFIX_BYTES = 1_024
#: No row's key is longer.
_ROW_KEY_BYTES_MAX = 8 << 10
_AFTER_DIGESTS = b"\xff" * 33
_LENGTH_BYTES = 4
_OWN = t"id = $1 AND generation = $2"


class _Statements:
    """The texts of the statements on one database's items. `$1` and `$2` are always the owner."""

    def __init__(self, number: int) -> None:
        own = t"FROM {items_table(number):q} WHERE {_OWN:q}"
        self.longest_field = render_text(t"SELECT coalesce(max(length(field)), 0) {own:q}")
        self.get_one = render_text(t"SELECT field, value {own:q} AND field = $3")
        self.get_many = render_text(t"SELECT field, value {own:q} AND field = ANY($3)")
        self.delete_one = render_text(t"DELETE {own:q} AND field = $3")
        self.delete_many = render_text(t"DELETE {own:q} AND field = ANY($3)")
        self.version = render_text(t"SELECT version FROM {keys_table(number):q} WHERE id = $1")

        span = t"{own:q} AND field >= $3 AND field < $4"
        self.count = render_text(t"SELECT count(*) {span:q}")
        self.values = render_text(t"SELECT value {span:q} ORDER BY field")
        joined = t"string_agg(field, ''::bytea), string_agg(value, $5::bytea)"
        self.joined_values = render_text(t"SELECT {joined:q} {span:q}")

        page = t"LIMIT $5 OFFSET $6"
        self.fields = render_text(t"SELECT field {span:q} ORDER BY field ASC {page:q}")
        self.items = render_text(t"SELECT field, value {span:q} ORDER BY field ASC {page:q}")
        self.reversed = render_text(t"SELECT field, value {span:q} ORDER BY field DESC {page:q}")


_statements_of = cache(_Statements)


@cached_text
def _upsert_items(number: int, count: int) -> Template:
    rows = join(", ", (t"($1, $2, {placeholders(3 + 2 * at, 2):q})" for at in range(count)))
    return (
        t"INSERT INTO {items_table(number):q} VALUES {rows:q} "
        t"ON CONFLICT (id, generation, field) DO UPDATE SET value = excluded.value"
    )


@cached_text
def _copy_items(source: int, target: int) -> Template:
    return (
        t"INSERT INTO {items_table(target):q} SELECT $3::bytea, $4::int8, field, value "
        t"FROM {items_table(source):q} WHERE {_OWN:q}"
    )


class ItemRows:
    """Reads and writes the rows. A *stored* field is the one in a row's key."""

    def __init__(
        self, transaction: Transaction, number: int, owner: tuple[bytes, int], version: int
    ) -> None:
        """`owner` is the ID and the generation in the key's row, which was read at `version`."""
        self._transaction = transaction
        self._sql = _statements_of(number)
        self.number = number
        self.owner = owner
        self._version = version
        #: 0 while all fields are stored in full.
        self.prefix_bytes = 0

    def is_long(self, field: bytes) -> bool:
        """Whether a field is, or would be, abbreviated."""
        return 0 < self.prefix_bytes < len(field)

    def stored(self, field: bytes) -> bytes:
        """Return the stored form of a field."""
        return field[: self.prefix_bytes] + sha256(field).digest() if self.is_long(field) else field

    def group_of(self, field: bytes) -> tuple[bytes, bytes]:
        """Return the stored bounds of a long field's group."""
        prefix = field[: self.prefix_bytes]
        return prefix + b"\0", prefix + _AFTER_DIGESTS

    async def allow_long_fields(self) -> None:
        """Choose a prefix length that leaves the existing rows as they are."""
        text = self._sql.longest_field
        [[longest]] = integer_rows(await self._transaction.query(text, *self.owner))
        self.prefix_bytes = max(_PREFIX_BYTES, longest)

    async def get(self, fields: Sequence[bytes]) -> list[Item]:
        """Return the items that exist of some fields."""
        stored = [field for field in map(self.stored, fields) if len(field) <= _ROW_KEY_BYTES_MAX]
        results = await self._read(self._by_field(self._sql.get_one, self._sql.get_many, stored))
        return self._expanded([row for result in results for row in byte_rows(result)])

    async def put(self, items: Sequence[Item]) -> None:
        """Queue the insertion or the update of items."""
        for chunk in in_chunks(items):
            rows = map(self._row, chunk) if self.prefix_bytes else chunk
            values = [part for row in rows for part in row]
            text = _upsert_items(self.number, len(chunk))
            await self._transaction.write(text, (*self.owner, *values), sum(map(len, values)))

    async def delete(self, fields: Sequence[bytes]) -> None:
        """Queue the deletion of fields."""
        stored = [field for field in map(self.stored, fields) if len(field) <= _ROW_KEY_BYTES_MAX]
        for text, parameters in self._by_field(self._sql.delete_one, self._sql.delete_many, stored):
            await self._transaction.write(text, parameters)

    async def copy_from(self, source: ItemRows) -> None:
        """Queue a copy of all rows of another collection."""
        self.prefix_bytes = source.prefix_bytes
        text = _copy_items(source.number, self.number)
        await self._transaction.write(text, (*source.owner, *self.owner))

    async def scan(
        self,
        span: tuple[bytes, bytes],
        on_page: Callable[[list[Item]], None],
        *,
        reverse: bool,
        limit: int,
        page_size: int,
        offset: int = 0,
    ) -> list[Item]:
        """Return the items from one field to before another. `offset` counts stored fields."""
        start, stop = span
        low = self.group_of(start)[0] if self.is_long(start) else start
        high = self.group_of(stop)[1] if self.is_long(stop) else stop
        text = self._sql.reversed if reverse else self._sql.items
        items: list[Item] = []
        while (wanted := min(page_size, limit - len(items))) > 0:
            rows = await self._select(text, (low, high), wanted, offset)
            is_last = len(rows) < wanted
            if not is_last:
                last = rows[-1][0]
                edge = self.group_of(last) if self.is_long(last) else (last, last + b"\0")
                low, high, offset = (low, edge[0], 0) if reverse else (edge[1], high, 0)
                if self.is_long(last):
                    rows = [row for row in rows if not edge[0] <= row[0] < edge[1]]
                    rows += await self._select_all(edge, page_size)
            page = self._expanded(rows)
            if self.prefix_bytes:
                page = sorted((item for item in page if start <= item[0] < stop), reverse=reverse)
            on_page(page)
            items += page
            if is_last:
                break
        return items[:limit]

    async def values_at(self, positions: range) -> list[bytes]:
        """Return the values of a list, whose fields are consecutive numbers of eight bytes.

        One joined string costs a third of what as many rows do. It is used if the fields prove its
        order, and if no value contains the separator.
        """
        parameters = (*self.owner, positions.start.to_bytes(8), positions.stop.to_bytes(8))
        [result] = await self._read([(self._sql.joined_values, (*parameters, SEPARATOR))])
        fields, values = (joined or b"" for joined in byte_rows(result)[0])
        counted = slice(first := positions.start % RUN_ROWS_MAX, first + len(positions))
        is_ordered = fields[6::8] == _HIGH_BYTES[counted] and fields[7::8] == _LOW_BYTES[counted]
        if is_ordered and len(found := values.split(SEPARATOR, len(positions))) == len(positions):
            return found
        [result] = await self._read([(self._sql.values, parameters)])
        return [value for [value] in byte_rows(result)]

    async def stored_fields(
        self, span: tuple[bytes, bytes], limit: int, offset: int = 0
    ) -> list[bytes]:
        """Return stored fields between stored bounds, in order."""
        return [field for [field] in await self._select(self._sql.fields, span, limit, offset)]

    async def count(self, low: bytes, high: bytes) -> int:
        """Count the rows between stored bounds."""
        if low >= high:
            return 0
        [result] = await self._read([(self._sql.count, (*self.owner, low, high))])
        return integer_rows(result)[0][0]

    def _row(self, item: Item) -> Item:
        field, value = item
        if not self.is_long(field):
            return item
        rest = field[self.prefix_bytes :]
        return self.stored(field), len(rest).to_bytes(_LENGTH_BYTES) + rest + value

    def _expanded(self, rows: list[list[bytes]]) -> list[Item]:
        items = cast("list[Item]", list(map(tuple, rows)))
        if self.prefix_bytes:
            for at, (field, value) in enumerate(items):
                if self.is_long(field):
                    end = _LENGTH_BYTES + int.from_bytes(value[:_LENGTH_BYTES])
                    items[at] = field[: self.prefix_bytes] + value[_LENGTH_BYTES:end], value[end:]
        return items

    async def _select(
        self, text: str, span: tuple[bytes, bytes], limit: int, offset: int = 0
    ) -> list[list[bytes]]:
        [result] = await self._read([(text, (*self.owner, *span, limit, offset))])
        return byte_rows(result)

    async def _select_all(self, span: tuple[bytes, bytes], page_size: int) -> list[list[bytes]]:
        rows = page = await self._select(self._sql.items, span, page_size)
        while len(page) == page_size:
            page = await self._select(self._sql.items, (page[-1][0] + b"\0", span[1]), page_size)
            rows = rows + page
        return rows

    def _by_field(self, of_one: str, of_many: str, stored: list[bytes]) -> list[Statement]:
        if len(stored) > POINTS_MAX:
            return [(of_many, (*self.owner, stored))]
        return [(of_one, (*self.owner, field)) for field in stored]

    async def _read(self, statements: list[Statement]) -> list[Result]:
        if not statements:
            return []
        if self._transaction.access is not Access.READ:
            return await self._transaction.run(statements)
        # Every write changes the version, so an equal one proves that the items match the row.
        check = (self._sql.version, self.owner[:1])
        *results, version = await self._transaction.run([*statements, check])
        if [row[0] for row in version.rows] != [self._version]:
            raise Restart(Access.SNAPSHOT)
        return results
