"""The sessions of all nodes that are not idle, with the sessions that block them."""

from typing import Any

import cbor2

from phantomdb.control.cluster.activity.peers import OWN_SESSIONS_ONLY, WAIT_S, Peers
from phantomdb.core.sql import Result

#: The most sessions of one node, and the most characters of a statement.
SESSIONS_MAX, TEXT_MAX = 1_000, 1_000

#: Leaves out the node's internal sessions that only monitor the cluster. Only internal sessions
#: have no port, so a client cannot hide by using their application names.
_SESSIONS = t"""
    SELECT pid, usename::text AS role, datname::text AS database, application_name AS application,
        client_addr::text AS client, state, wait_event_type AS wait,
        left(query, {TEXT_MAX:l}) AS statement,
        extract(epoch FROM now() - query_start)::float8 AS statement_s,
        extract(epoch FROM now() - xact_start)::float8 AS transaction_s
    FROM pg_stat_activity
    WHERE state <> 'idle' AND application_name NOT IN ('phantomdb activity', 'phantomdb console')
        OR state <> 'idle' AND client_port IS NOT NULL
    ORDER BY query_start LIMIT {SESSIONS_MAX:l}"""
_PROGRESS = """
    SELECT pid, command, relname::text AS table, phase, rows_done, rows_total, bytes_done
    FROM phantom_stat_progress WHERE command IS NOT NULL"""
_SETTINGS = (
    "SET search_path = pg_catalog",
    "SET application_name = 'phantomdb activity'",
    OWN_SESSIONS_ONLY,
)


def _records(result: Result) -> list[dict[str, Any]]:
    return [dict(zip(result.columns, row, strict=True)) for row in result.rows]


class Sessions:
    """Lists and cancels the sessions of any node."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._node = peers.node
        peers.topics["sessions"] = self._local_share

    async def _local_share(self, role: str) -> bytes:
        with await self._node.connect(role, WAIT_S) as session:
            await session.execute_many([(setting, ()) for setting in _SETTINGS])
            sessions = _records(await session.execute(_SESSIONS))
            progress = {
                record.pop("pid"): record for record in _records(await session.execute(_PROGRESS))
            }
        return cbor2.dumps([row | {"progress": progress.get(row["pid"])} for row in sessions])

    async def listed(self, role: str) -> dict[str, Any]:
        """Return the sessions, the oldest statement first, and the nodes that have not answered.

        `role` sees the statements that `pg_stat_activity` would show it. An empty `role` is the
        superuser.
        """
        shares, blockers = await self._peers.gather("sessions", role), dict[int, set[int]]()
        for wait in await self._node.lock_waits():
            blockers.setdefault(wait.pid, set()).update(wait.blockers)
        sessions = [
            session | {"node": node, "blockers": sorted(blockers.get(session["pid"], ()))}
            for node, share in shares.answers.items()
            for session in cbor2.loads(share)
        ]
        sessions.sort(key=lambda session: -(session["statement_s"] or 0))
        return {"sessions": sessions, "missing": shares.missing}

    async def cancel(self, pid: int, *, terminates: bool) -> None:
        """Signal a session to cancel its statement, or with `terminates` to roll back and end."""
        function = "pg_terminate_backend" if terminates else "pg_cancel_backend"
        with await self._node.connect() as session:
            await session.execute(t"SELECT pg_catalog.{function:i}({pid}::int4)")
