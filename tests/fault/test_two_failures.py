"""Five nodes that lose two at once."""

from itertools import combinations

import pytest
import redis
from kit.cluster.availability import command
from kit.cluster.nodes import running_cluster, session
from kit.search.indexes import client_of
from kit.sharding.rebalancing import run, wait_moved, wait_survives
from kit.sharding.spread import distribute
from kit.transactions.steady import settled

pytestmark = pytest.mark.timeout(1_800)


def check_sql(node, turn):
    with session(node) as db:
        for statement in (
            f"CREATE TABLE IF NOT EXISTS made_{turn} (k int)",
            f"INSERT INTO turns VALUES ({turn}) ON CONFLICT DO NOTHING",
            f"INSERT INTO spread SELECT generate_series(1, {10 * turn}) ON CONFLICT DO NOTHING",
        ):
            settled(lambda statement=statement: db.execute(statement))
        counts = "SELECT (SELECT count(*) FROM turns), count(DISTINCT number) FROM spread"
        assert settled(lambda: db.execute(counts)).fetchone() == (turn, 10 * turn)
        db.execute("SET default_transaction_isolation = serializable")
        assert (
            settled(lambda: db.execute("UPDATE spread SET number = number")).rowcount == 10 * turn
        )


def create_tables(db):
    db.execute("CREATE TABLE turns (k int PRIMARY KEY)")
    db.execute("CREATE TABLE spread (k int PRIMARY KEY, number serial)")
    distribute(db, "spread", "k", shards=2)


def test_sql_redis_and_search_work_after_each_pair_of_five_nodes_is_lost(tmp_path):
    with running_cluster(tmp_path, nodes=5, serves_resp=True, serves_search=True) as cluster:
        first = cluster.nodes[0]
        with session(first) as db, client_of(first) as search:
            create_tables(db)
            search.indices.create(index="notes", body={"settings": {"number_of_shards": 2}})
        wait_survives(first, 1)
        assert run(first, "region", "survive", "two-nodes")["misplaced"] == 0
        wait_survives(first, 2)
        assert "survives: 2 node failures" in command(first, "status").stdout

        for turn, pair in enumerate(combinations(cluster.nodes, 2), 1):
            for lost in pair:
                lost.kill()
            node = [it for it in cluster.nodes if it not in pair][turn % 3]
            wait_survives(node, 0, pair)
            check_sql(node, turn)
            with redis.Redis(node.resp.host, node.resp.port, socket_timeout=60) as cache:
                cache.sadd("turns", turn)
                assert cache.scard("turns") == turn
            with client_of(node) as search:
                search.index(index="notes", id=turn, body={"text": "zebra"}, refresh=True)
                found = search.search(index="notes", body={"query": {"match": {"text": "zebra"}}})
                assert (found["_shards"]["failed"], found["hits"]["total"]["value"]) == (0, turn)
            for lost in pair:
                lost.start()
            for lost in pair:
                lost.wait_ready()
            wait_survives(node, 2)


def test_the_catalog_has_five_voters_while_a_table_has_five_copies(tmp_path):
    with running_cluster(tmp_path, nodes=5) as cluster, session(cluster.nodes[4]) as db:
        node = cluster.nodes[4]
        db.execute("SET phantom.shard_copies = 5")
        create_tables(db)
        wait_survives(node, 2)
        db.execute("DROP TABLE turns, spread")
        wait_survives(node, 1)
        wait_moved(node)
        create_tables(db)  # The groups exist, so only the catalog changes.
        wait_survives(node, 2)
        for lost in cluster.nodes[:2]:
            lost.kill()
        wait_survives(node, 0, cluster.nodes[:2])
        check_sql(node, 1)
