"""Row security beyond single statements: caches, other nodes, keys, shards and side channels."""

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.sql.databases import Database, fresh_database

SCHEMA = """
CREATE ROLE sec_app; CREATE ROLE sec_auditors;
CREATE TABLE notes (tenant int, id int, body text, PRIMARY KEY (tenant, id));
INSERT INTO notes SELECT t, n, CASE t WHEN 1 THEN n::text ELSE 'secret' END
    FROM generate_series(1, 50) t, generate_series(1, 10) n;
GRANT ALL ON notes TO sec_app;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON notes USING (tenant = current_setting('app.tenant')::int);
CREATE POLICY audit ON notes TO sec_auditors USING (true);
"""
AS_TENANT = "SET ROLE sec_app; SET app.tenant = 1"
DISTRIBUTE = "SELECT create_distributed_table('notes', 'tenant', shard_count => 4)"


def _secured(port):
    with fresh_database(port) as made, made.connect() as db:
        db.execute(SCHEMA)
        yield db
        db.execute("RESET ROLE; DROP TABLE notes; DROP ROLE sec_app, sec_auditors")


@pytest.fixture
def db(counted_node):
    yield from _secured(counted_node.pg.port)


@pytest.fixture
def cluster_db(shared_cluster):
    yield from _secured(shared_cluster.nodes[0].pg.port)


def test_a_prepared_statement_reads_only_the_keys_of_the_current_tenant(counted_node, db):
    db.execute("ANALYZE notes")  # Otherwise an automatic one would read the table meanwhile.
    db.execute(AS_TENANT)
    for tenant in (1, 2, 3):
        db.execute(f"SET app.tenant = {tenant}")
        before = metric(counted_node, "phantomdb_keys_read_total")
        assert db.execute("SELECT tenant FROM notes", prepare=True).fetchall() == [(tenant,)] * 10
        assert metric(counted_node, "phantomdb_keys_read_total") - before < 100


def test_a_policy_on_the_distribution_column_selects_one_shard(db):
    db.execute(DISTRIBUTE)
    db.execute(AS_TENANT)
    assert "Task Count: 1'" in str(db.execute("EXPLAIN SELECT count(*) FROM notes").fetchall())


def test_explain_does_not_count_the_hidden_rows_that_an_index_finds(db):
    db.execute("CREATE INDEX ON notes USING gin (to_tsvector('simple', body))")
    db.execute("ALTER POLICY own ON notes USING (tenant + 0 = 1)")
    db.execute(AS_TENANT)
    search = "SELECT FROM notes WHERE to_tsvector('simple', body) @@ 'secret'"
    for form in ("TEXT", "JSON"):
        plan = str(db.execute(f"EXPLAIN (ANALYZE, BUFFERS, FORMAT {form}) {search}").fetchall())
        assert [it for it in ("gin", "Removed", "Keys Read") if it in plan] == ["gin"]


def test_statistics_and_copy_reveal_no_hidden_row(db):
    statistics = "SELECT count(*) FROM pg_stats WHERE tablename = 'notes'"
    db.execute("ANALYZE notes")
    assert db.execute(statistics).fetchone() == (3,)
    db.execute(AS_TENANT)
    assert db.execute(statistics).fetchone() == (0,)
    with db.cursor().copy("COPY notes (tenant) TO STDOUT") as copy:
        assert list(copy.rows()) == [("1",)] * 10
    refused = pytest.raises(psycopg.errors.FeatureNotSupported)
    with refused, db.cursor().copy("COPY notes FROM STDIN"):
        pass


@pytest.mark.slow
@pytest.mark.parametrize("setup", ["CREATE INDEX ON notes (id, body)", DISTRIBUTE])
def test_no_failing_expression_sees_a_hidden_row(db, setup):
    db.execute(setup)
    db.execute("ALTER POLICY own ON notes USING (md5(tenant::text) = md5('1'))")
    db.execute(AS_TENANT)
    for sql in [
        "SELECT FROM notes WHERE body::int = 3",
        "SELECT FROM notes WHERE id = 3 AND body::int = 3 FOR UPDATE",
        "SELECT FROM notes a JOIN notes b ON a.body::int = b.body::int WHERE a.id = 3",
        "SELECT FROM (VALUES (3)) v (n) LEFT JOIN notes ON body::int = n",
        "SELECT FROM (VALUES (3)) v (n) WHERE n IN (SELECT body::int FROM notes)",
        "SELECT sum(body::int) FROM notes GROUP BY body HAVING body::int = 3",
        "SELECT FROM notes ORDER BY body::int LIMIT 1",
        "UPDATE notes SET body = body::int WHERE body::int = 3",
        "MERGE INTO notes USING (SELECT 4 n) s ON body::int = n WHEN MATCHED THEN DELETE",
        "DELETE FROM notes WHERE body::int = 3 RETURNING body::int",
    ]:
        assert db.execute(sql).rowcount == 1, sql
    hidden = "WHERE body::int = 3 AND tenant = 2 AND id = 3"
    for verb in ("SELECT id FROM notes", "UPDATE notes SET body = body::int", "DELETE FROM notes"):
        assert db.execute(f"{verb} {hidden}").rowcount == 0, verb


@pytest.mark.slow
def test_a_change_through_one_node_restricts_the_next_statement_on_all(shared_cluster, cluster_db):
    sessions = [
        Database(it.pg.port, cluster_db.info.dbname).connect() for it in shared_cluster.nodes
    ]
    for session in sessions:
        session.execute(AS_TENANT)
    switch = "ALTER TABLE notes {} ROW LEVEL SECURITY"
    for changes in [
        ("GRANT sec_auditors TO sec_app", "REVOKE sec_auditors FROM sec_app"),
        ("ALTER ROLE sec_app BYPASSRLS", "ALTER ROLE sec_app NOBYPASSRLS"),
        ("CREATE POLICY wide ON notes USING (true)", "DROP POLICY wide ON notes"),
        (switch.format("DISABLE"), switch.format("ENABLE")),
        ("ALTER TABLE notes OWNER TO sec_app", switch.format("FORCE")),
    ]:
        for change, count in zip(changes, (500, 10), strict=True):
            cluster_db.execute(change)
            found = {it.execute("SELECT id FROM notes", prepare=True).rowcount for it in sessions}
            assert found == {count}, change
    for session in sessions:
        session.close()
