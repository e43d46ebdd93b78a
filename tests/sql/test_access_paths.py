"""Access paths where they could go wrong: overlaps, wrong estimates, deleted keys and races."""

import itertools
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest
from asyncpg.introspection import INTRO_LOOKUP_TYPES
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session
from kit.sql.databases import fresh_database
from kit.transactions.waiting import blocked, result
from psycopg.errors import SerializationFailure

KEYS_READ = "phantomdb_keys_read_total"
FIRST = "SELECT id FROM jobs ORDER BY id LIMIT 1"


@pytest.fixture
def made(counted_node):
    with fresh_database(counted_node.pg.port) as database:
        yield database


@pytest.fixture
def db(made):
    with made.connect() as connection:
        yield connection


@pytest.fixture
def other(made):
    with made.connect() as connection:
        yield connection


def analysed(db, sql):
    return "\n".join(line for (line,) in db.execute(f"EXPLAIN (ANALYZE, TIMING OFF) {sql}"))


def keys_read(db, sql):
    """Return the keys that the scans of a statement read, as EXPLAIN counts them."""
    lines = [line.split(": ") for line in analysed(db, sql).splitlines()]
    counts = [int(it[1]) for it in lines if it[0].strip() == "Keys Read"]
    assert counts, lines
    return sum(counts)


def fill_jobs(db, count):
    db.execute("CREATE TABLE jobs (id int PRIMARY KEY, worker int)")
    db.execute("INSERT INTO jobs SELECT generate_series(1, %s)", [count])


def test_an_update_under_overlapping_ors_changes_each_row_once(db):
    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, a int, b int, changes int DEFAULT 0);
        CREATE INDEX ON t (a); CREATE INDEX ON t (b);
        INSERT INTO t SELECT n, nullif(n % 500, 3), n % 700 FROM generate_series(1, 3000) n; ANALYZE
    """)
    where = """
        a IN (1, 1, 2, NULL, 4) OR a BETWEEN 2 AND 6 OR a IS NULL OR b IN (1, 2) OR id IN (1, 1, 9)
    """
    wanted = db.execute(f"SELECT id, 1 FROM t WHERE ({where}) IS TRUE ORDER BY id").fetchall()
    update = f"UPDATE t SET a = a + 1, b = b + 1, changes = changes + 1 WHERE {where}"
    assert "Index Union Scan" in analysed(db, update)
    assert db.execute("SELECT id, changes FROM t WHERE changes > 0 ORDER BY 1").fetchall() == wanted


def test_a_switch_of_paths_loses_and_repeats_no_row(db):
    """The statistics promise rows at the start of the ordered index, where few of them are."""
    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, rank int, kind int, parent int);
        CREATE TABLE parents (id int PRIMARY KEY);
        CREATE INDEX ON t (rank);
        INSERT INTO parents SELECT generate_series(1, 900);
        INSERT INTO t SELECT n, nullif(n / 7, 600), n % 2, n % 1000 FROM generate_series(1, 6000) n;
        ANALYZE; UPDATE t SET kind = 0 WHERE id % 89 > 0
    """)
    rows = "SELECT t.id FROM t JOIN parents p ON p.id = parent WHERE kind = 1 ORDER BY"
    switches = 0
    for order in ("{}, t.id DESC", "{} DESC, t.id"):
        wanted = db.execute(f"{rows} {order.format('rank + 0')}").fetchall()
        for offset in range(len(wanted)):
            page = f"{rows} {order.format('rank')} LIMIT 2 OFFSET {offset}"
            assert db.execute(page).fetchall() == wanted[offset : offset + 2], page
            switches += "Switched To" in analysed(db, page)
    assert 0 < switches < 2 * len(wanted)


@pytest.mark.parametrize("count", [1_000, pytest.param(100_000, marks=pytest.mark.slow)])
def test_the_first_row_costs_the_same_after_any_number_of_deletes(db, count):
    fill_jobs(db, count + 1)
    for done in range(count // 10, count + 1, count // 10):
        db.execute("DELETE FROM jobs WHERE id <= %s", [done])
    assert db.execute(FIRST).fetchall() == [(count + 1,)]
    assert keys_read(db, FIRST) < 80


def test_deleted_keys_come_back_for_those_who_should_see_them(db, other):
    fill_jobs(db, 1_000)
    other.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert result(other, FIRST) == [(1,)]
    with db.transaction(force_rollback=True):
        db.execute("DELETE FROM jobs WHERE id < 900")
        assert [result(db, FIRST) for _ in range(2)] == [[(900,)]] * 2
    assert result(db, FIRST) == [(1,)]

    db.execute("DELETE FROM jobs WHERE id < 900")
    assert result(db, FIRST) == [(900,)]
    assert keys_read(db, FIRST) < 80
    assert result(other, "SELECT count(*) FROM jobs") == [(1_000,)]
    with db.transaction(force_rollback=True):
        db.execute("INSERT INTO jobs VALUES (400)")
        assert result(db, FIRST) == [(400,)]
    db.execute("INSERT INTO jobs VALUES (500)")
    assert result(db, FIRST) == [(500,)]
    assert result(db, "SELECT max(id) FROM jobs WHERE id < 900") == [(500,)]
    assert result(other, "SELECT count(*) FROM jobs") == [(1_000,)]


@pytest.mark.slow
def test_twenty_workers_claim_each_job_once(made, db, counted_node):
    count = 600
    fill_jobs(db, 5_000)
    pop = f"DELETE FROM jobs WHERE id = ({FIRST} FOR UPDATE SKIP LOCKED) RETURNING id"

    def work(_):
        with made.connect() as own:
            return [own.execute(pop).fetchone() for _ in range(count // 20)]

    before = metric(counted_node, KEYS_READ)
    with ThreadPoolExecutor(20) as pool:
        claimed = sorted(itertools.chain(*pool.map(work, range(20))))
    assert claimed == [(n,) for n in range(1, count + 1)]
    # A claim passes the rows that others have locked, and the latest deleted ones.
    assert metric(counted_node, KEYS_READ) - before < 250 * count


def test_two_serializable_transactions_cannot_both_refill_a_drained_queue(db, other):
    fill_jobs(db, 1_000)
    db.execute("DELETE FROM jobs")
    assert result(db, FIRST) == []
    assert keys_read(db, FIRST) < 80
    for each in (db, other):
        each.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        assert result(each, FIRST) == []
    outcomes = [result(db, "INSERT INTO jobs VALUES (400)")]
    outcomes += [result(other, "INSERT INTO jobs VALUES (500)")]
    outcomes += [result(each, "COMMIT") for each in (db, other)]
    assert outcomes.count("40001") == 1, outcomes
    assert result(db, "SELECT count(*) FROM jobs") == [(1,)]


def test_a_list_of_keys_locks_its_rows_and_sees_their_newest_values(made, db, other):
    db.execute("CREATE TABLE stock (w int, i int, n int, PRIMARY KEY (w, i))")
    db.execute("INSERT INTO stock SELECT n / 10, n % 10, 0 FROM generate_series(0, 99) n")
    listed = "SELECT w, i, n FROM stock WHERE (w, i) IN ((3, 4), (1, 2), (5, 6), (1, 2), (77, 0))"
    other.execute("BEGIN; UPDATE stock SET n = 7 WHERE w = 3 AND i = 4")
    other.execute("DELETE FROM stock WHERE (w, i) IN ((5, 6), (9, 9))")
    db.execute("BEGIN")
    with made.connect() as observer:
        waiting = blocked(db, f"{listed} FOR UPDATE", observer=observer)
        other.execute("COMMIT")
        assert sorted(waiting()) == [(1, 2, 0), (3, 4, 7)]
        assert result(observer, f"{listed} FOR UPDATE SKIP LOCKED") == []
        assert result(observer, "SELECT n FROM stock WHERE w = 1 AND i = 3 FOR UPDATE") == [(0,)]
        assert result(observer, "INSERT INTO stock VALUES (77, 0, 0)") == "INSERT 0 1"


CORRELATED = """
    SELECT count(*), sum((SELECT sum(amount) FROM history h WHERE h.w = c.w AND h.note = c.note))
    FROM history c WHERE c.w = 1 AND c.id < {}
"""


def fill_history(db, rows, width):
    db.execute("CREATE TABLE history (w int, id int, note text, amount int, PRIMARY KEY (w, id))")
    for start in range(0, rows, 10_000):
        numbers = f"generate_series({start}, {min(start + 10_000, rows) - 1}) n"
        note = f"repeat(md5(n::text), {width})"
        db.execute(f"INSERT INTO history SELECT 1, n, {note}, 2 FROM {numbers}")
    db.execute("ANALYZE history")


def test_a_correlated_subquery_scans_a_span_of_its_table_only_a_few_times(db, counted_node):
    fill_history(db, 3_000, 1)
    before = metric(counted_node, KEYS_READ)
    assert db.execute(CORRELATED.format(3_000)).fetchall() == [(3_000, 6_000)]
    assert metric(counted_node, KEYS_READ) - before < 10 * 3_000


@pytest.mark.slow
def test_a_correlated_subquery_whose_values_exceed_memory_scans_only_a_few_times(tmp_path):
    with running_cluster(tmp_path, nodes=1, sql_memory_bytes=16 << 20) as cluster:
        [node] = cluster.nodes
        with session(node) as db:
            fill_history(db, 60_000, 12)
            before = metric(node, KEYS_READ)
            assert db.execute(CORRELATED.format(2_000)).fetchall() == [(2_000, 4_000)]
            assert metric(node, KEYS_READ) - before < 40 * 60_000


@pytest.mark.parametrize(("written", "conflicts"), [(1, True), (2, False), (3, True), (4, False)])
def test_a_serializable_read_of_a_key_prefix_conflicts_only_there(db, other, written, conflicts):
    db.execute("CREATE TABLE lines (tenant int, id int, n int, PRIMARY KEY (tenant, id))")
    db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    db.execute("SELECT count(*) FROM lines WHERE tenant = %s AND n > 0", [1])
    db.execute("DELETE FROM lines WHERE tenant = 3")
    db.execute("INSERT INTO lines VALUES (9, 1, 1)")
    other.execute("INSERT INTO lines VALUES (%s, 1, 1)", [written])
    with pytest.raises(SerializationFailure) if conflicts else nullcontext():
        db.execute("COMMIT")


def test_asyncpgs_lookup_of_a_type_computes_nothing_for_other_types(db):
    """Each new connection sends it. Its recursion joins all types, with subqueries for each."""
    db.execute("CREATE TYPE mood AS ENUM ('calm')")
    lookup = INTRO_LOOKUP_TYPES.replace("$1", "ARRAY['mood[]'::regtype]")
    assert [row[2] for row in result(db, lookup)] == ["mood", "_mood"]
    [(types,)] = result(db, "SELECT count(*) FROM pg_type")
    assert keys_read(db, lookup) < 10 * types
