"""A restore to several nodes, each of which gets only its share."""

from types import SimpleNamespace

import pytest
from kit.backup.backups import attempt, back_up, run
from kit.cluster.damage import verify
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.sharding.rebalancing import copies, wait_moved
from kit.sharding.spread import distribute
from kit.transactions.steady import settled

from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import Cluster, NodeFailed

SHARDS = 4
SUMMARY = "SELECT count(*), sum(n), md5(string_agg(md5(pad), '' ORDER BY k)), (TABLE local) FROM t"


@pytest.fixture(scope="module")
def backup(tmp_path_factory):
    home = tmp_path_factory.mktemp("old")
    with running_cluster(home, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node], folder = cluster.nodes, home / "backups"
        db.execute("CREATE TABLE t (k serial PRIMARY KEY, n int UNIQUE, pad text)")
        distribute(db, "t", "k", shards=SHARDS)
        db.execute("""
            INSERT INTO t (n, pad) SELECT n, string_agg(md5(n || ' ' || i), '')
            FROM generate_series(1, 1000) n, generate_series(1, 30) i GROUP BY n""")
        back_up(node, folder)
        db.execute("DELETE FROM t WHERE n % 10 = 0; CREATE TABLE local AS SELECT 7 AS k")
        summary = db.execute(SUMMARY).fetchall()
        at = back_up(node, folder, "follow")["time"]
        db.execute("DELETE FROM t")
        back_up(node, folder, "follow")
    return SimpleNamespace(folder=folder, at=at, summary=summary)


def restore(backup, data, part):
    """Return the size of the restored table files."""
    run("restore", backup.folder, "--at", backup.at, "--data", data, "--part", part)
    return sum(it.stat().st_size for it in data.rglob("*.tbl"))


@pytest.mark.parametrize("count", [2, 3, 5])
def test_the_parts_form_one_cluster_that_gets_its_copies(backup, tmp_path, count):
    whole = restore(backup, tmp_path / "whole", "1/1")
    for number in range(1, count + 1):
        size = restore(backup, tmp_path / f"n{number % count + 1}", f"{number}/{count}")
        assert size < whole * (-(-SHARDS // count) / SHARDS + 0.1)

    with running_cluster(tmp_path, nodes=count) as cluster:
        first, *others = cluster.nodes
        for node in cluster.nodes:
            with session(node) as db:
                assert db.execute(SUMMARY).fetchall() == backup.summary
        with session(first) as db:
            wanted = SHARDS * min(count, 3)
            wait_until(first, "all have copies", lambda: copies(db, "t").total() == wanted)
            wait_moved(first)
            assert verify(first) == (0, [])
            others[0].kill()
            if count == 2:
                others[0].start()
                others[0].wait_ready()
            assert settled(lambda: db.execute(SUMMARY)).fetchall() == backup.summary
            refill = "INSERT INTO t (n) SELECT generate_series(1, 1000) ON CONFLICT (n) DO NOTHING"
            assert settled(lambda: db.execute(refill)).rowcount == 100


def test_parts_of_different_times_wait_until_one_is_restored_again(backup, tmp_path):
    restore(backup, tmp_path / "n1", "1/2")
    run("restore", backup.folder, "--data", tmp_path / "n2", "--part", "2/2")
    with (
        pytest.raises(NodeFailed, match="must name its 2 nodes"),
        running_cluster(tmp_path, nodes=1),
    ):
        pass

    world = RealWorld.make()
    cluster = Cluster(tmp_path, nodes=2, clock=world.clock, random=world.random)
    first, second = cluster.nodes
    try:
        first.start()
        second.start()
        wait_until(first, "it explains", lambda: "of another restore" in first.log.read_text())
        second.kill()
        second.directory.rename(tmp_path / "wrong")
        restore(backup, second.directory, "2/2")
        second.start()
        second.wait_ready()
        with session(second) as db:
            assert db.execute(SUMMARY).fetchall() == backup.summary
    finally:
        cluster.end()


@pytest.mark.parametrize("part", ["0/3", "4/3", "2", "1/33", ""])
def test_an_invalid_part_is_refused(tmp_path, part):
    done = attempt("restore", tmp_path, "--data", tmp_path / "new", "--part", part)
    assert (done.returncode, "must be K/N" in done.stderr) == (2, True)
