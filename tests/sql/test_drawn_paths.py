"""Drawn statements over drawn indexes have PostgreSQL's answers, whatever the statistics say."""

import os
import re

import pytest
from kit.sharding.spread import distribute
from kit.sql.databases import fresh_database
from kit.sql.drawn_paths import ROWS, SKEW, Paths

FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "30")))
STATEMENTS = 30
STEPS = ("Index Scan", "Index Union Scan", "Lookup Cond", "Presorted Key", "Within Groups")


def answer(db, sql):
    with db.transaction(force_rollback=True):
        return db.execute(sql).fetchall()


def compare(oracle, port, seed, *, is_distributed=False):
    """Fail with the shortest statements whose answers differ; return the steps of their plans."""
    drawn, wrong, steps = Paths(seed), [], set()
    schema = drawn.schema()
    with (
        fresh_database(oracle, "paths") as theirs,
        fresh_database(port, "paths") as ours,
        theirs.connect() as wanted,
        ours.connect() as found,
    ):
        # The third stage sees its own uncommitted writes, and the last one committed deletes.
        stages = (";".join(schema), "ANALYZE", f"BEGIN; {SKEW}", "COMMIT")
        for stage in stages:
            for db in (wanted, found):
                db.execute(stage)
            for table in ROWS if is_distributed and stage == stages[0] else ():
                distribute(found, table, "id", shards=3)
            for sql in (drawn.statement() for _ in range(STATEMENTS)):
                if answer(found, sql) != answer(wanted, sql):
                    wrong.append(f"after {stage[:7]}: {sql}")
                plan = str(answer(found, f"EXPLAIN {sql}"))
                steps.update(re.findall("|".join(STEPS), plan))
    assert not wrong, "\n".join([f"seed {seed}", *schema, *sorted(wrong, key=len)[:5]])
    return steps


@pytest.mark.slow
def test_answers_do_not_depend_on_the_path(oracle, shared_node):
    assert "Index Scan" in compare(oracle, shared_node.pg.port, SEEDS[0])


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_many_more_queries_use_every_path_with_equal_answers(oracle, shared_node):
    used = set().union(*(compare(oracle, shared_node.pg.port, seed) for seed in SEEDS))
    assert used == set(STEPS)


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_answers_of_distributed_tables_do_not_depend_on_the_path(oracle, sharding_cluster):
    for seed in SEEDS[::3]:
        compare(oracle, sharding_cluster.nodes[0].pg.port, seed, is_distributed=True)
