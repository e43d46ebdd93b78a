"""Commits in different shards keep their real-time order, whatever the clocks say."""

import itertools

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.cluster.shims.troubled import Trouble

SCHEMA = """
SET phantom.shard_copies = 1;
CREATE TABLE t (k int);
SELECT create_distributed_table('t', 'k', shard_count => 6)
"""
KEY_ON_NODE = """
SELECT min(k) FROM generate_series(1, 100) k, citus_shards
WHERE shardid = get_shard_id_for_distribution_column('t', k) AND nodeport = $1
"""
INSERT = "INSERT INTO t VALUES ({})"
SERIALIZABLE = "SET default_transaction_isolation = serializable"
STRICT = "SET phantom.strict_order = on"
ORDERED = [SERIALIZABLE, STRICT, f"{STRICT}; SET default_transaction_isolation = 'repeatable read'"]


def key_on(db, node):
    def key():
        return db.execute(KEY_ON_NODE, [node.pg.port]).fetchone()[0]

    wait_until(node, "it has a shard", key)
    return key()


def commit_time(db, sql):
    db.execute(sql)
    return int(db.execute("SELECT phantom_session_token()").fetchone()[0])


def test_a_commit_follows_one_that_a_faster_clock_has_stamped(tmp_path):
    trouble = Trouble(tmp_path, clocks=True)
    with running_cluster(tmp_path, command=trouble.command) as cluster:
        fast, slow, _ = cluster.nodes
        with session(fast) as first, session(slow) as second:
            first.execute(SCHEMA)
            earlier, later = (INSERT.format(key_on(first, it)) for it in (fast, slow))
            trouble.move_clock([fast.name], seconds=3_600)

            def reversals(sql):
                return sum(
                    commit_time(first, earlier) >= commit_time(second, sql) for _ in range(20)
                )

            wait_until(fast, "reversed commits by default", lambda: reversals(later) > 2)
            for setting, sql in itertools.product(ORDERED, [later, f"BEGIN; {later}; COMMIT"]):
                second.execute(f"RESET ALL; {setting}")
                assert reversals(sql) == 0, (setting, sql)


def test_the_order_is_refused_while_a_shard_cannot_be_asked(tmp_path):
    with (
        running_cluster(tmp_path) as cluster,
        session(cluster.nodes[0], statement_timeout_s=120) as db,
    ):
        db.execute(SCHEMA)
        insert = INSERT.format(key_on(db, cluster.nodes[0]))
        key_on(db, cluster.nodes[2])
        db.execute("CREATE DATABASE other")
        cluster.nodes[2].kill()
        for setting in ORDERED[:2]:
            db.execute(f"RESET ALL; {setting}")
            with pytest.raises(psycopg.errors.CannotConnectNow, match="strict_order"):
                db.execute(insert)
            db.execute("SET phantom.strict_order = off")
            assert db.execute(insert).rowcount == 1
        with psycopg.connect(db.info.dsn, dbname="other", autocommit=True) as other:
            other.execute(SERIALIZABLE)
            assert other.execute("CREATE TABLE t AS SELECT 1").rowcount == 1
