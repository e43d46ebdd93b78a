"""Real nodes find damaged files and wrong rows, and repair them without an operator."""

import json
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest
from kit.backup.backups import attempt
from kit.cluster import damage
from kit.cluster.console import fetch
from kit.cluster.damage import (
    CLEAN,
    NEEDLE_ROW,
    RIGHT,
    SUM,
    events,
    fill,
    flip,
    log_segment,
    needle_of,
    record_of,
    restart,
    rows,
    running,
    verify,
    wait_healthy,
    wait_metric,
    wait_problem,
)
from kit.cluster.gauges import metric
from kit.cluster.members import own_rows, wait_said, wait_state, wait_voters
from kit.cluster.nodes import ROWS_GROUP, leader_of, session, wait_until
from kit.cluster.runbooks import command_of, quoted_in
from kit.sharding.spread import distribute
from kit.transactions.bank import Books, Tellers, open_bank
from kit.transactions.steady import settled

from phantomdb.client import view
from phantomdb.client.admin import Admin
from phantomdb.control.repair.plan import REPAIRS_MAX
from phantomdb.core import claim
from phantomdb.core.changes.restorer import Restorer
from phantomdb.tools.processes import NodeFailed

pytestmark = pytest.mark.timeout(900)
TITLE = "Data is corrupt"


@pytest.fixture
def three(tmp_path):
    """Three nodes with the table `cold`, its leader first."""
    with running(tmp_path) as cluster:
        fill(cluster.nodes)
        leader = leader_of(cluster, ROWS_GROUP)
        yield sorted(cluster.nodes, key=lambda it: it is not leader)


def test_a_statement_that_meets_damage_is_answered_from_a_whole_copy(three):
    leader, follower, _ = three
    path, offset = needle_of(leader)
    flip(path, offset)
    with session(follower) as db:
        assert db.execute(NEEDLE_ROW).fetchall() == [(damage.NEEDLE,)]
    wait_metric(leader, "repairs_total", 1)
    assert path.name in events(leader, "damage")[0]["message"]
    assert metric(leader, "phantomdb_damaged_files_found_total") == 1
    wait_healthy(three)
    assert attempt(*command_of(TITLE, "verify", address=leader.admin)).returncode == 0
    assert own_rows(leader, SUM) == RIGHT
    wait_until(leader, "the file is removed", lambda: not path.exists())


def test_damage_outlasts_a_restart_and_is_shown_while_maintenance_delays_its_repair(three):
    leader, follower, _ = three
    assert attempt("ha", "pause", "--address", str(leader.admin)).returncode == 0
    flip(*needle_of(leader))
    assert verify(follower, "--only", "files")[0] == 1
    wait_problem(follower, quoted_in(TITLE, "maintenance mode"))
    wait_until(leader, "it is recorded", lambda: record_of(leader).tables)
    restart(leader)
    wait_state([follower], leader, "damaged")
    wait_problem(follower, "maintenance mode")

    status = attempt(*command_of(TITLE, "status", address=follower.admin))
    assert status.returncode == 1
    assert "postgres.public.cold" in status.stdout
    assert f"{leader.name} has corrupt data" in fetch(follower, "/ui")[1]
    assert metric(leader, "phantomdb_unrepaired_damage") == 1
    wait_until(leader, "it is not ready", lambda: not view.is_ready(leader.admin, 5))
    assert "are damaged" in Admin(leader.admin).exchange("GET", "/readiness")[1]
    assert own_rows(leader, NEEDLE_ROW) == [(damage.NEEDLE,)]

    assert attempt(*command_of(TITLE, "ha resume", address=follower.admin)).returncode == 0
    wait_metric(leader, "repairs_total", 1)


def test_two_damaged_copies_are_replaced_one_after_the_other(three):
    *damaged, whole = three
    for node in damaged:
        flip(*needle_of(node))
    assert len(verify(whole, "--only", "files")[1]) == 2
    for node in damaged:
        wait_metric(node, "repairs_total", 1)
    first, second = sorted([it["time"] for it in events(node, "repair")] for node in damaged)
    assert first[-1] <= second[0]
    wait_healthy(three)
    assert verify(whole) == CLEAN


def test_no_copy_is_purged_while_the_others_have_undiscovered_damage(three, tmp_path):
    places = [needle_of(node) for node in three]
    for node, (path, offset) in zip(three, places, strict=True):
        # Only the leader's damage is in the row that is read.
        flip(path, offset if node is three[0] else offset + 20_000)
    assert rows(three[0], NEEDLE_ROW) == [(damage.NEEDLE,)]
    reason = quoted_in(TITLE, "no other node has a whole copy")
    for node in three:
        wait_said(node, reason)
        assert "begins" not in str(events(node, "repair"))

    with pytest.raises(psycopg.errors.DataCorrupted) as raised:
        rows(three[0], SUM)
    assert "public.cold" in raised.value.diag.message_detail
    assert TITLE in raised.value.diag.message_hint
    backup = attempt("backup", "create", str(tmp_path / "backup"), "--address", str(three[0].admin))
    assert backup.returncode
    assert "is damaged at byte" in backup.stderr

    # With one file restored, the others follow.
    flip(*places[0])
    verify(three[0], "--only", "files")
    wait_healthy(three)
    assert rows(three[1], SUM) == RIGHT


def test_a_single_node_names_the_tables_and_serves_its_other_rows(tmp_path):
    with running(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        fill([node])
        assert attempt("ha", "pause", "--address", node.admin).returncode == 0
        flip(*needle_of(node))
        with pytest.raises(psycopg.errors.DataCorrupted, match=rf"(?s)public\.cold.*{TITLE}"):
            rows(node, NEEDLE_ROW)
        assert rows(node, "SELECT length(v) FROM cold WHERE k = 7") == [(1_000,)]
        wait_problem(node, "no other node has a whole copy")

        # Compactions of the file fail, and say so.
        with session(node) as db:
            for _ in range(100):
                db.execute("UPDATE cold SET v = v WHERE k < 600 OR k BETWEEN 800 AND 1000")
                if events(node, "background_error"):
                    break
        assert "compaction" in events(node, "background_error")[0]["message"]
        assert metric(node, "phantomdb_background_errors_total")

        # Once the file is set aside, more flushes than level 0 can hold pass it.
        assert attempt("ha", "resume", "--address", node.admin).returncode == 0
        flushes = metric(node, "phantomdb_flushes_total")
        while metric(node, "phantomdb_flushes_total") < flushes + 40:
            rows(node, "UPDATE cold SET v = v WHERE k < 600 RETURNING k")
        with pytest.raises(psycopg.errors.DataCorrupted, match=TITLE):
            rows(node, NEEDLE_ROW)


@pytest.mark.parametrize("victim", [0, 1], ids=["leader", "follower"])
def test_a_planted_wrong_row_is_found_and_outvoted(three, victim):
    node = three[victim]
    damage.plant(node, b"THE")
    assert own_rows(node, NEEDLE_ROW) == [(b"THE needle",)]
    code, [finding] = verify(three[2], "--only", "files", "--only", "replicas")
    assert code == 1
    assert f"rows of postgres.public.cold in group 2 on {node.name} differ" in finding
    wait_metric(node, "repairs_total", 1)
    wait_healthy(three)
    assert own_rows(node, NEEDLE_ROW) == [(damage.NEEDLE,)]
    assert verify(node) == CLEAN


def test_the_scrub_finds_a_planted_wrong_row(tmp_path):
    with running(tmp_path, "--scrub-interval-s", "3") as cluster:
        fill(cluster.nodes)
        node = cluster.nodes[0]
        damage.plant(node, b"THE")
        wait_metric(node, "repairs_total", 1)
        assert f"cold in group 2 on {node.name} differ" in events(node, "damage")[0]["message"]
        wait_healthy(cluster.nodes)
        assert own_rows(node, NEEDLE_ROW) == [(damage.NEEDLE,)]


def test_replicas_without_a_majority_are_reported_and_left_alone(three):
    for node, text in zip(three, [b"one", b"two"], strict=False):
        damage.plant(node, text)
    words = quoted_in(TITLE, "no majority agrees")
    for _ in range(2):
        assert words in verify(three[0], "--only", "replicas")[1][0]
        wait_problem(three[2], words)
    assert [own_rows(it, NEEDLE_ROW)[0][0][:3] for it in three] == [b"one", b"two", b"the"]
    assert not any(events(it, "repair") for it in three)

    with session(three[0]) as db:
        db.execute("UPDATE cold SET v = 'right' WHERE k = 700")
    assert verify(three[0]) == CLEAN
    wait_healthy(three)


@pytest.mark.parametrize("pattern", ["log/*.log", "manifest-*"])
def test_a_node_that_cannot_open_rejoins_only_while_the_others_have_a_majority(three, pattern):
    other, absent, node = three
    wait_until(node, "it knows its peers", lambda: record_of(node).peers)
    node.kill()
    absent.kill()
    path = min(node.directory.glob(pattern))
    flip(path, 100)
    stored = path.read_bytes()
    node.start()
    wait_said(node, "cannot add a node yet")
    assert path.read_bytes() == stored

    absent.start()
    node.wait_ready(120)
    assert "rejoined as node 4" in node.log.read_text()
    kept = node.directory / quoted_in(TITLE, "damaged/") / "1" / path.relative_to(node.directory)
    assert kept.read_bytes() == stored
    wait_healthy(three)
    other.kill()
    assert rows(node, SUM) == RIGHT


def test_a_repair_does_not_copy_a_wrong_row_of_the_leader(three):
    leader, whole, node = three
    damage.plant(leader, b"BAD")
    path, offset = needle_of(node)
    flip(path, offset + 20_000)
    verify(whole, "--only", "files")
    wait_said(node, "cannot repair: the replicas of group 2 differ")
    assert "no majority agrees" in verify(whole, "--only", "replicas")[1][0]
    assert [own_rows(it, NEEDLE_ROW)[0][0][:3] for it in three] == [b"BAD", b"the", b"the"]

    rows(leader, "UPDATE cold SET v = 'right' WHERE k = 700 RETURNING k")
    verify(whole, "--only", "replicas")
    wait_metric(node, "repairs_total", 1)
    assert own_rows(node, NEEDLE_ROW) == [(b"right",)]


def test_a_node_that_has_lost_the_end_of_its_log_does_not_vote_after_a_restart(tmp_path):
    with running(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        behind, node = (it for it in cluster.nodes if it is not leader)
        wait_until(node, "it can rejoin", lambda: record_of(node).node)
        behind.kill()
        path = log_segment(node)
        before = path.read_bytes()
        with session(leader) as db:
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t AS SELECT 1"))
        with path.open("r+b") as file:
            file.write(before)
        assert "invalid frame" in str(verify(node, "--only", "files"))
        node.kill()
        leader.kill()
        path.write_bytes(before)

        node.start()
        behind.start()
        wait_said(node, "cannot add a node yet")
        leader.start()
        node.wait_ready(120)
        assert "rejoined as node 4" in node.log.read_text()
        assert rows(node, "TABLE t") == [(1,)]


def test_a_rejoin_that_was_cut_short_is_repeated_but_not_by_a_stale_copy(tmp_path):
    with running(tmp_path, nodes=1) as cluster:
        [node] = cluster.nodes
        cluster.add()
        cluster.add()
        wait_healthy(cluster.nodes)
        with session(node) as db:
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS t AS SELECT 1"))
        wait_until(node, "it knows its peers", lambda: record_of(node).peers)
        node.kill()

        # A crash leaves the record, and a new engine that has no cluster yet.
        stale = node.directory.rename(tmp_path / "stale")
        claim(str(node.directory), b"u" * 16)
        with Restorer(str(node.directory), b"d" * 16, ()):
            shutil.copy(stale / "integrity", node.directory)
        node.start()
        node.wait_ready(120)
        assert "a rejoin was cut short" in node.log.read_text()
        assert rows(node, "TABLE t") == [(1,)]

        node.kill()
        shutil.rmtree(node.directory)
        flip(stale.rename(node.directory) / "CURRENT", 20)
        node.start()
        with pytest.raises(NodeFailed, match="exit code 6"):
            node.wait_ready(120)
        node.stop()
        assert quoted_in(TITLE, "removed or replaced") in node.log.read_text()


def test_a_node_that_cannot_open_keeps_its_id_while_it_has_the_only_whole_rows(three):
    *others, node = three
    address = "--address", str(others[0].admin)
    assert attempt("ha", "pause", *address).returncode == 0
    wait_until(node, "it can rejoin", lambda: record_of(node).node)
    node.kill()
    flip(node.directory / "CURRENT", 20)
    node.start()
    wait_said(node, "maintenance mode is on")

    for other in others:
        flip(*needle_of(other))
    assert attempt("ha", "resume", *address).returncode == 0
    wait_said(node, "no other node has a whole copy of group 2")
    assert not (node.directory / "damaged").exists()

    flip(node.directory / "CURRENT", 20)
    restart(node)
    wait_healthy(three)
    assert rows(node, SUM) == RIGHT


def test_after_repeated_repairs_the_disk_is_blamed(three):
    other, _, node = three
    node.stop()
    record = record_of(node)
    record.repairs = [int(time.time())] * (REPAIRS_MAX - 1)
    (node.directory / "integrity").write_bytes(record.encode())
    node.start()
    node.wait_ready()
    for _ in range(2):
        wait_healthy(three)
        flip(*needle_of(node))
        assert verify(other, "--only", "files")[0] == 1
        wait_metric(node, "repairs_total", 1)
    words = quoted_in(TITLE, "its disk is failing")
    wait_problem(other, words)
    assert metric(node, "phantomdb_repairs_total") == 1

    flip(node.directory / "CURRENT")
    with pytest.raises(NodeFailed, match="exit code 6"):
        restart(node)
    node.stop()
    assert words in node.log.read_text().splitlines()[-1]


def test_verify_reports_nothing_while_rows_and_tables_change(tmp_path):
    with running(tmp_path) as cluster, session(cluster.nodes[0]) as db:
        open_bank(cluster, shards=3)
        books = Books()
        with Tellers(cluster, books, pause_s=0.05), ThreadPoolExecutor() as pool:
            for node in cluster.nodes:
                verifying = pool.submit(verify, node)
                while not verifying.done():
                    db.execute(
                        "CREATE TABLE t AS SELECT repeat('w', 9999) v FROM generate_series(1, 300)"
                    )
                    db.execute("DROP TABLE t")
                    books.wait_for(3)
                assert verifying.result() == CLEAN
        cluster.nodes[2].kill()
        wait_state(cluster.nodes[:1], cluster.nodes[2], "unreachable")
        assert verify(cluster.nodes[0], "--only", "files")[0] == 3


@pytest.mark.parametrize("fault", ["flipped", "outvoted"])
def test_a_damaged_node_answers_queries_across_groups_from_whole_copies(three, fault):
    leader, node, _ = three
    joined = "SELECT substr(v, 1, 10) FROM cold JOIN spread USING (k)"
    with session(node) as db:
        db.execute("CREATE TABLE spread (k int PRIMARY KEY); INSERT INTO spread VALUES (700)")
        distribute(db, "spread", "k", shards=3)
        assert attempt("ha", "pause", "--address", leader.admin).returncode == 0
        if fault == "flipped":
            flip(*needle_of(node))
        else:
            damage.plant(node, b"BAD")
            assert verify(leader, "--only", "replicas")[0] == 1
            wait_problem(leader, "maintenance mode")
        assert db.execute(joined).fetchall() == [(damage.NEEDLE,)]
        wait_problem(leader, "maintenance mode")
        assert db.execute(f"{joined} WHERE spread.k = 700").fetchall() == [(damage.NEEDLE,)]

        # Transactions see their own writes, and statements see the newest schema.
        db.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
        db.execute("UPDATE cold SET v = 'own' FROM spread WHERE cold.k = spread.k")
        assert db.execute(joined).fetchall() == [(b"own",)]
        db.execute("ROLLBACK")
        with session(leader) as other:
            other.execute("ALTER TABLE cold RENAME v TO w")
            with pytest.raises(psycopg.errors.UndefinedColumn):
                db.execute(joined)
            other.execute("ALTER TABLE cold RENAME w TO v")

        assert attempt("ha", "resume", "--address", leader.admin).returncode == 0
        while not metric(node, "phantomdb_repairs_total"):
            assert db.execute(joined).fetchall() == [(damage.NEEDLE,)]
            assert db.execute(SUM).fetchall() == RIGHT


def test_the_voter_of_two_nodes_is_repaired_from_the_learner(tmp_path):
    with running(tmp_path, nodes=1) as cluster:
        [voter] = cluster.nodes
        cluster.add()
        with session(voter) as db:
            db.execute("CREATE TABLE spread AS SELECT 1 k")
            distribute(db, "spread", "k", shards=2)
        fill(cluster.nodes)
        flip(*needle_of(voter))
        assert rows(voter, NEEDLE_ROW) == [(damage.NEEDLE,)]
        wait_metric(voter, "repairs_total", 1)
        assert wait_voters(cluster.nodes, 1) == [voter]
        wait_healthy(cluster.nodes)
        assert verify(voter) == CLEAN
        assert rows(voter, SUM) == RIGHT


def test_a_shard_with_one_copy_does_not_hold_up_the_repair_of_its_file(tmp_path):
    with running(tmp_path) as cluster:
        node = cluster.nodes[0]
        with session(node) as db:
            settled(lambda: db.execute("CREATE TABLE IF NOT EXISTS single (k int, v text)"))
            db.execute("CREATE TABLE cold (k int PRIMARY KEY, v bytea)")
            db.execute("SET phantom.shard_copies = 1")
            distribute(db, "single", "k", shards=3)
            db.execute("INSERT INTO single SELECT generate_series(1, 30)")
            db.execute("INSERT INTO cold VALUES (700, $1)", [damage.NEEDLE + os.urandom(9_000)])
        damage.flush(cluster.nodes)

        def holders():
            return [it["replicas"] for it in json.loads(Admin(node.admin).ask("GET", "/v1/shards"))]

        before = holders()
        flip(*needle_of(node))
        assert verify(node, "--only", "files")[0] == 1
        wait_said(node, "no other node has a whole copy")
        wait_metric(node, "repairs_total", 1)
        wait_until(node, "the stand-in has left", lambda: holders() == before)
        wait_until(node, "the file is gone", lambda: not record_of(node).tables)
        assert len(record_of(node).repairs) == 1
        assert rows(node, "SELECT count(*) FROM single") == [(30,)]
        assert own_rows(node, NEEDLE_ROW) == [(damage.NEEDLE,)]


def test_a_new_replica_waits_until_a_dispute_is_settled(tmp_path):
    with running(tmp_path) as cluster:
        first, second, _ = cluster.nodes
        fill(cluster.nodes)
        damage.plant(first, b"one")
        damage.plant(second, b"two")
        assert "no majority agrees" in verify(first, "--only", "replicas")[1][0]
        new = cluster.add(wait=False)
        wait_said(new, "no majority agrees")

        rows(first, "UPDATE cold SET v = 'right' WHERE k = 700 RETURNING k")
        verify(first, "--only", "replicas")
        new.wait_ready()
        assert own_rows(new, NEEDLE_ROW) == [(b"right",)]


def test_a_sealed_log_segment_is_released_instead_of_the_node_replaced(three):
    other, _, node = three
    rows(other, "UPDATE cold SET v = v WHERE k = 1 RETURNING k")
    path = log_segment(node)
    restart(node)
    flip(path, 70)
    assert path.name in str(verify(other, "--only", "files"))
    wait_until(node, "the damage is gone", lambda: not record_of(node).segments)
    restart(node)
    assert "rejoin" not in node.log.read_text()
    assert own_rows(node, SUM) == RIGHT


def test_a_node_that_has_contradicted_the_leader_does_not_give_up_its_rows_to_rejoin(three):
    leader, node, damaged = three
    damage.plant(leader, b"BAD")
    flip(*needle_of(damaged))
    assert "no majority agrees" in verify(node, "--only", "replicas")[1][0]
    node.kill()
    flip(node.directory / "CURRENT", 20)
    start = node.log.stat().st_size
    node.start()
    wait_until(node, "it is refused", lambda: "no majority agrees" in node.log.read_text()[start:])
    assert not (node.directory / "damaged").exists()
    node.kill()


def test_a_learner_gets_no_vote_while_maintenance_delays_the_repair(tmp_path):
    with running(tmp_path, nodes=1) as cluster:
        cluster.add()
        voter, learner = cluster.nodes
        fill(cluster.nodes)
        assert attempt("ha", "pause", "--address", voter.admin).returncode == 0
        flip(*needle_of(voter))
        with pytest.raises(psycopg.errors.DataCorrupted, match=TITLE):
            rows(voter, NEEDLE_ROW)
        learner.stop()
        assert rows(voter, "SELECT length(v) FROM cold WHERE k = 7") == [(1_000,)]

        learner.start()
        assert attempt("ha", "resume", "--address", voter.admin).returncode == 0
        wait_metric(voter, "repairs_total", 1)
        assert rows(voter, SUM) == RIGHT


def test_a_dispute_ends_although_one_of_two_copies_is_damaged_elsewhere(tmp_path):
    with running(tmp_path, nodes=1) as cluster:
        cluster.add()
        voter, learner = cluster.nodes
        fill(cluster.nodes)
        path, offset = needle_of(learner)
        damage.plant(learner, b"BAD")
        assert "no majority agrees" in verify(voter, "--only", "replicas")[1][0]
        flip(path, offset + 300_000)
        restart(learner)
        verify(voter, "--only", "replicas")
        assert record_of(learner).disputed

        rows(voter, "UPDATE cold SET v = 'right' WHERE k = 700 RETURNING k")
        verify(voter, "--only", "replicas")
        wait_metric(learner, "repairs_total", 1)
        wait_healthy(cluster.nodes)
