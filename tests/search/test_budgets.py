"""A request that multiplies its input is refused at its budget, while others are served."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster.nodes import session
from kit.search.indexes import load, send

#: 60,001 buckets, of which all but two are empty.
HISTOGRAM = {"histogram": {"field": "n", "interval": 1}}
LONG = "x" * 100_000


def loaded(client, documents):
    fields = {"n": {"type": "long"}, "extra": {"type": "object", "enabled": False}}
    return load(client, documents, replicas=0, mappings={"properties": fields})


@pytest.fixture(scope="module")
def index(client):
    documents = {"small": {"n": 0}, "large": {"n": 60_000, "extra": {"text": "x" * 3_000_000}}}
    return loaded(client, documents)


def outcome(status, reply):
    return status, reply.get("error", {}).get("type")


@pytest.mark.parametrize(
    "children",
    [
        {f"m{at}": {"extended_stats": {"field": "n"}} for at in range(200)},
        {"p": {"percentiles": {"field": "n", "percents": [at / 10 for at in range(1_000)]}}},
        {LONG: {"min": {"field": "n"}}},
        {"m": {"min": {"field": "n"}, "meta": {"note": LONG}}},
        {"r": {"range": {"field": "n", "ranges": [{"key": LONG, "to": 1}]}}},
        {"f": {"filters": {"filters": {LONG: {"match_all": {}}}}}},
    ],
    ids=["metrics", "percents", "name", "meta", "range", "filters"],
)
def test_buckets_times_their_children_are_charged_first(search_node, index, children):
    body = {"size": 0, "aggs": {"h": HISTOGRAM | {"aggs": children}}}
    found = send(search_node.search, "POST", f"/{index}/_search", body)
    assert outcome(*found) == (429, "circuit_breaking_exception")


@pytest.mark.slow
def test_the_most_buckets_with_a_few_metrics_fit(search_node, index):
    children = {"s": {"stats": {"field": "n"}}, "m": {"max": {"field": "n"}}}
    body = {"size": 0, "aggs": {"h": HISTOGRAM | {"aggs": children}}}
    _, reply = send(search_node.search, "POST", f"/{index}/_search", body)
    buckets = reply["aggregations"]["h"]["buckets"]
    assert (len(buckets), buckets[-1]["m"]) == (60_001, {"value": 60_000})


@pytest.mark.slow
def test_a_source_filter_keeps_to_the_timeout_and_delays_nobody(search_node, client):
    index = loaded(client, {"wide": {"extra": {f"key{at}": 1 for at in range(150_000)}}})
    excludes = [f"*e*y*{at}*z" for at in range(256)]
    body = {"timeout": "1s", "_source": {"excludes": excludes}}
    with ThreadPoolExecutor(1) as pool, session(search_node) as db:
        slow, served = pool.submit(send, search_node.search, "POST", f"/{index}/_search", body), 0
        while not slow.done():
            assert send(search_node.search, "GET", f"/{index}/_count")[1]["count"] == 1
            db.execute(f"SELECT count(*) FROM generate_series(1, {served}) g WHERE g % 2 = 1")
            served += 1
    assert outcome(*slow.result()) == (503, "timeout_exception")
    assert served > 5


@pytest.mark.slow
def test_the_searches_of_msearch_share_a_budget_and_fail_alone(search_node, index):
    large, small = {"query": {"term": {"n": 60_000}}}, {"size": 0}
    body = "".join(f"{{}}\n{json.dumps(it)}\n" for it in [large] * 60 + [small])
    path = f"/{index}/_msearch?filter_path=responses.status"
    statuses = [it["status"] for it in send(search_node.search, "POST", path, body)[1]["responses"]]
    assert (statuses[0], statuses[-2:], set(statuses)) == (200, [429, 200], {200, 429})


@pytest.mark.slow
def test_indentation_is_charged(search_node, client):
    deep = {"flat": [0] * 1_300_000}
    for _ in range(120):
        deep = {"d": deep}
    index = loaded(client, {"deep": {"extra": deep}})
    found = send(search_node.search, "GET", f"/{index}/_doc/deep?pretty")
    assert outcome(*found) == (429, "circuit_breaking_exception")


def test_mget_of_one_document_many_times_is_refused(search_node, index):
    status, _ = send(search_node.search, "POST", f"/{index}/_mget", {"ids": ["large"] * 10_000})
    assert status == 400


def test_a_bulk_whose_reply_would_be_too_large_writes_nothing(search_node):
    body = '{"delete":{"_id":"1"}}\n' * 50_000
    found = send(search_node.search, "POST", f"/{'i' * 4_000}/_bulk", body)
    assert outcome(*found) == (429, "circuit_breaking_exception")


@pytest.mark.slow
def test_a_scroll_that_fails_to_open_keeps_no_shard(search_node, index):
    wider = {"histogram": {"field": "n", "interval": 0.5}}
    for _ in range(510):
        body = {"size": 1, "_source": False, "aggs": {"h": wider}}
        found = send(search_node.search, "POST", f"/{index}/_search?scroll=1h", body)
        assert outcome(*found) == (400, "too_many_buckets_exception")
