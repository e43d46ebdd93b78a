"""Redis, search and console pages run in a child of the node, whose faults stay there."""

import base64
import json
import os
import signal
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from random import Random

import pytest
from kit.cluster.console import fetch
from kit.cluster.gauges import metric
from kit.cluster.nodes import leader_of, running_cluster, session, wait_until
from kit.cluster.runbooks import quoted_in
from kit.cluster.serving import FAULTY, child_of, children_of, is_alive
from kit.redis.resp import Raw
from kit.search.indexes import client_of, corpus, load, search_metric, send

RESTARTS = "phantomdb_serving_restarts_total"
RUNBOOK = "The serving process restarts"
WAITS = "SELECT count(*) FROM pg_locks WHERE NOT granted"


def faulty(directory, nodes=1):
    return running_cluster(
        directory, nodes=nodes, command=FAULTY, serves_resp=True, serves_search=True
    )


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with faulty(tmp_path_factory.mktemp("serving")) as cluster:
        yield cluster.nodes[0]


def terms(cluster):
    return [
        metric(leader_of(cluster, it), f'phantomdb_group_term{{group="{it}"}}') for it in (1, 2)
    ]


def wait_replaced(node, old):
    wait_until(node, "the process has ended", lambda: not is_alive(old))
    wait_until(
        node,
        "another process is ready",
        lambda: children_of(node) and metric(node, "phantomdb_serving_up") == 1,
    )


def restart(node):
    old = child_of(node)
    old.kill()
    wait_replaced(node, old)


def is_logged(node, cause):
    """Whether the log has a restart for a cause that the runbook lists."""
    event, cause = (quoted_in(RUNBOOK, it) for it in ("serving_restarted", cause))
    return f"{event}: the process {cause}" in node.log.read_text()


def wait_computing(node, child):
    before = child.cpu_times().user
    wait_until(node, "the process computes", lambda: child.cpu_times().user > before + 0.2)


def wait_for_lock_waits(node, db, count):
    wait_until(node, f"{count} lock waits", lambda: db.execute(WAITS).fetchone() == (count,))


def request(method, path, body):
    return (
        f"{method} {path} HTTP/1.1\r\nHost: h\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
    )


@pytest.mark.slow
def test_a_loop_in_request_code_fails_only_its_request(node):
    child, before = child_of(node), metric(node, "phantomdb_serving_interrupts_total")
    with Raw(node.resp.port) as raw:
        assert raw("PING") == "+PONG"
        status, reply = send(node.search, "POST", "/_search", b'"spin"')
        assert status >= 400
        assert "300 ms" in reply["error"]["reason"]
        assert raw("HSET", "looped", "f", 1) == ":1"
    assert child_of(node) == child
    assert metric(node, "phantomdb_serving_interrupts_total") == before + 1


def test_an_allocation_beyond_the_backstop_fails_only_its_request(node):
    child = child_of(node)
    assert send(node.search, "POST", "/_search", b'"allocate"')[0] == 500
    assert "MemoryError" in node.log.read_text()
    assert send(node.search, "GET", "/")[0] == 200
    assert child_of(node) == child


@pytest.mark.slow
def test_a_process_killed_during_exec_leaves_no_write_and_no_lock(node):
    with Raw(node.resp.port) as raw, session(node) as db, session(node) as holder:
        db.execute("CREATE TABLE held (id text PRIMARY KEY, n int)")
        db.execute("ALTER TABLE held SET (phantom.key_prefix = 'held:')")
        db.execute("INSERT INTO held VALUES ('a', 0), ('b', 0)")
        assert raw("HSET", "counted", "f", 1) == ":1"
        commands = metric(node, "phantomdb_resp_commands_total")
        with holder.transaction():
            holder.execute("SELECT FROM held WHERE id = 'b' FOR UPDATE")
            queued = [["MULTI"], ["HSET", "held:a", "n", 1], ["HSET", "held:b", "n", 1]]
            assert raw.pipeline(queued) == ["+OK", "+QUEUED", "+QUEUED"]
            raw.send("EXEC")
            wait_for_lock_waits(node, db, 1)
            restart(node)
            with pytest.raises((EOFError, ConnectionError)):
                raw.read()
            wait_for_lock_waits(node, db, 0)
        rows = db.execute("SELECT id, n FROM held ORDER BY id FOR UPDATE NOWAIT").fetchall()
        assert rows == [("a", 0), ("b", 0)]
    with Raw(node.resp.port) as raw:
        assert raw("HGET", "held:a", "n") == b"0", "the new process knows the bound tables"
    assert metric(node, "phantomdb_resp_commands_total") > commands, "counters go on"
    assert is_logged(node, "ended by signal 9")


@pytest.mark.slow
def test_a_read_stops_when_its_client_leaves_and_a_write_goes_on(node):
    with client_of(node) as client:
        index = load(client, corpus(3))
    address, before = (node.search.host, node.search.port), search_metric(node, "cancelled_total")
    with session(node) as holder:
        with holder.transaction():
            holder.execute(f'SELECT FROM es."{index}" FOR UPDATE'.encode())
            with socket.create_connection(address, 45) as writer:
                writer.sendall(request("PUT", f"/{index}/_doc/1", '{"n": 77}'))
            with socket.create_connection(address, 45) as reader:
                path = "/_cluster/health?wait_for_nodes=9&timeout=60s"
                reader.sendall(request("GET", path, ""))
                reader.shutdown(socket.SHUT_WR)
                assert b"task_cancelled_exception" in reader.makefile("rb").read()
        assert search_metric(node, "cancelled_total") == before + 1
        get = f"/{index}/_source/1"
        wait_until(node, "it is written", lambda: send(node.search, "GET", get)[1] == {"n": 77})


@pytest.mark.slow
def test_the_pins_of_a_lost_scroll_are_released_and_a_point_in_time_stays(node):
    with client_of(node) as client:
        index = load(client, corpus(3))
    point = send(node.search, "POST", f"/{index}/_pit?keep_alive=10m")[1]["id"]
    scroll = send(node.search, "POST", f"/{index}/_search?scroll=10m", {"size": 1})[1]["_scroll_id"]
    pinned = json.dumps([scroll, 600_000, *json.loads(base64.urlsafe_b64decode(point))[2:]])
    in_scroll = {"pit": {"id": base64.urlsafe_b64encode(pinned.encode()).decode()}}
    assert send(node.search, "POST", "/_search", in_scroll)[0] == 200
    metric(node, RESTARTS)  # Collects a report, which lists the scroll.
    restart(node)
    assert send(node.search, "POST", "/_search/scroll", {"scroll_id": scroll})[0] == 404
    wait_until(
        node, "the pin is gone", lambda: send(node.search, "POST", "/_search", in_scroll)[0] == 404
    )
    assert send(node.search, "POST", "/_search", {"pit": {"id": point}})[0] == 200


@pytest.mark.slow
def test_a_stopped_process_is_replaced(node):
    child, restarts = child_of(node), metric(node, RESTARTS)
    child.suspend()
    wait_replaced(node, child)
    assert metric(node, RESTARTS) == restarts + 1
    assert "the process was stopped for 2 s" in node.log.read_text()


@pytest.mark.slow
def test_a_paused_node_keeps_its_process(node):
    child = child_of(node)
    os.killpg(node.pid, signal.SIGSTOP)
    time.sleep(3)
    os.killpg(node.pid, signal.SIGCONT)
    node.watch(1)
    assert send(node.search, "GET", "/")[0] == 200
    assert child_of(node) == child


@pytest.mark.slow
def test_sql_metrics_and_leaderships_go_on_while_the_processes_are_stuck(tmp_path):
    with faulty(tmp_path, nodes=3) as cluster, ThreadPoolExecutor(3) as threads:
        before, children = terms(cluster), [child_of(it) for it in cluster.nodes]
        node, child = cluster.nodes[0], children[0]
        with session(node) as db:
            hanging = [
                threads.submit(send, it.search, "POST", "/_search", b'"hang"')
                for it in cluster.nodes
            ]
            wait_computing(node, child)
            db.execute("CREATE TABLE t (k int PRIMARY KEY)")
            assert db.execute("SELECT count(*) FROM t a JOIN t b USING (k)").fetchone() == (0,)
            assert metric(node, RESTARTS) == 0, "all of that was answered before the kill"
        for each, old, answer in zip(cluster.nodes, children, hanging, strict=True):
            status, reply = answer.result()
            assert (status, "unknown" in reply["error"]) == (500, True)
            wait_replaced(each, old)
            assert metric(each, RESTARTS) == 1
            assert is_logged(each, "computed for too long")
        assert terms(cluster) == before
        with Raw(node.resp.port) as subscriber, Raw(cluster.nodes[1].resp.port) as publisher:
            subscriber("SUBSCRIBE", "news")
            publisher("PUBLISH", "news", "again")
            assert subscriber.read() == [b"message", b"news", b"again"]
        assert send(node.search, "GET", "/_cluster/health")[1]["number_of_nodes"] == 3


@pytest.mark.slow
def test_transactions_stay_whole_while_the_process_is_killed(tmp_path):
    keys, draw = [f"key{n}" for n in range(8)], Random(1)
    transaction = [["MULTI"], *(["HINCRBY", key, "n", 1] for key in keys), ["EXEC"]]
    acknowledged = [0]

    def write_until_disconnected():
        with suppress(EOFError, ConnectionError), Raw(node.resp.port) as raw:
            while True:
                acknowledged[0] += isinstance(raw.pipeline(transaction)[-1], list)

    with faulty(tmp_path) as cluster, ThreadPoolExecutor(1) as thread:
        [node] = cluster.nodes
        for kills in range(1, 6):
            writer, before = thread.submit(write_until_disconnected), acknowledged[0]
            wait_until(node, "some commit", lambda before=before: acknowledged[0] > before + 3)
            node.watch(draw.random() / 20)
            restart(node)
            writer.result()
            with Raw(node.resp.port) as raw:
                read = [["MULTI"], *(["HINCRBY", key, "n", 0] for key in keys), ["EXEC"]]
                [count] = set(raw.pipeline(read)[-1])
            assert acknowledged[0] <= int(count[1:]) <= acknowledged[0] + kills


@pytest.mark.slow
def test_a_stuck_process_does_not_outlive_its_killed_node(tmp_path):
    with faulty(tmp_path) as cluster:
        [node] = cluster.nodes
        child = child_of(node)
        with socket.create_connection((node.search.host, node.search.port), 45) as client:
            client.sendall(request("POST", "/_search", '"hang"'))
            wait_computing(node, child)
            node.kill()
        deadline = time.monotonic() + 30
        while is_alive(child) and time.monotonic() < deadline:
            time.sleep(0.02)
        if is_alive(child):
            child.kill()
            pytest.fail("the process has outlived its node")


@pytest.mark.slow
def test_a_signal_to_the_whole_group_lets_requests_finish(tmp_path):
    with faulty(tmp_path) as cluster:
        [node] = cluster.nodes
        child = child_of(node)
        with Raw(node.resp.port) as raw:
            raw.send("BLPOP", "never", 0)
            wait_until(node, "it blocks", lambda: metric(node, "phantomdb_resp_blocked_clients"))
            os.killpg(node.pid, signal.SIGTERM)
            assert raw.read() == "*-1"
        assert node.wait_stopped() == 0
        assert not child.is_running()
        assert "serving_restarted" not in node.log.read_text()


@pytest.mark.slow
def test_a_node_without_those_listeners_has_no_child_until_a_page_is_loaded(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        assert metric(node, "phantomdb_serving_up") == 0
        assert not children_of(node)
        assert fetch(node, "/ui")[0] == 200
        restart(node)
        assert fetch(node, "/ui/search")[0] == 200


@pytest.mark.parametrize("task", ["report to peers", "report to the node"], ids=["node", "child"])
def test_the_periodic_tasks_of_both_processes_show_their_last_success(node, task):
    assert 0 <= metric(node, f'phantomdb_task_success_age_seconds{{task="{task}"}}') < 30
