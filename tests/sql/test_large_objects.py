"""Large objects, through SQL, libpq, pg_dump and backups."""

import random
import struct
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from kit.backup.backups import back_up, restored
from kit.clients.frontend import Frontend, message
from kit.clients.pg_tools import dump
from kit.cluster.nodes import running_cluster, session
from kit.sql.databases import Database, fresh_database
from kit.sql.sqlfile import ask, compare, statements
from kit.transactions.waiting import result

FUNCTIONS = Path(__file__).parent / "large_objects" / "functions.sql"
CONTENTS = "SELECT oid, lo_get(oid) FROM pg_largeobject_metadata ORDER BY 1"
LO_CREATE, LO_GET = 715, 3458


@pytest.fixture
def databases(oracle, node):
    with fresh_database(oracle, "large") as theirs, fresh_database(node.pg.port, "large") as ours:
        yield theirs, ours


@pytest.fixture
def both(databases):
    wanted, found = (Frontend.connect(it.port, database=it.name) for it in databases)
    with wanted, found:
        yield wanted, found


@pytest.mark.parametrize("protocol", ["simple", "binary"])
def test_the_functions_have_postgresqls_answers(both, protocol):
    wrong = []
    for sql in (it.sql for it in statements(FUNCTIONS)):
        wanted, found = (ask(it, sql, protocol) for it in both)
        wrong += [f"{sql}\n{it}" for it in compare(wanted, found, sql)]
    assert not wrong, "\n".join(wrong)


def test_a_reader_refuses_to_show_the_writes_of_its_statement(databases):
    with databases[1].connect() as db:
        db.execute("SELECT lo_from_bytea(1, 'old')")
        assert result(db, "SELECT lo_put(1, 0, 'new'), loread(lo_open(1, 262144), 3)") == "0A000"


def call(function, *values):
    """Return a FunctionCall message with values in text."""
    body = struct.pack("!Ihh", function, 0, len(values))
    for value in values:
        body += struct.pack("!i", -1 if value is None else len(value)) + (value or b"")
    return message(b"F", body + b"\0\0")


@pytest.mark.parametrize(
    "before", ["", "BEGIN; DECLARE c CURSOR FOR SELECT generate_series(1, 9999)"]
)
def test_function_call_messages_have_postgresqls_answers(both, before):
    calls = [(LO_CREATE, b"5"), (LO_GET, b"5"), (LO_GET, None), (LO_GET,), (LO_GET, b"x")]
    for frontend in both:
        frontend.query(before)
    for arguments in calls:
        for frontend in both:
            frontend.send(call(*arguments))
        wanted, found = (it.answer() for it in both)
        assert (found.kinds, found.sqlstate) == (wanted.kinds, wanted.sqlstate), arguments


def test_a_file_survives_psql_and_dumps_in_both_directions(databases, tmp_path):
    theirs, ours = databases
    data, file, script = random.Random(1).randbytes(50_000), tmp_path / "a", tmp_path / "a.sql"
    file.write_bytes(data)
    script.write_text("GRANT SELECT ON LARGE OBJECT :LASTOID TO PUBLIC")
    assert ours.psql("-c", rf"\lo_import {file} remark", "-f", str(script))[0] == 0
    for source, target in [(ours, theirs), (theirs, ours)]:
        script.write_text("\n".join(dump(source)))
        assert "pg_large_objects" not in script.read_text()
        assert "GRANT SELECT ON LARGE OBJECT" in script.read_text()
        assert "IS 'remark'" in script.read_text()
        with source.connect() as db:
            [(oid, _)] = db.execute("SELECT oid, lo_unlink(oid) FROM pg_largeobject_metadata")
        assert not target.psql("-f", str(script))[2]
        with target.connect() as db:
            assert db.execute(CONTENTS).fetchall() == [(oid, data)]


def test_sessions_create_the_first_objects_and_write_one_page_side_by_side(databases):
    def run(sql):
        with databases[1].connect() as db:
            return db.execute(sql).fetchall()

    with ThreadPoolExecutor(6) as threads:
        list(threads.map(run, [f"SELECT lo_create({it})" for it in range(1, 7)]))
        list(threads.map(run, [f"SELECT lo_put(1, {it}, '{it}')" for it in range(10)]))
    assert run("SELECT lo_get(1)") == [(b"0123456789",)]


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_the_first_object_blocks_no_other_creator(databases, level):
    with databases[1].connect() as first, databases[1].connect() as second:
        first.execute(f"CREATE TABLE t (); COMMIT; BEGIN ISOLATION LEVEL {level}; TABLE t")
        first.execute("SET ROLE pg_monitor; SELECT lo_from_bytea(1, 'a')")
        second.execute("SET lock_timeout = '20s'; SELECT lo_from_bytea(2, 'b')")
        first.execute("COMMIT")
        assert result(second, CONTENTS) == [(1, b"a"), (2, b"b")]
        assert result(first, "SELECT phantom_prepare_large_objects()") == "42501"


def test_a_serializable_transaction_commits_the_first_object(databases):
    with databases[1].connect() as db:
        db.execute("CREATE TABLE t (); COMMIT; BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t")
        db.execute("SELECT lo_from_bytea(1, 'a'); COMMIT")
        assert result(db, CONTENTS) == [(1, b"a")]


def test_a_column_of_the_comments_can_be_qualified(databases):
    column = "pg_catalog.pg_description.description"
    with databases[1].connect() as db:
        db.execute("SELECT lo_create(1); COMMENT ON LARGE OBJECT 1 IS 'a'")
        assert result(db, f"SELECT {column} FROM pg_description WHERE objoid = 1") == [("a",)]


def test_a_role_with_an_object_in_another_database_is_not_dropped(databases):
    for database in databases:
        with database.connect() as there, Database(database.port, "postgres").connect() as here:
            there.execute("CREATE ROLE far_owner; SET ROLE far_owner; SELECT lo_create(1)")
            there.execute("RESET ROLE")
            assert result(here, "DROP ROLE far_owner") == "2BP01"
            there.execute("SELECT lo_unlink(1)")
            here.execute("BEGIN; CREATE TABLE near (); DROP ROLE far_owner")
            assert result(here, "SELECT 'near'::regclass::text") == [("near",)]
            here.execute("DROP TABLE near; COMMIT")


@pytest.mark.slow
def test_the_tables_are_hidden_and_protected(databases):
    views = "SELECT viewname FROM pg_views WHERE schemaname = 'information_schema'"
    with databases[1].connect() as db:
        db.execute("SELECT lo_create(1); COMMENT ON LARGE OBJECT 1 IS 'a'")
        rows = {it: result(db, f"TABLE information_schema.{it}") for (it,) in result(db, views)}
        assert "tables" in rows
        assert not [view for view in rows for row in rows[view] if "pg_large_objects" in row]
        assert result(db, "ALTER SCHEMA pg_large_objects RENAME TO other") == "42501"
        db.execute("SET ROLE pg_write_all_data")
        assert result(db, "UPDATE pg_large_objects.objects SET owner = 6182") == "42501"


def test_a_rollback_of_drop_owned_keeps_the_sessions_role(databases):
    with databases[1].connect() as db:
        db.execute("CREATE ROLE large_reader; SELECT lo_create(1)")
        db.execute("GRANT SELECT ON LARGE OBJECT 1 TO large_reader; SET ROLE large_reader")
        with db.transaction(force_rollback=True):
            db.execute("DROP OWNED BY large_reader")
        assert db.execute("SELECT current_user").fetchone() == ("large_reader",)
        db.execute("RESET ROLE; DROP OWNED BY large_reader; DROP ROLE large_reader")


def test_absent_features_are_refused(databases):
    with databases[1].connect() as db:
        db.execute("SELECT lo_create(1)")
        for sql in (
            "GRANT SELECT ON LARGE OBJECT 1 TO pg_monitor WITH GRANT OPTION",
            "SELECT lo_import('absent')",
            "CREATE VIEW v AS SELECT * FROM pg_largeobject_metadata",
        ):
            assert result(db, sql) == "0A000", sql
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="has changed"):
            db.execute("SELECT lo_open(1, 262144), lo_put(1, 0, 'a'), loread(0, 1)")


@pytest.mark.slow
def test_objects_are_on_every_node_and_in_a_backup(tmp_path):
    with running_cluster(tmp_path / "first") as cluster:
        for number, node in enumerate(cluster.nodes):
            with session(node) as db:
                db.execute(f"SELECT lo_put({7 if number else 'lo_create(7)'}, {number}, 'a')")
        back_up(cluster.nodes[0], tmp_path / "backup")
    with restored(tmp_path / "backup", tmp_path / "second") as copy, session(copy.nodes[0]) as db:
        assert db.execute(CONTENTS).fetchall() == [(7, b"aaa")]


def test_a_built_in_role_needs_no_hold(databases):
    with databases[1].connect() as db:
        assert result(db, "SELECT phantom.hold_role('pg_monitor'::regrole)") == [("",)]
