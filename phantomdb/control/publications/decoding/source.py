"""Reads row versions through the node, which `publications.rounds` answers for."""

import json
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import astuple, replace
from typing import Any

from phantomdb.control.publications.decoding.tables import Published, Row
from phantomdb.core.changes import KeyRange, Page

#: Makes some calls of one name at once, and returns their results.
type Call = Callable[[str, list[Any]], list[Any]]
_GROUPS_AT_ONCE = 16
_PAGE_BYTES = 256 << 10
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

        Each group is read as one range, so idle tables cost no requests. If a page has too much
        text, its range is read again from a single change on, with pages that double.
        """
        by_storage = {table.table.storage_id: table for table in tables}
        stored: dict[int, list[int]] = {}
        for number in sorted(by_storage):
            for group in by_storage[number].table.groups:
                stored.setdefault(group, []).append(number)
        self.groups |= stored.keys()

        unread = deque((_span(group, numbers), _PAGE_BYTES) for group, numbers in stored.items())
        while unread:
            ranges = [unread.popleft() for _ in range(min(len(unread), _GROUPS_AT_ONCE))]
            for (keys, size), page in zip(ranges, self._read(ranges, after, upto), strict=True):
                found = [
                    (by_storage[storage_id], rows)
                    for storage_id, rows in page.by_relation()
                    if storage_id in by_storage
                ]
                calls = [
                    (table.database, table.encoded, table.types, rows, size)
                    for table, rows in found
                ]
                texts = self._call("text", calls) if calls else []
                if None in texts:
                    unread.append((keys, PAGE_BYTES_MIN))
                    continue
                if page.rest:
                    rest = _skip_unpublished(page.rest, stored[keys.group])
                    unread.append((rest, min(2 * size, _PAGE_BYTES)))
                for (table, _), text in zip(found, texts, strict=True):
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


def _span(group: int, numbers: list[int]) -> KeyRange:
    first, last = (KeyRange.of_relation(group, numbers[at]) for at in (0, -1))
    return replace(first, end=last.end)


def _skip_unpublished(rest: KeyRange, numbers: list[int]) -> KeyRange:
    number = int.from_bytes(rest.start[4:8])
    remaining = numbers[bisect_left(numbers, number) :]
    return rest if remaining[0] == number else _span(rest.group, remaining)
