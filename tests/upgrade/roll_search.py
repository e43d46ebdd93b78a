"""Upgrades a release's search nodes one by one: `python tests/upgrade/roll_search.py PYTHON`.

PYTHON is the interpreter of the previous release. In each mixed state, every node must answer
requests over all shards, update documents and create indexes.
"""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).parent.parent))

from kit.cluster.nodes import running_cluster, wait_caught_up
from kit.search.indexes import MAPPINGS, ids, ok, send, wait_green
from upgrade.roll import START

FIELDS = MAPPINGS["properties"] | {"title": {"type": "text", "analyzer": "english"}}
QUERIES = [
    {"match": {"title": "running"}},
    {"match": {"title": {"query": "runs", "analyzer": "english"}}},
    {"match_phrase": {"title": {"query": "owl run", "slop": 1}}},
    {"match": {"title": {"query": "owk", "fuzziness": 1}}},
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


def update(node, index):
    """Create an index, and change a document of the old one only if it is as it was read."""
    ok(node, "PUT", f"/{index}/_doc/1", {"n": 1})
    read = ok(node, "GET", "/old/_doc/0")
    condition = f"if_seq_no={read['_seq_no']}&if_primary_term={read['_primary_term']}"
    ok(node, "POST", f"/old/_update/0?{condition}", {"doc": {"category": f"c{index}"}})
    ok(node, "POST", "/old/_update/0", {"doc": {"category": "c"}})
    assert send(node.search, "PUT", f"/old/_doc/0?{condition}", {"n": 0})[0] == 409


def main(python, top):
    interpreter = top / "interpreter"
    interpreter.write_text(python)
    command = ("sh", "-c", START, str(interpreter))
    with running_cluster(top, command=command, serves_search=True) as cluster:
        nodes, settings = cluster.nodes, {"number_of_shards": 6, "number_of_replicas": 0}
        ok(nodes[0], "PUT", "/old", {"settings": settings, "mappings": {"properties": FIELDS}})
        add(nodes[0], range(count := 30))
        interpreter.write_text(sys.executable)
        for node in nodes:
            node.stop()
            node.start()
            node.wait_ready()
            wait_caught_up(cluster, node)
            for writer in nodes:
                wait_green(writer, "old")
                add(writer, range(count, count := count + 10))
                update(writer, f"{node.name}-{writer.name}")
            for reader in nodes:
                check(reader, count)
            print(f"{node.name}: all nodes find {count} documents")  # noqa: T201


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        main(sys.argv[1], Path(folder))
