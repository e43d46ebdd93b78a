"""Every replica derives its own `hnsw` index: followers, a new leader, and a restored cluster."""

from kit.backup.backups import back_up, restored
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, wait_until
from kit.sql.databases import Database
from kit.sql.vectors import INDEX, TABLE, Embeddings, Items, searches, text, top_10


def test_the_index_serves_after_a_failover_and_a_restore(tmp_path):
    source = Embeddings(dimensions=16)
    items, queries = Items(source.draw(3_000)), source.draw(10)
    first = (text(queries[0]),)

    def check(node):
        with Database(node.pg.port, "postgres").connect() as db:
            wait_until(node, "the index is used", lambda: searches(db, top_10(), first) == ["hnsw"])
            db.execute("SET hnsw.ef_search = 100")
            assert items.recall(db, queries) >= 0.98
            # The session's settings reach the node that searches.
            db.execute("SET hnsw.ef_search = 10; SET hnsw.max_scan_tuples = 10")
            assert searches(db, top_10(300), first) == ["exact, after too few candidates"]
            db.execute("RESET hnsw.max_scan_tuples")
            assert searches(db, top_10(300), first) == ["hnsw"]

    with running_cluster(tmp_path / "source") as cluster:
        leader = leader_of(cluster, ROWS_GROUP)
        follower = next(node for node in cluster.nodes if node is not leader)
        with Database(follower.pg.port, "postgres").connect() as db:
            db.execute(f"CREATE EXTENSION vector; {TABLE.format(16)}; {INDEX}")
            items.copy(db)
            check(follower)
            items.vectors[7] = queries[0]
            db.execute("UPDATE items SET embedding = %s WHERE id = 7", first)
        leader.kill()
        leader_of(cluster, ROWS_GROUP, without=[leader])
        check(follower)
        with Database(follower.pg.port, "postgres").connect() as db:
            assert db.execute(top_10(), first).fetchone() == (7,)
        back_up(follower, tmp_path / "backup")
    with restored(tmp_path / "backup", tmp_path / "restored") as cluster:
        check(cluster.nodes[0])
