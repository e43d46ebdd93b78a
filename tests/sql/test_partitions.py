"""Partitions beyond single statements: pruning, COPY, hashes, and races with ATTACH and DETACH."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import psycopg
import pytest
from kit.cluster.gauges import metric
from kit.sql.databases import Database, fresh_database

SCHEMA = """
CREATE TABLE events (id int, day int, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
CREATE TABLE early PARTITION OF events FOR VALUES FROM (0) TO (10);
CREATE TABLE rest PARTITION OF events DEFAULT;
CREATE TABLE late (LIKE events INCLUDING ALL);
"""
ATTACH = "ALTER TABLE events ATTACH PARTITION late FOR VALUES FROM (10) TO (20)"
COUNTS = "SELECT tableoid::regclass::text, count(*) FROM events GROUP BY 1 ORDER BY 1"


@pytest.fixture
def made(counted_node):
    with fresh_database(counted_node.pg.port) as made:
        with made.connect() as db:
            db.execute(SCHEMA)
        yield made


@pytest.mark.parametrize("is_distributed", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_copy_routes_rows_and_parameters_prune_partitions(counted_node, made, is_distributed):
    with made.connect() as db:
        if is_distributed:
            db.execute("SELECT create_distributed_table('events', 'id', shard_count => 2)")
        db.execute(ATTACH)
        # An automatic ANALYZE would add its reads to the node's count.
        for partition in ("early", "late", "rest"):
            db.execute(f"ALTER TABLE {partition} SET (autovacuum_enabled = false)")
        with db.cursor().copy("COPY events FROM STDIN") as copy:
            for number in range(2000):
                copy.write_row((number, number % 200))
        assert db.execute(COUNTS).fetchall() == [("early", 100), ("late", 100), ("rest", 1800)]
        for verb in ("SELECT id", "DELETE"):
            for day in (3, 13):
                before = metric(counted_node, "phantomdb_keys_read_total")
                found = db.execute(f"{verb} FROM events WHERE day = %s", [day], prepare=True)
                assert found.rowcount == 10
                assert metric(counted_node, "phantomdb_keys_read_total") - before < 500


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("int2", "n"),
        ("int8", "n * 3000000000"),
        ("text", "repeat('é', n + 30) || n"),
        ("varchar", "n"),
        ("uuid", "md5(n::text)::uuid"),
        ("bytea", "sha256(n::text::bytea)"),
        ("date", "date '2000-01-01' + n"),
        ("timestamptz", "to_timestamp(n * 1e8)"),
    ],
)
def test_a_row_is_in_the_same_hash_partition_as_on_postgresql(oracle, node, kind, value):
    found = []
    for port in (oracle, node.pg.port):
        with fresh_database(port) as made, made.connect() as db:
            db.execute(f"CREATE TABLE h (n int, k {kind}) PARTITION BY HASH (k, n)")
            for at in range(3):
                bound = f"FOR VALUES WITH (MODULUS 3, REMAINDER {at})"
                db.execute(f"CREATE TABLE h{at} PARTITION OF h {bound}")
            db.execute(f"INSERT INTO h SELECT n, {value} FROM generate_series(-30, 30) n")
            found.append(db.execute("SELECT tableoid::regclass FROM h ORDER BY n").fetchall())
    assert found[0] == found[1]


@pytest.mark.slow
@pytest.mark.parametrize("is_distributed", [False, True])
@pytest.mark.parametrize("attaches_first", [False, True])
@pytest.mark.parametrize(
    "row", ["late VALUES (1, 5)", "rest VALUES (1, 15)", "events VALUES (1, 15)"]
)
def test_a_write_beside_attach_leaves_no_row_misplaced(made, row, attaches_first, is_distributed):
    first, second = sorted([ATTACH, f"INSERT INTO {row}"], reverse=not attaches_first)
    refusals = (psycopg.errors.CheckViolation, psycopg.errors.SerializationFailure)
    with made.connect() as one, made.connect() as two, ThreadPoolExecutor() as pool:
        for table in ("events", "late") if is_distributed else ():
            one.execute(f"SELECT create_distributed_table('{table}', 'id')")
        one.execute(f"BEGIN; {first}")
        racing = pool.submit(two.execute, second)
        with suppress(TimeoutError):
            racing.exception(0.3)
        with suppress(*refusals):
            one.execute("COMMIT")
        with suppress(*refusals):
            racing.result()
        rows = one.execute("SELECT day FROM events").fetchall()
        for day in (5, 15):
            pruned = one.execute(f"SELECT day FROM events WHERE day = {day}").fetchall()
            assert pruned == [it for it in rows if it == (day,)]


@pytest.mark.slow
def test_prepared_statements_on_all_nodes_follow_attach_and_detach(shared_cluster):
    with fresh_database(shared_cluster.nodes[0].pg.port) as made, made.connect() as db:
        sessions = [Database(it.pg.port, made.name).connect() for it in shared_cluster.nodes]
        db.execute(SCHEMA)
        detach = "ALTER TABLE events DETACH PARTITION late"
        for change, partition in [(ATTACH, "late"), (detach, "rest")] * 2:
            db.execute(change)
            for number, session in enumerate(sessions):
                session.execute("INSERT INTO events VALUES (%s, 15)", [number], prepare=True)
            for session in sessions:
                assert session.execute(COUNTS, prepare=True).fetchall() == [(partition, 3)]
            db.execute("DELETE FROM events")
        for session in sessions:
            session.close()


@pytest.mark.slow
def test_concurrent_updates_that_move_a_row_lose_nothing(made):
    def move(_):
        moved = 0
        with made.connect() as db:
            for _ in range(40):
                with suppress(psycopg.errors.SerializationFailure):
                    sql = "UPDATE events SET day = 30 - day, n = n + 1 WHERE id = 1"
                    assert db.execute(sql).rowcount == 1
                    moved += 1
        return moved

    with made.connect() as db, ThreadPoolExecutor() as pool:
        db.execute("ALTER TABLE events ADD n int; INSERT INTO events VALUES (1, 1, 0)")
        moved = sum(pool.map(move, range(3)))
        assert db.execute("SELECT n FROM events").fetchall() == [(moved,)]
