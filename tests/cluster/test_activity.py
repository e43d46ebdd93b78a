"""The activity views of sessions, and cancelling another session's statement."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import psycopg
import pytest
from kit.clients.frontend import Frontend
from kit.cluster.nodes import session, wait_until

from phantomdb.tools.processes import Cluster, NodeProcess

Connection = psycopg.Connection[Any]


def value(db: Connection, sql: str, *values: object) -> Any:  # Of any type.
    """Return the one value of a query."""
    row = db.execute(sql, values).fetchone()
    assert row is not None
    return row[0]


def is_there(db: Connection, sql: str, *values: object) -> bool:
    """Tell whether a query has a row."""
    return db.execute(sql, values).fetchone() is not None


def named(node: NodeProcess, name: str) -> Connection:
    """Open a session that others know by its name."""
    db = session(node)
    db.execute(f"SET application_name = '{name}'")
    return db


def test_a_session_shows_what_it_does(node: NodeProcess) -> None:
    mine = """SELECT pid, usename, client_addr, state, wait_event, query, backend_type
              FROM pg_stat_activity WHERE application_name = $1"""
    with named(node, "shown") as db, session(node) as other:
        pid = value(db, "SELECT pg_backend_pid()")
        assert pid == db.info.backend_pid
        db.execute("SELECT 'something to be seen'")
        idle = (pid, "postgres", "127.0.0.1", "idle", "ClientRead", "SELECT 'something to be seen'")
        assert other.execute(mine, ("shown",)).fetchall() == [(*idle, "client backend")]
        db.execute("BEGIN")
        assert other.execute(mine, ("shown",)).fetchall()[0][3] == "idle in transaction"
        with pytest.raises(psycopg.errors.DivisionByZero):
            db.execute("SELECT 1 / 0")
        state = other.execute(mine, ("shown",)).fetchall()[0][3]
        assert state == "idle in transaction (aborted)"
        db.execute("ROLLBACK")
        times = """SELECT backend_start <= query_start AND xact_start <= now()
                          AND pg_postmaster_start_time() <= backend_start
                   FROM pg_stat_activity WHERE pid = pg_backend_pid()"""
        assert value(db, times) is True
        # As pools and monitors ask, beside other relations of the system.
        joined = """SELECT count(*) FROM pg_stat_activity a JOIN pg_database d USING (datname)
                    WHERE a.application_name = 'shown' AND a.state = 'active'"""
        assert value(db, joined) == 1


def test_a_session_cancels_or_terminates_others(node: NodeProcess) -> None:
    asleep = "SELECT pid FROM pg_stat_activity WHERE query = $1 AND wait_event = 'PgSleep'"
    with session(node) as db, ThreadPoolExecutor(1) as threads:
        for call, error in (
            ("pg_cancel_backend", psycopg.errors.QueryCanceled),
            ("pg_terminate_backend", psycopg.errors.AdminShutdown),
        ):
            sleeper = session(node)
            nap = f"SELECT pg_sleep(600), '{call}'"
            wakes = threads.submit(sleeper.execute, nap)
            wait_until(node, "a nap", partial(is_there, db, asleep, nap))
            ended = db.execute(f"SELECT {call}(pid) FROM pg_stat_activity WHERE query = $1", (nap,))
            assert ended.fetchall() == [(True,)]
            assert isinstance(wakes.exception(timeout=30), error)
            assert sleeper.closed == (call == "pg_terminate_backend")
            sleeper.close()
        notices: list[str | None] = []
        db.add_notice_handler(lambda notice: notices.append(notice.message_primary))
        assert value(db, "SELECT pg_terminate_backend(1)") is False
        assert notices == ["PID 1 is not a PostgreSQL backend process"]


def test_a_session_of_another_node_is_ended_by_its_pid(shared_cluster: Cluster) -> None:
    first, second, _ = shared_cluster.nodes
    with session(first) as db, Frontend.connect(second.pg.port) as other:
        [(pid,)] = other.query("SELECT pg_backend_pid()").values()
        assert value(db, "SELECT pg_terminate_backend($1::int)", pid) is True
        assert other.rest().sqlstate == "57P01"


def test_sleepers_hold_up_nobody(node: NodeProcess) -> None:
    """There are more sleepers than workers, and a timeout ends a sleep."""
    with ThreadPoolExecutor(20) as threads, session(node) as db:
        sleepers = [session(node) for _ in range(20)]
        naps = [threads.submit(it.execute, "SELECT pg_sleep(600)") for it in sleepers]
        assert value(db, "SELECT count(*) FROM generate_series(1, 100000)") == 100_000
        assert value(db, "SELECT pg_sleep(0.001)") == ""
        db.execute("SET statement_timeout = '20ms'")
        with pytest.raises(psycopg.errors.QueryCanceled):
            db.execute("SELECT pg_sleep(600)")
        for sleeper, nap in zip(sleepers, naps, strict=True):
            sleeper.cancel_safe(timeout=10)
            while not nap.done():
                sleeper.cancel_safe(timeout=10)
            sleeper.close()


def test_a_transaction_has_one_number_and_no_other_has_it(node: NodeProcess) -> None:
    with session(node) as db, session(node) as other:
        seen = [value(it, "SELECT txid_current()") for it in (db, other) * 5]
        with db.transaction():
            mine = value(db, "SELECT txid_current()")
            assert value(db, "SELECT txid_current()") == mine
        assert len({*seen, mine}) == 11
        assert value(db, "SELECT txid_current()") > mine


def test_locks_show_who_has_them_and_who_waits_for_whom(node: NodeProcess) -> None:
    waits = "SELECT 1 FROM pg_locks WHERE pid = $1 AND NOT granted"
    with session(node) as db, session(node) as holder, session(node) as waiter:
        holder.execute("CREATE TABLE shown_locks (id int PRIMARY KEY)")
        try:
            holder.execute("INSERT INTO shown_locks VALUES (1)")
            holder.execute("SELECT pg_advisory_lock(4294967298), pg_advisory_lock_shared(3, -1)")
            mine = """SELECT locktype, classid::int8, objid::int8, objsubid, mode, granted
                      FROM pg_locks WHERE pid = $1 AND locktype = 'advisory' ORDER BY objsubid"""
            assert db.execute(mine, (holder.info.backend_pid,)).fetchall() == [
                ("advisory", 1, 2, 1, "ExclusiveLock", True),
                ("advisory", 3, 4294967295, 2, "ShareLock", True),
            ]
            holder.execute("BEGIN")
            holder.execute("DELETE FROM shown_locks")
            with ThreadPoolExecutor(1) as threads:
                for statement in ("SELECT pg_advisory_lock(4294967298)", "DELETE FROM shown_locks"):
                    wait = threads.submit(waiter.execute, statement)
                    pid = waiter.info.backend_pid
                    wait_until(node, "a wait", partial(is_there, db, waits, pid))
                    assert value(db, "SELECT pg_blocking_pids($1)", pid) == [
                        holder.info.backend_pid
                    ]
                    assert value(db, "SELECT pg_cancel_backend($1)", pid) is True
                    assert isinstance(wait.exception(timeout=30), psycopg.errors.QueryCanceled)
            assert value(db, "SELECT pg_blocking_pids($1)", pid) == []
            holder.execute("ROLLBACK")
        finally:
            holder.execute("DROP TABLE shown_locks")


def test_sizes_grow_with_what_is_stored(node: NodeProcess) -> None:
    with session(node) as db:
        db.execute("CREATE TABLE sized (id int PRIMARY KEY, v text)")
        try:
            db.execute("CREATE INDEX sized_v ON sized (v)")
            # An estimate, which may count a part of a block that other tables fill.
            assert value(db, "SELECT pg_table_size('sized')") < 65_536
            # Sizes are those on disk, so the rows must not compress.
            db.execute(
                """INSERT INTO sized SELECT g, string_agg(md5(g || ' ' || n), '')
                   FROM generate_series(1, 2000) g, generate_series(1, 31) n GROUP BY g"""
            )
            # One statement reads all sizes, since a flush changes them.
            sizes = """SELECT pg_table_size('sized'), pg_indexes_size('sized'),
                              pg_total_relation_size('sized'), pg_relation_size('sized_v')"""
            rows, entries, all_of_it, of_index = db.execute(sizes).fetchall()[0]
            assert 1_000_000 < rows < 8_000_000
            assert entries > 1_000_000
            assert all_of_it == rows + entries
            assert of_index == entries
            assert value(db, "SELECT pg_database_size(current_database()) > $1", rows) is True
            assert value(db, "SELECT pg_table_size(1::oid)") is None
        finally:
            db.execute("DROP TABLE sized")


def test_a_session_shows_the_text_of_its_client_and_not_of_an_internal_step(node):
    with session(node) as db, session(node) as other:
        db.execute("CREATE TEMPORARY TABLE shown (k int)")
        db.execute("ANALYZE shown")
        query = "SELECT query FROM pg_stat_activity WHERE pid = $1"
        assert value(other, query, db.info.backend_pid) == "ANALYZE shown"
