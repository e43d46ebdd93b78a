"""Runs the migration on the leader of the local tables.

A rebuilt index has a mark in its table's descriptor, and recomputing a column again changes
nothing. A new leader therefore needs only the catalog to continue. When no work is left, a system
row records that, and later leaders read only that row.

Until then, every node finds the outdated indexes itself, and keeps its queries from reading them.
"""

import logging
import math
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

import trio

from phantomdb.base.errors import Conflict, PhantomError
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.periodic import every
from phantomdb.base.quoting import quote_identifier
from phantomdb.base.world import Random
from phantomdb.control.catalog import keys
from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.descriptors import Descriptor, Index, Table, decode_any
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.statements.reindex import Reindex
from phantomdb.control.corrections import columns, stale
from phantomdb.control.corrections.indexes import Rebuilder, with_marks
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite
from phantomdb.core.sql import SqlSession

logger = logging.getLogger("phantomdb.node.corrections")

#: The interval at which a node checks whether it is in charge.
POLL_S = 1.0
#: The interval at which a node looks for further indexes that need no rebuild, and clears them for
#: use.
CLEAR_S = 30.0
#: The delay after a lasting failure. After transient ones, the delay doubles up to this.
RETRY_S = 3_600.0
#: The limit of one statement, which may build a large index.
STATEMENT_S = 7 * 86_400.0
#: The SQLSTATE classes of lost leaders, conflicts, lock timeouts and lack of resources.
_TRANSIENT = ("08", "40", "53", "55", "57")
#: The SQLSTATEs of unknown names. A user can rename an object while a statement waits for a lock.
_RENAMED = ("3F000", "42703", "42704", "42883", "42P01")
#: The settings under which older expressions are stored, and in which no user's name is visible.
_SETTINGS = (t"SET search_path = ''", t"SET TimeZone = UTC", t"SET DateStyle = 'ISO, MDY'")
#: The key of the system row that records the end of the migration.
_RECORD: keys.Key = [keys.CORRECTED_LEVEL]
_CORRECTED_CALL = "calls a corrected function"
_MOVED_ROWS = "may have entries of rows that have moved to other partitions"
_OWNER = "SELECT pg_get_userbyid(relowner)::text FROM pg_class WHERE oid = $1"


@dataclass(frozen=True, slots=True)
class _Task:
    """An index to rebuild, or the number of a column to recompute."""

    table_oid: int
    target: Index | int
    database: str = field(compare=False)
    description: str = field(compare=False)
    reason: str = field(compare=False, default=_CORRECTED_CALL)


async def _cleared_indexes(objects: Sequence[Descriptor]) -> list[int]:
    """Return the OIDs of the indexes that need no rebuild."""
    routines = {routine.oid: routine for routine in objects if isinstance(routine, Routine)}
    tables = {table.oid: table for table in objects if isinstance(table, Table)}
    cleared: list[int] = []
    for table in tables.values():
        await trio.lowlevel.checkpoint()
        outdated = stale.indexes_of_moved_rows(table, tables) + stale.stale_indexes(table, routines)
        cleared += (index.oid for index in table.indexes if index not in outdated)
    return cleared


class Migration:
    """Brings the indexes and generated columns of earlier releases up to date."""

    def __init__(self, node: Node, random: Random) -> None:
        self._node = node
        self._rebuilder = Rebuilder(random)
        self._finished: set[_Task] = set()
        #: The time of each failed task's next attempt, and the delay that led to it.
        self._retries: dict[_Task, tuple[float, float]] = {}
        #: The OIDs of the partitioned tables that the log has warned of.
        self._reported: set[int] = set()
        self._is_finished = False
        self._next_clearing = -math.inf
        # No index of an earlier release is trusted before `clear_indexes` has seen it.
        node.clear_indexes(())

    def decide(self, change: Change, numbers: Sequence[int]) -> Decision:
        """Decide any schema change of this node's sessions. Raises as the change does."""
        decision = self._rebuilder.substitute(change).decide(numbers)
        if decision.template:
            return decision  # Copied indexes are as current as their originals.
        built = [*numbers, *change.indexes] if isinstance(change, Reindex) else numbers
        return with_marks(decision, built)

    async def run(self) -> None:
        """Migrate whenever this node is in charge, and return once the cluster is up to date."""

        async def step() -> None:
            if self._is_in_charge():
                await self._round()
            await self.clear_indexes()
            if self._is_finished:
                running.cancel()

        with trio.CancelScope() as running:
            if not self._is_finished:
                await every("check for outdated indexes", POLL_S, step, logger=logger)

    async def clear_indexes(self) -> None:
        """Let this node's queries read the indexes of earlier releases that need no rebuild."""
        if await self._is_recorded():
            self._is_finished = True
            self._node.clear_indexes(None)
        elif trio.current_time() >= self._next_clearing:
            objects = await self._read_catalog()
            self._node.clear_indexes(await _cleared_indexes(objects))
            self._next_clearing = trio.current_time() + CLEAR_S

    async def _is_recorded(self) -> bool:
        """Whether the migration has ended."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(keys.COUNTERS, _RECORD)])
        return bool(rows)

    def _is_in_charge(self) -> bool:
        return ROWS_GROUP in self._node.led()

    async def _round(self) -> None:
        """Attempt the tasks that are due, or wait for one. Record the end if none is left."""
        if await self._is_recorded():
            return

        tasks = [task for task in await self._find_tasks() if task not in self._finished]
        if not tasks:
            write = RowWrite(keys.COUNTERS, _RECORD, keys.number_value(1), seen=0)
            await self._node.write_rows(SYSTEM_GROUP, [write])
            logger.info("all indexes and generated columns are up to date")
            return

        due_at = {
            task: self._retries[task][0] if task in self._retries else -math.inf for task in tasks
        }
        due = [task for task in tasks if due_at[task] <= trio.current_time()]
        if not due:
            await trio.sleep_until(min(due_at.values()))
        for task in due:
            if self._is_in_charge():
                await self._attempt(task)

    async def _read_catalog(self) -> list[Descriptor]:
        [rows] = await self._node.read_rows(ROWS_GROUP, [RowSpan(keys.TABLES)])
        objects = []
        for row in rows:
            objects.append(decode_any(row.value))
            await trio.lowlevel.checkpoint()
        return objects

    async def _find_tasks(self) -> list[_Task]:
        objects = await self._read_catalog()
        routines = {routine.oid: routine for routine in objects if isinstance(routine, Routine)}
        databases = {
            str(database.oid): database.name
            for database in objects
            if isinstance(database, Database)
        }
        tables = {table.oid: table for table in objects if isinstance(table, Table)}

        tasks = []
        for table in tables.values():
            await trio.lowlevel.checkpoint()
            # Outside the first database, a schema's stored name ends in its database's OID.
            schema, _, database_oid = table.schema.partition("\1")
            database = databases.get(database_oid, "")
            name = quote_identifier(*filter(None, (database, schema, table.name)))
            if table.oid not in self._reported and stale.has_stale_partition_key(table, routines):
                self._reported.add(table.oid)
                hint = "Check that its rows are in the right partitions."
                logger.warning("the partition key of %s calls a corrected function. %s", name, hint)

            # A partitioned table has no rows, and only its own session can use a temporary one.
            if table.partitioning or schema.startswith("pg_temp_"):
                continue
            indexes = dict.fromkeys(stale.indexes_of_moved_rows(table, tables), _MOVED_ROWS)
            indexes |= dict.fromkeys(stale.stale_indexes(table, routines), _CORRECTED_CALL)
            for index, reason in indexes.items():
                description = f"index {quote_identifier(index.name)} of {name}"
                tasks.append(_Task(table.oid, index, database, description, reason))
            for number in stale.stale_columns(table, routines):
                description = f"column {quote_identifier(table.columns[number - 1].name)} of {name}"
                tasks.append(_Task(table.oid, number, database, description))
        return tasks

    async def _attempt(self, task: _Task) -> None:
        try:
            await self._migrate(task)
        except PhantomError as error:
            delay_s = RETRY_S
            hint = "Remove the cause, or drop the object and create it again."
            if error.sqlstate.startswith(_TRANSIENT + _RENAMED):
                _, before_s = self._retries.get(task, (0.0, POLL_S))
                delay_s = min(2 * before_s, RETRY_S)
            if error.sqlstate.startswith(_TRANSIENT):
                hint = "If this repeats, check the cluster's health and its long transactions."
            elif error.sqlstate == "23505":
                hint = "Drop the unique index, remove the duplicates, and create the index again."
            self._retries[task] = trio.current_time() + delay_s, delay_s
            logger.warning(
                "cannot migrate %s, so results may be wrong: %s: %s. %s Next attempt in %d s.",
                *(task.description, error.sqlstate, error.message, hint, delay_s),
            )
        else:
            self._finished.add(task)

    async def _migrate(self, task: _Task) -> None:
        # Earlier tasks may have changed the table.
        [rows] = await self._node.read_rows(ROWS_GROUP, [RowSpan(keys.TABLES, [task.table_oid])])
        await self._node.barrier(ROWS_GROUP)
        async with self._session(task.database) as db:
            owners = (await db.execute(_OWNER, task.table_oid)).rows
            if not rows or not owners:
                raise Conflict("the table was dropped concurrently")
            table = Table.decode(rows[0].value)
            if isinstance(task.target, Index):
                logger.info("rebuilding %s, which %s", task.description, task.reason)
                await self._rebuilder.rebuild(db, table, task.target)
                logger.info("rebuilt %s", task.description)
                return

        async with self._session(task.database, role=owners[0][0]) as db:
            logger.info("recomputing %s, which %s", task.description, task.reason)
            changed = await columns.recompute(db, table, task.target)
            logger.info("recomputed %d rows of %s", changed, task.description)

    @asynccontextmanager
    async def _session(self, database: str, role: str = "") -> AsyncIterator[SqlSession]:
        with await self._node.connect(role, STATEMENT_S, database=database) as db:
            await db.execute_many(_SETTINGS)
            yield db
