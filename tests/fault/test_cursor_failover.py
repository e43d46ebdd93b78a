"""A locking cursor still skips replaced rows under a new leader."""

from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session


@pytest.mark.slow
def test_a_new_leader_knows_the_rows_that_were_replaced_since_a_listing(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE jobs (id int PRIMARY KEY, state text)")
            db.execute("INSERT INTO jobs SELECT generate_series(1, 4), 'new'")
        leader = leader_of(cluster, ROWS_GROUP)
        gateway = next(node for node in cluster.nodes if node is not leader)
        with session(gateway) as own, session(leader) as other:
            own.execute("BEGIN")
            own.execute("DECLARE c CURSOR FOR SELECT * FROM jobs ORDER BY id FOR UPDATE")
            other.execute("DELETE FROM jobs WHERE id = 1")
            other.execute("INSERT INTO jobs VALUES (1, 'other')")
            other.execute("BEGIN")
            other.execute("DELETE FROM jobs WHERE id = 2")
            other.execute("INSERT INTO jobs VALUES (2, 'other')")
            other.execute("UPDATE jobs SET state = 'updated' WHERE id = 3")
            other.execute("COMMIT")
            leader.kill()
            leader_of(cluster, ROWS_GROUP, without=[leader])
            assert own.execute("FETCH ALL FROM c").fetchall() == [(3, "updated"), (4, "new")]
            own.execute("COMMIT")
