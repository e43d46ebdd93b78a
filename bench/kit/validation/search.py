"""Measures search on one to four nodes. `hammer` checks that every answer is complete.

Indexes have one copy of each shard, so that the nodes share the work.
"""

import math
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import starmap
from pathlib import Path
from statistics import median

import pytest
from kit.cluster.nodes import running_cluster
from kit.cpu import settle
from kit.search.indexes import MAPPINGS, corpus, send, wait_green
from kit.searching import QUERIES, aggregating, bulk_bodies, hammer
from kit.validation.sizes import Figures, Sizes

from phantomdb.tools.processes import NodeProcess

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


def latency(directory: Path, sizes: Sizes, count: int) -> Figures:
    """One client on a tenth, a half and all of the documents. `p99_ms` is that of the last."""
    figures = {}
    with nodes_of(directory, count) as nodes:
        for size in (sizes.documents // 10, sizes.documents // 2, sizes.documents):
            run = hammer(nodes, fill(nodes, corpus(size)), MIXED, seconds=sizes.seconds)
            figures |= {f"d{size}_p50_ms": run.ms(), f"d{size}_per_s": run.rate}
    return figures | {"p99_ms": run.ms(0.99)}


def throughput(directory: Path, sizes: Sizes) -> Figures:
    """Searches per second of 1 to 50 clients, on three nodes with a tenth of the documents."""
    with nodes_of(directory, 3) as nodes:
        index = fill(nodes, corpus(sizes.documents // 10), shards=3)
        return {
            f"c{n}_per_s": hammer(nodes, index, MIXED, seconds=sizes.seconds, clients=n).rate
            for n in (1, 5, 10, 25, 50)
        }


def in_turns(
    directory: Path, sizes: Sizes, counts: Sequence[int], shards: int, take: Callable[..., float]
) -> list[list[float]]:
    """Call `take(nodes, index)` on clusters of these sizes in turn, and return each round's row.

    The clusters run at once, so that a change in the machine's speed affects them alike.
    """
    documents = corpus(sizes.documents)
    with ExitStack() as stack:
        clusters = [stack.enter_context(nodes_of(directory, count)) for count in counts]
        filled = [(nodes, fill(nodes, documents, shards)) for nodes in clusters]
        settle(node.pid for nodes in clusters for node in nodes)
        return [list(starmap(take, filled)) for _ in range(sizes.cells)]


def capacity(sizes: Sizes, nodes: Sequence[NodeProcess], index: str) -> float:
    """The nodes share this machine's cores, so capacity is searches by the busiest node's time."""
    run = hammer(nodes, index, MIXED, seconds=sizes.seconds, clients=8)
    return len(run.latencies_s) / max(run.used_s)


def scalability(directory: Path, sizes: Sizes) -> Figures:
    """The gain in capacity from twice the nodes."""
    rows = in_turns(directory, sizes, (1, 2, 4), 4, partial(capacity, sizes))
    return {
        "one_node_per_cpu_s": median(one for one, _, _ in rows),
        "two_nodes_to_one": median(two / one for one, two, _ in rows),
        "four_nodes_to_two": median(four / two for _, two, four in rows),
    }


def doubling(directory: Path, sizes: Sizes, count: int) -> tuple[float, float]:
    """Return the gain in capacity from twice `count` nodes: as one cluster, and as two.

    Separate clusters each have all documents and exchange nothing. Their gain therefore shows how
    much of a miss is due to shared cores, and to fewer clients for each node.
    """
    documents = corpus(sizes.documents)
    with ExitStack() as stack:
        first, second, joined = clusters = [
            stack.enter_context(nodes_of(directory / name, size))
            for name, size in (("first", count), ("second", count), ("joined", 2 * count))
        ]
        [index] = {fill(nodes, documents) for nodes in clusters}
        settle(node.pid for nodes in clusters for node in nodes)
        rows = [
            [capacity(sizes, nodes, index) for nodes in (first, joined, [*first, *second])]
            for _ in range(sizes.cells)
        ]
    return median(it / half for half, it, _ in rows), median(it / half for half, _, it in rows)


def aggregation_overhead(directory: Path, sizes: Sizes) -> Figures:
    """How much longer an aggregation over three shards takes on three nodes than on one."""

    def latency_ms(nodes: Sequence[NodeProcess], index: str) -> float:
        return hammer(nodes, index, aggregating("terms"), seconds=sizes.seconds).ms()

    rows = in_turns(directory, sizes, (1, 3), 3, latency_ms)
    return {
        "one_node_ms": median(one for one, _ in rows),
        "overhead_percent": 100 * median(three / one - 1 for one, three in rows),
    }


def aggregation_accuracy(directory: Path, sizes: Sizes) -> Figures:
    """Compare aggregations on three nodes with brute force; return the sketches' errors."""
    documents = corpus(sizes.documents)
    aggs = {kind: {kind: {"field": "price"}} for kind in ("sum", "percentiles")}
    aggs |= {kind: {kind: {"field": "user"}} for kind in ("terms", "cardinality")}
    with nodes_of(directory, 3) as nodes:
        path = f"/{fill(nodes, documents)}/_search"
        found = send(nodes[0].search, "POST", path, {"size": 0, "aggs": aggs})[1]["aggregations"]
    users = Counter(it["user"] for it in documents.values())
    prices = sorted(it["price"] for it in documents.values())
    top = sorted(users.items(), key=lambda it: (-it[1], it[0]))[:10]
    assert [(it["key"], it["doc_count"]) for it in found["terms"]["buckets"]] == top
    assert found["sum"]["value"] == pytest.approx(math.fsum(prices), rel=1e-12)
    errors = {
        "cardinality_error": abs(found["cardinality"]["value"] / len(users) - 1),
        "median_error": abs(found["percentiles"]["values"]["50.0"] / prices[len(prices) // 2] - 1),
    }
    assert errors["cardinality_error"] <= 0.025
    assert errors["median_error"] <= 0.003
    return errors
