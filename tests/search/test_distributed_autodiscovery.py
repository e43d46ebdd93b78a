"""A node that joins is listed, receives shards and serves them, while searches go on."""

import threading
import time

import pytest
from kit.cluster.nodes import running_cluster, wait_until
from kit.search.indexes import (
    client_of,
    corpus,
    load,
    replicas_by_node,
    search_metric,
    send,
    wait_green,
)

pytestmark = pytest.mark.slow


def names(node):
    return {it["name"] for it in send(node.search, "GET", "/_nodes")[1]["nodes"].values()}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("joining"), serves_search=True) as running:
        yield running


class TestDataNodeAutoDiscovery:
    def test_data_node_auto_discovery(self, cluster):
        first, outcomes, stop = cluster.nodes[0], [], threading.Event()
        with client_of(first) as client:
            index = load(client, corpus(1_000), shards=8, replicas=0)

        def keep_searching():
            while not stop.wait(0.05):
                status, reply = send(first.search, "GET", f"/{index}/_count")
                outcomes.append((status, reply.get("count", str(reply))))

        thread = threading.Thread(target=keep_searching)
        thread.start()
        try:
            new = cluster.add()
            wait_until(
                new,
                "it has shards",
                lambda: new.name in replicas_by_node(first, index)[0],
                seconds=90,
            )
            wait_green(first, index, nodes=len(cluster.nodes))
        finally:
            stop.set()
            thread.join()
        assert set(outcomes) == {(200, 1_000)}
        before = search_metric(new, "shards_served_total")
        assert send(first.search, "GET", f"/{index}/_count")[1]["count"] == 1_000
        assert search_metric(new, "shards_served_total") > before
        assert send(new.search, "GET", f"/{index}/_count")[1]["count"] == 1_000


class TestDataNodeDiscoveryTiming:
    def test_data_node_discovery_timing(self, cluster, record_property):
        began = time.monotonic()
        new = cluster.add()
        everyone = {node.name for node in cluster.nodes}
        wait_until(
            new,
            "all list it",
            lambda: all(names(it) == everyone for it in cluster.nodes),
            seconds=40,
        )
        record_property("listed_s", time.monotonic() - began)
