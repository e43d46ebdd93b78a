"""LOCK TABLE, and the locks that ALTER SEQUENCE holds."""

from collections.abc import Iterator
from itertools import product

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of
from kit.transactions.waiting import Connection, Result, blocked, connections, result

from phantomdb.tools.processes import Cluster

MODES = [
    "ACCESS SHARE",
    "ROW SHARE",
    "ROW EXCLUSIVE",
    "SHARE UPDATE EXCLUSIVE",
    "SHARE",
    "SHARE ROW EXCLUSIVE",
    "EXCLUSIVE",
    "ACCESS EXCLUSIVE",
]
Three = list[Connection]


@pytest.fixture
def three(shared_cluster: Cluster) -> Iterator[Three]:
    """Give a connection to a follower, one to the leader, and one to watch them."""
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    with connections(follower, leader, leader) as opened:
        opened[0].execute("CREATE TABLE t (k int PRIMARY KEY, v int); CREATE SEQUENCE s")
        opened[0].execute("INSERT INTO t VALUES (1, 10)")
        yield opened


def conflicts(a: Connection, b: Connection) -> dict[tuple[str, str], Result]:
    found = {}
    for held, wanted in product(MODES, MODES):
        a.execute(f"BEGIN; LOCK t IN {held} MODE")
        b.execute("BEGIN")
        found[held, wanted] = result(b, f"LOCK t IN {wanted} MODE NOWAIT")
        b.execute("ROLLBACK")
        a.execute("COMMIT")
    return found


def test_modes_conflict_as_in_postgresql_except_that_share_excludes_itself(
    three: Three, oracle: int
) -> None:
    dsn = f"host=127.0.0.1 port={oracle} user=postgres"
    with psycopg.connect(dsn, autocommit=True) as a, psycopg.connect(dsn, autocommit=True) as b:
        a.execute("CREATE SCHEMA locked; CREATE TABLE locked.t ()")
        for db in a, b:
            db.execute("SET search_path = locked")
        wanted = conflicts(a, b)
        a.execute("DROP SCHEMA locked CASCADE")
    assert conflicts(*three[:2]) == wanted | {("SHARE", "SHARE"): "55P03"}


@pytest.mark.parametrize("mode", MODES)
def test_every_mode_holds_off_schema_changes_and_the_strong_ones_writes(
    three: Three, mode: str
) -> None:
    a, b, _ = three
    a.execute(f"BEGIN READ ONLY; LOCK t IN {mode} MODE")
    b.execute("SET lock_timeout = 20")
    for change in "TRUNCATE t", "ALTER TABLE t ALTER v TYPE bigint", "DROP TABLE t":
        assert result(b, change) == "55P03", change
    for write in "INSERT INTO t VALUES (2, 20)", "UPDATE t SET v = 0 WHERE v < 0":
        assert (result(b, write) == "55P03") == (mode in MODES[4:]), write
    assert result(b, "SELECT v FROM t WHERE k = 1") == [(10,)]
    assert result(a, "COMMIT") == "COMMIT"
    assert result(b, "TRUNCATE t") == "TRUNCATE TABLE"


def test_a_lock_takes_no_snapshot_and_its_holder_sees_what_it_waited_for(three: Three) -> None:
    a, b, observer = three
    b.execute("BEGIN; ALTER TABLE t ALTER v TYPE bigint")
    a.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    lock = blocked(a, "LOCK t IN ACCESS SHARE MODE", observer=observer)
    b.execute("COMMIT")
    assert lock() == "LOCK TABLE"
    b.execute("INSERT INTO t VALUES (2, 20)")
    assert result(a, "SELECT sum(v) FROM t") == [(30,)]
    a.execute("INSERT INTO t VALUES (3, 30)")
    assert result(a, "COMMIT") == "COMMIT"


def test_a_writer_that_waited_for_a_lock_sees_the_rows_of_its_holder(three: Three) -> None:
    a, b, observer = three
    a.execute("BEGIN; LOCK t IN EXCLUSIVE MODE")
    update = blocked(b, "UPDATE t SET v = 0", observer=observer)
    a.execute("INSERT INTO t VALUES (2, 20); COMMIT")
    assert update() == "UPDATE 2"


def test_a_lock_follows_the_name_of_a_table_that_was_replaced(three: Three) -> None:
    a, b, observer = three
    b.execute("BEGIN; DROP TABLE t; CREATE TABLE t (n int)")
    a.execute("BEGIN")
    lock = blocked(a, "LOCK t", observer=observer)
    b.execute("COMMIT")
    assert lock() == "LOCK TABLE"
    assert result(b, "BEGIN; LOCK t NOWAIT") == "55P03"


def test_a_lock_ends_with_its_savepoint_and_needs_a_block(three: Three) -> None:
    a, b, _ = three
    assert result(a, "LOCK t") == "25P01"
    a.execute("LOCK t; SELECT 1")
    a.execute("BEGIN; SAVEPOINT p; LOCK t; ROLLBACK TO p")
    assert result(b, "TRUNCATE t") == "TRUNCATE TABLE"


def test_select_allows_the_weakest_lock_only(three: Three) -> None:
    a = three[0]
    a.execute("BEGIN; CREATE ROLE lock_reader")
    [(schema,)] = a.execute("SELECT current_schema").fetchall()
    a.execute(f"GRANT USAGE ON SCHEMA {schema} TO lock_reader; GRANT SELECT ON t TO lock_reader")
    a.execute("SET ROLE lock_reader")
    assert result(a, "LOCK t IN ACCESS SHARE MODE") == "LOCK TABLE"
    assert result(a, "LOCK t IN SHARE MODE") == "42501"


@pytest.mark.parametrize(("end", "drawn"), [("COMMIT", [3, 4]), ("ROLLBACK", [2, 3])])
@pytest.mark.parametrize(
    "draw", ["SELECT nextval('s')", "UPDATE t SET v = nextval('s') WHERE v > 0 RETURNING v"]
)
def test_nextval_waits_for_an_open_restart(
    three: Three, end: str, drawn: list[int], draw: str
) -> None:
    a, b, observer = three
    b.execute("SELECT nextval('s')")
    a.execute("BEGIN; ALTER SEQUENCE s RESTART WITH 2")
    first = blocked(b, draw, observer=observer)
    assert result(a, "SELECT nextval('s')") == [(2,)]
    a.execute(end)
    assert [first(), result(b, draw)] == [[(value,)] for value in drawn]


def test_nextval_that_waits_can_time_out_and_deadlock(three: Three) -> None:
    a, b, observer = three
    a.execute("BEGIN; ALTER SEQUENCE s RESTART")
    assert result(b, "SET lock_timeout = 20; SELECT nextval('s')") == "55P03"
    b.execute("BEGIN; SELECT * FROM t FOR UPDATE")
    update = blocked(a, "UPDATE t SET v = 0 WHERE k = 1", observer=observer)
    assert result(b, "SELECT nextval('s')") == "40P01"
    b.execute("ROLLBACK")
    assert update() == "UPDATE 1"


def test_nextval_that_waited_for_a_drop_finds_no_sequence(three: Three) -> None:
    a, b, observer = three
    b.execute("SELECT nextval('s')")
    a.execute("BEGIN; DROP SEQUENCE s")
    draw = blocked(b, "SELECT nextval('s')", observer=observer)
    a.execute("COMMIT")
    assert draw() == "42P01"


def test_reindexing_a_schema_fails_no_writer_of_two_tables(three: Three) -> None:
    a, b, observer = three
    a.execute("CREATE INDEX ON t (v); CREATE TABLE u (v int UNIQUE)")
    [(schema,)] = a.execute("SELECT current_schema")
    a.execute("BEGIN; INSERT INTO u VALUES (1)")
    finish = blocked(b, f"REINDEX SCHEMA {schema}", observer=observer)
    a.execute("INSERT INTO t VALUES (2, 20); COMMIT")
    assert finish() == "REINDEX"
    assert result(b, "SELECT k FROM t WHERE v = 20") == [(2,)]
    assert result(b, "INSERT INTO u VALUES (1)") == "23505"
    assert result(b, f"BEGIN; REINDEX SCHEMA CONCURRENTLY {schema}") == "25001"
    a.execute(f"SET phantom.idempotency_key = 'reindex {schema}'")
    assert [result(a, f"REINDEX SCHEMA {schema}") for _ in range(2)] == ["REINDEX", "PH010"]
    a.execute("RESET phantom.idempotency_key")


@pytest.mark.parametrize(("first", "second"), [("t", "child"), ("child", "t")])
def test_a_new_foreign_key_gives_way_to_a_transaction_that_needs_both_tables(three, first, second):
    a, b, observer = three
    a.execute("CREATE TABLE child (k int); INSERT INTO child VALUES (1)")
    a.execute(f"BEGIN; SELECT FROM {first} FOR UPDATE")
    change = blocked(b, "ALTER TABLE child ADD FOREIGN KEY (k) REFERENCES t", observer=observer)
    assert result(a, f"SELECT k FROM {second} FOR UPDATE") == [(1,)]
    a.execute("INSERT INTO child VALUES (2); COMMIT")
    assert change() == "23503"


def warnings_of(db):
    found = []
    db.add_notice_handler(lambda notice: found.append(notice.message_primary))
    return found


@pytest.mark.parametrize(
    ("verb", "text"),
    [
        ("vacuum", "VACUUM (ANALYZE, SKIP_LOCKED) t, other"),
        ("analyze", "ANALYZE (SKIP_LOCKED) t, other"),
        ("analyze", "BEGIN; ANALYZE (SKIP_LOCKED) t, other; COMMIT"),
        ("analyze", "DO $$BEGIN ANALYZE (SKIP_LOCKED) t, other; END$$"),
    ],
)
def test_skip_locked_passes_over_a_locked_table(three, verb, text):
    a, b, observer = three
    a.execute("CREATE MATERIALIZED VIEW other AS SELECT 1 AS k")
    b.execute("BEGIN; LOCK t IN SHARE MODE")
    warnings = warnings_of(a)
    a.execute("SET lock_timeout = '20s'")
    a.execute(text)
    assert warnings == [f'skipping {verb} of "t" --- lock not available']
    analyzed = "SELECT tablename FROM pg_stats WHERE schemaname = current_schema"
    assert result(a, analyzed) == [("other",)]
    b.execute("COMMIT")
    assert result(observer, "DROP MATERIALIZED VIEW other") == "DROP MATERIALIZED VIEW"


def test_analyze_warns_of_a_table_that_was_dropped_meanwhile(three):
    _, a, b = three
    a.execute("CREATE TABLE other (k int)")
    b.execute("BEGIN; LOCK t IN SHARE MODE")
    warnings = warnings_of(a)
    analysis = blocked(a, "ANALYZE t, other", observer=b)
    b.execute("DROP TABLE other; COMMIT")
    assert analysis() == "ANALYZE"
    assert warnings == ['skipping analyze of "other" --- relation no longer exists']


def test_a_waiting_drop_lets_the_holder_of_its_table_reserve_sequence_values(shared_node):
    with connections(shared_node, shared_node) as (holder, dropper):
        holder.execute("CREATE TABLE a (k int); CREATE TABLE b (k serial)")
        holder.execute("BEGIN; SET LOCAL statement_timeout = '10s'; INSERT INTO a VALUES (1)")
        dropped = blocked(dropper, "DROP TABLE a, b", observer=holder)
        inserted = result(holder, "INSERT INTO b DEFAULT VALUES RETURNING k")
        holder.execute("COMMIT")
        assert (inserted, dropped()) == ([(1,)], "DROP TABLE")
