"""The state of slots after a replication connection is cancelled, terminated or reset."""

import time
from contextlib import closing, contextmanager

import pytest
from kit.clients.frontend import Frontend, message, query
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.streams.publications import (
    CREATE_SLOT,
    Stream,
    decoder_held,
    publishing,
    replication,
    slot,
)

from phantomdb.logical.pgoutput import encode_feedback, parse_lsn

START = "START_REPLICATION SLOT s LOGICAL 0/0 (proto_version '1', publication_names 'p')"


def publish(db):
    db.execute("CREATE TABLE t (k serial PRIMARY KEY, v text); CREATE PUBLICATION p FOR TABLE t")
    db.execute(CREATE_SLOT)


@contextmanager
def sending(port, command):
    """Send a replication command, and give the connection and its pid."""
    with Frontend.connect(port, database="published", replication="database") as client:
        client.send(query(command))
        yield client, int.from_bytes(client.key[:4])


def next_commit(client) -> int:
    """Read up to a Commit message, and return the position after it."""
    while True:
        kind, body = client.receive()
        if kind == "d" and body[:1] + body[25:26] == b"wC":
            return int.from_bytes(body[35:43])


def confirmation(lsn) -> bytes:
    return message(b"d", encode_feedback(lsn, 0, needs_reply=False))


def terminate(db, pid, timeout_ms=30_000):
    assert db.execute(f"SELECT pg_terminate_backend({pid}, {timeout_ms})").fetchone()[0]


def wait_active(node, db, pid):
    active = f"SELECT FROM pg_stat_activity WHERE pid = {pid} AND state = 'active'"
    wait_until(node, "the command runs", lambda: db.execute(active).rowcount)


def test_the_slots_of_a_terminated_sender_are_free_once_the_call_returns(shared_cluster):
    first, second, _ = shared_cluster.nodes
    with publishing(first.pg.port, first) as database, database.connect() as db:
        publish(db)
        for node in (first, second):
            with session(node) as caller:
                with Stream(database) as stream:
                    terminate(caller, stream.pid)
                    assert slot(db).active is False

                with closing(replication(database)) as owner:
                    owner.execute("CREATE_REPLICATION_SLOT brief TEMPORARY LOGICAL pgoutput")
                    terminate(caller, owner.info.backend_pid)
                    assert slot(db, "brief") is None


@pytest.mark.parametrize("ending", ["reset", "invalid message", "termination"])
def test_the_last_confirmation_is_kept(node, db, ending):
    publish(db)
    with sending(node.pg.port, START) as (client, pid):
        db.execute("INSERT INTO t DEFAULT VALUES")
        lsn = next_commit(client)
        if ending == "reset":
            # Closing a socket with unread input resets the connection.
            db.execute("INSERT INTO t DEFAULT VALUES")
            time.sleep(0.5)
            client.send(confirmation(lsn), message(b"X"))
        elif ending == "invalid message":
            client.send(confirmation(lsn), message(b"S"))
            assert client.rest().sqlstate == "08P01"
        else:
            client.send(confirmation(lsn))
            time.sleep(0.02)
            terminate(db, pid)
    wait_until(node, "the slot is free", lambda: not slot(db).active)
    assert parse_lsn(slot(db).confirmed_flush_lsn) == lsn


@pytest.mark.parametrize(("signal", "sqlstate"), [("terminate", "57P01"), ("cancel", "57014")])
def test_an_interrupted_drop_that_waits_leaves_the_slot(node, database, db, signal, sqlstate):
    publish(db)
    drop = "DROP_REPLICATION_SLOT s WAIT"
    with Stream(database) as stream, sending(node.pg.port, drop) as (dropper, pid):
        wait_active(node, db, pid)
        db.execute(f"SELECT pg_{signal}_backend({pid})")
        assert dropper.answer().sqlstate == sqlstate
        terminate(db, stream.pid)
        time.sleep(0.3)  # The drop would have tried again by now.
    db.execute(f"SELECT pg_terminate_backend({pid}, 30000)")
    assert slot(db).active is False


def test_a_terminated_creation_leaves_no_slot(node, db):
    create = "CREATE_REPLICATION_SLOT s LOGICAL pgoutput"
    with decoder_held(node), sending(node.pg.port, create) as (_, pid):
        wait_until(node, "the creation has begun", lambda: slot(db))
        terminate(db, pid)
        assert slot(db) is None


def test_a_cancel_request_ends_a_stream_whose_client_does_not_read(node, db):
    publish(db)
    with sending(node.pg.port, START) as (client, pid):
        client.until("W")
        db.execute(
            "INSERT INTO t (v) SELECT repeat(md5(k::text), 60) FROM generate_series(1, 8000) k"
        )
        db.execute("SELECT pg_current_wal_lsn()")
        time.sleep(1)  # The sender fills the buffers.
        db.execute(f"SELECT pg_cancel_backend({pid})")
        wait_until(node, "the slot is free", lambda: not slot(db).active)
        assert client.answer().sqlstate == "57014"


@pytest.mark.slow
def test_a_termination_waits_for_a_release_that_a_stalled_quorum_delays(tmp_path):
    with running_cluster(tmp_path) as cluster:
        first, *others = cluster.nodes
        with publishing(first.pg.port, first) as database, database.connect() as db:
            publish(db)
            with sending(first.pg.port, START) as (client, pid):
                db.execute("INSERT INTO t DEFAULT VALUES")
                lsn = next_commit(client)
                for node in others:
                    node.pause()
                try:
                    client.send(confirmation(lsn), message(b"c"))
                    time.sleep(0.2)
                    terminate(db, pid, 0)
                    time.sleep(0.7)
                finally:
                    for node in others:
                        node.resume()
                db.execute(f"SELECT pg_terminate_backend({pid}, 30000)")
            found = slot(db)
            assert (found.active, parse_lsn(found.confirmed_flush_lsn)) == (False, lsn)


@pytest.mark.slow
def test_a_drop_that_is_cancelled_too_late_reports_its_success(tmp_path):
    with running_cluster(tmp_path) as cluster:
        first, *others = cluster.nodes
        with publishing(first.pg.port, first) as database, database.connect() as db:
            publish(db)
            with sending(first.pg.port, "IDENTIFY_SYSTEM") as (client, pid):
                client.answer()
                for node in others:
                    node.pause()
                try:
                    client.send(query("DROP_REPLICATION_SLOT s"))
                    time.sleep(0.2)
                    db.execute(f"SELECT pg_cancel_backend({pid})")
                    time.sleep(0.2)
                finally:
                    for node in others:
                        node.resume()
                assert client.answer().errors == []
            assert slot(db) is None


@pytest.mark.slow
def test_a_cancelled_drop_without_a_quorum_has_an_unknown_outcome(tmp_path):
    with running_cluster(tmp_path) as cluster:
        first, *others = cluster.nodes
        with publishing(first.pg.port, first) as database, database.connect() as db:
            publish(db)
            with sending(first.pg.port, "IDENTIFY_SYSTEM") as (client, pid):
                client.answer()
                for node in others:
                    node.pause()
                try:
                    client.send(query("DROP_REPLICATION_SLOT s"))
                    time.sleep(0.2)
                    db.execute(f"SELECT pg_cancel_backend({pid})")
                    error = client.answer().error
                finally:
                    for node in others:
                        node.resume()
                assert (error["C"], error["M"].split()[0]) == ("40003", "canceling")
            wait_until(first, "a quorum", lambda: db.execute("SELECT FROM t").rowcount == 0)


def test_a_cancelled_stream_keeps_the_confirmation_that_it_has_not_handled(node, db):
    publish(db)
    with sending(node.pg.port, START) as (client, pid):
        db.execute("INSERT INTO t DEFAULT VALUES")
        lsn = next_commit(client)
        db.execute(
            "INSERT INTO t (v) SELECT repeat(md5(k::text), 60) FROM generate_series(1, 8000) k"
        )
        db.execute("SELECT pg_current_wal_lsn()")
        time.sleep(1)  # The sender fills the buffers, and then handles no more input.
        client.send(confirmation(lsn))
        time.sleep(0.1)
        db.execute(f"SELECT pg_cancel_backend({pid})")
        wait_until(node, "the slot is free", lambda: not slot(db).active)
        assert parse_lsn(slot(db).confirmed_flush_lsn) == lsn
