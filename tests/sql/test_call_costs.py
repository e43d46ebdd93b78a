"""Statements under policies, triggers and partitions make few calls and read few keys.

Each routine raises a notice, so that the client can count its calls.
"""

import re
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
from kit.cluster.gauges import metric
from kit.harness.marks import slow_except
from kit.sql.databases import Database, fresh_database
from kit.sql.loading import copy_in
from kit.transactions.waiting import result
from psycopg import errors

ROLE = "counted_reader"
SCHEMA = f"""
CREATE TABLE doc (id int PRIMARY KEY, team int, n int);
CREATE TABLE member (team int PRIMARY KEY);
CREATE TABLE audit (id int, n int);
INSERT INTO member VALUES (0), (2), (4), (6), (8);
ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
GRANT SELECT ON doc, member TO {ROLE};
CREATE FUNCTION may_read(doc int) RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
    RAISE NOTICE 'call'; RETURN EXISTS (SELECT FROM member WHERE team = doc % 10); END $$;
CREATE FUNCTION my_teams() RETURNS SETOF int STABLE LANGUAGE plpgsql AS $$ BEGIN
    RAISE NOTICE 'call'; RETURN QUERY SELECT team FROM member; END $$;
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    RAISE NOTICE 'call'; INSERT INTO audit VALUES (NEW.id, NEW.n); RETURN NEW; END $$;
CREATE FUNCTION validate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    RAISE NOTICE 'call'; IF NEW.n < 0 THEN RAISE 'negative: %', NEW.n; END IF; RETURN NEW; END $$;
"""
#: For the catalog, and for the node's own reads.
KEYS_SPARE = 100
REQUESTS_SPARE = 10
#: The interval of garbage collection, rounded up.
COLLECTION_S = 8
PAGE_ROWS = 20
SWITCHES = re.compile(r"^voluntary_ctxt_switches:\s*(\d+)", re.MULTILINE)

pytestmark = pytest.mark.timeout(600)


@pytest.fixture(params=slow_except([1000, 20_000], {1000}))
def rows(request):
    return request.param


@pytest.fixture(scope="module")
def port(counted_node):
    with Database(counted_node.pg.port, "postgres").connect() as admin:
        admin.execute(f"CREATE ROLE {ROLE}")
    return counted_node.pg.port


@pytest.fixture
def db(port, rows):
    with fresh_database(port) as database, database.connect() as session:
        session.execute(SCHEMA)
        session.execute(f"INSERT INTO doc SELECT k, k % 10, 0 FROM generate_series(1, {rows}) k")
        yield session


@pytest.fixture
def at_most(counted_node, db):
    """Give a context manager that bounds the calls and the keys read in its block."""

    @contextmanager
    def bounded(*, calls, keys):
        notices = []
        db.add_notice_handler(notices.append)
        before = metric(counted_node, "phantomdb_keys_read_total")
        yield
        keys_read = metric(counted_node, "phantomdb_keys_read_total") - before
        assert len(notices) <= calls
        assert keys_read <= keys + KEYS_SPARE

    return bounded


@pytest.mark.parametrize(("volatility", "calls_per_row"), [("VOLATILE", 2), ("STABLE", 6)])
def test_a_first_page_judges_few_rows(db, at_most, volatility, calls_per_row):
    db.execute(f"ALTER FUNCTION may_read {volatility}")
    db.execute(f"CREATE POLICY readable ON doc USING (may_read(id)); SET ROLE {ROLE}")
    with at_most(calls=calls_per_row * PAGE_ROWS, keys=12 * PAGE_ROWS):
        page = result(db, f"SELECT id FROM doc ORDER BY id LIMIT {PAGE_ROWS}")
    assert page == [(2 * key + 2,) for key in range(PAGE_ROWS)]


def test_a_stable_function_runs_once_for_each_argument(db, at_most, rows):
    db.execute("ALTER FUNCTION may_read STABLE")
    with at_most(calls=10, keys=rows):
        assert result(db, "SELECT count(*) FROM doc WHERE may_read(team)") == [(rows // 2,)]


def test_merge_joins_once_for_all_its_clauses(db, at_most, rows):
    whens = " ".join(f"WHEN MATCHED AND team = {it} THEN UPDATE SET n = {it}" for it in range(10))
    with at_most(calls=0, keys=4 * rows):
        db.execute(f"MERGE INTO doc USING generate_series(1, {rows}) k ON id = k {whens}")
    assert result(db, "SELECT count(*) FROM doc WHERE n = team") == [(rows,)]


def test_an_expression_index_serves_literals_and_parameters(db, at_most):
    db.execute("CREATE INDEX ON doc (replace(id::text, '7', 'x'))")
    lookup = "SELECT id FROM doc WHERE replace(id::text, {}, 'x') = 'xx'"
    with at_most(calls=0, keys=4):
        assert result(db, lookup.format("'7'")) == [(77,)]
        assert db.execute(lookup.format("%s"), ["7"], prepare=True).fetchall() == [(77,)]
    assert db.execute(lookup.format("%s"), ["8"], prepare=True).fetchall() == [(88,)]
    assert result(db, lookup.format("'8'")) == [(88,)]


def test_a_policy_computes_its_set_once(db, at_most, rows):
    db.execute(f"CREATE POLICY own ON doc USING (team IN (SELECT my_teams())); SET ROLE {ROLE}")
    with at_most(calls=1, keys=rows):
        assert result(db, "SELECT count(*) FROM doc") == [(rows // 2,)]


@pytest.mark.parametrize("timing", ["BEFORE", "AFTER"])
def test_an_audited_update_after_a_schema_change_is_linear(db, at_most, rows, timing):
    db.execute(f"CREATE TRIGGER audit {timing} UPDATE ON doc FOR EACH ROW EXECUTE FUNCTION audit()")
    db.execute("BEGIN; ALTER TABLE doc ADD extra int")
    with at_most(calls=rows, keys=12 * rows):
        db.execute("UPDATE doc SET extra = id; COMMIT")
    assert result(db, "SELECT count(DISTINCT id) FROM audit") == [(rows,)]


def test_a_loop_with_a_handler_for_each_row_is_linear(db, at_most, rows):
    loop = f"""DO $$ BEGIN FOR k IN 1..{rows} LOOP
        BEGIN RAISE NOTICE 'call'; INSERT INTO doc VALUES (2 * k);
        EXCEPTION WHEN unique_violation THEN NULL; END;
    END LOOP; END $$"""
    with at_most(calls=rows, keys=4 * rows):
        db.execute(loop)
    assert result(db, "SELECT count(*) FROM doc") == [(rows + rows // 2,)]


def test_copy_calls_a_trigger_that_may_raise_once_for_each_row(db, at_most, rows):
    db.execute("CREATE TRIGGER valid BEFORE INSERT ON doc FOR EACH ROW EXECUTE FUNCTION validate()")
    with at_most(calls=rows, keys=4 * rows), db.cursor().copy("COPY doc FROM STDIN") as copy:
        copy.write("".join(f"{-key}\t0\t0\n" for key in range(rows)))
    assert result(db, "SELECT count(*) FROM doc") == [(2 * rows,)]


def test_a_trigger_without_tables_or_notices_never_pauses(counted_node, db, rows):
    """Each pause would send the rows so far to their leader."""

    def requests():
        before = metric(counted_node, "phantomdb_leader_requests_total")
        with db.transaction(force_rollback=True):
            copy_in(db, lines, "COPY doc FROM STDIN")
            db.execute("UPDATE doc SET n = n + 1")
        return metric(counted_node, "phantomdb_leader_requests_total") - before

    # Long enough for a bulk load.
    lines = [f"{-key}\t0\t{'0' * 100}\n" for key in range(rows)]
    plain = requests()
    db.execute("""CREATE FUNCTION quiet() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF NEW.n < 0 THEN RAISE 'negative: %', NEW.n; ELSIF NEW.n = 7 THEN RETURN NULL; END IF;
        NEW.team := NEW.team + 1; RETURN NEW; END $$;
        CREATE TRIGGER valid BEFORE INSERT OR UPDATE ON doc FOR EACH ROW EXECUTE FUNCTION quiet()
    """)
    assert requests() <= plain + REQUESTS_SPARE

    with pytest.raises(errors.RaiseException, match="negative: -1"):
        copy_in(db, [*lines, f"{-rows}\t0\t-1\n"], "COPY doc FROM STDIN")
    assert copy_in(db, [f"{-rows}\t0\t7\n", *lines], "COPY doc FROM STDIN") == rows
    assert result(db, "SELECT sum(team) FROM doc WHERE id <= 0") == [(rows,)]


def test_an_insert_reads_no_keys_for_other_partitions(db, at_most, rows):
    days = min(365, rows // 25)
    inserts = 20
    db.execute(
        "CREATE TABLE event (id int, day int, PRIMARY KEY (id, day)) PARTITION BY LIST (day)"
    )
    for day in range(days):
        db.execute(f"CREATE TABLE event_{day} PARTITION OF event FOR VALUES IN ({day})")
    db.execute(f"INSERT INTO event SELECT id, id % {days} FROM doc")
    with at_most(calls=0, keys=4 * inserts):
        for day in range(inserts):
            db.execute("INSERT INTO event VALUES (0, %s)", [day])


@pytest.mark.parametrize("security", ["INVOKER", "DEFINER SET search_path = public"])
def test_a_condition_reaches_the_scan_inside_a_set_function(db, at_most, security):
    db.execute(
        f"CREATE FUNCTION docs() RETURNS SETOF doc STABLE SECURITY {security} LANGUAGE sql "
        "AS 'SELECT * FROM doc'"
    )
    with at_most(calls=0, keys=1):
        assert result(db, "SELECT team FROM docs() WHERE id = 17") == [(7,)]


@pytest.mark.parametrize("security", ["INVOKER", "DEFINER SET search_path = public"])
def test_a_policy_function_of_one_query_runs_no_statements(counted_node, db, rows, security):
    db.execute(f"""
        CREATE FUNCTION is_readable(doc int) RETURNS bool STABLE SECURITY {security}
            LANGUAGE plpgsql
            AS 'BEGIN RETURN EXISTS (SELECT FROM member WHERE team = doc % 10); END';
        CREATE POLICY readable ON doc USING (is_readable(id)); SET ROLE {ROLE}""")
    before = metric(counted_node, "phantomdb_statements_total")
    assert result(db, "SELECT count(*) FROM doc") == [(rows // 2,)]
    assert metric(counted_node, "phantomdb_statements_total") - before < PAGE_ROWS


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id FROM {} LIMIT 1000",
        "SELECT max(id) FROM {} WHERE id > 0 LIMIT 1",
        "SELECT nextval('ids') FROM (SELECT nextval('jobs')) j, generate_series(1, 999) LIMIT 999",
    ],
)
def test_values_under_a_limit_are_drawn_in_batches_if_none_is_left_over(counted_node, db, query):
    db.execute("CREATE SEQUENCE ids; CREATE SEQUENCE jobs")
    before = metric(counted_node, "phantomdb_statements_total")
    db.execute(query.format("(SELECT nextval('ids') id FROM generate_series(1, 1000)) drawn"))
    assert metric(counted_node, "phantomdb_statements_total") - before < 100


def switches(node, thread=""):
    """Count how often the threads with this start of a name have waited."""
    statuses = (it.read_text() for it in Path(f"/proc/{node.pid}/task").glob("*/status"))
    return sum(int(SWITCHES.search(it)[1]) for it in statuses if it.startswith(f"Name:\t{thread}"))


def test_a_repeated_execute_is_not_parsed_again(counted_node, db):
    db.execute("PREPARE one AS SELECT n FROM doc WHERE id = $1")
    before = switches(counted_node, "parse")
    for _ in range(200):
        assert db.execute("EXECUTE one (7)", prepare=False).fetchall() == [(0,)]
    assert switches(counted_node, "parse") - before < 100


def test_a_page_with_calls_stays_on_one_thread(counted_node, db):
    """A hand-over to a worker and back would cost two context switches for each call."""
    db.execute(
        "CREATE FUNCTION noted(k int) RETURNS int LANGUAGE plpgsql "
        "AS $$ BEGIN RAISE DEBUG 'call'; RETURN k; END $$"
    )
    calls = 1000
    before = switches(counted_node)
    assert len(result(db, f"SELECT noted(id) FROM doc ORDER BY id LIMIT {calls}")) == calls
    assert switches(counted_node) - before < calls


def test_rounds_of_deferred_triggers_do_not_each_check_the_deferred_keys(db, rows, at_most):
    rounds = 30
    db.execute("""
        CREATE TABLE link (doc int REFERENCES doc INITIALLY DEFERRED);
        CREATE FUNCTION again() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            RAISE NOTICE 'call'; INSERT INTO link VALUES (1);
            INSERT INTO audit VALUES (NEW.id - 1); RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER again AFTER INSERT ON audit INITIALLY DEFERRED
            FOR EACH ROW WHEN (NEW.id > 0) EXECUTE FUNCTION again()
    """)
    # One check reads three keys for each row. Two rounds and the commit have checks.
    with at_most(calls=rounds, keys=16 * rows):
        db.execute(f"INSERT INTO link SELECT id FROM doc; INSERT INTO audit VALUES ({rounds})")
    assert result(db, "SELECT count(*) FROM link") == [(rows + rounds,)]


@pytest.mark.slow
def test_the_node_reads_few_keys_by_itself_after_schema_changes(counted_node, port):
    """Otherwise the bounds of this file would hold only between its garbage collections."""
    with fresh_database(port) as database, database.connect() as db:
        db.execute("CREATE TABLE event (day int PRIMARY KEY) PARTITION BY LIST (day)")
        for day in range(100):
            db.execute(f"CREATE TABLE event_{day} PARTITION OF event FOR VALUES IN ({day})")
        for _ in range(2 * COLLECTION_S):
            before = metric(counted_node, "phantomdb_keys_read_total")
            time.sleep(1)
            assert metric(counted_node, "phantomdb_keys_read_total") - before <= KEYS_SPARE
