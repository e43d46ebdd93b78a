"""Distributing tables: the calls, their errors, and what later schema changes keep."""

import subprocess

import psycopg
import pytest
from kit.cluster.nodes import running_cluster
from kit.sql.databases import Database, fresh_database

SHAPE = """SELECT citus_table_type, distribution_column, shard_count FROM citus_tables
           WHERE table_name = %s::regclass"""
COLOCATION = "SELECT colocationid FROM pg_dist_partition WHERE logicalrelid = %s::regclass"
ROWS = [(k, k % 7, f"n{k}") for k in range(200)]


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("distributing"), nodes=1) as cluster:
        yield cluster.nodes[0].pg.port


@pytest.fixture
def database(port):
    with fresh_database(port) as made:
        yield made


@pytest.fixture
def db(database):
    with database.connect() as db:
        db.execute("SET citus.shard_count = 4")
        db.execute("CREATE TABLE t (k int PRIMARY KEY, v int, name text UNIQUE)")
        db.execute("CREATE INDEX ON t (v)")
        db.execute("INSERT INTO t SELECT k, k % 7, 'n' || k FROM generate_series(0, 199) k")
        yield db


def rows(db, sql, *values):
    return db.execute(sql, values or None).fetchall()


def refusal(db, sql):
    with pytest.raises(psycopg.Error) as refused:
        db.execute(sql)
    return refused.value


def assert_whole(db):
    """Check the rows of `t` by scan, by key and by both indexes."""
    assert rows(db, "SELECT k, v, name FROM t ORDER BY k") == ROWS
    assert rows(db, "SELECT name FROM t WHERE k = 77") == [("n77",)]
    assert rows(db, "SELECT k FROM t WHERE name = 'n78'") == [(78,)]
    assert rows(db, "SELECT count(*) FROM t WHERE v = 3") == [(29,)]
    assert refusal(db, "INSERT INTO t VALUES (1000, 0, 'n5')").sqlstate == "23505"
    assert rows(db, "SELECT relname FROM pg_class WHERE relname LIKE '%pg.rows%'") == []


def test_the_extension_is_recorded_in_its_database(db, port):
    listed = "SELECT extname, extnamespace::regnamespace::text FROM pg_extension WHERE oid > 16383"
    assert db.execute("CREATE EXTENSION citus").statusmessage == "CREATE EXTENSION"
    db.execute("CREATE EXTENSION IF NOT EXISTS citus WITH SCHEMA pg_catalog")
    assert rows(db, listed) == [("citus", "pg_catalog")]
    assert rows(db, "SELECT citus_version() LIKE 'Citus %'") == [(True,)]
    with Database(port, "postgres").connect() as other:
        assert rows(other, listed) == []
    assert refusal(db, "CREATE EXTENSION citus").sqlstate == "42710"
    assert '"postgis"' in str(refusal(db, "CREATE EXTENSION postgis"))
    db.execute("SELECT create_reference_table('t')")
    assert refusal(db, "DROP EXTENSION citus").sqlstate == "2BP01"
    db.execute("DROP TABLE t; DROP EXTENSION citus; DROP EXTENSION IF EXISTS citus")
    assert rows(db, listed) == []


@pytest.mark.parametrize(
    ("call", "values", "count"),
    [
        ("create_distributed_table('t', 'k')", (), 4),
        ("pg_catalog.create_distributed_table('public.t', 'k', 'hash', 'none', 3)", (), 3),
        (
            "create_distributed_table(distribution_column := 'k', table_name => 't')",
            (),
            4,
        ),
        ("create_distributed_table('t'::regclass, 'k', shard_count => 1 + 1)", (), 2),
        ("create_distributed_table(%s, %s, shard_count => %s)", ("t", "k", 5), 5),
    ],
)
def test_a_filled_table_is_distributed(db, call, values, count):
    cursor = db.execute(f"SELECT {call}", values or None)
    assert (cursor.fetchall(), cursor.statusmessage) == ([("",)], "SELECT 1")
    assert [(it.name, it.type_code) for it in cursor.description] == [
        ("create_distributed_table", 2278)
    ]
    assert rows(db, SHAPE, "t") == [("distributed", "k", count)]
    assert_whole(db)


def test_a_database_with_the_extension_is_dumped(db, database):
    db.execute("CREATE EXTENSION citus; SELECT create_distributed_table('t', 'k')")
    run = ["pg_dump", "--dbname", database.url]
    dump = subprocess.run(run, check=True, capture_output=True, text=True, timeout=60).stdout
    assert "CREATE EXTENSION IF NOT EXISTS citus WITH SCHEMA pg_catalog" in dump
    assert "77\t0\tn77" in dump
    assert "pg_citus" not in dump


def test_a_prepared_call_distributes_each_table_it_is_given(db, database):
    db.execute("CREATE TABLE u (k text)")

    async def distribute(connection):
        call = await connection.prepare(
            "SELECT create_distributed_table($1, $2, shard_count => $3)"
        )
        return [len(await call.fetch(name, "k", 2)) for name in "tu"]

    assert database.by_asyncpg(distribute) == [1, 1]
    assert rows(db, SHAPE, "u") == rows(db, SHAPE, "t") == [("distributed", "k", 2)]


def test_distributing_is_part_of_its_transaction(db):
    with db.transaction(force_rollback=True):
        db.execute("DELETE FROM t WHERE k >= 10")
        db.execute("SELECT create_distributed_table('t', 'k')")
        assert rows(db, "SELECT count(*) FROM t") == [(10,)]
        assert rows(db, SHAPE, "t") == [("distributed", "k", 4)]
    assert rows(db, SHAPE, "t") == []
    assert_whole(db)
    db.execute(
        "CREATE TABLE u AS TABLE t; SELECT create_distributed_table('u', 'v');"
        "DELETE FROM u WHERE v > 0"
    )
    assert rows(db, "SELECT count(*) FROM u") == [(29,)]


def test_rows_survive_every_change_of_distribution(db):
    for call, shape in [
        ("create_reference_table('t')", [("reference", "<none>", 1)]),
        ("undistribute_table('t')", []),
        ("create_distributed_table('t', 'k')", [("distributed", "k", 4)]),
        ("alter_distributed_table('t', shard_count => 7)", [("distributed", "k", 7)]),
        ("alter_distributed_table('t', colocate_with => 'none')", [("distributed", "k", 7)]),
        ("undistribute_table('t')", []),
    ]:
        assert rows(db, f"SELECT {call}") == [("",)]
        assert rows(db, SHAPE, "t") == shape
        assert_whole(db)


def test_tables_are_colocated_by_type_and_count_unless_told_otherwise(db):
    db.execute("SELECT create_distributed_table('t', 'k')")
    for name, kind, more in [
        ("same", "int", ""),
        ("typed", "text", ""),
        ("counted", "int", ", shard_count => 2"),
        ("alone", "int", ", colocate_with => 'none'"),
        ("beside", "int", ", colocate_with => 'alone'"),
    ]:
        db.execute(
            f"CREATE TABLE {name} (k {kind}); SELECT create_distributed_table('{name}', 'k'{more})"
        )

    def groups():
        names = "array_agg(table_name::text ORDER BY table_name::text)"
        return sorted(
            it for (it,) in rows(db, f"SELECT {names} FROM citus_tables GROUP BY colocation_id")
        )

    before = [["alone", "beside"], ["counted"], ["same", "t"], ["typed"]]
    assert groups() == before
    db.execute(
        "SELECT alter_distributed_table('same', shard_count => 3, cascade_to_colocated => true)"
    )
    assert (groups(), rows(db, SHAPE, "t")) == (before, [("distributed", "k", 3)])
    assert_whole(db)
    # Sets that no table uses any more are taken again.
    freed = rows(db, COLOCATION, "typed")
    db.execute("DROP TABLE typed; CREATE TABLE a (k date); CREATE TABLE b (k uuid)")
    db.execute(
        "SELECT create_distributed_table('a', 'k'); SELECT create_distributed_table('b', 'k')"
    )
    assert rows(db, COLOCATION, "b") == freed


def test_copying_neither_fires_nor_checks_foreign_keys(db):
    db.execute("CREATE TABLE child (id serial, k int REFERENCES t ON DELETE CASCADE, other int)")
    db.execute("INSERT INTO child (k, other) SELECT k, -1 FROM t")
    db.execute("ALTER TABLE child ADD FOREIGN KEY (other) REFERENCES t NOT VALID")
    db.execute(
        "SELECT create_distributed_table('t', 'k'); SELECT create_distributed_table('child', 'id')"
    )
    db.execute("DELETE FROM t WHERE k < 50")
    assert refusal(db, "INSERT INTO child (k) VALUES (1)").sqlstate == "23503"
    db.execute("SELECT undistribute_table('child', cascade_via_foreign_keys => true)")
    assert rows(db, "SELECT count(*) FROM child") == [(150,)]
    assert rows(db, "SELECT * FROM citus_tables") == []


def test_a_row_without_a_primary_key_moves_with_its_distribution_value(db):
    db.execute("CREATE TABLE log (k int REFERENCES t ON UPDATE CASCADE, tag text UNIQUE, n int)")
    db.execute("CREATE INDEX ON log (n); SELECT create_distributed_table('log', 'k')")
    db.execute("CREATE TABLE note (tag text REFERENCES log (tag))")
    db.execute(
        "INSERT INTO log SELECT k, name, k FROM t WHERE k < 40;INSERT INTO note SELECT tag FROM log"
    )
    db.execute("UPDATE log SET k = k + 40")
    upsert = """INSERT INTO log SELECT k + 40, tag, 0 FROM log
                ON CONFLICT (tag) DO UPDATE SET k = excluded.k"""
    assert db.execute(upsert).rowcount == 40
    db.execute("UPDATE t SET k = k + 1000 WHERE k >= 80")
    for n in range(40):
        for condition in (f"k = {n + 1080}", f"tag = 'n{n}'", f"n = {n}"):
            assert rows(db, f"SELECT k, n FROM log WHERE {condition}") == [(n + 1080, n)]
    for null in ("INSERT INTO log (n) VALUES (1)", "UPDATE log SET k = NULL"):
        assert 'distribution column "k"' in str(refusal(db, null))


SETUP = """CREATE TABLE loose (k int, doc json, docs json[], word text);
    INSERT INTO loose DEFAULT VALUES;
    CREATE TABLE done (k text, v int); SELECT create_distributed_table('done', 'k');
    CREATE VIEW seen AS TABLE t; CREATE SEQUENCE counter; CREATE TEMP TABLE brief (k int)"""
BAD_CALLS = {
    "create_distributed_table('t', 'v')": ("0A000", "primary key (k) does not contain"),
    "create_distributed_table('loose', 'k')": ("23502", 'distribution column "k"'),
    "create_distributed_table('loose', 'doc')": ("42883", "json has no hash function"),
    "create_distributed_table('loose', 'docs')": ("42883", "has no hash function"),
    "create_distributed_table('t', 'k', colocate_with => 'done')": ("42804", "integer and text"),
    "create_distributed_table('t', 'k', colocate_with => 'loose')": ("55000", "not distributed"),
    "create_distributed_table('loose', 'word', 'hash', 'done', 3)": ("22023", "4 shards, not 3"),
    "create_distributed_table('t', 'k', shard_count => 0)": ("22023", "(1 .. 256)"),
    "create_distributed_table('t', 'k', shard_count => 257)": ("22023", "(1 .. 256)"),
    "create_distributed_table('t', 'k', 'range')": ("0A000", "range"),
    "create_distributed_table('t', 'k', 'hush')": ("22023", "hush"),
    "create_distributed_table('t', 'K')": ("42703", '"K"'),
    "create_distributed_table('missing', 'k')": ("42P01", "missing"),
    "create_distributed_table(NULL, 'k')": ("22004", "table_name"),
    "create_distributed_table('t')": ("42883", "distribution_column"),
    "create_distributed_table('t', 'k', shards => 2)": ("42883", "shard_count"),
    "create_distributed_table('t', 'k', table_name => 't')": ("42883", "arguments"),
    "create_distributed_table('t', (SELECT 'k'))": ("0A000", "subquery"),
    "create_distributed_table('done', 'k')": ("42P16", "already distributed"),
    "create_distributed_table('seen', 'k')": ("42809", "not a table"),
    "create_distributed_table('t_pkey', 'k')": ("42809", "not a table"),
    "create_distributed_table('brief', 'k')": ("0A000", "temporary"),
    "create_reference_table('counter')": ("42809", "not a table"),
    "create_reference_table('pg_class')": ("42501", "system catalog"),
    "create_reference_table('done')": ("42P16", "already distributed"),
    "create_reference_table('t') WHERE false": ("0A000", "statement of its own"),
    "undistribute_table('t')": ("55000", "not distributed"),
    "alter_distributed_table('t', shard_count => 2)": ("55000", "not distributed"),
    "alter_distributed_table('done', shard_count => 4)": ("22023", "changes nothing"),
    "alter_distributed_table('done', 'v', cascade_to_colocated => true)": ("22023", "cascaded"),
}


def test_a_bad_call_gets_a_clear_error_and_changes_nothing(db):
    db.execute(SETUP)
    for call, (sqlstate, words) in BAD_CALLS.items():
        error = refusal(db, f"SELECT {call}")
        assert (error.sqlstate, words in str(error)) == (sqlstate, True), f"{call}: {error}"
    assert refusal(db, "SET citus.shard_count = 257").sqlstate == "22023"
    assert refusal(db, "COPY (SELECT create_reference_table('t')) TO STDOUT").sqlstate == "0A000"
    assert refusal(db, "BEGIN READ ONLY; SELECT create_reference_table('t')").sqlstate == "25006"
    db.execute("ROLLBACK")
    assert rows(db, "SELECT table_name::text FROM citus_tables") == [("done",)]
    assert_whole(db)


def test_only_the_owner_changes_a_distribution(db):
    db.execute("CREATE ROLE distributor; GRANT ALL ON t TO distributor; SET ROLE distributor")
    for call in ("create_distributed_table('t', 'k')", "create_reference_table('t')"):
        assert str(refusal(db, f"SELECT {call}")) == "must be owner of table t"
    db.execute("RESET ROLE; ALTER TABLE t OWNER TO distributor; SET ROLE distributor")
    db.execute("SELECT create_distributed_table('t', 'k')")
    assert rows(db, "SELECT table_owner FROM citus_tables") == [("distributor",)]
    db.execute("DROP TABLE t; RESET ROLE; DROP ROLE distributor")


def test_later_schema_changes_keep_the_distribution(db):
    db.execute("CREATE TABLE u AS TABLE t; SELECT create_distributed_table('u', 'v')")
    for change in ("DROP v", "ALTER v TYPE text", "ADD PRIMARY KEY (k)"):
        error = refusal(db, f"ALTER TABLE u {change}")
        assert (error.sqlstate, "distribution column" in str(error)) == ("0A000", True)
    for change in (
        "ALTER v DROP NOT NULL",
        "ALTER v TYPE bigint",
        "ADD PRIMARY KEY (k, v)",
        "ALTER name TYPE varchar(9)",
        "ADD UNIQUE (name)",
        "ADD serial_number serial",
        "RENAME v TO w",
    ):
        db.execute(f"ALTER TABLE u {change}")
        assert rows(db, "SELECT * FROM (TABLE u) u (k, v, name) ORDER BY k")[77][:3] == ROWS[77]
    assert rows(db, "SELECT name FROM u WHERE k = 77 AND w = 0") == [("n77",)]
    db.execute("TRUNCATE u")
    assert (rows(db, SHAPE, "u"), rows(db, "TABLE u")) == ([("distributed", "w", 4)], [])


@pytest.mark.slow
def test_new_shard_groups_leave_no_gap_in_a_sequence(tmp_path):
    with (
        running_cluster(tmp_path, nodes=1) as cluster,
        Database(cluster.nodes[0].pg.port, "postgres").connect() as db,
    ):
        db.execute("CREATE TABLE t (k serial PRIMARY KEY)")
        db.execute("INSERT INTO t DEFAULT VALUES")
        db.execute("SELECT create_distributed_table('t', 'k', shard_count => 2)")
        assert rows(db, "INSERT INTO t DEFAULT VALUES RETURNING k") == [(2,)]
