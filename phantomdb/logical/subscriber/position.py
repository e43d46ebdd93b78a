"""A worker's claim on its subscription's position (`control.subscriptions.positions`).

Each local transaction ends by moving the position, on the condition that the claim still holds.
So rows and position commit together, and a replaced worker commits nothing.
"""

import secrets

from phantomdb.base.errors import Refused
from phantomdb.logical.jobs import Subscription
from phantomdb.logical.pgoutput import format_lsn, parse_lsn
from phantomdb.logical.subscriber.connection import Connection, SqlError

_CLAIM = """
    UPDATE phantom_subscription.positions SET worker = $2, generation = $3
    WHERE subscription = $1 AND generation <= $3 RETURNING lsn, source
"""
_MOVE = """
    UPDATE phantom_subscription.positions SET lsn = $3, source = $4
    WHERE subscription = $1 AND worker = $2
"""
_TABLES = "SELECT relation, lsn FROM phantom_subscription.tables WHERE subscription = $1"
_COPIED = """
    UPDATE phantom_subscription.tables SET lsn = $3, row_count = $4
    WHERE subscription = $1 AND relation = $2
"""


def _replaced() -> SqlError:
    return SqlError("the subscription has changed, or another worker has taken it over", "40001")


class Position:
    """The claimed position. After any error, claim it again: a commit's outcome may be unknown."""

    def __init__(self, db: Connection, subscription: Subscription) -> None:
        self._db = db
        self._oid = subscription.oid
        self._worker = secrets.token_hex(16)
        rows = db.query(_CLAIM, self._oid, self._worker, subscription.generation)
        if not rows:
            raise _replaced()
        [[lsn, self._source]] = rows
        #: All transactions that committed below it are applied. It is 0 before the first contact.
        self.lsn = parse_lsn(lsn)
        #: The position of each table's copy by its OID; `None` until the table is copied.
        self.tables = {
            int(oid): parse_lsn(at) if at else None for oid, at in db.query(_TABLES, self._oid)
        }

    def check_source(self, system: str) -> None:
        """Raise `Refused` if the position belongs to another server's log."""
        if self._source not in ("", system):
            raise Refused(f"the publisher's system identifier is {system}, not {self._source}")
        self._source = system

    def move(self, lsn: int) -> None:
        """Store a position, in the open transaction if there is one."""
        if not self._db.run(_MOVE, self._oid, self._worker, format_lsn(lsn), self._source):
            raise _replaced()
        self.lsn = lsn

    def check_claim(self, db: Connection) -> None:
        """Raise if the worker was replaced. Its successor's rows would look like conflicts."""
        query = "SELECT worker FROM phantom_subscription.positions WHERE subscription = $1"
        if db.query(query, self._oid) != [[self._worker]]:
            raise _replaced()

    def mark_copied(self, table: int, lsn: int, rows: int) -> None:
        """Record a table's copy, in the transaction that has written its rows."""
        self.move(self.lsn)
        if not self._db.run(_COPIED, self._oid, table, format_lsn(lsn), rows):
            raise _replaced()
        self.tables[table] = lsn
