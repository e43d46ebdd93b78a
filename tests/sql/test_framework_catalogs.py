"""What frameworks and monitoring ask of PhantomDB itself: Citus's names, sizes and statistics."""

from collections.abc import Iterator
from contextlib import ExitStack

import psycopg
import pytest
from kit.sql.databases import Connection, Database, fresh_database

from phantomdb.tools.processes import Cluster, NodeProcess


@pytest.fixture
def db(sharding_node: NodeProcess) -> Iterator[Connection]:
    with fresh_database(sharding_node.pg.port) as database, database.connect() as connection:
        connection.execute("CREATE TABLE t (k int PRIMARY KEY, v int); CREATE TABLE local (k int)")
        connection.execute("INSERT INTO t SELECT n, -n FROM generate_series(1, 50) n")
        yield connection


def rows(db, query):
    return db.execute(query).fetchall()


def refusal(db, statement):
    with pytest.raises(psycopg.Error) as raised:
        db.execute(statement)
    return raised.value.sqlstate


def test_citus_functions_of_migrations(db):
    db.execute("ALTER TABLE t ADD CHECK (v > 0) NOT VALID")
    cursor = db.execute("SELECT * FROM create_distributed_table('t', 'k', shard_count => 3)")
    assert cursor.description[0].name == "create_distributed_table"
    assert refusal(db, "INSERT INTO t VALUES (0, 0)") == "23514"
    db.execute("SELECT truncate_local_data_after_distributing_table('t')")
    db.execute(
        "SELECT citus_add_local_table_to_metadata('local', cascade_via_foreign_keys => true)"
    )
    assert rows(db, "SELECT count(*) FROM t") == [(50,)]
    assert refusal(db, "SELECT truncate_local_data_after_distributing_table('local')") == "55000"
    assert refusal(db, "SELECT citus_add_local_table_to_metadata('t')") == "42P16"
    assert refusal(db, "SELECT citus_add_local_table_to_metadata('nosuch')") == "42P01"
    db.execute("SELECT * FROM create_reference_table('local')")
    assert rows(
        db,
        """SELECT logicalrelid::text, column_to_column_name(logicalrelid, partkey), shardcount,
            distributioncolumntype::regtype::text
        FROM pg_dist_partition JOIN pg_dist_colocation USING (colocationid) ORDER BY 1""",
    ) == [("local", None, 1, "-"), ("t", "k", 3, "integer")]
    assert refusal(db, "SELECT column_to_column_name('t', 'nosuch')") == "42703"


def test_citus_stat_activity_lists_the_sessions_of_all_nodes(shared_cluster: Cluster):
    with ExitStack() as stack:
        databases = [Database(node.pg.port, "postgres") for node in shared_cluster.nodes]
        sessions = [stack.enter_context(database.connect()) for database in databases]
        for session in sessions:
            session.execute("SET application_name = 'listed'")
        listed = """SELECT global_pid, nodeid, query FROM citus_stat_activity
            JOIN pg_roles r ON r.oid = usesysid AND rolname = usename
            WHERE application_name = 'listed' AND backend_start <= clock_timestamp()"""
        found = rows(sessions[0], listed)
        assert {pid for pid, _, _ in found} == {it.info.backend_pid for it in sessions}
        assert len({node for _, node, _ in found}) == 3
        assert {query for _, _, query in found} == {listed, "SET application_name = 'listed'"}
        sessions[0].execute("SET ROLE pg_checkpoint")
        queries = "SELECT DISTINCT query FROM citus_stat_activity WHERE usename = 'postgres'"
        assert rows(sessions[0], queries) == [("<insufficient privilege>",)]


def test_citus_settings_are_checked_and_kept(db):
    with db.transaction():
        db.execute("SET LOCAL citus.multi_shard_modify_mode TO 'sequential'")
        assert rows(db, "SHOW citus.multi_shard_modify_mode") == [("sequential",)]
    assert rows(db, "SHOW citus.multi_shard_modify_mode") == [("parallel",)]
    assert refusal(db, "SET citus.multi_shard_modify_mode TO 'sideways'") == "22023"
    assert refusal(db, "SET citus.nosuch TO on") == "42704"


def test_statistics_views_have_true_values_or_null(db):
    query = "SELECT n_live_tup, seq_scan FROM pg_stat_user_tables WHERE relname = 't'"
    assert rows(db, query) == [(0, None)]
    db.execute("ANALYZE t")
    assert rows(db, query) == [(50, None)]
    assert rows(db, "SELECT indexrelname, idx_scan FROM pg_stat_user_indexes") == [("t_pkey", None)]


def test_a_database_is_as_large_as_its_own_tables(db, sharding_node):
    # Sizes are estimates, so even an empty table may count a part of a file's block.
    both = "pg_total_relation_size('t') + pg_total_relation_size('local')"
    [(own, tables)] = rows(db, f"SELECT pg_database_size(current_database()), {both}")
    assert own == tables > 0
    with fresh_database(sharding_node.pg.port, "other") as other, other.connect() as outside:
        sizes = "SELECT pg_database_size('fresh'), pg_database_size('other')"
        assert rows(outside, sizes) == [(own, 0)]
        outside.execute("CREATE ROLE measurer; REVOKE CONNECT ON DATABASE fresh FROM PUBLIC")
        try:
            outside.execute("SET ROLE measurer")
            assert refusal(outside, sizes) == "42501"
        finally:
            outside.execute("RESET ROLE; DROP ROLE measurer")


@pytest.mark.parametrize(
    "statement",
    [
        "SELECT t.row_to_json FROM t",
        "COMMENT ON TABLE pg_class IS 'classes'",
        "COMMENT ON COLUMN pg_catalog.pg_class.oid IS 'number'",
        "SELECT suppress_redundant_updates_trigger()",
        "DROP EXTENSION plpgsql",
        "INSERT INTO t VALUES (50), (50) ON CONFLICT (k) DO UPDATE SET k = 51",
    ],
)
def test_valid_sql_that_is_absent_is_called_unsupported(db, statement):
    assert refusal(db, statement) == "0A000"
