"""Decides which reads of data need an audit row: the first of each reader's session on this node.

Feeds and backups poll, and fetch many pages. A row for each request would soon push everything
else out of the audit log.
"""

from collections.abc import Awaitable, Callable, Hashable

import trio

#: A session ends after this long without a read, and at the latest after a day.
IDLE_S, SESSION_S = 600.0, 86_400.0
#: The most sessions that are remembered. A forgotten one only gets another row.
SESSIONS_MAX = 4_096


class Readers:
    """The sessions whose audit row has committed."""

    def __init__(self) -> None:
        #: The times of each session's row and last read, least recently used first.
        self._sessions: dict[Hashable, tuple[float, float]] = {}
        self._lock = trio.Lock()

    async def admit(self, session: Hashable, audit: Callable[[], Awaitable[None]]) -> None:
        """Return once the session has an audit row. Raises as `audit` does."""
        if self._continues(session):
            return
        # The parallel requests of a backup wait for one row.
        async with self._lock:
            if self._continues(session):
                return
            await audit()
            self._sessions[session] = (trio.current_time(),) * 2
            if len(self._sessions) > SESSIONS_MAX:
                del self._sessions[next(iter(self._sessions))]

    def _continues(self, session: Hashable) -> bool:
        now, times = trio.current_time(), self._sessions.pop(session, None)
        if times is None or now - times[0] >= SESSION_S or now - times[1] >= IDLE_S:
            return False
        self._sessions[session] = times[0], now
        return True
