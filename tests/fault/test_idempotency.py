"""Transfers under idempotency keys happen exactly once while nodes are killed."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.transactions.ledger import TRANSIENT

from phantomdb.tools.processes import Cluster, NodeProcess

ACCOUNTS = 8
BALANCE = 1_000
CLIENTS = 6
#: Transfers that are certain before the next node is killed.
TURNS = 30
ALREADY_COMMITTED = "PH010"
#: Two transfers may wait for each other.
MAY_BE_REPEATED = TRANSIENT | {"40P01"}


class Transfers:
    """Clients who repeat each transfer, through one node after the other, until it is certain."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._certain = 0
        self._changed = threading.Condition()
        self.ends = threading.Event()

    def send(self, client: int) -> list[str]:
        """Send money until told to end; return the keys of what is certain to have happened."""
        nodes = itertools.cycle(self._cluster.nodes)
        keys = []
        while not self.ends.is_set():
            key = f"{client}/{len(keys)}"
            source = (client + len(keys)) % ACCOUNTS
            for attempt in itertools.count():
                if self._try(next(nodes), key, attempt, source):
                    break
                threading.Event().wait(0.02)
            keys.append(key)
            with self._changed:
                self._certain += 1
                self._changed.notify_all()
        return keys

    def _try(self, node: NodeProcess, key: str, attempt: int, source: int) -> bool:
        change = "UPDATE accounts SET balance = balance + $1 WHERE id = $2"
        try:
            with session(node) as db, db.transaction():
                db.execute("SELECT set_config('phantom.idempotency_key', $1, true)", (key,))
                db.execute(change, (-7, source))
                db.execute(change, (7, (source + 1) % ACCOUNTS))
                db.execute("INSERT INTO sent VALUES ($1, $2)", (key, attempt))
        except psycopg.Error as error:
            if error.sqlstate == ALREADY_COMMITTED:
                assert attempt > 0, "nobody has sent it yet"
                return True
            if error.sqlstate not in MAY_BE_REPEATED:
                raise
            return False
        return True

    def wait_for(self, more: int) -> None:
        """Wait until so many more are certain."""
        with self._changed:
            wanted = self._certain + more
            assert self._changed.wait_for(lambda: self._certain >= wanted, timeout=60)


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_transfer_under_a_key_happens_once_whoever_is_killed(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance int)")
            rows = "SELECT id, $1::int FROM generate_series(0, $2::int - 1) id"
            db.execute(f"INSERT INTO accounts {rows}", (BALANCE, ACCOUNTS))
            # A transfer that happens twice leaves two rows.
            db.execute("CREATE TABLE sent (key text, attempt int, PRIMARY KEY (key, attempt))")
        transfers = Transfers(cluster)
        with ThreadPoolExecutor(CLIENTS) as threads:
            clients = [threads.submit(transfers.send, client) for client in range(CLIENTS)]
            try:
                for turn in range(6):
                    transfers.wait_for(TURNS)
                    leader = leader_of(cluster, ROWS_GROUP)
                    others = [node for node in cluster.nodes if node is not leader]
                    victim = leader if turn % 2 else others[turn // 2 % 2]
                    victim.kill()
                    transfers.wait_for(TURNS)
                    victim.start()
                    victim.wait_ready()
            finally:
                transfers.ends.set()
            certain = sorted(key for client in clients for key in client.result(timeout=60))
        for node in cluster.nodes:
            with session(node) as db:
                sent = [key for (key,) in db.execute("SELECT key FROM sent")]
                total = db.execute("SELECT sum(balance) FROM accounts").fetchone()
            assert sorted(sent) == certain, "a transfer was lost, or done twice"
            assert total == (ACCOUNTS * BALANCE,)


def is_certain(node: NodeProcess, key: str, attempt: int) -> bool:
    """Send a row under a key; return whether it is there now, if only by an earlier attempt."""
    try:
        with session(node) as db, db.transaction():
            db.execute(f"SET LOCAL phantom.idempotency_key = '{key}'")
            db.execute("INSERT INTO sent VALUES ($1)", (attempt,))
    except psycopg.Error as error:
        if error.sqlstate not in MAY_BE_REPEATED | {ALREADY_COMMITTED}:
            raise
        return error.sqlstate == ALREADY_COMMITTED
    return True


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_commit_whose_gateway_is_killed_is_certain_when_it_is_sent_again(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE sent (attempt int PRIMARY KEY)")
        for turn in range(4):
            leader = leader_of(cluster, ROWS_GROUP)
            others = [node for node in cluster.nodes if node is not leader]
            gateway = leader if turn % 2 else others[0]
            db = session(gateway)
            db.execute("BEGIN")
            db.execute(f"SET LOCAL phantom.idempotency_key = 'turn {turn}'")
            db.execute("INSERT INTO sent VALUES ($1)", (100 * turn,))
            # The commit is in flight, and its reply will be lost.
            db.pgconn.send_query(b"COMMIT")
            db.pgconn.flush()
            gateway.kill()
            db.close()
            repeats = itertools.count(100 * turn + 1)
            while not is_certain(others[1], f"turn {turn}", next(repeats)):
                pass
            with session(others[1]) as other:
                sql = "SELECT count(*) FROM sent WHERE attempt / 100 = $1"
                assert other.execute(sql, (turn,)).fetchone() == (1,)
            gateway.start()
            gateway.wait_ready()
