"""Finds or ends the sessions of all nodes in a database before its drop, rename or copy."""

import cbor2
import trio

from phantomdb.base.errors import InUse
from phantomdb.control.cluster.activity.citus import COLUMNS, TOPIC
from phantomdb.control.cluster.activity.peers import Peers

#: As in PostgreSQL, sessions get this long to end, since their clients may just have left.
SESSIONS_WAIT_S = 5.0
_POLL_S = 0.1
#: The statement sends its signals only if the role may send them all.
_TERMINATE = "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.unnest($1::int4[]) pid"


class DatabaseUsers:
    """The clients' sessions in a database, which is given by its OID.

    A node without a link to this one counts as down.
    """

    def __init__(self, peers: Peers) -> None:
        self._peers = peers

    async def check_unused(self, database: int, subject: str, own_count: int = 0) -> None:
        """Raise `InUse` if the database keeps more than `own_count` sessions.

        `subject` names the database. A linked node that does not answer may have sessions, so it
        causes the error too.
        """
        deadline = trio.current_time() + SESSIONS_WAIT_S
        while True:
            pids, silent = await self._find(database)
            others = len(pids) - own_count
            if others <= 0 and not silent:
                return
            if trio.current_time() >= deadline:
                break
            await trio.sleep(_POLL_S)

        if others <= 0:
            raise InUse(
                f"{subject} may be in use by other users",
                detail=f"Node {silent[0]} has not reported its sessions.",
                hint="Try again once that node answers, or after it has been stopped.",
            )
        counted = "is 1 other session" if others == 1 else f"are {others} other sessions"
        raise InUse(
            f"{subject} is being accessed by other users",
            detail=f"There {counted} using the database.",
        )

    async def terminate(self, database: int, role: str) -> None:
        """End the sessions with the rights of a role, and wait a while for them to go.

        Raises `PhantomError` if the role may not signal one. A session that stays, or that connects
        later, ends at its first statement after the drop.
        """
        pids, _ = await self._find(database)
        if not pids:
            return
        with await self._peers.node.connect() as session:
            await session.execute("SELECT pg_catalog.set_config('role', $1, false)", role)
            await session.execute(_TERMINATE, sorted(pids))

        with trio.move_on_after(SESSIONS_WAIT_S):
            while pids := pids & (await self._find(database))[0]:
                await trio.sleep(_POLL_S)

    async def _find(self, database: int) -> tuple[set[int], list[str]]:
        """Return the sessions' pids, and the names of the linked nodes that have not answered."""
        shares = await self._peers.gather(TOPIC)
        rows = (row for share in shares.answers.values() for row in cbor2.loads(share))
        sessions = (dict(zip(COLUMNS, row, strict=True)) for row in rows)
        # A node's internal sessions have no start time.
        inside = (
            session
            for session in sessions
            if session["datid"] == str(database) and session["backend_start"]
        )
        silent = [name for name in shares.missing if self._peers.is_linked(name)]
        return {int(session["pid"]) for session in inside}, silent
