"""sysbench with 64 clients on a disk whose reads and syncs take 1 ms, beside PostgreSQL 15.

The tables are eight times as large as `--memory` and as `shared_buffers`, and the page cache is
hidden. `PHANTOMDB_BENCH_ROWS` is the size of each of the four tables, 550,000 by default.
"""

import os
import re
import shutil
import statistics
import subprocess
from contextlib import ExitStack
from unittest import mock

import pytest
from kit.cells import SECONDS, rounds
from kit.cluster import running_cluster
from kit.cpu import settle, used_s
from kit.endpoints import PEER, Endpoint, connect, peer_endpoint
from kit.shims.slow_reads import slow_disk
from kit.table import Cell, row
from kit.targets import verdict

from phantomdb.tools.processes import COMMAND

ROWS = int(os.environ.get("PHANTOMDB_BENCH_ROWS", "550000"))
MEMORY_MIB = 64
DELAY_US = 1_000
OWN = "one node"
LOADS = {
    "select by key": "oltp_point_select",
    "ten lookups by index": "select_random_points",
    "read only": "oltp_read_only",
    "update of an indexed column": "oltp_update_index",
    "write only": "oltp_write_only",
    "read and write": "oltp_read_write",
}


def sysbench(endpoint, script, *arguments):
    server = ["--pgsql-host=127.0.0.1", f"--pgsql-port={endpoint.port}", "--db-driver=pgsql"]
    login = ["--pgsql-user=postgres", f"--pgsql-db={endpoint.database}"]
    data = ["--tables=4", f"--table-size={ROWS}", "--rand-type=uniform"]
    command = ["sysbench", script, *server, *login, *data, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=1_200)
    assert done.returncode == 0, done.stdout[-2_000:] + done.stderr
    return done.stdout


def take(endpoint, script):
    """Return the transactions a second, and the microseconds of processor time for each."""
    before_s = used_s(endpoint.pids)
    output = sysbench(endpoint, script, "--threads=64", f"--time={max(1, round(SECONDS))}", "run")
    count, rate = re.search(r"transactions: +(\d+) +\(([\d.]+) per sec", output).groups()
    return float(rate), (used_s(endpoint.pids) - before_s) / int(count) * 1e6


@pytest.fixture
def endpoints(tmp_path):
    assert shutil.which("sysbench"), "apt-get install sysbench"
    with ExitStack() as stack:
        disk = stack.enter_context(slow_disk())
        with mock.patch.dict(os.environ, disk.environment):
            peer = stack.enter_context(peer_endpoint(shared_buffers=f"{MEMORY_MIB}MB"))
        options = {"command": (*disk.prefix, *COMMAND), "memory_bytes": MEMORY_MIB << 20}
        [node] = stack.enter_context(running_cluster(tmp_path, nodes=1, **options)).nodes
        both = {PEER: peer, OWN: Endpoint(node.pg.port, [node.pid])}
        for endpoint in both.values():
            sysbench(endpoint, "oltp_read_write", "--threads=2", "prepare")
            with connect(endpoint) as db:
                db.execute("VACUUM ANALYZE")
            settle(endpoint.pids)
        disk.read_us = disk.sync_us = DELAY_US
        yield both
        disk.read_us = disk.sync_us = 0


@pytest.mark.timeout(3_600)
def test_on_a_slow_disk(benchmark, endpoints):
    ratios = {}

    def all_loads():
        print(f"\n| | {' | '.join(endpoints)} |")
        for load, script in LOADS.items():
            taken = {name: [] for name in endpoints}
            for name in [*endpoints] * rounds(3):
                taken[name].append(take(endpoints[name], script))
            cells = {name: Cell(*zip(*found, strict=True)) for name, found in taken.items()}
            ratios[load] = cells[OWN].rate / cells[PEER].rate
            print(row(load, PEER, cells))

    benchmark.pedantic(all_loads, rounds=1, iterations=1)
    summary = {
        "geometric mean": statistics.geometric_mean(ratios.values()),
        "slowest load": min(ratios.values()),
    }
    benchmark.extra_info.update(ratios | summary)
    for name, value in summary.items():
        print(verdict("sysbench", name, value))
