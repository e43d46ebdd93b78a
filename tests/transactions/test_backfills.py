"""Index builds and changes of distribution on large tables, alone and beside writers."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, wait_until
from kit.sharding.spread import start_shard_groups
from kit.sql.databases import fresh_database
from kit.transactions.waiting import blocked, result

pytestmark = pytest.mark.slow

ROWS = 20_000
TABLE = "CREATE TABLE t (k int PRIMARY KEY, v int, name text, tags text[])"
FILL = (
    "INSERT INTO t SELECT k, k % 100, 'Name' || k, ARRAY['a' || k % 50, 'b' || k % 7]"
    " FROM generate_series(1, {rows}) k"
)
#: Each index, with a condition that it serves and the same condition in a form that it does not.
INDEXES = {
    "t_v": ("INDEX {} t_v ON t (v)", "v = 7", "v + 0 = 7"),
    "t_name": ("UNIQUE INDEX {} t_name ON t (name)", "name < 'Name11'", "name || '' < 'Name11'"),
    "t_lower": (
        "INDEX {} t_lower ON t (lower(name)) WHERE v < 50",
        "lower(name) < 'name11' AND v < 50",
        "lower(name || '') < 'name11' AND v + 0 < 50",
    ),
    "t_tags": ("INDEX {} t_tags ON t USING gin (tags)", "tags @> '{a3}'", "'a3' = ANY (tags)"),
}
MOVES = [
    "create_distributed_table_concurrently('t', 'k', shard_count => 2)",
    "alter_distributed_table('t', shard_count => 5)",
    "alter_distributed_table('t', shard_count => 3)",
    "undistribute_table('t')",
]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("backfills")) as cluster:
        start_shard_groups(cluster, 5)
        yield cluster


@pytest.fixture
def database(cluster):
    with fresh_database(cluster.nodes[1].pg.port) as made:
        yield made


@pytest.fixture
def db(database):
    with database.connect() as db:
        db.execute(TABLE)
        db.execute(FILL.format(rows=ROWS))
        yield db


def create_indexes(db, how=""):
    for definition, *_ in INDEXES.values():
        db.execute("CREATE " + definition.format(how))


def assert_indexes_agree(db):
    db.execute("SET enable_seqscan = off")
    for name, (_, served, scanned) in INDEXES.items():
        select = "SELECT k FROM t WHERE {}"
        plan = db.execute("EXPLAIN " + select.format(served)).fetchall()
        assert name in str(plan), plan
        found, expected = (sorted(db.execute(select.format(it))) for it in (served, scanned))
        assert found == expected != [], name


def contents(db):
    return db.execute("SELECT * FROM t ORDER BY k").fetchall()


def counts(cluster, name):
    return [metric(node, f"phantomdb_{name}") for node in cluster.nodes]


def wait_for_switch(cluster, database):
    """Wait until a move has copied its rows, and waits for its lock."""
    waiting = "SELECT FROM phantom_stat_progress WHERE phase = 'waiting for writers before switch'"
    with database.connect() as db:
        wait_until(cluster.nodes[1], "the move waits", lambda: db.execute(waiting).rowcount)


@contextmanager
def writing(database, rows):
    """Insert, update and delete rows of `t` meanwhile, and make the same changes in `rows`."""
    stop, draw = threading.Event(), random.Random(1)

    def write(db):
        key, other = draw.sample(range(1, 2_000), 2)
        if key not in rows:
            row = (key, 7, f"Name{key}.{draw.random()}", ["a3"])
            db.execute("INSERT INTO t VALUES (%s, %s, %s, %s)", row)
            rows[key] = row
        elif other in rows and key % 2:
            # One row takes the unique value that another gives up.
            swapped = {key: (key, 7, rows[other][2], ["a3"]), other: (other, 60, None, None)}
            with db.transaction():
                for k in (other, key):
                    update = "UPDATE t SET v = %s, name = %s, tags = %s WHERE k = %s"
                    db.execute(update, (*swapped[k][1:], k))
            rows.update(swapped)
        else:
            db.execute("DELETE FROM t WHERE k = %s", (key,))
            del rows[key]

    def run():
        count = 0
        with database.connect() as db:
            while not stop.wait(0.002):
                write(db)
                count += 1
        return count

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(run)
        try:
            yield
        finally:
            stop.set()
        assert writer.result() > 0


@pytest.mark.parametrize("shards", [0, 2])
def test_replicas_ingest_a_build_instead_of_flushing_it(cluster, db, shards):
    if shards:
        db.execute(f"SELECT create_distributed_table('t', 'k', shard_count => {shards})")
    before = counts(cluster, "ingested_bytes_total")
    db.execute("CREATE INDEX t_tags ON t USING gin (tags)")
    [(size,)] = db.execute("SELECT pg_relation_size('t_tags')")
    assert size > ROWS

    def have_ingested():
        after = counts(cluster, "ingested_bytes_total")
        return all(new - old > size * 8 // 10 for new, old in zip(after, before, strict=True))

    wait_until(cluster.nodes[0], "all replicas have ingested the entries", have_ingested)


@pytest.mark.parametrize("shards", [0, 3])
def test_concurrent_builds_have_all_writes_that_ran_beside_them(database, db, shards):
    if shards:
        db.execute(f"SELECT create_distributed_table('t', 'k', shard_count => {shards})")
    rows = {row[0]: row for row in contents(db)}
    with writing(database, rows):
        create_indexes(db, "CONCURRENTLY")
    assert contents(db) == sorted(rows.values())
    assert_indexes_agree(db)


def test_moves_keep_rows_and_indexes_whole_under_writes(database, db):
    create_indexes(db)
    rows = {row[0]: row for row in contents(db)}
    for call in MOVES:
        with writing(database, rows):
            db.execute(f"SELECT {call}")
        assert contents(db) == sorted(rows.values()), call
        assert_indexes_agree(db)
        with pytest.raises(psycopg.errors.UniqueViolation):
            db.execute(f"INSERT INTO t VALUES (0, 0, 'Name{ROWS}')")


def test_a_table_without_a_key_moves_with_added_and_dropped_columns(cluster, database):
    with database.connect() as db, database.connect() as writer, ThreadPoolExecutor(1) as pool:
        db.execute(
            "CREATE TABLE log AS SELECT k, k AS gone, k % 9 AS v FROM generate_series(1, 9000) k"
        )
        db.execute("ALTER TABLE log DROP gone, ADD added int DEFAULT 5")
        db.execute("CREATE INDEX ON log (v)")
        for call in (
            "create_distributed_table('log', 'k', shard_count => 3)",
            "alter_distributed_table('log', distribution_column => 'v')",
            "undistribute_table('log')",
        ):
            with writer.transaction():
                writer.execute("UPDATE log SET k = k + 9000, v = (v + 1) % 9 WHERE k % 9000 < 90")
                expected = sorted(writer.execute("SELECT * FROM log"))
                moving = pool.submit(db.execute, f"SELECT {call}")
                wait_for_switch(cluster, database)
            moving.result()
            assert sorted(db.execute("SELECT * FROM log")) == expected
            found = db.execute("SELECT * FROM log WHERE v = 3 AND added = 5")
            assert sorted(found) == [row for row in expected if row[1] == 3]


@pytest.mark.parametrize("how", ["", "CONCURRENTLY"])
@pytest.mark.parametrize("shards", [0, 2])
def test_a_duplicate_fails_the_build_with_its_key_and_leaves_no_index(db, how, shards):
    db.execute("UPDATE t SET name = 'Name9' WHERE k = 15000")
    if shards:
        db.execute(f"SELECT create_distributed_table('t', 'k', shard_count => {shards})")
    with pytest.raises(psycopg.errors.UniqueViolation) as refused:
        db.execute(f"CREATE UNIQUE INDEX {how} t_name ON t (name)")
    assert refused.value.diag.message_primary == 'could not create unique index "t_name"'
    assert refused.value.diag.message_detail == "Key (name)=(Name9) is duplicated."
    assert db.execute("SELECT to_regclass('t_name')").fetchall() == [(None,)]


def test_a_build_covers_the_transactions_own_rows_and_is_undone_with_it(db):
    db.execute("SELECT create_distributed_table('t', 'k', shard_count => 2)")
    with db.transaction(force_rollback=True):
        db.execute("UPDATE t SET v = 7, tags = '{a3}' WHERE k < 30")
        db.execute("DELETE FROM t WHERE k = 107")
        create_indexes(db)
        assert_indexes_agree(db)
    assert db.execute("SELECT to_regclass('t_v')").fetchall() == [(None,)]


def test_a_move_is_undone_with_its_transaction(db):
    before = contents(db)
    with db.transaction(force_rollback=True):
        db.execute("SELECT create_distributed_table('t', 'k', shard_count => 2)")
        db.execute("DELETE FROM t WHERE k > 10")
        assert contents(db) == before[:10]
    assert contents(db) == before
    assert db.execute("SELECT count(*) FROM citus_tables").fetchall() == [(0,)]


def test_an_online_change_starts_again_if_the_table_is_altered_meanwhile(cluster, database, db):
    with database.connect() as other, ThreadPoolExecutor(1) as pool:
        with other.transaction():
            other.execute("ALTER TABLE t ADD extra int DEFAULT 1")
            other.execute("UPDATE t SET extra = 2 WHERE k = 1")
            moving = pool.submit(db.execute, f"SELECT {MOVES[0]}")
            wait_for_switch(cluster, database)
        moving.result()
    assert db.execute("SELECT sum(extra) FROM t").fetchall() == [(ROWS + 1,)]


def test_an_online_change_obeys_lock_timeout_and_refuses_a_transaction_block(database, db):
    with database.connect() as writer, writer.transaction():
        writer.execute("DELETE FROM t WHERE k = 1")
        db.execute("SET lock_timeout = 450")
        with pytest.raises(psycopg.errors.LockNotAvailable):
            db.execute("CREATE INDEX CONCURRENTLY ON t (v)")
    with pytest.raises(psycopg.errors.ActiveSqlTransaction, match=r"_concurrently\(\) cannot run"):
        db.execute(f"BEGIN; SELECT {MOVES[0]}")


def test_a_concurrent_build_ignores_duplicates_that_a_rewrite_has_replaced(cluster, database, db):
    with database.connect() as writer, database.connect() as observer:
        writer.execute("BEGIN; UPDATE t SET name = 'same' WHERE k < 3")
        finish = blocked(db, "CREATE UNIQUE INDEX CONCURRENTLY ON t (name)", observer=observer)
        writer.execute("ALTER TABLE t ALTER name TYPE int USING k")
        blockers = f"SELECT pg_blocking_pids({db.info.backend_pid})"
        wait_until(
            cluster.nodes[1], "the build pauses", lambda: result(observer, blockers) == [([],)]
        )
        writer.execute("COMMIT")
        finish()
    assert result(db, "INSERT INTO t (k, name) VALUES (0, 1)") == "23505"
