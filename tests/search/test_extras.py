"""Shingles, languages, `half_float`, `date_nanos` and nested sorts, over several shards."""

import pytest
from kit.search import ids, ok, refusal, wait_green
from kit.search_extras import IN_SHOP, NOON, OFFERS, create

from phantomdb.server.search.indexes.mapping import Definition

NANOS = "strict_date_optional_time_nanos"


@pytest.fixture(scope="module")
def extras(search_node):
    name = create(search_node, shards=3)
    wait_green(search_node, name)
    return name


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"match": {"text.joined": "dishwasher"}}, "023"),
        ({"match": {"title": "Haus"}}, "012"),
        ({"term": {"load": 2048}}, "1"),
        ({"range": {"at": {"gt": f"{NOON}.12345675Z", "lte": NOON}}}, "02"),
    ],
)
def test_a_query_finds_its_documents(search_node, extras, query, expected):
    reply = ok(search_node, "POST", f"/{extras}/_search", {"query": query, "sort": "_id"})
    assert "".join(ids(reply)) == expected


@pytest.mark.parametrize(
    ("sort", "expected"),
    [
        ("at", "10234"),
        ({"at": {"format": NANOS}}, "10234"),
        ({"load": {"mode": "avg"}}, "23014"),
        ({"sizes": {"mode": "median"}}, "12034"),
        ({"offers.price": {"nested": OFFERS}}, "21034"),
        ({"offers.price": {"nested": IN_SHOP}}, "01234"),
    ],
)
def test_pages_of_one_hit_follow_each_other(search_node, extras, sort, expected):
    body, found = {"size": 1, "sort": [sort, "_id"]}, ""
    for _ in expected:
        [hit] = ok(search_node, "POST", f"/{extras}/_search", body)["hits"]["hits"]
        found += hit["_id"]
        body["search_after"] = hit["sort"]
    assert found == expected


def _shingles(**options):
    return {"text": "a", "filter": [{"type": "shingle", **options}]}


@pytest.mark.parametrize(
    ("word", "route", "body"),
    [
        ("half_float", "_doc", {"load": 65_520}),
        ("date_nanos", "_doc", {"at": "1969-12-31"}),
        ("date_nanos", "_doc", {"at": "2263-01-01"}),
        ("date_nanos", "_search", {"query": {"function_score": {"exp": {"at": {"scale": "1d"}}}}}),
        ("max_children", "_search", {"sort": {"sizes": {"nested": OFFERS | {"max_children": 1}}}}),
        ("outside", "_search", {"sort": {"sizes": {"nested": OFFERS | {"nested": OFFERS}}}}),
        ("max_shingle_diff", "_analyze", _shingles(max_shingle_size=5)),
        ("min_shingle_size", "_analyze", _shingles(min_shingle_size=1)),
        ("filler", "_analyze", _shingles(filler_token="x" * 300)),
    ],
)
def test_bad_input_is_refused(search_node, extras, word, route, body):
    status, reason = refusal(search_node, "POST", f"/{extras}/{route}", body)
    assert (status, word in reason) == (400, True), reason


def test_terms_are_rewritten_unless_a_stemmer_must_spare_them(server):
    filters = [
        {"type": "keyword_marker", "keywords": ["12-haeuser"]},
        {"type": "pattern_replace", "pattern": r"(\d)(\d)-", "replacement": "$2$1"},
        "german_normalization",
        {"type": "stemmer", "language": "light_german"},
    ]
    body = {"text": "12-haeuser 34-haeuser", "tokenizer": "whitespace", "filter": filters}
    tokens = ok(server, "POST", "/_analyze", body)["tokens"]
    assert [it["token"] for it in tokens] == ["21hauser", "43haus"]


@pytest.mark.parametrize(
    "field",
    [{"type": "half_float"}, {"type": "date_nanos"}, {"type": "text", "analyzer": "german"}],
)
def test_a_new_kind_of_field_waits_for_the_release_level(field):
    for mappings in (
        {"properties": {"it": field}},
        {"dynamic_templates": [{"a": {"mapping": field}}]},
    ):
        assert list(Definition.empty({}).with_mappings(mappings).parts_of_level_1())
