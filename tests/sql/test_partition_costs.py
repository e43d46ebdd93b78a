"""A statement's work depends on the partitions that it needs, not on the others."""

import pytest
from kit.cluster.gauges import metric
from kit.sql.databases import fresh_database
from kit.transactions.waiting import result

DAYS = 20
ROWS_A_DAY = 200
#: For the node's own reads.
KEYS_SPARE = 50


@pytest.fixture(scope="module")
def database(counted_node):
    with fresh_database(counted_node.pg.port) as database, database.connect() as db:
        db.execute(
            "CREATE TABLE event (id int, day int, n int, PRIMARY KEY (id, day)) "
            "PARTITION BY RANGE (day)"
        )
        for day in range(DAYS):
            bound = f"FOR VALUES FROM ({day}) TO ({day + 1})"
            db.execute(f"CREATE TABLE event_{day} PARTITION OF event {bound}")
        db.execute(
            f"INSERT INTO event SELECT k, k % {DAYS}, k "
            f"FROM generate_series(1, {DAYS * ROWS_A_DAY}) k"
        )
        db.execute("ANALYZE event")
        yield database


@pytest.mark.parametrize(
    ("query", "rows", "keys"),
    [
        ("SELECT FROM event ORDER BY day DESC, n LIMIT 30", 30, ROWS_A_DAY),
        ("SELECT FROM event ORDER BY id LIMIT 100", 100, 2 * ROWS_A_DAY),
        ("SELECT FROM event JOIN (VALUES (3), (9)) v (day) USING (day)", 400, 2 * ROWS_A_DAY),
        (
            "SELECT (SELECT sum(n) FROM event WHERE day >= k) FROM unnest('{19}'::int[]) k",
            1,
            ROWS_A_DAY,
        ),
    ],
    ids=["ranges in order", "merged", "join keys", "outer row"],
)
def test_a_query_reads_few_keys_of_other_partitions(counted_node, database, query, rows, keys):
    with database.connect() as db:
        before = metric(counted_node, "phantomdb_keys_read_total")
        assert len(result(db, query)) == rows
        assert metric(counted_node, "phantomdb_keys_read_total") - before <= keys + KEYS_SPARE


@pytest.mark.parametrize(
    "write",
    [
        "INSERT INTO event VALUES (0, %(day)s)",
        "UPDATE event SET n = 0, day = %(day)s WHERE id = 3 AND day = %(day)s",
        "DELETE FROM event WHERE id = 3 AND day = %(day)s",
    ],
)
def test_a_prepared_write_locks_only_its_partition(database, write):
    with database.connect() as db, database.connect() as other:
        other.execute("BEGIN; LOCK TABLE event_7")
        db.execute("SET lock_timeout = '2s'")
        with db.transaction(force_rollback=True):
            assert db.execute(write, {"day": 3}, prepare=True).rowcount == 1


def test_more_combinations_than_a_statement_keeps_plans_for_find_their_rows(database):
    query = "SELECT id FROM event WHERE id <= 20 AND day IN (%s, %s) ORDER BY 1"
    with database.connect() as db:
        for first in range(1, 11):
            for second in range(first + 1, 11):
                assert db.execute(query, [first, second]).fetchall() == [(first,), (second,)]
