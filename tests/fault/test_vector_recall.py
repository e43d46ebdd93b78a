"""Recall of an `hnsw` index after its rows are replaced, its nodes killed, and its shard moved.

PHANTOM_VECTORS is the number of rows.
"""

import os

import pytest
from kit.cluster.nodes import running_cluster, wait_until
from kit.sharding.rebalancing import wait_moved
from kit.sharding.spread import distribute
from kit.sql.databases import Database
from kit.sql.vectors import INDEX, TABLE, Embeddings, Items, searches, text, top_10

ROWS = int(os.environ.get("PHANTOM_VECTORS", "100000"))
#: Filters that keep 100, 10, 1 and 0.1 % of the rows.
KEPT = (1_000, 100, 10, 1)
BUILD_S = 600


@pytest.mark.timeout(3_600)
def test_recall_survives_replacement_kills_and_moves(tmp_path, record_property):
    source = Embeddings()
    items, queries = Items(source.draw(ROWS)), source.draw(50)

    def check(node, when):
        with Database(node.pg.port, "postgres").connect() as db:
            db.execute("SET hnsw.ef_search = 100")
            assert items.recall(db, queries[:5]) >= 0.9, "while the index may not be ready"

            def is_used():
                return set(searches(db, top_10(), (text(queries[0]),))) == {"hnsw"}

            def has_graphs():
                # Only a graph can miss the nearest row, which it often does with one candidate.
                best = top_10().replace("10", "1")
                found = [db.execute(best, (text(it),)).fetchone()[0] for it in queries]
                return sum(a != b[0] for a, b in zip(found, truth, strict=True)) >= 10

            truth = [items.nearest(it, count=1) for it in queries]
            wait_until(node, "the index is used", is_used, seconds=BUILD_S)
            db.execute("SET hnsw.ef_search = 1")
            wait_until(node, "graphs are built", has_graphs, seconds=BUILD_S)
            db.execute("SET hnsw.ef_search = 100")
            recalls = [items.recall(db, queries, buckets) for buckets in KEPT]
        record_property(when, recalls)
        assert min(recalls) >= 0.98, when

    with running_cluster(tmp_path, nodes=1, memory_bytes=1 << 30) as cluster:
        [first] = cluster.nodes
        with Database(first.pg.port, "postgres").connect() as db:
            db.execute(f"{TABLE.format(128)}; SET phantom.shard_copies = 1")
            distribute(db, "items", "id", shards=2)
            items.copy(db)
            db.execute(INDEX)
            check(first, "built")
            # Whole thousands, so that every filter loses half its rows.
            replaced = [id_ for id_ in range(ROWS) if id_ // 1_000 % 2]
            items.vectors[replaced] = source.draw(len(replaced))
            db.execute("DELETE FROM items WHERE id / 1000 % 2 = 1")
            items.copy(db, replaced)
        check(first, "replaced")

        first.kill()
        damaged = min((first.directory / "vectors").iterdir(), key=lambda it: it.stat().st_size)
        damaged.write_bytes(damaged.read_bytes()[:-100])
        first.start()
        first.wait_ready()
        check(first, "killed")

        # One of the two shards moves to the new node.
        second = cluster.add()
        wait_moved(first, [first, second])
        check(first, "moved")

        def sets_with_files(node):
            return {it.name.split("-")[0] for it in (node.directory / "vectors").glob("*")}

        def has_one_shard_each():
            old, new = sets_with_files(first), sets_with_files(second)
            return len(old) == len(new) == 1 and old != new

        wait_until(first, "the files have followed the shard", has_one_shard_each)
