"""Clients that append to lists, read them through each access path, and record their history.

Lists come in batches, which alternate between a distributed and a local table. Clients work on two
batches at a time and then move on, so conflicts are frequent and lists stay short. Some batches
start with empty lists. In the others, the first append inserts the row.
"""

import random
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

import psycopg
from kit.cluster.nodes import session
from kit.sharding.spread import distribute
from kit.transactions.bank import REFUSALS
from kit.transactions.histories.checker import Lists, Read, Transaction
from kit.transactions.ledger import TRANSIENT, TRY_AGAIN_S, Clients, Ledger
from kit.transactions.steady import settled

from phantomdb.tools.demo.sessions import Connection
from phantomdb.tools.processes import Cluster, NodeProcess

TABLES = ("spread_lists", "local_lists")
BATCH_KEYS = 8
#: Clients move to the next batch after so many transactions.
BATCH_TRANSACTIONS = 40
#: The batches that start with rows. They also make the tables large enough for index scans.
FILLED_BATCHES = range(0, 600, 3)

#: Conditions for a batch's lists of at least some length.
LONGER = {
    "keys": "id = ANY (ARRAY{keys}) AND length >= {length}",
    "range": "id BETWEEN {first} AND {last} AND length >= {length}",
    "index": "batch = {batch} AND length >= {length}",
    "scan": "batch + 0 = {batch} AND length + 0 >= {length}",
    "join": "id IN (SELECT id FROM {table} WHERE batch = {batch} AND length >= {length})",
    "gin": "marks @> ARRAY['{batch}:{length}']",
}
#: Rows leave the results of these conditions as they grow.
SHORTER = {"index_below": "batch = {batch} AND length < {length}"}
PATHS = LONGER | SHORTER

_CREATE = """
CREATE TABLE IF NOT EXISTS {table}
    (id int PRIMARY KEY, batch int, length int, writers int[], marks text[]);
CREATE INDEX IF NOT EXISTS {table}_index ON {table} (batch, length);
CREATE INDEX IF NOT EXISTS {table}_gin ON {table} USING gin (marks)"""
_FILL = """
INSERT INTO {table} SELECT id, id / $2, 0, '{{}}', '{{}}' FROM unnest($1::int[]) id
ON CONFLICT DO NOTHING"""
_GROW = """
SET length = it.length + 1, writers = it.writers || {number},
    marks = it.marks || ('{batch}:' || it.length + 1)"""
_UPDATE = "UPDATE {table} it" + _GROW + " WHERE id = {key}"
_UPSERT = (
    "INSERT INTO {table} AS it VALUES ({key}, {batch}, 1, ARRAY[{number}], ARRAY['{batch}:1'])"
    " ON CONFLICT (id) DO UPDATE" + _GROW
)


def keys_of(batch: int) -> range:
    return range(batch * BATCH_KEYS, (batch + 1) * BATCH_KEYS)


def table_of(batch: int) -> str:
    return TABLES[batch % len(TABLES)]


def create_lists(db: Connection) -> None:
    for table in TABLES:
        settled(partial(db.execute, _CREATE.format(table=table)))
    distribute(db, TABLES[0], "id", shards=3)
    for table in TABLES:
        keys = [key for it in FILLED_BATCHES if table_of(it) == table for key in keys_of(it)]
        settled(partial(db.execute, _FILL.format(table=table), (keys, BATCH_KEYS)))


def final_lists(node: NodeProcess) -> Lists:
    query = " UNION ALL ".join(f"SELECT id, writers FROM {table}" for table in TABLES)
    with session(node) as db:
        return dict(settled(partial(db.execute, query)).fetchall())


def search_query(path: str, batch: int, length: int) -> str:
    keys = list(keys_of(batch))
    return ("SELECT id, writers FROM {table} WHERE " + PATHS[path]).format(
        table=table_of(batch), batch=batch, length=length, keys=keys, first=keys[0], last=keys[-1]
    )


def search(db: Connection, transaction: Transaction, path: str, batch: int, length: int) -> None:
    rows = db.execute(search_query(path, batch, length)).fetchall()
    assert len(dict(rows)) == len(rows), f"a row was returned twice: {rows}"
    transaction.reads.append(Read(keys_of(batch), dict(rows), length, path in SHORTER, path))


def look_up(db: Connection, transaction: Transaction, key: int) -> None:
    rows = db.execute(f"SELECT id, writers FROM {table_of(key // BATCH_KEYS)} WHERE id = {key}")
    transaction.reads.append(Read([key], {it: writers for it, writers in rows if writers}))


def append(db: Connection, transaction: Transaction, key: int) -> None:
    batch = key // BATCH_KEYS
    sql = _UPDATE if batch in FILLED_BATCHES else _UPSERT
    transaction.appends.append(key)
    db.execute(sql.format(table=table_of(batch), key=key, batch=batch, number=transaction.number))


@dataclass
class History(Ledger):
    """All transactions. The ledger's rows are those that have both read and written."""

    transactions: list[Transaction] = field(default_factory=list)

    @contextmanager
    def record(self, db: Connection) -> Iterator[Transaction]:
        """Record the block as one transaction, which the block must commit. Absorbs refusals."""
        transaction = Transaction(self.next_row(), time.monotonic_ns())
        self.transactions.append(transaction)
        try:
            yield transaction
        except psycopg.Error as error:
            if error.sqlstate not in REFUSALS:
                raise
            transaction.is_refused = True
            db.rollback()
        else:
            transaction.acknowledged_at = time.monotonic_ns()


class ListClients(Clients):
    """On each node, two clients run transaction blocks, and one runs autocommit statements."""

    def __init__(self, cluster: Cluster, history: History, level: str, seed: int) -> None:
        super().__init__(cluster, history, tolerated=TRANSIENT | REFUSALS)
        self._history = history
        self._set_level = f"SET default_transaction_isolation = '{level}'"
        self._draw = random.Random(seed)

    def _write(self, node: NodeProcess, db: Connection) -> None:
        db.execute(self._set_level)
        read, write = self._search, self._append
        shapes = [(read, write), (write, read), (read, write, write), (read, read)]
        while not self._stop.wait(TRY_AGAIN_S):
            with self._history.record(db) as transaction:
                db.execute("BEGIN")
                for step in self._draw.choice(shapes):
                    step(db, transaction)
                db.execute("COMMIT")
            if transaction.appends and not transaction.is_refused:
                self._history.row_acknowledged(transaction.number, node)

    def _read(self, _node: NodeProcess, db: Connection) -> None:
        db.execute(self._set_level)
        while not self._stop.wait(5 * TRY_AGAIN_S):
            with self._history.record(db) as transaction:
                self._draw.choice([self._search, self._append])(db, transaction)

    def _draw_batch(self, transaction: Transaction) -> int:
        return transaction.number // BATCH_TRANSACTIONS + self._draw.randrange(2)

    def _search(self, db: Connection, transaction: Transaction) -> None:
        batch = self._draw_batch(transaction)
        paths = [*LONGER, *SHORTER, *SHORTER] if batch in FILLED_BATCHES else [*LONGER]
        if path := self._draw.choice([None, *paths]):
            search(db, transaction, path, batch, self._draw.randint(1, 3))
        else:
            look_up(db, transaction, self._draw.choice(keys_of(batch)))

    def _append(self, db: Connection, transaction: Transaction) -> None:
        keys = [
            it for it in keys_of(self._draw_batch(transaction)) if it not in transaction.appends
        ]
        append(db, transaction, self._draw.choice(keys))
