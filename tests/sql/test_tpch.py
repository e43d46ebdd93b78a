"""The 22 queries of TPC-H have PostgreSQL's answers, over local and over distributed tables."""

import os

import psycopg
import pytest
from kit.cluster.nodes import running_cluster, session
from kit.sql import tpch

SCALE = os.environ.get("PHANTOM_TPCH_SCALE", "0.01")
QUERIES = tpch.queries(SCALE)

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    return tpch.generate(SCALE, tmp_path_factory.mktemp("tpch"))


def answers(db, files, shards=None):
    tpch.load(db, files, shards=shards)
    for statement in (*tpch.INDEXES, "ANALYZE"):
        db.execute(statement)
    return {name: tpch.answer(db, query) for name, query in QUERIES.items()}


@pytest.fixture(scope="module")
def expected(oracle, files):
    with psycopg.connect(host="127.0.0.1", port=oracle, user="postgres") as db:
        found = answers(db, files)
        db.rollback()
    return found


@pytest.mark.parametrize(("nodes", "shards"), [(1, None), (3, 6)], ids=["local", "distributed"])
def test_all_queries_have_postgresqls_answers(tmp_path, files, expected, nodes, shards):
    with (
        running_cluster(tmp_path, nodes=nodes) as cluster,
        session(cluster.nodes[0], statement_timeout_s=900) as db,
    ):
        found = answers(db, files, shards)
    assert len(found) == 22
    assert [name for name in QUERIES if found[name] != expected[name]] == []
