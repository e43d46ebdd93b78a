"""Sagas against one node, with workers inside the test's process."""

import itertools
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
import pytest
from click.testing import CliRunner
from kit.clients.applications import CommitCutter, SagaWorker, dsn_of, eventually

import phantomdb
from phantomdb import Refused, Retry, Saga
from phantomdb.cli import main
from phantomdb.client.transactions import execute
from phantomdb.sagas import operations, store

TWICE = Retry(attempts=2, first_s=0)
WAIT_S = 45
_DATABASES = itertools.count()


@pytest.fixture
def dsn(node):
    """Give the DSN of a fresh database."""
    name = f"sagas_{next(_DATABASES)}"
    server = f"postgresql://postgres@{dsn_of([node])}"
    with psycopg.connect(f"{server}/postgres", autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name}")
    return f"{server}/{name}"


@pytest.fixture
def db(dsn):
    with phantomdb.connect(dsn) as db:
        db.run(lambda it: it.execute("CREATE TABLE effects (n serial PRIMARY KEY, what text)"))
        yield db


@pytest.fixture
def command(dsn):
    """Give a function that runs `phantomdb saga`, checks its exit code and returns its output."""

    def run(*arguments, code=0):
        result = CliRunner().invoke(
            main, ["saga", *arguments, "--dsn", dsn], catch_exceptions=False
        )
        assert result.exit_code == code, result.output
        return result.output

    return run


def effects(db):
    return " ".join(what for (what,) in db.read("SELECT what FROM effects ORDER BY n"))


def make(steps, faults=None, **options):
    """Make a saga from words such as "a bx cxp": x marks an external step and p the pivot.

    Each call records itself, "a" or "-a", and then runs or raises the next of its `faults`.
    """
    saga, faults = Saga("test", **options), faults or {}

    def call(step, what):
        step.db.execute("INSERT INTO effects (what) VALUES (%s)", [what])
        fault = faults[what].pop(0) if faults.get(what) else None
        if isinstance(fault, BaseException):
            raise fault
        return fault(step) if fault else what.upper()

    for word in steps.split():
        saga.step(
            name=word[0],
            external="x" in word,
            pivot="p" in word,
            retry=TWICE,
            compensate=lambda step: call(step, f"-{step.name}"),
        )(lambda step: call(step, step.name))
    return saga


def finish(db, saga, **options):
    with db.sagas.worker(saga, **options):
        handle = db.sagas.start(saga, {"n": 1}, key="k")
        handle.wait(WAIT_S)
    return handle


BOOM, NO = RuntimeError("boom \0\ud800"), Refused("no")


async def later(_):
    pass


@pytest.mark.parametrize(
    ("steps", "faults", "state", "expected"),
    [
        ("a bx cxp d", {}, "done", "a b c d"),
        ("a b", {"b": [BOOM]}, "done", "a b"),
        ("a bx c", {"c": [BOOM, BOOM]}, "compensated", "a b -b -a"),
        ("a b", {"b": [NO]}, "compensated", "a -a"),
        ("a b", {"a": [NO]}, "compensated", ""),
        ("a b", {"b": [SystemExit(), SystemExit()]}, "compensated", "a -a"),
        ("a bx", {"b": [NO]}, "compensated", "a b -a"),
        ("a bx", {"b": [BOOM, BOOM]}, "compensated", "a b b -b -a"),
        ("a bx", {"b": [BOOM, NO]}, "compensated", "a b b -b -a"),
        ("a bxp", {"b": [BOOM, NO]}, "compensated", "a b b -a"),
        ("a bxp", {"b": [BOOM, BOOM]}, "stuck", "a b b"),
        ("a bp", {"b": [BOOM, BOOM]}, "stuck", "a"),
        ("a bp c", {"c": [NO]}, "stuck", "a b"),
        ("a b", {"b": [NO], "-a": [BOOM]}, "compensated", "a -a"),
        ("a b", {"b": [NO], "-a": [BOOM, BOOM]}, "stuck", "a"),
        ("a b", {"b": [later]}, "compensated", "a -a"),
        ("a b", {"b": [NO], "-a": [later]}, "stuck", "a"),
        ("ax b", {"b": [NO], "-a": [later]}, "stuck", "a -a"),
        ("a b", {"b": [NO], "-a": [lambda step: step.db.execute("SELECT")]}, "compensated", "a -a"),
    ],
)
def test_failures_lead_forward_back_or_to_an_operator(db, steps, faults, state, expected):
    assert finish(db, make(steps, faults)).state() == state
    assert effects(db) == expected


def test_steps_see_the_input_earlier_results_and_a_stable_key(db):
    seen = []

    def look(step):
        seen.append((step.key, step.attempt, dict(step.input), dict(step.results)))
        step.input.clear()
        if len(seen) < 3:
            raise BOOM

    handle = finish(db, make("a bx", {"a": [lambda _: (1, "\0é")], "b": [look] * 2, "-b": [look]}))
    rest = ({"n": 1}, {"a": [1, "\0é"]})
    assert seen == [(f"{handle.id}/b", attempt, *rest) for attempt in (1, 2, 1)]
    assert handle.results() == {"a": [1, "\0é"]}
    assert "step 'b': RuntimeError: boom" in handle.error()


@pytest.mark.parametrize(
    ("result", "error"), [({1}, "is not JSON"), ("x" * 2**20, "1 MiB")], ids=["set", "large"]
)
@pytest.mark.parametrize(("steps", "expected"), [("a b", "a -a"), ("a bx", "a b -b -a")])
def test_a_bad_result_fails_its_step_at_once(db, result, error, steps, expected):
    handle = finish(db, make(steps, {"b": [lambda _: result]}))
    assert (handle.state(), effects(db)) == ("compensated", expected)
    assert error in handle.error()


def test_a_bad_input_starts_nothing_and_the_largest_one_works(db, command):
    saga = make("a", {"a": [lambda step: step.input]})
    for bad in (object(), float("nan"), "\ud800", "x" * (2**20 - 1)):
        with pytest.raises(ValueError, match="the input of saga 'test'"):
            db.sagas.start(saga, bad)
    assert command("list", "--json") == ""
    with db.sagas.worker(saga):
        handle = db.sagas.start(saga, "x" * (2**20 - 2))
        assert handle.wait(WAIT_S) == "done"
    assert len(handle.results()["a"]) == 2**20 - 2


def test_a_key_starts_one_saga_even_from_clients_that_all_create_the_tables(dsn, db):
    saga, together = make("a"), threading.Barrier(6)

    def start(_):
        with phantomdb.connect(dsn) as own:
            together.wait(WAIT_S)
            return own.sagas.start(saga, key="k").id

    with ThreadPoolExecutor(6) as threads:
        [saga_id] = set(threads.map(start, range(6)))
    assert finish(db, saga).id == saga_id
    assert (db.sagas.get(saga_id).state(), effects(db)) == ("done", "a")


@pytest.mark.parametrize("isolation", ["read committed", "serializable"])
def test_a_start_inside_a_transaction_shares_its_fate(dsn, db, isolation):
    saga, handles = make("a"), []

    def start(connection, *, fails):
        connection.execute("SELECT * FROM effects")
        handles.append(alone.sagas.start(saga, connection=connection))
        if fails:
            raise BOOM

    with phantomdb.connect(dsn, pool_size=1) as alone:
        alone.run(lambda it: start(it, fails=False), isolation=isolation)
        with pytest.raises(RuntimeError):
            alone.run(lambda it: start(it, fails=True), isolation=isolation)
    assert db.read("SELECT id::text FROM phantom_saga.saga") == [(handles[-2].id,)]
    with pytest.raises(phantomdb.SagaError, match="does not exist"):
        db.sagas.get(handles[-1].id)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "state", "expected"), [("a b", "compensated", "a -a"), ("ap b", "done", "a b")]
)
def test_the_deadline_applies_until_the_pivot(db, steps, state, expected):
    saga = make(steps, {"a": [lambda _: time.sleep(1.5)]}, deadline_s=1.5)
    assert (finish(db, saga).state(), effects(db)) == (state, expected)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("steps", "sleep_s", "state", "expected"),
    [
        ("a b", 600, "compensated", "a -a"),
        ("a bx", 600, "compensated", "a b -b -a"),
        ("a bp", 3, "done", "a b"),
    ],
)
def test_the_deadline_cancels_a_statement_before_the_pivot(db, steps, sleep_s, state, expected):
    sleep = f"SELECT pg_sleep({sleep_s})::text"
    saga = make(steps, {"b": [lambda step: step.db.execute(sleep).rowcount]}, deadline_s=1.5)
    assert (finish(db, saga).state(), effects(db)) == (state, expected)
    assert (
        db.read("SELECT pid FROM pg_stat_activity WHERE state = 'active' AND query = %s", [sleep])
        == []
    )


@pytest.mark.slow
@pytest.mark.parametrize("steps", ["a", "ax"])
def test_a_step_may_outlast_the_lease(db, steps):
    saga = make(steps, {"a": [lambda _: time.sleep(2.5)]})
    with db.sagas.worker(saga, lease_s=1):
        finish(db, saga, lease_s=1)
    assert db.read("SELECT epoch, state FROM phantom_saga.saga") == [(1, "done")]
    assert db.read("SELECT n FROM effects") == [(1,)], "its transaction was not restarted"


@pytest.mark.parametrize(("steps", "expected"), [("a b", ""), ("ax b", "a")])
def test_a_worker_whose_epoch_is_stale_writes_nothing(db, steps, expected):
    def take_over(_):
        db.run(lambda it: it.execute("UPDATE phantom_saga.saga SET epoch = epoch + 1"))
        taken.set()

    saga, taken = make(steps, {"a": [take_over]}), threading.Event()
    with db.sagas.worker(saga):
        db.sagas.start(saga)
        assert taken.wait(WAIT_S)
    assert db.read("SELECT state, position FROM phantom_saga.saga") == [("running", 0)]
    assert effects(db) == expected


@pytest.mark.parametrize("cut", ["request", "answer"])
def test_lost_commits_repeat_no_effect(node, dsn, db, cut):
    with closing(CommitCutter(node)) as cutter:

        def lose_commit(_):
            cutter.cuts.append(cut)

        faults = {what: [lose_commit] for what in ("a", "b", "-b", "-a")} | {"c": [NO]}
        with phantomdb.connect(dsn.replace(dsn_of([node]), cutter.dsn)) as through:
            assert finish(through, make("a bx c", faults)).state() == "compensated"
    assert (effects(db), cutter.cuts) == ("a b -b -a", [])


@pytest.mark.parametrize("steps", ["a", "ax"])
def test_a_lost_connection_is_no_failed_attempt(db, steps):
    def lose_connection(step):
        db.read("SELECT pg_terminate_backend(%s)", [step.db.info.backend_pid])
        step.db.execute("SELECT 1")

    assert finish(db, make(steps, {"a": [lose_connection] * 3})).state() == "done"
    assert db.read("SELECT event FROM phantom_saga.step") == [("done",)]


def test_a_stopping_worker_finishes_its_step_and_hands_the_saga_over(db):
    inside = threading.Event()
    saga = make("a b", {"a": [lambda _: (inside.set(), time.sleep(1))]})
    with db.sagas.worker(saga, lease_s=3_600):
        db.sagas.start(saga, key="k")
        assert inside.wait(WAIT_S)
    assert effects(db) == "a"
    assert (finish(db, saga).state(), effects(db)) == ("done", "a b")


def test_an_unknown_version_waits_and_says_so(db, command, caplog):
    old = make("a", version=1)
    handle = db.sagas.start(old, key="k")
    with db.sagas.worker(make("a b", version=2)):
        eventually(lambda: "unknown version 1 of saga 'test'" in caplog.text)
        with pytest.raises(TimeoutError, match="no worker for 'test' version 1"):
            handle.wait(0.1)
        eventually(lambda: "waiting for a worker that defines 'test' version 1" in command("list"))
    assert (finish(db, old).state(), effects(db)) == ("done", "a")


def test_steps_that_changed_within_a_version_are_not_run(db, command):
    db.sagas.start(make("a b"), key="k")
    assert "have changed" in finish(db, make("b a")).error()
    command("retry", "k")
    assert (finish(db, make("a b")).state(), effects(db)) == ("done", "a b")


def test_polling_and_claiming_scan_no_table(db, monkeypatch):
    plans = []

    def explain_too(connection, sql):
        plans.extend(line for (line,) in execute(connection, t"EXPLAIN {sql:q}"))
        return execute(connection, sql)

    monkeypatch.setattr(store, "execute", explain_too)
    assert finish(db, make("a bx", {"b": [BOOM]})).state() == "done"
    assert operations.prune(db, 0) == 1
    assert any("saga_wake_at" in line for line in plans)
    assert not [line for line in plans if "Seq Scan" in line]


def lose_worker(db):
    """Leave the sagas as a worker does that has died."""
    lose = "UPDATE phantom_saga.saga SET worker = 'gone:1', wake_at = now(), epoch = epoch + 1"
    db.run(lambda it: it.execute(lose))


@pytest.mark.parametrize(
    ("steps", "deaths", "state", "expected"),
    [("a b", 3, "done", "a b"), ("a b", 4, "compensated", "a -a"), ("a bp", 4, "stuck", "a")],
)
def test_only_the_deaths_of_an_isolated_step_are_failed_attempts(
    db, command, *, steps, deaths, state, expected
):
    saga = make(steps, {"b": [lambda _: lose_worker(db)] * deaths})
    assert (finish(db, saga).state(), effects(db)) == (state, expected)
    events = [it["event"] for it in json.loads(command("show", "k", "--json"))["history"]]
    assert events[:6] == ["done", "interrupted", "interrupted", "isolated", "failed", "isolated"]


def test_a_refusal_after_an_interruption_is_not_certain(db):
    saga = make("ax", {"a": [lambda _: lose_worker(db), NO]})
    assert (finish(db, saga).state(), effects(db)) == ("compensated", "a a -a")


def test_old_finished_sagas_are_deleted_with_their_history(db, command, monkeypatch):
    monkeypatch.setattr(store, "PRUNE_ROWS", 2)
    saga = make("ap b", {"b": [NO]})
    with db.sagas.worker(saga):
        for key in ("stuck", "old", "older", "oldest", "new"):
            db.sagas.start(saga, key=key).wait(WAIT_S)
    db.sagas.start(make("a", version=2), key="waiting")
    age = "UPDATE phantom_saga.saga SET updated_at = now() - %s::interval WHERE key = ANY(%s)"
    db.run(lambda it: it.execute(age, ["9 days", ["stuck", "waiting", "older", "oldest"]]))
    db.run(lambda it: it.execute(age, ["2 days", ["old"]]))
    assert command("prune", "--days", "5", "--name", "other", "--json") == '{"deleted": 0}\n'
    assert command("prune", "--days", "5", "--json") == '{"deleted": 2}\n'
    keys = "SELECT key FROM phantom_saga.saga ORDER BY key"
    with db.sagas.worker(make("ap b", keep_s=86_400)):
        eventually(lambda: db.read(keys) == [("new",), ("stuck",), ("waiting",)])
    assert db.read("SELECT count(DISTINCT saga_id) FROM phantom_saga.step") == [(2,)]
    assert db.sagas.start(saga, key="old").state() == "running"


def test_an_unknown_format_is_refused(db, command):
    command("list")
    db.run(lambda it: it.execute("UPDATE phantom_saga.format SET version = 2"))
    assert "format version 2" in command("list", code=3)
    with pytest.raises(phantomdb.SagaError, match="format version 2"):
        db.sagas.start(make("a"))


@pytest.mark.parametrize(
    ("steps", "faults", "operation", "state", "expected"),
    [
        ("ap b c", {"b": [NO]}, ["retry"], "done", "a b c"),
        ("ap b c", {"b": [NO]}, ["skip"], "done", "a c"),
        ("a b c", {"c": [NO], "-b": [NO]}, ["retry"], "compensated", "a b -b -a"),
        ("a b c", {"c": [NO], "-b": [NO]}, ["skip"], "compensated", "a b -a"),
        ("a bp", {"b": [BOOM, BOOM]}, ["abort", "--force"], "compensated", "a -a"),
    ],
)
def test_an_operator_resolves_a_stuck_saga(
    db, command, *, steps, faults, operation, state, expected
):
    saga = make(steps, faults)
    handle = finish(db, saga)
    assert json.loads(command("list", "--state", "stuck", "--json"))["id"] == handle.id
    assert "cannot be aborted" in command("abort", handle.id, code=3)
    command(*operation, handle.id)
    assert (finish(db, saga).state(), effects(db)) == (state, expected)
    assert "not stuck" in command("retry", "k", code=3)
    history = json.loads(command("show", "k", "--json"))["history"]
    assert sum(event["actor"] == "role postgres" for event in history) == 1


@pytest.mark.parametrize(("steps", "expected"), [("a b c", "a -a"), ("a bx c", "a b -b -a")])
def test_abort_takes_effect_when_the_running_step_returns(db, command, steps, expected):
    saga = make(steps, {"b": [lambda _: command("abort", "k")]})
    handle = finish(db, saga)
    assert (handle.error(), effects(db)) == ("aborted by an operator", expected)


def test_metrics_count_stuck_sagas_and_the_wait_for_a_worker(db, command):
    finish(db, make("ap b", {"b": [NO]}))
    db.sagas.start(make("a"))
    wait = "UPDATE phantom_saga.saga SET wake_at = now() - interval '1 hour' WHERE key IS NULL"
    db.run(lambda it: it.execute(wait))
    found = dict(it.split() for it in command("metrics").splitlines() if not it.startswith("#"))
    assert float(found.pop('phantomdb_saga_wait_seconds{name="test",state="running"}')) > 3_000
    assert found == {
        f'phantomdb_sagas{{name="test",state="{it}"}}': "1.0" for it in ("running", "stuck")
    }


def test_tables_show_keys_as_text(db, command):
    key = "[red]it's\x1b[2J"
    db.sagas.start(make("a"), {"card": "4242"}, key=key)
    for shown in (command("list"), command("show", key)):
        assert "[red]it's\\x1b[2J" in shown
    assert '{"card": "4242"}' in shown
    assert "no saga has the id or key 'other'" in command("show", "other", code=1)


def test_a_worker_whose_module_does_not_import_exits_with_the_reason(dsn, tmp_path):
    (tmp_path / "shop.py").write_text("import not_installed")
    with SagaWorker("shop", dsn, tmp_path / "log") as worker:
        assert worker.process.wait(WAIT_S) == 2
    assert "cannot import 'shop': ModuleNotFoundError" in worker.log.read_text()
