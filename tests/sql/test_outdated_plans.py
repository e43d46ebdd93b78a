"""The plans of altered tables leave a node's memory long before its caches are full."""

import pytest
from kit.cluster.gauges import resident_mib
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session

VALUES = ", ".join(f"sum(v * {n} + k)" for n in range(40))


def alter_and_read(db, rounds):
    for _ in range(rounds):
        db.execute("ALTER TABLE t ALTER v SET DEFAULT 1; ALTER TABLE t ALTER v DROP DEFAULT")
        for query in range(10):
            db.execute(f"SELECT {VALUES} AS q{query} FROM t")


@pytest.mark.slow
@pytest.mark.parametrize("is_distributed", [False, True])
def test_schema_changes_do_not_grow_the_memory(tmp_path, is_distributed):
    with running_cluster(tmp_path, memory_bytes=32 << 20) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        with session(next(it for it in cluster.nodes if it is not leader)) as db:
            db.execute("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1)")
            if is_distributed:
                db.execute("SELECT create_distributed_table('t', 'k', shard_count => 3)")
            alter_and_read(db, 30)
            before = {it: resident_mib(it)[0] for it in cluster.nodes}
            alter_and_read(db, 120)
            assert max(resident_mib(it)[0] - before[it] for it in cluster.nodes) < 16
