"""Helpers for tests of search: clients, a corpus, and nodes that serve it."""

import http.client
import itertools
import json
import random
from collections import Counter
from contextlib import contextmanager
from datetime import UTC, datetime

from kit.cluster.nodes import wait_until
from kit.harness.named import TARGET
from opensearchpy import OpenSearch, helpers

MAPPINGS = {
    "properties": {
        "n": {"type": "long"},
        "title": {"type": "text"},
        "category": {"type": "keyword"},
        "user": {"type": "keyword"},
        "tags": {"type": "keyword"},
        "price": {"type": "double"},
        "stock": {"type": "integer"},
        "sold": {"type": "boolean"},
        "at": {"type": "date"},
    }
}
WORDS = [
    a + b
    for a in ("red", "blue", "old", "new", "big", "wet")
    for b in ("fox", "cat", "ant", "owl", "elk")
]
#: The corpus spans a year from here, with both changes of summer time.
START_MS = int(datetime(2024, 1, 1, tzinfo=UTC).timestamp() * 1_000)
_names = itertools.count()


def corpus(count, seed=1):
    """Return documents by id. `stock` is sometimes missing, and `tags` has 0 to 3 values."""
    draw, zipf = random.Random(seed), [1 / (rank + 1) for rank in range(50)]
    documents = {}
    for n in range(count):
        documents[str(n)] = {
            "n": n,
            "title": " ".join(draw.choices(WORDS, zipf[:30], k=draw.randint(3, 12))),
            "category": f"c{draw.choices(range(50), zipf)[0]:02}",
            "user": f"u{draw.randrange(30_000)}",
            "tags": draw.sample("abcdef", draw.randint(0, 3)),
            "price": round(draw.lognormvariate(3, 1), 2),
            "sold": draw.random() < 0.3,
            "at": START_MS + draw.randrange(366 * 86_400_000),
        } | ({"stock": draw.randint(-20, 200)} if draw.random() < 0.9 else {})
    return documents


def client_of(*nodes, **options):
    """Return an opensearch-py client that repeats nothing, so that every failure shows."""
    tls = TARGET and TARGET.tls()
    hosts = [f"{'https' if tls else 'http'}://{node.search}" for node in nodes]
    if TARGET:
        options = {"headers": TARGET.http_headers(), "ssl_context": tls} | options
    return OpenSearch(hosts, timeout=60, max_retries=0, **options)


def new_name():
    """Return a name that no index of this process has had."""
    return f"{TARGET.prefix if TARGET else 'index'}-{next(_names)}"


def load(client, documents, *, shards=1, replicas=2, name=None, mappings=MAPPINGS):
    """Create an index with documents, and return its name."""
    name = name or new_name()
    settings = {"number_of_shards": shards, "number_of_replicas": replicas}
    client.indices.create(index=name, body={"settings": settings, "mappings": mappings})
    left = list(documents)
    # An election on a busy machine can leave the outcome of a write unknown.
    for _ in range(5):
        actions = ({"_index": name, "_id": key, "_source": documents[key]} for key in left)
        _, errors = helpers.bulk(client, actions, chunk_size=2_000, raise_on_error=False)
        assert all(it["index"]["status"] in (503, 504) for it in errors), errors[:3]
        if not (left := [it["index"]["_id"] for it in errors]):
            return name
    raise AssertionError(f"documents were not written: {errors[:3]}")


def ids(reply):
    """Return the ids of a reply's hits, in order."""
    return [hit["_id"] for hit in reply["hits"]["hits"]]


def send(address, method, path, body=None, headers=None):
    """Send one request; return its status and its body, parsed if it is JSON."""
    connection = http.client.HTTPConnection(address.host, address.port, timeout=60)
    if tls := TARGET and TARGET.tls():
        connection = http.client.HTTPSConnection(
            address.host, address.port, timeout=60, context=tls
        )
    login = TARGET.http_headers() if TARGET else {}
    try:
        data = json.dumps(body) if isinstance(body, dict) else body
        connection.request(
            method, path, data, {"content-type": "application/json", **login, **(headers or {})}
        )
        response = connection.getresponse()
        text = response.read()
        is_json = text and "json" in response.getheader("content-type", "")
        return response.status, json.loads(text) if is_json else text.decode()
    finally:
        connection.close()


def ok(node, method, path, body=None):
    """Send a request that must succeed, and return its reply."""
    status, reply = send(node.search, method, path, body)
    assert status < 300, reply
    return reply


def refusal(node, method, path, body=None, headers=None):
    """Send a request that must fail, and return its status and its reason."""
    status, reply = send(node.search, method, path, body, headers)
    assert status >= 400, reply
    return status, reply["error"]["reason"]


@contextmanager
def cluster_setting(node, name, value):
    """Change a setting of the cluster within a block."""
    ok(node, "PUT", "/_cluster/settings", {"persistent": {name: value}})
    try:
        assert ok(node, "GET", "/_cluster/settings?flat_settings")["persistent"] == {name: value}
        yield
    finally:
        ok(node, "PUT", "/_cluster/settings", {"persistent": {name: None}})


def wait_green(node, index="", nodes=None):
    """Wait until every replica of an index is searchable, and none is moving."""

    def is_green():
        health = send(node.search, "GET", f"/_cluster/health/{index}")[1]
        is_whole = nodes in (None, health["number_of_nodes"])
        return health["status"] == "green" and is_whole and not health["relocating_shards"]

    wait_until(node, f"index {index!r} is green", is_green, seconds=90)


def replicas_by_node(node, index):
    """Return how many started replicas of an index each node has, and their documents."""
    send(node.search, "POST", f"/{index}/_refresh")
    shards, documents = Counter(), Counter()
    for row in send(node.search, "GET", f"/_cat/shards/{index}?format=json")[1]:
        if row["state"] == "STARTED":
            shards[row["node"]] += 1
            documents[row["node"]] += int(row["docs"])
    return shards, documents


def search_metric(node, name):
    """Return the value of a metric, by its name after `phantomdb_search_`."""
    lines = send(node.admin, "GET", "/metrics")[1].splitlines()
    [value] = [it.split()[1] for it in lines if it.startswith(f"phantomdb_search_{name} ")]
    return float(value)
