"""Extends the journal by one window of commits after another, starts new slots, and trims.

The leader of the local tables does this. Two nodes may both do so for a moment, which is safe:
each write compares the head's version. A child process decodes, and rows pass here only as bytes.
"""

import json
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import astuple, replace
from functools import partial
from typing import Any

import cbor2
import trio

from phantomdb.base.errors import Conflict, PhantomError, by_sqlstate
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.catalog.decisions import UndefinedObject
from phantomdb.control.catalog.descriptors import decode_any
from phantomdb.control.catalog.holds import HEAD
from phantomdb.control.catalog.keys import HOLDS, LOGICAL_MESSAGES
from phantomdb.control.publications.decoding.source import PAGE_BYTES_MIN
from phantomdb.control.publications.journal import (
    SNAPSHOT_HOLD,
    SNAPSHOT_TTL_S,
    Head,
    chunk_deletions,
    chunk_writes,
    hold,
)
from phantomdb.control.publications.service import SlotService
from phantomdb.control.publications.slots import LEASE_S, Slot
from phantomdb.control.publications.views import room_bytes
from phantomdb.core import Node
from phantomdb.core.changes import Changes, KeyRange, Page, seconds
from phantomdb.core.rows import RowSpan, RowWrite

logger = logging.getLogger("phantomdb.publications")

#: Answers a call of the child, given its name and a list of argument lists.
type Serve = Callable[[str, list[Any]], Awaitable[object]]
#: Sends a request to the child, and returns its result.
type Request = Callable[[Mapping[str, object], Serve], Awaitable[Any]]

_HOLD = "replication slots"
_HOLD_TTL_S = 86_400
#: The interval at which the mark and its hold advance without any published change.
_IDLE_MARK_S = 5
_PAGE_BYTES = 256 << 10
#: The chunks of one log entry: their bytes when written, and their number when deleted.
_WRITE_BYTES = 512 << 10
_TRIM_CHUNKS = 500
_SNAPSHOT_TOO_OLD = "72000"
_TOO_MUCH_TEXT = "54000"
_DAMAGED = "XX001"
_TYPE_NAMES = """
    SELECT t.oid, n.nspname, t.typname FROM pg_catalog.pg_type t
    JOIN pg_catalog.pg_namespace n ON n.oid = t.typnamespace WHERE t.oid < $1
"""


class _Unprintable(PhantomError):
    """A change has no text, however often it is tried."""

    def __init__(self, database: int, message: str) -> None:
        super().__init__(message)
        self.database = database


class Rounds:
    """One decoder's work. After an error, it must be replaced together with its child."""

    def __init__(self, service: SlotService, request: Request) -> None:
        self._service = service
        self._node = service.node
        self._changes = Changes(service.node.reactor)
        self._request = request
        self._head = Head()
        #: The end of the last window. It is ahead of the stored mark while nothing is published.
        self._mark = 0
        #: The number and LSN of the next chunk, and of the last chunk that began a transaction.
        self._next = self._restart = (0, 0)
        self._unwritten: list[RowWrite] = []

    async def step(self) -> bool | None:
        """Run a round. Returns whether it found work, or `None` once no slot needs the journal."""
        # The head is read first, so no slot that has started before its mark is missed.
        head = await self._service.journal.read()
        if head.version != self._head.version:
            self._head = head
            self._mark = head.mark
        slots = await self._live_slots()
        started = [slot for slot in slots if slot.confirmed_lsn]
        await self._trim(min((slot.restart_chunk for slot in started), default=head.end_chunk))
        if not slots:
            await self._retire()
            return None

        upto, wall_us = await self._changes.now()
        if upto <= self._mark:
            return False
        lsn = head.end_lsn if started else await self._service.idle_lsn(head)
        self._next = (head.end_chunk, lsn)
        try:
            transactions = (
                await self._decode(started, upto, wall_us) if started else head.transactions
            )
        except _Unprintable as error:
            await self._write(self._head, [])  # This fences a former decoder.
            for slot in started:
                if slot.database == error.database:
                    await self._invalidate(slot, error.message)
            raise
        except PhantomError as error:
            if error.sqlstate == _SNAPSHOT_TOO_OLD:
                # This fails if the window is gone only because another decoder has passed it.
                await self._write(self._head, [])
                for slot in started:
                    await self._invalidate(slot, f"its changes are gone: {error.message}")
            raise
        self._mark = upto

        new = [slot for slot in slots if not slot.confirmed_lsn]
        is_requested = self._service.journal.requested > head.mark
        has_work = bool(new) or is_requested or transactions > head.transactions
        if has_work or seconds(upto, head.mark) >= _IDLE_MARK_S:
            await self._commit(transactions, new)
        return has_work

    async def _live_slots(self) -> list[Slot]:
        """Start, drop and invalidate slots. Returns those that need the journal."""
        store = self._service.slots
        head = self._head
        start = partial(_started_at_head, head)
        live = []
        for slot in await store.read():
            room = room_bytes(slot, head, self._service.limit_bytes())
            is_orphan = not slot.holder or seconds(self._node.hlc(), slot.version) > 3 * LEASE_S
            if slot.is_temporary and is_orphan:
                with suppress(Conflict):
                    await store.remove(slot)
                    continue
            if room is not None and room < 0:
                await self._invalidate(slot, "it exceeded the maximum reserved size")
            elif slot.key in head.starting and not slot.confirmed_lsn:
                with suppress(UndefinedObject):
                    live.append(await store.update(slot, start))
            elif not slot.loss:
                live.append(slot)
        return live

    async def _invalidate(self, slot: Slot, why: str) -> None:
        with suppress(UndefinedObject):
            await self._service.slots.update(slot, lambda stored: replace(stored, loss=why))
            logger.error("replication_slot_lost %s: %s", slot.name, why)

    async def _write(self, head: Head, others: list[RowWrite]) -> None:
        self._head = await self._service.journal.write(head, others)

    async def _trim(self, needed: int) -> None:
        while (first := self._head.first_chunk) < min(needed, self._head.end_chunk):
            end = min(needed, self._head.end_chunk, first + _TRIM_CHUNKS)
            await self._write(
                replace(self._head, first_chunk=end), chunk_deletions(range(first, end))
            )

    async def _retire(self) -> None:
        """Release the hold, and delete the chunks of an unfinished round."""
        head = self._head
        if head.mark:
            retired = replace(head, mark=0, end_chunk=head.written_chunk, starting=[])
            await self._write(retired, [RowWrite(HOLDS, [_HOLD], None, None)])
            await self._trim(retired.end_chunk)

    async def _decode(self, slots: Sequence[Slot], upto: int, wall_us: int) -> int:
        """Write a window's chunks, and return the journal's count of transactions."""
        request = {
            "name": "decode",
            "databases": sorted({slot.database for slot in slots}),
            "after": self._mark,
            "upto": upto,
            "wall_us": wall_us,
            "lsn": self._head.end_lsn,
            "transactions": self._head.transactions,
        }
        transactions, groups = await self._request(request, self._serve)

        # Abandoning a shard removes its rows without leaving versions.
        store = self._service.survey.store
        if any(group > ROWS_GROUP for group in groups):
            await store.refresh()
        for group in groups:
            if (placement := store.placements.get(group)) and placement.emptied_at >= self._mark:
                raise by_sqlstate(_SNAPSHOT_TOO_OLD, f"group {group} was lost with its nodes")
        return int(transactions)

    async def _commit(self, transactions: int, new: Sequence[Slot]) -> None:
        """Store the window's end, which is also the start and the snapshot of the new slots."""
        mark = self._mark
        now = self._node.hlc()
        self._unwritten.append(hold(_HOLD, mark, now, _HOLD_TTL_S))
        for snapshot in filter(None, (slot.snapshot for slot in new)):
            self._unwritten.append(hold(SNAPSHOT_HOLD + snapshot, mark, now, SNAPSHOT_TTL_S))
        end_chunk, end_lsn = self._next
        head = replace(self._head, mark=mark, end_chunk=end_chunk, end_lsn=end_lsn)
        await self._flush(
            replace(head, transactions=transactions, starting=[slot.key for slot in new])
        )

    async def _flush(self, head: Head) -> None:
        written_chunk = max(head.written_chunk, self._next[0])
        await self._write(replace(head, written_chunk=written_chunk), self._unwritten)
        self._unwritten = []

    async def _serve(self, name: str, calls: list[Any]) -> object:
        """Run some calls of `decoding.source` at once."""
        handlers: dict[str, Callable[..., Awaitable[object]]] = {
            "read": self._read,
            "text": self._text,
            "append": self._append,
            "types": self._type_names,
        }
        results: list[object] = [None] * len(calls)

        async def run(at: int) -> None:
            try:
                results[at] = await handlers[name](*calls[at])
            except PhantomError as error:
                results[at] = error

        async with trio.open_nursery() as nursery:
            for at in range(len(calls)):
                nursery.start_soon(run, at)
        for result in results:
            if isinstance(result, PhantomError):
                raise result
        return results

    async def _read(self, keys: list[Any], after: int | None, upto: int, size_bytes: int) -> object:
        page = await self._changes.read(KeyRange(*keys), after, upto, size_bytes, for_text=True)
        return bytes(page.versions), page.rest and astuple(page.rest)

    async def _text(
        self, database: int, table: bytes, types: list[bytes], rows: bytes, size_bytes: int
    ) -> bytes | None:
        """Return a page as JSON, or `None` if the child must read a smaller one."""
        try:
            return await self._changes.text(database, table, Page(rows, None), types)
        except PhantomError as error:
            if error.sqlstate == _TOO_MUCH_TEXT and size_bytes > PAGE_BYTES_MIN:
                return None
            if error.sqlstate in (_TOO_MUCH_TEXT, _DAMAGED):
                why = f'a row of table "{decode_any(table).name}" cannot be sent: {error.message}'
                raise _Unprintable(database, why) from error
            raise

    async def _append(self, data: bytes, restart_lsn: int) -> None:
        number, lsn = self._next
        if lsn == restart_lsn:
            self._restart = self._next
        self._unwritten += chunk_writes(number, data, lsn, self._restart)
        self._next = (number + 1, lsn + len(data))
        if sum(len(write.value or b"") for write in self._unwritten) >= _WRITE_BYTES:
            await self._flush(self._head)

    async def _type_names(self, database: int) -> object:
        with await self._node.connect() as db:
            found = await db.execute(
                "SELECT datname FROM pg_catalog.pg_database WHERE oid = $1", database
            )
        with await self._node.connect(database=found.rows[0][0] if found.rows else "") as db:
            return (await db.execute(_TYPE_NAMES, FIRST_USER_OID)).rows


def _started_at_head(head: Head, slot: Slot) -> Slot:
    if slot.confirmed_lsn:
        return slot
    return replace(
        slot, confirmed_lsn=head.end_lsn, restart_lsn=head.end_lsn, restart_chunk=head.end_chunk
    )


async def sweep(node: Node) -> None:
    """Delete logical messages, whose versions the decoder's hold keeps, and expired snapshots."""
    changes = Changes(node.reactor)
    rest: KeyRange | None = KeyRange.of_system(LOGICAL_MESSAGES)
    while rest:
        page = await changes.read(rest, None, node.hlc(), _PAGE_BYTES, for_text=True)
        if keys := [cbor2.loads(row)[:1] for row in page.rows()]:
            await node.write_rows(
                ROWS_GROUP, [RowWrite(LOGICAL_MESSAGES, key, None, None) for key in keys]
            )
        rest = page.rest

    [holds] = await node.read_rows(ROWS_GROUP, [RowSpan(HOLDS)])
    for row in holds:
        name = json.loads(row.value[HEAD.size :])["name"]
        if name.startswith(SNAPSHOT_HOLD) and HEAD.unpack_from(row.value)[1] < node.hlc():
            await node.write_rows(ROWS_GROUP, [RowWrite(HOLDS, [name], None, row.version)])
