"""Lets a full backup pass the damaged rows of dropped relations that are not collected yet.

A relation counts as dropped only if a descriptor has named it before. Storage that is still being
filled has no descriptor either, and the later backups of changes need its rows.
"""

from dataclasses import replace
from functools import lru_cache

import trio

from phantomdb.base.errors import Corrupted, PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.retries import retrying
from phantomdb.control.catalog.descriptors import Table, decode_any
from phantomdb.control.catalog.keys import TABLES
from phantomdb.core import Node
from phantomdb.core.changes import COUNTER_BITS, Changes, KeyRange, Page
from phantomdb.core.pacing import Pacer

_DESCRIPTORS = KeyRange.of_relation(ROWS_GROUP, TABLES & 0xFFFF_FFFF)
_CATALOG_PAGE_BYTES = 1 << 20
_SNAPSHOT_TOO_OLD = "72000"
#: How many backups keep their lists of dropped relations.
_BACKUPS_MAX = 8


async def read_rows(node: Node, keys: KeyRange, at: int, size_bytes: int) -> Page:
    """Return the first page of a full backup's part. Dropped relations may be left out."""
    changes = Changes(node.reactor)
    try:
        return await changes.read(keys, None, at, size_bytes, for_text=False)
    except PhantomError as error:
        if error.sqlstate != Corrupted.sqlstate:
            raise

    for number in await _dropped_at(node, at).numbers():
        dropped = KeyRange.of_relation(keys.group, number)
        if dropped.end <= keys.start or keys.end <= dropped.start:
            continue
        rest = replace(keys, start=dropped.end) if dropped.end < keys.end else None
        if keys.start < dropped.start:
            before = replace(keys, end=dropped.start)
            page = await changes.read(before, None, at, size_bytes, for_text=False)
            if page.rest:
                return Page(page.versions, replace(page.rest, end=keys.end))
            if bytes(page.versions):
                return Page(page.versions, rest)
        if rest is None:
            return Page(b"", None)
        keys = rest
    return await changes.read(keys, None, at, size_bytes, for_text=False)


class _DroppedRelations:
    """The dropped relations of one backup, which all its parts and pages share."""

    def __init__(self, node: Node, at: int) -> None:
        self._node = node
        self._at = at
        self._turn = trio.Lock()
        self._numbers: list[int] | None = None

    async def numbers(self) -> list[int]:
        """Return them in order. Only the first successful call reads the catalog."""
        async with self._turn:
            if self._numbers is None:
                self._numbers = sorted(await _dropped(self._node, self._at))
            return self._numbers


_dropped_at = lru_cache(_BACKUPS_MAX)(_DroppedRelations)


async def _dropped(node: Node, at: int) -> set[int]:
    """Return the relations that were dropped within the catalog's history, up to a timestamp."""

    def may_have_risen(error: PhantomError) -> bool:
        return error.sqlstate == _SNAPSHOT_TOO_OLD and floor != at

    async for attempt in retrying(may_have_risen, pause_s=0):
        floor = await _floor(node, at)
        with attempt:
            dropped = await _named(node, floor, at) - await _named(node, None, at)
    return dropped


async def _floor(node: Node, at: int) -> int:
    """Find by bisection, to a millisecond, where the history at the catalog's leader begins."""
    changes = Changes(node.reactor)
    no_keys = replace(_DESCRIPTORS, end=_DESCRIPTORS.start)
    gone, kept = 0, at
    while kept - gone > 1 << COUNTER_BITS:
        middle = (gone + kept) // 2
        try:
            await changes.read(no_keys, middle, at, 1, for_text=False)
            kept = middle
        except PhantomError as error:
            if error.sqlstate != _SNAPSHOT_TOO_OLD:
                raise
            gone = middle
    return kept


async def _named(node: Node, after: int | None, upto: int) -> set[int]:
    """Return the relations of the descriptors at `upto`, or of all versions of the changed ones."""
    changes, pacer = Changes(node.reactor), Pacer()
    numbers: set[int] = set()
    rest: KeyRange | None = _DESCRIPTORS
    while rest:
        page = await changes.read(rest, after, upto, _CATALOG_PAGE_BYTES, for_text=True)
        for table in map(decode_any, filter(None, page.rows())):
            if isinstance(table, Table):
                # An OID has no rows, but a read of its empty range may load the next block.
                numbers.update((table.oid, table.storage_id))
                for index in table.indexes:
                    numbers.update((index.oid, index.storage_id))
            await pacer.pause()
        rest = page.rest
    return numbers
