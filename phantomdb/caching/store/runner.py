"""Runs jobs in transactions, and repeats those that provably had no effect.

Jobs that start with the same key would queue for its lock, each for a round of consensus. They wait
here instead, and then share one transaction. So do the consecutive commands of a pipeline.

An unknown outcome is never repeated: INCR would count twice.
"""

from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

import trio

from phantomdb.base.errors import PhantomError, UnknownOutcome
from phantomdb.caching.limits import KEY_BYTES_MAX
from phantomdb.caching.pacing import Slices
from phantomdb.caching.replies import Reply, ReplyError, from_sql
from phantomdb.caching.store.keyspace import Databases, Store
from phantomdb.caching.store.sessions import Pool
from phantomdb.caching.store.transaction import Access, Restart, Transaction, is_own_fault
from phantomdb.core import Node

#: A database's number and a key.
Key = tuple[int, bytes]

#: The jobs of one transaction.
BATCH_MAX = 128
#: How long conflicts are retried.
RETRY_S = 10.0
_PAUSE_S_MAX = 0.1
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
    reply: Reply = None


@dataclass(slots=True, eq=False)
class _Waiter:
    jobs: Sequence[Job]
    woken: trio.Event = field(default_factory=trio.Event)
    is_done: bool = False


class Runner:
    """Runs the jobs of all clients of a node."""

    def __init__(self, node: Node, store: Store) -> None:
        self._node = node
        self._store = store
        self._pools: dict[str, Pool] = {}
        #: The jobs that wait for a running transaction with the same role, access and first key.
        self._lanes: dict[tuple[str, Access, Key], deque[_Waiter]] = {}

    async def run(self, role: str, jobs: Sequence[Job]) -> None:
        """Run jobs in order, and set their replies. Only shutdown may cancel this."""
        access = next((it.access for it in jobs if it.access is Access.WRITE), jobs[0].access)
        if not jobs[0].keys:
            await self._settle(role, access, jobs)
            return
        name = (role, access, jobs[0].keys[0])
        if name in self._lanes:
            waiter = _Waiter(jobs)
            self._lanes[name].append(waiter)
            await waiter.woken.wait()
            if waiter.is_done:
                return
        lane = self._lanes.setdefault(name, deque())
        batch, served = list(jobs), []
        while lane and len(batch) + len(lane[0].jobs) <= BATCH_MAX:
            served.append(lane.popleft())
            batch += served[-1].jobs
        try:
            await self._settle(role, access, batch)
        except Exception:
            self._fail(batch, UnknownOutcome("internal error; see the node's log"))
            raise
        finally:
            for waiter in served:
                waiter.is_done = True
                waiter.woken.set()
            if lane:
                lane.popleft().woken.set()
            else:
                del self._lanes[name]

    def close_sessions(self, role: str) -> None:
        """Close the idle sessions of a role that no longer exists."""
        if pool := self._pools.pop(role, None):
            pool.close()

    async def _settle(self, role: str, access: Access, jobs: Sequence[Job]) -> None:
        try:
            await self._retry(role, access, jobs)
        except PhantomError as error:
            if len(jobs) > 1 and is_own_fault(error):
                for job in jobs:
                    await self._settle(role, job.access, [job])
            else:
                self._fail(jobs, error)

    def _fail(self, jobs: Sequence[Job], error: PhantomError) -> None:
        for job in jobs:
            self._store.counts.unknown_outcomes += isinstance(error, UnknownOutcome)
            job.reply = from_sql(error, job.name)

    async def _retry(self, role: str, access: Access, jobs: Sequence[Job]) -> None:
        deadline, pause_s, has_looked = trio.current_time() + RETRY_S, 0.001, False
        while True:
            try:
                await self._attempt(role, access, jobs)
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

    async def _attempt(self, role: str, access: Access, jobs: Sequence[Job]) -> None:
        if role not in self._pools:
            self._pools[role] = Pool(self._node, role)
        pool = self._pools[role]
        session = await pool.take()
        transaction = Transaction(session, access)
        try:
            databases = Databases(self._store, transaction)
            for number, keys in sorted((await self._stored_keys(jobs)).items()):
                await databases[number].load(keys)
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
