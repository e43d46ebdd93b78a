"""The temporary tables of killed nodes are dropped, and no later session inherits them."""

from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until

from phantomdb.control.cluster.orphaned_schemas import GIVEN_UP_S
from phantomdb.tools.processes import NodeProcess

LEFT = "SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'pg\\_temp\\_%'"


def kill_with_a_table(node: NodeProcess) -> None:
    """Kill a node while a session of it has a temporary table."""
    db = session(node)
    db.execute("CREATE TEMP TABLE mine (id int PRIMARY KEY)")
    db.execute("INSERT INTO mine VALUES (1)")
    node.kill()
    db.close()


def wait_for(node: NodeProcess, schemas: int, *, seconds: float = 45.0) -> None:
    """Wait until there are so many schemas of temporary tables."""
    what = f"{schemas} schemas of temporary tables are left"
    with session(node) as db:
        wait_until(node, what, lambda: db.execute(LEFT).fetchone() == (schemas,), seconds=seconds)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_killed_node_leaves_no_temporary_tables(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        gateway, other = (node for node in cluster.nodes if node is not leader)
        # After a restart, sessions reuse the same pids, and must start without temporary tables.
        kill_with_a_table(gateway)
        gateway.start()
        gateway.wait_ready()
        with session(gateway) as db:
            assert db.execute("SELECT to_regclass('mine')").fetchone() == (None,)
            db.execute("CREATE TEMP TABLE mine (id int PRIMARY KEY)")
            assert db.execute("SELECT count(*) FROM mine").fetchone() == (0,)
            wait_for(other, 1)
            assert db.execute("SELECT count(*) FROM mine").fetchone() == (0,), "it lives"
        wait_for(other, 0)
        # The node stays down. The others drop its tables, and keep those of live sessions.
        with session(other) as living:
            living.execute("CREATE TEMP TABLE mine (id int PRIMARY KEY)")
            kill_with_a_table(gateway)
            wait_for(leader, 1, seconds=GIVEN_UP_S + 60)
            living.execute("INSERT INTO mine VALUES (1)")
        wait_for(other, 0)
