"""Queries and pages over five shards on three nodes, through every node."""

import itertools
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from kit.search.indexes import client_of, corpus, ids, load, replicas_by_node, send
from opensearchpy import helpers

pytestmark = pytest.mark.slow


@contextmanager
def writers(node, index):
    """Keep adding, replacing and deleting documents."""
    stop, written = threading.Event(), []

    def write():
        with client_of(node) as client:
            for n in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                client.index(index=index, id=f"new{n}", body={"n": n, "stock": n % 50})
                client.index(index=index, id=str(2 * n), body={"n": -n, "stock": 0})
                client.delete(index=index, id=str(2 * n + 1), ignore=404)
                written.append(n)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield written
    finally:
        stop.set()
        thread.join()


@pytest.mark.portable(listener="search")
class TestDistributedSearchBasic:
    def test_match_all(self, search_cluster, any_node, products, documents):
        reply = any_node.search(index=products, body={"size": 10_000})
        assert reply["_shards"] == {"total": 5, "successful": 5, "skipped": 0, "failed": 0}
        assert reply["hits"]["total"] == {"value": 10_000, "relation": "eq"}
        assert len(ids(reply)) == 10_000
        assert {it["_id"]: it["_source"] for it in reply["hits"]["hits"]} == documents
        shards, _ = replicas_by_node(search_cluster.nodes[0], products)
        assert (shards.total(), len(shards)) == (5, min(5, len(search_cluster.nodes)))
        assert max(shards.values()) - min(shards.values()) <= 1

    def test_term(self, any_node, products, documents):
        for category in ("c00", "c07", "c49", "none"):
            body = {"query": {"term": {"category": category}}, "size": 10_000, "_source": False}
            found = ids(any_node.search(index=products, body=body))
            assert sorted(found) == sorted(
                k for k, it in documents.items() if it["category"] == category
            )

    def test_pagination(self, search_cluster, any_node):
        documents = corpus(2_000)
        index = load(any_node, documents, shards=5)
        expected = sorted(documents, key=lambda key: (documents[key].get("stock", 999), key))
        pages = ({"sort": "stock", "from": at, "size": 300} for at in range(0, 2_000, 300))
        assert [
            it for body in pages for it in ids(any_node.search(index=index, body=body))
        ] == expected
        pit = {"id": any_node.create_pit(index=index, keep_alive="5m")["pit_id"]}
        scrolled = helpers.scan(any_node, index=index, size=150)
        found = [next(scrolled)["_id"]]
        with writers(search_cluster.nodes[-1], index) as written:
            while not written:
                any_node.count(index=index)
            body, paged = {"pit": pit, "sort": "stock", "size": 150}, []
            while hits := any_node.search(body=body)["hits"]["hits"]:
                paged += [hit["_id"] for hit in hits]
                body["search_after"] = hits[-1]["sort"]
            found += [hit["_id"] for hit in scrolled]
        assert paged == expected
        assert sorted(found) == sorted(documents)


def test_a_write_and_its_new_field_are_found_at_once_through_every_other_node(search_cluster):
    for n, (writer, reader) in enumerate(itertools.permutations(search_cluster.nodes, 2)):
        assert send(writer.search, "PUT", f"/fresh/_doc/{n}", {f"field{n}": n})[0] == 201
        body = {"query": {"term": {f"field{n}": n}}, "sort": f"field{n}"}
        assert ids(send(reader.search, "POST", "/fresh/_search", body)[1]) == [str(n)]
    assert send(search_cluster.nodes[0].search, "DELETE", "/fresh")[0] == 200
    assert {send(it.search, "GET", "/fresh/_search")[0] for it in search_cluster.nodes} == {404}


def test_nodes_that_add_fields_at_once_lose_none(search_cluster, any_node):
    def write(n):
        return send(search_cluster.nodes[n % 3].search, "PUT", f"/raced/_doc/{n}", {f"f{n}": n})[0]

    with ThreadPoolExecutor(6) as pool:
        assert list(pool.map(write, range(12))) == [201] * 12
    for n in range(12):
        assert ids(any_node.search(index="raced", body={"query": {"term": {f"f{n}": n}}})) == [
            str(n)
        ]
