"""GET, SET and a long LRANGE beside Redis 7 with `appendfsync always`, by redis-benchmark.

There are 50 clients, values of 64 bytes, and 100,000 keys, which all exist. Three nodes keep three
copies, and the clients connect to one of them, which may or may not lead the keys' shard.
`PHANTOMDB_BENCH_NODES=1` leaves them out.
"""

import os
import random
from contextlib import ExitStack

import pytest
from kit import redis_load
from kit.cluster.nodes import running_cluster
from kit.endpoints import ROUNDS
from kit.redis.resp import Raw, redis_server
from kit.table import Cell, figures, row, times_figures, times_row
from kit.targets import DECLARED, verdict

NODES = int(os.environ.get("PHANTOMDB_BENCH_NODES", "3"))
KEYS = 100_000
ELEMENTS = 100_000
PEER = "Redis 7"
#: redis-benchmark's test, the depth of its pipelines, and the requests of one run of it.
CASES = {
    "GET": ("get", 1, 50_000),
    "GET, pipelines of 16": ("get", 16, 400_000),
    "SET": ("set", 1, 25_000),
    "SET, pipelines of 16": ("set", 16, 50_000),
}


def fill(port):
    with Raw(port) as raw:
        for first in range(0, KEYS, 50):
            pairs = ((f"key:{number:012}", "x" * 64) for number in range(first, first + 50))
            assert raw("MSET", *(word for pair in pairs for word in pair)) == "+OK"


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    """Give each server's port and processes."""
    with ExitStack() as stack:
        durable = ("--appendonly", "yes", "--appendfsync", "always")
        peer = stack.enter_context(redis_server(tmp_path_factory.mktemp("redis"), *durable))
        found = {PEER: (peer.port, [peer.pid])}
        for name, count in {"one node": 1, "three nodes": 3}.items():
            if count <= NODES:
                directory = tmp_path_factory.mktemp("nodes")
                cluster = running_cluster(directory, nodes=count, serves_resp=True)
                nodes = stack.enter_context(cluster).nodes
                found[name] = (nodes[0].resp.port, [node.pid for node in nodes])
        for port, _ in found.values():
            fill(port)
        yield found


def take(port, pids, test, depth, batch):
    """Return the commands per second, and the server's microseconds of processor time for each."""
    options = f"-c 50 -d 64 -r {KEYS} -P {depth} -t {test}"
    return redis_load.take(port, pids, batch, *options.split())[:2]


@pytest.mark.parametrize("case", CASES)
def test_commands_of_the_shortcut(benchmark, servers, case):
    taken = {name: [] for name in servers}

    def one_round():
        for name in random.sample(list(servers), len(servers)):
            taken[name].append(take(*servers[name], *CASES[case]))

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    cells = {name: Cell(*zip(*rounds, strict=True)) for name, rounds in taken.items()}
    benchmark.extra_info.update(figures(PEER, cells))
    print(f"\n{row(case, PEER, cells)}")
    for name, cell in cells.items():
        print(f"  {name}: {cell.spread} a second, {cell.cpu:.1f} us")
    if case in DECLARED["targets"]["cache_shortcut"]:
        print(verdict("cache_shortcut", case, cells["one node"].rate / cells[PEER].rate))


def test_lrange_of_a_long_list(benchmark, servers):
    """One client reads 100,000 numbers again and again."""
    times = {name: [] for name in servers}
    for port, _ in servers.values():
        with Raw(port) as raw:
            for first in range(0, ELEMENTS, 1_000):
                raw("RPUSH", "list", *range(first, first + 1_000))
            assert raw("LRANGE", "list", 0, -1) == [b"%d" % it for it in range(ELEMENTS)]

    def one_round():
        for name in random.sample(list(servers), len(servers)):
            taken = redis_load.take(*servers[name], 5, "-c", 1, "LRANGE", "list", 0, -1)
            times[name].append(1_000 / taken.rate)

    benchmark.pedantic(one_round, rounds=ROUNDS, iterations=1)
    benchmark.extra_info.update(found := times_figures(PEER, times))
    print(f"\n{times_row('LRANGE of 100,000', PEER, times)}")
    print(verdict("cache_shortcut", "time of LRANGE", found[f"one node / {PEER} p50"]))
