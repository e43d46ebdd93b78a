"""Upgrades a release's search nodes one by one: `python tests/upgrade/roll_search.py PYTHON`.

PYTHON is the interpreter of release 487e69d7 or a later one. In each mixed state, every node must
answer that release's requests over all shards. Mappings that it lacks must be refused until the
last restart.
"""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.cluster import running_cluster, wait_caught_up, wait_until
from kit.search import MAPPINGS, ids, ok, send, wait_green
from upgrade.roll import START

FIELDS = MAPPINGS["properties"] | {"title": {"type": "text", "analyzer": "english"}}
NEWER = {"mappings": {"properties": {"reviews": {"type": "nested"}}}}
QUERIES = [
    {"match": {"title": "running"}},
    {"match": {"title": {"query": "runs", "analyzer": "english"}}},
    {"match_phrase": {"title": {"query": "owl run", "slop": 1}}},
    {"multi_match": {"query": "owl", "fields": ["title", "category"]}},
    {"bool": {"filter": [{"prefix": {"category": "c"}}, {"range": {"n": {"gte": 0}}}]}},
]


def add(node, numbers):
    for n in numbers:
        ok(node, "PUT", f"/old/_doc/{n}", {"n": n, "title": "owls are running", "category": "c"})


def check(node, count):
    aggs = {"all": {"terms": {"field": "category"}, "aggs": {"n": {"sum": {"field": "n"}}}}}
    for query in QUERIES:
        reply = ok(node, "POST", "/old/_search", {"query": query, "sort": "n", "aggs": aggs})
        assert not reply["_shards"]["failed"], reply
        [bucket] = reply["aggregations"]["all"]["buckets"]
        assert (bucket["doc_count"], bucket["n"]["value"]) == (count, sum(range(count))), query
        assert ids(reply) == [str(n) for n in range(10)], query


def check_newer_query(node, count):
    """A shard of the older release may refuse a newer query, but must not misread it."""
    query = {"match": {"title": {"query": "owk", "fuzziness": 1}}}
    status, reply = send(node.search, "POST", "/old/_count", {"query": query})
    assert status == 400 or reply["count"] == count, reply
    return status == 200


def takes_newer(node, index):
    return send(node.search, "PUT", f"/{index}", NEWER)[0] == 200


def main(python, top):
    interpreter = top / "interpreter"
    interpreter.write_text(python)
    command = ("sh", "-c", START, str(interpreter))
    with running_cluster(top, command=command, serves_search=True) as cluster:
        nodes, settings = cluster.nodes, {"number_of_shards": 6, "number_of_replicas": 0}
        ok(nodes[0], "PUT", "/old", {"settings": settings, "mappings": {"properties": FIELDS}})
        add(nodes[0], range(count := 30))
        has_newer = takes_newer(nodes[0], "before")
        interpreter.write_text(sys.executable)
        for node in nodes:
            node.stop()
            node.start()
            node.wait_ready()
            wait_caught_up(cluster, node)
            for writer in nodes:
                wait_green(writer, "old")
                add(writer, range(count, count := count + 10))
            for reader in nodes:
                check(reader, count)

            if node is nodes[-1]:
                wait_until(
                    node, "newer mappings are allowed", lambda: takes_newer(nodes[0], "last")
                )
                assert check_newer_query(nodes[0], count)
            else:
                assert takes_newer(nodes[0], node.name) == has_newer
                check_newer_query(nodes[0], count)
            print(f"{node.name}: all nodes find {count} documents")  # noqa: T201


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
