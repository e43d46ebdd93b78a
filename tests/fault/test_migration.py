"""A database moves to three nodes and back under pgbench, while processes are killed."""

import subprocess
import time
from contextlib import contextmanager

import psutil
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, wait_until
from kit.sql.postgres import has_postgres, postgres
from kit.streams.migrating import contents, pair_of, run
from kit.streams.subscriptions import children

pytestmark = [
    pytest.mark.skipif(not has_postgres(), reason="needs PostgreSQL 15"),
    pytest.mark.timeout(900),
]
#: The bodies do not compress, so they are stored out of line, and most updates do not send them.
ADDITIONS = """
    CREATE TABLE receipts (id bigserial PRIMARY KEY, aid int, delta int);
    CREATE TABLE tallies (tid int, visits int);
    CREATE TABLE manuals (tid int PRIMARY KEY, visits int, body text);
    INSERT INTO tallies SELECT tid, 0 FROM pgbench_tellers, generate_series(1, 2);
    INSERT INTO manuals SELECT tid, 0, string_agg(md5(tid || '.' || n), '')
        FROM pgbench_tellers, generate_series(1, 4000) n GROUP BY tid;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO receipts (aid, delta) VALUES (NEW.aid, NEW.delta);
        UPDATE tallies SET visits = visits + 1 WHERE tid = NEW.tid;
        UPDATE manuals SET visits = visits + 1 WHERE tid = NEW.tid AND NEW.aid % 4 = 0;
        UPDATE manuals SET body = reverse(body) WHERE tid = NEW.tid AND NEW.aid % 20 = 0;
        RETURN NEW;
    END $$;
    CREATE TRIGGER note AFTER INSERT ON pgbench_history FOR EACH ROW EXECUTE FUNCTION note()"""
DISTRIBUTE = """
    SELECT create_distributed_table('pgbench_accounts', 'aid', shard_count => 4);
    SELECT create_distributed_table('receipts', 'id', shard_count => 4)"""
RECEIPTS = "SELECT count(*) FROM receipts"
SENDERS = "SELECT client_port FROM pg_stat_replication"


@contextmanager
def pgbench(database):
    """Write throughout a block. A failed statement would end the only client, and so pgbench."""
    command = ["pgbench", "-n", "--rate=10", "--time=900", database.url]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            yield
            assert process.poll() is None, "a write at the source failed"
        finally:
            process.kill()


@contextmanager
def launched(pair, *arguments):
    with pair.launch(*arguments) as process:
        try:
            yield process
        finally:
            process.kill()


def restart(node):
    node.kill()
    node.start()
    node.wait_ready()


def kill_worker(cluster, pair):
    """Kill the child of a node that has the replication connection."""
    ports = {port for (port,) in run(pair.source, SENDERS)}
    [worker] = [
        child
        for node in cluster.nodes
        for child in psutil.Process(node.pid).children()
        if ports & {it.laddr.port for it in child.net_connections()}
    ]
    worker.kill()


def wait_for_row(cluster, database, query):
    def has_row():
        time.sleep(0.1)
        return db.execute(query).fetchall()

    with database.connect() as db:
        wait_until(cluster.nodes[0], query, has_row, seconds=240)


def wait_for_new_writes(cluster, pair):
    [(position,)] = run(pair.source, "SELECT pg_current_wal_lsn() + 20000")
    passed = f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn > '{position}'"
    wait_for_row(cluster, pair.source, passed)


def move_back(cluster, pair):
    """Leaderships return after a restart. That advances the sequences, and may refuse one run."""

    def term():
        return max(
            metric(it, f'phantomdb_group_term{{group="{ROWS_GROUP}"}}') for it in cluster.nodes
        )

    before = term()
    with launched(pair, "back") as back:
        _, errors = back.communicate(timeout=280)
    if back.returncode != 0:
        assert "its leader has changed" in errors, errors
        assert term() > before, errors
        pair.command("back")


def test_a_database_under_pgbench_arrives_whole_and_returns_despite_kills(tmp_path):
    with (
        postgres(wal_level="logical") as port,
        running_cluster(tmp_path) as cluster,
        pair_of(port, cluster.nodes) as pair,
    ):
        first = cluster.nodes[0]
        fill = ["pgbench", "-iq", "--partitions=3", "--foreign-keys", pair.source.url]
        subprocess.run(fill, check=True, timeout=120)
        run(pair.source, ADDITIONS)

        with pgbench(pair.source):
            pair.command("start", "--set-replica-identity", "--schema-only")
            run(pair.target, DISTRIBUTE)
            with launched(pair, "start"):
                copying = "SELECT 1 FROM phantom_subscription_status WHERE rows_copied > 1000"
                wait_for_row(cluster, pair.target, copying)
            restart(leader_of(cluster, ROWS_GROUP))
            pair.command("start")

            wait_for_new_writes(cluster, pair)
            kill_worker(cluster, pair)
            for node in cluster.nodes:
                wait_for_new_writes(cluster, pair)
                restart(node)
            assert "still being written" in pair.command("finish", code=3)

        # The command's own node dies during the cut-over.
        with launched(pair, "finish", "--keep-way-back") as finish:
            comparing = "SELECT 1 FROM pg_stat_activity WHERE query LIKE 'SELECT count(*), sum(%'"
            wait_for_row(cluster, pair.source, comparing)
            assert finish.poll() is None, finish.communicate()
            restart(first)
            said = finish.communicate(timeout=280)
            assert finish.returncode == 0, said
        assert contents(pair.source).items() <= contents(pair.target).items()

        [(before,)] = run(pair.target, RECEIPTS)
        subprocess.run(
            ["pgbench", "-nt5", "--max-tries=9", pair.target.url], check=True, timeout=120
        )
        assert run(pair.target, RECEIPTS) == [(before + 5,)]

        # Each kill may end pgbench's session, or its transaction.
        for node in cluster.nodes:
            [(before,)] = run(pair.target, RECEIPTS)
            command = ["pgbench", "-nR10", "-T900", "--max-tries=9", pair.target.url]
            with subprocess.Popen(command) as process:
                try:
                    wait_for_row(cluster, pair.source, f"{RECEIPTS} HAVING count(*) > {before + 3}")
                    for decoder in children(leader_of(cluster, ROWS_GROUP)):
                        decoder.kill()
                    restart(node)
                finally:
                    process.kill()
        wait_for_row(cluster, pair.target, "SELECT 1 FROM pg_locks HAVING count(*) = 0")
        move_back(cluster, pair)
        pair.assert_moved()
        subprocess.run(["pgbench", "-nt5", pair.source.url], check=True, timeout=120)
