"""The delay that a row of 64 MiB causes other clients, beside PostgreSQL.

One client moves the row on each path. Meanwhile a second one reads a small row by its key, and a
third inserts small rows. The figures are their longest statements, as medians over the rounds.
"""

import json
import multiprocessing
import random
import statistics
import time
from contextlib import contextmanager
from functools import partial

import pytest
from kit.cells import elapsed_ms, rounds
from kit.cluster.gauges import MIB
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster
from kit.endpoints import Endpoint, connect, peer_endpoint

pytestmark = pytest.mark.timeout(1_800)

SCHEMA = """
CREATE TABLE large (k serial PRIMARY KEY, v bytea, document jsonb);
CREATE TABLE small (k serial PRIMARY KEY);
INSERT INTO small DEFAULT VALUES
"""
PROBES = ["SELECT FROM small WHERE k = 1", "INSERT INTO small DEFAULT VALUES"]
INSERT = "INSERT INTO large (v) VALUES (%s)"
SELECT = "SELECT v FROM large WHERE k = 0"


def repeat(endpoint, statement, longest_ms):
    with connect(endpoint) as db:
        while True:
            took_ms = elapsed_ms(partial(db.execute, statement))
            longest_ms.value = max(longest_ms.value, took_ms)
            time.sleep(0.002)


@contextmanager
def probe(endpoint, statement):
    """Repeat a statement in a process of its own, which the large client's copies cannot delay."""
    processes = multiprocessing.get_context("fork")
    longest_ms = processes.Value("d")
    process = processes.Process(target=repeat, args=(endpoint, statement, longest_ms))
    process.start()
    try:
        yield longest_ms
        assert process.is_alive()
    finally:
        process.kill()
        process.join()


def paths(db):
    value = random.Random(1).randbytes(64 * MIB)
    text = "\\x" + value.hex()
    document = json.dumps(["x" * 1_000] * 64_000)
    db.execute("INSERT INTO large (k, v) VALUES (0, %s)", [value])
    db.execute("INSERT INTO large (k, document) VALUES (-1, %s)", [document])

    def copy_in():
        with db.cursor().copy("COPY large (v) FROM STDIN") as stream:
            stream.write(f"\\{text}\n")

    def copy_out():
        with db.cursor().copy(f"COPY ({SELECT}) TO STDOUT") as stream:
            assert sum(map(len, stream)) > len(text)

    return {
        "INSERT, binary": partial(db.execute, INSERT, [value]),
        "INSERT, text": partial(db.execute, INSERT, [text]),
        "INSERT, jsonb": partial(
            db.execute, "INSERT INTO large (document) VALUES (%s)", [document]
        ),
        "SELECT, binary": partial(db.execute, SELECT, binary=True),
        "SELECT, text": partial(db.execute, SELECT),
        "SELECT, jsonb": partial(db.execute, "SELECT document FROM large WHERE k = -1"),
        "COPY FROM": copy_in,
        "COPY TO": copy_out,
    }


def measure(endpoint):
    """Return the longest read and the longest write beside each path."""

    def longest(run):
        read.value = write.value = 0
        run()
        time.sleep(0.5)
        return read.value, write.value

    with connect(endpoint) as db:
        db.execute(SCHEMA)
        with probe(endpoint, PROBES[0]) as read, probe(endpoint, PROBES[1]) as write:
            found = {it: [longest(run) for _ in range(rounds(3))] for it, run in paths(db).items()}
    return {it: list(map(statistics.median, zip(*ms, strict=True))) for it, ms in found.items()}


def through_node(directory, nodes):
    """Measure a single node, or a follower."""
    with running_cluster(directory, nodes=nodes) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        node = next((it for it in cluster.nodes if it is not leader), leader)
        return measure(Endpoint(node.pg.port, [node.pid]))


def test_the_longest_waits_beside_a_large_row(benchmark, tmp_path):
    def all_systems():
        with peer_endpoint() as endpoint:
            peer = measure(endpoint)
        one, three = (through_node(tmp_path / str(it), it) for it in (1, 3))
        return {"PostgreSQL": peer, "one node": one, "a follower": three}

    results = benchmark.pedantic(all_systems, rounds=1)
    benchmark.extra_info.update(results)
    print(f"\n| read / write, ms | {' | '.join(results)} |")
    for path in results["PostgreSQL"]:
        cells = ("{:,.0f} / {:,.0f}".format(*it[path]) for it in results.values())
        print(f"| {path} | {' | '.join(cells)} |")
