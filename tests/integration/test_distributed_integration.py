"""The components of a cluster, one test each, on real processes and through unmodified clients."""

from functools import partial

import pytest
from kit.bank import ACCOUNTS, Books, Tellers, audit, open_bank
from kit.cluster import running_cluster, session
from kit.databases import fresh_database
from kit.gauges import metric
from kit.plans import (
    DISTRIBUTE_TENANTS,
    STRATEGIES,
    TENANTS,
    is_same_answer,
    strategies,
)
from kit.purchases import run_purchase
from kit.spread import shard_of
from kit.steady import settled

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

SEVERAL_GROUPS = 'phantomdb_commits_total{path="several_groups"}'
MOVE = "UPDATE accounts SET balance = balance + $1 WHERE id = $2"


class TestDistributedIntegration:
    def test_distributed_transactions(self, tmp_path):
        books = Books()
        with running_cluster(tmp_path) as cluster:
            open_bank(cluster)
            coordinator, *others = cluster.nodes
            with session(coordinator) as db:
                shards = {shard_of(db, "accounts", id_): id_ for id_ in range(ACCOUNTS)}
                three = list(shards.values())[:3]
                before = metric(coordinator, SEVERAL_GROUPS)
                for sign in (1, -1):
                    with db.transaction():
                        for id_, change in zip(three, (-2, 1, 1), strict=True):
                            db.execute(MOVE, (sign * change, id_))
                assert metric(coordinator, SEVERAL_GROUPS) == before + 2
            assert run_purchase(cluster.nodes, is_refused=True) == ("compensated", [0, 0, 0])
            with Tellers(cluster, books):
                books.wait_for(10, through=[coordinator])
                coordinator.kill()
                books.wait_for(10, through=others)
            audit(others, books)

    def test_cross_shard_queries(self, sharding_cluster):
        gateway = sharding_cluster.nodes[2]
        with (
            fresh_database(gateway.pg.port, "local") as local,
            fresh_database(gateway.pg.port, "spread") as spread,
            local.connect() as one,
            spread.connect() as many,
        ):
            settled(partial(one.execute, TENANTS))
            settled(partial(many.execute, TENANTS + DISTRIBUTE_TENANTS))
            for sql, expected in STRATEGIES.items():
                assert strategies(many, sql) == expected
                answers = (settled(partial(db.execute, sql)).fetchall() for db in (one, many))
                assert is_same_answer(sql, *answers), sql
