"""Searches while nodes are dead, paused, slow or cut off.

The index `single` has one copy of each shard, so that shards vanish. The others must lose nothing.
"""

import itertools
import json
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from kit.cluster.damage import index_file
from kit.cluster.far import Between, far_places, near_places
from kit.cluster.nodes import SYSTEM_GROUP, leader_of, running_cluster, wait_until
from kit.search.indexes import (
    client_of,
    corpus,
    ids,
    load,
    ok,
    replicas_by_node,
    search_metric,
    send,
    wait_green,
)

from phantomdb.base.world import Address
from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import COMMAND, NodeProcess

pytestmark = [pytest.mark.slow, pytest.mark.destructive]
COUNT = 600
EVERYTHING = {"size": COUNT, "sort": "n", "aggs": {"sum": {"sum": {"field": "n"}}}}


def search(node, index, parameters=""):
    return send(node.search, "POST", f"/{index}/_search?{parameters}", EVERYTHING)


def is_whole(node, index):
    status, reply = search(node, index)
    return status == 200 and ids(reply) == [str(n) for n in range(COUNT)]


@contextmanager
def loaded(directory, nodes):
    with running_cluster(directory, nodes=nodes, serves_search=True) as cluster:
        with client_of(cluster.nodes[0]) as client:
            load(client, corpus(COUNT), shards=2 * nodes, replicas=0, name="single")
            load(client, corpus(COUNT), shards=nodes, name="copied")
        wait_green(cluster.nodes[0], nodes=nodes)
        yield cluster


@pytest.fixture(scope="module")
def shared_four(tmp_path_factory):
    with loaded(tmp_path_factory.mktemp("four"), 4) as cluster:
        yield cluster


@pytest.fixture
def four(shared_four):
    """Give four nodes, and check afterwards that everything comes back."""
    yield shared_four
    for node in shared_four.nodes:
        if node.is_running:
            node.resume()
        else:
            node.start()
            node.wait_ready()
    for node in shared_four.nodes:
        wait_green(node, nodes=4)
        assert is_whole(node, "single")


class TestPartialShardFailure:
    def test_partial_shard_failure(self, four):
        asked, *_, lost = four.nodes
        shards, documents = replicas_by_node(asked, "single")
        assert set(shards.values()) == {2}
        lost.kill()
        status, reply = search(asked, "single")
        assert (status, reply["_shards"]["failed"], reply["timed_out"]) == (200, 2, False)
        assert len(set(ids(reply))) == COUNT - documents[lost.name]
        assert reply["aggregations"]["sum"]["value"] == sum(map(int, ids(reply)))
        assert is_whole(asked, "copied")
        colours = [
            send(asked.search, "GET", f"/_cluster/health/{it}")[1]["status"]
            for it in ("single", "copied")
        ]
        assert colours[0] == "red"
        assert colours[1] != "green"


class TestErrorMessagesOnFailure:
    def test_error_messages_on_failure(self, four):
        asked, *_, lost = four.nodes
        scroll_id = send(asked.search, "GET", "/single/_search?scroll=1m")[1]["_scroll_id"]
        before = search_metric(asked, "node_failures_total")
        lost.kill()
        status, reply = search(asked, "single", "allow_partial_search_results=false")
        assert (status, reply["error"]["type"]) == (503, "search_phase_execution_exception")
        assert len(reply["error"]["failed_shards"]) == 2
        for failure in reply["error"]["failed_shards"]:
            assert (failure["index"], failure["node"]) == ("single", lost.name)
            assert failure["reason"]["type"].endswith("_exception")
            assert f"[single][{failure['shard']}]: [{lost.name}]" in failure["reason"]["reason"]
        assert "Traceback" not in json.dumps(reply)
        assert search_metric(asked, "node_failures_total") >= before + 2
        status, reply = send(asked.search, "GET", f"/_search/scroll/{scroll_id}")
        assert (status, reply["error"]["type"]) == (404, "search_context_missing_exception")


class TestQueryTimeoutWithFailedNodes:
    @pytest.mark.timed
    def test_query_timeout_with_failed_nodes(self, four, record_property):
        asked, _, stalled, dead = four.nodes
        assert is_whole(asked, "single")
        dead.kill()
        stalled.pause()
        began = time.monotonic()
        status, reply = search(asked, "single", "timeout=200ms")
        record_property("answered_s", took_s := time.monotonic() - began)
        assert (status, reply["timed_out"]) == (200, True)
        assert took_s < 2
        assert {it["node"] for it in reply["_shards"]["failures"]} >= {stalled.name, dead.name}
        assert reply["hits"]["total"]["value"] == len(ids(reply)) < COUNT


class TestSlowNode:
    def test_slow_node(self, four, record_property):
        """Each node in turn answers 500 ms late. Another one asks for shards that it lacks."""
        hedges = sum(search_metric(it, "hedges_total") for it in four.nodes)
        expected, times_s = search(four.nodes[0], "copied")[1], []
        for slow, asked in itertools.permutations(four.nodes, 2):
            slow.pause()
            timer = threading.Timer(0.5, slow.resume)
            timer.start()
            began = time.monotonic()
            status, reply = search(asked, "copied", "max_staleness=30s")
            times_s.append(time.monotonic() - began)
            timer.join()
            assert (status, reply | {"took": 0}) == (200, expected | {"took": 0})
        record_property("p99_s", max(times_s))
        assert sum(search_metric(it, "hedges_total") for it in four.nodes) > hedges


class TestMasterFailover:
    def test_master_failover(self, tmp_path, record_property):
        with loaded(tmp_path, 3) as cluster:
            old = leader_of(cluster, SYSTEM_GROUP)
            old.kill()
            began = time.monotonic()
            new = leader_of(cluster, SYSTEM_GROUP, without=[old])
            record_property("failover_s", time.monotonic() - began)
            assert is_whole(new, "copied")
            with client_of(new) as client:
                assert client.count(index=load(client, corpus(10)))["count"] == 10
                assert client.cat.cluster_manager(h="node") == f"{new.name}\n"


class TestCascadingFailure:
    def test_cascading_failure(self, tmp_path):
        with loaded(tmp_path, 5) as cluster:
            asked, left = cluster.nodes[0], COUNT
            _, documents = replicas_by_node(asked, "single")
            for dead, node in enumerate(reversed(cluster.nodes[2:]), start=1):
                node.kill()
                left -= documents[node.name]
                status, reply = search(asked, "single")
                assert (status, reply["timed_out"]) == (200, False)
                assert (reply["_shards"]["failed"], len(ids(reply))) == (2 * dead, left)
                cluster.watch(0)


class TestNetworkPartition:
    def test_network_partition(self, tmp_path):
        with far_places(Between(0.0), 5) as places, ExitStack() as stack:
            nodes = [far_node(tmp_path, at, places) for at in range(5)]
            for node in nodes:
                node.start("--insecure")
                stack.callback(node.stop)
            for node in nodes:
                node.wait_ready()
            with client_of(nodes[0]) as client:
                load(client, corpus(COUNT), shards=2, replicas=4, name="copied")
            wait_green(nodes[0], nodes=5)
            # The first three nodes vote in groups 1 and 2.
            majority, minority = (0, 1, 3), (2, 4)
            inside, outside = nodes[0], nodes[4]
            assert is_whole(outside, "copied")
            with ExitStack() as cut:
                for side, other in ((majority, minority), (minority, majority)):
                    for at in side:
                        cut.enter_context(places[at].cut_from([places[it] for it in other]))
                wait_until(inside, "the majority searches", lambda: is_whole(inside, "copied"))
                path = "/copied/_doc/0"
                wait_until(
                    inside,
                    "it writes",
                    lambda: send(inside.search, "PUT", path, {"n": -1})[0] == 200,
                )
                status, reply = search(outside, "copied", "timeout=2s")
                assert status == 503 or reply["_shards"]["failed"] > 0
                assert "0" not in (ids(reply) if status == 200 else [])
            wait_green(outside, nodes=5)
            replies = [search(node, "copied")[1] | {"took": 0} for node in nodes]
            assert replies == [replies[0]] * 5
            assert replies[0]["hits"]["hits"][0]["_source"] == {"n": -1}

    def test_a_node_that_missed_the_swap_of_an_alias_never_uses_the_former_index(self, tmp_path):
        with near_places(3) as places, ExitStack() as stack, ThreadPoolExecutor(5) as pool:
            inside, _, outside = nodes = [far_node(tmp_path, at, places) for at in range(3)]
            for node in nodes:
                node.start("--insecure")
                stack.callback(node.stop)
            for node in nodes:
                node.wait_ready()
            for index in "old", "new":
                ok(inside, "PUT", f"/{index}/_doc/{index}", {"n": 1})
            ok(inside, "PUT", "/old/_alias/live")
            assert ids(ok(outside, "GET", "/live/_search")) == ["old"]
            actions = [{"remove": {"index": "*", "alias": "live"}}]
            swap = {"actions": [*actions, {"add": {"index": "new", "alias": "live"}}]}
            requests = [
                ("PUT", "/live/_doc/later", {"n": 2}),
                ("GET", "/live/_doc/new"),
                ("POST", "/_mget", {"docs": [{"_index": "live", "_id": "new"}]}),
                ("GET", "/live/_search"),
            ]
            with ExitStack() as cut:
                for place in places[:2]:
                    cut.enter_context(place.cut_from(places[2:]))
                wait_until(
                    inside,
                    "it swaps",
                    lambda: send(inside.search, "POST", "/_aliases", swap)[0] == 200,
                )
                sent = [pool.submit(send, outside.search, *it) for it in requests]
                # Longer than a node waits for a catalog that it can do without.
                time.sleep(2)
            for status, reply in (it.result() for it in sent):
                assert status == 503 or set(re.findall(r"'_index': '(\w+)'", str(reply))) == {"new"}


def far_node(directory, at, places):
    host = places[at].host
    return NodeProcess(
        f"n{at + 1}",
        directory / f"n{at + 1}",
        pg=Address(host, 5432),
        peer=Address(host, 7000),
        admin=Address(host, 8008),
        search=Address(host, 9200),
        join=[Address(it.host, 7000) for it in places],
        clock=RealWorld.make().clock,
        command=places[at].command(*COMMAND),
    )


def test_an_index_survives_a_crash_and_the_damage_of_its_files(tmp_path):
    with running_cluster(tmp_path, nodes=1, serves_search=True) as cluster:
        [node] = cluster.nodes
        with client_of(node) as client:
            index = load(client, corpus(15_000))
        body = {"query": {"match": {"title": "oldfox"}}, "sort": "n", "aggs": EVERYTHING["aggs"]}
        expected = send(node.search, "POST", f"/{index}/_search", body)[1] | {"took": 0}
        folder = index_file(node, "indexes").parent
        for damages in (False, True):
            node.kill()
            for file in filter(Path.is_file, folder.rglob("*")) if damages else ():
                file.write_bytes(file.read_bytes().replace(b"fox", b"box"))
            node.start()
            node.wait_ready()
            assert send(node.search, "POST", f"/{index}/_search", body)[1] | {"took": 0} == expected
