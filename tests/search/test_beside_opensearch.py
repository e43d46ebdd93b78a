"""The same requests get the same replies from a real OpenSearch. The guide lists what differs."""

import json
import random
import re
from pathlib import Path

import pytest
from kit.search import field_types as search_types
from kit.search import options as search_options
from kit.search import requests as search_requests
from kit.search import routing as search_routing
from kit.search import vectors as search_vectors
from kit.search.corpus import BODIES, QUERIES, aggregation
from kit.search.indexes import WORDS, client_of, corpus, load, ok, send
from kit.search.opensearch import VECTOR_PLUGINS, has_opensearch, opensearch
from kit.search.replies import differences

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not has_opensearch(), reason="needs Java, Maven and root"),
]
# Equal scores are ordered by id here and by arrival there, so ids are in the order of arrival.
DOCUMENTS = {f"{int(key):04}": it for key, it in corpus(500).items()}
SESSIONS = search_requests.SESSIONS | search_types.SESSIONS | search_vectors.SESSIONS
SESSIONS |= search_routing.SESSIONS


@pytest.fixture(scope="module")
def servers(search_node):
    earlier = set(ok(search_node, "GET", "/_alias"))
    with opensearch("-XX:TieredStopAtLevel=1", plugins=VECTOR_PLUGINS) as peer:
        for server in (search_node, peer):
            with client_of(server) as client:
                client.indices.refresh(index=load(client, DOCUMENTS, replicas=0, name="same"))
                for name, (mappings, documents) in search_requests.INDEXES.items():
                    load(client, documents, replicas=0, name=name, mappings=mappings)
                    client.indices.refresh(index=name)
            search_types.create(server)
            search_types.create(server, indexes=search_vectors.INDEXES)
        yield search_node, peer

    # The node is shared, and other files use some of these names.
    for name in set(ok(search_node, "GET", "/_alias")) - earlier:
        ok(search_node, "DELETE", f"/{name}")


def compare(servers, method, path, body=None):
    (status, ours), (wanted, theirs) = (send(it.search, method, path, body) for it in servers)
    assert status == wanted, (method, path, body, ours, theirs)
    if "error" not in theirs:
        assert list(differences(ours, theirs))[:6] == [], (method, path, body)


@pytest.mark.parametrize(
    "query", [*QUERIES, *search_requests.QUERIES], ids=lambda it: next(iter(it))
)
def test_a_query_has_equal_hits_and_scores(servers, query):
    compare(servers, "POST", "/same/_search", {"query": query, "_source": False})


@pytest.mark.parametrize("body", [*BODIES, *search_requests.BODIES])
def test_pages_aggregations_and_refusals_are_equal(servers, body):
    compare(servers, "POST", "/same/_search?typed_keys=true", body)


def test_writes_and_dynamic_mappings_are_equal(servers):
    document = {
        "a": {"b": [1, 2]},
        "c": "text",
        "d": "2024-01-02",
        "e": 0.1,
        "f": None,
        "g": "2024/01/02",
    }
    bulk = '{"index":{"_id":"2"}}\n{"e":2}\n{"delete":{"_id":"9"}}\n'
    bulk += '{"update":{"_id":"2"}}\n{"doc":{"h":true}}\n'
    for method, path, body in [
        ("PUT", "/written/_doc/1", document),
        ("PUT", "/written/_doc/1", document),
        ("PUT", "/written/_create/1", document),
        ("PUT", "/written/_doc/3", {"e": "x"}),
        ("POST", "/written/_update/1", {"doc": {"a": {"z": 1}}}),
        ("POST", "/written/_bulk", bulk),
        ("GET", "/written/_doc/1", None),
        ("GET", "/written/_doc/9", None),
        ("POST", "/written/_mget", {"ids": ["2", "9"]}),
        ("GET", "/written/_mapping", None),
        ("POST", "/written/_refresh", None),
        ("POST", "/written/_search", {"query": {"term": {"e": 0.1}}, "sort": "e"}),
        ("GET", "/written/_count", None),
        ("DELETE", "/written/_doc/1", None),
        ("DELETE", "/written", None),
        ("GET", "/written/_search", None),
    ]:
        compare(servers, method, path, body)


@pytest.mark.parametrize("query", search_requests.TEXT_QUERIES, ids=json.dumps)
def test_query_strings_have_equal_hits_and_scores(servers, query):
    compare(servers, "POST", "/prose/_search", {"query": query, "_source": False, "size": 20})


@pytest.mark.parametrize(("path", "body"), search_requests.READS)
def test_reads_of_other_mappings_are_equal(servers, path, body):
    compare(servers, "POST" if body else "GET", path, body)


@pytest.mark.parametrize("body", search_types.ANALYZED, ids=json.dumps)
def test_analyzers_give_equal_terms(servers, body):
    def terms(server):
        status, reply = send(server.search, "POST", "/texts/_analyze", body)
        keys = "position", "token", *("start_offset", "end_offset") * ("syn" not in str(body))
        return status, sorted([it[key] for key in keys] for it in reply.get("tokens", ()))

    assert terms(servers[0]) == terms(servers[1])


@pytest.mark.parametrize(
    ("index", "body"),
    [*search_types.SEARCHES, *search_vectors.SEARCHES, *search_options.SEARCHES],
    ids=json.dumps,
)
def test_searches_of_texts_types_vectors_and_options_are_equal(servers, index, body):
    compare(servers, "POST", f"/{index}/_search", {"_source": False, "size": 30} | body)


def test_phrases_with_slop_have_equal_hits_and_scores(servers):
    draw = random.Random(1)
    for _ in range(150):
        words = " ".join(draw.choices(WORDS[:4], k=draw.randint(2, 4)))
        query = {"match_phrase": {"title": {"query": words, "slop": draw.randint(1, 6)}}}
        compare(servers, "POST", "/same/_search", {"query": query, "_source": False, "size": 3})


def test_english_words_have_equal_stems(servers):
    pages = (it.read_text() for it in (Path(__file__).parents[2] / "docs").rglob("*.md"))
    words = sorted({word for page in pages for word in re.findall("[a-z]+", page)})[:10_000]
    compare(servers, "POST", "/_analyze", {"analyzer": "english", "text": " ".join(words)})


@pytest.mark.parametrize("name", SESSIONS)
def test_index_management_is_equal(servers, name):
    for request in SESSIONS[name]:
        compare(servers, *request)


@pytest.mark.parametrize("sources", search_requests.COMPOSITES)
def test_all_pages_of_a_composite_aggregation_are_equal(servers, sources):
    after, pages = {}, 0
    while after is not None:
        body = aggregation("composite", sources=sources, size=7, **after)
        body["aggs"]["it"]["aggs"] = {"most": {"max": {"field": "n"}}}
        compare(servers, "POST", "/same/_search", body)
        page = send(servers[0].search, "POST", "/same/_search", body)[1]["aggregations"]["it"]
        after, pages = {"after": page["after_key"]} if page["buckets"] else None, pages + 1
    assert pages > 2
