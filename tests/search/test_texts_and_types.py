"""Analyzers, patterns, highlights, score functions, nested objects, addresses and points."""

import json

import pytest
from kit.search import field_types as search_types
from kit.search.field_types import KEYWORD, TEXT
from kit.search.indexes import ids, new_name, ok, refusal, send


@pytest.fixture(scope="module")
def search(search_node):
    prefix = f"{new_name()}-"
    search_types.create(search_node, prefix)
    return lambda index, **body: ok(search_node, "POST", f"/{prefix}{index}/_search", body)


def index_of(node, fields, *documents, **settings):
    name = new_name()
    ok(node, "PUT", f"/{name}", {"settings": settings, "mappings": {"properties": fields}})
    for at, it in enumerate(documents):
        ok(node, "PUT", f"/{name}/_doc/{at}", it)
    return name


def phrase(field, text, slop):
    return {"match_phrase": {field: {"query": text, "slop": slop}}}


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"match": {"body.en": "company"}}, "0"),
        ({"term": {"tag": "9400111899223197428490"}}, "6"),
        (phrase("title", "stone omar", 2), "4"),
        (phrase("body", "very very", 1), "2"),
        (phrase("body", "green tea", 5), "54"),
        ({"match": {"title.typed": "crem"}}, "0"),
        ({"match": {"title.alike": "couch"}}, "21"),
        ({"match": {"title.long": "ny"}}, "12"),
        ({"term": {"title.raw": "CAFÉ CREME"}}, "0"),
        ({"match": {"all": {"query": "omar tea", "operator": "and"}}}, "4"),
        ({"match_phrase_prefix": {"body": "green t"}}, "5"),
        ({"wildcard": {"tag": "*o?d"}}, "034"),
        ({"regexp": {"tag": {"value": "FO+D", "case_insensitive": True}}}, "03"),
        ({"fuzzy": {"tag": "fodo"}}, "3"),
        ({"query_string": {"query": "title:(stoen~ AND /tel+y/)"}}, "4"),
        (
            {
                "function_score": {
                    "field_value_factor": {"field": "n", "missing": 5},
                    "min_score": 5,
                }
            },
            "240",
        ),
    ],
    ids=json.dumps,
)
def test_a_query_of_text_has_its_hits_in_order(search, query, expected):
    assert ids(search("texts", query=query)) == list(expected)


def test_highlights_are_the_sentences_around_matches(search):
    fields = {
        "body": {"fragment_size": 30, "number_of_fragments": 2},
        "title": {"no_match_size": 5},
    }
    query = {
        "bool": {"must": phrase("body", "café owners", 0), "should": {"match": {"body": "fox"}}}
    }
    [hit] = search("texts", query=query, highlight={"fields": fields}, _source=False)["hits"][
        "hits"
    ]
    assert "_source" not in hit
    assert hit["highlight"] == {
        "body": [
            "Was the <em>fox</em> afraid of the owl?",
            "<em>Café</em> <em>owners</em> in the village, 3.5",
        ],
        "title": ["A red"],
    }


def test_highlights_can_escape_html(search):
    highlight = {"fields": {"body.en": {}}, "encoder": "html"}
    [hit] = search("texts", query={"match": {"body.en": "report"}}, highlight=highlight)["hits"][
        "hits"
    ]
    assert "&lt;b&gt;<em>reports</em>&lt;&#x2F;b&gt; &amp;" in hit["highlight"]["body.en"][0]


def test_a_target_of_copy_to_is_highlighted_in_its_sources(search):
    reply = search("texts", query={"match": {"all": "cup"}}, highlight={"fields": {"all": {}}})
    assert reply["hits"]["hits"][0]["highlight"] == {"all": ["<em>cup</em> of green tea"]}


def test_an_aggregation_reads_a_field_that_its_node_did_not_know(search_cluster):
    first, second = search_cluster.nodes[:2]
    name, body = index_of(first, {}), {"aggs": {"it": {"sum": {"field": "new"}}}}
    assert ok(second, "POST", f"/{name}/_search", body)["aggregations"] == {"it": {"value": 0}}
    ok(first, "PUT", f"/{name}/_doc/1", {"new": 7})
    assert ok(second, "POST", f"/{name}/_search", body)["aggregations"] == {"it": {"value": 7}}


def test_a_nested_query_matches_within_one_object(search):
    both = {"bool": {"filter": [{"term": {"reviews.by": "bob"}}, {"term": {"reviews.stars": 5}}]}}
    [hit] = search("shops", query={"nested": {"path": "reviews", "query": both, "inner_hits": {}}})[
        "hits"
    ]["hits"]
    [inner] = hit["inner_hits"]["reviews"]["hits"]["hits"]
    assert (hit["_id"], inner["_nested"]) == ("1", {"field": "reviews", "offset": 1})
    assert inner["_source"] == hit["_source"]["reviews"][1]
    assert ids(search("shops", query=both)) == []


def test_nested_objects_are_counted_across_shards_and_changes(any_node, search_cluster):
    node, reviews = search_cluster.nodes[0], {"type": "nested", "properties": {"by": KEYWORD}}
    documents = [{"r": [{"by": "ann"}] * n + [{"by": "bob"}]} for n in range(9)] + [{"r.by": "ann"}]
    name = index_of(node, {"r": reviews}, *documents, number_of_shards=5, number_of_replicas=0)
    any_node.delete(index=name, id="8")
    any_node.index(index=name, id="7", body={"r": {"by": "cy", "new": 1}})
    by = {"terms": {"field": "r.by"}, "aggs": {"rows": {"reverse_nested": {}}}}
    aggs = {"r": {"nested": {"path": "r"}, "aggs": {"by": by, "new": {"sum": {"field": "r.new"}}}}}
    found = any_node.search(index=name, body={"aggs": aggs})["aggregations"]["r"]
    counts = [
        (it["key"], it["doc_count"], it["rows"]["doc_count"]) for it in found["by"]["buckets"]
    ]
    assert (counts, found["new"]) == ([("ann", 22, 7), ("bob", 7, 7), ("cy", 1, 1)], {"value": 1})


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"term": {"ip": "10.0.0.0/16"}}, "02"),
        ({"term": {"price": 20}}, "12"),
        ({"range": {"until": {"gt": "now"}}}, "0"),
        ({"geo_distance": {"distance": "10km", "at": "52.5,13.3"}}, "04"),
        ({"geo_bounding_box": {"at": {"top_left": "0,170", "bottom_right": "-20,-170"}}}, "23"),
        ({"exists": {"field": "count"}}, "5"),
    ],
    ids=json.dumps,
)
def test_a_query_of_another_type_has_its_hits(search, query, expected):
    assert ids(search("shops", query=query)) == list(expected)


def test_addresses_and_distances_sort_and_page(search):
    hits = search("shops", sort=["ip"], search_after=["10.0.0.7"], size=2)["hits"]["hits"]
    assert [it["sort"] for it in hits] == [["10.0.1.1"], ["192.168.1.20"]]
    sort = {"_geo_distance": {"at": "52.52,13.4", "unit": "km"}}
    hits = search("shops", sort=sort, search_after=[5], size=2)["hits"]["hits"]
    assert [(it["_id"], round(it["sort"][0])) for it in hits] == [("1", 878), ("2", 931)]


def test_a_deleted_document_does_not_fail_a_score_function(search_node):
    name = index_of(search_node, {"n": {"type": "long"}})
    lines = "".join(f'{{"index": {{"_id": "{n}"}}}}\n{{"n": {n - 1}}}\n' for n in range(9))
    ok(search_node, "POST", f"/{name}/_bulk", lines)
    body = {"query": {"function_score": {"field_value_factor": {"field": "n"}}}, "size": 1}
    assert "invalid score" in refusal(search_node, "POST", f"/{name}/_search", body)[1]
    ok(search_node, "DELETE", f"/{name}/_doc/0")
    assert ids(ok(search_node, "POST", f"/{name}/_search", body)) == ["8"]


def test_a_random_score_follows_its_seed(search):
    def order(seed):
        return ids(search("texts", query={"function_score": {"random_score": {"seed": seed}}}))

    assert order(1) == order(1) != order(2)


def test_analyze_shows_terms_with_offsets_in_utf_16(search_node):
    body = {"tokenizer": "standard", "char_filter": ["html_strip"], "text": "🦉 <i>caf&eacute;"}
    tokens = ok(search_node, "POST", "/_analyze", body)["tokens"]
    shown = [(it["token"], it["start_offset"], it["end_offset"], it["position"]) for it in tokens]
    assert shown == [("🦉", 0, 2, 0), ("café", 6, 17, 1)]


def test_a_document_with_far_too_many_terms_is_refused(search_node):
    analysis = {
        "tokenizer": {"all": {"type": "ngram", "min_gram": 1, "max_gram": 200}},
        "analyzer": {"all": {"tokenizer": "all"}},
    }
    name = index_of(
        search_node, {"t": TEXT | {"analyzer": "all"}}, analysis=analysis, max_ngram_diff=200
    )
    status, reason = refusal(search_node, "PUT", f"/{name}/_doc/1", {"t": "x" * 100_000})
    assert (status, "the terms of one text" in reason) == (400, True)


@pytest.mark.parametrize("pattern", ["(a{999}){999}", ".*a.{20}", "x" * 1_001, "[z-a]"], ids=len)
def test_a_pattern_beyond_the_limits_is_refused(search_node, pattern):
    name = index_of(search_node, {"k": KEYWORD}, {"k": "a"})
    body = {"query": {"regexp": {"k": pattern}}}
    assert send(search_node.search, "POST", f"/{name}/_search", body)[0] == 400


def test_a_search_of_all_fields_skips_those_that_are_not_indexed(search):
    found = search("unindexed", query={"query_string": {"query": "tea"}})
    assert [hit["_id"] for hit in found["hits"]["hits"]] == ["1"]
