"""Foreign keys under many sessions, through all nodes: no row is ever without its parent."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from pathlib import Path

import psycopg
import pytest
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.sql.databases import fresh_database

from phantomdb.tools.processes import Cluster, NodeProcess

PARENTS = 8
STATEMENTS = 300
#: The errors that concurrency may cause. After them, the statement has had no effect.
EXPECTED = (
    psycopg.errors.ForeignKeyViolation,
    psycopg.errors.UniqueViolation,
    psycopg.errors.SerializationFailure,
    psycopg.errors.DeadlockDetected,
)


def write(node: NodeProcess, seed: int, level: str) -> None:
    """Let parents and children come, go and change."""
    draw = random.Random(seed)
    with session(node) as db:
        db.execute(f"SET default_transaction_isolation = '{level}'".encode())
        for _ in range(STATEMENTS):
            parent, other = draw.sample(range(PARENTS), 2)
            kept, taken = "kept (parent)", "taken (parent)"
            texts = draw.choice(
                [
                    [f"INSERT INTO {draw.choice([kept, taken])} VALUES ({parent})"],
                    [f"INSERT INTO {taken} SELECT id FROM parents WHERE id <= {parent}"],
                    [f"INSERT INTO parents VALUES ({parent}) ON CONFLICT DO NOTHING"],
                    [f"DELETE FROM parents WHERE id = {parent}"],
                    [f"DELETE FROM parents WHERE id + 0 = {parent}"],
                    [f"DELETE FROM kept WHERE parent = {parent}"],
                    [f"UPDATE parents SET id = {other} WHERE id = {parent}"],
                    [f"UPDATE kept SET parent = {other} WHERE parent = {parent}"],
                    [
                        f"DELETE FROM kept WHERE parent = {parent}",
                        f"DELETE FROM parents WHERE id = {parent}",
                        f"INSERT INTO {taken} VALUES ({other})",
                    ],
                ]
            )
            alone = len(texts) == 1 and draw.random() < 0.5
            try:
                with nullcontext() if alone else db.transaction():
                    for text in texts:
                        db.execute(text.encode())
            except EXPECTED:
                pass


@pytest.mark.slow
@pytest.mark.parametrize("when", ["", "DEFERRABLE INITIALLY DEFERRED"])
@pytest.mark.parametrize(
    ("level", "partitions"),
    [
        ("read committed", 0),
        ("read committed", 3),
        ("repeatable read", 0),
        ("serializable", 0),
    ],
)
def test_no_row_is_without_its_parent_whoever_writes(
    shared_cluster: Cluster, level: str, partitions: int, when: str
) -> None:
    nodes = shared_cluster.nodes
    with session(nodes[0]) as db:
        by_hash = "PARTITION BY HASH (id)" if partitions else ""
        db.execute(f"CREATE TABLE parents (id int PRIMARY KEY) {by_hash}".encode())
        for n in range(partitions):
            bound = f"FOR VALUES WITH (MODULUS {partitions}, REMAINDER {n})"
            db.execute(f"CREATE TABLE parents_{n} PARTITION OF parents {bound}".encode())
        db.execute(f"CREATE TABLE kept (parent int REFERENCES parents {when})".encode())
        cascades = f"REFERENCES parents ON DELETE CASCADE ON UPDATE CASCADE {when}"
        db.execute(f"CREATE TABLE taken (parent int {cascades})".encode())
        db.execute("CREATE INDEX ON taken (parent)")
        db.execute("INSERT INTO parents SELECT generate_series(0, 7)")
        with ThreadPoolExecutor(6) as threads:
            writers = [
                threads.submit(write, nodes[seed % len(nodes)], seed, level) for seed in range(6)
            ]
        for writer in writers:
            writer.result()
        for child in ("kept", "taken"):
            orphans = f"SELECT * FROM {child} WHERE parent NOT IN (SELECT id FROM parents)"
            assert db.execute(orphans.encode()).fetchall() == []
        db.execute("DROP TABLE parents, kept, taken")


@pytest.mark.slow
def test_very_many_parents_go_beside_other_writers(shared_cluster: Cluster) -> None:
    node, other = shared_cluster.nodes[:2]
    stops = threading.Event()

    def write_beside() -> int:
        with session(other) as db:
            number = 0
            while not stops.is_set():
                number += 1
                db.execute("UPDATE beside SET number = $1", (number,))
                db.execute("INSERT INTO few VALUES ($1)", (f"{number % 9:0100}",))
            return number

    with session(node) as db, ThreadPoolExecutor(1) as threads:
        db.execute("CREATE TABLE many (id text PRIMARY KEY)")
        db.execute("CREATE TABLE few (parent text REFERENCES many ON DELETE CASCADE)")
        db.execute("CREATE TABLE beside AS SELECT 0 AS number")
        made = "SELECT lpad(id::text, 100, '0') FROM generate_series(0, 39999) AS id"
        db.execute(f"INSERT INTO many {made}".encode())
        writer = threads.submit(write_beside)
        try:
            # More than one entry holds.
            assert db.execute("DELETE FROM many WHERE id > lpad('8', 100, '0')").rowcount == 39_991
        finally:
            stops.set()
        written = writer.result()
        assert db.execute("SELECT count(*) FROM few").fetchone() == (written,)
        assert db.execute("SELECT count(*) FROM many").fetchone() == (9,)
        db.execute("DROP TABLE many, few, beside")


def make_deferred(db: psycopg.Connection[tuple[object, ...]]) -> None:
    """Make a parent with the number 1, and children that may come before theirs."""
    db.execute("CREATE TABLE elders (id int PRIMARY KEY, name text)")
    when = "DEFERRABLE INITIALLY DEFERRED"
    db.execute(f"CREATE TABLE young (id int, elder int REFERENCES elders {when}, n text)".encode())
    db.execute("INSERT INTO elders VALUES (1)")


def test_a_parent_goes_before_its_deferred_child_commits(shared_cluster: Cluster) -> None:
    one, two, three = shared_cluster.nodes
    with session(one) as db, session(two) as other, session(three) as third:
        make_deferred(db)
        for alone in ("INSERT INTO young VALUES (1, 2)", "INSERT INTO young SELECT 1, 2"):
            with pytest.raises(psycopg.errors.ForeignKeyViolation):
                db.execute(alone.encode())
        db.execute("BEGIN")
        db.execute("INSERT INTO young VALUES (1, 1), (2, NULL)")
        # The deferred check has not run yet, so the parent is not locked.
        assert other.execute("DELETE FROM elders").rowcount == 1
        with pytest.raises(psycopg.errors.ForeignKeyViolation, match="insert or update on table"):
            db.execute("COMMIT")
        assert third.execute("SELECT count(*) FROM young").fetchone() == (0,)
        assert db.execute("SELECT 1").fetchone() == (1,)
        db.execute("DROP TABLE young, elders")


def test_a_child_waits_for_a_parent_whose_deletion_is_deferred(shared_cluster: Cluster) -> None:
    one, two, three = shared_cluster.nodes
    with session(one) as db, session(two) as other, session(three) as third:
        make_deferred(db)
        for ends in ("COMMIT", "ROLLBACK"):
            db.execute("BEGIN")
            db.execute("DELETE FROM elders WHERE id = 1")
            with ThreadPoolExecutor(1) as threads:
                child = threads.submit(other.execute, "INSERT INTO young VALUES (1, 1)")
                waits = "SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = $1"
                while third.execute(waits, (other.info.backend_pid,)).fetchone() == (0,):
                    assert not child.done(), child.result()
                db.execute(ends.encode())
                if ends == "ROLLBACK":
                    assert child.result().rowcount == 1
                else:
                    with pytest.raises(psycopg.errors.ForeignKeyViolation):
                        child.result()
                    db.execute("INSERT INTO elders VALUES (1)")
        with pytest.raises(psycopg.errors.ForeignKeyViolation, match="is still referenced"):
            db.execute("DELETE FROM elders")
        db.execute("DROP TABLE young, elders")


@pytest.mark.slow
def test_very_many_deferred_rows_are_checked(shared_cluster: Cluster) -> None:
    many = "INSERT INTO young SELECT n, n, repeat('x', 100) FROM generate_series(2, 30000) n"
    with session(shared_cluster.nodes[1]) as db:
        make_deferred(db)
        db.execute("INSERT INTO young VALUES (1, 1)")
        with db.transaction():
            db.execute(many.encode())
            db.execute("INSERT INTO elders SELECT generate_series(2, 30000)")
        assert db.execute("SELECT count(*) FROM young").fetchone() == (30_000,)
        for text in (
            "INSERT INTO young VALUES (0, 0)",
            "DELETE FROM elders WHERE id = 1",
            "UPDATE elders SET id = 0 WHERE id = 1",
        ):
            db.execute("BEGIN")
            # More than a gateway buffers for a transaction.
            db.execute("UPDATE young SET n = repeat('y', 100) WHERE id > 1")
            db.execute(text.encode())
            with pytest.raises(psycopg.errors.ForeignKeyViolation):
                db.execute("COMMIT")
        assert db.execute("SELECT count(*) FROM young WHERE n LIKE 'y%'").fetchone() == (0,)
        db.execute("DROP TABLE young, elders")


@pytest.mark.slow
def test_a_deferred_check_holds_though_its_leader_is_lost(tmp_path: Path) -> None:
    with running_cluster(tmp_path) as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        node, other = (node for node in cluster.nodes if node is not leader)
        with session(node) as db, session(node) as second, session(other) as beside:
            make_deferred(db)
            db.execute("INSERT INTO elders VALUES (2)")
            for number, deletes in ((1, db), (2, second)):
                deletes.execute("BEGIN")
                deletes.execute("DELETE FROM elders WHERE id = $1", (number,))
            leader.kill()
            leader_of(cluster, ROWS_GROUP, without=[leader])
            # The next leader knows of no lock.
            assert beside.execute("INSERT INTO young VALUES (1, 1)").rowcount == 1
            with pytest.raises(psycopg.errors.ForeignKeyViolation, match="is still referenced"):
                db.execute("COMMIT")
            # Running the check takes the lock.
            second.execute("SET CONSTRAINTS ALL IMMEDIATE")
            beside.execute("SET lock_timeout = 100")
            with pytest.raises(psycopg.errors.LockNotAvailable):
                beside.execute("INSERT INTO young VALUES (2, 2)")
            second.execute("COMMIT")
            assert beside.execute("SELECT id FROM elders").fetchall() == [(1,)]
        leader.start()
        leader.wait_ready()


def test_a_partition_cannot_leave_before_the_check_of_its_deleted_rows(node: NodeProcess) -> None:
    with fresh_database(node.pg.port) as made, made.connect() as db:
        db.execute("""CREATE TABLE parents (id int PRIMARY KEY) PARTITION BY LIST (id);
            CREATE TABLE part PARTITION OF parents DEFAULT;
            CREATE TABLE kept (parent int REFERENCES parents INITIALLY DEFERRED);
            INSERT INTO parents VALUES (1); INSERT INTO kept VALUES (1)""")
        with pytest.raises(psycopg.errors.ObjectInUse):
            db.execute("DELETE FROM parents; ALTER TABLE parents DETACH PARTITION part")
        db.execute("""DELETE FROM parents; DELETE FROM kept; SET CONSTRAINTS ALL IMMEDIATE;
            ALTER TABLE parents DETACH PARTITION part""")
