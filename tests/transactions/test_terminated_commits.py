"""A session that is terminated, cancelled or disconnected first finishes its commit.

Each test holds a commit up by pausing the followers.
"""

import os
import socket
import struct
import time
from contextlib import contextmanager

import pytest
from kit.clients.frontend import SYNC, Frontend, bind, cancel, execute, parse, query
from kit.cluster.nodes import leader_of, running_cluster, session

from phantomdb.base.groups import ROWS_GROUP

pytestmark = pytest.mark.slow

APPEARS = "SELECT FROM pg_class WHERE relname = 'appears'"
#: For each kind of commit: the statements before it, its own, and a query that finds its effect.
COMMITS = {
    "one group": ("INSERT INTO plain VALUES (1); NOTIFY done", "COMMIT", "SELECT FROM plain"),
    "table": ("CREATE TABLE appears (id int); NOTIFY done", "COMMIT", APPEARS),
    "temporary table": ("CREATE TEMPORARY TABLE appears (id int)", "COMMIT", APPEARS),
    "shards": (
        "INSERT INTO spread SELECT generate_series(1, 32); NOTIFY done",
        "COMMIT",
        "SELECT FROM spread LIMIT 1",
    ),
    "prepare": (
        "INSERT INTO spread VALUES (1)",
        "PREPARE TRANSACTION 'appears'",
        "SELECT FROM pg_prepared_xacts",
    ),
}


@pytest.fixture
def nodes(tmp_path):
    """The leader of the local tables, and then its followers."""
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        yield leader, *(node for node in cluster.nodes if node is not leader)


@pytest.fixture
def db(nodes):
    with session(nodes[0]) as db:
        db.execute("CREATE TABLE plain (id int); CREATE TABLE spread (id int PRIMARY KEY)")
        db.execute("SELECT create_distributed_table('spread', 'id')")
        db.execute("LISTEN done")
        yield db


@pytest.fixture
def target(nodes):
    with Frontend.connect(nodes[0].pg.port) as client:
        yield client


@contextmanager
def held_up(nodes, target, *messages):
    for node in nodes[1:]:
        node.pause()
        # The threads of a busy machine may run on for a while after the signal.
        os.waitid(os.P_PID, node.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
    try:
        target.send(*messages)
        time.sleep(0.1)
        yield
    finally:
        for node in nodes[1:]:
            node.resume()


def run(target, text):
    assert target.query(text).errors == []


def terminate(db, target, timeout_ms=30_000):
    pid = int.from_bytes(target.key[:4])
    return db.execute(f"SELECT pg_terminate_backend({pid}, {timeout_ms})").fetchone()[0]


def reset(target):
    target.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    target.socket.close()
    time.sleep(0.05)


def notifications(db):
    return [it.payload for it in db.notifies(timeout=0.3)]


@pytest.mark.parametrize("is_reset", [False, True])
@pytest.mark.parametrize("kind", COMMITS)
def test_a_commit_ends_before_its_session(nodes, db, target, kind, is_reset):
    change, commit, effect = COMMITS[kind]
    run(target, f"BEGIN; {change}")
    with held_up(nodes, target, query(commit)):
        if is_reset:
            reset(target)
        assert terminate(db, target, 200) is False

    terminate(db, target)
    assert db.execute(effect).fetchall() == ([] if kind == "temporary table" else [()])
    assert notifications(db) == [""] * change.count("NOTIFY")
    clients = "SELECT count(*) FROM pg_stat_activity WHERE client_addr IS NOT NULL"
    assert db.execute(clients).fetchone() == (1,)


@pytest.mark.parametrize("is_reset", [False, True])
@pytest.mark.parametrize("rows", [1, 20_000])
def test_a_write_that_returns_rows_sends_its_notification(nodes, db, target, is_reset, rows):
    returned = "RETURNING pg_notify('done', ''), repeat('x', 100)"
    write = f"INSERT INTO plain SELECT generate_series(1, {rows}) {returned}"
    with held_up(nodes, target, query(write)):
        time.sleep(0.3)
        if is_reset:
            reset(target)
        terminate(db, target, 100)
    if not is_reset:
        assert target.rest().sqlstate == "57P01"
    terminate(db, target)
    has_committed = bool(db.execute("SELECT FROM plain LIMIT 1").fetchall())
    assert notifications(db) == [""] * has_committed


def test_no_statement_follows_the_commit(nodes, db, target):
    target.send(parse("NOTIFY done, 'next'", name="next"), SYNC)
    target.answer()
    run(target, "BEGIN; INSERT INTO spread SELECT generate_series(1, 32)")
    with held_up(nodes, target, query("COMMIT"), bind(name="next"), execute(), SYNC):
        assert terminate(db, target, 200) is False
    assert target.rest().sqlstate == "57P01"
    assert notifications(db) == []


def test_a_commit_without_a_quorum_does_not_keep_its_session(nodes, db, target):
    run(target, "BEGIN; CREATE TABLE appears (id int)")
    with held_up(nodes, target, query("COMMIT")):
        assert terminate(db, target) is True
        assert target.rest().sqlstate == "57P01"


def cancel_too_late(nodes, target, *messages):
    with held_up(nodes, target, *messages):
        cancel(nodes[0].pg.port, target.key)
        time.sleep(0.05)
    return target.answer()


def test_a_cancel_that_is_too_late_for_a_commit_ends_the_rest_of_its_query(nodes, db, target):
    run(target, "BEGIN; INSERT INTO plain VALUES (1)")
    answer = cancel_too_late(nodes, target, query("COMMIT; INSERT INTO plain VALUES (2)"))
    assert (answer.tags, answer.sqlstate) == (["COMMIT"], "57014")
    assert db.execute("TABLE plain").fetchall() == [(1,)]


def extended(text):
    return parse(text), bind(), execute()


@pytest.mark.parametrize(
    "following",
    [(*extended("INSERT INTO plain VALUES (2)"), SYNC), (query("INSERT INTO plain VALUES (2)"),)],
    ids=["execute", "query"],
)
def test_a_cancel_that_is_too_late_does_not_reach_the_next_message(nodes, db, target, following):
    run(target, "BEGIN; INSERT INTO plain VALUES (1)")
    answer = cancel_too_late(nodes, target, *extended("COMMIT"), *following)
    assert (answer.tags, answer.errors) == (["COMMIT", "INSERT 0 1"], [])
    assert db.execute("SELECT id FROM plain ORDER BY id").fetchall() == [(1,), (2,)]


@pytest.mark.parametrize("statement", ["ANALYZE plain, last", "VACUUM ANALYZE plain, last"])
def test_a_cancel_that_is_too_late_for_one_table_spares_the_others(nodes, db, target, statement):
    run(target, "CREATE TABLE last (id int); INSERT INTO last VALUES (1)")
    run(target, "INSERT INTO plain VALUES (1)")
    assert cancel_too_late(nodes, target, query(statement)).sqlstate == "57014"
    assert db.execute("SELECT FROM pg_stats WHERE tablename = 'last'").fetchall() == []


def test_a_timeout_during_the_commit_of_one_table_spares_the_others(nodes, db, target):
    db.execute("CREATE TABLE last (id int); INSERT INTO last VALUES (1)")
    run(target, "INSERT INTO plain VALUES (1); SET statement_timeout = 80")
    with held_up(nodes, target, query("ANALYZE plain, last")):
        time.sleep(0.1)
    assert target.answer().sqlstate == "57014"
    assert db.execute("SELECT FROM pg_stats WHERE tablename = 'last'").fetchall() == []


@pytest.mark.parametrize("is_timeout", [False, True])
def test_a_procedure_reports_the_unknown_outcome_of_its_commit(nodes, db, target, is_timeout):
    db.execute("""
        CREATE PROCEDURE commits() LANGUAGE plpgsql
            AS 'BEGIN INSERT INTO plain VALUES (1); COMMIT; END';
        CREATE PROCEDURE outermost() LANGUAGE plpgsql AS 'BEGIN CALL commits(); END'
    """)
    run(target, "CALL outermost()")
    run(target, f"SET statement_timeout = {300 if is_timeout else 0}")
    with held_up(nodes, target, query("CALL outermost()")):
        if not is_timeout:
            cancel(nodes[0].pg.port, target.key)
        assert target.answer().sqlstate == "40003"
