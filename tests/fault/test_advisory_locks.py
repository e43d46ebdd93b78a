"""Advisory locks across leader changes: a holder has the lock alone, or learns of its loss."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.transactions.ledger import TRANSIENT

from phantomdb.tools.processes import Cluster, NodeProcess

#: How often a lock is taken before the next leader is lost.
TURNS = 15
ENTER = (
    """INSERT INTO diary SELECT coalesce(max(page), 0) + 1, $1, 'in' FROM diary RETURNING page"""
)
LEAVE = """INSERT INTO diary SELECT max(page) + 1, $1, 'out' FROM diary RETURNING page"""


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_a_session_ends_whose_locks_have_gone_with_their_leader(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE guarded (id int PRIMARY KEY)")
        for end in (NodeProcess.kill, NodeProcess.stop):
            leader = leader_of(cluster, ROWS_GROUP)
            gateway, other = (node for node in cluster.nodes if node is not leader)
            holders = [session(gateway) for _ in range(4)]
            for key, holder in enumerate(holders):
                holder.execute("SELECT pg_advisory_lock($1)", (key,))
            in_block = session(gateway)
            in_block.execute("BEGIN")
            in_block.execute("SELECT pg_advisory_xact_lock(100)")
            end(leader)
            leader_of(cluster, ROWS_GROUP, without=[leader])
            statements = [
                "SELECT 1",
                "INSERT INTO guarded VALUES (1)",
                "SELECT count(*) FROM guarded",
                "SELECT pg_advisory_unlock(3)",
            ]
            for holder, statement in zip(holders, statements, strict=True):
                with pytest.raises(psycopg.errors.AdminShutdown, match="advisory locks were lost"):
                    holder.execute(statement)
                assert holder.closed
            in_block.execute("INSERT INTO guarded VALUES (2)")
            with pytest.raises(psycopg.errors.SerializationFailure):
                in_block.execute("COMMIT")
            with session(other) as db:
                assert db.execute("SELECT count(*) FROM guarded").fetchone() == (0,)
                assert db.execute("SELECT pg_try_advisory_lock(0)").fetchone() == (True,)
            in_block.close()
            leader.start()
            leader.wait_ready()


class Visitors:
    """Clients of all nodes, which the lock admits to a critical section one at a time."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.visits = 0
        self.changed = threading.Condition()
        self.ends = threading.Event()

    def visit(self, name: int) -> None:
        """Enter and leave the critical section until stopped; nobody else may write in it."""
        node = self.cluster.nodes[name % len(self.cluster.nodes)]
        while not self.ends.is_set():
            try:
                with session(node) as db:
                    while not self.ends.is_set():
                        db.execute("SELECT pg_advisory_lock(7)")
                        came = db.execute(ENTER, (name,)).fetchone()
                        left = db.execute(LEAVE, (name,)).fetchone()
                        assert came is not None
                        assert left == (came[0] + 1,), f"{name} was not alone"
                        db.execute("SELECT pg_advisory_unlock(7)")
                        with self.changed:
                            self.visits += 1
                            self.changed.notify_all()
            except psycopg.Error as error:
                if error.sqlstate not in TRANSIENT:
                    raise
                self.ends.wait(0.02)

    def wait_for(self, more: int) -> None:
        """Wait for this many visits."""
        with self.changed:
            wanted = self.visits + more
            assert self.changed.wait_for(lambda: self.visits >= wanted, timeout=60)


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_two_sessions_are_never_both_inside_a_lock(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("CREATE TABLE diary (page int PRIMARY KEY, who int, what text)")
        visitors = Visitors(cluster)
        with ThreadPoolExecutor(6) as threads:
            clients = [threads.submit(visitors.visit, name) for name in range(6)]
            try:
                for end in (NodeProcess.kill, NodeProcess.stop, NodeProcess.kill):
                    visitors.wait_for(TURNS)
                    leader = leader_of(cluster, ROWS_GROUP)
                    end(leader)
                    visitors.wait_for(TURNS)
                    leader.start()
                    leader.wait_ready()
            finally:
                visitors.ends.set()
            for client in clients:
                client.result(timeout=60)
        with session(cluster.nodes[0]) as db:
            pages = db.execute("SELECT who, what FROM diary ORDER BY page").fetchall()
        for before, (who, what) in itertools.pairwise(pages):
            assert what == "in" or before == (who, "in"), (
                f"{who} left the critical section after {before}"
            )
