"""The search service's SQL sessions: a pool for each role, under one limit."""

from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager
from string.templatelib import Template

import trio

from phantomdb.base.own_schemas import OWN_PATH
from phantomdb.base.retries import CONFLICT, backoff, retrying
from phantomdb.base.sql_templates import Parameter
from phantomdb.base.world import Random
from phantomdb.core import Node
from phantomdb.core.sql import Result, SqlSession
from phantomdb.core.sql.pool import Pool

#: The most sessions in use at once. Further statements wait.
SESSIONS_MAX = 128
#: The time limit of a statement.
STATEMENT_S = 30.0
#: A session is replaced at this age, so that it follows a role that was dropped and made again.
_AGE_S = 10.0
#: How often a statement or transaction is tried if it conflicts, and so has had no effect.
ATTEMPTS = 20


class Sessions:
    """Lends sessions, and repeats statements that conflict."""

    def __init__(self, node: Node, random: Random) -> None:
        self._node = node
        self._random = random
        self._pools: dict[str, Pool] = {}
        self._slots = trio.Semaphore(SESSIONS_MAX)

    def session(self, role: str) -> AbstractAsyncContextManager[SqlSession]:
        """Lend a session. A transaction that is left open is rolled back."""
        if role not in self._pools:
            self._pools[role] = Pool(
                self._node,
                role,
                slots=self._slots,
                statement_s=STATEMENT_S,
                lock_timeout_ms=None,
                age_s=_AGE_S,
            )
        return self._pools[role].session()

    async def execute(self, role: str, statement: str | Template, *parameters: Parameter) -> Result:
        """Run one statement, again if it conflicts. Raises its `PhantomError`."""
        pauses = backoff(self._random)
        async with self.session(role) as session:
            async for attempt in retrying(CONFLICT, attempts=ATTEMPTS + 1, pause_s=pauses):
                with attempt:
                    result = await session.execute(statement, *parameters)
        return result

    async def execute_all(self, role: str, statements: Sequence[Template]) -> None:
        """Run schema changes in one transaction, which is not repeated. Raises `PhantomError`."""
        async with self.session(role) as session:
            await session.execute_many([t"BEGIN", Template(OWN_PATH), *statements, t"COMMIT"])

    def close_old(self) -> None:
        """Close the idle sessions that are too old. Call it regularly."""
        for pool in self._pools.values():
            pool.close_old()
        self._pools = {role: pool for role, pool in self._pools.items() if not pool.is_empty}
