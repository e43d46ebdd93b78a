"""Sagas on worker processes that are killed and paused, and across a failover."""

import json
import random
import runpy
import signal
import subprocess
import sys
import threading
from collections import defaultdict
from contextlib import ExitStack

import pytest
from kit.clients import traced_saga
from kit.clients.applications import SagaWorker, dsn_of, eventually
from kit.clients.traced_saga import STEPS, traced
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster

import phantomdb

LEASE_S = 1
#: Makes a worker kill itself when a step ends: `_store` returns before COMMIT, `_apply` after.
#: Its deaths never count as attempts.
CRASHING = """
import os, sys
sys.path.append({kit!r})
from traced_saga import traced
from phantomdb.sagas import crashes
from phantomdb.sagas.runner import Runner

crashes.INTERRUPTIONS_MAX = 100
original = Runner.{method}

def crash(*arguments):
    original(*arguments)
    if getattr(arguments[-1].event, "kind", None) != "interrupted":
        os.kill(os.getpid(), 9)

Runner.{method} = crash
"""
KILLER = """
import os, time, phantomdb
job = phantomdb.Saga("job")

@job.step(external=True, retry=phantomdb.Retry(attempts=2))
def work(step):
    if step.input == "bad":
        time.sleep(0.2)
        os._exit(1)
    time.sleep(1)
"""


@pytest.fixture
def one_node(tmp_path):
    """Give a client and the DSN of a fresh node that has the table of the traced saga."""
    with running_cluster(tmp_path, nodes=1) as cluster:
        dsn = dsn_of(cluster.nodes)
        with phantomdb.connect(dsn) as db:
            db.run(lambda it: it.execute(traced_saga.TABLE))
            yield db, dsn


def start_worker(dsn, log, *options, module=traced_saga.__file__):
    return SagaWorker(module, dsn, log, "--lease", str(LEASE_S), *options)


def calls_in(directory):
    path = directory / "calls"
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def check(db, directory, plans):
    """Compare the states, the effects and the calls of all sagas with their plans."""
    effects, calls, keys = defaultdict(list), defaultdict(list), defaultdict(set)
    for number, what in db.read("SELECT number, what FROM trace ORDER BY number, rank"):
        effects[number].append(what)
    for number, what, key in calls_in(directory):
        keys[number, what.lstrip("-")].add(key)
        if what not in calls[number]:
            calls[number].append(what)
    assert all(len(seen) == 1 for seen in keys.values()), "a step saw two keys"
    assert len(set().union(*keys.values())) == len(keys), "two steps shared a key"
    states = dict(db.read("SELECT key::int, state FROM phantom_saga.saga"))
    assert len(states) == len(plans)
    for plan in plans:
        number, failing = plan["number"], plan.get("fails_at")
        done = list(STEPS[: STEPS.index(failing)] if failing else STEPS)
        undone = [f"-{name}" for name in reversed(done)] if failing else []
        assert states[number] == ("compensated" if failing else "done"), plan
        assert effects[number] == [what for what in done + undone if "d" in what], plan
        allowed = [done]
        if failing:
            certain, in_doubt = [*done, failing, *undone], [*done, failing, f"-{failing}", *undone]
            if "d" in failing or failing == STEPS[-1]:
                allowed = [certain]
            else:  # A refusal is certain unless an earlier attempt was interrupted.
                allowed = [certain, in_doubt] if plan["refuses"] else [in_doubt]
        assert calls[number] in allowed, plan


def draw_plans(count, draw):
    plans = [{"number": number, "sleep_s": draw.uniform(0, 0.1)} for number in range(count)]
    for plan in draw.sample(plans, count // 5):
        plan["fails_at"] = draw.choice(STEPS)
        plan["refuses"] = plan["fails_at"] == STEPS[-1] or draw.random() < 0.5
    return plans


def kill(worker):
    worker.kill()
    worker.start()


def pause(worker):
    """Freeze a worker for longer than its leases; returns the timer that resumes it."""
    worker.process.send_signal(signal.SIGSTOP)
    timer = threading.Timer(2 * LEASE_S, worker.process.send_signal, [signal.SIGCONT])
    timer.start()
    return timer


@pytest.mark.timeout(600)
@pytest.mark.parametrize(("count", "troubles"), [(30, 2), (500, 20)])
def test_sagas_finish_or_are_undone_while_workers_and_the_leader_die(
    tmp_path, record_property, count, troubles
):
    draw = random.Random(count)
    plans = draw_plans(count, draw)
    with running_cluster(tmp_path) as cluster, ExitStack() as stack:
        dsn = dsn_of(cluster.nodes)
        db = stack.enter_context(phantomdb.connect(dsn))
        db.run(lambda it: it.execute(traced_saga.TABLE), key="table")
        workers = [
            stack.enter_context(start_worker(dsn, tmp_path / f"w{n}.log", "--concurrency", "4"))
            for n in range(3)
        ]
        for worker in workers:
            worker.wait_ready()
        db.run(
            lambda it: [
                db.sagas.start(traced, plan, key=str(plan["number"]), connection=it)
                for plan in plans
            ],
            key="start",
        )

        def holding():
            """Return the workers that have a saga now."""
            rows = db.read("SELECT worker FROM phantom_saga.saga WHERE worker IS NOT NULL")
            pids = {int(name.rpartition(":")[2]) for (name,) in rows}
            return [worker for worker in workers if worker.process.pid in pids]

        # The moments are counted in calls, so the troubles fall inside the run on any machine.
        timers = []
        for turn, moment in enumerate(sorted(draw.sample(range(1, 4 * count), troubles))):
            eventually(lambda moment=moment: len(calls_in(tmp_path)) >= moment)
            if turn == troubles // 2:
                leader = leader_of(cluster, ROWS_GROUP)
                leader.kill()
            victim = draw.choice(holding() or workers)
            if turn % 2:
                timers.append(pause(victim))
            else:
                kill(victim)
        leader.start()
        leader.wait_ready()
        is_open = "SELECT 1 FROM phantom_saga.saga WHERE state IN ('running', 'compensating')"
        eventually(lambda: not db.read(is_open), 300)
        for timer in timers:
            timer.join()
        for worker in workers:
            worker.wait_ready()
        assert [worker.stop() for worker in workers] == [0, 0, 0]

        sql = "SELECT count(*) FROM phantom_saga.saga WHERE epoch > 1 AND state = 'done'"
        [(taken_over,)] = db.read(sql)
        record_property("taken over", taken_over)
        check(db, tmp_path, plans)
        assert taken_over, "the troubles hit no saga"


@pytest.mark.timeout(300)
def test_a_worker_is_killed_before_and_after_every_transition(one_node, tmp_path):
    db, dsn = one_node
    plan = {"number": 0, "fails_at": "x5", "refuses": False}
    handle = db.sagas.start(traced, plan, key="0")
    kit = traced_saga.__file__.removesuffix("traced_saga.py")
    revision = 0
    while handle.state() != "compensated":
        for method in ("_store", "_apply"):
            module = tmp_path / f"crash{method}.py"
            module.write_text(CRASHING.format(kit=kit, method=method))
            with start_worker(dsn, tmp_path / "w.log", module=module) as worker:
                assert worker.process.wait(60) == -signal.SIGKILL
            revision += method == "_apply"
            sql = "SELECT count(*) FROM phantom_saga.step WHERE event = 'interrupted'"
            assert db.read(f"SELECT revision - ({sql}) FROM phantom_saga.saga") == [(revision,)]
    assert revision == 4 + 2 + 5, "steps, failed attempts and compensations"
    check(db, tmp_path, [plan])


def test_a_step_that_kills_its_worker_uses_up_its_own_attempts_only(one_node, tmp_path):
    db, dsn = one_node
    module = tmp_path / "jobs.py"
    module.write_text(KILLER)
    job = runpy.run_path(str(module))["job"]
    handles = [db.sagas.start(job, it) for it in ("good", "bad", "good", "good")]
    deaths = 0
    with SagaWorker(module, dsn, tmp_path / "w.log", "--lease", "2") as worker:

        def have_ended():
            nonlocal deaths
            if worker.process.poll() is not None:
                deaths += 1
                worker.start()
            return all(it.state() != "running" for it in handles)

        eventually(have_ended, 240)
    assert [it.state() for it in handles] == ["done", "compensated", "done", "done"]
    assert (deaths, "WorkerLost" in handles[1].error()) == (2 + 2, True)
    failed = db.read("SELECT saga_id::text FROM phantom_saga.step WHERE event = 'failed'")
    assert failed == [(handles[1].id,)] * 2


@pytest.mark.timeout(120)
def test_a_worker_frozen_inside_a_transaction_blocks_nobody(one_node, tmp_path):
    db, dsn = one_node
    plan = {"number": 0, "sleep_s": 0.5}
    handle = db.sagas.start(traced, plan, key="0")
    module = tmp_path / "freeze.py"
    kit = traced_saga.__file__.removesuffix("traced_saga.py")
    # It stops while it holds the lock of the saga's row.
    module.write_text(CRASHING.format(kit=kit, method="_store").replace(", 9)", ", 19)"))
    with start_worker(dsn, tmp_path / "frozen.log", module=module) as frozen:
        eventually(lambda: calls_in(tmp_path))
        with start_worker(dsn, tmp_path / "other.log"):
            assert handle.wait(60) == "done"
        frozen.process.send_signal(signal.SIGCONT)
        eventually(lambda: "another worker has taken over" in frozen.log.read_text())
    check(db, tmp_path, [plan])


@pytest.mark.smoke
def test_sigterm_ends_a_worker_with_0_even_inside_a_long_step(one_node, tmp_path):
    db, dsn = one_node
    handle = db.sagas.start(traced, {"number": 0, "sleep_s": 3_600})
    with start_worker(dsn, tmp_path / "w.log", "--grace", "0.1") as worker:
        eventually(lambda: calls_in(tmp_path))
        assert worker.stop() == 0
    assert (handle.state(), db.read("SELECT * FROM trace")) == ("running", [])


@pytest.mark.timeout(300)
def test_the_demo_of_orders_passes_its_checks(tmp_path):
    command = [sys.executable, "-P", "-m", "phantomdb", "demo", "--load", "orders"]
    command += ["--directory", str(tmp_path / "demo")]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert ended.stdout.count("kill -9") == 2
