"""Compares the processor time of two nodes that run different builds."""

import os
import statistics
from collections.abc import Callable, Sequence

from kit.cpu import used_s

from phantomdb.tools.processes import NodeProcess

#: The interpreter of an environment that has the other build.
BEFORE = os.environ.get("PHANTOMDB_BENCH_BEFORE", "")
ROUNDS = int(os.environ.get("PHANTOMDB_BENCH_ROUNDS", "5"))


def compare(name: str, run: Callable[[NodeProcess], int], nodes: Sequence[NodeProcess]) -> float:
    """Print a table row, and return the second node's median cost as a multiple of the first's.

    `run` returns its number of operations. The nodes take turns, after one round of warming up.
    """

    def cost_us(node: NodeProcess) -> float:
        before = used_s([node.pid])
        count = run(node)
        return (used_s([node.pid]) - before) / count * 1e6

    rounds = [[cost_us(node) for node in nodes] for _ in range(1 + ROUNDS)][1:]
    old, new = map(statistics.median, zip(*rounds, strict=True))
    ratios = sorted(it[1] / it[0] for it in rounds)
    spread = f"{statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})"
    print(f"| {name} | {old:,.0f} µs | {new:,.0f} µs | {spread} |", flush=True)
    return statistics.median(ratios)
