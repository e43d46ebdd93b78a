"""Runs jobs in transactions, and repeats those that provably had no effect.

Round trips and commits cost more than commands, so jobs share transactions. Those on one key join
the lane of its shard. If that batch meets a held lock or a bad statement, each of its jobs falls
back to the lane of its own first key, where jobs on several keys start.

An unknown outcome is never repeated: INCR would count twice.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial

import trio

from phantomdb.base.errors import PhantomError, UnknownOutcome
from phantomdb.caching.limits import KEY_BYTES_MAX
from phantomdb.caching.pacing import Slices
from phantomdb.caching.replies import Reply, ReplyError, from_sql
from phantomdb.caching.store.entry import Entry
from phantomdb.caching.store.keyspace import Databases, Store
from phantomdb.caching.store.lanes import Lanes
from phantomdb.caching.store.sessions import Pool
from phantomdb.caching.store.tables import shard_of
from phantomdb.caching.store.transaction import Access, Restart, Transaction, is_own_fault
from phantomdb.core import Node

#: A database's number and a key.
Key = tuple[int, bytes]

#: How long a batch of unrelated keys waits for a lock, before each key goes on alone.
SHARED_LOCK_TIMEOUT_MS = 100
#: How long conflicts are retried.
RETRY_S = 10.0
_PAUSE_S_MAX = 0.1
_LOCK_TIMEOUT = "55P03"
_CONFLICTS = ("40001", "40P01")
#: A table or the schema was dropped.
_DROPPED = ("42P01", "3F000")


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


class Runner:
    """Runs the jobs of all clients of a node."""

    def __init__(self, node: Node, store: Store) -> None:
        self._node = node
        self._store = store
        #: By role and lock timeout.
        self._pools: dict[tuple[str, int], Pool] = {}
        self._lanes = Lanes[Job]()

    async def run(self, role: str, jobs: Sequence[Job]) -> None:
        """Run jobs in order, and set their replies. Only shutdown may cancel this."""
        access = next((it.access for it in jobs if it.access is Access.WRITE), jobs[0].access)
        keys = jobs[0].keys
        if len(jobs) == len(keys) == 1 and not self._store.bindings.is_bound(*keys[0]):
            [(number, key)] = keys
            shared = partial(self._try, self._pool(role, SHARED_LOCK_TIMEOUT_MS), access)
            if await self._lanes.run((role, access, number, shard_of(key)), jobs, shared):
                return
        settle = partial(self._settle, self._pool(role, 0), access)
        await (self._lanes.run((role, access, keys[0]), jobs, settle) if keys else settle(jobs))

    def close_sessions(self, role: str) -> None:
        """Close the idle sessions of a role that no longer exists."""
        for name in [name for name in self._pools if name[0] == role]:
            self._pools.pop(name).close()

    def _pool(self, role: str, lock_timeout_ms: int) -> Pool:
        if (role, lock_timeout_ms) not in self._pools:
            self._pools[role, lock_timeout_ms] = Pool(self._node, role, lock_timeout_ms)
        return self._pools[role, lock_timeout_ms]

    async def _settle(self, pool: Pool, access: Access, jobs: Sequence[Job]) -> bool:
        if not await self._try(pool, access, jobs):
            for job in jobs:
                await self._try(pool, job.access, [job])
        return True

    async def _try(self, pool: Pool, access: Access, jobs: Sequence[Job]) -> bool:
        """Set the replies of jobs. Return false, with no effect, if some may succeed apart."""
        try:
            await self._retry(pool, access, jobs)
        except PhantomError as error:
            self._fail(jobs, error)
            return error.sqlstate != _LOCK_TIMEOUT and not (len(jobs) > 1 and is_own_fault(error))
        except Exception:
            self._fail(jobs, UnknownOutcome("internal error; see the node's log"))
            raise
        return True

    def _fail(self, jobs: Sequence[Job], error: PhantomError) -> None:
        for job in jobs:
            self._store.counts.unknown_outcomes += isinstance(error, UnknownOutcome)
            job.reply = from_sql(error, job.name)

    async def _retry(self, pool: Pool, access: Access, jobs: Sequence[Job]) -> None:
        deadline, pause_s, has_looked = trio.current_time() + RETRY_S, 0.001, False
        while True:
            try:
                await self._attempt(pool, access, jobs)
            except Restart as restart:
                access = restart.access
            except PhantomError as error:
                if error.sqlstate in _DROPPED and not has_looked:
                    has_looked = True
                    self._store.tables.forget()
                elif error.sqlstate in _CONFLICTS and trio.current_time() < deadline:
                    await trio.sleep(pause_s * self._store.random.random())
                    pause_s = min(2 * pause_s, _PAUSE_S_MAX)
                else:
                    raise
            else:
                return

    async def _attempt(self, pool: Pool, access: Access, jobs: Sequence[Job]) -> None:
        session = await pool.take()
        transaction = Transaction(session, access)
        try:
            databases = Databases(self._store, transaction)
            for number, keys in sorted((await self._stored_keys(jobs)).items()):
                await databases[number].load(keys)
            if len(jobs) > 1:
                await _prefetch(databases, jobs)
            async for some in Slices(jobs, 32):
                for job in some:
                    try:
                        job.reply = await job.run(databases)
                    except ReplyError as error:
                        job.reply = error
            await databases.finish()
        except (PhantomError, Restart) as error:
            if not isinstance(error, UnknownOutcome):
                await transaction.roll_back()
            raise
        finally:
            pool.give_back(session)

    async def _stored_keys(self, jobs: Sequence[Job]) -> dict[int, list[bytes]]:
        by_database: dict[int, list[bytes]] = {}
        is_bound = self._store.bindings.is_bound
        async for some in Slices(key for job in jobs for key in job.keys):
            for number, key in some:
                if len(key) <= KEY_BYTES_MAX and not is_bound(number, key):
                    by_database.setdefault(number, []).append(key)
        return by_database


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
