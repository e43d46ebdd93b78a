"""Online index builds and changes of distribution, under transfers and kills."""

import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.spread import start_shard_groups, wait_spread
from kit.sql.loading import copy_in
from kit.transactions.bank import REFUSALS, wait_resolved
from kit.transactions.ledger import TRANSIENT
from kit.transactions.steady import settled

BALANCE = 100
CHANGES = [
    "SELECT create_distributed_table_concurrently('accounts', 'id', shard_count => 8)",
    "SELECT alter_distributed_table('accounts', shard_count => 32)",
    "CREATE INDEX CONCURRENTLY by_balance ON accounts (balance)",
]
TOTALS = "SELECT count(*), sum(balance) FROM accounts"


def open_accounts(cluster, rows):
    start_shard_groups(cluster, 40)
    with session(cluster.nodes[0]) as db:
        db.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL, note text)")
        # With statistics, the planner could prefer a scan to the index that `assert_whole` checks.
        db.execute("ALTER TABLE accounts SET (autovacuum_enabled = false)")
        data = (f"{n}\t{BALANCE}\taccount {n}\n" for n in range(rows))
        copy_in(db, data, "COPY accounts FROM STDIN")


def assert_whole(node, rows):
    """Check the sum, and that the index finds the same changed accounts as a scan."""
    with session(node) as db:
        assert settled(lambda: db.execute(TOTALS).fetchone()) == (rows, rows * BALANCE)
        select = "SELECT id, balance FROM accounts WHERE {} ORDER BY id"
        for condition in f"< {BALANCE}", f"> {BALANCE}":
            by_index, by_scan = (
                select.format(f"{it} {condition}") for it in ("balance", "balance + 0")
            )
            assert "by_balance" in str(db.execute(f"EXPLAIN {by_index}").fetchall())
            assert db.execute(by_index).fetchall() == db.execute(by_scan).fetchall() != []


def wait_for_switch(gateway):
    """Wait until a change has filled its new storage, and lacks only the table's lock."""
    query = "SELECT FROM phantom_stat_progress WHERE phase = 'waiting for writers before switch'"
    with session(gateway) as db:
        wait_until(gateway, "the change waits for writers", lambda: db.execute(query).rowcount > 0)


@contextmanager
def transfers(nodes, rows, tolerated=frozenset()):
    """Transfer through each node, and sum through the first. Yields each transfer's seconds."""
    stop, times = Event(), []

    def transfer(db, draw):
        began = time.monotonic()
        with db.transaction():
            for account, change in zip(sorted(draw.sample(range(rows), 2)), (-7, 7), strict=True):
                db.execute(f"UPDATE accounts SET balance = balance + {change} WHERE id = {account}")
        times.append(time.monotonic() - began)

    def check_sum(db, _):
        assert db.execute(TOTALS).fetchone() == (rows, rows * BALANCE)

    def repeat(node, action, pause_s):
        draw = random.Random(node.name)
        with session(node) as db:
            while not stop.wait(pause_s):
                try:
                    action(db, draw)
                except psycopg.Error as error:
                    if error.sqlstate not in tolerated:
                        raise

    with ThreadPoolExecutor(len(nodes) + 1) as pool:
        clients = [pool.submit(repeat, node, transfer, 0.01) for node in nodes]
        clients.append(pool.submit(repeat, nodes[0], check_sum, 0.5))
        try:
            yield times
        finally:
            stop.set()
        for client in clients:
            client.result()


@pytest.mark.timed
@pytest.mark.timeout(600)
def test_a_million_rows_are_distributed_split_and_indexed_and_no_write_waits_a_second(
    tmp_path, record_property
):
    rows = 1_000_000
    with running_cluster(tmp_path) as cluster:
        open_accounts(cluster, rows)
        with transfers(cluster.nodes, rows) as times, session(cluster.nodes[1]) as db:
            for change in CHANGES:
                began, count = time.monotonic(), len(times)
                db.execute(change)
                took, longest = time.monotonic() - began, max(times[count:])
                record_property(change, f"{took:.1f} s; the longest transfer {longest:.2f} s")
                time.sleep(0.5)
        assert max(times) < 1
        for node in cluster.nodes:
            assert_whole(node, rows)


@pytest.mark.timeout(900)
def test_a_change_survives_a_leader_and_leaves_no_trace_if_its_own_node_dies(tmp_path):
    rows = 300_000
    with running_cluster(tmp_path) as cluster, ThreadPoolExecutor(1) as pool:
        open_accounts(cluster, rows)
        survivor, *victims = cluster.nodes
        with transfers([survivor], rows, TRANSIENT | REFUSALS):
            # The first victim only holds and leads shards. The second also runs the change.
            for change, victim in zip(CHANGES, [*victims, victims[0]], strict=True):
                with session(victims[1]) as db, session(survivor) as writer:
                    # This writer holds the change between its intents and its commit.
                    writer.execute("BEGIN; INSERT INTO accounts VALUES (-1, 0)")
                    running = pool.submit(db.execute, change)
                    wait_for_switch(victims[1])
                    assert metric(victim, "phantomdb_open_intents") > 0
                    victim.kill()
                    writer.execute("ROLLBACK")
                    error = running.exception()
                victim.start()
                victim.wait_ready()
                wait_spread(cluster)
                if victim is victims[0]:
                    assert error is None
                    continue
                assert error.sqlstate in TRANSIENT | REFUSALS
                with session(victim) as db:
                    assert settled(lambda db=db: db.execute(TOTALS).fetchone())[0] == rows
                    settled(lambda db=db, change=change: db.execute(change))
        wait_resolved(cluster.nodes)
        for node in cluster.nodes:
            assert_whole(node, rows)
