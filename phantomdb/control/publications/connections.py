"""One replication connection: runs its commands, and continues its stream."""

import logging
import math
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

import trio

from phantomdb.base.errors import InUse, PhantomError, Refused, by_sqlstate
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.decisions import UndefinedObject, unsupported
from phantomdb.control.publications import commands
from phantomdb.control.publications.holder import RELEASE_S, Holder
from phantomdb.control.publications.sender import Sender
from phantomdb.core.session_events import ReplicationWanted
from phantomdb.logical import backend
from phantomdb.logical.pgoutput import EPOCH_S, format_lsn

logger = logging.getLogger("phantomdb.publications")

_QUERY, _COPY_DATA = b"Qd"
#: The least interval between two writes of a stream's position.
_SAVE_S = 0.25
#: The columns of `pg_stat_replication` that are stored with the slot.
_CLIENT = """
    SELECT usesysid, usename, application_name, backend_start::text
    FROM pg_catalog.pg_stat_activity WHERE pid = $1
"""


@dataclass(frozen=True, slots=True)
class Reply:
    """Messages for the client, and a snapshot for its transaction."""

    output: bytes
    is_streaming: bool = False
    snapshot: str | None = None


class Connection:
    """The state between the requests of one session. Its methods must run one at a time."""

    def __init__(self, holder: Holder) -> None:
        self.holder = holder
        self._node = holder.node
        self._sender: Sender | None = None
        #: The stream's confirmed and sent positions as last stored, and the time of that.
        self._saved = (0, 0)
        self._saved_at = -math.inf
        #: The protocol's time minus trio's, in seconds.
        self._clock_offset_s = self._node.now().timestamp() - EPOCH_S - trio.current_time()

    async def answer(self, wanted: ReplicationWanted, interruption: trio.Event) -> Reply:
        """Handle a request. Raises `PhantomError`, which ends a stream."""
        self.holder.interruption = interruption
        try:
            if wanted.messages and wanted.messages[0][0] == _QUERY:
                return await self._run(wanted)
            return await self._continue(wanted)
        except PhantomError:
            with self._logging_failed_end():
                await self._end_stream()
            raise

    async def on_cancelled(self, status_updates: Iterable[bytes]) -> None:
        """End an interrupted stream, if there is one, and save its last confirmation."""
        if sender := self._sender:
            with suppress(PhantomError):  # No client can receive an invalid update's error.
                for update in status_updates:
                    sender.on_feedback(update)
        with self._logging_failed_end():
            await self._end_stream()

    async def close(self) -> None:
        """Release all that the session held. If that fails, the leases of its slots run out."""
        with self._logging_failed_end():
            await self._end_stream()
        with self._logging_failed_end():
            await self.holder.close()

    @contextmanager
    def _logging_failed_end(self) -> Iterator[None]:
        """Catch and log an error at the end of a stream, where no client can receive it."""
        name = self._sender.slot.name if self._sender else ", ".join(self.holder.held)
        try:
            yield
        except InUse, UndefinedObject:
            pass  # The slot was taken over or dropped, so nothing is left to save.
        except PhantomError as error:
            logger.warning("cannot save or release replication slot %s: %s", name, error.message)

    async def _run(self, wanted: ReplicationWanted) -> Reply:
        await self._end_stream()
        await self.holder.release_snapshot()
        self.holder.check_not_interrupted()
        match commands.parse(wanted.messages[0][1].decode()):
            case commands.Identify():
                row: dict[str, str | int] = {
                    "systemid": str(self._node.cluster),
                    "timeline": 1,
                    "xlogpos": format_lsn((await self.holder.journal.read()).end_lsn),
                    "dbname": wanted.database,
                }
                return Reply(backend.one_row(row) + backend.completion("IDENTIFY_SYSTEM"))
            case commands.Create() as create:
                return await self._create(create, wanted)
            case commands.Drop(name, waits):
                await self.holder.drop(name, math.inf if waits else RELEASE_S)
                return Reply(backend.completion("DROP_REPLICATION_SLOT"))
            case commands.Start() as start:
                return await self._start(start, wanted)

    async def _create(self, command: commands.Create, wanted: ReplicationWanted) -> Reply:
        description = f"CREATE_REPLICATION_SLOT ... (SNAPSHOT '{command.snapshot}')"
        if command.snapshot == "export" and wanted.is_in_block:
            raise by_sqlstate("25001", f"{description} must not be called inside a transaction")
        if command.snapshot == "use" and not (wanted.is_in_block and wanted.may_import_snapshot):
            raise Refused(f"{description} must be called first in a REPEATABLE READ transaction")

        slot = await self.holder.create(
            command.slot,
            is_temporary=command.is_temporary,
            has_snapshot=command.snapshot != "nothing",
        )
        await self._node.barrier(ROWS_GROUP)  # The core must know the snapshot's hold.
        row = {
            "slot_name": slot.name,
            "consistent_point": format_lsn(slot.confirmed_lsn),
            "snapshot_name": slot.snapshot if command.snapshot == "export" else None,
            "output_plugin": "pgoutput",
        }
        output = backend.one_row(row) + backend.completion("CREATE_REPLICATION_SLOT")
        return Reply(output, snapshot=slot.snapshot if command.snapshot == "use" else None)

    async def _start(self, command: commands.Start, wanted: ReplicationWanted) -> Reply:
        if wanted.is_in_block:
            raise by_sqlstate("25001", "START_REPLICATION cannot run inside a transaction block")
        if wanted.has_other_encoding:
            raise unsupported("logical replication with a client_encoding other than UTF8")
        with await self._node.connect() as db:
            await db.execute("SET phantom.activity_scope = node")
            found = await db.execute(_CLIENT, wanted.pid)
        client = {
            name: value
            for row in found.rows
            for name, value in zip(found.columns, row, strict=True)
        }

        slot = replace(await self.holder.acquire(command.slot), sender=client)
        try:
            self.holder.check_readable(slot)
            await self.holder.check_publications(command.publications)
            journal = self.holder.journal
            end_lsn = (await journal.read()).end_lsn
            # Some clients add 1 to the last position that they have received.
            if command.lsn > end_lsn + 1:
                raise Refused(
                    f"requested starting point {format_lsn(command.lsn)} is ahead of"
                    f" the position of this cluster, {format_lsn(end_lsn)}",
                    hint="The consumer's position comes from another cluster. Reset it.",
                )
            command = replace(command, lsn=min(max(command.lsn, slot.confirmed_lsn), end_lsn))
            restart = await journal.restart_for(command.lsn, slot.restart_chunk)
            self._sender = Sender(journal, slot, command, restart)
        finally:
            if self._sender is None and not slot.is_temporary:
                await self.holder.release(slot.name)
        await self._save(self._sender)
        return Reply(backend.COPY_BOTH, is_streaming=True)

    async def _continue(self, wanted: ReplicationWanted) -> Reply:
        sender = self._sender
        if sender is None or sender.slot.name not in self.holder.held:
            raise InUse("this connection has lost its replication slot")
        for kind, body in wanted.messages:
            if kind != _COPY_DATA:
                await self._end_stream()
                tags = map(backend.completion, ("COPY 0", "START_REPLICATION"))
                return Reply(backend.COPY_DONE + b"".join(tags))
            sender.on_feedback(body)

        slot = self.holder.held[sender.slot.name]
        slot.check_not_lost()
        if not slot.is_active(self._node.hlc()):
            # This fails on a node that is cut off, so that the consumer tries another.
            await self.holder.change(slot)
        has_moved = self._saved != (sender.confirmed_lsn, sender.selector.position)
        now_s = trio.current_time()
        try:
            if has_moved and now_s >= self._saved_at + _SAVE_S:
                await self._save(sender)
            output = await sender.next_output(int((now_s + self._clock_offset_s) * 1e6))
        except Refused:
            # The slot's row says why its part of the journal is gone.
            (await self.holder.slots.named(sender.slot.name)).check_not_lost()
            raise
        if sender.selector.may_lack_publication:
            await self.holder.check_publications(sender.publications)
            sender.selector.may_lack_publication = False
        return Reply(output, is_streaming=True)

    async def _save(self, sender: Sender) -> None:
        self._saved = (sender.confirmed_lsn, sender.selector.position)
        self._saved_at = trio.current_time()
        await self.holder.confirm(sender.slot, sender.confirmed_lsn, sender.reported_in)

    async def _end_stream(self) -> None:
        if (sender := self._sender) is None:
            return
        self._sender = None
        try:
            await self._save(sender)
        finally:
            if sender.slot.is_temporary:
                await self.holder.change(sender.slot, lambda slot: replace(slot, sender={}))
            else:
                await self.holder.release(sender.slot.name)
