"""Runs jobs in transactions, and repeats those that provably had no effect.

Round trips and commits cost more than commands, so jobs share transactions. Those on one key join
the lane of its shard. If that batch meets a held lock or a bad statement, each of its jobs falls
back to the lane of its own first key, where jobs on several keys start.

A job beyond its budget fails alone: its transaction rolls back, and the other jobs run again.

An unknown outcome is never repeated: INCR would count twice.
"""

from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

import trio

from phantomdb.base.budget import Budget, OverBudget, Spending
from phantomdb.base.errors import LimitExceeded, PhantomError, UnknownOutcome
from phantomdb.base.retries import CONFLICT, LOCK_TIMEOUT, backoff
from phantomdb.core import Node
from phantomdb.core.pacing import Slices
from phantomdb.core.sql import SqlSession
from phantomdb.core.sql.pool import Pool
from phantomdb.server.redis.limits import KEY_BYTES_MAX, ScriptOverrun
from phantomdb.server.redis.replies import Reply, ReplyError, from_budget, from_sql
from phantomdb.server.redis.store.entry import Entry
from phantomdb.server.redis.store.handoff import Handoff
from phantomdb.server.redis.store.keyspace import Databases, Key, Store
from phantomdb.server.redis.store.lanes import Lanes
from phantomdb.server.redis.store.transaction import Access, Restart, Transaction, is_own_fault
from phantomdb.server.redis.store.waiters import Waiters

#: How long a batch of unrelated keys waits for a lock, before each key goes on alone.
SHARED_LOCK_TIMEOUT_MS = 100
#: How long conflicts are retried.
RETRY_S = 10.0
#: A table or the schema was dropped.
_DROPPED = ("42P01", "3F000")
_IN_DOUBT = ReplyError("UNKNOWN outcome of the transaction that served this blocked command")


@dataclass(slots=True, eq=False)
class Job:
    """A command, a script or an EXEC. `run` may be called again, so it has no outside effects."""

    name: str
    access: Access
    #: The keys that are loaded first. `run` may load more.
    keys: Sequence[Key]
    run: Callable[[Databases], Awaitable[Reply]]
    #: Predicts the fields that `run` reads of its first key, given the earlier jobs on that key.
    expects: Callable[[Entry, int], list[bytes]] | None = None
    reply: Reply = None
    #: Set by `Runner.run`. The jobs of one call share it, since their replies are held together.
    budget: Budget = field(init=False)
    #: The limit that the job has exceeded. It is not attempted again, and has had no effect.
    overrun: OverBudget | None = None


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
        self._lanes = Lanes[Job]()

    async def run(self, role: str, jobs: Sequence[Job], budget: Budget | None = None) -> int:
        """Run jobs in order, and set their replies. Only shutdown may cancel this.

        Returns how many have run, which is at least one. The others found the budget spent, or
        follow a job that has exceeded a limit. The caller runs them again.
        """
        budget = budget or Budget(trio.current_time)
        for job in jobs:
            job.budget, job.overrun = budget, None
        await self._run_in_lanes(role, jobs)
        for at, job in enumerate(jobs):
            if isinstance(job.overrun, ScriptOverrun):
                job.reply = ReplyError(f"ERR {job.overrun.message}; its writes were rolled back")
                return at + 1
            if job.overrun is not None:
                job.reply = from_budget(job.overrun)
                return max(at, 1)
        return len(jobs)

    async def _run_in_lanes(self, role: str, jobs: Sequence[Job]) -> None:
        access, keys = jobs[0].access, jobs[0].keys
        if len(jobs) > 1 and any(it.access is Access.WRITE for it in jobs):
            access = Access.WRITE
        if len(jobs) == len(keys) == 1 and not self._store.bindings.is_bound(*keys[0]):
            [(number, key)] = keys
            shared = partial(self._try, self._pool(role, SHARED_LOCK_TIMEOUT_MS), access)
            shard = self._store.tables.shard_of(number, key)
            if await self._lanes.run((role, access, number, shard), jobs, shared):
                return
        settle = partial(self._settle, self._pool(role, 0), access)
        await (self._lanes.run((role, access, keys[0]), jobs, settle) if keys else settle(jobs))

    def close_sessions(self, role: str) -> None:
        """Close the idle sessions of a role that no longer exists."""
        for name in [name for name in self._pools if name[0] == role]:
            self._pools.pop(name).close()

    def _pool(self, role: str, lock_timeout_ms: int) -> Pool:
        if (role, lock_timeout_ms) not in self._pools:
            self._pools[role, lock_timeout_ms] = Pool(
                self._node, role, lock_timeout_ms=lock_timeout_ms
            )
        return self._pools[role, lock_timeout_ms]

    async def _settle(self, pool: Pool, access: Access, jobs: Sequence[Job]) -> bool:
        if not await self._try(pool, access, jobs):
            for job in _runnable(jobs):
                await self._try(pool, job.access, [job])
        return True

    async def _try(self, pool: Pool, access: Access, jobs: Sequence[Job]) -> bool:
        """Set the replies of jobs. Return false, with no effect, if some may succeed apart."""
        try:
            await self._retry(pool, access, jobs)
        except PhantomError as error:
            self._fail(jobs, error)
            return error.sqlstate not in LOCK_TIMEOUT and not (
                len(jobs) > 1 and is_own_fault(error)
            )
        except OverBudget as error:  # Outside of a job, so perhaps during the commit.
            self._fail(jobs, UnknownOutcome(error.message))
        except Exception:
            self._fail(jobs, UnknownOutcome("internal error; see the node's log"))
            raise
        return True

    def _fail(self, jobs: Sequence[Job], error: PhantomError) -> None:
        for job in _runnable(jobs):
            self._store.counts.unknown_outcomes += isinstance(error, UnknownOutcome)
            job.reply = from_sql(error, job.name)

    async def _retry(self, pool: Pool, access: Access, jobs: Sequence[Job]) -> None:
        deadline, has_looked = trio.current_time() + RETRY_S, False
        pauses = backoff(self._store.random)
        while jobs := list(_runnable(jobs)):
            try:
                async with pool.session() as session:
                    await self._attempt(session, access, jobs)
            except _JobStopped:
                continue
            except Restart as restart:
                access = restart.access
            except PhantomError as error:
                if error.sqlstate in _DROPPED and not has_looked:
                    has_looked = True
                    self._store.tables.forget()
                elif error.sqlstate in CONFLICT and trio.current_time() < deadline:
                    await trio.sleep(next(pauses))
                else:
                    raise
            else:
                return

    async def _attempt(self, session: SqlSession, access: Access, jobs: Sequence[Job]) -> None:
        transaction = Transaction(session, access)
        spent = [(it.budget, it.budget.charged_bytes, it.budget.reply_bytes) for it in jobs]
        databases = Databases(self._store, transaction)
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

    async def _run_jobs(self, databases: Databases, handoff: Handoff, jobs: Sequence[Job]) -> None:
        if len(jobs) > 1:
            try:
                with Spending(Budget(trio.current_time)):
                    await self._load(databases, jobs)
                    await _prefetch(databases, jobs)
            except OverBudget as error:
                raise LimitExceeded(error.message) from error  # So the jobs run one by one.
        # The pacer of each keyspace lets other tasks run between these.
        for job in jobs:
            try:
                with Spending(job.budget):
                    if len(jobs) == 1:
                        await self._load(databases, jobs)
                    job.reply = await job.run(databases)
            except ReplyError as error:
                job.reply = error
            except OverBudget as error:
                job.overrun = error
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
        async for some in Slices(key for job in jobs for key in job.keys):
            for number, key in some:
                if len(key) <= KEY_BYTES_MAX and not is_bound(number, key):
                    by_database.setdefault(number, []).append(key)
        return by_database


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
        if job.expects and job.keys:
            number, key = job.keys[0]
            entry = databases[number].entries.get(key)
            if entry is not None and entry.generation is not None:
                earlier = expected.setdefault((number, key), [])
                earlier.append(job.expects(entry, len(earlier)))
    for (number, key), fields in expected.items():
        db = databases[number]
        await db.items(key, db[key].kind).get_many([it for of_job in fields for it in of_job])
