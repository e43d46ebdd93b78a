"""Unmodified Django: its own migrations forwards and backwards, and its ORM in between."""

import subprocess
import sys
from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of

from phantomdb.tools.processes import Cluster, NodeProcess

SITE = Path(__file__).parents[1] / "kit" / "clients" / "django_site.py"


def seen(port: int) -> str:
    """Run the site on a server; returns what it has seen."""
    run = [sys.executable, str(SITE), str(port)]
    done = subprocess.run(run, check=False, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.slow
def test_django_gets_the_same_results_as_on_postgresql(
    oracle: int, shared_node: NodeProcess, shared_cluster: Cluster
) -> None:
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    wanted = seen(oracle)
    assert "readers" in wanted
    assert seen(shared_node.pg.port) == wanted
    assert seen(follower.pg.port) == wanted
