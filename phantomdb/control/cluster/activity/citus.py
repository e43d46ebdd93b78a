"""`citus_stat_activity`: the rows of `pg_stat_activity` on all nodes, each with its node."""

import cbor2

from phantomdb.base.errors import Notice
from phantomdb.base.sql_templates import join
from phantomdb.control.catalog.decisions import WARNING
from phantomdb.control.cluster.activity.peers import OWN_SESSIONS_ONLY, WAIT_S, Peers

_ACTIVITY = """datid datname pid leader_pid usesysid usename application_name client_addr
client_hostname client_port backend_start xact_start query_start state_change wait_event_type
wait_event state backend_xid backend_xmin query_id query backend_type"""
COLUMNS = ("global_pid", "nodeid", "worker_query", *_ACTIVITY.split())
_TEXTS = join(", ", (t"{column:i}::text" for column in _ACTIVITY.split()))
TOPIC = "citus activity"


class CitusActivity:
    """Gathers the view, and gives other nodes this node's share."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        peers.topics[TOPIC] = self._local_share

    async def _local_share(self, role: str) -> bytes:
        node = self._peers.node
        # A pid is unique in the cluster, so it is also the `global_pid`.
        query = t"""
            SELECT pid::text, {node.id}::int4::text, 'f', {_TEXTS:q}
            FROM pg_catalog.pg_stat_activity WHERE pid <> pg_catalog.pg_backend_pid()"""
        with await node.connect(role, WAIT_S) as session:
            await session.execute_many([("SET DateStyle = ISO", ()), (OWN_SESSIONS_ONLY, ())])
            return cbor2.dumps((await session.execute(query)).rows)

    async def rows(self, role: str) -> tuple[list[list[str | None]], list[Notice]]:
        """Return the rows as a role may see them, and a warning for each node that is missing."""
        shares = await self._peers.gather(TOPIC, role)
        rows = [row for share in shares.answers.values() for row in cbor2.loads(share)]
        missed = (
            f"{node} has not answered, so its sessions are not included" for node in shares.missing
        )
        return rows, [Notice(WARNING, message) for message in missed]
