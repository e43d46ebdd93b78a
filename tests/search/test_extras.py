"""Shingles, languages, `half_float`, `date_nanos` and nested sorts, over several shards."""

import pytest
from kit.search.extras import IN_SHOP, NOON, OFFERS, create
from kit.search.indexes import ids, new_name, ok, refusal, wait_green

from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.templates import INDEX, LEGACY, Templates

NANOS = "strict_date_optional_time_nanos"
REPEATED = OFFERS | {"filter": {"nested": OFFERS | {"query": IN_SHOP["filter"]}}}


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
        ("repeats", "_search", {"sort": {"offers.price": {"nested": REPEATED}}}),
        ("nested", "_search", {"sort": {"_score": {"nested": OFFERS}}}),
        ("avg", "_search", {"sort": {"_id": {"mode": "avg"}}}),
        ("unique", "_analyze", {"text": "a", "filter": ["unique", "shingle"]}),
        ("max_shingle_diff", "_analyze", _shingles(max_shingle_size=5)),
        ("min_shingle_size", "_analyze", _shingles(min_shingle_size=1)),
        ("filler", "_analyze", _shingles(filler_token="x" * 300)),
    ],
)
def test_bad_input_is_refused(search_node, extras, word, route, body):
    status, reason = refusal(search_node, "POST", f"/{extras}/{route}", body)
    assert (status, word in reason) == (400, True), reason


@pytest.mark.parametrize(
    ("text", "filters", "expected"),
    [
        ("x the 3", ["stop", "shingle"], "<ALPHANUM> shingle shingle <NUM>"),
        ("1 2", [{"type": "shingle", "token_separator": ""}], "<NUM> shingle <NUM>"),
        (
            "12 3",
            ["shingle", {"type": "edge_ngram", "min_gram": 1, "max_gram": 2}],
            "<NUM> <NUM> shingle shingle <NUM>",
        ),
        (
            "é",
            [{"type": "asciifolding", "preserve_original": True}, "shingle"],
            "<ALPHANUM> shingle <ALPHANUM>",
        ),
    ],
)
def test_a_shingle_has_its_own_type(server, text, filters, expected):
    body = {"text": text, "tokenizer": "standard", "filter": filters}
    tokens = ok(server, "POST", "/_analyze", body)["tokens"]
    assert [it["type"] for it in tokens] == expected.split()


@pytest.mark.parametrize(
    ("setting", "part"),
    [
        ("max_shingle_diff", {"type": "shingle", "max_shingle_size": 6}),
        ("max_ngram_diff", {"type": "ngram", "min_gram": 1, "max_gram": 6}),
    ],
)
def test_a_limit_on_sizes_can_be_raised(server, setting, part):
    name = new_name()
    body = {"text": "a", "tokenizer": "standard", "filter": [part]}
    ok(server, "PUT", f"/{name}")
    assert setting in refusal(server, "POST", f"/{name}/_analyze", body)[1]
    ok(server, "PUT", f"/{name}/_settings", {setting: 5})
    assert ok(server, "POST", f"/{name}/_analyze", body)["tokens"]


def test_such_a_limit_cannot_exclude_a_filter_of_its_index(search_node, extras):
    status, reason = refusal(search_node, "PUT", f"/{extras}/_settings", {"max_shingle_diff": 1})
    assert (status, "may differ by at most 1" in reason) == (400, True), reason


def test_an_ignored_half_float_is_not_fetched(server):
    name = new_name()
    field = {"type": "half_float", "ignore_malformed": True}
    ok(server, "PUT", f"/{name}", {"mappings": {"properties": {"load": field}}})
    ok(server, "PUT", f"/{name}/_doc/1?refresh=true", {"load": [-65_520, 65_519]})
    reply = ok(server, "POST", f"/{name}/_search", {"docvalue_fields": ["load"]})
    assert reply["hits"]["hits"][0]["fields"] == {"load": [65_504]}


def test_an_unmapped_date_nanos_sorts_in_nanoseconds(search_node, extras):
    name = new_name()
    ok(search_node, "PUT", f"/{name}/_doc/other", {})
    sort = {"at": {"unmapped_type": "date_nanos", "missing": f"{NOON}.12345675Z"}}
    reply = ok(search_node, "POST", f"/{extras},{name}/_search", {"sort": [sort, "_id"]})
    assert ids(reply) == ["1", "4", "other", "0", "2", "3"]


def test_a_missing_value_of_an_aggregation_is_not_rounded(search_node, extras):
    aggs = {it: {"max": {"field": it, "missing": 3000.1}} for it in ("load", "share")}
    found = ok(search_node, "POST", f"/{extras}/_search", {"aggs": aggs})["aggregations"]
    assert found == {"load": {"value": 3000.1}, "share": {"value": 3000.1}}


def _replacing(pattern, replacement="-"):
    return {"type": "pattern_replace", "pattern": pattern, "replacement": replacement}


@pytest.mark.parametrize("kind", ["filter", "char_filter"])
def test_a_replacement_that_would_skip_an_empty_match_is_refused(search_node, kind):
    for pattern in ("b*", "(.*)$", r"b|\B", r"(?m)^\n?", "(?x)b? # comment"):
        chain = {"tokenizer": "keyword", kind: ["own"]}
        analysis = {kind: {"own": _replacing(pattern)}, "analyzer": {"own": chain}}
        for request in (
            ("POST", "/_analyze", {"text": "ab", kind: [_replacing(pattern)]}),
            ("PUT", f"/{new_name()}", {"settings": {"analysis": analysis}}),
            ("PUT", "/_component_template/own", {"template": {"settings": {"analysis": analysis}}}),
        ):
            status, reason = refusal(search_node, *request)
            assert (status, "empty match" in reason) == (400, True), (pattern, reason)

    # An index of an earlier release still opens, and takes new fields.
    settings = {f"analysis.char_filter.own.{key}": it for key, it in _replacing("b*").items()}
    settings["analysis.normalizer.own.char_filter"] = "own"
    mappings = {"properties": {"it": {"type": "keyword", "normalizer": "own"}}}
    assert "it" in Definition.empty(settings).with_mappings(mappings).fields

    # A template of that release still defines indexes.
    stored = Templates()
    parts = {"settings": settings, "mappings": mappings}
    stored.by_kind[INDEX]["old"] = {"index_patterns": ["*"], "template": parts}
    stored = stored.with_template(INDEX, "old", stored.by_kind[INDEX]["old"])
    own = {"settings": {"analysis.analyzer.other.tokenizer": "keyword"}}
    assert "it" in stored.define("next-day", own).fields

    # Two templates that pass alone cannot be combined into such a filter.
    harmless = settings | {"analysis.char_filter.own.pattern": "b+"}
    unused = {key: it for key, it in settings.items() if "normalizer" not in key}
    pair = Templates()
    for order, it in enumerate((harmless, unused)):
        template = {"index_patterns": ["*"], "order": order, "template": {"settings": it}}
        pair = pair.with_template(LEGACY, f"part-{order}", template)
    with pytest.raises(SearchError, match="empty match"):
        pair.define("next-day", {})


@pytest.mark.parametrize("kind", ["filter", "char_filter"])
def test_other_empty_matches_are_replaced(server, kind):
    for pattern, replacement, expected in (
        ("b*", "", "a"),
        ("(b*)", "$1$1", "abb"),
        ("^(.*)$", "<$1>", "<ab>"),
        ("^|$", "-", "-ab-"),
    ):
        body = {"text": "ab", "tokenizer": "keyword", kind: [_replacing(pattern, replacement)]}
        assert ok(server, "POST", "/_analyze", body)["tokens"][0]["token"] == expected


@pytest.mark.parametrize("pattern", [r"(\d+)\.(?=\w)", r"\s("])
def test_a_refused_pattern_is_shown_as_it_was_written(search_node, pattern):
    replacing = _replacing(pattern) | {"flags": "DOTALL"}
    splitting = {"type": "pattern", "pattern": pattern}
    analyses = [
        {"analyzer": {"own": splitting}},
        {"char_filter": {"own": replacing}, "normalizer": {"own": {"char_filter": "own"}}},
    ]
    requests = []
    for kind, part in {
        "filter": replacing,
        "char_filter": replacing,
        "tokenizer": splitting,
    }.items():
        chain = {"tokenizer": "keyword", kind: "own"}
        analyses.append({kind: {"own": part}, "analyzer": {"own": chain}})
        requests.append(("POST", "/_analyze", {"text": "ab", kind: part}))
    for analysis in analyses:
        body = {"settings": {"analysis": analysis}}
        requests.append(("PUT", f"/{new_name()}", body))
        requests.append(("PUT", "/_component_template/own", {"template": body}))

    for request in requests:
        status, reason = refusal(search_node, *request)
        assert (status, f"regular expression [{pattern}]" in reason) == (400, True), reason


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


def test_shingles_keep_words_protected(server):
    filters = [
        {"type": "keyword_marker", "keywords": ["running", "dogs"]},
        "shingle",
        "porter_stem",
    ]
    body = {"text": "running dogs", "tokenizer": "standard", "filter": filters}
    tokens = ok(server, "POST", "/_analyze", body)["tokens"]
    assert [it["token"] for it in tokens] == ["running", "running dogs", "dogs"]
