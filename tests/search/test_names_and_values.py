"""Exclusions, alias actions, metadata fields and dates. The results are those of OpenSearch."""

from datetime import datetime

import pytest
from kit.search.drawn_names import INDEXES, found, loaded
from kit.search.indexes import new_name, ok, refusal, send

EVERYWHERE = f"/{','.join(INDEXES)}/_search"


@pytest.fixture(scope="module")
def named(search_cluster):
    with loaded(search_cluster.nodes[0]):
        yield search_cluster.nodes[1]


@pytest.mark.parametrize(
    ("names", "query", "deleted"),
    [
        ("n-t-*,-n-t-bob,-n-shop*,-n-t-c*", "*", ["n-log1/ann", "n-log2/ann"]),
        ("n-log*", "NOT _index:n-log2", ["n-log1/ann", "n-log1/bob"]),
        ("n-log*", "NOT _index:n-t-b*", ["n-log2/ann", "n-log2/bob"]),
        ("n-log1,n-shop", "_index:n-live", ["n-shop/ann", "n-shop/bob"]),
    ],
)
def test_a_delete_spares_the_excluded_aliases_and_indexes(named, names, query, deleted):
    before = found(named, EVERYWHERE)
    ok(named, "POST", f"/{names}/_delete_by_query", {"query": {"query_string": {"query": query}}})
    gone = sorted(set(before) - set(found(named, EVERYWHERE)))
    for index, owner in (it.split("/") for it in gone):
        ok(named, "PUT", f"/{index}/_doc/{owner}", {"owner": owner})
    assert gone == deleted


@pytest.mark.parametrize(
    ("names", "query"),
    [("n-t-*,-n-t-cy", "*"), ("n-logs,n-s*,-n-log1", "*"), ("n-logs", "NOT _version:1")],
)
def test_an_exclusion_that_would_have_no_effect_is_refused(named, names, query):
    body = {"query": {"query_string": {"query": query}}}
    assert "not supported" in refusal(named, "POST", f"/{names}/_count", body)[1]


@pytest.mark.parametrize(("names", "pattern"), [("n-secret", "n-sec*"), ("n-logs", "n-q*")])
def test_a_pattern_matches_no_hidden_name_and_a_delete_refuses_it(named, names, pattern):
    path, matching = f"/{names}/_search", {"wildcard": {"_index": pattern}}
    others, everything = {"bool": {"must_not": matching}}, found(named, path)
    assert found(named, path, matching) == []
    assert found(named, path, others) == everything
    _, reason = refusal(named, "POST", f"/{names}/_delete_by_query", {"query": others})
    assert "hidden name" in reason
    assert found(named, path) == everything


def test_a_remove_by_pattern_spares_the_alias_that_its_request_adds(named):
    for index in ("n-log1", "n-log2"):
        add, remove = ({"index": it, "alias": "n-moved"} for it in (index, "n-log*"))
        ok(named, "POST", "/_aliases", {"actions": [{"add": add}, {"remove": remove}]})
        assert list(ok(named, "GET", "/_alias/n-moved")) == [index]


def test_an_alias_action_skips_the_excluded_indexes(named):
    add = {"indices": ["n-log*", "-n-log2*"], "alias": "n-part"}
    ok(named, "POST", "/_aliases", {"actions": [{"add": add}]})
    assert list(ok(named, "GET", "/_alias/n-part")) == ["n-log1"]


@pytest.fixture
def index(search_node):
    yield (name := new_name())
    send(search_node.search, "DELETE", f"/{name}")


def test_a_date_is_the_same_instant_in_a_document_and_in_a_query(search_node, index):
    cases = [
        ("yyyyMMdd||epoch_millis", 20240506, "2024-05-06T00:00Z"),
        ("yyyyMMdd||epoch_second", "2024056", "1970-01-24T10:14:16Z"),
        ("dd/MM/yyyy||dd/MM/yy", "01/02/75", "2075-02-01T00:00Z"),
        ("yyyy-MM-dd[ HH:mm]", "2024-05-06", "2024-05-06T00:00Z"),
        ("yyyy-MM-dd[ HH:mm]", "2024-05-06 10:30", "2024-05-06T10:30Z"),
        ("epoch_second", 1.0019, "1970-01-01T00:00:01.001Z"),
        ("HH:mm", "10:30", "1970-01-01T10:30Z"),
    ]
    fields = {f"d{at}": {"type": "date", "format": it[0]} for at, it in enumerate(cases)}
    ok(search_node, "PUT", f"/{index}", {"mappings": {"properties": fields}})
    for name, (_, given, instant) in zip(fields, cases, strict=True):
        ok(search_node, "PUT", f"/{index}/_doc/1", {name: given})
        body = {"query": {"term": {name: given}}, "sort": name}
        [hit] = ok(search_node, "POST", f"/{index}/_search", body)["hits"]["hits"]
        assert hit["sort"] == [round(datetime.fromisoformat(instant).timestamp() * 1_000)]


@pytest.mark.parametrize("source", ["yyyy]", "yyyy'MM", "yyyy-dd", "yyyy yy", "yyyy" + "[-]" * 9])
def test_a_format_that_cannot_read_a_date_is_refused(search_node, index, source):
    body = {"mappings": {"properties": {"at": {"type": "date", "format": source}}}}
    assert "Invalid format" in refusal(search_node, "PUT", f"/{index}", body)[1]


def test_the_documents_with_malformed_values_are_found(search_node, index):
    fields = {it: {"type": it, "ignore_malformed": True} for it in ("long", "date")}
    ok(search_node, "PUT", f"/{index}", {"mappings": {"properties": fields}})
    for at, document in enumerate([{"long": 1}, {"long": [1, "many"]}, {"date": "soon"}]):
        ok(search_node, "PUT", f"/{index}/_doc/{at}", document)
    for query, ids in (
        ({"exists": {"field": "_ignored"}}, "12"),
        ({"term": {"_ignored": "date"}}, "2"),
    ):
        assert found(search_node, f"/{index}/_search", query) == [f"{index}/{it}" for it in ids]
