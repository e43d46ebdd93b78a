"""Logins and privileges. They are SQL's, and are cached for a few seconds.

Writes and reads by id run as the caller's role, so SQL checks them. A search reads the index
directly, so it needs `require`. Looking up a role takes a majority, and doing so for each request
would leave a minority unable to give even partial results.
"""

import hashlib
import math
from collections.abc import Mapping, Sequence
from contextlib import suppress

import trio

from phantomdb.base.errors import NoLeader
from phantomdb.core import Node
from phantomdb.core.events import HttpRequest
from phantomdb.core.sql.pool import SUPERUSER
from phantomdb.server.admin.login import (
    QUORUM_WAIT_S,
    ConnectRights,
    Guesses,
    TooManyGuesses,
    check_browser,
    is_trusted,
    log_in,
)
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.sessions import Sessions

#: For how long a login or a privilege is remembered; and a privilege without a quorum.
REMEMBERED_S = 10.0
WITHOUT_QUORUM_S = 300.0
_ENTRIES_MAX = 4_096


class Access:
    """Authenticates requests, and checks privileges on indexes."""

    def __init__(self, node: Node, sessions: Sessions, guesses: Guesses) -> None:
        self._node = node
        self._sessions = sessions
        self._guesses = guesses
        self._connect = ConnectRights(node)
        #: The role and the time of each login, by the hash of its credentials.
        self._logins: dict[bytes, tuple[str, float]] = {}
        #: When each role, table, version and privilege was confirmed, and last looked up.
        self._granted: dict[tuple[str, int, int, str], tuple[float, float]] = {}

    async def role_of(self, request: HttpRequest, headers: Mapping[str, str]) -> str:
        """Return the caller's role. Raises a `PhantomError` or a 429."""
        if is_trusted(request):
            check_browser(request)
            return SUPERUSER
        # The host is part of the key, because a role may be limited to some addresses.
        host, secret = request.whence.rpartition(":")[0], headers.get("authorization")
        shown = repr((request.trust, request.said, secret, "origin" in headers, host))
        key, now = hashlib.sha256(shown.encode()).digest(), trio.current_time()
        role, since = self._logins.get(key, ("", -math.inf))
        if now < since + REMEMBERED_S:
            return role
        try:
            caller = await log_in(self._node, request, self._guesses, needs_quorum=False)
        except TooManyGuesses as error:
            raise SearchError(429, "security_exception", error.message) from None
        if not caller.is_superuser:
            await self._connect.require(caller.role)
        if len(self._logins) >= _ENTRIES_MAX:
            self._logins.clear()
        self._logins[key] = caller.role, now
        return caller.role

    async def require(self, role: str, privilege: str, indexes: Sequence[Index]) -> None:
        """Raise a 403 unless a role has a privilege on the tables of all indexes."""
        for index in indexes:
            if not await self.has(role, privilege, index):
                reason = f'role "{role}" has no {privilege} privilege on index [{index.name}]'
                if index.has_row_security and privilege == "SELECT":
                    reason += ", or row security restricts it"
                raise SearchError(403, "security_exception", reason)

    async def has(self, role: str, privilege: str, index: Index) -> bool:
        """Whether a role has a privilege on an index. Raises `NoLeader` if that is unknown."""
        key, now = (role, index.oid, index.version, privilege), trio.current_time()
        confirmed_at, asked_at = self._granted.get(key, (-math.inf, -math.inf))
        if role == SUPERUSER or (now < asked_at + REMEMBERED_S and not index.has_row_security):
            return True
        text = """SELECT has_table_privilege($1::oid, $2::text)
            AND has_schema_privilege('es', 'USAGE')"""
        if index.has_row_security and privilege == "SELECT":
            text += " AND NOT row_security_active($1::oid)"  # A search cannot apply policies.
        with trio.move_on_after(QUORUM_WAIT_S), suppress(NoLeader):
            [[is_granted]] = (await self._sessions.execute(role, text, index.oid, privilege)).rows
            if len(self._granted) >= _ENTRIES_MAX:
                self._granted.clear()
            self._granted[key] = (now, now) if is_granted else (-math.inf, -math.inf)
            return bool(is_granted)
        if now >= confirmed_at + WITHOUT_QUORUM_S:
            raise NoLeader("privileges cannot be checked without a majority of the nodes")
        self._granted[key] = confirmed_at, now
        return True
