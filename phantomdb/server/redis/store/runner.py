"""Runs jobs in transactions, and repeats those that provably had no effect.

Round trips and commits cost more than commands, so jobs share transactions. Reads of one key, and
writes within one shard, join a lane of their shard. If that batch meets a held lock or a bad
statement, each of its requests falls back to the lane of its own first key, where all others start.

A job beyond its budget fails alone: its transaction rolls back, and the other jobs run again.

An unknown outcome is never repeated: INCR would count twice.
"""

import logging
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

import trio

from phantomdb.base.budget import Budget, OverBudget, Spending
from phantomdb.base.errors import Conflict, LimitExceeded, PhantomError, UnknownOutcome
from phantomdb.base.retries import CONFLICT, LOCK_TIMEOUT, backoff
from phantomdb.core import Node
from phantomdb.core.pacing import Slices
from phantomdb.core.sql import SqlSession
from phantomdb.core.sql.pool import Pool
from phantomdb.server.redis.limits import KEY_BYTES_MAX, ScriptOverrun
from phantomdb.server.redis.replies import ReplyError, from_budget, from_sql
from phantomdb.server.redis.store.entry import EntryState
from phantomdb.server.redis.store.handoff import Handoff
from phantomdb.server.redis.store.job import Job, Request
from phantomdb.server.redis.store.keyspace import Databases, Key, Store
from phantomdb.server.redis.store.lanes import Lanes
from phantomdb.server.redis.store.recent import RecentRows
from phantomdb.server.redis.store.transaction import (
    Access,
    OutdatedRow,
    Restart,
    Transaction,
    is_own_fault,
)
from phantomdb.server.redis.store.waiters import Waiters

logger = logging.getLogger("phantomdb.caching.service")

#: How long a batch of unrelated keys waits for a lock, before each key goes on alone.
SHARED_LOCK_TIMEOUT_MS = 100
#: How long a script waits for a lock before it runs again, so that others can use its process.
SCRIPT_LOCK_TIMEOUT_MS = 1_000
#: A request that names more keys, counting repeats, would hold up the others of its shard.
_SHARED_KEYS_MAX = 2_048
#: The rows of a larger batch are not remembered: its clients share their round trips anyway.
_REMEMBERED_MAX = 16
#: How long conflicts are retried.
RETRY_S = 10.0
#: A table or the schema was dropped.
#: A table or its schema does not exist.
_DROPPED = ("42P01", "3F000")
_IN_DOUBT = ReplyError("UNKNOWN outcome of the transaction that served this blocked command")


class _Route(NamedTuple):
    """The requests that may share a transaction."""

    role: str
    access: Access
    #: Scripts may run for seconds, so plain commands do not join them.
    has_scripts: bool
    is_shared: bool
    #: A database and a shard, a first key, or a request without keys.
    place: tuple[int, int] | Key | Request


@lru_cache(256)
def _shared_route(role: str, access: Access, has_scripts: bool, shard: tuple[int, int]) -> _Route:  # noqa: FBT001
    return _Route(role, access, has_scripts, is_shared=True, place=shard)


class _JobStopped(Exception):
    """A job has exceeded a limit, so its transaction must roll back."""


class Runner:
    """Runs the jobs of all clients of a node."""

    def __init__(self, node: Node, store: Store, waiters: Waiters) -> None:
        self._waiters = waiters
        self._node = node
        self._store = store
        #: By role and lock timeout.
        self._pools: dict[tuple[str, int], Pool] = {}
        self._lanes = Lanes(self._run_batch)
        self._recent = RecentRows()

    def start(self, nursery: trio.Nursery) -> None:
        """Set the nursery for the tasks of lanes."""
        self._lanes.nursery = nursery

    def submit(self, role: str, request: Request, budget: Budget) -> None:
        """Start to run jobs in order, without waiting."""
        self._lanes.submit(self._prepare(role, request, budget), request)

    async def run(self, role: str, jobs: Sequence[Job], budget: Budget | None = None) -> int:
        """Run jobs in order, and return `Request.finished`. Only shutdown may cancel this."""
        done = trio.Event()
        request = Request(jobs, done.set)
        route = self._prepare(role, request, budget or Budget(trio.current_time))
        await self._lanes.run_or_submit(route, request)
        if not done.is_set():
            await done.wait()
        return request.finished

    def _prepare(self, role: str, request: Request, budget: Budget) -> _Route:
        """Give a request's jobs their budget, and return its first route."""
        first = request.jobs[0]
        access, has_scripts = first.access, False
        keys: list[Key] = []
        for job in request.jobs:
            job.budget, job.overrun = budget, None
            keys += job.keys
            has_scripts |= job.has_scripts
            if job.access is Access.WRITE:
                access = job.access
        may_share = len(keys) == 1 or (access is Access.WRITE and 0 < len(keys) <= _SHARED_KEYS_MAX)
        shard = self._shard_of(keys) if may_share else None
        if shard:
            return _shared_route(role, access, has_scripts, shard)
        place = first.keys[0] if first.keys else request
        return _Route(role, access, has_scripts, is_shared=False, place=place)

    def _shard_of(self, keys: list[Key]) -> tuple[int, int] | None:
        """Return the database and the shard of keys, if they have only one and none is a row."""
        store, found = self._store, None
        if not (store.bindings.bound or store.tables.has_shards):
            numbers = dict(keys)
            return (keys[0][0], 0) if len(numbers) == 1 else None
        for number, key in dict.fromkeys(keys):
            if store.bindings.is_bound(number, key):
                return None
            shard = number, store.tables.shard_of(number, key)
            if found not in (None, shard):
                return None
            found = shard
        return found

    async def _run_batch(self, route: _Route, requests: list[Request]) -> None:
        jobs = [job for request in requests for job in request.jobs]
        if not await self._try(route, jobs):
            if route.is_shared:
                for request in requests:
                    place = request.jobs[0].keys[0]
                    self._lanes.submit(route._replace(is_shared=False, place=place), request)
                return
            for job in _runnable(jobs):
                await self._try(route._replace(access=job.access), [job])
        for request in requests:
            request.finished = _report_overrun(request.jobs)
            request.on_done()

    def close_sessions(self, role: str) -> None:
        """Close the idle sessions of a role that no longer exists."""
        for name in [name for name in self._pools if name[0] == role]:
            self._pools.pop(name).close()

    def _pool(self, route: _Route) -> Pool:
        role = route.role
        lock_timeout_ms = SCRIPT_LOCK_TIMEOUT_MS if route.has_scripts else 0
        if route.is_shared:
            lock_timeout_ms = SHARED_LOCK_TIMEOUT_MS
        if (role, lock_timeout_ms) not in self._pools:
            self._pools[role, lock_timeout_ms] = Pool(
                self._node, role, lock_timeout_ms=lock_timeout_ms
            )
        return self._pools[role, lock_timeout_ms]

    async def _try(self, route: _Route, jobs: Sequence[Job]) -> bool:
        """Set the replies of jobs. Return false, with no effect, if some may succeed apart."""
        try:
            await self._retry(route, jobs)
        except PhantomError as error:
            self._fail(jobs, error)
            return error.sqlstate not in LOCK_TIMEOUT and not (
                len(jobs) > 1 and is_own_fault(error)
            )
        except OverBudget as error:  # Outside of a job, so perhaps during the commit.
            self._fail(jobs, UnknownOutcome(error.message))
        except Exception:
            self._fail(jobs, UnknownOutcome("internal error; see the node's log"))
            logger.exception("the Redis command %s failed", jobs[0].name)
        return True

    def _fail(self, jobs: Sequence[Job], error: PhantomError) -> None:
        for job in _runnable(jobs):
            self._store.counts.unknown_outcomes += isinstance(error, UnknownOutcome)
            job.reply = from_sql(error, job.name)

    async def _retry(self, route: _Route, jobs: Sequence[Job]) -> None:
        deadline, has_forgotten_tables = trio.current_time() + RETRY_S, False
        pauses = backoff(self._store.random)
        access, is_contended = route.access, False
        row = self._remembered_row(route, jobs)
        while jobs := list(_runnable(jobs)):
            assumed, row = row, None
            try:
                async with self._pool(route).session() as session:
                    databases = await self._attempt(session, access, jobs, assumed)
            except _JobStopped:
                continue
            except Restart as restart:
                access = access if assumed else restart.access
                is_contended |= isinstance(restart, OutdatedRow)
            except PhantomError as error:
                has_yielded = error.sqlstate in LOCK_TIMEOUT and not route.is_shared
                if error.sqlstate in _DROPPED and not has_forgotten_tables:
                    has_forgotten_tables = True
                    self._store.tables.forget()
                elif (has_yielded or error.sqlstate in CONFLICT) and trio.current_time() < deadline:
                    await trio.sleep(next(pauses))
                elif has_yielded:
                    raise Conflict(error.message) from error
                else:
                    raise
            else:
                if databases.transaction.writes and not is_contended:
                    self._remember(databases)
                return

    def _remembered_row(self, route: _Route, jobs: Sequence[Job]) -> EntryState | None:
        """Return the last known row of the key that some jobs write, if they name no other."""
        if not route.is_shared or route.has_scripts or route.access is not Access.WRITE:
            return None
        key = jobs[0].keys[0]
        if any(other != key for job in jobs for other in job.keys):
            return None
        return None if self._store.bindings.is_followed(*key) else self._recent.take(key)

    def _remember(self, databases: Databases) -> None:
        for number, db in databases.keyspaces.items():
            if len(db.entries) <= _REMEMBERED_MAX:
                for entry in db.entries.values():
                    self._recent.remember(number, entry)
            else:
                self._recent.forget(number, db.entries)

    async def _attempt(
        self, session: SqlSession, access: Access, jobs: Sequence[Job], assumed: EntryState | None
    ) -> Databases:
        transaction = Transaction(session, Access.OPTIMISTIC if assumed else access)
        spent = [(job.budget, job.budget.charged_bytes, job.budget.reply_bytes) for job in jobs]
        databases = Databases(self._store, transaction)
        if assumed:
            databases[jobs[0].keys[0][0]].assume(assumed)
        handoff = Handoff(self._waiters, databases)
        try:
            await self._run_jobs(databases, handoff, jobs)
            await databases.finish()
            handoff.deliver()
        except (PhantomError, Restart, _JobStopped) as error:
            for budget, charged_bytes, reply_bytes in spent:
                budget.charged_bytes, budget.reply_bytes = charged_bytes, reply_bytes
            if not isinstance(error, UnknownOutcome):
                handoff.release()
                await transaction.roll_back()
            raise
        finally:
            handoff.deliver(_IN_DOUBT)
        await handoff.announce()
        return databases

    async def _run_jobs(self, databases: Databases, handoff: Handoff, jobs: Sequence[Job]) -> None:
        try:
            with Spending(Budget(trio.current_time) if len(jobs) > 1 else jobs[0].budget):
                await self._load(databases, jobs)
                if len(jobs) > 1:
                    await _prefetch(databases, jobs)
        except OverBudget as error:
            if len(jobs) > 1:
                raise LimitExceeded(error.message) from error  # So the jobs run one by one.
            jobs[0].overrun = error
            raise _JobStopped from error

        # The pacer of each keyspace lets other tasks run between these.
        at = 0
        while at < len(jobs):
            try:
                at += await jobs[at].run_from(databases, jobs, at)
            except OverBudget as error:
                raise _JobStopped from error
            if databases.filled:
                await handoff.serve()

    async def _load(self, databases: Databases, jobs: Sequence[Job]) -> None:
        if len(jobs) == len(jobs[0].keys) == 1:
            [(number, key)] = jobs[0].keys
            if len(key) <= KEY_BYTES_MAX and not self._store.bindings.is_bound(number, key):
                await databases[number].load([key])
            return
        for number, keys in sorted((await self._stored_keys(jobs)).items()):
            await databases[number].load(keys)

    async def _stored_keys(self, jobs: Sequence[Job]) -> dict[int, list[bytes]]:
        by_database: dict[int, list[bytes]] = {}
        is_bound = self._store.bindings.is_bound
        async for some in Slices(dict.fromkeys(key for job in jobs for key in job.keys)):
            for number, key in some:
                if len(key) <= KEY_BYTES_MAX and not is_bound(number, key):
                    by_database.setdefault(number, []).append(key)
        return by_database


def _report_overrun(jobs: Sequence[Job]) -> int:
    """Set the reply of the first job that has exceeded a limit, and return `Request.finished`."""
    for at, job in enumerate(jobs):
        if job.overrun is None:
            continue
        if isinstance(job.overrun, ScriptOverrun):
            job.reply = ReplyError(f"ERR {job.overrun.message}; its writes were rolled back")
            return at + 1
        job.reply = from_budget(job.overrun)
        return max(at, 1)
    return len(jobs)


def _runnable(jobs: Sequence[Job]) -> Iterator[Job]:
    """Yield the jobs that neither have exceeded a limit nor follow such a job of their client."""
    stopped: set[Budget] = set()
    for job in jobs:
        if job.overrun is None and job.budget not in stopped:
            yield job
        if job.overrun is not None:
            stopped.add(job.budget)


async def _prefetch(databases: Databases, jobs: Sequence[Job]) -> None:
    """Read at once the items that jobs would read one by one from large collections."""
    expected: dict[Key, list[list[bytes]]] = {}
    for job in jobs:
        if job.keys:
            number, key = job.keys[0]
            entry = databases[number].entries.get(key)
            if entry is not None and entry.generation is not None:
                earlier = expected.setdefault((number, key), [])
                earlier.append(job.expected_fields(entry, len(earlier)))
    for (number, key), fields in expected.items():
        db = databases[number]
        await db.items(key, db[key].kind).get_many([field for of_job in fields for field in of_job])
