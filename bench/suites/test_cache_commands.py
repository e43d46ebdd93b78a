"""The Redis commands that Python serves, beside Redis 7 with `appendfsync always`.

redis-benchmark's 50 clients connect to one node. The second test shows
whether such load delays an election, which Python's one thread also schedules.
"""

import os
import statistics
import subprocess
import time
from contextlib import ExitStack, contextmanager

from kit import redis_load
from kit.cluster.gauges import metric
from kit.cluster.nodes import (
    LOOK_S,
    ROWS_GROUP,
    leader_of,
    running_cluster,
    wait_caught_up,
    wait_until,
)
from kit.redis.resp import Raw, redis_server
from kit.table import Cell, row
from kit.targets import verdict

from phantomdb.client import view

BATCH = 5_000
SPREAD = ("-r", 1_000)
KILLS = int(os.environ.get("PHANTOMDB_BENCH_KILLS", "5"))
VALUE = "x" * 64
#: In this order, since the reads need the writes' data. `__rand_int__` takes 1,000 values.
COMMANDS = {
    "HSET, many hashes": ("HSET", "hash:__rand_int__", "field", VALUE),
    "HGET, many hashes": ("HGET", "hash:__rand_int__", "field"),
    "LPUSH, one list": ("LPUSH", "list", VALUE),
    "LRANGE of 100": ("LRANGE", "list", "0", "99"),
    "RPOP, one list": ("RPOP", "list"),
    "SADD, one set": ("SADD", "set", "__rand_int__"),
    "ZADD, one sorted set": ("ZADD", "sorted", "__rand_int__", "__rand_int__"),
    "EXPIRE": ("EXPIRE", "hash:__rand_int__", "1000"),
    "EVAL of one INCR": ("EVAL", "return redis.call('incr', KEYS[1])", "1", "n:__rand_int__"),
}


def measure(port, pid, words):
    def prepare():
        # Otherwise the list could run empty.
        if words[0] == "RPOP":
            redis_load.run(port, BATCH, *COMMANDS["LPUSH, one list"])

    return redis_load.take(port, [pid], BATCH, *SPREAD, *words, prepare=prepare)


def test_commands_served_by_python(tmp_path):
    durable = ("--appendonly", "yes", "--appendfsync", "always")
    with (
        redis_server(tmp_path, *durable) as peer,
        running_cluster(tmp_path, nodes=1, serves_resp=True) as cluster,
    ):
        [node] = cluster.nodes
        with Raw(node.resp.port) as raw:
            assert raw("DBSIZE") == ":0"
        servers = {"Redis 7": peer, "one node": (node.resp.port, node.pid)}
        print("\n| Commands per second | Redis 7 | one node |")
        rates = []
        for name, words in COMMANDS.items():
            taken = {it: measure(*server, words) for it, server in servers.items()}
            cells = {server: Cell([it.rate], [it.cpu_us]) for server, it in taken.items()}
            print(row(name, "Redis 7", cells))
            rates.append(cells["one node"].rate)
        print(verdict("cache_commands", "slowest command, per second", min(rates)))
        with Raw(node.resp.port) as raw:
            # The last command was the script.
            assert sum(map(int, raw("MGET", *raw("KEYS", "n:*")))) == taken["one node"].requests


@contextmanager
def loaded(nodes):
    """Keep Python busy on some nodes, with scripts and with commands that need no leader."""
    with ExitStack() as stack:
        for node in nodes:
            for words in (COMMANDS["EVAL of one INCR"], ("-P", "16", "CLIENT", "INFO")):
                command = redis_load.command(node.resp.port, *SPREAD, "-l", *words)
                load = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
                stack.callback(load.kill)
        time.sleep(0.5)
        yield


def failover_s(cluster, *, is_loaded):
    victim = leader_of(cluster, ROWS_GROUP)
    others = [node for node in cluster.nodes if node is not victim]

    def is_led():
        groups = view.ask(others[0].admin, LOOK_S).groups
        return all(group.leader not in (None, victim.name) for group in groups)

    with loaded(others if is_loaded else []):
        began = time.monotonic()
        victim.kill()
        wait_until(others[0], "all groups have leaders", is_led)
        took_s = time.monotonic() - began
    alone = sum(metric(node, "phantomdb_elections_alone_total") for node in others)
    print(f"loaded: {is_loaded}, {took_s:.2f} s; campaigns without Python so far: {alone}")
    victim.start()
    victim.wait_ready()
    wait_caught_up(cluster, victim)
    return took_s


def test_elections_under_load(tmp_path):
    with running_cluster(tmp_path, serves_resp=True) as cluster:
        with Raw(cluster.nodes[0].resp.port) as raw:
            assert raw("DBSIZE") == ":0"
        times = [[failover_s(cluster, is_loaded=it) for it in (False, True)] for _ in range(KILLS)]
    idle, busy = map(statistics.median, zip(*times, strict=True))
    print(f"\nkill to new leaders: idle {idle:.2f} s, loaded {busy:.2f} s ({busy / idle:.2f}x)")
