"""Search over one to four nodes: latency, throughput, scaling, and growth with the data.

Indexes have one copy of each shard, so that the nodes share the work. `PHANTOMDB_BENCH_DOCUMENTS`
is the largest usual size, 100,000 by default; the growth test goes to ten times that.
`PHANTOMDB_BENCH_S` is how long a cell takes. A target is printed, and never asserted.
"""

import math
import os
import re
import time
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

import pytest
from kit.cluster import running_cluster
from kit.search import MAPPINGS, corpus, send, wait_green
from kit.searching import QUERIES, aggregating, bulk_bodies, hammer, verdict

pytestmark = pytest.mark.timeout(1_800)

DOCUMENTS = int(os.environ.get("PHANTOMDB_BENCH_DOCUMENTS", "100000"))
SECONDS = float(os.environ.get("PHANTOMDB_BENCH_S", "5"))
MIXED = QUERIES["match"] | {"aggs": {"it": {"terms": {"field": "category"}}}}


@contextmanager
def nodes_of(directory, count):
    with running_cluster(directory / f"of{count}", nodes=count, serves_search=True) as cluster:
        yield cluster.nodes


def fill(nodes, documents, shards=4):
    """Return the name of a new index of these documents."""
    address, index = nodes[0].search, f"of-{len(documents)}"
    settings = {"number_of_shards": shards, "number_of_replicas": 0}
    assert send(address, "PUT", f"/{index}", {"settings": settings, "mappings": MAPPINGS})[0] == 200
    for text in bulk_bodies(documents):
        assert not send(address, "POST", f"/{index}/_bulk", text)[1]["errors"]
    wait_green(nodes[0], index)
    assert send(address, "GET", f"/{index}/_count")[1]["count"] == len(documents)
    return index


class BenchmarkDistributedSearchLatency:
    @pytest.mark.parametrize("count", [1, 2, 3, 4])
    def test_latency(self, tmp_path, count):
        with nodes_of(tmp_path, count) as nodes:
            for size in (DOCUMENTS // 10, DOCUMENTS // 2, DOCUMENTS):
                run = hammer(nodes, fill(nodes, corpus(size)), MIXED, seconds=SECONDS)
                print(f"{count} nodes, {size:7,} documents {run}")
        if count == 4:
            print(verdict("p99 in ms", run.ms(0.99), 50, at_most=True))


class BenchmarkDistributedSearchThroughput:
    def test_throughput(self, tmp_path):
        with nodes_of(tmp_path, 3) as nodes:
            index = fill(nodes, corpus(DOCUMENTS // 10), shards=3)
            for clients in (1, 5, 10, 25, 50):
                run = hammer(nodes, index, MIXED, seconds=SECONDS, clients=clients)
                print(f"{clients:2} clients {run}")


def test_scalability_validation(tmp_path):
    """The nodes share this machine's cores, so capacity is searches by the busiest node's time."""
    documents, capacities = corpus(DOCUMENTS), []
    for count in (1, 2, 4):
        with nodes_of(tmp_path, count) as nodes:
            run = hammer(nodes, fill(nodes, documents), MIXED, seconds=SECONDS, clients=8)
        capacities.append(len(run.latencies_s) / max(run.used_s))
        print(
            f"{count} nodes {run}  {capacities[-1]:.0f} searches a second of the busiest node's CPU"
        )
    print(verdict("2 nodes against 1", capacities[1] / capacities[0], 1.8))
    print(verdict("4 nodes against 2", capacities[2] / capacities[1], 1.8))


def test_aggregation_overhead(tmp_path):
    documents, medians = corpus(DOCUMENTS), []
    for count in (1, 3):
        with nodes_of(tmp_path, count) as nodes:
            run = hammer(nodes, fill(nodes, documents, 3), aggregating("terms"), seconds=SECONDS)
        medians.append(run.ms())
        print(f"{count} nodes {run}")
    print(
        verdict(
            "3 nodes against 1, in % more", 100 * (medians[1] / medians[0] - 1), 10, at_most=True
        )
    )


def test_aggregation_accuracy(tmp_path):
    documents = corpus(DOCUMENTS)
    aggs = {kind: {kind: {"field": "price"}} for kind in ("sum", "percentiles")}
    aggs |= {kind: {kind: {"field": "user"}} for kind in ("terms", "cardinality")}
    with nodes_of(tmp_path, 3) as nodes:
        path = f"/{fill(nodes, documents)}/_search"
        found = send(nodes[0].search, "POST", path, {"size": 0, "aggs": aggs})[1]["aggregations"]
    users, prices = (
        Counter(it["user"] for it in documents.values()),
        sorted(it["price"] for it in documents.values()),
    )
    top = sorted(users.items(), key=lambda it: (-it[1], it[0]))[:10]
    assert [(it["key"], it["doc_count"]) for it in found["terms"]["buckets"]] == top
    assert found["sum"]["value"] == pytest.approx(math.fsum(prices), rel=1e-12)
    assert found["cardinality"]["value"] == pytest.approx(len(users), rel=0.025)
    assert found["percentiles"]["values"]["50.0"] == pytest.approx(
        prices[len(prices) // 2], rel=0.003
    )


def test_growth(tmp_path):
    figures = []
    for size in (DOCUMENTS, 10 * DOCUMENTS):
        documents = corpus(size)
        with nodes_of(tmp_path / str(size), 1) as nodes:
            began = time.perf_counter()
            index = fill(nodes, documents, shards=1)
            load_s = time.perf_counter() - began
            run = hammer(nodes, index, MIXED, seconds=SECONDS)
            peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{nodes[0].pid}/status").read_text())
        figures.append((load_s, run.ms(), int(peak[1]) / 1_024))
        print(
            f"{size:9,} documents: loaded in {load_s:.1f} s, {run}, peak {figures[-1][2]:.0f} MiB"
        )
    for name, small, large in zip(("load", "search", "memory"), *figures, strict=True):
        print(verdict(f"{name} with ten times the data", large / small, 10, at_most=True))
