"""Compares the processor time of two nodes that run different builds."""

import os
import statistics
from collections.abc import Callable, Sequence
from functools import partial

from kit.cells import rate_and_cpu, rounds

from phantomdb.tools.processes import NodeProcess

#: The interpreter of an environment that has the other build.
BEFORE = os.environ.get("PHANTOMDB_BENCH_BEFORE", "")
ROUNDS = rounds(5)


def compare(name: str, run: Callable[[NodeProcess], int], nodes: Sequence[NodeProcess]) -> float:
    """Print a table row, and return the second node's median cost as a multiple of the first's.

    `run` returns its number of operations. The nodes take turns, after one run to warm up.
    """

    def cost_us(node: NodeProcess) -> float:
        return rate_and_cpu([node.pid], partial(run, node))[1]

    for node in nodes:
        run(node)
    costs = [[cost_us(node) for node in nodes] for _ in range(ROUNDS)]
    old, new = map(statistics.median, zip(*costs, strict=True))
    ratios = sorted(it[1] / it[0] for it in costs)
    spread = f"{statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"
    print(f"| {name} | {old:,.0f} µs | {new:,.0f} µs | {spread} |", flush=True)
    return statistics.median(ratios)
