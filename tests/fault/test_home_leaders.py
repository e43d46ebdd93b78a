"""The leaders of homes: where they go, which work they get, and what their loss ends."""

from collections import Counter
from contextlib import ExitStack

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import LOOK_S, ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.cluster.shims.troubled import Trouble
from kit.sharding.rebalancing import local_groups, wait_moved, wait_no_strays
from kit.sql.databases import Database
from kit.transactions.steady import settled
from kit.transactions.waiting import result

from phantomdb.client import view
from phantomdb.tools.processes import COMMAND

pytestmark = pytest.mark.timeout(600)
PATIENT = (*COMMAND, "--network", "shared")
LEADER = "SELECT leader FROM phantom_shards WHERE table_name = '{}'::regclass"


def create(node, name):
    """Create a database with a home and a table."""
    with session(node) as db:
        db.execute("SET phantom.database_homes = on")
        db.execute(f"CREATE DATABASE {name}")
    with Database(node.pg.port, name).connect() as db:
        db.execute("CREATE TABLE t (id serial PRIMARY KEY, v text)")


def leader(cluster, db, table="t"):
    [(name,)] = result(db, LEADER.format(table))
    return next(it for it in cluster.nodes if it.name == name)


def test_24_equal_databases_spread_their_work_over_six_nodes(tmp_path, record_property):
    with running_cluster(tmp_path, nodes=6, command=PATIENT) as cluster, ExitStack() as stack:
        nodes = cluster.nodes
        sessions = []
        for number in range(24):
            create(nodes[0], f"d{number}")
            database = Database(nodes[number // 4].pg.port, f"d{number}")
            sessions.append(stack.enter_context(database.connect()))
        wait_moved(nodes[0])
        held = {node: local_groups(node) - {1} for node in nodes}

        def counts():
            requests = {it: metric(it, "phantomdb_leader_requests_total") for it in nodes}
            entries = {
                group: metric(node, f'phantomdb_group_commit{{group="{group}"}}')
                for node in nodes
                for group in held[node]
            }
            return Counter(requests), Counter(entries)

        before = counts()
        for db in sessions * 100:
            [(key,)] = result(db, "INSERT INTO t (v) VALUES ('new') RETURNING id")
            assert result(db, f"SELECT v FROM t WHERE id = {key}") == [("new",)]
        requests, entries = (now - then for now, then in zip(counts(), before, strict=True))

        served = max(requests.values()) / requests.total()
        applied = max(sum(entries[it] for it in held[node]) for node in nodes) / entries.total()
        record_property("greatest shares", f"{served:.0%} of requests, {applied:.0%} of entries")
        assert served <= 0.25
        assert applied <= 0.6


def test_a_home_moves_to_its_clients_once_they_hold_no_advisory_lock(tmp_path):
    with running_cluster(
        tmp_path, nodes=4, command=(*PATIENT, "--balance-after-s", "3")
    ) as cluster:
        create(cluster.nodes[0], "shop")
        wait_no_strays(cluster.nodes)
        [home] = view.ask(cluster.nodes[0].admin, LOOK_S).shard_groups
        [client] = (it for it in cluster.nodes if home.id not in local_groups(it))
        with Database(client.pg.port, "shop").connect() as db:

            def has_arrived():
                db.execute(
                    "INSERT INTO t (v) SELECT gen_random_uuid() FROM generate_series(1, 100)"
                )
                db.execute("SELECT pg_sleep(0.1)")
                return result(db, LEADER.format("t")) == [(client.name,)]

            db.execute("SELECT pg_advisory_lock(1)")
            assert not any(has_arrived() for _ in range(80))
            assert home.id not in local_groups(client)
            db.execute("SELECT pg_advisory_unlock(1)")
            wait_until(client, "it leads the home", has_arrived, seconds=120)


def test_a_home_serves_its_database_without_the_catalogs_leader(tmp_path):
    with running_cluster(tmp_path, command=PATIENT) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("ALTER ROLE postgres SET phantom.shard_copies = 1")
        create(cluster.nodes[0], "shop")
        with Database(cluster.nodes[0].pg.port, "shop").connect() as db:
            survivor = leader(cluster, db)
        with Database(survivor.pg.port, "shop").connect() as db:
            db.execute("TABLE t")
            for node in set(cluster.nodes) - {survivor}:
                node.kill()

            db.execute("SELECT pg_advisory_lock(1); SET phantom.idempotency_key = 'once'")
            assert result(db, "INSERT INTO t DEFAULT VALUES RETURNING id") == [(1,)]
            assert result(db, "INSERT INTO t DEFAULT VALUES") == "PH010"


def test_lost_locks_end_their_session_wherever_its_next_statement_runs(tmp_path):
    statements = (
        "INSERT INTO t DEFAULT VALUES",
        "INSERT INTO local VALUES (1)",
        "CREATE VIEW v AS SELECT",
    )
    with running_cluster(tmp_path, command=PATIENT) as cluster, ExitStack() as stack:
        create(cluster.nodes[0], "shop")
        with Database(cluster.nodes[0].pg.port, "shop").connect() as db:
            db.execute("CREATE TABLE local (k int); SELECT undistribute_table('local')")
            victim = leader(cluster, db)
        database = Database(next(it for it in cluster.nodes if it is not victim).pg.port, "shop")
        holders = [stack.enter_context(database.connect()) for _ in statements]
        for holder in holders:
            holder.execute("SELECT pg_advisory_lock_shared(1)")

        victim.kill()
        leader_of(cluster, ROWS_GROUP, without=[victim])
        with database.connect() as db:
            settled(lambda: db.execute("SELECT pg_advisory_lock(1)"))
            assert list(map(result, holders, statements, strict=True)) == ["57P01"] * 3
            assert result(db, "SELECT id FROM t UNION TABLE local") == []
            assert result(db, "TABLE v") == "42P01"


def test_a_snapshot_that_begins_in_one_home_has_the_commits_of_another(tmp_path):
    trouble = Trouble(tmp_path, clocks=True)
    with running_cluster(tmp_path, command=trouble.command) as cluster:
        with session(cluster.nodes[0]) as db:
            # Replication would carry the fast clock to the other nodes with each commit.
            db.execute("SET phantom.shard_copies = 1; SET citus.enable_schema_based_sharding = on")
            for name in "fast", "slow":
                db.execute(f"CREATE SCHEMA {name}; CREATE TABLE {name}.t AS SELECT 0 AS n")
            fast, slow = (leader(cluster, db, f"{name}.t") for name in ("fast", "slow"))
        assert fast is not slow
        trouble.move_clock([fast.name], seconds=3_600)

        with session(fast) as writer, session(slow) as reader:
            for n in range(1, 60):
                writer.execute(f"UPDATE fast.t SET n = {n}")
                reader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE slow.t")
                assert result(reader, "TABLE fast.t") == [(n,)]
                reader.execute("COMMIT")
