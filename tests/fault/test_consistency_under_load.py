"""Indexes and foreign keys are compared while clients write, schemas change and nodes die."""

import random
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import cycle

import psycopg
from kit.cluster import tampering
from kit.cluster.nodes import leader_of, running_cluster, session
from kit.sharding.spread import distribute

from phantomdb.base.retries import TRANSIENT_SQL

MIGRATIONS = (
    "CREATE INDEX CONCURRENTLY IF NOT EXISTS passing ON c (abs(n))",
    "CREATE TABLE IF NOT EXISTS brief (k int UNIQUE, up int REFERENCES brief (k))",
    "INSERT INTO brief VALUES (1, 1) ON CONFLICT DO NOTHING",
    "ALTER TABLE brief ALTER k TYPE int8",
    "DROP INDEX IF EXISTS passing",
    "DROP TABLE IF EXISTS brief",
)


def writes():
    draw = random.Random(1)
    while True:
        a, b = draw.sample(range(2, 500), 2)
        yield f"""
            DELETE FROM p WHERE k IN ({a}, {b}); INSERT INTO p VALUES ({a});
            INSERT INTO c VALUES ({a}, {draw.getrandbits(30)}) ON CONFLICT DO NOTHING"""


def keep_running(node, statements, stop, done):
    with session(node) as db:
        text = next(statements)
        while not stop.wait(0.02):
            try:
                db.execute(text)
            except psycopg.Error as error:
                if error.sqlstate not in TRANSIENT_SQL:
                    raise
            else:
                done.append(text)
                text = next(statements)


def test_only_planted_damage_is_reported(tmp_path):
    with running_cluster(tmp_path, command=tampering.COMMAND) as cluster:
        victim = leader_of(cluster, 2)
        checker, writer = (it for it in cluster.nodes if it is not victim)
        with session(writer) as db:
            db.execute("CREATE TABLE p (k int PRIMARY KEY); CREATE TABLE c (k int, n int)")
            for table in ("p", "c"):
                distribute(db, table, "k", shards=3)
            db.execute("ALTER TABLE c ADD FOREIGN KEY (k) REFERENCES p ON DELETE CASCADE")
            db.execute("CREATE UNIQUE INDEX global ON c (n); CREATE INDEX ON c (k)")
            db.execute("INSERT INTO p SELECT generate_series(1, 2000)")
            db.execute("INSERT INTO c SELECT k, k FROM p")

        stop, written, migrated = threading.Event(), [], []
        with ThreadPoolExecutor() as pool:
            loads = [
                pool.submit(keep_running, writer, writes(), stop, written),
                pool.submit(keep_running, writer, cycle(MIGRATIONS), stop, migrated),
            ]
            try:
                for run in range(20):
                    checking = pool.submit(tampering.check, checker)
                    if run == 10:
                        victim.kill()
                    report = checking.result()
                    assert report["problems"] + report["failures"] == []
                    assert report["entries"] >= 3_000
            finally:
                stop.set()
        for load in loads:
            load.result()
        assert written
        assert len(migrated) >= len(MIGRATIONS)

        tampering.remove(writer, "global", [1])
        tampering.remove(writer, "p", [1])
        found = [it.partition(" of ")[0] for it in tampering.check(checker)["problems"]]
        assert found == ["index global", "foreign key c_k_fkey"]
