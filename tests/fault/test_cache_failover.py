"""Redis clients while nodes are killed."""

import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from celery import chord
from kit.cluster.gauges import metric
from kit.cluster.nodes import WAIT_S, running_cluster, wait_until
from kit.cluster.shims.troubled import Trouble
from kit.redis import celery_tasks
from kit.redis.key_shards import a_follower, create_key_table, kill_a_shard_leader, shard_leaders
from kit.redis.resp import Raw, client

#: Too short for a node to count as stalled.
SLOW_SYNC_MS = 750
#: Each adds 1 to a counter and returns the sum: by the core, by Python, in EXEC, and in a script.
INCREMENTS = {
    "shortcut": [["INCR", "shortcut"]],
    "python": [["HINCRBY", "python", "n", 1]],
    "exec": [["MULTI"], *(["INCR", f"exec:{number}"] for number in range(4)), ["EXEC"]],
    "script": [["EVAL", "return redis.call('incr', KEYS[1])", 1, "script"]],
}


def test_increments_sum_exactly_across_failovers(tmp_path):
    sums = {name: [] for name in INCREMENTS}
    unknown, stop = {name: [] for name in INCREMENTS}, threading.Event()

    def count(name):
        with Raw(gateway.resp.port) as raw:
            while not stop.wait(0.01):
                reply = raw.pipeline(INCREMENTS[name])[-1]
                if isinstance(reply, list):
                    [reply] = set(reply)
                if reply.startswith(":"):
                    sums[name].append(int(reply[1:]))
                elif reply.startswith("-UNKNOWN"):
                    unknown[name].append(reply)
                else:
                    assert reply.startswith(("-TRYAGAIN", "-CLUSTERDOWN", "-READONLY"))

    def wait_for_progress():
        wanted = {name: len(found) + 20 for name, found in sums.items()}

        def has_progressed():
            assert not [it.result() for it in counting if it.done()]
            return all(len(sums[name]) >= wanted[name] for name in sums)

        wait_until(gateway, "all counters advance", has_progressed)

    with running_cluster(tmp_path, serves_resp=True) as cluster, ThreadPoolExecutor(8) as pool:
        gateway = cluster.nodes[0]
        create_key_table(gateway, shards=4)
        counting = [pool.submit(count, name) for name in list(INCREMENTS) * 2]
        try:
            for _ in range(3):
                wait_for_progress()
                victim = kill_a_shard_leader(cluster, gateway)
                wait_for_progress()
                victim.start()
                victim.wait_ready()
        finally:
            stop.set()
        assert [it.result() for it in counting] == [None] * 8
        with client(victim) as cache:
            stored = [
                cache.get("shortcut"),
                cache.hget("python", "n"),
                *cache.mget("exec:3", "script"),
            ]
    for name, total in zip(INCREMENTS, map(int, stored), strict=True):
        assert len(set(sums[name])) == len(sums[name]), f"{name} returned a sum twice"
        assert len(sums[name]) <= total <= len(sums[name]) + len(unknown[name]), name
    print({name: (len(sums[name]), unknown[name]) for name in sums})  # noqa: T201


@pytest.mark.parametrize(
    ("command", "reply", "stored", "has_ttl"),
    [
        (["HINCRBY", "key", "n", 1], ":2", b"2", False),
        (["HDEL", "key", "n"], ":1", None, False),
        (["EXPIRE", "key", 1_000], ":1", b"1", True),
    ],
    ids=["update", "delete", "expire"],
)
def test_a_write_of_a_remembered_row_is_answered_although_its_leader_dies_before_the_result(
    tmp_path, command, reply, stored, has_ttl
):
    """Job queues such as RQ end their workers on any error of such a write."""
    trouble = Trouble(tmp_path)
    with running_cluster(tmp_path, command=trouble.command, serves_resp=True) as cluster:
        gateway = a_follower(cluster)
        [leader] = shard_leaders(cluster, gateway)
        followers = [it.name for it in cluster.nodes if it is not leader]
        with Raw(gateway.resp.port) as raw:
            assert raw("HINCRBY", "key", "n", 1) == ":1"

            # The followers have the entry, but the leader dies before they acknowledge it.
            trouble.slow_syncs(followers, ms=SLOW_SYNC_MS)
            raw.send(*command)
            time.sleep(SLOW_SYNC_MS / 3 / 1_000)
            leader.kill()
            trouble.slow_syncs(followers, ms=0)
            assert raw.read() == reply

            # The next write would store whatever the node remembers of the row.
            assert raw("HSET", "key", "other", 1) == ":1"
        with client(gateway) as cache:
            assert cache.hget("key", "n") == stored
            assert cache.ttl("key") in (range(1, 1_001) if has_ttl else [-1])


def test_a_write_without_a_majority_is_never_called_failed_if_it_happens(tmp_path):
    with running_cluster(tmp_path, serves_resp=True) as cluster:
        gateway, *others = cluster.nodes
        with Raw(gateway.resp.port) as raw:
            assert raw("HINCRBY", "counter", "n", 1) == ":1"
            for node in others:
                node.pause()
            reply = raw("HINCRBY", "counter", "n", 1)
            assert raw("PING") == "+PONG"
            for node in others:
                node.resume()
            code = reply.split()[0]
            assert code in ("-UNKNOWN", "-CLUSTERDOWN", "-READONLY", "-TRYAGAIN")
            wait_until(
                gateway, "reads go on", lambda: isinstance(raw("HGET", "counter", "n"), bytes)
            )
            assert raw("HGET", "counter", "n") in ((b"1", b"2") if code == "-UNKNOWN" else (b"1",))


def test_a_stream_and_its_group_survive_and_no_ttl_ends_early_after_an_outage(tmp_path):
    with running_cluster(tmp_path, nodes=1, serves_resp=True) as cluster:
        [node] = cluster.nodes
        with Raw(node.resp.port) as raw:
            raw.pipeline([["XADD", "x", f"{it}-1", "n", it] for it in range(400)])
            raw("XGROUP", "CREATE", "x", "g", 0)
            raw("XREADGROUP", "GROUP", "g", "ann", "COUNT", 5, "STREAMS", "x", ">")
            before = raw("XINFO", "STREAM", "x", "FULL", "COUNT", 0)
        node.kill()
        time.sleep(6)  # The cluster's clock then runs fast for two minutes.
        node.start()
        node.wait_ready()
        with Raw(node.resp.port) as raw:
            assert raw("XINFO", "STREAM", "x", "FULL", "COUNT", 0) == before
            began = time.monotonic()
            assert raw("SET", "lock", 1, "NX", "PX", 10_000) == "+OK"
            assert raw("PSETEX", "long", 60_000, 1) == "+OK"
            assert 60_000 - 1_000 * (time.monotonic() - began) - 60 < int(raw("PTTL", "long")[1:])
            assert int(raw("PTTL", "long")[1:]) <= 60_001
            assert metric(node, "phantomdb_resp_shortcut_commands_total") >= 4
            wait_until(node, "the lock expires", lambda: raw("EXISTS", "lock") == ":0")
            assert time.monotonic() - began >= 9.98, "the agreed wall time is that precise"


# Celery leaves its connections to the garbage collector.
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::DeprecationWarning")
def test_celery_finishes_every_task_while_a_leader_is_killed(tmp_path):
    with running_cluster(tmp_path, serves_resp=True) as cluster:
        gateway = a_follower(cluster)
        url = f"redis://{gateway.resp}"
        app = celery_tasks.application(url)
        command = [sys.executable, "-m", "celery", "-A", "celery_tasks", "worker"]
        environment = os.environ | {"PHANTOMDB_TEST_RESP": url}
        with subprocess.Popen(
            [*command, "--pool", "threads", "--concurrency", "2"],
            cwd=Path(celery_tasks.__file__).parent,
            env=environment,
        ) as worker:
            try:
                total = app.tasks["total"]
                assert total.delay([1, 2]).get(2 * WAIT_S) == 3
                results = [total.delay([number, 1]) for number in range(30)]
                kill_a_shard_leader(cluster, gateway)
                results += [total.delay([number, 1]) for number in range(30, 60)]
                assert [result.get(WAIT_S) for result in results] == list(range(1, 61))
                assert chord(total.s([number]) for number in range(5))(total.s()).get(WAIT_S) == 10
                assert app.control.ping(timeout=WAIT_S, limit=1)
            finally:
                worker.kill()
                results = None
                app.close()
