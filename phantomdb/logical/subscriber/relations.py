"""Finds the local table for each relation of a stream."""

from phantomdb.base.quoting import quote_identifier
from phantomdb.logical.pgoutput import Relation
from phantomdb.logical.subscriber.conflicts import attributed
from phantomdb.logical.subscriber.connection import Connection, SqlError
from phantomdb.logical.subscriber.tables import LocalTable
from phantomdb.logical.subscriber.target import Target


class Relations:
    """The relations that the source has described, by their OIDs there."""

    def __init__(self, db: Connection, copies: dict[int, int | None]) -> None:
        """`copies` has the position of each subscribed table's copy, by its local OID."""
        self._db = db
        self._copies = copies
        self._described: dict[int, Relation] = {}
        self._local_oids: dict[int, int] = {}
        self._targets: dict[int, Target] = {}

    def describe(self, relation: Relation) -> None:
        """Record a relation's new description."""
        self._described[relation.oid] = relation
        self._local_oids.pop(relation.oid, None)
        self._targets.pop(relation.oid, None)

    def forget_local_tables(self) -> None:
        """Read the local definitions again when they are next needed."""
        self._local_oids.clear()
        self._targets.clear()

    def target(self, oid: int, lsn: int) -> Target | None:
        """Return the table for a change that commits at `lsn`. Raises `ApplyError`.

        There is none if the table is not subscribed, or if its copy already has the change.
        """
        if target := self._targets.get(oid):
            return target
        relation = self._described[oid]
        with attributed("a change", f"{relation.schema}.{relation.name}", lsn):
            if oid not in self._local_oids:
                name = quote_identifier(relation.schema, relation.name)
                [[found]] = self._db.query("SELECT $1::text::regclass::oid", name)
                self._local_oids[oid] = int(found)
            copied_lsn = self._copies.get(self._local_oids[oid])
            if copied_lsn is None or lsn < copied_lsn:
                return None
            if (table := LocalTable.read(self._db, self._local_oids[oid])) is None:
                raise SqlError("the table has been dropped", "42P01")
            target = self._targets[oid] = Target(self._db, table, relation)
        return target
