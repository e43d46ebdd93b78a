"""The processor time of SQL on the installed build, against that on another build.

    PHANTOMDB_BENCH_BEFORE=OTHER_VENV/bin/python pytest -s bench/suites/test_builds.py

One node of each build runs at once. They take turns, and the median ratio of the rounds counts.
"""

from functools import partial

import pytest
from kit import pgbench
from kit.builds import BEFORE, compare
from kit.cluster.nodes import running_cluster, session

from phantomdb.tools.processes import COMMAND

GROUPING = "SELECT aid % 100, count(*), avg(abalance) FROM pgbench_accounts GROUP BY 1"
JOIN = "SELECT count(*) FROM pgbench_accounts a JOIN pgbench_accounts b ON b.aid % 99991 = a.aid"


def transactions(script, protocol, node):
    return pgbench.builtin(node.pg.port, script, clients=8, seconds=1, protocol=protocol).count


def queries(sql, node):
    with session(node) as db:
        return len([db.execute(sql).fetchall() for _ in range(8)])


#: Each runs some operations on a node, and returns their number.
LOADS = {
    "group by": partial(queries, GROUPING),
    "join": partial(queries, JOIN),
    "select, prepared": partial(transactions, "select-only", "prepared"),
    "select, simple": partial(transactions, "select-only", "simple"),
    "TPC-B, prepared": partial(transactions, "tpcb-like", "prepared"),
}


@pytest.mark.skipif(not BEFORE, reason="PHANTOMDB_BENCH_BEFORE names no other build")
@pytest.mark.timeout(1_800)
def test_against_another_build(tmp_path):
    with (
        running_cluster(tmp_path / "other", nodes=1, command=(BEFORE, *COMMAND[1:])) as other,
        running_cluster(tmp_path / "installed", nodes=1) as installed,
    ):
        nodes = other.nodes + installed.nodes
        for node in nodes:
            pgbench.initialize(node.pg.port, "dtpg", scale=2)
        print("\n| Processor time of an operation | Other build | Installed build | Ratio |")
        for name, run in LOADS.items():
            compare(name, run, nodes)


@pytest.mark.timeout(1_800)
def test_the_cost_of_statement_statistics(tmp_path):
    """The same build twice, of which the first node counts no statements."""
    uncounted = (*COMMAND, "--tracked-statements", "0")
    with (
        running_cluster(tmp_path / "off", nodes=1, command=uncounted) as off,
        running_cluster(tmp_path / "on", nodes=1) as on,
    ):
        nodes = off.nodes + on.nodes
        for node in nodes:
            pgbench.initialize(node.pg.port, "dtpg", scale=1)
        print("\n| Processor time of an operation | Not counted | Counted | Ratio |")
        for name in ("select, prepared", "select, simple"):
            compare(name, LOADS[name], nodes)
