"""A pool of internal SQL sessions, by role."""

from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.retries import CONFLICT, backoff
from phantomdb.base.world import Random
from phantomdb.core import Node
from phantomdb.core.sql import Parameter, Result, SqlSession

#: The role that stands for the bootstrap superuser.
SUPERUSER = ""
#: The most sessions in use at once. Further statements wait.
SESSIONS_MAX = 128
#: The time limit of a statement.
STATEMENT_S = 30.0
#: A session is replaced at this age, so that it follows a role that was dropped and made again.
_AGE_S = 10.0
#: How often a statement or transaction is tried if it conflicts, and so has had no effect.
ATTEMPTS = 20


class Sessions:
    """The pool."""

    def __init__(self, node: Node, random: Random) -> None:
        self._node = node
        self._random = random
        self._idle: defaultdict[str, list[tuple[SqlSession, float]]] = defaultdict(list)
        self._slots = trio.Semaphore(SESSIONS_MAX)

    @asynccontextmanager
    async def session(self, role: str) -> AsyncIterator[SqlSession]:
        """Lend a session. A transaction that is left open is rolled back."""
        async with self._slots:
            if idle := self._idle.get(role):
                session, until = idle.pop()
            else:
                session = await self._node.connect(role, STATEMENT_S)
                until = trio.current_time() + _AGE_S
            try:
                yield session
            finally:
                if session.in_transaction or session.is_closed or trio.current_time() > until:
                    session.close()
                else:
                    self._idle[role].append((session, until))

    async def execute(self, role: str, text: str, *parameters: Parameter) -> Result:
        """Run one statement, again if it conflicts. Raises its `PhantomError`."""
        pauses = backoff(self._random)
        async with self.session(role) as session:
            for _ in range(ATTEMPTS):
                try:
                    return await session.execute(text, *parameters)
                except PhantomError as error:
                    if error.sqlstate not in CONFLICT:
                        raise
                await trio.sleep(next(pauses))
            return await session.execute(text, *parameters)

    def close_old(self) -> None:
        """Close the idle sessions that are too old. Call it regularly."""
        now, before = trio.current_time(), self._idle
        self._idle = defaultdict(list)
        for role, idle in before.items():
            for session, until in idle:
                if now > until:
                    session.close()
                else:
                    self._idle[role].append((session, until))
