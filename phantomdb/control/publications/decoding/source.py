"""Reads row versions by calls to the node, where `publications.rounds` serves them."""

import json
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import astuple, replace
from typing import Any

from phantomdb.control.publications.decoding.tables import Published, Row
from phantomdb.core.changes import KeyRange, Page

#: A batched RPC: calls one method once for each argument list, and returns the results.
type Call = Callable[[str, list[Any]], list[Any]]
_GROUPS_AT_ONCE = 16
_PAGE_BYTES = 256 << 10
#: The bytes of a storage key that hold its relation's storage ID. The set comes before them.
_STORAGE_ID = slice(4, 8)
#: A page of this size has a single change.
PAGE_BYTES_MIN = 1


class Source:
    """The cluster's history."""

    def __init__(self, call: Call) -> None:
        self._call = call
        #: The groups that have been read.
        self.groups: set[int] = set()

    def system_rows(
        self, relation: int, after: int | None, upto: int
    ) -> Iterator[tuple[int, bytes, bytes]]:
        """Yield the commits of a system relation, as `Page.commits` does."""
        rest: KeyRange | None = KeyRange.of_system(relation)
        while rest:
            [page] = self._read([(rest, _PAGE_BYTES)], after, upto)
            yield from page.commits()
            rest = page.rest

    def changes(
        self, tables: Iterable[Published], after: int | None, upto: int
    ) -> Iterator[tuple[Published, int, Row | None, Row | None]]:
        """Yield the table, timestamp, old and new row of each change; without `after`, all rows.

        Each group is read as one range, so idle tables cost no requests. If a page's rows exceed
        the limit when converted to text, its range is read again, starting with a page of one
        change and doubling the page size each time.
        """
        by_storage = {table.table.storage_id: table for table in tables}
        storage_ids_by_group: dict[int, list[int]] = {}
        for table_storage_id in sorted(by_storage):
            for group in by_storage[table_storage_id].table.groups:
                storage_ids_by_group.setdefault(group, []).append(table_storage_id)
        self.groups |= storage_ids_by_group.keys()

        unread = deque(
            (_span(group, storage_ids), _PAGE_BYTES)
            for group, storage_ids in storage_ids_by_group.items()
        )
        while unread:
            ranges = [unread.popleft() for _ in range(min(len(unread), _GROUPS_AT_ONCE))]
            for (keys, size), page in zip(ranges, self._read(ranges, after, upto), strict=True):
                published_rows = [
                    (by_storage[storage_id], rows)
                    for storage_id, rows in page.by_relation()
                    if storage_id in by_storage
                ]
                calls = [
                    (table.database, table.encoded, table.types, rows, size)
                    for table, rows in published_rows
                ]
                texts = self._call("text", calls) if calls else []
                # The node returns no text for rows that exceed the limit.
                if None in texts:
                    unread.append((keys, PAGE_BYTES_MIN))
                    continue
                if page.rest:
                    rest = _skip_unpublished(page.rest, storage_ids_by_group[keys.group])
                    unread.append((rest, min(2 * size, _PAGE_BYTES)))
                for (table, _), text in zip(published_rows, texts, strict=True):
                    for at, _, old, new in json.loads(text):
                        yield table, int(at), old, new

    def type_names(self, database: int) -> dict[int, tuple[str, str]]:
        """Return the schemas and names of the built-in types, and of a database's extensions."""
        [rows] = self._call("types", [[database]])
        return {oid: (schema, name) for oid, schema, name in rows}

    def _read(self, ranges: list[tuple[KeyRange, int]], after: int | None, upto: int) -> list[Page]:
        pages = self._call(
            "read", [(astuple(key_range), after, upto, size) for key_range, size in ranges]
        )
        return [Page(versions, rest and KeyRange(*rest)) for versions, rest in pages]


def _span(group: int, storage_ids: list[int]) -> KeyRange:
    first, last = (KeyRange.of_relation(group, storage_ids[at]) for at in (0, -1))
    return replace(first, end=last.end)


def _skip_unpublished(rest: KeyRange, storage_ids: list[int]) -> KeyRange:
    storage_id = int.from_bytes(rest.start[_STORAGE_ID])
    remaining = storage_ids[bisect_left(storage_ids, storage_id) :]
    return rest if remaining[0] == storage_id else _span(rest.group, remaining)
