"""Rows that replicas ingest as table files are seen by everything that follows a table."""

import pytest
from kit.backup.backups import back_up, restored, run
from kit.cluster.gauges import MIB, folder_bytes, metric, resident_mib
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.search.indexes import client_of, new_name
from kit.sql.loading import MANY, copy_in, create, lines, totals, totals_of
from kit.sql.vectors import searches

pytestmark = pytest.mark.slow

INGESTED = "phantomdb_ingested_bytes_total"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("ingestion"), nodes=1, serves_search=True) as it:
        yield it.nodes[0]


@pytest.fixture
def db(node):
    """Give a session, and check that the test has had rows ingested."""
    before = metric(node, INGESTED)
    with session(node) as db:
        yield db
        db.execute("DROP TABLE IF EXISTS t")
    assert metric(node, INGESTED) > before


def test_the_metrics_show_loaded_files(node, db):
    create(db, "local")
    copy_in(db, lines(range(MANY)))
    for name in ("open_table_files", "read_amplification", "table_metadata_bytes"):
        assert metric(node, f"phantomdb_{name}") > 0


def test_a_feed_has_each_loaded_row_once_and_none_of_an_aborted_load(node, db):
    create(db, "local")
    feed = ("feed", "public.t", "--address", node.admin, "--once")
    [mark] = run(*feed)
    with db.transaction(force_rollback=True):
        copy_in(db, lines(range(MANY, 2 * MANY)))
    copy_in(db, lines(range(MANY)))
    *changes, _ = run(*feed, "--from", mark["resolved"])
    assert sorted(it["key"]["id"] for it in changes) == list(range(MANY))
    assert len({it["ts"] for it in changes}) == 1


def test_a_backup_has_loaded_moved_and_indexed_rows(node, db, tmp_path):
    create(db, "local")
    copy_in(db, lines(range(MANY)))
    back_up(node, tmp_path / "backup")
    copy_in(db, lines(range(MANY, 3 * MANY)))
    db.execute("SELECT create_distributed_table('t', 'id', shard_count => 2)")
    db.execute("CREATE UNIQUE INDEX CONCURRENTLY ON t (code)")
    back_up(node, tmp_path / "backup", "follow")
    with restored(tmp_path / "backup", tmp_path) as cluster, session(cluster.nodes[0]) as copy:
        assert totals(copy) == totals_of(range(3 * MANY))
        assert copy.execute(f"SELECT id FROM t WHERE code = {MANY}").fetchall() == [(MANY,)]


def test_a_search_index_has_loaded_documents(node, db):
    client, name = client_of(node), new_name()
    client.indices.create(index=name, body={"settings": {"number_of_shards": 1}})
    client.index(index=name, id="first", body={"who": "ada"}, refresh=True)
    documents = (f'{n:05}\t{{"who": "bob {"x" * 600}"}}\n' for n in range(4_000))
    copy_in(db, documents, f'COPY es."{name}" (_id, _source) FROM STDIN')
    client.indices.refresh(index=name)
    assert client.count(index=name, body={"query": {"match": {"who": "bob"}}})["count"] == 4_000


def test_a_vector_index_has_loaded_and_moved_rows(node, db):
    db.execute("CREATE EXTENSION IF NOT EXISTS vector")
    create(db, "local", "id int PRIMARY KEY, v vector(2), pad text")
    db.execute("CREATE INDEX ON t USING hnsw (v vector_l2_ops)")
    copy_in(db, (f"{n}\t[{n},0]\t{'x' * 1_200}\n" for n in range(2_000)))
    nearest = "SELECT id FROM t ORDER BY v <-> '[777.1,0]' LIMIT 2"
    for change in "SELECT", "SELECT create_distributed_table('t', 'id', shard_count => 2)":
        db.execute(change)
        wait_until(node, "the graph serves", lambda: searches(db, nearest) == ["hnsw"])
        assert db.execute(nearest).fetchall() == [(777,), (778,)]


def test_a_new_replica_ingests_its_snapshot(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        create(db, "local")
        copy_in(db, lines(range(10 * MANY)))
        [(size,)] = db.execute("SELECT pg_relation_size('t')")
        joiner = cluster.add()
        wait_until(joiner, "it has the rows", lambda: metric(joiner, INGESTED) > size * 0.8)
        with session(joiner) as there:
            assert totals(there) == totals_of(range(10 * MANY))


def test_a_failed_build_and_an_aborted_load_leave_no_files(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node] = cluster.nodes
        create(db, "local")
        copy_in(db, lines(range(10 * MANY)))
        before = folder_bytes(tmp_path / "n1" / "tables")
        with db.transaction(force_rollback=True):
            copy_in(db, lines(range(10 * MANY, 20 * MANY)))
            db.execute("CREATE INDEX ON t (md5(code::text))")
            assert folder_bytes(tmp_path / "n1" / "tables") > 2 * before

        def is_reclaimed():
            return folder_bytes(tmp_path / "n1" / "tables") < before * 1.1

        wait_until(node, "the space is free", is_reclaimed)


def test_a_build_and_a_move_of_ten_times_the_rows_need_no_more_memory(tmp_path):
    memory = {"memory_bytes": 32 * MIB, "sql_memory_bytes": 32 * MIB}
    with running_cluster(tmp_path, nodes=1, **memory) as cluster, session(cluster.nodes[0]) as db:
        peaks = []
        for rows in 60_000, 600_000:
            create(db, "local")
            for first in range(0, rows, 60_000):
                copy_in(db, lines(range(first, first + 60_000)))
            db.execute("CREATE UNIQUE INDEX ON t (md5(code::text), left(pad, 100))")
            db.execute("SELECT create_distributed_table('t', 'id', shard_count => 4)")
            assert totals(db) == totals_of(range(rows))
            db.execute("DROP TABLE t")
            peaks.append(resident_mib(cluster.nodes[0])[1])
        assert peaks[1] <= peaks[0] + 64, "the second table has 240 MiB, and its index 80"
        assert metric(cluster.nodes[0], "phantomdb_sql_memory_refused_total") == 0
