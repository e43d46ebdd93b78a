"""Overridden estimates, and the rare queries that are refused because their result could differ."""

import pytest
from kit.sql.databases import fresh_database
from psycopg.errors import FeatureNotSupported, InsufficientPrivilege, ReadOnlySqlTransaction

SCHEMA = """
CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE t (k int PRIMARY KEY, word text COLLATE "en-x-icu");
CREATE TABLE sharded (k int PRIMARY KEY);
INSERT INTO t VALUES (1, 'a'), (2, 'B');
INSERT INTO sharded VALUES (1), (2);
CREATE FUNCTION drawn(int) RETURNS SETOF float LANGUAGE sql AS 'SELECT random()';
CREATE VIEW placed AS SELECT ctid, k FROM t;
"""
REFUSED = {
    "SELECT rank(k) WITHIN GROUP (ORDER BY k) FROM t GROUP BY ROLLUP (k)": "hypothetical row",
    "SELECT r FROM (SELECT ROW(word) AS r FROM t) s ORDER BY r": "fields have collations",
    "SELECT r < q FROM (SELECT ROW(word) r, ROW('a'::text) q FROM t) s": "collated fields",
    "SELECT ARRAY[ROW(word)] < ARRAY[ROW(word)] FROM t": "collated fields",
    "SELECT ROW('A' COLLATE folded) UNION SELECT ROW('a'::text)": "UNION",
    "SELECT FROM t, ROWS FROM (drawn(1), drawn(k))": "volatile routine",
    "SELECT greatest('A' COLLATE folded, 'a')": "GREATEST",
    "SELECT k FROM t ORDER BY word USING ~<~": "USING ~<~",
    "INSERT INTO placed (k) VALUES (3) RETURNING *": "ctid",
    "DROP OPERATOR IF EXISTS + (int, int)": "built-in",
    "UPDATE pg_class SET reltuples = 1": "pg_class",
    "UPDATE pg_class SET reltuples = 'NaN' WHERE relname = 't'": "pg_class",
    "UPDATE pg_class SET reltuples = 1, relname = 'u' WHERE relname = 't'": "pg_class",
}


@pytest.fixture(scope="module")
def database(shared_node):
    with fresh_database(shared_node.pg.port) as made:
        with made.connect() as db:
            db.execute(SCHEMA)
            db.execute("SELECT create_distributed_table('sharded', 'k', shard_count => 2)")
        yield made


@pytest.mark.parametrize("sql", REFUSED)
def test_a_form_is_refused_by_name(database, sql):
    with database.connect() as db, pytest.raises(FeatureNotSupported, match=REFUSED[sql]):
        db.execute(sql)


@pytest.mark.parametrize("table", ["t", "sharded"])
def test_given_estimates_are_transactional_and_last_until_analyze(database, table):
    row = f"WHERE oid = '{table}'::regclass"
    figures = f"SELECT reltuples, relpages FROM pg_class {row}"
    with database.connect() as db:
        db.execute(f"ANALYZE {table}")
        with db.transaction(force_rollback=True):
            pages = f"7 + pg_relation_size('{table}') * 0"
            db.execute(f"UPDATE pg_class SET relpages = {pages} WHERE relname = '{table}'")
            assert db.execute(figures).fetchone() == (2, 7)

        assert db.execute(f"UPDATE pg_class SET reltuples = 5000 {row}").statusmessage == "UPDATE 1"
        assert db.execute(figures).fetchone() == (5000, 1)
        assert "rows=5000" in str(db.execute(f"EXPLAIN TABLE {table}").fetchall())

        db.execute(f"ANALYZE {table}")
        assert db.execute(figures).fetchone() == (2, 1)


@pytest.mark.parametrize(
    ("setting", "error"),
    [
        ("ROLE pg_write_all_data", InsufficientPrivilege),
        ("default_transaction_read_only = on", ReadOnlySqlTransaction),
    ],
)
def test_only_a_superuser_that_may_write_gives_estimates(database, setting, error):
    with database.connect() as db:
        db.execute(f"SET {setting}")
        with pytest.raises(error):
            db.execute("UPDATE pg_class SET reltuples = 1 WHERE relname = 't'")


@pytest.mark.parametrize("head", ["CREATE TABLE made AS", "DECLARE c CURSOR FOR"])
def test_explain_shows_the_query_inside_a_statement(database, head):
    with database.connect() as db:
        plan = db.execute(f"EXPLAIN {head} TABLE t").fetchall()
        assert plan == db.execute("EXPLAIN TABLE t").fetchall()
        assert db.execute("SELECT to_regclass('made')").fetchone() == (None,)


def test_a_collation_is_visible_only_on_the_search_path(database):
    asked = "SELECT pg_collation_is_visible(oid) FROM pg_collation WHERE collname = 'folded'"
    with database.connect() as db:
        assert db.execute(asked).fetchone() == (True,)
        db.execute("SET search_path = pg_catalog")
        assert db.execute(asked).fetchone() == (False,)


def test_a_child_inherits_the_storage_of_a_column_definition(database):
    asked = "SELECT attstorage FROM pg_attribute WHERE attrelid = 'child'::regclass AND attnum = 1"
    with database.connect() as db:
        db.execute("CREATE TABLE parent (a text STORAGE external)")
        db.execute("CREATE TABLE child () INHERITS (parent)")
        assert db.execute(asked).fetchone() == ("e",)


def test_a_given_estimate_can_follow_the_size_of_its_table(database):
    size = "pg_relation_size('grown') / 8192"
    with database.connect() as db:
        db.execute("CREATE TABLE grown AS SELECT md5(g::text) FROM generate_series(1, 5000) g")
        db.execute(f"UPDATE pg_class SET relpages = {size} WHERE relname = 'grown'")
        asked = f"SELECT relpages > 0, {size} > 0 FROM pg_class WHERE relname = 'grown'"
        assert db.execute(asked).fetchone() == (True, True)
