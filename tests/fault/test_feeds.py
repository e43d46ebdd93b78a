"""Feeds and holds through failovers, moves, restarts and garbage collection."""

import random
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

import psycopg
import pytest
from kit.backup.backups import Printing, apply_lines, attempt, back_up, restored, rows_of, run
from kit.cluster.members import running
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session, wait_until
from kit.sharding.rebalancing import wait_moved
from kit.sharding.spread import distribute
from kit.transactions.steady import settled

from phantomdb.client.admin import Admin
from phantomdb.feed import Gap, Source

TABLES = ("spread", "plain")


def write(cluster, seed, stop):
    draw = random.Random(seed)
    while not stop.wait(0.05):
        with suppress(psycopg.Error), session(draw.choice(cluster.nodes)) as db:
            while not stop.wait(0.02):
                table, key, value = draw.choice(TABLES), draw.randrange(50), draw.random()
                upsert = "ON CONFLICT (k) DO UPDATE SET v = excluded.v"
                large = f"SELECT generate_series(100, 199), repeat('{value}', 1500)"
                statements = {
                    f"INSERT INTO {table} VALUES ({key}, '{value}') {upsert}": 100,
                    f"DELETE FROM {table} WHERE k = {key}": 30,
                    f"UPDATE {table} SET v = '{value}' WHERE k < {key}": 20,
                    f"INSERT INTO {table} {large} {upsert}": 1,
                    "TRUNCATE plain": 1,
                }
                db.execute(*draw.choices(list(statements), list(statements.values())))


def release_logs(node):
    """Write so much that the shards' early entries are released, and a move takes a snapshot."""
    with session(node) as db:
        settled(partial(db.execute, "CREATE TABLE IF NOT EXISTS ballast (k int, v text)"))
        distribute(db, "ballast", "k", shards=4)
        fill = "INSERT INTO ballast SELECT generate_series(1, 100), repeat('x', 10000)"
        for _ in range(20):
            settled(partial(db.execute, fill))


def test_a_copy_equals_its_tables_after_failovers_and_moves(tmp_path):
    stop = threading.Event()
    with running_cluster(tmp_path) as cluster, ThreadPoolExecutor(2) as pool:
        with session(cluster.nodes[0]) as db:
            for table in TABLES:
                db.execute(f"CREATE TABLE {table} (k int PRIMARY KEY, v text)")
                db.execute(f"INSERT INTO {table} SELECT generate_series(1, 50), 'first'")
            distribute(db, "spread", "k", shards=4)
        victim = leader_of(cluster, ROWS_GROUP)
        other = next(node for node in cluster.nodes if node is not victim)
        with Printing("feed", *TABLES, "--address", victim.admin, "--name", "copy") as feed:
            wait_until(other, "the feed has begun", lambda: feed.reached("resolved"))
            start = feed.reached("resolved")
            writers = [pool.submit(write, cluster, seed, stop) for seed in (1, 2)]
            try:
                with Source(Admin(other.admin)) as source:
                    source.hold("from-the-start", start)
                other.watch(2)
                victim.kill()
                leader_of(cluster, ROWS_GROUP, without=[victim])
                victim.start()
                victim.wait_ready()
                release_logs(victim)
                joiner = cluster.add()
                wait_moved(joiner, running(cluster))
                run("node", "drain", other.name, "--address", joiner.admin)
                wait_moved(joiner, [it for it in cluster.nodes if it is not other])
                assert re.search("snapshot_installed of group [3-6]", joiner.log.read_text())
                other.kill()
                joiner.watch(2)
            finally:
                stop.set()
            for writer in writers:
                writer.result()
            with Source(Admin(joiner.admin)) as source:
                now = source.now()
            wait_until(joiner, "the feed catches up", lambda: feed.reached("resolved") >= now)
        # The moved replicas must also have the history from before their moves.
        initial = feed.lines[: 1 + next(n for n, it in enumerate(feed.lines) if "resolved" in it)]
        again = run(
            "feed", *TABLES, "--address", joiner.admin, "--once", "--from", initial[-1]["resolved"]
        )
        with session(joiner) as db:
            for copy in (apply_lines(feed.lines), apply_lines(initial + again)):
                for table in TABLES:
                    assert rows_of(copy, table) == sorted(db.execute(f"TABLE {table}"))


def has_gap(source, after):
    try:
        source.window(["t"], after)
    except Gap:
        return True
    return False


@pytest.mark.timeout(600)
def test_a_hold_keeps_versions_through_restarts_and_a_gap_stays_an_error(tmp_path):
    with running_cluster(tmp_path / "old", nodes=1) as cluster:
        [node], folder = cluster.nodes, tmp_path / "backups"
        source = Source(Admin(node.admin))
        with session(node) as db:
            db.execute("CREATE TABLE t AS SELECT 0 AS round, generate_series(1, 300) AS k, '' AS v")
            run("backup", "create", folder, "--address", node.admin, "--hold", 0)
            early = source.hold("expires", ttl_s=1)
            node.watch(1)
            held = source.hold("stays")
            for number in (1, 2):
                db.execute(f"UPDATE t SET round = {number}, v = repeat('x', 10000)")
            wait_until(node, "the horizon passes", lambda: has_gap(source, early), seconds=120)
            node.watch(16)
            # Flushes and compactions now drop all that the horizon allows.
            db.execute(
                "CREATE TABLE ballast AS SELECT repeat('x', 10000) FROM generate_series(1, 6000)"
            )
        wanted = list(source.window(["t"], held).changes())
        assert [it.after["round"] for it in wanted] == ["1", "2"] * 300
        for _ in range(2):
            node.kill()
            node.start()
            node.wait_ready()
            assert has_gap(source, early)
            assert list(source.window(["t"], held).changes()) == wanted
        done = attempt("backup", "follow", folder, "--address", node.admin)
        assert (done.returncode, "72000" in done.stderr) == (3, True), done.stderr
        back_up(node, folder)
        with session(node) as db:
            db.execute("DELETE FROM t WHERE k > 1")
        back_up(node, folder, "follow")
        source.release("stays")
        wait_until(node, "the horizon passes", lambda: has_gap(source, held), seconds=120)
        source.close()
    with restored(folder, tmp_path / "new") as copy, session(copy.nodes[0]) as db:
        assert db.execute("SELECT round, k FROM t").fetchall() == [(2, 1)]
