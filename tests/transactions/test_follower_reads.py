"""Follower reads: their staleness bounds and tokens, and that they need no leader."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from psycopg import Connection, errors

from phantomdb.tools.processes import Cluster, NodeProcess

#: Commits that are looked for at once on another node: it applies most of them a moment later.
COMMITS = 60


@pytest.fixture(scope="module")
def pair(shared_cluster: Cluster) -> Iterator[tuple[NodeProcess, NodeProcess]]:
    """Give the leader of the rows and a follower, with a table that is there for both."""
    leader = leader_of(shared_cluster, ROWS_GROUP)
    follower = next(node for node in shared_cluster.nodes if node is not leader)
    with session(leader) as db:
        db.execute("CREATE TABLE seen (id int PRIMARY KEY, half int)")
        db.execute("CREATE TABLE unseen (id int PRIMARY KEY)")
        yield leader, follower
        db.execute("DROP TABLE seen, unseen")


def count(db: Connection, *, by_key: int | None = None) -> int:
    """Return how many rows a session sees, by a scan or by a key."""
    condition = "true" if by_key is None else f"id = {by_key}"
    row = db.execute(f"SELECT count(*) FROM seen WHERE {condition}").fetchone()
    assert row is not None
    return int(row[0])


def test_a_read_with_zero_staleness_sees_the_newest_commit(
    pair: tuple[NodeProcess, NodeProcess],
) -> None:
    leader, follower = pair
    with session(leader) as writer, session(follower) as reader:
        writer.execute("TRUNCATE seen")
        reader.execute("SET phantom.follower_reads = 'bounded'")
        reader.execute("SET phantom.read_staleness = 0")
        for number in range(COMMITS):
            writer.execute(f"INSERT INTO seen VALUES ({number}, {number // 2})")
            assert count(reader, by_key=number) == 1
            assert count(reader) == number + 1


def test_a_session_finds_what_its_token_names(pair: tuple[NodeProcess, NodeProcess]) -> None:
    """A client writes at one node and reads at another, and takes the token along."""
    leader, follower = pair
    with session(leader) as writer, session(follower) as reader:
        writer.execute("TRUNCATE seen")
        reader.execute("SET phantom.follower_reads = 'nearest'")
        for number in range(COMMITS):
            with writer.transaction():
                writer.execute(f"INSERT INTO seen VALUES ({number}, {number // 2})")
            [token] = writer.execute("SELECT phantom_session_token()").fetchone() or ()
            reader.execute(f"SET phantom.session_token = {token}")
            assert count(reader) == number + 1
        [read] = reader.execute("SELECT phantom_session_token()").fetchone() or ()
        assert read >= token, "what it has read it will find elsewhere"


def test_a_session_finds_its_own_commits(pair: tuple[NodeProcess, NodeProcess]) -> None:
    _, follower = pair
    with session(follower) as db:
        db.execute("TRUNCATE seen")
        db.execute("SET phantom.follower_reads = 'nearest'")
        for number in range(COMMITS):
            db.execute(f"INSERT INTO seen VALUES ({number}, 0)")
            assert count(db, by_key=number) == 1
            with db.transaction():
                db.execute(f"UPDATE seen SET half = 1 WHERE id = {number}")
                # Its own transaction comes first, wherever it reads.
                found = db.execute("SELECT half FROM seen WHERE id = $1", [number]).fetchone()
                assert found == (1,)


@pytest.mark.parametrize("wrong", ["'old'", "1"])
def test_invalid_read_settings_are_refused(
    pair: tuple[NodeProcess, NodeProcess], wrong: str
) -> None:
    with session(pair[0]) as db, pytest.raises(errors.InvalidParameterValue):
        db.execute(f"SET phantom.follower_reads = {wrong}")


@pytest.mark.slow
def test_a_replica_is_read_while_nobody_leads(tmp_path: Path) -> None:
    """With two of three nodes down, the third still serves clients that accept stale reads."""
    with running_cluster(tmp_path, nodes=3) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        others = [leader, next(node for node in cluster.nodes if node is not leader)]
        [last] = [node for node in cluster.nodes if node not in others]
        with session(others[0]) as db:
            db.execute("CREATE TABLE seen (id int PRIMARY KEY, half int)")
            db.execute("INSERT INTO seen SELECT n, n / 2 FROM generate_series(1, 1000) n")
        with session(last) as db:
            db.execute("SET phantom.follower_reads = 'bounded'")
            db.execute("SET phantom.read_staleness = '1h'")
            assert count(db) == 1000
            for node in others:
                node.kill()
            assert count(db) == 1000
            assert count(db, by_key=7) == 1
            join = "SELECT count(*) FROM seen a JOIN seen b ON a.half = b.id"
            assert db.execute(join).fetchone() == (999,)
            db.execute("SET phantom.read_staleness = 0")
            with pytest.raises(errors.CannotConnectNow):
                count(db)
        for node in others:
            node.start()
        for node in others:
            node.wait_ready()


@pytest.mark.parametrize("undo", ["COMMIT", "COMMIT; SET phantom.read_staleness = 1; RESET ALL"])
def test_a_setting_gets_its_default_back(node, undo):
    with session(node) as db:
        db.execute(f"BEGIN; SET LOCAL phantom.read_staleness = 1; {undo}")
        assert db.execute("SHOW phantom.read_staleness").fetchone() == ("5s",)
