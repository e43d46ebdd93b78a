"""How search scales with ten times the documents, and with nodes at both sizes.

`PHANTOMDB_BENCH_DOCUMENTS` is the smaller size, 100,000 by default. `PHANTOMDB_BENCH_S` is how long
a cell takes. A target is printed, and never asserted. Those for nodes are known misses.
"""

import os
import re
import time
from pathlib import Path

import pytest
from kit.cells import SECONDS
from kit.search.indexes import corpus
from kit.searching import hammer
from kit.targets import known_miss, verdict
from kit.validation.search import MIXED, aggregation_overhead, doubling, fill, nodes_of
from kit.validation.sizes import Sizes

pytestmark = pytest.mark.timeout(1_800)

DOCUMENTS = int(os.environ.get("PHANTOMDB_BENCH_DOCUMENTS", "100000"))
at_both_sizes = pytest.mark.parametrize("size", [DOCUMENTS, 10 * DOCUMENTS])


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
        print(verdict("search_scaling", f"{name} with ten times the data", large / small))


@at_both_sizes
@pytest.mark.parametrize(("count", "name"), [(1, "two nodes to one"), (2, "four nodes to two")])
def test_twice_the_nodes_beside_separate_clusters(tmp_path, size, count, name):
    joined, separate = doubling(tmp_path, Sizes(documents=size), count)
    print(f"\n{size:,} documents: two separate clusters gain {separate:.2f}x")
    print(judged := verdict("search_scaling", f"searches, {name}", joined))
    known_miss([judged])


@at_both_sizes
def test_an_aggregation_on_three_nodes(tmp_path, size):
    figures = aggregation_overhead(tmp_path, Sizes(documents=size))
    print(f"\n{size:,} documents: {figures['one_node_ms']:.1f} ms on one node")
    name = "aggregation on three nodes, % longer"
    print(judged := verdict("search_scaling", name, figures["overhead_percent"]))
    known_miss([judged])
