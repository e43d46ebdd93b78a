"""Reads descriptors and pages of rows at one timestamp, for as long as that takes."""

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial

import trio

from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.retries import TRANSIENT_SQL, retrying
from phantomdb.base.troubles import Troubles
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.holds import encode_hold
from phantomdb.control.catalog.keys import HOLDS
from phantomdb.core import Node
from phantomdb.core.changes import COUNTER_BITS, Changes, KeyRange, Page
from phantomdb.core.rows import RowWrite
from phantomdb.server.admin.changes.partitions import descriptor

logger = logging.getLogger("phantomdb.repair")


#: A worker hashes a page in one step, so pages are small.
PAGE_BYTES = 128 << 10
#: Nodes keep versions for a minute anyway, so the hold is first written after this interval.
RENEW_S = 10.0
#: How long the hold of a killed node lasts.
_HOLD_S = 600
_RELEASE_S = 2.0
#: An attempt itself waits ten seconds for a leader.
_ATTEMPTS = 3
_RETRY_S = 0.5


async def retried[T](read: Callable[[], Awaitable[T]]) -> T:
    """Repeat a read after a lost leader or a conflict. Raises the last `PhantomError`."""
    async for attempt in retrying(TRANSIENT_SQL, attempts=_ATTEMPTS, pause_s=_RETRY_S):
        with attempt:
            result = await read()
    return result


class Snapshot:
    """The cluster at one timestamp. Reads raise 72000 once its versions are gone."""

    def __init__(self, node: Node, at: int) -> None:
        self.changes = Changes(node.reactor)
        self._node = node
        self._at = at
        self._hold_name = f"verify-{node.id}"
        self._renew_at = trio.current_time() + RENEW_S
        self._may_hold = False
        self._troubles = Troubles(logger)

    async def descriptor(self, oid: int) -> bytes | None:
        """Return an object's descriptor, if it exists."""
        found = await retried(partial(descriptor, self.changes, oid, self._at))
        return found[1] if found else None

    async def table(self, oid: int) -> Table | None:
        """Return a table, if it exists."""
        encoded = await self.descriptor(oid)
        return Table.decode(encoded) if encoded else None

    async def scan(self, keys: KeyRange, visit: Callable[[Page], Awaitable[None]]) -> None:
        """Pass each page of a range to `visit`."""
        rest: KeyRange | None = keys
        while rest:
            await self._renew()
            read = partial(self.changes.read, rest, None, self._at, PAGE_BYTES, for_text=True)
            page = await retried(read)
            await visit(page)
            if rest := page.rest:
                # Like all bulk work, a scan leaves the disk to the log while its syncs are slow.
                await trio.sleep(self._node.stats()["bulk_pause_ms"] / 1_000)

    async def _renew(self) -> None:
        if trio.current_time() < self._renew_at:
            return
        self._may_hold = True
        fields = {"name": self._hold_name, "kind": "verify", "detail": "", "role": ""}
        expiry = self._node.hlc() + (_HOLD_S * 1_000 << COUNTER_BITS)
        row = RowWrite(HOLDS, [self._hold_name], encode_hold(fields, self._at, expiry), None)
        # Without the hold a later read may fail, but it cannot be wrong.
        with self._troubles.logged("renew the hold of a verification"):
            await self._node.write_rows(ROWS_GROUP, [row])
        self._renew_at = trio.current_time() + RENEW_S

    async def release(self) -> None:
        """Release the hold, even if the task is cancelled. After a failure it expires by itself."""
        if self._may_hold:
            row = RowWrite(HOLDS, [self._hold_name], None, None)
            with (
                trio.move_on_after(_RELEASE_S, shield=True),
                self._troubles.logged("release the hold of a verification"),
            ):
                await self._node.write_rows(ROWS_GROUP, [row])


@asynccontextmanager
async def snapshot_now(node: Node) -> AsyncIterator[Snapshot]:
    """Take a snapshot with all acknowledged commits."""
    at, _ = await retried(Changes(node.reactor).now)
    snapshot = Snapshot(node, at)
    try:
        yield snapshot
    finally:
        await snapshot.release()
