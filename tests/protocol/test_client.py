"""`phantomdb.connect`: what is retried, what is not, and what the receipt says."""

import math
import socket
import subprocess
import sys
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import psycopg
import pytest
from kit.clients.applications import CommitCutter, dsn_of, eventually
from kit.cluster.nodes import ROWS_GROUP, leader_of

import phantomdb


@pytest.fixture
def db(node):
    with phantomdb.connect(dsn_of([node])) as db:
        db.run(lambda it: it.execute("CREATE TABLE tally (id int PRIMARY KEY, n int)"))
        db.run(lambda it: it.execute("INSERT INTO tally VALUES (1, 0), (2, 0)"))
        yield db
        db.run(lambda it: it.execute("DROP TABLE tally"))


@pytest.fixture
def cutter(node):
    with closing(CommitCutter(node)) as cutter:
        yield cutter


def add(connection, row=1):
    sql = "UPDATE tally SET n = n + 1 WHERE id = %s RETURNING n"
    return connection.execute(sql, [row]).fetchone()[0]


def tally(db):
    return db.read("SELECT sum(n) FROM tally")[0][0]


async def add_later(connection):
    add(connection)


def add_and_yield(connection):
    yield add(connection)


async def add_later_and_yield(connection):
    yield add(connection)


@pytest.mark.parametrize(
    "function",
    [
        *(add_later, add_and_yield, add_later_and_yield),
        lambda it: add(it) and add_later(it),
        lambda it: [add(it), add_later(it)],
        lambda it: map(add_later, [it]),
    ],
)
def test_work_that_nothing_runs_gets_no_receipt_and_leaves_its_key_free(db, function):
    key = str(uuid.uuid4())
    with pytest.raises(TypeError, match=r"plain function|nothing runs"):
        db.run(function, key=key)
    assert db.run(add, key=key).value == 1


def test_a_returned_generator_runs_before_the_commit(db):
    receipt = db.run(lambda it: (add(it, row) for row in (1, 2)))
    assert (tally(db), list(receipt.value)) == (2, [1, 1])


def test_a_key_commits_once_and_a_second_call_is_repeated(db):
    key = f"it's {uuid.uuid4()}"
    first, second = db.run(add, key=key), db.run(add, key=key)
    assert (first.value, first.attempts, first.repeated) == (1, 1, False)
    assert (second.value, second.repeated) == (None, True)
    assert db.run(add).value == 2, "the key does not stay on the pooled connection"


@pytest.mark.parametrize("cuts", [["request"], ["answer"], ["request", "answer"]])
def test_a_lost_commit_is_settled_under_a_key(db, cutter, cuts):
    with phantomdb.connect(cutter.dsn) as through:
        cutter.cuts = list(cuts)
        receipt = through.run(add, key=str(uuid.uuid4()))
    assert (receipt.value, receipt.attempts, receipt.repeated) == (1, len(cuts) + 1, False)
    assert db.read("SELECT sum(n) FROM tally", staleness=60, after=receipt.token) == [(1,)]


@pytest.mark.parametrize(("cut", "effects"), [("request", 0), ("answer", 1)])
def test_a_lost_commit_without_a_key_is_unknown_and_not_retried(db, cutter, cut, effects):
    with phantomdb.connect(cutter.dsn) as through:
        cutter.cuts = [cut]
        with pytest.raises(phantomdb.OutcomeUnknown):
            through.run(add)
        assert tally(through) == effects == tally(db)


def test_an_error_after_a_lost_commit_does_not_claim_a_rollback(db, cutter):
    calls = iter([add])

    def once(connection):
        return next(calls)(connection)

    with phantomdb.connect(cutter.dsn) as through:
        cutter.cuts = ["answer"]
        with pytest.raises(phantomdb.OutcomeUnknown, match="StopIteration"):
            through.run(once, key=str(uuid.uuid4()))
    assert tally(db) == 1


def test_a_connection_lost_before_commit_is_retried_without_a_key(db):
    pids = []

    def lose_once(connection):
        add(connection)
        pids.append(connection.info.backend_pid)
        if len(pids) == 1:
            db.read("SELECT pg_terminate_backend(%s)", pids)
        return add(connection)

    receipt = db.run(lose_once)
    assert (receipt.value, receipt.attempts, tally(db)) == (2, 2, 2)


@pytest.mark.parametrize("isolation", ["read committed", "serializable"])
def test_deadlocks_and_serialization_failures_are_retried(db, isolation):
    both = threading.Barrier(2)

    def cross(first):
        waits = [both]

        def function(connection):
            add(connection, first)
            if waits:
                waits.pop().wait(30)
            add(connection, 3 - first)

        return db.run(function, isolation=isolation).attempts

    with ThreadPoolExecutor(2) as threads:
        assert sum(threads.map(cross, [1, 2])) >= 3
    assert tally(db) == 4


def swallow_error(connection):
    with suppress(psycopg.Error):
        connection.execute("SELECT 1 / 0")


@pytest.mark.parametrize(
    ("then", "error"),
    [
        (lambda _: {}["missing"], KeyError),
        (lambda it: it.execute("INSERT INTO tally VALUES (1, 0)"), psycopg.errors.UniqueViolation),
        (lambda it: it.commit(), psycopg.ProgrammingError),
        (swallow_error, psycopg.errors.InFailedSqlTransaction),
    ],
)
def test_other_errors_roll_back_and_propagate_at_once(db, then, error):
    calls = []
    with pytest.raises(error):
        db.run(lambda it: (calls.append(add(it)), then(it)))
    assert (calls, tally(db)) == ([1], 0)


def test_the_deadline_interrupts_a_statement_that_waits(db):
    def hold_lock(connection):
        add(connection)
        with pytest.raises(phantomdb.DeadlineExceeded):
            db.run(add, deadline_s=0.3)

    db.run(hold_lock)
    assert tally(db) == 1


def test_the_deadline_cancels_the_statement_on_the_server(db, monkeypatch):
    monkeypatch.setattr("phantomdb.client.pool.CANCEL_S", 60)
    with db.pool.borrow(math.inf) as watcher, psycopg.connect(watcher.info.dsn) as other:
        with db.pool.borrow(math.inf) as connection, ThreadPoolExecutor(1) as threads:
            connection.execute("BEGIN")
            add(connection)
            sleeping = threads.submit(connection.execute, "SELECT pg_sleep(600)")
            active = "SELECT FROM pg_stat_activity WHERE pid = %s AND query LIKE '%%pg_sleep%%'"
            pid = connection.info.backend_pid
            eventually(lambda: watcher.execute(active, [pid]).rowcount)
            with db.pool._lock:  # The deadline passes now, whatever the machine's load.
                db.pool._loans[connection] = db.pool._loans[connection]._replace(deadline=0)
            assert isinstance(sleeping.exception(), psycopg.OperationalError)
        other.execute("SET lock_timeout = '60s'")
        add(other)
    assert tally(db) == 1


def test_a_read_cannot_write_and_leaves_no_settings(db):
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        db.read("DELETE FROM tally")
    settings = "SELECT current_setting('phantom.follower_reads')"
    assert db.read(settings, staleness=1.5) == [("bounded",)]
    assert db.read(settings, staleness=math.inf) == [("nearest",)]
    assert all(db.read(settings) != [("nearest",)] for _ in range(4))


def test_a_row_factory_does_not_stay_on_the_pooled_connection(node):
    with phantomdb.connect(dsn_of([node]), pool_size=1) as db:
        db.run(lambda it: setattr(it, "row_factory", psycopg.rows.dict_row))
        assert db.run(lambda it: it.execute("SELECT 1").fetchone()).value == (1,)


def test_a_stale_read_on_a_follower_sees_the_commit_of_its_token(shared_cluster):
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    with phantomdb.connect(dsn_of([leader])) as db, phantomdb.connect(dsn_of([follower])) as far:
        db.run(lambda it: it.execute("CREATE TABLE tally AS SELECT 1 AS id, 0 AS n"))
        for _ in range(40):
            receipt = db.run(add)
            rows = far.read("SELECT n FROM tally", staleness=math.inf, after=receipt.token)
            assert rows == [(receipt.value,)]
        db.run(lambda it: it.execute("DROP TABLE tally"))


@pytest.mark.parametrize(
    "form",
    [
        "127.0.0.1:{dead}, 127.0.0.1:{live}",
        "host=127.0.0.1,127.0.0.1 port={dead},{live} user=postgres",
        "postgresql://postgres@127.0.0.1:{dead},127.0.0.1:{live}/postgres",
    ],
)
def test_each_form_of_dsn_passes_over_a_dead_node(node, form):
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with phantomdb.connect(form.format(dead=unused.getsockname()[1], live=node.pg.port)) as db:
            assert db.read("SELECT current_user") == [("postgres",)]


def test_connect_reports_the_reason_of_a_refusal(node):
    with pytest.raises(psycopg.OperationalError, match="no_such_database"):
        phantomdb.connect(dsn_of([node]), dbname="no_such_database")


@pytest.mark.parametrize(
    "dsn",
    ["", "n1:port", "n1,,n2", "host=a,b port=1,2,3", "colour=red", "postgresql://u:secret@[x"],
)
def test_a_malformed_dsn_is_refused_without_showing_its_password(dsn):
    with pytest.raises(ValueError, match="invalid DSN") as refused:
        phantomdb.connect(dsn)
    assert "secret" not in str(refused.value)


def test_bad_arguments_are_refused_by_name(db):
    for name, value in [("key", ""), ("key", "é" * 33), ("isolation", "x"), ("deadline_s", 0)]:
        with pytest.raises(ValueError, match=name):
            db.run(add, **{name: value})
    for name, value in [("staleness", -1), ("after", "yesterday")]:
        with pytest.raises(ValueError, match=name):
            db.read("SELECT 1", **{name: value})


def test_the_package_imports_without_the_extra_and_says_what_to_install():
    program = """if True:
        import sys
        sys.modules["psycopg"] = sys.modules["psycopg_pool"] = None
        import phantomdb
        phantomdb.Saga("order").step(print)
        phantomdb.Retry, phantomdb.Refused, phantomdb.OutcomeUnknown, phantomdb.Step
        assert not {"trio", "click", "phantomdb._core"} & set(sys.modules)
        phantomdb.connect("")
    """
    command = [sys.executable, "-P", "-c", program]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=50)
    assert ended.stderr.endswith("phantomdb[client]\n")
