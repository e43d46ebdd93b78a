"""The soak test's prepared transactions: each adds one parcel to a home and to a shard.

The load is their transaction manager. It decides once a PREPARE is acknowledged, and finishes the
transactions that a fault has left.
"""

from contextlib import suppress
from functools import partial

import psycopg
from kit.cluster.nodes import session
from kit.soak.sql import SqlLoad, create
from kit.transactions.steady import settled

TABLES = (
    "CREATE SCHEMA depot",
    "CREATE TABLE depot.parcels (id int PRIMARY KEY)",
    "CREATE TABLE routes (id int PRIMARY KEY)",
)
_PLACEMENT = (
    "SELECT citus_schema_distribute('depot')",
    "SELECT create_distributed_table('routes', 'id', shard_count => 2, colocate_with => 'none')",
)


def stored_parcels(db, first: int = 0) -> set[int]:
    """Return the parcels from a number on, each of which must be in both tables."""
    both = (f"ARRAY(SELECT id FROM {it} WHERE id >= $1)" for it in ("depot.parcels", "routes"))
    parcels, routes = map(set, db.execute(f"SELECT {', '.join(both)}", (first,)).fetchone())
    assert parcels == routes, f"half of a transaction is visible: {parcels ^ routes}"
    return parcels


class ParcelLoad(SqlLoad):
    """Each step prepares through one node, and commits or rolls back through another."""

    name = "parcels"
    pause_s = 0.3

    def __init__(self, node) -> None:
        super().__init__()
        #: The transactions that it has decided to commit.
        self.committed: set[int] = set()
        create(node, TABLES + _PLACEMENT)

    def step(self, number, writer, reader):
        self._finish_all(self.session(reader))
        self._prepare(self.session(writer), number)
        db = self.session(reader)
        assert not stored_parcels(db, number), f"parcel {number} is visible before its commit"
        if number % 3:
            self.committed.add(number)
        self._finish(db, number)
        assert stored_parcels(self.session(writer), number) == self.committed & {number}
        self.acknowledged.add(number)

    @staticmethod
    def _prepare(db, number: int) -> None:
        try:
            db.execute("BEGIN")
            db.execute("INSERT INTO depot.parcels VALUES ($1)", (number,))
            db.execute("INSERT INTO routes VALUES ($1)", (number,))
            db.execute(f"PREPARE TRANSACTION '{number}'")
        except psycopg.Error:
            db.close()
            raise

    def _finish(self, db, number: int) -> None:
        db.execute(f"{'COMMIT' if number in self.committed else 'ROLLBACK'} PREPARED '{number}'")

    def _finish_all(self, db) -> None:
        for (name,) in db.execute("SELECT gid FROM pg_prepared_xacts").fetchall():
            # An earlier attempt with an unknown outcome may have ended it meanwhile.
            with suppress(psycopg.errors.UndefinedObject):
                self._finish(db, int(name))

    def audit(self, nodes):
        for node in nodes:
            with session(node) as db:
                settled(partial(self._finish_all, db))
                wrong = settled(partial(stored_parcels, db)) ^ self.committed
            assert not wrong, f"{node.name} contradicts the decisions on {wrong}"
