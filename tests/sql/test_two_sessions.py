"""Cursors, kept plans and inheritance answer as in PostgreSQL while another session works."""

import select
import subprocess
from contextlib import ExitStack

import pytest
from kit.clients.frontend import SYNC, Answer, Frontend, bind, execute, parse, query
from kit.clients.pg_tools import dump, run
from kit.sql.databases import fresh_database

pytestmark = pytest.mark.slow

CALLS = """
CREATE TABLE t (k int PRIMARY KEY, v int);
INSERT INTO t SELECT k, k FROM generate_series(1, 6) k;
CREATE TABLE log (n int);
CREATE FUNCTION logged(n int) RETURNS int LANGUAGE sql AS 'INSERT INTO log VALUES (n) RETURNING n';
CREATE FUNCTION total(n int) RETURNS bigint STABLE LANGUAGE plpgsql
    AS 'BEGIN LOOP RETURN (SELECT sum(v) FROM t); END LOOP; END'
"""
FAMILY = """
CREATE TABLE parent (k int PRIMARY KEY, v int DEFAULT 1 CHECK (v > 0));
CREATE TABLE child (twice int GENERATED ALWAYS AS (v * 2) STORED) INHERITS (parent);
CREATE TABLE adopted (note text, v int CONSTRAINT parent_v_check CHECK (v > 0), k int NOT NULL);
ALTER TABLE adopted INHERIT parent;
INSERT INTO parent VALUES (1, 1);
INSERT INTO child VALUES (1, 10);
INSERT INTO adopted VALUES ('a', 20, 1)
"""


class Twins:
    """A session on each server. Both get the same messages, and must give the same answers."""

    def __init__(self, sessions: list[Frontend]) -> None:
        self.sessions = sessions

    def run(self, *statements: str, sqlstate: str = "") -> None:
        for sql in statements:
            self._compare([it.query(sql) for it in self.sessions], sqlstate)

    def send(self, *messages: bytes) -> None:
        for session in self.sessions:
            session.send(*messages, SYNC)
        self._compare([it.answer() for it in self.sessions], "")

    @staticmethod
    def _compare(answers: list[Answer], sqlstate: str) -> None:
        wanted, found = answers
        assert wanted.sqlstate == found.sqlstate == sqlstate
        assert (found.rows, found.tags) == (wanted.rows, wanted.tags)


@pytest.fixture
def databases(oracle, node):
    with fresh_database(oracle) as wanted, fresh_database(node.pg.port) as found:
        yield wanted, found


@pytest.fixture
def sessions(databases):
    with ExitStack() as stack:

        def connect(database):
            return stack.enter_context(Frontend.connect(database.port, database=database.name))

        yield [Twins([connect(it) for it in databases]) for _ in range(2)]


def test_a_cursor_keeps_its_snapshot_between_fetches(sessions):
    own, other = sessions
    own.run(CALLS, "BEGIN", "DECLARE c CURSOR FOR SELECT logged(v), total(k) FROM t ORDER BY k")
    other.run("UPDATE t SET v = v + 10")
    own.run("FETCH c", "SAVEPOINT s", "UPDATE t SET v = 0", "FETCH c", "ROLLBACK TO s")
    own.run("DELETE FROM t", "FETCH 2 c", "COMMIT", "SELECT * FROM log ORDER BY n")


def test_portals_make_calls_up_to_their_row_limits(sessions):
    own, other = sessions
    own.run(CALLS, "BEGIN")
    own.send(parse("SELECT logged(k), total(k) FROM t ORDER BY k"), bind(portal="a"))
    own.send(parse("SELECT logged(-v) FROM t ORDER BY k"), bind(portal="b"))
    own.send(execute("a", 2), execute("b", 1))
    other.run("UPDATE t SET v = 0")
    for portal, rows in [("a", 2), ("b", 5), ("b", 1), ("a", 0)]:
        own.send(execute(portal, rows))
        own.run("SELECT * FROM log ORDER BY n")


def test_a_kept_plan_follows_changes_of_partitions(sessions):
    own, other = sessions
    own.run(
        "CREATE TABLE p (k int, v int) PARTITION BY LIST (k)",
        "CREATE TABLE rest PARTITION OF p DEFAULT",
        "CREATE TABLE one (v int, k int)",
        "PREPARE put(int) AS INSERT INTO p VALUES ($1, 7) RETURNING tableoid::regclass",
        "PREPARE find(int) AS SELECT tableoid::regclass, * FROM p WHERE k = $1",
        "EXECUTE put(2)",
        "EXECUTE find(1)",
    )
    other.run("ALTER TABLE p ATTACH PARTITION one FOR VALUES IN (1)")
    own.run("EXECUTE put(1)", "EXECUTE find(1)")
    other.run("CREATE UNIQUE INDEX ON one (v)")
    own.run("EXECUTE put(1)", sqlstate="23505")
    other.run("ALTER TABLE p DETACH PARTITION one")
    own.run("EXECUTE put(1)", "EXECUTE find(1)")


def test_a_kept_plan_reads_and_locks_a_new_grandchild(sessions):
    own, other = sessions
    own.run(FAMILY, "PREPARE find(int) AS SELECT * FROM parent WHERE k = $1 ORDER BY v FOR UPDATE")
    own.run("EXECUTE find(1)")
    other.run("CREATE TABLE late () INHERITS (child)", "INSERT INTO late VALUES (1, 30), (2, 40)")
    own.run("BEGIN", "EXECUTE find(1)")
    other.run("SELECT * FROM parent FOR UPDATE SKIP LOCKED")
    other.run("SELECT * FROM late FOR UPDATE NOWAIT", sqlstate="55P03")


def test_a_parent_and_its_children_are_dumped_and_restored(databases, tmp_path):
    script = tmp_path / "dump.sql"
    dumps = []
    for database in databases:
        run(database, "-c", FAMILY, "-c", "ALTER TABLE parent ADD n serial")
        run(database, "-c", "UPDATE parent SET n = v")
        subprocess.run(["pg_dump", "-f", script, database.url], check=True, timeout=60)
        with fresh_database(database.port, "restored") as restored:
            run(restored, "-f", str(script))
            dumps.append((dump(database), dump(restored)))
    assert dumps[1] == dumps[0]


@pytest.mark.parametrize(
    ("level", "sql"),
    [
        ("REPEATABLE READ", "SELECT logged(1)"),
        ("READ COMMITTED", "SELECT logged(k), total(k) FROM generate_series(1, 3) k"),
    ],
)
def test_a_cursor_without_tables_takes_its_snapshot_when_declared(sessions, level, sql):
    own, other = sessions
    own.run(CALLS, f"BEGIN ISOLATION LEVEL {level}", f"DECLARE c CURSOR FOR {sql}")
    other.run("UPDATE t SET v = 0")
    own.run("FETCH ALL c", "SELECT sum(v) FROM t")


def test_a_cursor_survives_any_error_but_its_own(sessions):
    own, _ = sessions
    own.run(CALLS, "BEGIN", "DECLARE c CURSOR FOR SELECT 1 / (logged(k) - 3) FROM t ORDER BY k")
    own.run("FETCH c", "SAVEPOINT s")
    own.run("SELECT 1 / 0", sqlstate="22012")
    own.run("ROLLBACK TO s", "FETCH c")
    own.run("FETCH c", sqlstate="22012")
    own.run("ROLLBACK TO s")
    own.run("FETCH c", sqlstate="55000")


def test_a_new_column_reaches_a_grandchild_that_is_being_created(sessions):
    own, other = sessions
    own.run(FAMILY)
    own.run("BEGIN", "CREATE TABLE late () INHERITS (child)", "INSERT INTO late VALUES (1, 30)")
    for session in other.sessions:
        session.send(query("ALTER TABLE parent ADD n int DEFAULT 7"))
    answered, _, _ = select.select([it.socket for it in other.sessions], [], [], 0.5)
    assert not answered

    own.run("COMMIT")
    assert [it.answer().errors for it in other.sessions] == [[], []]
    other.run("SELECT * FROM late")


def test_a_commit_empties_only_the_temporary_parent(sessions):
    own, _ = sessions
    own.run(
        "CREATE TEMP TABLE parent (k int) ON COMMIT DELETE ROWS",
        "CREATE TEMP TABLE child () INHERITS (parent)",
        "INSERT INTO child VALUES (1)",
        "INSERT INTO parent VALUES (2)",
        "SELECT * FROM parent",
    )


def test_an_ended_sessions_advisory_lock_outlasts_its_temporary_tables(sessions):
    own, other = sessions
    own.run("SELECT pg_advisory_lock(1)", "CREATE TEMP TABLE leftover (k int)")
    for ending, waiting in zip(own.sessions, other.sessions, strict=True):
        count = "SELECT count(*) FROM pg_class WHERE relname = 'leftover'"
        waiting.send(query(f"SET lock_timeout = '4s'; SELECT pg_advisory_lock(1); {count}"))
        ending.query("SELECT pg_terminate_backend(pg_backend_pid())")
        assert waiting.answer().values()[-1] == ("0",)


@pytest.mark.parametrize("sql", ["UPDATE t SET v = 0", "DROP INDEX by_v", "DROP TABLE t"])
def test_the_locks_of_indexes_are_listed(sessions, sql):
    own, other = sessions
    own.run("CREATE TABLE t (k int PRIMARY KEY, v int)", "CREATE INDEX by_v ON t (v)")
    own.run("INSERT INTO t VALUES (1, 1)", "BEGIN", sql)
    other.run("""
        SELECT relname, mode, granted FROM pg_locks JOIN pg_class ON oid = relation
        WHERE relnamespace = 'public'::regnamespace ORDER BY 1, 2""")
