"""The slots and the exported snapshot that one connection or one call of a function holds."""

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field, replace

import trio

from phantomdb.base.errors import Conflict, InUse, Refused, by_sqlstate
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.retries import retrying
from phantomdb.control.catalog.decisions import UndefinedObject
from phantomdb.control.catalog.holds import HEAD
from phantomdb.control.catalog.keys import HOLDS
from phantomdb.control.publications.journal import (
    POLL_S,
    SNAPSHOT_HOLD,
    SNAPSHOT_TTL_S,
    Journal,
    behind,
    hold,
)
from phantomdb.control.publications.slots import Slot, Slots
from phantomdb.core import Node
from phantomdb.core.changes import seconds
from phantomdb.core.rows import RowSpan, RowWrite

_RENEW_S = 2
#: A node needs a moment to notice that a consumer has left, so an active slot is tried this long.
RELEASE_S = 3
#: The longest wait for the decoder to start a new slot.
_CREATE_S = 600
_RETRY_S = 0.1


@dataclass(slots=True)
class Holder:
    """Its methods raise `PhantomError`."""

    node: Node
    slots: Slots
    journal: Journal
    #: It is unique in the cluster.
    identifier: str
    pid: int | None
    database: int
    database_name: str
    held: dict[str, Slot] = field(default_factory=dict)
    snapshot: str | None = None
    #: An event that ends the waits of the current command. Writes are never interrupted, because
    #: a slot could then be stored as held and be missing from `held`.
    interruption: trio.Event = field(default_factory=trio.Event)
    _snapshot_renewed: int = 0

    def check_not_interrupted(self) -> None:
        """Raise 57014 if the current command was interrupted."""
        if self.interruption.is_set():
            raise by_sqlstate("57014", "canceling statement due to user request")

    async def _pause(self, duration_s: float) -> None:
        with trio.move_on_after(duration_s):
            await self.interruption.wait()
        self.check_not_interrupted()

    async def create(self, name: str, *, is_temporary: bool, has_snapshot: bool) -> Slot:
        """Create a slot, and wait until the decoder has chosen its start."""
        now = self.node.hlc()
        snapshot = f"{now:016X}-{self.pid:08X}-1" if has_snapshot else None
        slot = Slot(name, now, self.node.cluster, self.database, self.database_name)
        slot = replace(slot, snapshot=snapshot, holder=self.identifier, pid=self.pid)
        await self.slots.add(slot)
        self.held[name] = slot
        self.snapshot = snapshot
        stays_held = False
        try:
            while not (slot := await self.slots.named(name)).confirmed_lsn:
                slot.check_not_lost()
                if seconds(self.node.hlc(), now) > _CREATE_S:
                    raise behind(_CREATE_S)
                await self.renew()
                await self._pause(2 * POLL_S)
            self.check_not_interrupted()
            slot = await self.change(
                slot, lambda stored: replace(stored, is_temporary=is_temporary)
            )
            stays_held = is_temporary
        finally:
            if not stays_held:
                with trio.move_on_after(RELEASE_S, shield=True):
                    await self.release(name)
        return slot

    async def copy(self, source_name: str, name: str) -> Slot:
        """Create a slot at the position of another, which may be in use."""
        source = await self.slots.named(source_name)
        self.check_readable(source)
        new = Slot(name, self.node.hlc(), self.node.cluster, self.database, self.database_name)
        new = replace(new, holder=self.identifier).at_position_of(source)
        await self.slots.add(new)
        self.held[name] = new

        # Until the copy was stored, the journal could be trimmed as far as the source advanced.
        later = await self.slots.named(source_name)
        self.check_readable(later)
        return await self.change(
            new, lambda slot: replace(slot.at_position_of(later), is_temporary=False)
        )

    async def acquire(self, name: str, patience_s: float = RELEASE_S) -> Slot:
        """Hold a slot. Raises `InUse` if another connection keeps it."""

        def taken(slot: Slot) -> Slot:
            if slot.holder != self.identifier and slot.is_active(self.node.hlc()):
                raise InUse(f'replication slot "{name}" is active for PID {slot.pid or 0}')
            return replace(slot, holder=self.identifier, pid=self.pid, sender={})

        async for attempt in retrying(InUse, deadline_s=patience_s, pause_s=0):
            if attempt.number > 1:
                await self._pause(_RETRY_S)  # Unlike the loop's own pause, it can be interrupted.
            with attempt:
                self.held[name] = await self.slots.update(await self.slots.named(name), taken)
        return self.held[name]

    def check_readable(self, slot: Slot) -> None:
        """Raise `Refused` unless this holder can read or advance a slot."""
        slot.check_not_lost()
        if slot.database != self.database:
            raise Refused(f'replication slot "{slot.name}" was not created in this database')
        if not slot.confirmed_lsn:
            raise Refused(f'the creation of replication slot "{slot.name}" has not finished')

    async def check_publications(self, names: Collection[str]) -> None:
        """Raise `UndefinedObject` unless its database has these publications."""
        with await self.node.connect(database=self.database_name) as db:
            found = await db.execute("SELECT pubname FROM pg_catalog.pg_publication")
        if missing := set(names) - {name for [name] in found.rows}:
            raise UndefinedObject(f'publication "{min(missing)}" does not exist')

    async def change(
        self, slot: Slot, change: Callable[[Slot], Slot] = lambda unchanged: unchanged
    ) -> Slot:
        """Change a held slot, which also renews its lease."""

        def checked(newest: Slot) -> Slot:
            if newest.holder != self.identifier:
                raise InUse(f'replication slot "{slot.name}" was taken over by another connection')
            return change(newest)

        changed = await self.slots.update(slot, checked)
        if slot.name in self.held:
            self.held[slot.name] = changed
        return changed

    async def confirm(
        self, slot: Slot, lsn: int, report: Callable[[Slot], Slot] = lambda unchanged: unchanged
    ) -> None:
        """Advance a held slot, so that the journal below it can be trimmed."""
        slot = self.held.get(slot.name, slot)
        chunk, restart_lsn = slot.restart_chunk, slot.restart_lsn
        if lsn > slot.confirmed_lsn:
            chunk, restart_lsn = await self.journal.restart_for(lsn, slot.restart_chunk)

        def advanced(old: Slot) -> Slot:
            old.check_not_lost()
            new = replace(old, confirmed_lsn=lsn, restart_chunk=chunk, restart_lsn=restart_lsn)
            return report(new if lsn > old.confirmed_lsn else old)

        await self.change(slot, advanced)

    async def drop(self, name: str, patience_s: float = RELEASE_S) -> None:
        """Drop a slot."""
        async for attempt in retrying(Conflict, pause_s=0):
            slot = await self.acquire(name, patience_s)
            del self.held[name]
            with attempt:
                await self.slots.remove(slot)

    async def release(self, name: str) -> None:
        """Give up a slot, and drop it if it is temporary. After an error, its lease runs out."""
        if slot := self.held.pop(name, None):
            with suppress(InUse, UndefinedObject):
                slot = await self.change(
                    slot, lambda stored: replace(stored, holder=None, sender={})
                )
                if slot.is_temporary:
                    with suppress(Conflict):  # The primary drops it instead.
                        await self.slots.remove(slot)

    async def release_snapshot(self) -> None:
        """End the export of a snapshot. The transactions that have imported it keep it."""
        if self.snapshot:
            write = RowWrite(HOLDS, [SNAPSHOT_HOLD + self.snapshot], None, None)
            self.snapshot = None
            await self.node.write_rows(ROWS_GROUP, [write])

    async def renew(self) -> None:
        """Renew the leases that are due."""
        now = self.node.hlc()
        for slot in [slot for slot in self.held.values() if seconds(now, slot.version) >= _RENEW_S]:
            try:
                await self.change(slot)
            except InUse, UndefinedObject:
                if self.held.get(slot.name) is slot:
                    del self.held[slot.name]

        if self.snapshot and seconds(now, self._snapshot_renewed) >= SNAPSHOT_TTL_S / 4:
            self._snapshot_renewed = now
            name = SNAPSHOT_HOLD + self.snapshot
            [rows] = await self.node.read_rows(ROWS_GROUP, [RowSpan(HOLDS, [name])])
            for row in rows:
                write = hold(name, HEAD.unpack_from(row.value)[0], now, SNAPSHOT_TTL_S)
                with suppress(Conflict):
                    await self.node.write_rows(ROWS_GROUP, [replace(write, seen=row.version)])

    async def close(self) -> None:
        """Release all slots and the snapshot. After an error, the remaining leases expire."""
        for name in list(self.held):
            await self.release(name)
        await self.release_snapshot()
