"""Operators that exceed `--sql-memory` spill to disk, and leave nothing there."""

import hashlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from kit.cluster.descriptors import open_descriptors
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.harness.marks import slow_except

SQL_MEMORY_BYTES = 16 << 20
NUMBERS = "CREATE TABLE numbers AS SELECT generate_series(1, 12000) AS i"
#: 12 MB in 12,000 rows, with ties and NULLs. OFFSET keeps all columns in the operators above.
ROWS = """(SELECT i, nullif(i * 7919 % 9000, 5) AS k, repeat(md5((i % 9000)::text), 32) AS pad
    FROM numbers OFFSET 0)"""
JOIN = f"SELECT a.i, b.i, left(b.pad, 3) FROM {ROWS} a {{}} JOIN {ROWS} b ON a.k = b.k + 4000"
TYPES = """i::int2, i / 7.0, i / 3::float8, 'x'::char(3), date '2000-01-01' + i, i % 2 = 0,
    i * interval '1 s', md5(i::text)::uuid, md5(i::text)::bytea, ARRAY[k, i], to_jsonb(ARRAY[k]),
    to_json(i), 'int4'::regtype"""
QUERIES = {
    "sort": f"SELECT k, pad, {TYPES} FROM {ROWS} t ORDER BY k DESC, i",
    "top-n": f"SELECT pad, i FROM {ROWS} t ORDER BY pad, i LIMIT 9000 OFFSET 100",
    "groups": f"SELECT pad, count(*), sum(i), array_agg(k ORDER BY i) FROM {ROWS} t GROUP BY pad",
    "distinct": f"SELECT DISTINCT pad FROM {ROWS} t",
    "distinct arguments": f"SELECT i % 3, count(DISTINCT pad), count(*) FROM {ROWS} t GROUP BY 1",
    "window": f"""SELECT i, rank() OVER w, lag(pad, 700) OVER w, sum(i) OVER w, max(pad) OVER (),
        count(k) OVER (w GROUPS BETWEEN 3000 PRECEDING AND 70 FOLLOWING)
        FROM {ROWS} t WINDOW w AS (ORDER BY k, i)""",
    "partitions": f"SELECT pad, sum(i) OVER (PARTITION BY k / 7 ORDER BY k) FROM {ROWS} t",
    "with": f"WITH t AS {ROWS} SELECT * FROM t UNION ALL SELECT * FROM t WHERE k > 8000",
    "recursive": f"""WITH RECURSIVE t AS ({ROWS}
        UNION ALL SELECT i + 12000, k, pad FROM t WHERE i < 13000) SELECT * FROM t""",
    "distinct on": f"SELECT DISTINCT ON (pad) pad, i FROM {ROWS} t ORDER BY pad, i DESC",
    "distinct on more": f"SELECT DISTINCT ON (k, pad) k FROM {ROWS} t ORDER BY k",
    "except few": f"SELECT pad FROM {ROWS} t EXCEPT SELECT pad FROM {ROWS} t WHERE i < 9",
    **{
        word: f"SELECT k, pad FROM {ROWS} t {word} SELECT k, pad FROM {ROWS} t WHERE i % 11 > 0"
        for word in ("INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL")
    },
    "inner join": JOIN.format(""),
    "full join": JOIN.format("FULL"),
    "anti join": f"""SELECT i FROM {ROWS} a
        WHERE NOT EXISTS (SELECT FROM {ROWS} b WHERE b.pad = a.pad AND b.i > a.i)""",
}
#: One query for each operator that spills, except the costliest.
QUICK = {"top-n", "groups", "distinct", "partitions", "with", "EXCEPT", "inner join", "full join"}
ENDLESS = "SELECT repeat(md5(a.i::text), 32) FROM numbers a, numbers b ORDER BY 1"


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    directory = tmp_path_factory.mktemp("spilling")
    with running_cluster(directory, nodes=1, sql_memory_bytes=SQL_MEMORY_BYTES) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute(NUMBERS)
        yield cluster.nodes[0]


def digests(db, query):
    rows = [hashlib.sha256(repr(row).encode()).digest() for row in db.execute(query)]
    return rows if query.rsplit(")", 1)[-1].count("ORDER BY") else sorted(rows)


def spill_files(node):
    paths = [*map(Path, open_descriptors(node.pid).values()), *node.directory.iterdir()]
    return [path for path in paths if path.name.startswith("spill-")]


def wait_until_released(node):
    held = ("phantomdb_spill_bytes", "phantomdb_sql_memory_bytes")
    wait_until(node, "nothing is held", lambda: not any(metric(node, name) for name in held))
    wait_until(node, "the files are closed", lambda: not spill_files(node))


@pytest.mark.parametrize("name", slow_except(QUERIES, QUICK))
def test_a_query_that_spills_has_postgresqls_answer(small, oracle, name):
    before = metric(small, "phantomdb_spill_bytes_written_total")
    with psycopg.connect(host="127.0.0.1", port=oracle, user="postgres") as wanted:
        wanted.execute("SET work_mem = '128MB'")
        wanted.execute(NUMBERS)
        expected = digests(wanted, QUERIES[name])
        wanted.rollback()
    with session(small) as db:
        assert digests(db, QUERIES[name]) == expected
    assert metric(small, "phantomdb_spill_bytes_written_total") > before + (1 << 20)
    wait_until_released(small)


def test_a_sort_that_spills_is_stable_and_explain_shows_its_disk_usage(small):
    query = f"SELECT i, pad FROM {ROWS} t ORDER BY i % 2"
    with session(small) as db:
        found = [i for i, _ in db.execute(query)]
        plan = [line for (line,) in db.execute(f"EXPLAIN ANALYZE {query}")]
    assert found == [*range(2, 12001, 2), *range(1, 12001, 2)]
    assert sum("Disk Usage: " in line for line in plan) == 1, plan


@pytest.mark.slow
@pytest.mark.parametrize("is_distributed", [False, True])
def test_the_tasks_of_a_parallel_query_spill_side_by_side(small, is_distributed):
    queries = {
        "SELECT count(*) FROM (SELECT FROM notes GROUP BY note HAVING count(*) = 1) s": 60_000,
        "SELECT count(*) FROM (SELECT DISTINCT note FROM notes) s": 60_000,
        "SELECT count(DISTINCT note) FROM notes": 60_000,
        "SELECT count(*) FROM notes a JOIN notes b USING (note)": 60_000,
        "SELECT max(n) FROM (SELECT length(note) n FROM notes ORDER BY note OFFSET 1) s": 640,
    }
    with session(small, statement_timeout_s=120) as db:
        db.execute("DROP TABLE IF EXISTS notes; CREATE TABLE notes (k int PRIMARY KEY, note text)")
        if is_distributed:
            db.execute("SELECT create_distributed_table('notes', 'k', shard_count => 4)")
        for start in range(0, 60_000, 5_000):
            rows = f"generate_series({start + 1}, {start + 5_000}) i"
            db.execute(f"INSERT INTO notes SELECT i, repeat(md5(i::text), 20) FROM {rows}")
        for query, answer in queries.items():
            assert db.execute(query).fetchall() == [(answer,)], query
    wait_until_released(small)


def test_an_error_removes_the_files(small):
    with session(small) as db, pytest.raises(psycopg.errors.DivisionByZero):
        db.execute(f"SELECT pad, 1 / (i - 12000) FROM {ROWS} t ORDER BY 1")
    wait_until_released(small)


def test_a_join_of_one_huge_key_is_refused(small):
    wide = "(SELECT i, repeat(md5(i::text), 64) FROM numbers OFFSET 0)"
    query = f"SELECT a.i, b.* FROM numbers a JOIN {wide} b ON a.i / 20000 = b.i / 20000"
    with session(small) as db, pytest.raises(psycopg.errors.OutOfMemory):
        db.execute(query)
    wait_until_released(small)


@pytest.mark.slow
@pytest.mark.parametrize("how", ["cancel", "crash"])
def test_an_interruption_removes_the_files(small, how):
    with ThreadPoolExecutor() as pool, session(small) as db:
        running = pool.submit(db.execute, ENDLESS)
        wait_until(small, "it spills", lambda: metric(small, "phantomdb_spill_bytes") > 0)
        assert spill_files(small)
        if how == "cancel":
            db.cancel()
        else:
            small.kill()
            # What a crash between creating and unlinking a file would leave.
            (small.directory / "spill-0.tmp").write_bytes(b"rows")
            small.start()
            small.wait_ready()
        assert isinstance(running.exception(), psycopg.OperationalError)
    wait_until_released(small)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "answer"),
    [
        (
            "SELECT count(*), sum(n) FROM (SELECT count(*) n FROM {} t GROUP BY pad) g",
            (100_000,) * 2,
        ),
        ("SELECT count(DISTINCT pad) FROM {} t", (100_000,)),
        ("SELECT count(*) FROM {0} a JOIN {0} b USING (pad)", (100_000,)),
        ("SELECT i FROM {} t ORDER BY right(pad, 6)::int DESC, pad OFFSET 99999", (1,)),
    ],
)
def test_partitions_are_split_again_and_runs_merged_in_passes(tmp_path, query, answer):
    rows = "(SELECT i, lpad(i::text, 4000, '0') AS pad FROM generate_series(1, 100000) i OFFSET 0)"
    with (
        running_cluster(tmp_path, nodes=1, sql_memory_bytes=24 << 20) as cluster,
        session(cluster.nodes[0], statement_timeout_s=300) as db,
    ):
        assert db.execute(query.format(rows)).fetchall() == [answer]
