"""The soak test's slot and subscription: a second database follows the parcels of the first."""

from collections.abc import Sequence
from functools import partial

import psycopg
from kit.clients.applications import eventually
from kit.cluster.nodes import STATEMENT_S
from kit.soak.loads import PATIENCE_S
from kit.soak.parcels import TABLES, ParcelLoad, stored_parcels
from kit.soak.sql import SqlLoad, create
from kit.transactions.steady import settled

DATABASE = "mirror"
_SOURCE = (
    "CREATE PUBLICATION parcels FOR TABLE depot.parcels, routes",
    "SELECT pg_create_logical_replication_slot('mirror', 'pgoutput')",
    "SET phantom.database_homes = on",
    f"CREATE DATABASE {DATABASE}",
)


def session_of_copy(node):
    return psycopg.connect(
        f"postgresql://postgres@{node.pg}/{DATABASE}?connect_timeout=10",
        options=f"-c statement_timeout={STATEMENT_S}s",
        autocommit=True,
        cursor_factory=psycopg.RawCursor,
    )


class MirrorLoad(SqlLoad):
    """Each step reads the copy. A change that arrived twice would pause the subscription."""

    name = "mirrored"
    pause_s = 1.0

    def __init__(self, node, hosts: Sequence[str], parcels: ParcelLoad) -> None:
        super().__init__()
        self._parcels = parcels
        create(node, _SOURCE)
        source = f"host={','.join(hosts)} port={node.pg.port} user=postgres connect_timeout=3"
        with session_of_copy(node) as db:
            for statement in TABLES:
                db.execute(statement)
            db.execute(f"""CREATE SUBSCRIPTION mirror CONNECTION '{source}' PUBLICATION parcels
                WITH (create_slot = false, copy_data = false)""")

    def step(self, _number, _writer, reader):
        self._read(reader)

    def _read(self, node) -> set[int]:
        """Return the parcels that have arrived, which count as acknowledged."""
        with session_of_copy(node) as db:
            [(state, error)] = db.execute("SELECT state, error FROM phantom_subscription_status")
            assert state != "paused", error
            found = stored_parcels(db)
        assert found >= self.acknowledged, f"the copy has lost {self.acknowledged - found}"
        uncommitted = found - self._parcels.committed
        assert not uncommitted, f"the copy has the uncommitted {uncommitted}"
        self.acknowledged = found
        return found

    def audit(self, nodes):
        for read in (partial(self._read, node) for node in nodes):
            eventually(lambda read=read: settled(read) == self._parcels.committed, PATIENCE_S)
