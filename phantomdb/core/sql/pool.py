"""Bounded pools of the node's own SQL sessions, for the Redis and search servers."""

import math
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from string.templatelib import Template
from typing import cast

import trio

from phantomdb.base.sql_templates import Parameter, Statement
from phantomdb.core.node import Node
from phantomdb.core.sql import Result, SqlSession, statement_of

#: The role that stands for the bootstrap superuser.
SUPERUSER = ""
#: The sessions that a pool lends at once by default. Further callers wait.
SESSIONS_MAX = 32
#: The default time limit of a statement.
STATEMENT_S = 10.0


class Pool:
    """The sessions of one role."""

    def __init__(
        self,
        node: Node,
        role: str,
        *,
        slots: trio.Semaphore | None = None,
        statement_s: float = STATEMENT_S,
        lock_timeout_ms: int | None = 0,
        age_s: float = math.inf,
    ) -> None:
        """Pools that share `slots` share one limit on the sessions in use.

        A `lock_timeout_ms` of `None` keeps the session's default. A session is replaced once it is
        older than `age_s`.
        """
        self._node = node
        self._role = role
        self._slots = trio.Semaphore(SESSIONS_MAX) if slots is None else slots
        self._statement_s = statement_s
        self._lock_timeout_ms = lock_timeout_ms
        self._age_s = age_s
        #: The idle sessions, each with the time at which it becomes too old.
        self._idle: list[tuple[SqlSession, float]] = []
        #: The callers that hold a session or wait for one.
        self._borrowers = 0
        self._is_closed = False

    @property
    def is_empty(self) -> bool:
        """Whether no session is open or requested, so that the pool may be dropped."""
        return not self._idle and not self._borrowers

    @asynccontextmanager
    async def session(self) -> AsyncIterator[SqlSession]:
        """Lend a session. A transaction that is left open is rolled back."""
        self._borrowers += 1
        try:
            if self._slots.value:
                self._slots.acquire_nowait()  # It saves a pass through the scheduler.
            else:
                await self._slots.acquire()
            try:
                session, until = await self._take()
                try:
                    yield session
                finally:
                    self._give_back(session, until)
            finally:
                self._slots.release()
        finally:
            self._borrowers -= 1

    async def _take(self) -> tuple[SqlSession, float]:
        while self._idle:
            session, until = self._idle.pop()
            if not session.is_closed:
                return session, until
        session = await self._node.connect(self._role, self._statement_s)
        try:
            if self._lock_timeout_ms is not None:
                await session.execute(t"SET lock_timeout = {self._lock_timeout_ms:l}")
        except BaseException:
            session.close()
            raise
        return session, trio.current_time() + self._age_s

    def _give_back(self, session: SqlSession, until: float) -> None:
        is_unfit = session.in_transaction or session.is_closed or trio.current_time() > until
        if is_unfit or self._is_closed:
            session.close()
        else:
            self._idle.append((session, until))

    def close_old(self) -> None:
        """Close the idle sessions that are too old."""
        idle, self._idle = self._idle, []
        for session, until in idle:
            self._give_back(session, until)

    def close(self) -> None:
        """Close the idle sessions now, and the others when they are returned."""
        self._is_closed = True
        self.close_old()

    async def run(self, statements: Sequence[Statement | Template]) -> list[Result]:
        """Run statements in one round trip. Raises `PhantomError`."""
        async with self.session() as session:
            return await session.execute_many(statements)

    async def query(self, statement: str | Template, *parameters: Parameter) -> Result:
        """Run one statement. Raises `PhantomError`."""
        [result] = await self.run([statement_of(statement, parameters)])
        return result


def byte_rows(result: Result) -> list[list[bytes]]:
    """Return rows whose columns are all bytea."""
    return cast("list[list[bytes]]", result.rows)


def integer_rows(result: Result) -> list[list[int]]:
    """Return rows whose columns are all integers."""
    return cast("list[list[int]]", result.rows)


def text_rows(result: Result) -> list[list[str]]:
    """Return rows whose columns are all text."""
    return cast("list[list[str]]", result.rows)
