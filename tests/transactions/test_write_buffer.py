"""A transaction outgrows its write buffer under savepoints, after schema changes and in calls."""

import pytest
from kit.cluster.gauges import series
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import connections, result

#: The buffer of 2 MiB holds about 70 of these rows.
SCHEMA = """
CREATE TABLE page (id int PRIMARY KEY, n int UNIQUE, body text);
CREATE FUNCTION fill(first int, last int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
    FOR k IN first..last LOOP INSERT INTO page VALUES (k, k, repeat('x', 30000)); END LOOP;
    RETURN first;
END $$;
"""


@pytest.fixture(params=LAYOUTS)
def db(request):
    """Give a session whose open transaction has buffered the pages 1 to 40."""
    layout = layout_of(request)
    with layout.sessions(1) as (session,):
        session.execute(SCHEMA)
        layout.distribute(session, "page")
        session.execute("BEGIN; SELECT fill(1, 40)")
        yield session


def commit_and_check(db, keys):
    """Check the table and its index, before and after the commit."""
    rows = [(key, key, 30000) for key in keys]
    select = "SELECT id, n, length(body) FROM page"
    for command in ("SELECT", "COMMIT"):
        db.execute(command)
        assert result(db, f"{select} ORDER BY id") == rows
        assert result(db, f"{select} WHERE n BETWEEN -1000 AND 1000 ORDER BY n") == rows


def test_a_released_savepoint_keeps_its_flushed_rows(db):
    db.execute("SAVEPOINT large; DELETE FROM page WHERE id = 1")
    db.execute("SELECT fill(41, 120); RELEASE large")
    commit_and_check(db, range(2, 121))


def test_a_rollback_restores_the_rows_from_before_its_savepoint(db):
    db.execute("SAVEPOINT large; UPDATE page SET n = -n WHERE id < 4")
    db.execute("SAVEPOINT nested; SELECT fill(41, 120); RELEASE nested")
    db.execute("DELETE FROM page WHERE id = 9; ROLLBACK TO large; SELECT fill(41, 42)")
    commit_and_check(db, range(1, 43))


def test_rows_are_flushed_after_a_schema_change(db):
    db.execute("ALTER TABLE page ADD extra int DEFAULT 7; SELECT fill(41, 120)")
    commit_and_check(db, range(1, 121))
    assert result(db, "SELECT DISTINCT extra FROM page") == [(7,)]


@pytest.mark.slow
def test_a_rollback_restores_the_rows_of_a_truncated_table(db):
    db.execute("SAVEPOINT large; TRUNCATE page; SELECT fill(1, 120); ROLLBACK TO large")
    commit_and_check(db, range(1, 41))


@pytest.mark.slow
def test_a_call_flushes_the_rows_that_its_statement_has_yet_to_change(db):
    delete = "DELETE FROM page WHERE fill(38 + 3 * id, 40 + 3 * id) > 0"
    assert result(db, delete) == "DELETE 40"
    commit_and_check(db, range(41, 161))


def log_entries(node):
    return sum(series(node, "phantomdb_group_commit").values())


@pytest.mark.parametrize(
    ("opening", "handler"),
    [
        pytest.param("SAVEPOINT large", "", id="savepoint"),
        pytest.param("ALTER TABLE page ADD extra int", "", id="schema change"),
        pytest.param("SELECT", "EXCEPTION WHEN unique_violation THEN NULL;", id="handlers"),
    ],
)
def test_rows_beyond_a_full_buffer_share_log_entries(quiet_node, opening, handler):
    rows = 300
    loop = f"FOR k IN 1..{rows} LOOP BEGIN PERFORM fill(k, k); {handler} END; END LOOP"
    with connections(quiet_node) as (session,):
        session.execute(SCHEMA)
        session.execute(f"BEGIN; {opening}")
        before = log_entries(quiet_node)
        session.execute(f"DO $$ BEGIN {loop}; END $$; COMMIT")
        assert log_entries(quiet_node) - before <= rows // 6
        assert result(session, "SELECT count(*) FROM page") == [(rows,)]


@pytest.mark.parametrize("timing", ["BEFORE", "AFTER"])
def test_a_triggers_rows_beyond_a_full_buffer_share_log_entries(quiet_node, timing):
    rows = 300
    with connections(quiet_node) as (session,):
        session.execute(f"""{SCHEMA}
            CREATE TABLE source (id int PRIMARY KEY);
            CREATE FUNCTION add_page() RETURNS trigger LANGUAGE plpgsql AS $$
                BEGIN PERFORM fill(NEW.id, NEW.id); RETURN NEW; END $$;
            CREATE TRIGGER adds {timing} INSERT ON source
                FOR EACH ROW EXECUTE FUNCTION add_page()""")
        before = log_entries(quiet_node)
        session.execute(f"INSERT INTO source SELECT generate_series(1, {rows})")
        assert log_entries(quiet_node) - before <= rows // 6
        assert result(session, "SELECT count(*) FROM page JOIN source USING (id)") == [(rows,)]


def test_rows_that_pause_beyond_a_full_buffer_share_log_entries(quiet_node):
    rows = 300
    with connections(quiet_node) as (session,):
        session.execute(f"""{SCHEMA}
            CREATE FUNCTION read_page() RETURNS trigger LANGUAGE plpgsql AS $$
                BEGIN PERFORM FROM page WHERE id = 0; RETURN NEW; END $$;
            CREATE TRIGGER reads BEFORE INSERT ON page FOR EACH ROW EXECUTE FUNCTION read_page()""")
        before = log_entries(quiet_node)
        session.execute(
            f"INSERT INTO page SELECT k, k, repeat('x', 30000) FROM generate_series(1, {rows}) k"
        )
        assert log_entries(quiet_node) - before <= rows // 6
