"""The processor time of job queues, beside release 0.2.0 and Redis with `appendfsync always`.

    PHANTOMDB_BENCH_BEFORE=RELEASE_VENV/bin/python pytest -s bench/suites/test_cache_queues.py

The three servers take turns, and the median of the rounds counts. Clients are not measured.
"""

import shutil
import statistics
import subprocess
from functools import partial
from pathlib import Path

import pytest
from kit import redis_load
from kit.builds import BEFORE, ROUNDS
from kit.cells import rate_and_cpu
from kit.cluster.nodes import running_cluster
from kit.harness.offline import install_node_modules, install_venv
from kit.redis.resp import redis_server
from kit.targets import known_miss, verdict

from phantomdb.tools.processes import COMMAND

ROOT = Path(__file__).parents[2]


def jobs(command, count, port):
    subprocess.run([*command, str(port), str(count)], check=True, timeout=600)
    return count


def hset(count, port):
    redis_load.run(port, count, "-r", 1_000, "HSET", "hash:__rand_int__", "field", "x" * 64)
    return count


@pytest.fixture
def loads(tmp_path):
    """Give functions that run some operations on a port, and return their number."""
    top = Path(shutil.copytree(ROOT / "tests" / "clients" / "queues", tmp_path / "programs"))
    install_node_modules(top)
    python = install_venv(top / "venv", top / "rq.txt")
    return {
        "BullMQ job": partial(jobs, ["node", top / "bullmq_load.js"], 300),
        "RQ job": partial(jobs, [python, top / "rq_load.py"], 50),
        "HSET by 50 clients": partial(hset, 10_000),
    }


@pytest.mark.skipif(not BEFORE, reason="PHANTOMDB_BENCH_BEFORE names no other build")
@pytest.mark.timeout(1_800)
def test_against_the_release_and_redis(tmp_path, loads):
    one_node = partial(running_cluster, nodes=1, serves_resp=True)
    with (
        redis_server(tmp_path, "--appendonly", "yes", "--appendfsync", "always") as peer,
        one_node(tmp_path / "other", command=(BEFORE, *COMMAND[1:])) as other,
        one_node(tmp_path / "installed") as installed,
    ):
        servers = [peer, *((it.resp.port, it.pid) for it in other.nodes + installed.nodes)]
        print("\n| Processor time | Redis 7 | Other build | Installed build |")
        verdicts = []
        for name, run in loads.items():
            _warm_up, *rounds = (
                [rate_and_cpu([pid], partial(run, port))[1] for port, pid in servers]
                for _ in range(1 + ROUNDS)
            )
            redis_us, old_us, new_us = map(statistics.median, zip(*rounds, strict=True))
            print(f"| {name} | {redis_us:,.0f} µs | {old_us:,.0f} µs | {new_us:,.0f} µs |")
            verdicts.append(verdict("cache_queues", name, old_us / new_us))
    print("\n".join(verdicts))
    known_miss(verdicts)
