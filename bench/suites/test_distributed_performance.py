"""Performance validation of a cluster: membership, consensus, transactions, moves, queries, search.

`bench/kit/validation` has the measurements, and `sizes.py` there the variables that size them.
A target is printed as met or missed, and never asserted. Two of search are known misses.
"""

import pytest
from kit.harness.acceptance import SUITE, verdicts
from kit.targets import known_miss
from kit.validation import cluster, search, sql
from kit.validation.sizes import Sizes

pytestmark = pytest.mark.timeout(1_800)

SIZES = Sizes()


@pytest.fixture
def run(benchmark, request, tmp_path):
    def run(measure, *arguments):
        figures = benchmark.pedantic(measure, (tmp_path, *arguments), rounds=1, iterations=1)
        benchmark.extra_info.update(figures)
        targets = SUITE["targets"] | SUITE["full_size_targets"]
        judged = verdicts(request.node.originalname, figures, targets)
        print(f"\n{request.node.name}")
        lines = []
        for name, value in figures.items():
            target, is_met = judged.get(name, ("", True))
            verdict = target and f"; target {target}: {'met' if is_met else 'MISSED'}"
            lines.append(f"  {name}: {value:,.3f}{verdict}")
        print(*lines, sep="\n")
        return lines

    return run


def test_cluster_performance(run):
    run(cluster.membership)


def test_consensus_performance(run):
    run(sql.consensus, SIZES)


def test_transaction_performance(run):
    run(sql.transactions, SIZES)


def test_scaling_performance(run):
    run(cluster.scaling)


def test_rebalancing_performance(run):
    run(cluster.rebalancing, SIZES)


def test_cross_shard_query_performance(run):
    run(sql.cross_shard_queries, SIZES)


class BenchmarkDistributedSearchLatency:
    @pytest.mark.parametrize("count", [1, 2, 3, 4])
    def test_latency(self, run, count):
        run(search.latency, SIZES, count)


class BenchmarkDistributedSearchThroughput:
    def test_throughput(self, run):
        run(search.throughput, SIZES)


def test_scalability_validation(run):
    known_miss(run(search.scalability, SIZES))


def test_aggregation_overhead(run):
    known_miss(run(search.aggregation_overhead, SIZES))


def test_aggregation_accuracy(run):
    run(search.aggregation_accuracy, SIZES)
