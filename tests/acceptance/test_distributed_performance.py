"""Acceptance: the measurements of bench/suites/test_distributed_performance.py, at a small size.

Each one checks its answers. Its figures are recorded as properties of the test.
"""

import pytest
from kit.validation import cluster, search, sql
from kit.validation.sizes import SMALL

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture
def run(tmp_path, record_property):
    def run(measure, *arguments):
        for name, value in measure(tmp_path, *arguments).items():
            record_property(name, value)

    return run


def test_cluster_performance(run):
    run(cluster.membership)


def test_consensus_performance(run):
    run(sql.consensus, SMALL)


def test_transaction_performance(run):
    run(sql.transactions, SMALL)


def test_scaling_performance(run):
    run(cluster.scaling)


def test_rebalancing_performance(run):
    run(cluster.rebalancing, SMALL)


def test_cross_shard_query_performance(run):
    run(sql.cross_shard_queries, SMALL)


class BenchmarkDistributedSearchLatency:
    @pytest.mark.parametrize("count", [1, 2, 3, 4])
    def test_latency(self, run, count):
        run(search.latency, SMALL, count)


class BenchmarkDistributedSearchThroughput:
    def test_throughput(self, run):
        run(search.throughput, SMALL)


def test_scalability_validation(run):
    run(search.scalability, SMALL)


def test_aggregation_overhead(run):
    run(search.aggregation_overhead, SMALL)


def test_aggregation_accuracy(run):
    run(search.aggregation_accuracy, SMALL)
