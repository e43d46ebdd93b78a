"""No drawn request, however wrong, is an internal error."""

import os
from collections import Counter
from random import Random
from urllib.parse import urlencode

import pytest
from kit.search import drawn_requests as drawn
from kit.search import field_types as search_types
from kit.search import options as search_options
from kit.search import vectors as search_vectors
from kit.search.indexes import corpus, load, new_name, send

from phantomdb.server.search.query.request import PARAMETERS

FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "8")))
#: A seed and its number of requests.
RUNS = [(0, 40), *(pytest.param(seed, 500, marks=pytest.mark.slow) for seed in SEEDS)]
TYPED = search_types.INDEXES | search_vectors.INDEXES


@pytest.fixture(scope="module")
def indexes(client):
    """Give an index with all fields, and one that lacks most and has other types for some."""
    whole = load(
        client,
        corpus(30) | drawn.EXTREMES,
        shards=2,
        replicas=0,
        mappings={"properties": drawn.FIELDS},
    )
    other = {"1": {"n": 0.5, "at": 5, "category": 3}}
    return whole, load(client, other, replicas=0, mappings={})


def check(node, requests):
    """Send requests. None may fail internally, and some must succeed and some be refused."""
    statuses, failures = Counter(), []
    for method, path, body in requests:
        status, reply = send(node.search, method, path, body)
        items = [it for item in reply.get("items", ()) for it in item.values()]
        # No node is asked for the shards of an index whose mapping does not fit the request.
        shards = [it for it in reply.get("_shards", {}).get("failures", ()) if it["node"]]
        statuses[status] += 1
        worst = max([status, *(it["status"] for it in items)])
        # An index whose stored mapping cannot be read is not found.
        if worst >= 500 or status == 404 or shards:
            failures.append(f"{method} {path} {body!r}: {reply}")
    assert not failures, "\n".join(failures)
    assert statuses[200], statuses
    assert statuses[400], statuses


@pytest.mark.parametrize(("seed", "count"), RUNS)
def test_searches(search_node, indexes, seed, count):
    random = Random(seed)

    def request():
        names = ",".join(indexes[: random.choice([1, 1, 2])])
        name = random.choice([*PARAMETERS, "filter_path", "pretty"])
        # A short timeout is a valid way to fail.
        has_parameter = random.random() < 0.1 and name != "timeout"
        query = urlencode({name: drawn.edge(random)} if has_parameter else {})
        body = drawn.as_text(random, drawn.mutated(random, drawn.search(random)))
        return "POST", f"/{names}/_search?{query}", body

    check(search_node, (request() for _ in range(count)))


@pytest.fixture(scope="module")
def prefix(search_node):
    """Give the prefix of the indexes with analyzers, vectors and the rarer types."""
    search_types.create(search_node, own := f"{new_name()}-", TYPED)
    return own


@pytest.mark.parametrize(("seed", "count"), RUNS)
def test_requests_for_the_rarer_types(search_node, prefix, seed, count):
    random = Random(seed)
    searches = (*search_types.SEARCHES, *search_vectors.SEARCHES, *search_options.SEARCHES)
    requests = [
        *((f"{index}/_search", body) for index, body in searches if index in TYPED),
        *(("texts/_analyze", body) for body in search_types.ANALYZED),
        *((f"{index}/_doc", it) for index, own in TYPED.items() for it in own[2]),
    ]
    chosen = random.choices(requests, k=count)
    check(
        search_node,
        (
            ("POST", f"/{prefix}{path}", drawn.as_text(random, drawn.mutated(random, body)))
            for path, body in chosen
        ),
    )


@pytest.mark.parametrize(("seed", "count"), RUNS)
def test_mappings_and_writes(search_node, client, seed, count):
    random = Random(seed)
    index = load(client, {}, replicas=0, mappings={"properties": drawn.FIELDS})

    def request():
        if random.random() < 0.4:
            body = drawn.as_text(random, drawn.mutated(random, drawn.mappings(random)))
            return "PUT", f"/{index}/_mapping", body
        if random.random() < 0.1:
            return "POST", f"/{index}/_search", {"aggs": {"a": drawn.aggregation(random)}}
        lines = [drawn.as_text(random, it) for it in drawn.mutated(random, drawn.bulk(random))]
        # An item with `_index` would create an index.
        body = b"".join(it.replace(b'"_index"', b'"_other"') + b"\n" for it in lines)
        return "POST", f"/{index}/_bulk", body

    check(search_node, (request() for _ in range(count // 2)))
    client.indices.delete(index=index)


@pytest.mark.parametrize(
    "aggregation",
    [
        {"date_histogram": {"field": "absent", "missing": 2**48, "calendar_interval": "year"}},
        {"histogram": {"field": "absent", "missing": 1e308, "interval": 1e-9}},
    ],
)
def test_a_missing_value_without_a_bucket_is_refused(search_node, indexes, aggregation):
    body = {"aggs": {"a": aggregation}}
    status, reply = send(search_node.search, "POST", f"/{indexes[0]}/_search", body)
    assert (status, reply["error"]["reason"]) == (400, "the buckets of [a] are out of range")
