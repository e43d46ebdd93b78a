"""Damage that no other copy can repair holds up nothing else, and an operator can end it."""

import os

import psycopg
import pytest
from kit.backup.backups import attempt, back_up, restored
from kit.cluster import damage
from kit.cluster.damage import (
    CLEAN,
    NEEDLE,
    NEEDLE_ROW,
    fill,
    flip,
    needle_of,
    record_of,
    rows,
    running,
    verify,
    wait_healthy,
    wait_metric,
    wait_problem,
)
from kit.cluster.members import own_rows, wait_said, wait_voters
from kit.cluster.nodes import session, wait_until
from kit.cluster.runbooks import command_of, quoted_in
from kit.sharding.spread import distribute
from kit.transactions.steady import settled

from phantomdb.client import view

pytestmark = pytest.mark.timeout(900)
TITLE = "Data is corrupt"


def has_needle(node):
    return any(NEEDLE in it for it in damage.table_files(node).values())


@pytest.fixture
def two(tmp_path):
    """A voter and a learner with the table `cold`."""
    with running(tmp_path, nodes=1) as cluster:
        cluster.add()
        fill(cluster.nodes)
        yield cluster.nodes


def lose_single_copy(cluster, values):
    """Damage the needle in a shard with one copy. Return its node, another node, and the file."""
    with session(cluster.nodes[0]) as db:
        settled(
            lambda: db.execute("CREATE TABLE IF NOT EXISTS single (k int PRIMARY KEY, v bytea)")
        )
        db.execute("CREATE TABLE kept AS SELECT generate_series(1, 30) k")
        db.execute("SET phantom.shard_copies = 1")
        distribute(db, "single", "k", shards=1)
        db.execute("CREATE TABLE beside AS SELECT 7 k")
        distribute(db, "beside", "k", shards=1)
        for k, value in enumerate(values):
            db.execute("INSERT INTO single VALUES ($1, $2)", [k, value + os.urandom(9_000)])

    # The log could still fill a stand-in, so it must release the rows first.
    segments = list(map(damage.log_segment, cluster.nodes))
    for node in cluster.nodes:
        damage.restart(node)
    damage.flush(cluster.nodes)
    other, _, node = sorted(cluster.nodes, key=has_needle)
    wait_until(node, "the logs are released", lambda: not any(it.exists() for it in segments))

    path, offset = needle_of(node)
    flip(path, offset)
    assert verify(other, "--only", "files")[0] == 1
    wait_metric(node, "repairs_total", 1)
    return node, other, path


def test_the_other_groups_of_a_file_heal_around_the_lost_block_of_a_single_copy(tmp_path):
    with running(tmp_path) as cluster:
        node, other, path = lose_single_copy(cluster, [b"first", NEEDLE, b"last"])
        for restarts in (False, True):
            if restarts:
                damage.restart(node)
            wait_problem(other, "no other node has a whole copy of group 3")
            wait_until(node, "it takes clients", lambda: view.is_ready(node.admin, 5))
            assert own_rows(node, "SELECT count(*) FROM kept") == [(30,)]
            assert verify(other, "--only", "replicas") == CLEAN
            assert rows(other, "SELECT substr(v, 1, 4) FROM single WHERE k = 2") == [(b"last",)]
            with pytest.raises(psycopg.errors.DataCorrupted, match=rf"(?s)public\.single.*{TITLE}"):
                rows(other, "TABLE single")
        assert len(record_of(node).repairs) == 1

        with session(other) as db:
            db.execute("DROP TABLE single")
        wait_until(node, "the file is removed", lambda: not path.exists(), seconds=180)
        wait_until(other, "the cluster is healthy", lambda: not damage.problems(other))
        assert rows(node, "TABLE beside") == [(7,)]


def test_a_node_starts_without_the_first_blocks_of_a_single_copy(tmp_path):
    with running(tmp_path) as cluster:
        node, other, path = lose_single_copy(cluster, [NEEDLE])
        damage.restart(node)
        assert rows(other, "TABLE beside") == [(7,)]
        with pytest.raises(psycopg.errors.DataCorrupted):
            rows(other, "TABLE single")

        # The block before the rows lists the shard's tables.
        _, needle_at = needle_of(node, NEEDLE[1:])
        blocks = damage.data_blocks(path.read_bytes(), int(path.stem))
        place = path, max(start for start, size in blocks if start + size <= needle_at)
        flip(*place)
        damage.restart(node)
        wait_said(node, quoted_in(TITLE, "has lost its list of tables"))
        assert own_rows(node, "SELECT count(*) FROM kept") == [(30,)]
        for statement in (
            "TABLE beside",
            "SELECT count(*) FROM beside JOIN kept USING (k)",
            "SELECT v FROM single WHERE k = 5",
            "INSERT INTO beside VALUES (8)",
            "INSERT INTO single VALUES (5)",
            "DROP TABLE single",
        ):
            for gateway in (node, other):
                with pytest.raises(psycopg.errors.DataCorrupted, match=TITLE):
                    rows(gateway, statement)

        # The restored file helps only after a restart.
        flip(*place)
        flip(path, needle_at - 1)
        verify(other, "--only", "files")
        wait_until(node, "the file is whole", lambda: not record_of(node).tables)
        wait_problem(other, "has lost its list of tables")
        damage.restart(node)
        assert rows(other, "TABLE beside") == [(7,)]


def end_dispute(node):
    command = command_of(TITLE, "verify --end-dispute", address=node.admin, GROUP=2)
    return attempt(*command, "--yes")


@pytest.mark.parametrize("ended_by", ["operator", "majority"])
def test_a_voter_that_missed_the_end_of_a_dispute_never_serves_its_rows(tmp_path, ended_by):
    with running(tmp_path) as cluster:
        first, second, absent = cluster.nodes
        fill(cluster.nodes)
        damage.plant(absent, b"BAD")
        second.kill()
        wait_problem(first, "unreachable")
        rows(first, "SELECT count(*) FROM filler")
        assert "no majority agrees" in verify(first, "--only", "replicas")[1][0]
        second.start()
        second.wait_ready()
        absent.kill()
        wait_problem(first, f"{absent.name} is unreachable")
        rows(first, NEEDLE_ROW)
        if ended_by == "operator":
            assert end_dispute(first).returncode == 0
        else:
            verify(first, "--only", "replicas")
        assert not record_of(first).disputed

        # The election that follows needs the vote of the rejected replica.
        first.kill()
        absent.start()
        absent.wait_ready()
        assert rows(second, NEEDLE_ROW) == [(NEEDLE,)]
        assert own_rows(absent, NEEDLE_ROW) == [(NEEDLE,)]
        first.start()
        wait_healthy(cluster.nodes)
        assert verify(first, "--only", "replicas") == CLEAN


def test_a_voter_that_missed_a_whole_dispute_keeps_the_last_whole_copy(tmp_path):
    with running(tmp_path) as cluster:
        first, second, absent = cluster.nodes
        fill(cluster.nodes)
        damage.plant(second, b"BAD")
        absent.kill()
        wait_problem(first, "unreachable")
        rows(first, "SELECT count(*) FROM filler")
        assert "no majority agrees" in verify(first, "--only", "replicas")[1][0]
        rows(first, "UPDATE cold SET v = repeat('x', 1000)::bytea WHERE k = 700 RETURNING k")
        verify(first, "--only", "replicas")
        assert not record_of(first).disputed

        for node, distance in ((first, 300_000), (second, 200_000)):
            path, offset = needle_of(node, NEEDLE[3:])
            flip(path, offset + distance)
        seen = len(absent.log.read_text())
        absent.start()
        absent.wait_ready()
        assert own_rows(absent, damage.SUM) == damage.RIGHT
        verify(first, "--only", "files")
        wait_healthy(cluster.nodes)
        assert own_rows(first, damage.SUM) == damage.RIGHT
        assert "snapshot_begun of group 2" not in absent.log.read_text()[seen:]


def test_a_rejected_copy_stays_after_a_second_end_has_cleared_its_dispute(two):
    voter, learner = two
    damage.plant(learner, b"BAD")
    verify(voter, "--only", "replicas")
    learner.kill()
    assert end_dispute(voter).returncode == 0
    path, offset = needle_of(voter)
    flip(path, offset + 300_000)
    learner.start()
    wait_said(learner, "is damaged too")
    assert end_dispute(voter).returncode == 0
    assert not record_of(learner).disputed

    learner.kill()
    seen = len(learner.log.read_text())
    learner.start()
    wait_until(learner, "it waits", lambda: "is damaged too" in learner.log.read_text()[seen:])
    assert needle_of(learner, b"BAD needle")

    flip(path, offset + 300_000)
    verify(voter, "--only", "files")
    wait_healthy(two)
    assert own_rows(learner, NEEDLE_ROW) == [(NEEDLE,)]


def test_a_follower_that_misses_the_end_of_a_dispute_stops_reading_its_rows(two):
    voter, learner = two
    damage.plant(learner, b"BAD")
    verify(voter, "--only", "replicas")
    assert own_rows(learner, NEEDLE_ROW) == [(b"BAD needle",)]

    # Damage elsewhere in the remaining copy delays the snapshot.
    path, offset = needle_of(voter)
    flip(path, offset + 300_000)
    with session(learner) as db:
        db.execute("SET phantom.follower_reads = nearest")
        learner.pause()
        try:
            wait_problem(voter, learner.name + " is ")
            assert end_dispute(voter).returncode == 0
        finally:
            learner.resume()
        wait_said(learner, "is damaged too")
        wait_problem(voter, "has not caught up")
        assert settled(lambda: db.execute(NEEDLE_ROW).fetchall()) == [(NEEDLE,)]

    flip(path, offset + 300_000)
    verify(voter, "--only", "files")
    wait_healthy(two)
    assert own_rows(learner, NEEDLE_ROW) == [(NEEDLE,)]


def test_a_dispute_ends_although_the_leader_cannot_read_its_rows(two):
    voter, learner = two
    path, offset = needle_of(voter)
    damage.plant(voter, b"BAD")
    verify(voter, "--only", "replicas")
    # The disputed span begins up to 64 KiB before the wrong row.
    for start, _ in damage.data_blocks(path.read_bytes(), int(path.stem)):
        if offset - 80_000 < start <= offset:
            flip(path, start)
    damage.restart(voter)
    verify(voter, "--only", "files")
    wait_problem(voter, "not repaired: the replicas of group 2 differ")

    ended = end_dispute(voter)
    assert f"the rows on {learner.name} count" in ended.stdout, ended.stderr
    wait_healthy(two)
    assert own_rows(voter, NEEDLE_ROW) == [(NEEDLE,)]


def test_an_operator_ends_a_dispute_over_rows_that_one_copy_cannot_read(two):
    voter, learner = two
    place = needle_of(learner)
    damage.plant(learner, b"BAD")
    assert "no majority agrees" in verify(voter, "--only", "replicas")[1][0]
    refused = end_dispute(voter)
    assert refused.returncode == 3
    assert "Rewrite those rows" in refused.stderr

    flip(*place)
    damage.restart(learner)
    verify(voter, "--only", "replicas")
    wait_problem(voter, "not repaired: the replicas of group 2 differ")
    assert f"the rows on {voter.name} count" in end_dispute(voter).stdout
    wait_healthy(two)
    assert own_rows(learner, NEEDLE_ROW) == [(NEEDLE,)]
    assert verify(voter) == CLEAN


def test_status_says_that_a_stand_in_keeps_its_vote_while_the_repair_waits(two):
    voter, learner = two
    place = needle_of(learner)
    # The learner's damage is found only after its promotion, when it verifies its copy.
    flip(*place)
    path, offset = needle_of(voter)
    flip(path, offset + 20_000)
    rows(voter, "SELECT length(v) FROM cold WHERE k BETWEEN 712 AND 730")
    wait_problem(voter, f"group 2 {quoted_in(TITLE, 'needs both its voters')}")

    flip(*place)
    verify(learner, "--only", "files")
    wait_metric(voter, "repairs_total", 1)
    assert wait_voters(two, 1) == [voter]


def test_a_copy_that_the_operator_has_rejected_does_not_take_over(two):
    voter, learner = two
    place = needle_of(voter)
    damage.plant(learner, b"BAD")
    verify(voter, "--only", "replicas")
    learner.kill()
    assert end_dispute(voter).returncode == 0

    flip(*place)
    damage.restart(voter)
    verify(voter, "--only", "files")
    learner.start()
    wait_problem(voter, quoted_in(TITLE, "has not caught up"))
    assert "cannot be compared" in end_dispute(voter).stderr
    with pytest.raises(psycopg.errors.DataCorrupted):
        rows(voter, NEEDLE_ROW)

    # The rejected copy stays until a whole one can replace it.
    assert needle_of(learner, b"BAD needle")
    flip(*place)
    verify(voter, "--only", "files")
    wait_healthy(two)
    assert own_rows(learner, NEEDLE_ROW) == [(NEEDLE,)]
    assert wait_voters(two, 1) == [voter]


def test_a_node_goes_on_compacting_while_its_repair_waits_for_a_third_voter(tmp_path):
    with running(tmp_path) as cluster:
        whole, node, absent = cluster.nodes
        fill(cluster.nodes)
        absent.kill()
        wait_problem(node, "unreachable")
        flip(*needle_of(node))
        verify(node, "--only", "files")
        wait_problem(whole, "no majority without this node")
        with session(whole) as db:
            for _ in range(60):
                settled(lambda: db.execute("UPDATE cold SET v = v WHERE k < 600"))
        wait_metric(node, "tables_set_aside", 1)
        depth = "phantomdb_level0_sublevels"
        wait_until(node, "level 0 is compacted", lambda: damage.metric(node, depth) < 8)

        absent.start()
        wait_healthy(cluster.nodes)
        assert own_rows(node, NEEDLE_ROW) == [(NEEDLE,)]


def lose_row_of_b(node, lost):
    """Write the tables a, b and c to one file, with a block for each row, and damage one of b."""
    with session(node) as db:
        for table in "abc":
            db.execute(f"CREATE TABLE {table} (k int PRIMARY KEY, v bytea)")
            for k in range(5):
                value = NEEDLE * ((table, k) == ("b", lost)) + os.urandom(9_000)
                db.execute(f"INSERT INTO {table} VALUES ($1, $2)", [k, value])
    damage.flush([node])
    flip(*needle_of(node))
    damage.restart(node)
    assert verify(node, "--only", "files")[0] == 1


@pytest.mark.parametrize(("lost", "is_held"), [(0, True), (2, False)])
def test_scans_and_full_backups_pass_the_lost_block_of_a_dropped_table(tmp_path, lost, is_held):
    folder = tmp_path / "backups"
    with running(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        if is_held:
            back_up(node, folder)
        lose_row_of_b(node, lost)
        if is_held:
            assert "XX001" in attempt("backup", "create", folder, "--address", node.admin).stderr
        with session(node) as db:
            db.execute("DROP TABLE b")
            for order in ("ASC", "DESC"):
                assert len(db.execute(f"TABLE a ORDER BY k {order}").fetchall()) == 5
        back_up(node, folder)

    with restored(folder, tmp_path / "restored") as cluster:
        for table, count in {"a": 5, "c": 5, "filler": 30}.items():
            assert rows(cluster.nodes[0], f"SELECT count(*) FROM {table}") == [(count,)]
