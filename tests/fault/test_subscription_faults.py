"""A subscription applies pgbench exactly once, while nodes, workers and the source are killed."""

import os
import random
import subprocess
import threading
from contextlib import contextmanager
from dataclasses import replace

import psutil
import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, wait_until
from kit.sql.databases import Database
from kit.sql.postgres import has_postgres, postgres_server
from kit.streams.subscriptions import LOGICAL, Pair, children

pytestmark = [
    pytest.mark.skipif(not has_postgres(), reason="needs PostgreSQL 15 and root"),
    pytest.mark.timeout(1200),
]

TABLES = [f"pgbench_{it}" for it in ("accounts", "branches", "tellers", "history")]
#: The history has no key, so a transaction that is applied twice changes its sum alone.
SUMS = """
    SELECT count(*), coalesce(sum(delta), 0), (SELECT sum(bbalance) FROM pgbench_branches),
        (SELECT sum(tbalance) FROM pgbench_tellers)
    FROM pgbench_history
"""


def pgbench(database, *arguments, check=True):
    command = ["pgbench", *arguments, database.url]
    subprocess.run(command, check=check, capture_output=True, timeout=120)


@contextmanager
def load(database):
    """Run pgbench, and start it again after a crash of its server."""
    has_ended = threading.Event()

    def run():
        while not has_ended.wait(0.05):
            pgbench(database, "-n", "-c2", "-R100", "-T2", check=False)

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


def row_of(database, query):
    """Return a query's row, or `None` while its server is recovering."""
    try:
        with database.connect() as db:
            return db.execute(query).fetchone()
    except psycopg.OperationalError:
        return None


def wait_applied(publisher, node, *, is_copied=True):
    """Wait until a node has transactions that are newer than this call. All must be whole."""
    wait_until(node, "the source is up", lambda: row_of(publisher, SUMS), seconds=60)
    wanted = row_of(publisher, SUMS)[0] + 20
    subscriber = Database(node.pg.port, "postgres")

    def has_them():
        paused = "SELECT error FROM phantom_subscription_status WHERE state = 'paused'"
        assert not row_of(subscriber, paused)
        count, *sums = row_of(subscriber, SUMS) or (0, 0)
        is_whole = len(set(sums)) == 1
        assert is_whole or not is_copied
        return is_whole and count > wanted

    wait_until(node, "new transactions arrive", has_them, seconds=240)


def cause(fault, cluster, publisher, server):
    """Cause a fault, and end it once the subscription has gone on."""
    primary = leader_of(cluster, ROWS_GROUP)
    follower, witness = (it for it in cluster.nodes if it is not primary)
    victim = follower if fault == "follower killed" else primary
    wait_until(primary, "it has a worker", lambda: children(primary))
    match fault:
        case "worker killed":
            children(primary)[0].kill()
        case "worker frozen":
            children(primary)[0].suspend()
        case "primary frozen":
            primary.pause()
        case "primary stopped":
            assert primary.stop() == 0
        case "source killed":
            # PostgreSQL then recovers from its log, and its slot goes back to an older position.
            crashed = psutil.Process(server.pid).children()
            next(it for it in crashed if "checkpointer" in " ".join(it.cmdline())).kill()
            assert not psutil.wait_procs(crashed, 60)[1]
        case _:
            victim.kill()
    wait_applied(publisher, witness)
    if fault == "primary frozen":
        primary.resume()
    elif not victim.is_running:
        victim.start()
        victim.wait_ready()
    wait_applied(publisher, victim)


def test_pgbench_arrives_exactly_once_through_faults(tmp_path):
    faults = [f"{it} killed" for it in ("worker", "primary", "source")] * 2
    faults += ["follower killed", "worker frozen", "primary frozen", "primary stopped"]
    random.Random(os.environ.get("PHANTOM_SEED", "1")).shuffle(faults)
    with postgres_server(**LOGICAL) as server, running_cluster(tmp_path) as cluster:
        primary = leader_of(cluster, ROWS_GROUP)
        node = next(it for it in cluster.nodes if it is not primary)
        publisher = Database(server.port, "postgres")
        subscriber = Database(node.pg.port, "postgres")
        pgbench(publisher, "-i")
        pgbench(subscriber, "-i", "-Idtp")

        with load(publisher), publisher.connect() as source, subscriber.connect() as target:
            pair = Pair(publisher, subscriber, node, source, target)
            distribute = "SELECT create_distributed_table('pgbench_{}', 'aid', shard_count => 3)"
            target.execute(distribute.format("accounts"))
            target.execute(distribute.format("history"))
            source.execute("CREATE PUBLICATION p FOR ALL TABLES")
            pair.create()
            pair.wait("a table is copied", lambda: pair.status().tables_ready)
            primary.kill()
            primary.start()
            primary.wait_ready()
            wait_applied(publisher, node, is_copied=False)
            for fault in faults:
                cause(fault, cluster, publisher, server)

        with publisher.connect() as source, subscriber.connect() as target:
            pair = replace(pair, source=source, target=target)
            pair.assert_equal(*TABLES)
            target.execute("DROP SUBSCRIPTION s")
            assert not pair.slots()
