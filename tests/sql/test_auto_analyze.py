"""ANALYZE runs by itself after enough changes, and plans follow it."""

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.sharding.spread import distribute
from kit.sql.databases import fresh_database
from kit.transactions.steady import settled

from phantomdb.tools.processes import COMMAND

EAGER = (*COMMAND, "--auto-analyze-s", "0.1")


def counted(db, table):
    [(rows,)] = db.execute(f"SELECT reltuples FROM pg_class WHERE relname = '{table}'")
    return rows


def wait_counted(node, db, table, rows):
    wait_until(node, f"{table} has {rows} rows", lambda: counted(db, table) == rows)


@pytest.mark.slow
def test_changed_tables_of_any_database_and_owner_are_analysed(tmp_path):
    with running_cluster(tmp_path, nodes=1, command=EAGER) as cluster:
        [node] = cluster.nodes
        with fresh_database(node.pg.port) as made, made.connect() as db:
            db.execute("""
                CREATE ROLE owner; CREATE SCHEMA "My Own" AUTHORIZATION owner;
                SET ROLE owner; SET search_path = "My Own";
                CREATE TABLE few (id int); INSERT INTO few SELECT generate_series(1, 40);
                CREATE TABLE manual (id int) WITH (autovacuum_enabled = false);
                INSERT INTO manual SELECT generate_series(1, 100);
                CREATE TABLE t (id int PRIMARY KEY, a int, b int);
                CREATE INDEX t_a ON t (a); CREATE INDEX t_b ON t (b);
                INSERT INTO t SELECT n, 1, n FROM generate_series(1, 3000) n
            """)
            wait_counted(node, db, "t", 3000)
            query = "SELECT id FROM t WHERE a = 1 AND b = 1"
            assert "t_b" in str(db.execute(f"EXPLAIN {query}").fetchall())
            for _ in range(3):
                assert db.execute(query, prepare=True).fetchall() == [(1,)]

            db.execute("UPDATE t SET a = id, b = 1; DELETE FROM t WHERE id = 3000")
            wait_counted(node, db, "t", 2999)
            db.execute("SELECT FROM t WHERE a = 1")  # It walks over the old entries.
            before = metric(node, "phantomdb_keys_read_total")
            assert db.execute(query, prepare=True).fetchall() == [(1,)]
            assert metric(node, "phantomdb_keys_read_total") - before < 100
            assert (counted(db, "few"), counted(db, "manual")) == (-1, -1)

            db.execute("ALTER TABLE few SET (autovacuum_analyze_threshold = 10)")
            db.execute("ALTER TABLE manual RESET (autovacuum_enabled)")
            wait_counted(node, db, "few", 40)
            wait_counted(node, db, "manual", 100)


@pytest.mark.slow
def test_a_new_leader_analyses_what_was_written_before_it_led(tmp_path):
    with running_cluster(tmp_path, command=(*COMMAND, "--auto-analyze-s", "3")) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        other = next(node for node in cluster.nodes if node is not leader)
        with session(other) as db:
            db.execute("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE d (id int PRIMARY KEY)")
            distribute(db, "d", "id", shards=4)
            for table in "td":
                db.execute(f"INSERT INTO {table} SELECT generate_series(1, 500)")
            leader.kill()
            for table in "td":
                settled(lambda table=table: wait_counted(other, db, table, 500))


@pytest.mark.slow
def test_schema_changes_do_not_fail_beside_it(tmp_path):
    changes = (
        "CREATE TABLE t (id int PRIMARY KEY, a int, b text)",
        "INSERT INTO t SELECT n, n, n FROM generate_series(1, 3000) n",
        "ALTER TABLE t DROP COLUMN b",
        "UPDATE t SET a = a + 1",
        "ALTER TABLE t ALTER a TYPE text",
        "UPDATE t SET a = a || 'x'",
        "BEGIN; CREATE INDEX ON t (a); ALTER TABLE t ADD c int; COMMIT",
        "TRUNCATE t",
        "INSERT INTO t SELECT n, n FROM generate_series(1, 1000) n",
        "DROP TABLE t",
    )
    eager = (*COMMAND, "--auto-analyze-s", "0.01")
    with running_cluster(tmp_path, command=eager) as cluster, session(cluster.nodes[1]) as db:
        for turn in range(20):
            for change in changes:
                db.execute(change)
                if change.startswith("INSERT") and turn % 10 == 0:
                    wait_counted(cluster.nodes[1], db, "t", 3000 if "3000" in change else 1000)
