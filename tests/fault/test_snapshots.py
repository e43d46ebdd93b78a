"""A member that has missed more than the log keeps heals by itself, from snapshots."""

import pytest
from kit.cluster.nodes import running_cluster, session, wait_caught_up, wait_until

ROWS = 24_000
#: A value of 1 KiB.
FILLER = "repeat(md5(k::text), 32)"
SUMMARY = "SELECT count(*), sum(k), sum(length(v)) FROM {}"


def restart(node):
    node.stop()
    node.start("--log-retention", "8MiB")
    node.wait_ready()


def outrun(db):
    """Write three times what the log keeps, and change rows and tables that the absent node has."""
    db.execute("CREATE TABLE later (k int PRIMARY KEY, v text)")
    db.execute("INSERT INTO later VALUES (1, 'new')")
    for table in ("plain", "spread"):
        db.execute(f"DELETE FROM {table} WHERE k < -50")
    for first in range(0, ROWS // 2, 2_000):
        for table in ("plain", "spread"):
            rows = f"generate_series({first}, {first + 1_999}) k"
            db.execute(f"INSERT INTO {table} SELECT k, {FILLER} FROM {rows}")


@pytest.mark.parametrize("is_killed_midway", [False, True])
def test_a_long_absent_member_heals_by_itself_and_can_then_carry_the_quorum(
    tmp_path, is_killed_midway
):
    with running_cluster(tmp_path) as cluster:
        first, second, absent = cluster.nodes
        with session(first) as db:
            for table in ("plain", "spread"):
                db.execute(f"CREATE TABLE {table} (k int PRIMARY KEY, v text)")
                db.execute(f"INSERT INTO {table} SELECT k, 'old' FROM generate_series(-100, -1) k")
            db.execute("SELECT create_distributed_table('spread', 'k', shard_count => 4)")
        restart(first)
        restart(second)
        wait_caught_up(cluster, absent)
        absent.kill()
        with session(first) as db:
            outrun(db)
            expected = [db.execute(SUMMARY.format(t)).fetchall() for t in ("plain", "spread")]
        absent.start()
        if is_killed_midway:
            wait_until(
                absent, "a snapshot begins", lambda: "snapshot_begun" in absent.log.read_text()
            )
            absent.kill()
            absent.start()
        absent.wait_ready()
        wait_caught_up(cluster, absent)
        assert "snapshot_installed of group 2" in absent.log.read_text()

        first.kill()
        with session(absent) as db:
            db.execute("INSERT INTO later VALUES (2, 'newer')")
            # Queries over shards read the node's own replicas, and so do follower reads.
            db.execute("SET phantom.follower_reads = nearest")
            found = [db.execute(SUMMARY.format(t)).fetchall() for t in ("plain", "spread")]
            assert found == expected
            assert db.execute("SELECT count(*) FROM later").fetchall() == [(2,)]
