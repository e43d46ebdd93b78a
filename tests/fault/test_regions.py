"""Five nodes in three regions, each in a network namespace, lose a region and no write."""

import pytest
from kit.cluster.availability import command
from kit.cluster.members import wait_voters
from kit.sharding.rebalancing import run
from kit.streams.regions import cluster_over, replica_regions, wait_leaders_in
from kit.transactions.bank import Books, Tellers, audit, open_bank

pytestmark = pytest.mark.timeout(900)


def test_the_loss_of_the_leaders_region_loses_no_acknowledged_write(tmp_path):
    books = Books()
    with cluster_over(tmp_path, ("eu", "eu", "us", "us", "ap")) as cluster:
        eu, rest = cluster.nodes[:2], cluster.nodes[2:]
        open_bank(cluster, shards=4)
        refused = command(eu[0], "region", "survive", "zone")
        assert (refused.returncode, "label zone is missing" in refused.stderr) == (3, True)
        with Tellers(cluster, books):
            status = run(eu[0], "region", "survive", "region")
            assert (status["survive"], status["misplaced"]) == ("region", 0)
            assert replica_regions(cluster) == {("ap", "eu", "eu", "us", "us")}
            wait_voters(cluster.nodes, 5)
            assert "3 regions, not 2" in command(eu[0], "node", "drain", "n5").stderr
            run(eu[0], "region", "prefer", "eu")
            wait_leaders_in(cluster, "eu", rest[0])
            books.wait_for(5, through=cluster.nodes)
            for node in eu:
                node.kill()
            books.wait_for(5, through=rest)
        audit(rest, books)

        for node in eu:
            node.start()
        for node in eu:
            node.wait_ready()
        wait_leaders_in(cluster, "eu", rest[0])
        audit(eu[:1], books)
        run(eu[0], "region", "survive", "node")
        wait_voters(cluster.nodes, 3)
