"""Warm short queries need neither planning nor a worker, and keep PostgreSQL's answers."""

import re
from contextlib import contextmanager

import pytest
from kit.cluster.cold import cold_node
from kit.cluster.gauges import metric
from kit.cluster.nodes import session
from kit.harness.marks import slow_except
from kit.sharding.plans import is_same_answer
from kit.sql import drawn_plans
from kit.sql.databases import fresh_database
from kit.sql.short_queries import BY_KEY, SCHEMA, STATEMENTS, WARM_UP_RUNS, WRITES
from psycopg import RawCursor

RUNS = 40
#: Background work adds a few queries and keys to a node's counts.
BACKGROUND = 5


class Both:
    """A session on each server."""

    def __init__(self, wanted, found):
        self.sessions = wanted, found

    def execute(self, sql):
        for db in self.sessions:
            db.execute(sql)

    def compare(self, sql, *values):
        wanted, found = (RawCursor(db).execute(sql, values).fetchall() for db in self.sessions)
        assert is_same_answer(sql, wanted, found), (sql, values, wanted, found)

    def warm_up(self, sql, *values):
        for _ in range(WARM_UP_RUNS + 1):
            self.compare(sql, *values)


@contextmanager
def counting(node):
    """Give a dictionary, which has the growth of some counters afterwards."""

    def read():
        names = ["worker_queries", "kept_plan_queries", "keys_read"]
        return {name: metric(node, f"phantomdb_{name}_total") for name in names}

    before, counts = read(), {}
    yield counts
    counts.update({name: count - before[name] for name, count in read().items()})


@pytest.fixture(scope="module")
def both(oracle, counted_node):
    with (
        fresh_database(oracle, "short") as theirs,
        fresh_database(counted_node.pg.port, "short") as ours,
        theirs.connect() as wanted,
        ours.connect() as found,
    ):
        made = Both(wanted, found)
        made.execute(SCHEMA)
        made.execute(re.sub(r"SELECT create_.*;", "", drawn_plans.SCHEMA))
        yield made


@pytest.mark.parametrize("name", STATEMENTS)
def test_a_warm_statement_needs_no_planning_and_no_worker(both, counted_node, name):
    both.warm_up(STATEMENTS[name], 1)
    with counting(counted_node) as counts:
        for value in range(1, RUNS + 1):
            both.compare(STATEMENTS[name], value)

    assert counts["worker_queries"] <= BACKGROUND
    assert counts["keys_read"] <= 45 * RUNS
    if name in BY_KEY:
        assert counts["kept_plan_queries"] <= BACKGROUND
    else:
        assert counts["kept_plan_queries"] >= RUNS


@pytest.mark.parametrize("name", WRITES)
def test_a_warm_write_needs_no_planning_and_no_worker(both, counted_node, name):
    both.warm_up(WRITES[name], 1)
    with counting(counted_node) as counts:
        for value in range(1, RUNS + 1):
            both.compare(WRITES[name], value)
    assert counts["worker_queries"] <= BACKGROUND
    assert counts["kept_plan_queries"] >= RUNS
    assert counts["keys_read"] <= 20 * RUNS


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE item SET n = n + $1::int, note = $1 || HOUR WHERE id = $1 % 3 RETURNING *, $1",
        "UPDATE item SET id = id + 100, topic = $1::int WHERE id = $1 RETURNING *, n IN ($1, 2)",
        "DELETE FROM item WHERE code = $1 RETURNING *, $1, HOUR",
        """INSERT INTO item VALUES (100 + $1::int, 5 * $1, $1) ON CONFLICT (code)
            DO UPDATE SET n = excluded.id + $1, note = HOUR WHERE $1 % 2 = 0 RETURNING *, $1""",
        "INSERT INTO part SELECT id, $1::int || HOUR FROM item WHERE id = $1 RETURNING *",
    ],
)
def test_reused_writers_forget_their_last_execution(both, sql):
    both.execute("""
        DROP TABLE IF EXISTS item, part;
        CREATE TABLE item (id int PRIMARY KEY, code int UNIQUE, topic int REFERENCES topic,
            n int DEFAULT 7, twice int GENERATED ALWAYS AS (2 * n) STORED, note varchar(9),
            UNIQUE (code, note));
        CREATE TABLE part (item int REFERENCES item ON UPDATE CASCADE ON DELETE CASCADE, note text);
        INSERT INTO item SELECT k, k, k FROM generate_series(0, 40) k;
        INSERT INTO part SELECT id FROM item""")
    for value in range(1, 14):
        both.execute(f"SET TIME ZONE {value}")
        both.compare(sql.replace("HOUR", "to_char(to_timestamp(0), 'HH24')"), value)
    both.execute("RESET TIME ZONE")
    both.compare("SELECT * FROM item FULL JOIN part ON item = id")


@pytest.mark.parametrize("rows", slow_except([1_000, 100_000], {1_000}))
def test_a_kept_plan_that_meets_a_common_value_reads_few_keys(both, counted_node, rows):
    both.execute(f"""
        DROP TABLE IF EXISTS job; CREATE TABLE job (id int PRIMARY KEY, state int, queue int);
        INSERT INTO job SELECT k, k % 2 * k, (1 - k % 2) * k FROM generate_series(1, {rows}) k;
        CREATE INDEX ON job (state); CREATE INDEX ON job (queue); ANALYZE job""")
    sql = "SELECT id FROM job WHERE state = $1 AND queue = $2"
    # Half of the rows have a 0 in each column, so either index is ruinous for one of these.
    for common in (0, 2), (3, 0):
        for _ in range(5):
            both.warm_up(sql, 1, 2)
        with counting(counted_node) as counts:
            both.compare(sql, *common)
        assert counts["keys_read"] <= 100


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT count(*) FROM (SELECT FROM post WHERE author = $1 ORDER BY day LIMIT 5) s",
        "SELECT EXISTS (SELECT FROM post WHERE author = $1 AND day < 20)",
        "SELECT name FROM author WHERE number = $1 UNION SELECT name FROM topic WHERE id = $1",
        "SELECT (SELECT max(day) FROM post WHERE author = a) FROM (SELECT $1::int a OFFSET 0) s",
    ],
)
def test_subqueries_keep_their_plans(both, counted_node, sql):
    both.warm_up(sql, 1)
    with counting(counted_node) as counts:
        for value in range(1, RUNS + 1):
            both.compare(sql, value)
    assert counts["kept_plan_queries"] >= RUNS


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT id + $1 FROM post WHERE author = $1 ORDER BY title LIMIT $1 OFFSET 1",
        "SELECT id FROM post WHERE author = $1 ORDER BY title LIMIT 3 OFFSET 1",
        "SELECT topic % 3, sum(id) FROM post WHERE author = $1 GROUP BY 1 HAVING count(*) > 6",
        "SELECT count(*), min(title) FROM post WHERE author = $1 LIMIT 1",
        "SELECT count(DISTINCT topic / 500) FROM post WHERE author = $1",
        "SELECT id, to_char(to_timestamp(0), 'HH24') FROM post WHERE author = $1",
    ],
)
def test_reused_operators_forget_their_last_execution(both, sql):
    for value in 1, 2, 0, 3:
        both.execute(f"SET TIME ZONE {value}")
        both.warm_up(sql, value)
    both.execute("RESET TIME ZONE")


@pytest.mark.parametrize(
    "rest",
    [
        "author IN ($1, $2, 7)",
        "author = ANY (ARRAY[$1::int8, $2::int8])",
        "author = ANY (CASE WHEN $2::int > 1 THEN ARRAY[$1::int, $2] END)",
        "author = $1 AND day IN ($2, 500, 1000)",
        "author IN ($1, $2) AND author IN (1, 3)",
        "author IN ($1, $2) AND day < 900",
        "author IN ($1, $2) AND topic < 99",
        "author IN ($1, $2) ORDER BY author DESC, day DESC LIMIT 3",
        "id IN ($1, $2, 2.5)",
        "id IN ($1, $2, 3) AND id > 1",
    ],
)
def test_a_kept_plan_finds_each_row_of_a_list_once(both, rest):
    for values in (1, 2), (3, 1), (1, 1), (1, None), (None, None), (2, 501):
        both.warm_up(f"SELECT id, day FROM post WHERE {rest}", *values)


def test_a_reused_writer_moves_between_shards(both, counted_node):
    both.execute("CREATE TABLE tag (k int, id int, v int, PRIMARY KEY (k, id), UNIQUE (k, v))")
    both.sessions[1].execute("SELECT create_distributed_table('tag', 'k', shard_count => 4)")
    upsert = "INSERT INTO tag VALUES ($1, $2, $2) ON CONFLICT (k, id) DO UPDATE SET v = tag.v + 10"
    update = "UPDATE tag SET v = v + 100 * $2::int WHERE k = $1"
    with counting(counted_node) as counts:
        for value in range(RUNS):
            for sql in upsert, update:
                both.compare(f"{sql} RETURNING *", value % 7, value % 3)
    assert counts["kept_plan_queries"] > RUNS
    both.compare("SELECT * FROM tag")


def test_a_warm_deferred_check_needs_no_worker(both, counted_node):
    both.execute(
        "CREATE TABLE vote (id int PRIMARY KEY, post int REFERENCES post INITIALLY DEFERRED)"
    )
    for first in 1, 1 + RUNS:
        with counting(counted_node) as counts:
            for value in range(first, first + RUNS):
                both.execute("BEGIN")
                both.compare("INSERT INTO vote VALUES ($1::int, $1) RETURNING id", value)
                both.execute("COMMIT")
    assert counts["worker_queries"] <= BACKGROUND


def test_a_kept_plan_follows_writes_and_schema_changes(both):
    sql = STATEMENTS["five rows from three tables"]
    for change in [
        "DELETE FROM post WHERE id = 9506",
        "BEGIN; INSERT INTO post VALUES (-1, 7, 1, 20000, 'own')",
        "DROP INDEX post_by_author",
        "ROLLBACK",
        "ALTER TABLE topic ALTER name TYPE text USING upper(name)",
    ]:
        both.warm_up(sql, 7)
        both.execute(change)
        both.compare(sql, 7)


@pytest.mark.parametrize("seed", slow_except(range(20), {0, 1}))
def test_drawn_queries_keep_their_answers_when_warm(both, counted_node, seed):
    drawn = drawn_plans.Queries(seed)
    with counting(counted_node) as counts:
        for _ in range(50):
            both.warm_up(drawn.statement())
    assert counts["kept_plan_queries"] > 0


def test_a_count_checks_the_entries_of_an_index_with_another_collation(both):
    both.execute("""
        CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = off);
        CREATE TABLE word (v text); CREATE INDEX ON word (v COLLATE any_case);
        INSERT INTO word VALUES ('a'), ('A'), ('b')""")
    both.warm_up("SELECT count(*) FROM word WHERE v = $1", "a")
    both.warm_up("SELECT v FROM word WHERE v IN ($1, 'B')", "a")


@pytest.mark.parametrize(
    "value",
    [
        "stddev(id::numeric)",
        "sum(id) OVER ()",
        "(WITH RECURSIVE r AS (SELECT id UNION SELECT 0 FROM r) SELECT count(*) FROM r)",
    ],
)
def test_work_without_a_budget_is_left_to_workers(both, counted_node, value):
    with counting(counted_node) as counts:
        for _ in range(RUNS):
            both.compare(f"SELECT {value} FROM author WHERE number = $1", 1)
    assert counts["worker_queries"] >= RUNS


@pytest.mark.slow
def test_a_block_outside_the_cache_is_left_to_a_worker(tmp_path):
    with cold_node(tmp_path) as cold, session(cold.node) as db:
        db.execute("CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE); INSERT INTO t VALUES (1, 2)")
        sql = "SELECT k FROM t WHERE v > 1"
        for _ in range(RUNS):
            db.execute(sql)
        cold.evict()
        with counting(cold.node) as counts:
            assert db.execute(sql).fetchall() == [(1,)]
        assert counts["worker_queries"] >= 1
