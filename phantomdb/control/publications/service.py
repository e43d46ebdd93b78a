"""Answers replication connections, the functions on slots, and the queries that show slots."""

import logging
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count

import trio

from phantomdb.base.errors import (
    NoLeader,
    PhantomError,
    Refused,
    UsageError,
)
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.decisions import unsupported
from phantomdb.control.catalog.roles.changes import Denied
from phantomdb.control.publications import reading, views
from phantomdb.control.publications.commands import check_plugin
from phantomdb.control.publications.connections import Connection
from phantomdb.control.publications.holder import Holder
from phantomdb.control.publications.journal import Head, Journal
from phantomdb.control.publications.log_position import LogPosition
from phantomdb.control.publications.slots import Slots
from phantomdb.control.sharding.rebalancing.functions import Result
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.changes import seconds
from phantomdb.core.profile import check_setting
from phantomdb.core.session_events import (
    CallWanted,
    InterruptWanted,
    PositionsWanted,
    ReleaseWanted,
    ReplicationWanted,
    SlotRequest,
)
from phantomdb.logical.pgoutput import format_lsn, parse_lsn

logger = logging.getLogger("phantomdb.publications")

_KEEP_SIZE = "max_slot_wal_keep_size"
_KEEP_SIZE_DEFAULT = "10GB"
#: How long `pg_current_wal_lsn()` waits for the decoder.
CATCH_UP_S = 120
#: After this long, a node that knows of no slots answers without its quorum.
_NO_QUORUM_S = 0.5
_CALLER = """
    SELECT d.oid, r.rolsuper OR r.rolreplication
    FROM pg_catalog.pg_database d, pg_catalog.pg_roles r
    WHERE d.datname = $1 AND r.rolname = $2
"""


@dataclass(frozen=True, slots=True)
class _Request:
    """A request of a replication connection."""

    event: int
    interruption: trio.Event = field(default_factory=trio.Event)
    end: trio.Event = field(default_factory=trio.Event)


class SlotService:
    """The slots, as the sessions of one node use them."""

    def __init__(self, survey: Survey) -> None:
        self.survey = survey
        self.node = survey.node
        self.slots = Slots(self.node)
        self.journal = Journal(self.node)
        self._log = LogPosition(survey)
        self._connections: dict[int, Connection] = {}
        #: The latest request of each replication connection, until its release.
        self._latest: dict[int, _Request] = {}
        self._holder_numbers = count()
        #: The handlers, by the names in `rust_core/sql/statement/src/prepared/cluster_calls.rs`.
        self.handlers: dict[str, Callable[[CallWanted], Awaitable[Result]]] = {
            "pg_create_logical_replication_slot": self._create,
            "pg_copy_logical_replication_slot": self._copy,
            "pg_drop_replication_slot": self._drop,
            "pg_logical_slot_get_binary_changes": partial(self._read, consumes=True),
            "pg_logical_slot_get_changes": self._read_text,
            "pg_logical_slot_peek_binary_changes": partial(self._read, consumes=False),
            "pg_logical_slot_peek_changes": self._read_text,
            "pg_replication_slot_advance": self._advance,
        }

    def limit_bytes(self) -> int | None:
        """Return the value of `max_slot_wal_keep_size`, unless it is unlimited."""
        parameters = {
            name.lower(): text for name, text in self.survey.configured.known.parameters.items()
        }
        megabytes = int(check_setting(_KEEP_SIZE, parameters.get(_KEEP_SIZE, _KEEP_SIZE_DEFAULT)))
        return None if megabytes < 0 else megabytes << 20

    async def idle_lsn(self, head: Head) -> int:
        """Return the position while no slot reads the journal. It grows with the Raft logs."""
        await self._log.wait_complete()
        return head.end_lsn + self._log.count().total

    def summaries(self) -> list[dict[str, object]]:
        """Return the status of each slot, from this node's copy."""
        head = self.journal.head
        return [
            views.summary(slot, head, self.limit_bytes(), self.node.hlc())
            for slot in self.slots.known
        ]

    def decoding_lag_s(self) -> float:
        """Return the age of the last decoded moment in this node's copy; 0 if no slot waits."""
        mark = self.journal.head.mark
        is_read = any(slot.confirmed_lsn and not slot.loss for slot in self.slots.known)
        return seconds(self.node.hlc(), mark) if is_read and mark else 0.0

    async def step(self) -> None:
        """Renew the leases of open connections, and refresh the copy."""
        for connection in list(self._connections.values()):
            await connection.holder.renew()
        await self.slots.follow()
        if self.slots.known:
            await self.journal.follow()

    def on_request(self, nursery: trio.Nursery, session: int, wanted: SlotRequest) -> None:
        """Start a task that gives a session the result of its request, or its error.

        Tasks start in any order, so each request of a connection waits for the one before it.
        """
        if isinstance(wanted, PositionsWanted):
            work = partial(self._show_positions, session, wanted)
        else:
            previous = self._latest.get(session)
            if previous and previous.event > wanted.event:
                return  # A later request has overtaken this interruption.
            if previous:
                previous.interruption.set()  # It still runs only if it was cancelled.
            request = self._latest[session] = _Request(wanted.event)
            work = partial(self._handle_in_order, session, wanted, request, previous)
        nursery.start_soon(self._answer, session, wanted.event, work)

    async def _answer(self, session: int, event: int, work: Callable[[], Awaitable[None]]) -> None:
        try:
            await work()
        except PhantomError as error:
            self.node.fail_session(session, event, error)
        except Exception:
            # A bug here fails its statement, and not the node.
            logger.exception("a request on replication slots failed")
            self.node.fail_session(session, event, PhantomError("logical replication failed"))

    async def _handle_in_order(
        self,
        session: int,
        wanted: ReplicationWanted | InterruptWanted | ReleaseWanted,
        request: _Request,
        previous: _Request | None,
    ) -> None:
        try:
            if previous:
                await previous.end.wait()
            match wanted:
                case ReplicationWanted():
                    await self._relay(session, wanted, request.interruption)
                case InterruptWanted() if session in self._connections:
                    await self._connections[session].on_cancelled(wanted.status_updates)
                case ReleaseWanted():
                    await self._release(session, wanted)
        finally:
            request.end.set()

    async def _relay(
        self, session: int, wanted: ReplicationWanted, interruption: trio.Event
    ) -> None:
        if session not in self._connections:
            holder = await self._holder(wanted.database, wanted.role, wanted.pid)
            self._connections[session] = Connection(holder)
        reply = await self._connections[session].answer(wanted, interruption)
        self.node.answer_replication(
            session, wanted.event, reply.output, reply.snapshot, is_streaming=reply.is_streaming
        )

    async def _release(self, session: int, wanted: ReleaseWanted) -> None:
        del self._latest[session]
        if connection := self._connections.pop(session, None):
            await connection.close()
        self.node.answer_call(session, wanted.event, [], [])

    async def _refresh(self) -> None:
        """Read the slots. Without any, read the journal's head, where former slots have left it."""
        if not await self.slots.read():
            with trio.move_on_after(_NO_QUORUM_S), suppress(PhantomError):
                await self.journal.follow()

    async def _end_without_slots(self, wanted: PositionsWanted) -> int | None:
        """Return the position, or `None` if it is the core's own count."""
        head = self.journal.head
        if wanted.needs_end and not await self._log.wait_complete() and wanted.has_publications:
            raise NoLeader("the position of the log is unknown, because a shard has no leader")
        await self.node.look()
        total, own = self._log.count()
        if head.version:
            return head.end_lsn + total
        return None if total == own else total

    async def _show_positions(self, session: int, wanted: PositionsWanted) -> None:
        if wanted.needs_end and wanted.has_publications:
            if not await self.slots.read():
                await self.journal.read()
        elif self.slots.needs_read:
            await self._refresh()
        else:
            with trio.move_on_after(_NO_QUORUM_S), suppress(PhantomError):
                await self._refresh()
        if not (slots := self.slots.known):
            end = await self._end_without_slots(wanted)
            self.node.answer_positions(session, wanted.event, end, [])
            return

        if wanted.needs_end and any(not slot.loss for slot in slots):
            head = await self.journal.catch_up(CATCH_UP_S)
            await self.node.barrier(ROWS_GROUP)  # A replica claims to have replayed this much.
        else:
            head = await self.journal.read()
        if not any(slot.confirmed_lsn and not slot.loss for slot in slots):
            slots = await self.slots.read()  # One may have started before that head.
        with await self.node.connect() as db:
            names = dict((await db.execute("SELECT oid, datname FROM pg_catalog.pg_database")).rows)
        rows = []
        for stored in slots:
            slot = replace(stored, database_name=names.get(stored.database, stored.database_name))
            slot_rows = views.view_rows(slot, head, self.limit_bytes(), self.node.hlc())
            rows += [[None if value is None else str(value) for value in row] for row in slot_rows]
        is_read = any(
            slot.confirmed_lsn or slot.key in head.starting for slot in slots if not slot.loss
        )
        end = head.end_lsn if is_read else await self.idle_lsn(head)
        self.node.answer_positions(session, wanted.event, end, rows)

    async def _holder(self, database: str, role: str, pid: int | None) -> Holder:
        with await self.node.connect() as db:
            rows = (await db.execute(_CALLER, database, role)).rows
        if not rows or not rows[0][1]:
            raise Denied("must be superuser or replication role to use replication slots")
        identifier = f"{self.node.id} {self.node.incarnation} {next(self._holder_numbers)}"
        return Holder(self.node, self.slots, self.journal, identifier, pid, rows[0][0], database)

    @asynccontextmanager
    async def _calling(self, call: CallWanted, *required: str) -> AsyncIterator[Holder]:
        holder = await self._holder(call.database, call.role, None)
        for name in required:
            if name not in call.arguments:
                raise UsageError(f"{name} of {call.function}() must not be null")
        try:
            yield holder
        finally:
            await holder.close()

    async def _create(self, call: CallWanted) -> Result:
        async with self._calling(call, "slot_name", "plugin") as holder:
            _check_new_slot(call)
            name = call.arguments["slot_name"]
            slot = await holder.create(name, is_temporary=False, has_snapshot=False)
        return Result([[name, format_lsn(slot.confirmed_lsn)]])

    async def _copy(self, call: CallWanted) -> Result:
        names = ("src_slot_name", "dst_slot_name")
        async with self._calling(call, *names) as holder:
            _check_new_slot(call)
            slot = await holder.copy(*(call.arguments[name] for name in names))
        return Result([[slot.name, format_lsn(slot.confirmed_lsn)]])

    async def _read(self, call: CallWanted, *, consumes: bool) -> Result:
        async with self._calling(call, "slot_name") as holder:
            head = await self.journal.catch_up(CATCH_UP_S)
            slot = await holder.acquire(call.arguments["slot_name"])
            holder.check_readable(slot)
            rows, end_lsn = await reading.read(holder, slot, head, call.arguments)
            if consumes:
                await holder.confirm(slot, end_lsn)
        return Result(rows)

    async def _read_text(self, call: CallWanted) -> Result:
        async with self._calling(call, "slot_name"):
            await self.slots.named(call.arguments["slot_name"])
        hint = f"Call {call.function.replace('_changes', '_binary_changes')}()."
        raise unsupported("reading the binary output of pgoutput as text", hint=hint)

    async def _drop(self, call: CallWanted) -> Result:
        async with self._calling(call, "slot_name") as holder:
            await holder.drop(call.arguments["slot_name"])
        return Result()

    async def _advance(self, call: CallWanted) -> Result:
        async with self._calling(call, "slot_name", "upto_lsn") as holder:
            head = await self.journal.catch_up(CATCH_UP_S)
            slot = await holder.acquire(call.arguments["slot_name"])
            holder.check_readable(slot)
            lsn = min(parse_lsn(call.arguments["upto_lsn"]), head.end_lsn)
            if lsn < slot.confirmed_lsn:
                least = format_lsn(slot.confirmed_lsn)
                raise Refused(
                    f"cannot advance replication slot to {format_lsn(lsn)}, minimum is {least}"
                )
            await holder.confirm(slot, lsn)
        return Result([[slot.name, format_lsn(lsn)]])


def _check_new_slot(call: CallWanted) -> None:
    check_plugin(call.arguments.get("plugin", "pgoutput"))
    if call.arguments.get("twophase") == "t":
        raise unsupported("two-phase decoding")
    if call.arguments.get("temporary") == "t":
        hint = "Use CREATE_REPLICATION_SLOT on a replication connection."
        raise unsupported("a temporary slot from SQL", hint=hint)
