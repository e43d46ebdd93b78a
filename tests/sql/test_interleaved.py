"""What transactions of two sessions see of each other: the same on PostgreSQL 15 and PhantomDB.

A line of a script is a session, `a` or `b`, and its statement. One that may have to wait for the
other session is sent with `>` behind the session; the script goes on once it waits or is answered,
and `<` reads its answer.
"""

from contextlib import ExitStack

import pytest
from kit.clients.frontend import Answer, query
from kit.sql.sqlfile import compare
from kit.transactions import interleaving

SETUP = (
    "CREATE TABLE pair (k int PRIMARY KEY, v int NOT NULL)",
    "INSERT INTO pair VALUES (1, 10), (2, 20), (3, 30)",
)
DISTRIBUTED = (*SETUP, "SELECT create_distributed_table('pair', 'k', shard_count => 4)")
LAST = "SELECT * FROM pair ORDER BY k"

SCRIPTS = {
    "nobody sees what is not committed": """
        a BEGIN
        a UPDATE pair SET v = 11 WHERE k = 1
        a INSERT INTO pair VALUES (4, 40)
        b SELECT * FROM pair ORDER BY k
        b SELECT v FROM pair WHERE k = 1
        a COMMIT
        b SELECT * FROM pair ORDER BY k
    """,
    "an update waits for the row and counts on": """
        a BEGIN
        a UPDATE pair SET v = v + 1 WHERE k = 1
        b> UPDATE pair SET v = v * 2 WHERE k = 1 RETURNING v
        a COMMIT
        b<
    """,
    "an update waits for a row that stays as it was": """
        a BEGIN
        a UPDATE pair SET v = v + 1 WHERE k = 1
        b> UPDATE pair SET v = v * 2 WHERE k = 1 RETURNING v
        a ROLLBACK
        b<
    """,
    "who has waited looks again whether the row is meant": """
        a BEGIN
        a UPDATE pair SET v = 11 WHERE k = 1
        b BEGIN
        b> UPDATE pair SET v = 0 WHERE v = 10
        a COMMIT
        b<
        b SELECT * FROM pair ORDER BY k
        b COMMIT
    """,
    "who has waited for a row that is gone changes nothing": """
        a BEGIN
        a DELETE FROM pair WHERE k = 1
        b> UPDATE pair SET v = 0 WHERE k = 1
        a COMMIT
        b<
    """,
    "a key that another transaction inserts is waited for": """
        a BEGIN
        a INSERT INTO pair VALUES (5, 50)
        b> INSERT INTO pair VALUES (5, 55)
        a COMMIT
        b<
    """,
    "a key that another transaction gives up is free": """
        a BEGIN
        a INSERT INTO pair VALUES (5, 50)
        b> INSERT INTO pair VALUES (5, 55)
        a ROLLBACK
        b<
    """,
    "read committed sees what was committed before each statement": """
        a BEGIN
        a SELECT * FROM pair ORDER BY k
        b UPDATE pair SET v = 12 WHERE k = 1
        a SELECT * FROM pair ORDER BY k
        b DELETE FROM pair WHERE k = 2
        a SELECT sum(v) FROM pair
        a COMMIT
    """,
    "repeatable read sees one moment, and its own writes": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b UPDATE pair SET v = 12 WHERE k = 1
        b INSERT INTO pair VALUES (6, 60)
        a SELECT * FROM pair ORDER BY k
        a SELECT v FROM pair WHERE k = 1
        a UPDATE pair SET v = 22 WHERE k = 2
        a INSERT INTO pair VALUES (7, 70)
        a SELECT * FROM pair ORDER BY k
        a COMMIT
        a SELECT * FROM pair ORDER BY k
    """,
    "repeatable read writes over nothing that it has not seen": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b UPDATE pair SET v = 12 WHERE k = 1
        a UPDATE pair SET v = v + 1 WHERE k = 1
        a SELECT 1
        a COMMIT
    """,
    "nor with a scan": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b UPDATE pair SET v = 12 WHERE k = 1
        a UPDATE pair SET v = v + 1
        a ROLLBACK
    """,
    "nor where it has waited": """
        a BEGIN
        a UPDATE pair SET v = 11 WHERE k = 1
        b BEGIN ISOLATION LEVEL REPEATABLE READ
        b SELECT v FROM pair WHERE k = 1
        b> UPDATE pair SET v = v + 1 WHERE k = 1
        a COMMIT
        b<
        b ROLLBACK
    """,
    "a scan waits for each row": """
        a BEGIN
        a UPDATE pair SET v = v + 1 WHERE k = 3
        b> UPDATE pair SET v = v * 2
        a COMMIT
        b<
    """,
    "rows that are gone and come back": """
        a BEGIN
        a DELETE FROM pair
        a INSERT INTO pair VALUES (1, 1), (9, 9)
        b SELECT count(*) FROM pair
        a COMMIT
        b SELECT * FROM pair ORDER BY k
    """,
    "a row that is locked is waited for": """
        a BEGIN
        a SELECT * FROM pair WHERE k = 1 FOR UPDATE
        b> UPDATE pair SET v = v + 1 WHERE k = 1 RETURNING v
        a UPDATE pair SET v = 100 WHERE k = 1
        a COMMIT
        b<
    """,
    "who has waited for a lock sees the row as it is now": """
        a BEGIN
        a UPDATE pair SET v = 99 WHERE k = 1
        b> SELECT * FROM pair WHERE v < 50 ORDER BY k FOR UPDATE
        a COMMIT
        b<
    """,
    "some locks leave others alone": """
        a BEGIN
        a SELECT v FROM pair WHERE k = 1 FOR SHARE
        b BEGIN
        b SELECT v FROM pair WHERE k = 1 FOR SHARE
        b SELECT v FROM pair WHERE v < 15 FOR KEY SHARE NOWAIT
        b SELECT v FROM pair WHERE k = 1 FOR NO KEY UPDATE NOWAIT
        b ROLLBACK
        b SELECT k FROM pair WHERE v < 25 FOR UPDATE NOWAIT
        a COMMIT
    """,
    "a row whose key is shared can change and not go": """
        a BEGIN
        a SELECT v FROM pair WHERE k = 1 FOR KEY SHARE
        b UPDATE pair SET v = 11 WHERE k = 1
        b UPDATE pair SET v = v + 1
        b> DELETE FROM pair WHERE k = 1
        a COMMIT
        b<
    """,
    "what others have is passed over": """
        a BEGIN
        a SELECT k FROM pair ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED
        b BEGIN
        b SELECT k FROM pair ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED
        b SELECT k FROM pair ORDER BY k FOR SHARE SKIP LOCKED
        b SELECT k FROM pair WHERE k = 1 FOR UPDATE SKIP LOCKED
        a SELECT k FROM pair ORDER BY k FOR UPDATE SKIP LOCKED
        a COMMIT
        b COMMIT
    """,
    "a queue": """
        a BEGIN
        a DELETE FROM pair WHERE k = (SELECT k FROM pair ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED)
        b DELETE FROM pair WHERE k = (SELECT k FROM pair ORDER BY k LIMIT 1 FOR UPDATE SKIP LOCKED)
        a ROLLBACK
    """,
    "nobody waits longer than it may": """
        a BEGIN
        a UPDATE pair SET v = 11 WHERE k = 1
        b SET lock_timeout = 20
        b UPDATE pair SET v = 0 WHERE k = 1
        b SELECT v FROM pair WHERE v < 25 FOR UPDATE
        b RESET lock_timeout
        a COMMIT
    """,
    "a unique value that another transaction inserts is waited for": """
        a CREATE UNIQUE INDEX pair_v ON pair (v)
        a BEGIN
        a INSERT INTO pair VALUES (5, 50)
        b> INSERT INTO pair VALUES (6, 50)
        a COMMIT
        b<
    """,
    "a unique value that another transaction gives up is free": """
        a CREATE UNIQUE INDEX pair_v ON pair (v)
        a BEGIN
        a UPDATE pair SET v = 50 WHERE k = 1
        b> INSERT INTO pair SELECT 6, 50
        a ROLLBACK
        b<
    """,
    "a unique value that another transaction leaves is waited for": """
        a CREATE UNIQUE INDEX pair_v ON pair (v)
        a BEGIN
        a DELETE FROM pair WHERE k = 1
        b> INSERT INTO pair VALUES (6, 10)
        a COMMIT
        b<
    """,
    "an upsert finds by a unique value what came meanwhile": """
        a CREATE UNIQUE INDEX pair_v ON pair (v)
        a BEGIN
        a INSERT INTO pair VALUES (5, 50)
        b> INSERT INTO pair VALUES (6, 50) ON CONFLICT (v) DO UPDATE SET v = 51 RETURNING *
        a COMMIT
        b<
    """,
    "an index has what others write before it": """
        a BEGIN
        a INSERT INTO pair VALUES (5, 10)
        b> CREATE UNIQUE INDEX pair_v ON pair (v)
        a COMMIT
        b<
    """,
    "and holds of what they write after it": """
        a BEGIN
        a CREATE UNIQUE INDEX pair_v ON pair (v)
        b> INSERT INTO pair VALUES (5, 10)
        a COMMIT
        b<
        b SELECT k FROM pair WHERE v = 10
    """,
    "an index that is newer than a snapshot hides nothing from it": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT count(*) FROM pair
        b CREATE INDEX pair_v ON pair (v)
        a SELECT k FROM pair WHERE v = 20
        a COMMIT
        a SELECT k FROM pair WHERE v = 20
    """,
    "a child waits for its parent, and finds it gone": """
        a CREATE TABLE child (k int REFERENCES pair)
        a BEGIN
        a DELETE FROM pair WHERE k = 1
        b> INSERT INTO child VALUES (1)
        a COMMIT
        b<
        a DROP TABLE child
    """,
    "a parent waits for a child that comes, and stays": """
        a CREATE TABLE child (k int REFERENCES pair)
        a BEGIN
        a INSERT INTO child VALUES (1)
        b> DELETE FROM pair WHERE k = 1
        a COMMIT
        b<
        a DROP TABLE child
    """,
    "a parent takes a child with it that comes meanwhile": """
        a CREATE TABLE child (k int REFERENCES pair ON DELETE CASCADE)
        a BEGIN
        a INSERT INTO child VALUES (1)
        b> DELETE FROM pair WHERE k = 1
        a COMMIT
        b<
        a SELECT * FROM child
        a DROP TABLE child
    """,
    "a parent may change beside its children": """
        a CREATE TABLE child (k int REFERENCES pair)
        a BEGIN
        a INSERT INTO child VALUES (1)
        b UPDATE pair SET v = 11 WHERE k = 1
        b INSERT INTO child SELECT 1
        a COMMIT
        a DROP TABLE child
    """,
    "repeatable read sees no child that came later, and keeps its parent": """
        a CREATE TABLE child (k int REFERENCES pair)
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT count(*) FROM child
        b INSERT INTO child VALUES (1)
        a DELETE FROM pair WHERE k = 1
        a ROLLBACK
        a DROP TABLE child
    """,
    "repeatable read upserts no row that came later": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 1
        b INSERT INTO pair VALUES (5, 50)
        a INSERT INTO pair VALUES (5, 0) ON CONFLICT (k) DO UPDATE SET v = pair.v + 1
        a ROLLBACK
    """,
    "nor passes over it": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 1
        b INSERT INTO pair VALUES (5, 50)
        a INSERT INTO pair VALUES (5, 0) ON CONFLICT DO NOTHING
        a ROLLBACK
    """,
    "nor one that has changed, but its own": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a INSERT INTO pair VALUES (5, 50)
        a INSERT INTO pair VALUES (5, 0) ON CONFLICT (k) DO UPDATE SET v = pair.v + 1
        b UPDATE pair SET v = 12 WHERE k = 1
        a INSERT INTO pair VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET v = pair.v + 1
        a ROLLBACK
    """,
    "repeatable read locks nothing that has changed": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b UPDATE pair SET v = 12 WHERE k = 1
        a SELECT v FROM pair WHERE k = 2 FOR UPDATE
        a SELECT v FROM pair WHERE k = 1 FOR UPDATE
        a ROLLBACK
    """,
    "repeatable read takes a key that was given up meanwhile": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b DELETE FROM pair WHERE k IN (1, 2)
        a UPDATE pair SET k = 1 WHERE k = 3
        a INSERT INTO pair SELECT 2, 22
        a COMMIT
    """,
    "and a unique value": """
        a CREATE UNIQUE INDEX pair_v ON pair (v)
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b DELETE FROM pair WHERE k IN (1, 2)
        a UPDATE pair SET v = 10 WHERE k = 3
        a INSERT INTO pair SELECT 4, 20
        a COMMIT
    """,
    "repeatable read removes a parent whose child has gone": """
        a CREATE TABLE child (k int REFERENCES pair)
        a INSERT INTO child VALUES (1)
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT count(*) FROM child
        b DELETE FROM child
        a DELETE FROM pair WHERE k = 1
        a COMMIT
        a DROP TABLE child
    """,
    "repeatable read changes nothing in an upsert that it has not seen": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b UPDATE pair SET v = 12 WHERE k = 1
        a INSERT INTO pair VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET v = pair.v + 1
        a ROLLBACK
    """,
    "nor rests on it": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT v FROM pair WHERE k = 3
        b INSERT INTO pair VALUES (4, 40)
        a SAVEPOINT s
        a INSERT INTO pair VALUES (4, 41) ON CONFLICT DO NOTHING
        a ROLLBACK TO s
        a INSERT INTO pair SELECT 4, 41 ON CONFLICT DO NOTHING
        a ROLLBACK
    """,
    "a new row does not wait for who has locked what is in its way": """
        a CREATE TABLE child (k int REFERENCES pair)
        a BEGIN
        a INSERT INTO child VALUES (1)
        a SELECT v FROM pair WHERE k = 2 FOR UPDATE
        b INSERT INTO pair VALUES (1, 0), (4, 40) ON CONFLICT DO NOTHING
        b INSERT INTO pair VALUES (1, 11) ON CONFLICT (k) DO UPDATE SET v = excluded.v
        b INSERT INTO pair VALUES (1, 0)
        a COMMIT
        a DROP TABLE child
    """,
    "a savepoint gives back the rows that were locked for what it takes back": """
        a BEGIN
        a UPDATE pair SET v = 31 WHERE k = 3
        a SAVEPOINT s
        a UPDATE pair SET v = v + 1
        a INSERT INTO pair VALUES (4, 40)
        a ROLLBACK TO s
        b UPDATE pair SET v = 11 WHERE k = 1
        b INSERT INTO pair VALUES (4, 44)
        b SELECT k FROM pair ORDER BY k FOR UPDATE SKIP LOCKED
        a COMMIT
    """,
    "a savepoint gives back locks of all kinds, and keeps those from before it": """
        a BEGIN
        a SELECT k FROM pair WHERE k = 1 FOR SHARE
        a SAVEPOINT s
        a SELECT k FROM pair FOR UPDATE
        a INSERT INTO pair SELECT n, 0 FROM generate_series(4, 60000) n
        a CREATE INDEX ON pair (v)
        a ROLLBACK TO s
        b SET lock_timeout = '10s'
        b INSERT INTO pair VALUES (4, 44)
        b SELECT k FROM pair ORDER BY k FOR SHARE SKIP LOCKED
        b SELECT k FROM pair ORDER BY k FOR UPDATE SKIP LOCKED
        a COMMIT
    """,
    "ON CONFLICT keeps no more of a row than it has changed": """
        a BEGIN
        a INSERT INTO pair VALUES (1, 0) ON CONFLICT (k) DO UPDATE SET v = 11
        a INSERT INTO pair VALUES (1, 0), (2, 0), (4, 0) ON CONFLICT DO NOTHING
        b SELECT k FROM pair ORDER BY k FOR KEY SHARE SKIP LOCKED
        b SELECT k FROM pair ORDER BY k FOR UPDATE SKIP LOCKED
        a COMMIT
    """,
    "the rows that OFFSET passes over are locked": """
        a BEGIN
        a SELECT k FROM pair ORDER BY k OFFSET 2 LIMIT 0 FOR UPDATE
        b SELECT k FROM pair ORDER BY k FOR UPDATE SKIP LOCKED
        a SELECT k FROM pair ORDER BY k OFFSET 1 LIMIT 1 FOR UPDATE
        b SELECT k FROM pair ORDER BY k FOR UPDATE SKIP LOCKED
        a SELECT k FROM pair OFFSET 5 FOR UPDATE
        b SELECT k FROM pair ORDER BY k FOR UPDATE SKIP LOCKED
        a COMMIT
    """,
    "who deletes parents under a snapshot finds them there": """
        a CREATE TABLE child (k int REFERENCES pair)
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT count(*) FROM pair
        b UPDATE pair SET v = 20 WHERE k = 1
        a DELETE FROM pair WHERE k = (SELECT v / 10 + 1 FROM pair WHERE k = 1) RETURNING k
        a COMMIT
    """,
    "a row that has come since a snapshot is not there for its writes": """
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT count(*) FROM pair
        b INSERT INTO pair VALUES (4, 40)
        a UPDATE pair SET v = 0 WHERE k IN (3, 4)
        a DELETE FROM pair WHERE k = 4
        a COMMIT
    """,
    "a unique value is a key to who locks its row": """
        a ALTER TABLE pair ADD UNIQUE (v)
        a BEGIN
        a UPDATE pair SET v = greatest(v, 15)
        b SELECT k FROM pair ORDER BY k FOR KEY SHARE SKIP LOCKED
        a COMMIT
    """,
    "a child that is newer than a snapshot does not go with its parent": """
        a CREATE TABLE child (k int REFERENCES pair ON DELETE CASCADE, u int UNIQUE)
        a BEGIN ISOLATION LEVEL REPEATABLE READ
        a SELECT count(*) FROM pair
        b INSERT INTO child VALUES (1, 1)
        a DELETE FROM pair WHERE k = 1
        a COMMIT
    """,
    "who has waited for a row that is gone leaves its key to others": """
        a BEGIN
        a DELETE FROM pair WHERE k = 1
        b BEGIN
        b> UPDATE pair SET v = 0 WHERE v = 10
        a COMMIT
        b<
        a SET lock_timeout = 1
        a INSERT INTO pair VALUES (1, 11)
        a RESET lock_timeout
        b COMMIT
    """,
    "who has waited for TRUNCATE locks no row": """
        a BEGIN
        a TRUNCATE pair
        b> SELECT k FROM pair FOR UPDATE
        a COMMIT
        b<
    """,
    "who has waited for TRUNCATE finds its key free": """
        a BEGIN
        a TRUNCATE pair
        b> INSERT INTO pair VALUES (1, 11)
        a COMMIT
        b<
    """,
    "who has waited for TRUNCATE finds the rows that came after it": """
        a BEGIN
        a TRUNCATE pair
        a INSERT INTO pair VALUES (4, 40)
        b> UPDATE pair SET v = 41 WHERE k = 4
        a COMMIT
        b<
    """,
    "who has waited for ALTER TABLE breaks no rule that has gone": """
        a BEGIN
        a ALTER TABLE pair ALTER v DROP NOT NULL
        b> UPDATE pair SET v = NULL WHERE k = 1
        a COMMIT
        b<
    """,
}


class Sessions:
    """Two sessions of a server."""

    def __init__(self, port: int, stack: ExitStack, schema: tuple[str, ...] = SETUP) -> None:
        self._watched = interleaving.Sessions(port, "simple", stack)
        self._by_name = self._watched.by_name
        for sql in schema:
            assert not self._by_name["a"].query(sql).errors
        stack.callback(self._by_name["a"].query, "DROP TABLE IF EXISTS child, pair")

    def run(self, line: str) -> Answer:
        """Run one line of a script. A statement that is only sent has no answer yet."""
        how, _, sql = line.partition(" ")
        session = self._by_name[how[0]]
        if how.endswith(">"):
            session.send(query(sql))
            self._watched.has_answered(how[0])
            return Answer()
        return session.answer() if how.endswith("<") else session.query(sql)


@pytest.fixture
def port(request: pytest.FixtureRequest, schema: tuple[str, ...]) -> int:
    """Give the listener of a node."""
    return request.getfixturevalue("node" if schema is SETUP else "sharding_node").pg.port


@pytest.fixture(params=[SETUP, DISTRIBUTED], ids=["local", "distributed"])
def schema(request: pytest.FixtureRequest) -> tuple[str, ...]:
    """Give the statements that make the table in PhantomDB."""
    return request.param


@pytest.mark.parametrize("script", SCRIPTS.values(), ids=SCRIPTS.keys())
def test_two_interleaved_sessions_match_postgresql(oracle, port, schema, script):
    with ExitStack() as stack:
        wanted, found = Sessions(oracle, stack), Sessions(port, stack, schema)
        lines = [line.strip() for line in script.strip().splitlines()]
        for line in [*lines, f"a {LAST}"]:
            theirs, ours = wanted.run(line), found.run(line)
            differs = compare(theirs, ours, line)
            assert not differs, "\n".join([line, *differs])


@pytest.mark.parametrize(
    ("level", "ends"), [("REPEATABLE READ", ["", ""]), ("SERIALIZABLE", ["", "40001"])]
)
def test_only_serializable_keeps_write_skew_out(port, schema, level, ends):
    with ExitStack() as stack:
        sessions = Sessions(port, stack, schema)
        for session in "ab":
            sessions.run(f"{session} BEGIN ISOLATION LEVEL {level}")
            assert sessions.run(f"{session} SELECT sum(v) FROM pair").values() == [("60",)]
        for session, key in ("a", 1), ("b", 2):
            update = f"{session} UPDATE pair SET v = 0 WHERE k = {key}"
            assert sessions.run(update).tags == ["UPDATE 1"]
        assert [sessions.run(f"{session} COMMIT").sqlstate for session in "ab"] == ends


def test_a_deadlock_fails_one_of_its_two_transactions(port, schema):
    with ExitStack() as stack:
        sessions = Sessions(port, stack, schema)
        for session, key in ("a", 1), ("b", 2):
            sessions.run(f"{session} BEGIN")
            sessions.run(f"{session} UPDATE pair SET v = 0 WHERE k = {key}")
        sessions.run("a> UPDATE pair SET v = 1 WHERE k = 2")
        sessions.run("b> UPDATE pair SET v = 1 WHERE k = 1")
        assert sorted(sessions.run(f"{session}<").sqlstate for session in "ab") == ["", "40P01"]
        for session in "ab":
            sessions.run(f"{session} ROLLBACK")
