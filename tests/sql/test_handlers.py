"""`WHEN OTHERS` catches the errors that PostgreSQL raises, and no others."""

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session
from kit.sql.layouts import LAYOUTS, layout_of

BLOCK = "DO $$ BEGIN {}; EXCEPTION WHEN {} THEN NULL; END $$"
#: Statements that PostgreSQL runs, and that the binder, a leader or the control plane refuses.
REFUSED = [
    "PERFORM pg_current_snapshot()",
    "PERFORM '<a/>'::xml",
    "PERFORM FROM pg_statistic",
    "PERFORM to_char('NaN'::numeric + id, '9') FROM t",
    "UPDATE t SET v = to_char('NaN'::numeric + id, '9') WHERE id = 1",
    "PERFORM pg_size_pretty('NaN'::numeric + id) FROM t",
    "CREATE EXTENSION cube",
    "ALTER INDEX t RENAME TO u",
    "EXECUTE 'DO ''DECLARE a int[]; BEGIN a[1:2] := NULL; END'''",
]
#: Statements that fail in PostgreSQL too, most with the code of a refusal.
FAILING = [
    "PERFORM 1 / (id - 1) FROM t",
    "PERFORM array_remove(ARRAY[[id]], 1) FROM t",
    "PERFORM ('NaN'::numeric + id)::int FROM t",
    "PERFORM count(*) FROM t FOR UPDATE",
    "ALTER TABLE t ALTER id SET STORAGE EXTERNAL",
    "RAISE feature_not_supported USING MESSAGE = 'x is not supported'",
    "RAISE out_of_memory",
    "RAISE program_limit_exceeded",
    "PERFORM chr(2000000 + id) FROM t",
    "PERFORM array_fill(id, ARRAY[1, 1, 1, 1, 1, 1, 1]) FROM t",
    "PERFORM (repeat('x', 3000) || id)::tsvector FROM t",
    "CREATE EXTENSION IF NOT EXISTS pg_cron",
]


@pytest.fixture(params=LAYOUTS)
def db(request):
    layout = layout_of(request)
    with layout.sessions(1) as [db]:
        db.execute("CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1)")
        layout.distribute(db, "t")
        yield db


def test_only_a_handler_that_names_a_refusal_catches_it(db):
    for statement in REFUSED:
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            db.execute(BLOCK.format(statement, "others"))
        db.execute(BLOCK.format(statement, "feature_not_supported"))


def test_others_catches_the_errors_of_postgresql(db):
    for statement in FAILING:
        db.execute(BLOCK.format(statement, "others"))


def test_a_function_that_runs_in_the_executor_hides_no_refusal(db):
    db.execute("""CREATE FUNCTION shown(n numeric) RETURNS text IMMUTABLE LANGUAGE plpgsql AS
        $$ BEGIN RETURN to_char(1 / n, '9'); EXCEPTION WHEN others THEN RETURN NULL; END $$""")
    assert db.execute("SELECT shown(id - 1) FROM t").fetchall() == [(None,)]
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="to_char"):
        db.execute("SELECT shown(id + 'NaN'::numeric) FROM t")


@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO keys VALUES (repeat('x', 9000), '')",
        "INSERT INTO keys VALUES ('', repeat('x', 9000))",
        "PERFORM (repeat('[', 1100) || repeat(']', 1100))::jsonb",
        "PERFORM (repeat('a & ', 3000) || 'a')::tsquery",
        "PERFORM 'a' ~ (repeat('(', 300) || 'a' || repeat(')', 300))",
    ],
)
def test_others_hides_no_limit_that_postgresql_lacks(node, statement):
    with session(node) as db:
        db.execute("CREATE TEMPORARY TABLE keys (k text PRIMARY KEY, v text UNIQUE)")
        with pytest.raises(psycopg.Error) as refusal:
            db.execute(BLOCK.format(statement, "others"))
        assert refusal.value.sqlstate in {"54000", "54001", "2201B"}
        if refusal.value.sqlstate != "2201B":
            db.execute(BLOCK.format(statement, "program_limit_exceeded"))


def test_others_does_not_hide_a_lack_of_memory(tmp_path):
    large = "PERFORM array_agg(repeat('x', 1000)) FROM generate_series(1, 50000)"
    with (
        running_cluster(tmp_path, nodes=1, sql_memory_bytes=16 << 20) as cluster,
        session(cluster.nodes[0]) as db,
    ):
        with pytest.raises(psycopg.errors.OutOfMemory):
            db.execute(BLOCK.format(large, "others"))
        db.execute(BLOCK.format(large, "out_of_memory"))
