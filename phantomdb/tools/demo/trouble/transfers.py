"""Transfers between accounts on different shards, and an auditor that keeps summing the balances.

A transfer's number determines its accounts and its amount, so the recorded numbers determine every
balance. Each transfer writes to as many as three shards: its two accounts, and its record.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event  # noqa: TID251 - the demo is not a node

import psycopg

from phantomdb.tools.demo.sessions import Connection, StatementOutcome, connect, outcome
from phantomdb.tools.processes import NodeProcess

ACCOUNTS, BALANCE = 100, 1_000
TOTAL = ACCOUNTS * BALANCE
#: The auditor's pause between two sums, which leaves the processor to the transfers.
AUDIT_PAUSE_S = 0.02

_MOVE = "UPDATE accounts SET balance = balance + $1 WHERE id = $2"


def open_accounts(db: Connection) -> None:
    """Create and distribute the tables, and give each account its opening balance."""
    db.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL)")
    db.execute("CREATE TABLE transfers (number bigint PRIMARY KEY, sent timestamptz NOT NULL)")
    db.execute("SELECT create_distributed_table('accounts', 'id')")
    db.execute("SELECT create_distributed_table('transfers', 'number')")
    opening = "INSERT INTO accounts SELECT n, $1 FROM generate_series(0, $2::int - 1) n"
    db.execute(opening, [BALANCE, ACCOUNTS])


def _changes(number: int) -> list[tuple[int, int]]:
    """Return a transfer's two accounts, each with the change of its balance."""
    amount = 1 + number % 9
    return [(number % ACCOUNTS, -amount), ((7 * number + 1) % ACCOUNTS, amount)]


def book(db: Connection, number: int) -> None:
    """Run one transfer as a transaction."""
    with db.transaction():
        for account, change in _changes(number):
            db.execute(_MOVE, [change, account])
        db.execute("INSERT INTO transfers VALUES ($1, now())", [number])


def read(db: Connection) -> tuple[list[int], dict[int, int]]:
    """Return the numbers of the recorded transfers, and the balances."""
    numbers = [number for (number,) in db.execute("SELECT number FROM transfers ORDER BY number")]
    return numbers, dict(db.execute("SELECT id, balance FROM accounts").fetchall())


def balances_after(numbers: Iterable[int]) -> dict[int, int]:
    """Return the balances that exactly these transfers lead to."""
    balances = dict.fromkeys(range(ACCOUNTS), BALANCE)
    for number in numbers:
        for account, change in _changes(number):
            balances[account] += change
    return balances


@contextmanager
def auditing(node: NodeProcess, *, pause_s: float = AUDIT_PAUSE_S) -> Iterator[Counter[int]]:
    """Sum all balances through `node`, again and again, while the block runs.

    Yields how often each sum was read; that is complete once the block has ended. A sum that fails
    for lack of a leader is retried. Any other error is raised at the end of the block.
    """
    sums: Counter[int] = Counter()
    stop = Event()

    def audit(db: Connection) -> None:
        while not stop.wait(pause_s):
            try:
                [(total,)] = db.execute("SELECT sum(balance)::bigint FROM accounts")
            except psycopg.Error as error:
                if outcome(error, db) is not StatementOutcome.RETRY:
                    raise
            else:
                sums[total] += 1

    with connect(node.pg) as db, ThreadPoolExecutor(1) as thread:
        auditor = thread.submit(audit, db)
        try:
            yield sums
        finally:
            stop.set()
        auditor.result()
