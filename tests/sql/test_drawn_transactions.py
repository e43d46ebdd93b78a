"""Random transactions of two or three sessions behave the same on PostgreSQL 15 and PhantomDB.

`kit/transactions/drawn_transactions.py` generates them, and `kit/transactions/interleaving.py` runs
and compares them. A failure names its seed, and shows the shortest script found that still differs,
in the way of `test_interleaved.py`. To look at more of them:

    PHANTOM_SEEDS=5000 PHANTOM_FIRST_SEED=1000 pytest tests/sql/test_drawn_transactions.py
"""

import os
from collections import Counter
from dataclasses import replace

import pytest
from kit.harness.marks import slow_except
from kit.transactions.drawn_transactions import Generator
from kit.transactions.interleaving import Differs, Ended, Script, run

from phantomdb.tools.processes import NodeProcess

#: The number of seeds. The default takes a few seconds.
SEEDS = int(os.environ.get("PHANTOM_SEEDS", "40"))
#: The first seed. Change it to draw other scripts.
FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
#: The number of seeds in one test.
TOGETHER = 20
#: The first seed of each test.
BATCHES = slow_except(range(FIRST_SEED, FIRST_SEED + SEEDS, TOGETHER), {FIRST_SEED})
DISTRIBUTIONS = (
    "SELECT create_distributed_table('parent', 'k', shard_count => 4)",
    "SELECT create_distributed_table('child', 'id', shard_count => 4)",
)


def shortened(ports: tuple[int, int], script: Script) -> tuple[Script, list[str], str]:
    """Remove lines while the answers still differ. Return the script, its run and differences."""
    ended, told = run(ports, script)
    size = len(script.lines)
    while size:
        at = 0
        while at < len(script.lines):
            shorter = replace(script, lines=[*script.lines[:at], *script.lines[at + size :]])
            found, lines = run(ports, shorter)
            if isinstance(found, Differs):
                script, ended, told = shorter, found, lines
            else:
                at += size
        size //= 2
    return script, told, str(ended)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("first", BATCHES)
def test_drawn_transactions_have_postgresqls_answers(
    oracle: int, node: NodeProcess, first: int
) -> None:
    compare_seeds((oracle, node.pg.port), first)


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("first", BATCHES)
def test_drawn_transactions_across_shards_have_postgresqls_answers(
    oracle: int, sharding_node: NodeProcess, first: int
) -> None:
    compare_seeds((oracle, sharding_node.pg.port), first, DISTRIBUTIONS)


def compare_seeds(ports: tuple[int, int], first: int, distributions: tuple[str, ...] = ()) -> None:
    ends: Counter[Ended] = Counter()
    for seed in range(first, min(first + TOGETHER, FIRST_SEED + SEEDS)):
        script = replace(Generator(seed).script(), distributions=distributions)
        ended, _ = run(ports, script)
        if isinstance(ended, Differs):
            script, told, differs = shortened(ports, script)
            lines = [f"seed {seed}, protocol {script.protocol}:", *script.setup, "", *told, differs]
            pytest.fail("\n".join(lines), pytrace=False)
        ends[ended] += 1
    assert ends[Ended.WHOLE] * 2 > ends.total(), f"most scripts reach their end: {ends}"
