"""Prepared transactions through kills, restarts, moves and the loss of shards."""

import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import psycopg
import pytest
from kit.backup.backups import attempt, run
from kit.cluster.gauges import metric, series
from kit.cluster.nodes import SYSTEM_GROUP, leader_of, running_cluster, session, wait_until
from kit.cluster.runbooks import quoted_in
from kit.harness import offline
from kit.sharding.rebalancing import wait_moved
from kit.sharding.spread import distribute
from kit.sql.postgres import postgres
from kit.transactions import bank
from kit.transactions.steady import settled
from kit.transactions.waiting import result

from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(900)
PATIENT = (*COMMAND, "--network", "shared")
TABLES = ("plain", "spread")
COUNT = "phantomdb_prepared_transactions"


def prepare_on_both_tables(node):
    """Prepare a small serializable transaction and a large one."""
    with session(node) as db:
        for table in TABLES:
            db.execute(f"CREATE TABLE {table} (k int PRIMARY KEY, v text)")
            db.execute(f"INSERT INTO {table} SELECT generate_series(1, 20), ''")
        distribute(db, "spread", "k", shards=3)

        def prepare(name, level, work):
            db.rollback()
            both = "; ".join(work.replace("$t", table) for table in TABLES)
            db.execute(f"BEGIN ISOLATION LEVEL {level}; {both}; PREPARE TRANSACTION '{name}'")

        small = """SELECT FROM $t WHERE k IN (1, 50); SELECT FROM $t WHERE k = 2 FOR SHARE;
            UPDATE $t SET v = 'x' WHERE k BETWEEN 3 AND 9; SELECT pg_advisory_xact_lock(7)"""
        large = """DELETE FROM $t WHERE k = 12;
            INSERT INTO $t SELECT generate_series(101, 200), repeat('x', 30000)"""
        settled(partial(prepare, "small", "SERIALIZABLE", small))
        settled(partial(prepare, "large", "READ COMMITTED", large))


def totals(db):
    query = "SELECT count(*), sum(length(v)) FROM "
    return {settled(partial(db.execute, query + table)).fetchone() for table in TABLES}


def check_waiting(node):
    """Check that both are invisible, and that they block exactly the writes that conflict."""
    conflicts = (
        *(f"UPDATE $t SET v = 'y' WHERE k = {key}" for key in (1, 2, 3, 12)),
        *(f"INSERT INTO $t VALUES ({key}) ON CONFLICT DO NOTHING" for key in (12, 50, 150)),
        "TRUNCATE $t",
    )
    with session(node) as db:
        assert totals(db) == {(20, 0)}
        assert result(db, "SELECT gid FROM pg_prepared_xacts") == [("small",), ("large",)]
        assert settled(partial(db.execute, "SELECT pg_try_advisory_lock(7)")).fetchone() == (False,)
        db.execute("SET default_transaction_isolation = serializable")
        for table in TABLES:
            settled(partial(db.execute, f"UPDATE {table} SET v = '' WHERE k BETWEEN 15 AND 19"))
        db.execute("RESET default_transaction_isolation; SET lock_timeout = 100")
        for statement in (it.replace("$t", table) for table in TABLES for it in conflicts):
            with pytest.raises(psycopg.errors.LockNotAvailable):
                settled(partial(db.execute, statement))


def restart(*nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_ready()


def test_locks_and_guards_survive_failovers_and_restarts_and_recovery_commits_nothing(tmp_path):
    with running_cluster(tmp_path, command=PATIENT) as cluster:
        prepare_on_both_tables(cluster.nodes[0])
        for node in cluster.nodes:
            restart(node)
            check_waiting(node)
        restart(*cluster.nodes)
        cluster.watch(15)  # Longer than recovery and the sweeper wait.
        check_waiting(cluster.nodes[1])
        with session(cluster.nodes[2]) as db:
            db.execute("COMMIT PREPARED 'small'")
            db.execute("ROLLBACK PREPARED 'large'")
        restart(*cluster.nodes)
        with session(cluster.nodes[0]) as db:
            assert totals(db) == {(20, 7)}
            settled(partial(db.execute, "TRUNCATE plain, spread"))


def test_locks_and_guards_move_with_their_shards(tmp_path):
    with running_cluster(tmp_path, nodes=1, command=PATIENT) as cluster:
        first = cluster.nodes[0]
        prepare_on_both_tables(first)
        # So many later entries make the moves use snapshots.
        with session(first) as db:
            db.execute("CREATE TABLE ballast (k int, v text)")
            distribute(db, "ballast", "k", shards=3)
            for _ in range(30):
                db.execute("INSERT INTO ballast SELECT generate_series(1, 100), repeat('x', 10000)")
        others = [cluster.add() for _ in range(3)]
        wait_moved(first)
        run("node", "drain", first.name, "--address", first.admin)
        wait_moved(first, others)
        assert all(
            re.search("snapshot_installed of group [3-5]", it.log.read_text()) for it in others
        )
        first.kill()
        check_waiting(others[0])
        with session(others[1]) as db:
            db.execute("COMMIT PREPARED 'small'")
            db.execute("COMMIT PREPARED 'large'")
            assert totals(db) == {(119, 3_000_007)}


@pytest.fixture
def fragile(tmp_path):
    """Give the primary and the other nodes, each with the only copy of one shard of a table."""
    with running_cluster(tmp_path, command=PATIENT) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("SET phantom.shard_copies = 1")
            db.execute("CREATE TABLE t (k int PRIMARY KEY, v int)")
            distribute(db, "t", "k", shards=3)
            db.execute("INSERT INTO t SELECT generate_series(1, 30), 0")
        primary = leader_of(cluster, SYSTEM_GROUP)
        yield primary, *(it for it in cluster.nodes if it is not primary)


def check_ended(node, value):
    wait_until(node, "the transaction has ended", lambda: metric(node, COUNT) == 0)
    with session(node) as db:
        assert set(settled(partial(db.execute, "SELECT v FROM t FOR UPDATE"))) == {(value,)}


@pytest.mark.parametrize(
    ("verb", "opposite", "refusal"),
    [("COMMIT", "ROLLBACK", "55000"), ("ROLLBACK", "COMMIT", "42704")],
)
def test_a_decision_stands_and_takes_effect_when_a_shard_returns(fragile, verb, opposite, refusal):
    primary, gateway, down = fragile
    with session(gateway) as db:
        db.execute("BEGIN; UPDATE t SET v = 1; PREPARE TRANSACTION 'a'")
        down.kill()
        assert result(db, f"{verb} PREPARED 'a'") == "40003"
        assert result(db, f"{opposite} PREPARED 'a'") == refusal
        db.execute("SET statement_timeout = 500")
        assert result(db, f"{verb} PREPARED 'a'") == "40003"
    down.start()
    restart(gateway)
    check_ended(primary, int(verb == "COMMIT"))


def test_a_transaction_whose_node_dies_while_it_prepares_is_rolled_back(fragile):
    primary, gateway, slow = fragile
    with session(gateway) as db, session(primary) as other, ThreadPoolExecutor(1) as pool:
        db.execute("BEGIN; UPDATE t SET v = 1")
        slow.pause()
        preparing = pool.submit(db.execute, "PREPARE TRANSACTION 'a'")
        wait_until(primary, "its name is reserved", lambda: metric(primary, COUNT) == 1)
        assert result(other, "TABLE pg_prepared_xacts") == []
        assert result(other, "COMMIT PREPARED 'a'") == "42704"
        gateway.kill()
        assert isinstance(preparing.exception(), psycopg.OperationalError)
    slow.resume()
    gateway.start()
    gateway.wait_ready()
    check_ended(primary, 0)


def test_no_commit_is_reported_after_a_participant_was_abandoned(fragile):
    primary, _, lost = fragile
    shards = run("shard", "list", "--address", primary.admin)
    [group] = {it["group"] for it in shards if it["replicas"] == [lost.name]}
    abandon = "shard", "abandon", group, "--yes", "--address", primary.admin
    with session(primary) as db:
        db.execute("BEGIN; UPDATE t SET v = 1; PREPARE TRANSACTION 'a'")
        lost.kill()
        wait_until(primary, "it is abandoned", lambda: attempt(*abandon).returncode == 0)
        with pytest.raises(psycopg.errors.StatementCompletionUnknown, match="abandoned"):
            db.execute("COMMIT PREPARED 'a'")
    check_ended(primary, 0)


@pytest.mark.parametrize("options", [(), ("--latest",)])
def test_a_forced_recovery_names_them_and_commits_none(tmp_path, options):
    with running_cluster(tmp_path / "old", command=PATIENT) as old:
        prepare_on_both_tables(old.nodes[0])
        with session(old.nodes[0]) as db:
            for table in TABLES:
                settled(partial(db.execute, f"DELETE FROM {table} WHERE k = 20"))
        old.watch(5)  # The frontiers pass the deletions.
    new = tmp_path / "new"
    [report] = run("recover", old.nodes[0].directory, "--data", new / "n1", "--yes", *options)
    assert report["prepared"] == ["large", "small"]
    with running_cluster(new, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        assert (totals(db), result(db, "TABLE pg_prepared_xacts")) == ({(19, 0)}, [])


def test_the_runbook_finds_and_ends_an_old_one(quiet_node):
    step = partial(quoted_in, "A prepared transaction is old")
    ages = partial(series, quiet_node, step("phantomdb_prepared"))
    with session(quiet_node) as db:
        db.execute("BEGIN; PREPARE TRANSACTION 'GID'")
        wait_until(quiet_node, "a metric names it", lambda: list(ages()) == ['{gid="GID"}'])
        assert [row[0] for row in result(db, step("SELECT"))] == ["GID"]
        db.execute(step("ROLLBACK PREPARED"))
        wait_until(quiet_node, "the metric is gone", lambda: not ages())


def test_xa_transfers_to_postgresql_keep_their_sum_while_nodes_are_killed(tmp_path):
    java = shutil.copytree(Path(__file__).parents[1] / "clients/java", tmp_path / "java")
    offline.install(offline.FETCH_JARS, cwd=java)
    decisions = tmp_path / "decisions"
    with (
        postgres(max_prepared_transactions="100") as port,
        psycopg.connect(f"host=127.0.0.1 port={port} user=postgres", autocommit=True) as peer,
        running_cluster(tmp_path / "cluster", command=PATIENT) as cluster,
        decisions.open("w") as output,
    ):
        bank.open_bank(cluster)
        peer.execute("CREATE TABLE transfers (number int PRIMARY KEY)")
        peer.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance bigint)")
        peer.execute(f"INSERT INTO accounts SELECT generate_series(0, {bank.ACCOUNTS - 1}), 0")
        ports = port, *(it.pg.port for it in cluster.nodes)
        command = "java", "-cp", "lib/*", "XaTransfers.java", *map(str, ports)
        with subprocess.Popen(command, cwd=java, stdin=subprocess.PIPE, stdout=output) as manager:
            try:
                for victims in [*([it] for it in cluster.nodes), cluster.nodes] * 2:
                    wait_for_transfers(cluster.nodes[0], manager, decisions)
                    restart(*victims)
                wait_for_transfers(cluster.nodes[0], manager, decisions)
                manager.stdin.close()
                assert manager.wait(120) == 0
            finally:
                manager.kill()

        committed = sorted((int(it),) for it in decisions.read_text().split())
        first = cluster.nodes[0]
        wait_until(first, "all have ended", lambda: metric(first, COUNT) == 0)
        with session(first) as db:
            for server in db, peer:
                assert result(server, "TABLE transfers ORDER BY 1") == committed
            sums = [result(it, "SELECT sum(balance) FROM accounts")[0][0] for it in (db, peer)]
            assert sum(sums) == bank.TOTAL
            # No lock is left.
            settled(partial(db.execute, "TRUNCATE accounts, transfers"))


def wait_for_transfers(node, manager, decisions):
    """Wait for 30 more commits, and check meanwhile that no snapshot has a part of a transfer."""
    wanted = len(decisions.read_text().split()) + 30
    whole = (
        "SELECT sum(balance) + (SELECT 2 * coalesce(sum(number), 0) FROM transfers) FROM accounts"
    )

    def has_enough():
        assert manager.poll() is None
        assert settled(partial(db.execute, whole)).fetchone() == (bank.TOTAL,)
        return len(decisions.read_text().split()) >= wanted

    with session(node) as db:
        wait_until(node, "transfers commit", has_enough, seconds=120)
