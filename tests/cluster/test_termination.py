"""`pg_terminate_backend` with a timeout waits until its target has ended."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session, wait_until

from phantomdb.control.cluster.orphaned_schemas import CHECK_S

TERMINATE = "SELECT pg_terminate_backend($1::int, $2::int8)"


def warnings_of(db) -> list[str]:
    warnings = []
    db.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
    return warnings


def terminate(db, pid, timeout_ms=30_000):
    [(has_ended,)] = db.execute(TERMINATE, (pid, timeout_ms))
    return has_ended


@pytest.fixture
def db(shared_cluster) -> Iterator[psycopg.Connection]:
    with session(shared_cluster.nodes[0]) as db:
        db.execute("CREATE TABLE terminated (id int PRIMARY KEY)")
        db.execute("INSERT INTO terminated VALUES (1)")
        yield db
        db.execute("DROP TABLE terminated")


@pytest.mark.usefixtures("db")
@pytest.mark.parametrize("has_temporary_table", [False, True])
def test_the_locks_of_the_target_are_free_after_the_call(shared_cluster, has_temporary_table):
    for caller_node in shared_cluster.nodes:
        for target_node in shared_cluster.nodes:
            with session(caller_node) as caller, closing(session(target_node)) as target:
                if has_temporary_table:
                    target.execute("CREATE TEMPORARY TABLE left_behind (id int)")
                target.execute("SELECT pg_advisory_lock(2096)")
                target.execute("BEGIN")
                target.execute("SELECT FROM terminated FOR UPDATE")

                assert terminate(caller, target.info.backend_pid) is True

                caller.execute("SELECT FROM terminated FOR UPDATE NOWAIT")
                assert caller.execute("SELECT pg_try_advisory_xact_lock(2096)").fetchone()[0]
                left = "SELECT FROM pg_class WHERE relname = 'left_behind'"
                assert caller.execute(left).fetchall() == []
                with pytest.raises(psycopg.OperationalError):
                    target.execute("SELECT 1")


def test_it_waits_for_a_target_that_is_already_ending(shared_cluster, db):
    for node in shared_cluster.nodes[:2]:
        with closing(session(node)) as target:
            pid = target.info.backend_pid
            target.execute("CREATE TEMPORARY TABLE left_behind (id int)")
            target.execute("SELECT pg_advisory_lock(2096)")
            terminate(db, pid, 0)
            with pytest.raises(psycopg.OperationalError):
                target.execute("SELECT pg_sleep(30)")
        terminate(db, pid)
        assert db.execute("SELECT pg_try_advisory_xact_lock(2096)").fetchone()[0]


@pytest.mark.timed
def test_a_temporary_schema_that_appears_late_is_dropped_before_the_next_sweep(shared_cluster, db):
    """The signal arrives at each stage of a session's first CREATE TEMPORARY TABLE."""
    timeout_ms = int(CHECK_S * 1000 / 4)
    for step in range(120):
        with closing(session(shared_cluster.nodes[step % 3])) as target:
            pid = target.info.backend_pid
            target.pgconn.send_query(b"CREATE TEMPORARY TABLE appears_late (id int)")
            time.sleep(step / 10_000)
            assert terminate(db, pid, timeout_ms) is True


def test_a_member_of_pg_signal_backend_terminates_all_but_superusers(node):
    with session(node) as db, closing(session(node)) as superuser:
        db.execute("CREATE ROLE signaller IN ROLE pg_signal_backend")
        db.execute("CREATE ROLE signalled LOGIN")
        with closing(psycopg.connect(db.info.dsn, user="signalled")) as ordinary:
            db.execute("SET ROLE signaller")
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                terminate(db, superuser.info.backend_pid)
            assert terminate(db, ordinary.info.backend_pid) is True
        db.execute("RESET ROLE")
        db.execute("DROP ROLE signaller, signalled")


def test_it_is_called_for_each_row(shared_cluster, db):
    for view, nodes in (
        ("pg_stat_activity", shared_cluster.nodes[:1] * 3),
        ("citus_stat_activity", shared_cluster.nodes),
    ):
        targets = [session(node) for node in nodes]
        for target in targets:
            target.execute("SET application_name = 'doomed'")
        doomed = f"FROM {view} WHERE application_name = 'doomed'"
        ended = db.execute(f"SELECT pg_terminate_backend(pid, 30000) {doomed}")
        assert ended.fetchall() == [(True,)] * 3
        assert db.execute(f"SELECT pid {doomed}").fetchall() == []
        for target in targets:
            target.close()


def test_a_pid_without_a_session_gives_false_and_a_warning(shared_cluster, db):
    warnings = warnings_of(db)
    with closing(session(shared_cluster.nodes[1])) as remote:
        ended = remote.info.backend_pid
        assert terminate(db, ended) is True
        with pytest.raises(psycopg.OperationalError):
            remote.execute("SELECT 1")
    of_no_node = 2**31 - 1
    pids = [1, -5, of_no_node, ended + 100_000]
    assert [terminate(db, pid) for pid in pids] == [False] * len(pids)
    assert warnings == [f"PID {pid} is not a PostgreSQL backend process" for pid in pids]


def test_arguments_and_privileges_are_checked_before_the_signal(shared_cluster, db):
    with closing(session(shared_cluster.nodes[0])) as target:
        pid = target.info.backend_pid
        assert terminate(db, pid, None) is None
        with pytest.raises(psycopg.errors.NumericValueOutOfRange, match="must not be negative"):
            terminate(db, pid, -1)
        db.execute("BEGIN")
        db.execute("CREATE ROLE may_not_terminate")
        db.execute("SET LOCAL ROLE may_not_terminate")
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            terminate(db, pid)
        db.execute("ROLLBACK")
        target.execute("SELECT 1")

        assert terminate(db, pid, 0) is True
        with pytest.raises(psycopg.OperationalError):
            target.execute("SELECT pg_sleep(30)")


def test_an_ordinary_role_cannot_signal_a_session_whose_role_is_unknown(shared_cluster, db):
    with session(shared_cluster.nodes[1]) as target, db.transaction(force_rollback=True):
        db.execute("SET LOCAL ROLE pg_signal_backend; SET LOCAL phantom.activity_scope = node")
        with pytest.raises(psycopg.errors.InsufficientPrivilege, match="of another node"):
            terminate(db, target.info.backend_pid)


def test_a_session_terminates_itself(node):
    with closing(session(node)) as db, pytest.raises(psycopg.errors.AdminShutdown):
        db.execute("SELECT pg_terminate_backend(pg_backend_pid(), 30000)")


@pytest.mark.slow
def test_a_target_on_a_frozen_node_outlasts_the_timeout(tmp_path):
    with running_cluster(tmp_path) as cluster, ThreadPoolExecutor(1) as threads:
        first, _, third = cluster.nodes
        with session(first) as db, session(first) as monitor, closing(session(third)) as target:
            warnings, pid = warnings_of(db), target.info.backend_pid
            third.pause()
            try:
                assert terminate(db, pid, 200) is False
                late = f"backend with PID {pid} did not terminate within 200 milliseconds"
                assert warnings == [late]

                # The wait is shown, and can be cancelled.
                waiting = threads.submit(terminate, db, pid, 600_000)
                cancel = """SELECT pg_cancel_backend(pid) FROM pg_stat_activity
                            WHERE (wait_event_type, wait_event) = ('IPC', 'BackendTermination')"""
                wait_until(first, "the wait", lambda: monitor.execute(cancel).fetchall())
                assert isinstance(waiting.exception(timeout=30), psycopg.errors.QueryCanceled)
            finally:
                third.resume()
