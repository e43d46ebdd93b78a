"""Clients that transfer money across shards, and audit it, while processes are in trouble.

    open_bank(cluster)
    books = Books()
    with Tellers(cluster, books):
        books.wait_for(100)
        victim.kill()
        books.wait_for(100, through=others)
    audit(others, books)

Two writers on each node book numbered transfers at READ COMMITTED and REPEATABLE READ. A reader on
each node checks that every snapshot has the opening total, and the last acknowledged transfer.
"""

import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

import psycopg
from kit.cluster.gauges import metric
from kit.cluster.nodes import session, wait_until
from kit.sharding.spread import distribute, wait_spread
from kit.transactions.ledger import TRANSIENT, TRY_AGAIN_S, Clients, Ledger
from kit.transactions.steady import settled

from phantomdb.tools.processes import Cluster, NodeProcess

ACCOUNTS, BALANCE, SHARDS = 60, 1_000, 6
TOTAL = ACCOUNTS * BALANCE
#: Errors which promise that the transaction has not committed.
REFUSALS = frozenset({"40001", "40P01", "25006", "57P03"})
#: How long a prepared part may outlast its coordinator or its leader, in seconds.
RECOVERY_S = 10.0

_MOVE = "UPDATE accounts SET balance = balance + $1 WHERE id = $2"
_SUM = "SELECT sum(balance), (SELECT count(*) FROM transfers WHERE number = $1) FROM accounts"


@dataclass
class Books(Ledger):
    """The ledger's rows are transfers. One that is neither acknowledged nor refused is unknown."""

    refused: set[int] = field(default_factory=set)
    sums_read: int = 0


def changes(number: int) -> list[tuple[int, int]]:
    """Return a transfer's accounts, each with the change of its balance. The order may deadlock."""
    draw = random.Random(number)
    source, target = draw.sample(range(ACCOUNTS), 2)
    amount = draw.randint(1, 99)
    return [(source, -amount), (target, amount)]


class Tellers(Clients):
    """Writers and readers through all nodes, while the block runs."""

    def __init__(self, cluster: Cluster, books: Books, *, pause_s: float = 0.0) -> None:
        """A pause before each transfer and each read leaves processors to other clients."""
        super().__init__(cluster, books, tolerated=TRANSIENT | REFUSALS)
        self._books, self._pause_s = books, pause_s

    def _write(self, node: NodeProcess, db: psycopg.Connection) -> None:
        while not self._stop.wait(self._pause_s):
            number = self._books.next_row()
            level = "READ COMMITTED" if number % 4 else "REPEATABLE READ"
            try:
                self._transfer(db, number, level)
            except psycopg.Error as error:
                if error.sqlstate not in REFUSALS:
                    raise
                self._books.refused.add(number)
                db.rollback()
            else:
                self._books.row_acknowledged(number, node)

    def _transfer(self, db: psycopg.Connection, number: int, level: str) -> None:
        db.execute(f"BEGIN ISOLATION LEVEL {level}")
        for account, change in changes(number):
            db.execute(_MOVE, (change, account))
        db.execute("INSERT INTO transfers VALUES ($1)", (number,))
        db.execute("COMMIT")

    def _read(self, node: NodeProcess, db: psycopg.Connection) -> None:
        while not self._stop.wait(TRY_AGAIN_S + self._pause_s):
            newest = self._books.newest
            [(total, found)] = db.execute(_SUM, (newest,))
            if newest and not found:
                self._wrong.append(f"a read through {node.name} missed transfer {newest}")
            # Two statements must share one snapshot as well.
            db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            [(one,)] = db.execute(
                "SELECT balance FROM accounts WHERE id = $1", (newest % ACCOUNTS,)
            )
            rest = "SELECT sum(balance) FROM accounts WHERE id <> $1"
            [(others,)] = db.execute(rest, (newest % ACCOUNTS,))
            db.execute("COMMIT")
            if (total, one + others) != (TOTAL, TOTAL):
                self._wrong.append(f"sums through {node.name}: {total} and {one + others}")
            with self._books.changed:
                self._books.sums_read += 2


def open_accounts(db: psycopg.Connection) -> None:
    """Create and fill the tables, without distributing them."""
    for sql in (
        "CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance bigint NOT NULL)",
        "CREATE TABLE IF NOT EXISTS transfers (number int PRIMARY KEY)",
        (
            f"INSERT INTO accounts SELECT id, {BALANCE}"
            f" FROM generate_series(0, {ACCOUNTS - 1}) id ON CONFLICT DO NOTHING"
        ),
    ):
        settled(partial(db.execute, sql))


def open_bank(cluster: Cluster, *, shards: int = SHARDS) -> None:
    """Create the distributed tables, with leaders on all nodes."""
    with session(cluster.nodes[0]) as db:
        open_accounts(db)
        distribute(db, "accounts", "id", shards=shards)
        distribute(db, "transfers", "number", shards=shards)
    wait_spread(cluster)


def wait_resolved(nodes: Sequence[NodeProcess]) -> None:
    """Wait until no node has a prepared part or an intent; no client may write."""
    names = ("phantomdb_prepared_parts", "phantomdb_open_intents")
    wait_until(
        nodes[0],
        "no prepared part and no intent is left",
        lambda: not any(metric(node, name) for node in nodes for name in names),
        seconds=RECOVERY_S,
    )


def audit(nodes: Sequence[NodeProcess], books: Books) -> None:
    """Check every transfer and every balance through each node; no client may write."""
    wait_resolved(nodes)
    for node in nodes:
        with session(node) as db:
            recorded = settled(partial(db.execute, "SELECT number FROM transfers")).fetchall()
            balances = settled(partial(db.execute, "SELECT id, balance FROM accounts")).fetchall()
        numbers = {number for (number,) in recorded}
        assert len(numbers) == len(recorded), f"{node.name} has transfers twice"
        assert not books.acknowledged - numbers, f"{node.name} has lost acknowledged transfers"
        assert not books.refused & numbers, f"{node.name} has transfers that were refused"
        expected = dict.fromkeys(range(ACCOUNTS), BALANCE)
        for number in numbers:
            for account, change in changes(number):
                expected[account] += change
        assert sorted(balances) == sorted(expected.items()), f"{node.name} has part of a transfer"
