"""A cursor with FOR UPDATE locks rows as it fetches them. PostgreSQL runs the same tests."""

from collections.abc import Iterator

import psycopg
import pytest
from kit.sql.databases import Connection, fresh_database

from phantomdb.tools.processes import NodeProcess

TABLES = """
CREATE TABLE jobs (id int PRIMARY KEY, state text DEFAULT 'new');
INSERT INTO jobs SELECT generate_series(1, 8);
CREATE TABLE parts (job int, name varchar(5), PRIMARY KEY (job, name));
INSERT INTO parts VALUES (1, 'a'), (1, 'b'), (2, 'a'), (2, 'b');
"""
FREE = "SELECT id FROM jobs ORDER BY id FOR UPDATE SKIP LOCKED"


@pytest.fixture(params=["postgresql", "local", "distributed"])
def sessions(
    request: pytest.FixtureRequest, oracle: int, sharding_node: NodeProcess
) -> Iterator[tuple[Connection, Connection]]:
    """Give a session in a transaction, and one that commits each statement."""
    port = oracle if request.param == "postgresql" else sharding_node.pg.port
    with fresh_database(port) as database, database.connect() as other, database.begun() as own:
        other.execute(TABLES)
        if request.param == "distributed":
            other.execute("SELECT create_distributed_table('jobs', 'id', shard_count => 3)")
            other.execute("SELECT create_distributed_table('parts', 'job', shard_count => 3)")
        yield own, other


def ids(db, query):
    return [row[0] for row in db.execute(query)]


def test_only_fetched_rows_are_locked(sessions):
    own, other = sessions
    own.execute("DECLARE c CURSOR FOR SELECT id FROM jobs ORDER BY id DESC FOR UPDATE")
    assert ids(other, FREE) == [1, 2, 3, 4, 5, 6, 7, 8]
    assert ids(own, "FETCH 2 FROM c") == [8, 7]
    own.execute("MOVE 1 FROM c")
    assert ids(other, FREE) == [1, 2, 3, 4, 5]
    own.execute("CLOSE c")
    assert ids(other, FREE) == [1, 2, 3, 4, 5]


def test_rows_are_those_of_declare_checked_again(sessions):
    own, other = sessions
    with own.cursor(name="c") as cursor:
        cursor.execute("SELECT * FROM jobs WHERE state LIKE %s ORDER BY 1 FOR UPDATE", ["new%"])
        assert cursor.fetchone() == (1, "new")
        other.execute("UPDATE jobs SET state = 'done' WHERE id = 2")
        other.execute("UPDATE jobs SET state = 'newer' WHERE id = 3")
        other.execute("DELETE FROM jobs WHERE id = 4; INSERT INTO jobs VALUES (9)")
        assert cursor.fetchmany(2) == [(3, "newer"), (5, "new")]
        own.execute("UPDATE jobs SET state = 'done' WHERE id = 5")
        assert [row[0] for row in cursor] == [6, 7, 8]


def test_two_cursors_share_the_rows_by_skipping(sessions):
    own, other = sessions
    with other.transaction():
        for db in sessions:
            db.execute("DECLARE c CURSOR FOR " + FREE)
        fetched = [ids(db, "FETCH 3 FROM c") for db in (own, other, own, other)]
    assert fetched == [[1, 2, 3], [4, 5, 6], [7, 8], []]


def test_a_join_locks_the_rows_of_its_fetched_pairs(sessions):
    own, other = sessions
    join = "SELECT id, name FROM jobs JOIN parts p ON job = id ORDER BY id = 1, name, id"
    own.execute(f"DECLARE c CURSOR FOR {join} FOR UPDATE OF p FOR KEY SHARE OF jobs")
    assert own.execute("FETCH 3 FROM c").fetchall() == [(2, "a"), (2, "b"), (1, "a")]
    assert other.execute("SELECT * FROM parts FOR UPDATE SKIP LOCKED").fetchall() == [(1, "b")]
    assert own.execute("FETCH ALL FROM c").fetchall() == [(1, "b")]


def test_nowait_fails_at_the_fetch_that_meets_the_lock(sessions):
    own, other = sessions
    with other.transaction():
        other.execute("SELECT FROM jobs WHERE id = 3 FOR UPDATE")
        own.execute("DECLARE c CURSOR FOR SELECT id FROM jobs ORDER BY id FOR UPDATE NOWAIT")
        assert ids(own, "FETCH 2 FROM c") == [1, 2]
        with pytest.raises(psycopg.errors.LockNotAvailable):
            own.execute("FETCH 1 FROM c")
    own.rollback()


def test_cursors_take_turns_over_many_rows(sessions):
    own, other = sessions
    other.execute("INSERT INTO jobs SELECT generate_series(9, 3000)")
    own.execute("DECLARE plain CURSOR FOR SELECT id FROM jobs ORDER BY id")
    own.execute("DECLARE c CURSOR FOR SELECT id FROM jobs ORDER BY id FOR SHARE")
    for count in (1, 1500, 2000):
        assert ids(own, f"FETCH {count} FROM c") == ids(own, f"FETCH {count} FROM plain") != []


@pytest.mark.parametrize("limit", ["", "LIMIT 5"])
def test_the_table_of_an_open_cursor_cannot_be_changed(sessions, limit):
    own, _ = sessions
    own.execute(f"DECLARE c CURSOR FOR SELECT id FROM jobs ORDER BY id {limit} FOR UPDATE")
    assert ids(own, "FETCH 1 FROM c") == [1]
    for change in (
        "ALTER TABLE jobs ADD note text",
        "ALTER TABLE jobs ALTER id TYPE bigint",
        "ALTER TABLE jobs ADD CHECK (id > 0)",
        "CREATE INDEX ON jobs (state)",
        "TRUNCATE parts, jobs",
        "DROP TABLE jobs",
        "DROP SCHEMA public CASCADE",
    ):
        with pytest.raises(psycopg.errors.ObjectInUse, match=r'"jobs(_pkey)?"'), own.transaction():
            own.execute(change)
    own.execute("COMMENT ON TABLE jobs IS 'queue'; GRANT SELECT ON jobs TO PUBLIC")
    own.execute("ALTER TABLE parts ADD note text")
    assert ids(own, "FETCH 2 FROM c") == [2, 3]
    own.execute("CLOSE c; ALTER TABLE jobs ADD note text")


def test_an_open_cursor_does_not_keep_a_table_past_its_commit(sessions):
    own, _ = sessions
    own.execute("CREATE TEMP TABLE batch (id int PRIMARY KEY) ON COMMIT DROP")
    own.execute("INSERT INTO batch VALUES (1), (2)")
    own.execute("DECLARE c CURSOR FOR SELECT id FROM batch FOR UPDATE")
    own.commit()
    assert ids(own, "SELECT to_regclass('batch')") == [None]


def test_a_routine_locks_only_the_rows_that_it_fetches(sessions):
    own, other = sessions
    other.execute("""
        CREATE FUNCTION claim(wanted text) RETURNS int LANGUAGE plpgsql AS $$
        DECLARE
            free CURSOR FOR SELECT id FROM jobs WHERE state = wanted
                ORDER BY id FOR UPDATE SKIP LOCKED;
            job int;
        BEGIN
            OPEN free;
            wanted := 'other';
            FETCH free INTO job;
            UPDATE jobs SET state = 'done' WHERE CURRENT OF free;
            CLOSE free;
            RETURN job;
        END $$""")
    assert [ids(db, "SELECT claim('new')") for db in (own, other, own)] == [[1], [2], [3]]
    assert ids(other, FREE) == [2, 4, 5, 6, 7, 8]


def test_a_loop_that_exits_has_locked_only_its_first_batch(sessions):
    own, other = sessions
    other.execute("INSERT INTO jobs SELECT generate_series(9, 12)")
    own.execute(f"DO $$ DECLARE r record; BEGIN FOR r IN {FREE} LOOP EXIT; END LOOP; END $$")
    assert ids(other, FREE) == [11, 12]


def test_a_cursor_outlasts_other_changes_of_the_catalog(sessions):
    own, other = sessions
    other.execute("CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN 2 * $1")
    own.execute("DECLARE c CURSOR FOR SELECT twice(id) FROM jobs ORDER BY id FOR UPDATE")
    assert ids(own, "FETCH c") == [2]
    other.execute("CREATE TABLE unrelated ()")
    assert ids(own, "FETCH 2 FROM c") == [4, 6]


def test_the_tables_that_a_cursor_does_not_lock_keep_their_snapshot(sessions):
    own, other = sessions
    join = "SELECT state FROM jobs JOIN parts p ON job = id"
    own.execute(f"DECLARE c CURSOR FOR {join} FOR UPDATE OF p")
    other.execute("UPDATE jobs SET state = 'done'")
    assert ids(own, "FETCH 2 FROM c") == ["new", "new"]


@pytest.mark.parametrize("wait", ["", "SKIP LOCKED"])
def test_a_loop_keeps_the_rows_that_policies_and_settings_gave_it(sessions, wait):
    own, _ = sessions
    own.execute("""
        INSERT INTO jobs SELECT generate_series(9, 70); SET LOCAL app.open = 1;
        CREATE POLICY with_parts ON jobs USING (EXISTS (TABLE parts));
        GRANT ALL ON jobs, parts TO PUBLIC""")
    loop = f"""DO $$ DECLARE r record; n int := 0; BEGIN
        FOR r IN SELECT * FROM jobs {{}} FOR UPDATE {wait} LOOP n := n + 1; {{}}; END LOOP;
        ASSERT n = 70, n; END $$"""
    own.execute(loop.format("WHERE current_setting('app.open') = '1'", "SET LOCAL app.open = 0"))
    own.execute("ALTER TABLE jobs ENABLE ROW LEVEL SECURITY")
    own.execute("SET LOCAL SESSION AUTHORIZATION pg_read_all_data")
    own.execute(loop.format("", "DELETE FROM parts"))


@pytest.mark.parametrize("wait", ["", "SKIP LOCKED"])
def test_a_cursor_keeps_the_rights_of_the_routine_that_opened_it(sessions, wait):
    own, _ = sessions
    own.execute(f"""CREATE FUNCTION opened(c refcursor) RETURNS void SECURITY DEFINER
        LANGUAGE plpgsql AS $$
        BEGIN OPEN c FOR SELECT id FROM jobs ORDER BY id FOR UPDATE {wait}; END $$""")
    own.execute("SELECT opened('first')")
    for change in "ROLE", "SESSION AUTHORIZATION":
        own.execute(f"SET LOCAL {change} pg_read_all_data; SELECT opened('c')")
        assert ids(own, "FETCH 2 FROM c") == [1, 2]
        own.execute("CLOSE c")


RELATED = """
CREATE TABLE steps (job int PRIMARY KEY REFERENCES jobs ON UPDATE CASCADE);
CREATE TABLE days (day int PRIMARY KEY, note text) PARTITION BY RANGE (day);
CREATE TABLE early PARTITION OF days FOR VALUES FROM (0) TO (9);
CREATE TABLE late PARTITION OF days DEFAULT;
INSERT INTO steps VALUES (1); INSERT INTO days VALUES (1), (2), (3);
CREATE FUNCTION postpone() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM FROM jobs; NEW.day := NEW.day + 1; RETURN NEW; END';
CREATE TRIGGER postpone BEFORE UPDATE OF note ON days FOR EACH ROW EXECUTE FUNCTION postpone()
"""
KEY_CHANGES = [
    "UPDATE parts SET name = 'c' WHERE (job, name) = (2, 'a')",
    "UPDATE parts SET name = 'd' WHERE (job, name) = (2, 'b'); INSERT INTO parts VALUES (2, 'b')",
    "INSERT INTO parts VALUES (1, 'a') ON CONFLICT (job, name) DO UPDATE SET name = 'e'",
    "MERGE INTO parts USING (SELECT) s ON name = 'e' WHEN MATCHED THEN UPDATE SET name = 'f'",
    "UPDATE parts SET name = name || 'x'",
]


def expect_conflict(own, other, table, change):
    own.execute(f"DECLARE c CURSOR FOR TABLE {table} FOR UPDATE")
    other.execute(change)
    own.execute("FETCH c")
    with pytest.raises(psycopg.errors.SerializationFailure, match="primary keys"):
        own.execute("COMMIT")
    own.execute("BEGIN")


@pytest.mark.parametrize("sessions", ["local", "distributed"], indirect=True)
def test_a_cursor_that_may_have_missed_a_moved_row_cannot_commit(sessions):
    for change in KEY_CHANGES:
        expect_conflict(*sessions, "parts", change)


@pytest.mark.parametrize("sessions", ["local"], indirect=True)
def test_cascades_triggers_and_partitions_move_rows_too(sessions):
    own, other = sessions
    other.execute(RELATED)
    expect_conflict(own, other, "steps", "UPDATE jobs SET id = 10 WHERE id = 1")
    expect_conflict(own, other, "early", "UPDATE days SET day = 10 WHERE day = 1")
    expect_conflict(own, other, "days", "UPDATE early SET day = 5 WHERE day = 2")
    expect_conflict(own, other, "days", "UPDATE days SET note = 'later' WHERE day = 3")


def test_a_cursor_commits_if_only_its_own_transaction_has_moved_rows(sessions):
    own, other = sessions
    other.execute(KEY_CHANGES[0])
    own.execute("DECLARE c CURSOR FOR TABLE parts FOR UPDATE")
    other.execute("UPDATE parts SET name = 'a' WHERE (job, name) = (1, 'a')")
    other.execute(
        "INSERT INTO parts TABLE parts ON CONFLICT (job, name) DO UPDATE SET name = excluded.name"
    )
    other.execute("DELETE FROM parts WHERE name = 'c'; INSERT INTO parts VALUES (3, 'a')")
    assert len(ids(own, "FETCH ALL FROM c")) == 3
    own.execute(f"{KEY_CHANGES[-1]}; COMMIT")

    own.execute("BEGIN; DECLARE c CURSOR FOR TABLE parts FOR UPDATE; COMMIT")
    other.execute(f"SET lock_timeout = '10s'; {KEY_CHANGES[-1]}")
