"""Timeouts of transactions, and sessions that signal themselves."""

import time

import pytest
from kit.frontend import SYNC, Frontend, bind, execute, parse, query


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


@pytest.mark.parametrize("source", ["", "FROM generate_series(1, 2)"])
def test_a_signal_to_its_own_session_ends_the_statement(node, oracle, source):
    for port in (oracle, node.pg.port):
        with Frontend.connect(port) as frontend:
            cancelled = frontend.query(f"SELECT pg_cancel_backend(pg_backend_pid()) {source}")
            assert cancelled.sqlstate == "57014"
            frontend.send(query(f"SELECT pg_terminate_backend(pg_backend_pid()) {source}"))
            rest = frontend.rest()
            assert (rest.sqlstate, rest.tags) == ("57P01", [])


def test_a_failed_transaction_refuses_its_portals(node, oracle):
    for port in (oracle, node.pg.port):
        with Frontend.connect(port) as frontend:
            frontend.query("BEGIN")
            frontend.send(parse("SELECT 1 / n FROM generate_series(0, 1) n"), bind(portal="p"))
            for portal, sqlstate in [("p", "22012"), ("p", "25P02"), ("other", "34000")]:
                frontend.send(execute(portal), SYNC)
                assert frontend.answer().sqlstate == sqlstate
