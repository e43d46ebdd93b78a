"""Loads that are far larger than memory.

Four clients copy rows with random keys into a table with three indexes, 1,000 in each transaction,
while another inserts single rows. `PHANTOMDB_BENCH_ROWS` is their number, 8 million by default.

The last test fills one node, kills it, and adds a replica. `PHANTOMDB_BENCH_DATA_MIB` is its size,
2,048 by default. The disk needs three times as much.
"""

import os
import random
import time
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass
from functools import partial

import pytest
from kit.cells import elapsed_ms
from kit.cluster.gauges import MIB, metric, resident_mib, series
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, wait_ready, wait_until
from kit.endpoints import Endpoint, connect, peer_endpoint
from kit.targets import verdict

RUN_S = 7_200
pytestmark = pytest.mark.timeout(RUN_S)

ROWS = int(os.environ.get("PHANTOMDB_BENCH_ROWS", "8000000"))
DATA_MIB = int(os.environ.get("PHANTOMDB_BENCH_DATA_MIB", "2048"))
MEMORY_MIB = 256
CLIENTS = 4
BATCH_ROWS = 1_000
SCHEMA = """
CREATE TABLE events (id uuid PRIMARY KEY, account bigint, device int, token text, body text);
CREATE INDEX ON events (account);
CREATE INDEX ON events (device);
CREATE INDEX ON events (token);
"""


@dataclass(frozen=True)
class Outcome:
    """Rows a second in the first and the last fifth of a load, and its longest writes."""

    first_rate: float
    last_rate: float
    batch_ms: float
    single_ms: float

    def __str__(self):
        return " | ".join(f"{name} {value:,.0f}" for name, value in vars(self).items())


def copy(db, statement, data):
    with db.cursor().copy(statement) as stream:
        stream.write(data)


def copy_batches(endpoint, seed):
    """Return the duration and the end of each of one client's transactions."""
    bits, times = random.Random(seed).getrandbits, []
    with connect(endpoint) as db:
        for _ in range(ROWS // BATCH_ROWS // CLIENTS):
            lines = "".join(
                f"{bits(128):032x}\t{bits(40)}\t{bits(20)}\t{bits(64):x}\t{bits(400):x}\n"
                for _ in range(BATCH_ROWS)
            )
            took_ms = elapsed_ms(partial(copy, db, "COPY events FROM STDIN", lines))
            times.append((took_ms, time.monotonic()))
    return times


def load(endpoint):
    with connect(endpoint) as db, ThreadPoolExecutor(CLIENTS) as threads:
        db.execute(SCHEMA)
        began = time.monotonic()
        clients = [threads.submit(copy_batches, endpoint, seed) for seed in range(CLIENTS)]
        insert = partial(db.execute, "INSERT INTO events VALUES (gen_random_uuid(), 1, 1, '', '')")
        singles_ms = [elapsed_ms(insert)]
        while wait(clients, timeout=0.02).not_done:
            singles_ms.append(elapsed_ms(insert))
        batches = [batch for client in clients for batch in client.result()]
        [count] = db.execute("SELECT count(*) FROM events").fetchone()
        assert count == len(batches) * BATCH_ROWS + len(singles_ms)

    ends = [began, *sorted(end for _, end in batches)]
    fifth = len(batches) // 5
    return Outcome(
        first_rate=fifth * BATCH_ROWS / (ends[fifth] - ends[0]),
        last_rate=fifth * BATCH_ROWS / (ends[-1] - ends[-1 - fifth]),
        batch_ms=max(took_ms for took_ms, _ in batches),
        single_ms=max(singles_ms),
    )


def load_node(benchmark, node):
    outcome = benchmark.pedantic(load, [Endpoint(node.pg.port, [node.pid])], rounds=1)
    benchmark.extra_info.update(vars(outcome))
    print(f"\nPhantomDB: {outcome}")
    for name in (
        "flushed_bytes",
        "table_bytes_written",
        "writes_delayed",
        "apply_throttled_seconds",
    ):
        print(f"  {name}: {metric(node, f'phantomdb_{name}_total'):,}")
    print(verdict("large loads", "longest write, ms", max(outcome.batch_ms, outcome.single_ms)))
    return outcome


def test_random_keys_beside_postgres(benchmark, tmp_path):
    with running_cluster(tmp_path, nodes=1, memory_bytes=MEMORY_MIB * MIB) as cluster:
        own = load_node(benchmark, cluster.nodes[0])
    with peer_endpoint(shared_buffers=f"{MEMORY_MIB}MB") as endpoint:
        peer = load(endpoint)
    ratio = benchmark.extra_info["rate at the end"] = own.last_rate / peer.last_rate
    print(f"PostgreSQL: {peer}\n{verdict('large loads', 'rate at the end', ratio)}")


def test_random_keys_cause_no_election_on_three_nodes(benchmark, tmp_path):
    with running_cluster(tmp_path, memory_bytes=MEMORY_MIB * MIB) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        before = [series(node, "phantomdb_elections_total") for node in cluster.nodes]
        load_node(benchmark, leader)
        assert [series(node, "phantomdb_elections_total") for node in cluster.nodes] == before


def fill(endpoint):
    """Load rows of 4 KiB that do not compress, in key order."""
    draw = random.Random(1)
    with connect(endpoint) as db:
        db.execute("CREATE TABLE blobs (k int PRIMARY KEY, body bytea)")
        keys = range(DATA_MIB * 256)
        for first in keys[::16_384]:
            with db.cursor().copy("COPY blobs FROM STDIN (FORMAT binary)") as stream:
                stream.set_types(["int4", "bytea"])
                for key in keys[first : first + 16_384]:
                    stream.write_row((key, draw.randbytes(4_096)))


def test_a_full_node_restarts_and_gets_a_replica(benchmark, tmp_path):
    with running_cluster(tmp_path, nodes=1, memory_bytes=512 * MIB) as cluster:
        [node] = cluster.nodes
        endpoint = Endpoint(node.pg.port, [node.pid])

        def restart():
            node.kill()
            node.start()
            wait_ready(node, seconds=RUN_S)
            with connect(endpoint) as db:
                assert db.execute("SELECT max(k) + 1 FROM blobs").fetchone() == (DATA_MIB * 256,)

        def add_replica():
            joiner = cluster.add(wait=False)
            line = f"snapshot_installed of group {ROWS_GROUP}"
            wait_until(joiner, line, lambda: line in joiner.log.read_text(), seconds=RUN_S)
            joiner.wait_ready()

        def all_steps():
            steps = {"load": partial(fill, endpoint), "restart": restart, "replica": add_replica}
            for name, step in steps.items():
                took_s = benchmark.extra_info[f"{name} s"] = elapsed_ms(step) / 1_000
                peaks = [resident_mib(it)[1] for it in cluster.nodes]
                print(f"\n{name}: {took_s:,.1f} s; peak MiB of each node: {peaks}")

        benchmark.pedantic(all_steps, rounds=1)
