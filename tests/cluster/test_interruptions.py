"""Timeouts of statements and transactions, and signals to sessions."""

import time
from uuid import uuid4

import pytest
from kit.clients.frontend import SYNC, Frontend, bind, execute, message, parse, query
from kit.cluster.nodes import session, wait_until


@pytest.mark.parametrize(
    "text",
    [
        "BEGIN",
        "SELECT pg_sleep(60)",
        "BEGIN; SELECT pg_sleep(0.01); SET transaction_timeout = '1h'",
        "SET statement_timeout = 500; DO $$BEGIN LOOP END LOOP; END$$",
    ],
)
def test_a_long_transaction_ends_its_session(node, text):
    with Frontend.connect(node.pg.port) as frontend:
        frontend.query("SET transaction_timeout = 500")
        frontend.send(query(text))
        assert frontend.rest().sqlstate == "25P04"


def test_the_timer_stops_with_its_transaction_and_when_it_is_switched_off(node):
    with Frontend.connect(node.pg.port) as frontend:
        frontend.query("SET transaction_timeout = 700")
        for text in ("BEGIN; SELECT 1; COMMIT", "BEGIN; SET transaction_timeout = 0"):
            frontend.query(text)
            time.sleep(0.9)
        assert frontend.query("COMMIT").tags == ["COMMIT"]


def test_the_steps_of_a_statement_share_its_timeout(node, oracle):
    schema = f'"steps {uuid4()}"'
    set_up = f"""
        CREATE SCHEMA {schema}; SET search_path = {schema};
        CREATE FUNCTION nap() RETURNS bool LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_sleep(0.1); RETURN true; END';
        CREATE TABLE napping (id int) PARTITION BY LIST (id);
    """
    for number in range(6):
        set_up += f"CREATE TABLE part_{number} PARTITION OF napping FOR VALUES IN ({number});"
        set_up += f"INSERT INTO napping VALUES ({number});"
    for port in (oracle, node.pg.port):
        with Frontend.connect(port) as frontend:
            assert frontend.query(set_up).errors == []
            frontend.query("SET statement_timeout = 350")
            assert (
                frontend.query("ALTER TABLE napping ADD awake bool DEFAULT nap()").sqlstate
                == "57014"
            )
            frontend.query("RESET statement_timeout")
            assert frontend.query(f"DROP SCHEMA {schema} CASCADE").errors == []


def test_the_work_of_a_commit_has_no_statement_timeout(node, oracle):
    schema = f'"deferred {uuid4()}"'
    set_up = f"""
        CREATE SCHEMA {schema}; SET search_path = {schema};
        CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_sleep(0.6); RETURN NULL; END';
        CREATE TABLE napping (id int);
        CREATE CONSTRAINT TRIGGER naps AFTER INSERT ON napping INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION nap()
    """
    for port in (oracle, node.pg.port):
        with Frontend.connect(port) as frontend:
            assert frontend.query(set_up).errors == []
            frontend.query("BEGIN; INSERT INTO napping VALUES (1)")
            assert frontend.query("SET LOCAL statement_timeout = 500; COMMIT").errors == []
            assert frontend.query(f"DROP SCHEMA {schema} CASCADE").errors == []


def test_the_batches_of_a_copy_share_its_timeout(node, oracle):
    for port in (oracle, node.pg.port):
        with Frontend.connect(port) as frontend:
            frontend.query("CREATE TEMP TABLE trickled (id int); SET statement_timeout = 200")
            frontend.send(query("COPY trickled FROM STDIN"))
            assert frontend.receive()[0] == "G"
            for _ in range(4):
                frontend.send(message(b"d", b"1\n"))
                time.sleep(0.1)
            frontend.send(message(b"c"))
            assert frontend.answer().sqlstate == "57014"
            frontend.query("RESET statement_timeout")
            assert frontend.query("TABLE trickled").values() == []


@pytest.mark.parametrize("source", ["", "FROM generate_series(1, 2)"])
def test_a_signal_to_its_own_session_ends_the_statement(node, oracle, source):
    for port in (oracle, node.pg.port):
        with Frontend.connect(port) as frontend:
            cancelled = frontend.query(f"SELECT pg_cancel_backend(pg_backend_pid()) {source}")
            assert cancelled.sqlstate == "57014"
            frontend.send(query(f"SELECT pg_terminate_backend(pg_backend_pid()) {source}"))
            rest = frontend.rest()
            assert (rest.sqlstate, rest.tags) == ("57P01", [])


@pytest.mark.parametrize("ending", ["terminated", "timed out"])
def test_an_ended_session_holds_no_locks_while_its_client_does_not_read(node, ending):
    table = f'"held {uuid4()}"'
    locks = f"SELECT pg_advisory_lock(hashtext('{table}')); UPDATE {table} SET v = v + 1"
    with session(node) as db, Frontend.connect(node.pg.port) as stalled:
        db.execute(f"CREATE TABLE {table} (v int); INSERT INTO {table} VALUES (0)")
        [(pid,)] = stalled.query("SELECT pg_backend_pid()").values()
        if ending == "timed out":
            stalled.query("SET transaction_timeout = 2000")
        stalled.query(f"CREATE TEMP TABLE left_by_{pid} ()")
        assert stalled.query(f"BEGIN; {locks}").errors == []
        stalled.send(query("SELECT repeat('x', 10000) FROM generate_series(1, 5000)"))
        if ending == "terminated":
            waits = f"SELECT FROM pg_stat_activity WHERE pid = {pid} AND wait_event = 'client'"
            wait_until(node, "the socket is full", lambda: db.execute(waits).fetchall())
            db.execute(f"SELECT pg_terminate_backend({pid})")

        db.execute(f"SET lock_timeout = '10s'; {locks}")
        assert db.execute(f"TABLE {table}").fetchall() == [(1,)]
        assert not db.execute(f"SELECT FROM pg_class WHERE relname = 'left_by_{pid}'").fetchall()
        assert not db.execute(f"SELECT FROM pg_stat_activity WHERE pid = {pid}").fetchall()
        db.execute(f"DROP TABLE {table}")


def test_a_failed_transaction_refuses_its_portals(node, oracle):
    for port in (oracle, node.pg.port):
        with Frontend.connect(port) as frontend:
            frontend.query("BEGIN")
            frontend.send(parse("SELECT 1 / n FROM generate_series(0, 1) n"), bind(portal="p"))
            for portal, sqlstate in [("p", "22012"), ("p", "25P02"), ("other", "34000")]:
                frontend.send(execute(portal), SYNC)
                assert frontend.answer().sqlstate == sqlstate
