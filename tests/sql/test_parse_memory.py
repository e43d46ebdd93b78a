"""Parsing stays within `--sql-memory`, and the long statements of real programs fit in it."""

import psycopg
import pytest
from kit.cluster.gauges import MIB, metric, resident_mib
from kit.cluster.nodes import running_cluster, session

LIMIT_MIB = 64
ONES = ",".join(["1"] * 100_000)
LONG = f"SELECT 1 IN ({ONES})"


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    sizes = {"memory_bytes": 32 * MIB, "sql_memory_bytes": LIMIT_MIB * MIB}
    with running_cluster(tmp_path_factory.mktemp("small"), nodes=1, **sizes) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def db(small):
    with session(small) as db:
        db.execute("DROP TABLE IF EXISTS t; CREATE TABLE t (k int, v text, day date)")
        yield db


@pytest.mark.parametrize(
    "statement",
    [
        f"SELECT {ONES},{ONES},{ONES}",
        f"SELECT 1; {LONG}; SELECT 2",
        f"SELECT 1 WHERE {' OR '.join(['a = b'] * 50_000)}",
        f"INSERT INTO t VALUES {','.join(['(1)'] * 1_000_000)}",
        "DO $$ BEGIN EXECUTE 'SELECT 1 IN (' || repeat('1,', 300000) || '1)'; END $$",
        f"CREATE FUNCTION f() RETURNS bool LANGUAGE sql AS '{LONG}'",
        f"DO 'BEGIN PERFORM {','.join(['a'] * 20_000)}; END'",
        f"SELECT ARRAY[{','.join(['+-' * 200 + '1'] * 500)}]",
        f"SELECT ARRAY[{','.join(['@ ' * 400 + '1'] * 500)}]",
    ],
    ids=[
        "targets",
        "script",
        "conditions",
        "rows",
        "execute",
        "sql",
        "plpgsql",
        "signs",
        "prefixes",
    ],
)
def test_a_tree_that_would_not_fit_is_refused_before_it_is_built(small, db, statement):
    _, before = resident_mib(small)
    with pytest.raises(psycopg.errors.OutOfMemory, match="to parse the statement"):
        db.execute(statement)
    assert resident_mib(small)[1] - before < LIMIT_MIB
    assert metric(small, "phantomdb_sql_memory_bytes") < MIB


def test_rows_are_charged_for_their_expressions(db):
    with pytest.raises(psycopg.errors.OutOfMemory, match="to parse the statement"):
        db.execute(f"INSERT INTO t (k) VALUES {','.join(['((SELECT 0))'] * 30_000)}")


def test_a_prepared_statement_is_refused_with_a_hint(db):
    with pytest.raises(psycopg.errors.OutOfMemory) as refusal:
        db.execute(LONG, prepare=True)
    assert "--sql-memory" in refusal.value.diag.message_hint


@pytest.mark.parametrize(
    ("row", "count"),
    [("({0}, 'row {0}', NULL)", 50_000), ("({0}, E'a\\'b', '2024-01-01'::date)", 20_000)],
)
@pytest.mark.parametrize("script", ["{}", "BEGIN; /* bulk */ {} ON CONFLICT DO NOTHING; COMMIT"])
def test_an_insert_needs_no_room_for_its_whole_tree(db, row, count, script):
    db.execute(script.format(f"INSERT INTO t VALUES {','.join(map(row.format, range(count)))}"))
    assert db.execute("SELECT count(*), max(k) FROM t").fetchall() == [(count, count - 1)]


def test_a_long_literal_costs_by_its_length(db):
    assert db.execute(f"SELECT length('{ONES * 20}')").fetchall() == [(20 * len(ONES),)]


@pytest.mark.parametrize(("last", "wrong"), [("(1, 2 3)", "3"), ("('x', '')", "'x'")])
def test_an_error_in_a_late_row_has_its_position(db, last, wrong):
    statement = f"INSERT INTO t VALUES {"(1, 'é'::text)," * 6_000} {last}"
    with pytest.raises(psycopg.Error) as failure:
        db.execute(statement)
    assert int(failure.value.diag.statement_position) == statement.rindex(wrong) + 1


def test_a_script_does_not_start_if_a_late_row_has_a_syntax_error(db):
    rows = "(1::int)," * 10_000
    with pytest.raises(psycopg.errors.SyntaxError):
        db.execute(f"INSERT INTO t VALUES (1); COMMIT; INSERT INTO t VALUES {rows} (1 2)")
    assert db.execute("TABLE t").fetchall() == []
