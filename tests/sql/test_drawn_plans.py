"""Generated queries give the same answers planned as spanning, at the same timestamp."""

import os
from collections import Counter

import pytest
from kit.sharding.plans import is_same_answer, planned_and_spanning, strategies
from kit.sql.databases import fresh_database
from kit.sql.drawn_plans import SCHEMA, Queries

STATEMENTS = 50
FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "20")))


def compare(cluster, seeds):
    """Fail with the shortest queries whose answers differ; return the strategies that were used."""
    used, wrong = Counter(), []
    with fresh_database(cluster.nodes[1].pg.port) as made, made.connect() as db:
        db.execute(SCHEMA)
        for seed in seeds:
            drawn = Queries(seed)
            for _ in range(STATEMENTS):
                sql = drawn.statement()
                planned, spanning = planned_and_spanning(db, sql)
                names = strategies(db, sql)
                used.update(part for name in names for part in name.split(", "))
                if not is_same_answer(sql, planned, spanning):
                    wrong.append(f"seed {seed}: {sql}\n  {names}\n  {planned}\n  {spanning}")
    assert not wrong, "\n".join(sorted(wrong, key=len)[:5])
    return used.keys()


@pytest.mark.slow
def test_planned_queries_have_the_answers_of_spanning_ones(sharding_cluster):
    assert "partial aggregate" in compare(sharding_cluster, SEEDS[:1])


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_many_more_queries_use_every_strategy_with_equal_answers(sharding_cluster):
    joins = {"colocated join", "reference join", "broadcast join"}
    cuts = {"partial aggregate", "whole groups", "whole partitions", "top-k", "distinct"}
    assert compare(sharding_cluster, SEEDS) >= joins | cuts | {"single shard", "gather rows"}
