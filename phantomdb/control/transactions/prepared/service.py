"""Runs the statements of two-phase commit for sessions, and finishes those of dead nodes."""

import logging
from datetime import UTC, datetime

import trio

from phantomdb.base.errors import (
    Conflict,
    InUse,
    NotSupported,
    PhantomError,
    Refused,
    UnknownOutcome,
    by_sqlstate,
)
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.troubles import Troubles
from phantomdb.control.transactions.prepared import protocol
from phantomdb.control.transactions.prepared.protocol import Command, End, Round, Stage, Swap
from phantomdb.control.transactions.prepared.store import Entry, Store
from phantomdb.core import Node
from phantomdb.core.session_events import TwoPhaseWanted

logger = logging.getLogger("phantomdb.transactions.prepared")

#: The value of `max_prepared_transactions`. A node learns of the others' within a second.
PREPARED_MAX = 1000
#: The time in one stage after which the sweeper takes over. The core gives up a hold after 10 s.
_PATIENCE_S = {Stage.PREPARING: 12.0, Stage.COMMITTING: 2.0, Stage.ABORTING: 2.0}

type TextRows = list[list[str | None]]


class PreparedTransactions:
    """One node's access to the prepared transactions of its cluster."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._store = Store(node)
        self._troubles = Troubles(logger)
        #: A recent copy of the entries, oldest first.
        self.known: list[Entry] = []
        self._applied: int | None = None
        #: The number of names that this node has reserved: now, and before `known` was read.
        self._reserved = self._reserved_before = 0
        #: The time at which each transaction is swept, if it stays in its stage.
        self._due: dict[tuple[bytes, Stage], float] = {}

    async def answer(self, session: int, wanted: TwoPhaseWanted) -> None:
        """Run one step of a statement, and give the session its result or its error."""
        rows: TextRows = []
        try:
            match wanted.step:
                case "prepare":
                    await self._reserve(self._new_entry(wanted))
                case "held" | "refused":
                    await self._confirm(self._new_entry(wanted), is_held=wanted.step == "held")
                case "commit":
                    rows = [[str(await self._finish(wanted, Stage.COMMITTING))]]
                case "rollback":
                    await self._finish(wanted, Stage.ABORTING)
        except PhantomError as error:
            self._node.fail_session(session, wanted.event, error)
        except Exception:
            # A bug here fails only this statement.
            logger.exception("the step %s of a prepared transaction failed", wanted.step)
            self._node.fail_session(session, wanted.event, PhantomError("two-phase commit failed"))
        else:
            self._node.answer_call(session, wanted.event, rows, ())

    async def rows(self) -> TextRows:
        """Return the rows of `pg_prepared_xacts`."""
        entries = [entry for entry in await self._store.entries() if entry.is_listed]
        if not entries:
            return []
        roles = await self._names("SELECT oid, rolname FROM pg_catalog.pg_roles")
        databases = await self._databases()
        return [
            [
                str(entry.number & 0xFFFF_FFFF),
                entry.name,
                datetime.fromtimestamp(entry.prepared_ms / 1000, UTC).isoformat(),
                roles.get(entry.owner),
                databases.get(entry.database),
            ]
            for entry in entries
        ]

    async def check_unused(self, database: int, name: str) -> None:
        """Raise `InUse` if a database has prepared transactions."""
        count = sum(entry.database == database for entry in await self._store.entries())
        if count:
            some = (
                f"are {count} prepared transactions" if count > 1 else "is 1 prepared transaction"
            )
            raise InUse(
                f'database "{name}" is being accessed by other users',
                detail=f"There {some} using the database.",
            )

    async def follow(self) -> None:
        """Refresh `known` if the system group has changed. Raises as `Node.read_rows` does."""
        applied = self._node.group(SYSTEM_GROUP).applied
        if applied != self._applied:
            await self._refresh()
            self._applied = applied

    async def sweep(self) -> None:
        """Finish the statements that make no progress, if this node is the primary."""
        now = trio.current_time()
        unfinished = {
            (entry.transaction, entry.stage): entry
            for entry in self.known
            if entry.stage in _PATIENCE_S
        }
        self._due = {
            key: self._due.get(key, now + _PATIENCE_S[entry.stage])
            for key, entry in unfinished.items()
        }
        overdue = [entry for key, entry in unfinished.items() if self._due[key] <= now]
        if overdue and SYSTEM_GROUP in self._node.led():
            async with trio.open_nursery() as nursery:
                for entry in overdue:
                    nursery.start_soon(self._sweep_one, entry)

    async def _sweep_one(self, entry: Entry) -> None:
        with self._troubles.logged(f"finish the transaction {entry.name!r}"):
            await self._run(entry, protocol.sweep(entry.stage))

    async def _refresh(self) -> None:
        reserved = self._reserved
        self.known = await self._store.entries()
        self._reserved_before = reserved

    def _new_entry(self, wanted: TwoPhaseWanted) -> Entry:
        return Entry(
            Stage.PREPARING,
            wanted.name,
            wanted.transaction,
            wanted.participants,
            wanted.number,
            wanted.role,
            wanted.database,
            prepared_ms=round(self._node.now().timestamp() * 1000),
        )

    async def _reserve(self, entry: Entry) -> None:
        """Begin PREPARE TRANSACTION. The session runs `Round.HOLD` next."""
        if len(self.known) + self._reserved - self._reserved_before >= PREPARED_MAX:
            await self._refresh()
            if len(self.known) >= PREPARED_MAX:
                hint = f"Commit or roll back some of the {PREPARED_MAX} in pg_prepared_xacts."
                raise by_sqlstate(
                    "53200", "maximum number of prepared transactions reached", hint=hint
                )
        command, _ = await self._run(entry, protocol.RESERVE)
        if command is not Round.HOLD:
            raise by_sqlstate("42710", f'transaction identifier "{entry.name}" is already in use')
        self._reserved += 1

    async def _confirm(self, entry: Entry, *, is_held: bool) -> None:
        """End PREPARE TRANSACTION."""
        command = protocol.step(Round.HOLD, has_succeeded=is_held)
        if not is_held:
            # The session reports the participant's error, and the sweeper finishes the rollback.
            with self._troubles.logged("roll back a refused PREPARE TRANSACTION"):
                await self._run(entry, command)
        elif (await self._run(entry, command))[0] is not End.PREPARED:
            raise Conflict(
                "could not serialize access: PREPARE TRANSACTION took too long",
                hint="The transaction was rolled back, and might succeed if retried.",
            )

    async def _finish(self, wanted: TwoPhaseWanted, decision: Stage) -> int:
        """Run the second phase, and return the commit timestamp, or 0."""
        named = f'prepared transaction with identifier "{wanted.name}"'
        entry = await self._store.find(wanted.name)
        if entry is None or not (entry.is_listed or entry.stage is decision):
            raise by_sqlstate("42704", f"{named} does not exist")
        await self._check_access(entry, wanted)

        end, commit_timestamp = await self._run(entry, protocol.decide(entry.stage, decision))
        if end is End.REFUSED:
            raise Refused(f"{named} is busy")
        if end is End.COMMITTED and entry.participants and not commit_timestamp:
            raise UnknownOutcome(
                f"the outcome of the {named} is unknown",
                detail="It has ended: it was rolled back if one of its shards has been abandoned,"
                " and committed otherwise.",
            )
        return commit_timestamp

    async def _check_access(self, entry: Entry, wanted: TwoPhaseWanted) -> None:
        if entry.owner != wanted.role and not wanted.is_superuser:
            hint = "Must be superuser or the user that prepared the transaction."
            raise by_sqlstate(
                "42501", "permission denied to finish prepared transaction", hint=hint
            )
        # DROP DATABASE may have overtaken PREPARE TRANSACTION on another node.
        if entry.database != wanted.database and entry.database in await self._databases():
            raise NotSupported(
                "prepared transaction belongs to another database",
                hint="Connect to the database where the transaction was prepared to finish it.",
            )

    async def _run(self, entry: Entry, command: Command) -> tuple[Command, int]:
        """Run commands until the end or `Round.HOLD`. Return that, and the commit timestamp."""
        commit_timestamp = 0
        while not isinstance(command, End) and command is not Round.HOLD:
            has_succeeded = True
            if not isinstance(command, Swap):
                commit_timestamp = await self._end_parts(entry, command)
                if command is Round.COMMIT and entry.participants and not commit_timestamp:
                    logger.warning("no shard confirms the commit of the transaction %r", entry.name)
            elif command.new is Stage.ABSENT:
                # The transaction has ended, even if its entry is left to the sweeper.
                with self._troubles.logged("remove the entry of a finished transaction"):
                    await self._store.swap(entry, command)
            else:
                has_succeeded = await self._store.swap(entry, command)
            command = protocol.step(command, has_succeeded=has_succeeded)
        return command, commit_timestamp

    async def _end_parts(self, entry: Entry, how: Round) -> int:
        """Commit or discard all parts, and return the commit timestamp if that is known."""
        errors: list[PhantomError] = []

        async def discard(group: int) -> None:
            try:
                await self._node.discard_held(entry.transaction, group)
            except PhantomError as error:
                errors.append(error)

        if how is Round.DISCARD:
            async with trio.open_nursery() as nursery:
                for group in entry.participants:
                    nursery.start_soon(discard, group)
        elif entry.participants:
            try:
                return await self._node.commit_held(entry.transaction, entry.participants)
            except PhantomError as error:
                errors.append(error)
        if errors:
            raise UnknownOutcome(
                f'the prepared transaction "{entry.name}" has not ended on all shards yet',
                detail="The decision is stored, and takes effect once each shard has a leader.",
                hint="Repeat the statement to wait for that.",
            ) from errors[0]
        return 0

    async def _databases(self) -> dict[int, str]:
        return await self._names("SELECT oid, datname FROM pg_catalog.pg_database")

    async def _names(self, query: str) -> dict[int, str]:
        with await self._node.connect() as session:
            return {row[0]: row[1] for row in (await session.execute(query)).rows}
