"""The field types and options of log templates. OpenSearch passes the tests that take `server`."""

import json

import pytest
from kit.search.indexes import ids, new_name, ok, refusal

FIELDS = {
    "line": {"type": "match_only_text"},
    "path": {"type": "wildcard", "doc_values": True, "ignore_above": 20, "null_value": "none"},
    "note": {"type": "text", "fielddata": True},
    "plain": {"type": "binary"},
    "raw": {"properties": {"kept": {"type": "binary", "store": True}}},
    "packed": {"type": "binary", "doc_values": True},
}
DOCUMENTS = [
    {"line": "The disk is full", "path": "/var/Log/a", "plain": "YQ==", "raw": {"kept": "Yg=="}},
    {"line": "disk disk error", "path": ["/var/lib", "/etc"], "note": "late"},
    {"line": ["full disk", "again"], "path": None, "packed": "Yw=="},
    {"path": "/var/" + "x" * 20},
]
SETTINGS = {
    "auto_expand_replicas": "0-1",
    "max_docvalue_fields_search": "200",
    "max_script_fields": "2",
    "mapping.nested_objects.limit": "20000",
}
#: Each query has the score of each document, where 0 stands for no match.
QUERIES = [
    ({"match": {"line": "Disk FULL"}}, [2, 1, 2, 0]),
    ({"match": {"line": "disk disk"}}, [2, 2, 2, 0]),
    ({"match": {"line": "..."}}, [0, 0, 0, 0]),
    ({"match": {"line": {"query": "disk full", "operator": "and", "boost": 2}}}, [4, 0, 4, 0]),
    ({"match": {"line": {"query": "is full again", "minimum_should_match": "70%"}}}, [2, 0, 2, 0]),
    ({"match": {"line": {"query": "error", "minimum_should_match": 2}}}, [0, 1, 0, 0]),
    ({"match_bool_prefix": {"line": "ful disk er"}}, [1, 2, 1, 0]),
    ({"match_phrase": {"line": "full disk"}}, [0, 0, 1, 0]),
    ({"match_phrase": {"line": "disk again"}}, [0, 0, 0, 0]),
    ({"match_phrase": {"line": {"query": "disk full", "slop": 1}}}, [1, 0, 0, 0]),
    ({"match_phrase_prefix": {"line": "disk er"}}, [0, 1, 0, 0]),
    ({"term": {"line": "disk"}}, [1, 1, 1, 0]),
    ({"exists": {"field": "line"}}, [1, 1, 1, 0]),
    ({"query_string": {"query": "line:(disk AND ful*) OR path:none"}}, [2, 0, 3, 0]),
    ({"multi_match": {"query": "disk full", "fields": ["line^2", "path"]}}, [4, 2, 4, 0]),
    (
        {"multi_match": {"query": "is full", "fields": ["line", "note"], "type": "cross_fields"}},
        [2, 0, 1, 0],
    ),
    ({"term": {"path": "/etc"}}, [0, 1, 0, 0]),
    ({"match": {"path": "none"}}, [0, 0, 1, 0]),
    ({"terms": {"path": ["/etc", "/var/lib", "/var"]}}, [0, 1, 0, 0]),
    ({"prefix": {"path": "/var"}}, [1, 1, 0, 0]),
    ({"wildcard": {"path": "*/l?*"}}, [0, 1, 0, 0]),
    ({"wildcard": {"path": {"value": "*/log/*", "case_insensitive": True}}}, [1, 0, 0, 0]),
    ({"regexp": {"path": "/var/[a-z]+"}}, [0, 1, 0, 0]),
    ({"exists": {"field": "path"}}, [1, 1, 1, 0]),
    ({"exists": {"field": "plain"}}, [0, 0, 0, 0]),
]


def create(server, shards=1):
    name, settings = new_name(), SETTINGS | {"number_of_shards": shards}
    ok(server, "PUT", f"/{name}", {"settings": settings, "mappings": {"properties": FIELDS}})
    lines = [it for at, own in enumerate(DOCUMENTS) for it in ({"index": {"_id": str(at)}}, own)]
    body = "".join(f"{json.dumps(it)}\n" for it in lines)
    assert not ok(server, "POST", f"/{name}/_bulk?refresh=true", body)["errors"]
    return name


def scores(server, name, query):
    hits = ok(server, "POST", f"/{name}/_search", {"query": query})["hits"]["hits"]
    found = {int(it["_id"]): it["_score"] for it in hits}
    assert all(found.values())
    return [found.get(at, 0) for at in range(len(DOCUMENTS))]


def test_each_matching_word_or_pattern_scores_one(server):
    name = create(server, shards=2)
    found = [(query, scores(server, name, query)) for query, _ in QUERIES]
    assert [it for it in found if it not in QUERIES] == []


def test_their_values_are_shown_sorted_and_counted(server):
    name = create(server)
    body = {
        "query": {"match": {"line": "disk"}},
        "sort": "path",
        "fields": ["line", "plain"],
        "stored_fields": ["raw.*"],
        "highlight": {"fields": {"line": {}}},
        "aggs": {"paths": {"cardinality": {"field": "path"}}},
    }
    reply = ok(server, "POST", f"/{name}/_search", body)
    assert (ids(reply), reply["aggregations"]["paths"]["value"]) == (["1", "0", "2"], 4)
    hit = reply["hits"]["hits"][1]
    assert hit["fields"] == {"line": ["The disk is full"], "plain": ["YQ=="], "raw.kept": ["Yg=="]}
    assert hit["highlight"] == {"line": ["The <em>disk</em> is full"]}

    shown = ok(server, "GET", f"/{name}?flat_settings=true")[name]
    assert shown["mappings"]["properties"] == FIELDS
    assert {it: shown["settings"][f"index.{it}"] for it in SETTINGS} == SETTINGS
    for field in ("line", "plain"):
        for body in ({"sort": field}, {"aggs": {"it": {"terms": {"field": field}}}}):
            assert refusal(server, "POST", f"/{name}/_search", body)[0] == 400


@pytest.fixture(scope="module")
def logs(search_node):
    return create(search_node)


def test_a_misspelt_word_scores_one_too(search_node, logs):
    query = {"match": {"line": {"query": "disc ful", "fuzziness": 1}}}
    assert scores(search_node, logs, query) == [2, 1, 2, 0]
    assert scores(search_node, logs, {"fuzzy": {"path": "/ect"}}) == [0, 1, 0, 0]


@pytest.mark.parametrize(
    ("word", "route", "body"),
    [
        ("fielddata", "_search", {"sort": "note"}),
        ("binary", "_search", {"query": {"exists": {"field": "packed"}}}),
        ("binary", "_search", {"query": {"exists": {"field": "raw"}}}),
        ("binary", "_search", {"docvalue_fields": ["packed"]}),
        ("binary", "_search", {"sort": {"packed": {"unmapped_type": "long"}}}),
        ("clauses", "_search", {"query": {"match": {"line": "a " * 2_000}}}),
        ("fielddata", "_mapping", {"properties": {"n": {"type": "long", "fielddata": True}}}),
        ("analyzer", "_mapping", {"properties": {"n": FIELDS["line"] | {"analyzer": "english"}}}),
        ("max_terms_count", "_settings", {"max_terms_count": 5}),
        ("auto_expand_replicas", "_settings", {"auto_expand_replicas": "many"}),
    ],
)
def test_a_use_that_would_give_another_result_is_refused(search_node, logs, word, route, body):
    method = "POST" if route == "_search" else "PUT"
    status, reason = refusal(search_node, method, f"/{logs}/{route}", body)
    assert (status, word in reason) == (400, True), reason
