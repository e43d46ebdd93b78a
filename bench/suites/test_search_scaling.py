"""How the times and the memory of search grow with ten times the documents.

`PHANTOMDB_BENCH_DOCUMENTS` is the smaller size, 100,000 by default. `PHANTOMDB_BENCH_S` is how long
a cell takes. A target is printed, and never asserted. test_distributed_performance.py measures how
search scales with nodes.
"""

import os
import re
import time
from pathlib import Path

import pytest
from kit.cells import SECONDS
from kit.search import corpus
from kit.searching import hammer
from kit.targets import verdict
from kit.validation.search import MIXED, fill, nodes_of

pytestmark = pytest.mark.timeout(1_800)

DOCUMENTS = int(os.environ.get("PHANTOMDB_BENCH_DOCUMENTS", "100000"))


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
