"""A frozen node keeps its connections open, and must not keep its clients' locks."""

from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.transactions.waiting import result


def test_a_frozen_gateway_loses_the_locks_that_others_wait_for(tmp_path):
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        gateway = next(node for node in cluster.nodes if node is not leader)
        with session(gateway) as holder, session(leader) as waiter:
            holder.execute("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)")
            holder.execute("BEGIN; UPDATE t SET v = v + 1 WHERE k = 1")
            gateway.pause()
            try:
                assert result(waiter, "UPDATE t SET v = v + 10 WHERE k = 1") == "UPDATE 1"
            finally:
                gateway.resume()
            assert result(holder, "COMMIT") == "40001"
            assert result(holder, "SELECT v FROM t") == [(10,)]
