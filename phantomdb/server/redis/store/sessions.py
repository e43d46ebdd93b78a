"""Bounded pools of the node's own SQL sessions."""

from collections.abc import Sequence
from typing import cast

import trio

from phantomdb.core import Node
from phantomdb.core.sql import Parameter, Result, SqlSession, Statement

#: The transactions that one role runs at once on a node. Further commands wait.
SESSIONS_MAX = 32


class Pool:
    """The sessions of one role; `""` is the bootstrap superuser."""

    def __init__(self, node: Node, role: str, lock_timeout_ms: int = 0) -> None:
        self._lock_timeout_ms = lock_timeout_ms
        self._node = node
        self._role = role
        self._idle: list[SqlSession] = []
        self._free = trio.Semaphore(SESSIONS_MAX)

    async def take(self) -> SqlSession:
        """Return a session, which the caller must `give_back`."""
        if self._free.value:
            self._free.acquire_nowait()
        else:
            await self._free.acquire()
        try:
            while self._idle:
                if not (session := self._idle.pop()).is_closed:
                    return session
            return await self._open()
        except BaseException:
            self._free.release()
            raise

    async def _open(self) -> SqlSession:
        session = await self._node.connect(self._role)
        try:
            await session.execute(f"SET lock_timeout = {self._lock_timeout_ms}")
        except BaseException:
            session.close()
            raise
        return session

    def give_back(self, session: SqlSession) -> None:
        """Return a session to the pool. An open transaction is rolled back."""
        self._free.release()
        if session.in_transaction or session.is_closed:
            session.close()
        else:
            self._idle.append(session)

    def close(self) -> None:
        """Close the idle sessions."""
        while self._idle:
            self._idle.pop().close()

    async def run(self, statements: Sequence[Statement]) -> list[Result]:
        """Run statements in one round trip. Raises `PhantomError`."""
        session = await self.take()
        try:
            return await session.execute_many(statements)
        finally:
            self.give_back(session)

    async def query(self, text: str, *parameters: Parameter) -> Result:
        """Run one statement. Raises `PhantomError`."""
        [result] = await self.run([(text, parameters)])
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
