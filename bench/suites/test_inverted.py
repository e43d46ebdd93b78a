"""Inverted indexes: builds and selective queries on a local table, beside PostgreSQL 15.

Both servers have one copy. One client sends prepared queries, each of which finds about 20 rows.

PHANTOM_DOCUMENTS is the number of rows, and PHANTOM_DOCUMENT_QUERIES that of different queries.
"""

import hashlib
import os
import statistics
from functools import partial

import pytest
from kit.cells import elapsed_ms, median_ms, repeat
from kit.cluster.nodes import running_cluster
from kit.endpoints import ROUNDS, Endpoint, connect
from kit.sql.postgres import DURABLE, postgres_server
from kit.targets import verdict

ROWS = int(os.environ.get("PHANTOM_DOCUMENTS", "200000"))
QUERIES = int(os.environ.get("PHANTOM_DOCUMENT_QUERIES", "200"))
TOPICS = max(ROWS // 20, 1)
PEER_SETTINGS = DURABLE | {"shared_buffers": "1GB", "maintenance_work_mem": "256MB"}
LOAD = f"""
    CREATE EXTENSION pg_trgm;
    CREATE TABLE documents (id int PRIMARY KEY, meta jsonb, title text, words tsvector);
    INSERT INTO documents
    SELECT n, jsonb_build_object('kind', 'k' || n % 5, 'topic', topic, 'score', n % 97),
        'notes on ' || topic,
        to_tsvector('english', 'Travelling notes of the ' || topic || ' w' || n % 997)
    FROM generate_series(1, {ROWS}) n,
        LATERAL (SELECT 'x' || left(md5((n % {TOPICS})::text), 9)) t (topic)"""
#: The key of each index, and a condition on a topic that it serves.
CASES = {
    "jsonb": ("meta jsonb_path_ops", "meta @> jsonb_build_object('topic', $1::text)"),
    "text": ("words", "words @@ plainto_tsquery('english', 'notes ' || $1)"),
    "trigrams": ("title gin_trgm_ops", "title LIKE '%' || $1 || '%'"),
}


def build_s(db, name, key):
    """Build an index again and again for one cell, and return the median seconds."""

    def build():
        db.execute(f"DROP INDEX IF EXISTS by_{name}")
        return elapsed_ms(
            partial(db.execute, f"CREATE INDEX by_{name} ON documents USING gin ({key})")
        )

    return statistics.median(repeat(build)) / 1e3


def ask(db, topics):
    """Run the unnamed statement for each topic, bypassing psycopg's own costs."""
    for topic in topics:
        assert db.pgconn.exec_prepared(b"", [topic]).ntuples == ROWS // TOPICS


def compare(what, sides, key, condition):
    """Print the times of both sides, and return the ratios of the build and of the queries."""
    digests = (hashlib.md5(str(n % TOPICS).encode()).hexdigest() for n in range(QUERIES))
    topics = [f"x{digest[:9]}".encode() for digest in digests]
    rounds = [[build_s(db, what, key) for db in sides] for _ in range(ROUNDS)]
    builds = [statistics.median(times) for times in zip(*rounds, strict=True)]
    for db in sides:
        db.execute("VACUUM ANALYZE")
        db.pgconn.prepare(b"", f"SELECT id FROM documents WHERE {condition}".encode())
    rounds = [[median_ms(partial(ask, db, topics)) for db in sides] for _ in range(ROUNDS)]
    queries = [statistics.median(times) / QUERIES * 1e3 for times in zip(*rounds, strict=True)]
    print(f"\n{what}: built in {builds[1]:.2f} s, PostgreSQL in {builds[0]:.2f} s;", end=" ")
    print(f"a query takes {queries[1]:,.0f} us, PostgreSQL's {queries[0]:,.0f} us")
    return {f"{what} build": builds[1] / builds[0], f"{what} query": queries[1] / queries[0]}


@pytest.mark.timeout(1_800)
def test_beside_postgresql(benchmark, tmp_path):
    benchmark.pedantic(lambda: None, rounds=1, iterations=1)
    with (
        postgres_server(**PEER_SETTINGS) as peer,
        running_cluster(tmp_path, nodes=1, memory_bytes=2 << 30) as cluster,
        connect(Endpoint(peer.port, [peer.pid])) as peer_db,
        connect(Endpoint(cluster.nodes[0].pg.port, [cluster.nodes[0].pid])) as db,
    ):
        for side in (peer_db, db):
            side.execute(LOAD)
        for what, case in CASES.items():
            benchmark.extra_info.update(compare(what, (peer_db, db), *case))
    for what, ratio in benchmark.extra_info.items():
        print(verdict("inverted", what, ratio))
