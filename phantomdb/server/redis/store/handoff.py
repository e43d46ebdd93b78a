"""Runs the commands of blocked clients in the transaction that fills their keys.

That happens after each command, script or EXEC, so a blocked client comes before the writer's next
command. The client is *claimed* until the transaction ends, and gets its reply only if it commits.
"""

from functools import cached_property

import trio

from phantomdb.base.budget import Budget, OverBudget, Spending
from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import CONFLICT
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Databases, Key
from phantomdb.server.redis.store.transaction import Restart
from phantomdb.server.redis.store.waiters import Waiter, Waiters

#: The clients that one transaction serves. Further ones are woken after its commit.
SERVED_MAX = 1_024
_ANNOUNCED_AT_ONCE = 128


class Handoff:
    """The blocked clients that one transaction serves."""

    def __init__(self, waiters: Waiters, databases: Databases) -> None:
        self._waiters = waiters
        self._databases = databases
        self._claimed: dict[Waiter, tuple[Key, Reply]] = {}
        #: The keys that were filled, and whether each is a stream.
        self._filled: dict[Key, bool] = {}
        #: By key, the clients for which its latest state has nothing.
        self._unserved: dict[Key, set[Waiter]] = {}
        #: By database and role, whether this transaction may act for the role.
        self._rights: dict[tuple[int, str], bool] = {}

    @cached_property
    def _budget(self) -> Budget:
        return Budget(trio.current_time)

    async def serve(self) -> None:
        """Serve the clients of the keys that were filled since the last call. May `Restart`."""
        databases = self._databases
        while filled := databases.filled:  # A move fills another key.
            databases.filled = {}
            self._filled |= filled
            for key in [key for key in filled if key in self._waiters]:
                self._unserved[key] = set()
                for line in self._waiters.lines_of(key):
                    await self._serve_line(key, line)

    def release(self) -> None:
        """Let the claimed clients wait on, because the transaction has had no effect."""
        for waiter in self._claimed:
            waiter.unclaim()
            waiter.woken.set()
        self._claimed.clear()

    def deliver(self, error: ReplyError | None = None) -> None:
        """Give the claimed clients their replies, or the error of a commit that is in doubt."""
        for waiter, (key, reply) in self._claimed.items():
            waiter.reply = error or reply
            self._waiters.remove(waiter, None if error else key)
        self.release()

    async def announce(self) -> None:
        """Wake the remaining clients on all nodes, after the commit."""
        if not self._filled:
            return
        async for some in Slices(self._filled.items(), _ANNOUNCED_AT_ONCE):
            for key, is_stream in some:
                if is_stream or self._databases[key[0]][key[1]].exists:
                    self._waiters.announce(key, self._unserved.get(key, ()), is_stream=is_stream)

    async def _serve_line(self, key: Key, line: dict[Waiter, None]) -> None:
        while len(self._claimed) < SERVED_MAX:
            waiter = next((waiter for waiter in line if waiter.is_available), None)
            if waiter is None:
                return
            waiter.claim = trio.Event()
            self._claimed[waiter] = key, None
            reply = await self._run(waiter, key)
            if reply is not None:
                self._claimed[waiter] = key, reply
                continue
            del self._claimed[waiter]
            waiter.unclaim()
            if not waiter.is_excluded:
                self._unserved[key].add(waiter)
                return

    async def _run(self, waiter: Waiter, key: Key) -> Reply:
        if not await self._may_act_for(waiter.role, key[0]):
            waiter.is_excluded = True
            return None
        try:
            with Spending(self._budget):
                return await waiter.serve(self._databases, key[1])
        except (OverBudget, PhantomError) as error:
            if isinstance(error, PhantomError) and error.sqlstate in CONFLICT:
                raise
            # The writer must not fail for another client's command.
            for claimed in self._claimed:
                claimed.is_excluded = True
            raise Restart(self._databases.transaction.access) from error

    async def _may_act_for(self, role: str, number: int) -> bool:
        if role == self._databases.transaction.role:
            return True
        if (number, role) not in self._rights:
            tables = self._databases.store.tables
            self._rights[number, role] = await tables.is_open_to(number, role)
        return self._rights[number, role]
