"""sysbench with 64 clients, beside PostgreSQL 15.

On the slow disk, reads and syncs take 1 ms, the page cache is hidden, and the tables are eight
times as large as `--memory` and as `shared_buffers`. `PHANTOMDB_BENCH_ROWS` is the size of each of
the four tables there, 550,000 by default.

In memory, three nodes meet PostgreSQL with two standbys, and the clients use the leader.
"""

import os
import re
import shutil
import statistics
import subprocess
from contextlib import ExitStack
from unittest import mock

import pytest
from kit.cells import SECONDS
from kit.cluster.nodes import running_cluster
from kit.cluster.shims.slow_reads import slow_disk
from kit.cpu import settle, used_s
from kit.endpoints import (
    PEER,
    REPLICATED,
    Endpoint,
    connect,
    measure_loads,
    peer_endpoint,
    replicated_endpoint,
    three_endpoints,
)
from kit.targets import verdict

from phantomdb.tools.processes import COMMAND

ROWS = int(os.environ.get("PHANTOMDB_BENCH_ROWS", "550000"))
ROWS_IN_MEMORY = 50_000
MEMORY_MIB = 64
DELAY_US = 1_000
LOADS = {
    "select by key": "oltp_point_select",
    "ten lookups by index": "select_random_points",
    "read only": "oltp_read_only",
    "update of an indexed column": "oltp_update_index",
    "write only": "oltp_write_only",
    "read and write": "oltp_read_write",
}


def sysbench(endpoint, rows, script, *arguments):
    server = ["--pgsql-host=127.0.0.1", f"--pgsql-port={endpoint.port}", "--db-driver=pgsql"]
    login = ["--pgsql-user=postgres", f"--pgsql-db={endpoint.database}"]
    data = ["--tables=4", f"--table-size={rows}", "--rand-type=uniform"]
    command = ["sysbench", script, *server, *login, *data, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=1_200)
    assert done.returncode == 0, done.stdout[-2_000:] + done.stderr
    return done.stdout


def take(endpoint, rows, script):
    """Return the transactions a second, and the microseconds of processor time for each."""
    before_s = used_s(endpoint.pids)
    output = sysbench(
        endpoint, rows, script, "--threads=64", f"--time={max(1, round(SECONDS))}", "run"
    )
    count, rate = re.search(r"transactions: +(\d+) +\(([\d.]+) per sec", output).groups()
    return float(rate), (used_s(endpoint.pids) - before_s) / int(count) * 1e6


def fill(endpoint, rows):
    assert shutil.which("sysbench"), "apt-get install sysbench"
    sysbench(endpoint, rows, "oltp_read_write", "--threads=2", "prepare")
    with connect(endpoint) as db:
        db.execute("VACUUM ANALYZE")
    settle(endpoint.pids)


@pytest.fixture
def endpoints(tmp_path):
    with ExitStack() as stack:
        disk = stack.enter_context(slow_disk())
        with mock.patch.dict(os.environ, disk.environment):
            peer = stack.enter_context(peer_endpoint(shared_buffers=f"{MEMORY_MIB}MB"))
        options = {"command": (*disk.prefix, *COMMAND), "memory_bytes": MEMORY_MIB << 20}
        [node] = stack.enter_context(running_cluster(tmp_path, nodes=1, **options)).nodes
        both = {PEER: peer, "one node": Endpoint(node.pg.port, [node.pid])}
        for endpoint in both.values():
            fill(endpoint, ROWS)
        disk.read_us = disk.sync_us = DELAY_US
        yield both
        disk.read_us = disk.sync_us = 0


@pytest.mark.timeout(3_600)
def test_on_a_slow_disk(benchmark, endpoints):
    compare(benchmark, endpoints, ROWS, "sysbench")


@pytest.mark.timeout(1_800)
def test_in_memory(benchmark, tmp_path):
    with replicated_endpoint() as peer, three_endpoints(tmp_path) as (leader, _):
        both = {REPLICATED: peer, "three nodes": leader}
        for endpoint in both.values():
            fill(endpoint, ROWS_IN_MEMORY)
        compare(benchmark, both, ROWS_IN_MEMORY, "sysbench in memory")


def compare(benchmark, endpoints, rows, target):
    """Run all loads on two endpoints, of which the first is the peer."""
    cells = measure_loads(benchmark, endpoints, LOADS, lambda at, script: take(at, rows, script))
    ratios = {load: own.rate / peer.rate for load, (peer, own) in cells.items()}
    summary = {
        "geometric mean": statistics.geometric_mean(ratios.values()),
        "slowest load": min(ratios.values()),
    }
    benchmark.extra_info.update(ratios | summary)
    for name, value in summary.items():
        print(verdict(target, name, value))
