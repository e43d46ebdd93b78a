"""A cluster serves while a node announces the previous release, and refuses an older one."""

import sys
from contextlib import contextmanager

import pytest
from kit.cluster import availability
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.transactions.steady import settled
from kit.transactions.waiting import result
from psycopg.errors import ObjectNotInPrerequisiteState

from phantomdb.client.admin import Admin
from phantomdb.core import REQUIRED_FEATURES

#: Runs a node. While the file in its first argument exists, n3 announces the word in that file.
START = """
import pathlib, sys
from phantomdb import core
from phantomdb.cli import main
if (word := pathlib.Path(sys.argv.pop(1))).exists() and "n3" in sys.argv:
    core.FEATURES = int(word.read_text())
main()
"""
SCHEMA = """
    CREATE TABLE IF NOT EXISTS local (k int PRIMARY KEY);
    CREATE TABLE IF NOT EXISTS sharded (k int PRIMARY KEY)"""
DISTRIBUTE = "SELECT create_distributed_table('sharded', 'k', shard_count => 3)"


@contextmanager
def mixed_cluster(directory):
    """Yield a cluster whose last node has release level 1, and the file of its feature word."""
    (word := directory / "features").write_text(str(REQUIRED_FEATURES))
    command = (sys.executable, "-P", "-c", START, str(word), "start")
    with running_cluster(directory, command=command) as cluster:
        yield cluster, word


def make_primary(cluster, node):
    primary, *_ = availability.settled(cluster.nodes)
    if primary is not node:
        Admin(primary.admin).ask(
            "POST", "/switchover", {"leader": primary.name, "candidate": node.name}
        )
    assert availability.settled(cluster.nodes)[0] is node


@pytest.mark.slow
def test_a_mixed_cluster_serves_and_level_2_waits_for_the_last_node(tmp_path):
    with mixed_cluster(tmp_path) as (cluster, word), session(cluster.nodes[0]) as db:
        first, _, old = cluster.nodes
        settled(lambda: db.execute(SCHEMA))
        settled(lambda: db.execute(DISTRIBUTE))
        with session(old) as other:
            for table in ("local", "sharded"):
                insert = f"INSERT INTO {table} SELECT generate_series(1, 9) ON CONFLICT DO NOTHING"
                settled(lambda insert=insert: other.execute(insert))
                assert result(db, f"SELECT count(*) FROM {table}") == [(9,)]

        def lists_sessions_of_old():
            with session(old) as other:
                pid = other.info.backend_pid
                return result(db, f"SELECT FROM pg_stat_activity WHERE pid = {pid}") == [()]

        assert not lists_sessions_of_old()
        old.stop()
        word.unlink()
        old.start()
        old.wait_ready()
        wait_until(first, "the sessions of all nodes are listed", lists_sessions_of_old)


def test_only_an_old_primary_refuses_changes_of_a_table_with_an_unvalidated_constraint(tmp_path):
    unvalidated = (
        "CREATE {0} TABLE {1} (k int); ALTER TABLE {1} ADD CONSTRAINT c CHECK (k > 0) NOT VALID"
    )
    with mixed_cluster(tmp_path) as (cluster, _), session(cluster.nodes[0]) as db:
        _, second, old = cluster.nodes

        make_primary(cluster, old)
        for kind, name in ("", "kept"), ("", "dropped"), ("TEMPORARY", "own"):
            db.execute(unvalidated.format(kind, name))
        for refused in "TRUNCATE kept", "ALTER TABLE kept VALIDATE CONSTRAINT c":
            with pytest.raises(ObjectNotInPrerequisiteState, match=r"primary runs release 0\.3"):
                db.execute(refused)
        for accepted in "DROP TABLE dropped", "TRUNCATE own", "DISCARD ALL":
            db.execute(accepted)

        make_primary(cluster, second)
        db.execute("TRUNCATE kept")
        db.execute("ALTER TABLE kept VALIDATE CONSTRAINT c")
        assert result(db, "SELECT convalidated FROM pg_constraint WHERE conname = 'c'") == [(True,)]


@pytest.mark.slow
def test_a_node_without_level_1_is_refused_with_the_upgrade_step(tmp_path):
    with mixed_cluster(tmp_path) as (cluster, word):
        first, _, old = cluster.nodes
        old.stop()
        word.write_text(str(REQUIRED_FEATURES & ~(1 << 60)))
        old.start()
        step = "Upgrade all nodes to 0.3.0 first"
        wait_until(first, "n3 logs the step", lambda: step in old.log.read_text())
        wait_until(first, "n1 logs the step", lambda: step in first.log.read_text())
        with session(first) as db:
            settled(lambda: db.execute(SCHEMA))
