"""Quick checks of the details of replies that Elasticsearch's REST tests rely on.

In the nightly lane, OpenSearch must pass the same tests.
"""

from kit.search.indexes import ids, new_name, ok, send


def test_a_star_in_filter_path_spans_one_level(server):
    name = f"{new_name()}.1"
    ok(server, "PUT", f"/{name}/_doc/1?refresh=true", {"n": 1, "in": [{"n": 2, "sin": 3}]})
    for paths, source in (
        ("*.n", {"n": 1}),
        ("*.*.s*", {"in": [{"sin": 3}]}),
        ("**.n", {"n": 1, "in": [{"n": 2}]}),
        ("_source.**.n", {"in": [{"n": 2}]}),
        ("**.**.n", {"in": [{"n": 2}]}),
        ("_source,-_source.in.*n", {"n": 1}),
        ("_source,-*.n", {"in": [{"n": 2, "sin": 3}]}),
        ("_source.**,-**.n", {"in": [{"sin": 3}]}),
    ):
        assert ok(server, "GET", f"/{name}/_doc/1?filter_path={paths}") == {"_source": source}, (
            paths
        )
    for index in ("*", name.replace(".", "%5C.")):
        shown = ok(server, "GET", f"/{name}?filter_path={index}.mappings.*.n")
        assert shown == {name: {"mappings": {"properties": {"n": {"type": "long"}}}}}


def test_a_field_is_capable_only_if_it_is_in_every_index(server):
    prefix = new_name()
    for suffix, options in (("a", {}), ("b", {"index": False, "doc_values": False})):
        field = {"type": "long", "meta": {"unit": suffix}, **options}
        ok(server, "PUT", f"/{prefix}-{suffix}", {"mappings": {"properties": {"n": field}}})
    assert ok(server, "GET", f"/{prefix}-*/_field_caps?fields=n")["fields"]["n"]["long"] == {
        "type": "long",
        "searchable": False,
        "aggregatable": False,
        "non_searchable_indices": [f"{prefix}-b"],
        "non_aggregatable_indices": [f"{prefix}-b"],
        "meta": {"unit": ["a", "b"]},
    }


def test_an_alias_is_missing_unless_a_later_exclusion_covers_it(server):
    ok(server, "PUT", path := f"/{new_name()}")
    for names, status in (("a,-a*", 200), ("-a*,a", 404), ("-a,b*", 404), ("a,b*,-a", 200)):
        assert send(server.search, "GET", f"{path}/_alias/{names}")[0] == status, names


def test_stored_fields_may_name_the_source(server):
    ok(server, "PUT", f"/{(name := new_name())}/_doc/1?refresh=true", {"n": 1})
    for fields, source in (("n", None), ("*", None), ("n,_source", {"n": 1})):
        [hit] = ok(server, "GET", f"/{name}/_search?stored_fields={fields}")["hits"]["hits"]
        assert hit.get("_source") == source


def test_hdr_percentiles_are_values_of_the_field(server):
    ok(server, "PUT", f"/{(name := new_name())}/_doc/1?refresh=true", {"n": [1, 51, 101, 151]})
    options = {"field": "n", "percents": [0, 25, 40, 50, 75, 100], "hdr": {}}
    reply = ok(server, "POST", f"/{name}/_search", {"aggs": {"it": {"percentiles": options}}})
    found = reply["aggregations"]["it"]["values"].values()
    assert [*map(round, found)] == [1, 1, 51, 51, 101, 151]


def test_cat_counts_a_write_and_the_body_names_the_scroll(server):
    name = new_name()
    for key in "12":
        ok(server, "PUT", f"/{name}/_doc/{key}?refresh=true", {"n": 1})
        assert ok(server, "GET", f"/_cat/indices/{name}?h=docs.count").strip() == key
    scroll = {"scroll_id": ok(server, "GET", f"/{name}/_search?scroll=1m&size=1")["_scroll_id"]}
    assert ids(ok(server, "POST", "/_search/scroll/other?scroll=1m", scroll)) == ["2"]
    ok(server, "DELETE", "/_search/scroll", scroll)


def test_a_wait_for_all_shards_does_not_end_before_the_index_exists(search_node):
    path = f"/_cluster/health/{(name := new_name())}?wait_for_active_shards=all"
    status, body = send(search_node.search, "GET", f"{path}&timeout=1ms")
    assert (status, body["timed_out"]) == (408, True)
    ok(search_node, "PUT", f"/{name}")
    assert ok(search_node, "GET", path)["active_shards"] == 1


def test_a_document_lists_the_fields_that_left_out_a_malformed_value(server):
    fields = {it: {"type": it, "ignore_malformed": True} for it in ("byte", "date", "geo_point")}
    fields["word"] = {"type": "keyword", "copy_to": "byte", "fields": {"n": fields["byte"]}}
    fields["part"] = {"type": "nested", "properties": {"n": fields["byte"]}}
    ok(server, "PUT", path := f"/{new_name()}", {"mappings": {"properties": fields}})
    cases = [
        ({"byte": ["", 1.5, None], "date": "2024-05-06", "geo_point": [200, 100.5]}, None),
        ({"geo_point": "all", "date": "2024-5-6", "byte": [1, 300]}, ["byte", "date", "geo_point"]),
        ({"word": "all"}, ["byte", "word.n"]),
        ({"part": [{"n": 1}, {"n": "all"}]}, ["part.n"]),
    ]
    for at, (document, _) in enumerate(cases):
        ok(server, "PUT", f"{path}/_doc/{at}?refresh=true", document)

    def listed(documents):
        return [it.get("_ignored") and sorted(it["_ignored"]) for it in documents]

    expected, nothing = [names for _, names in cases], [None] * len(cases)
    for options in ("", "_source=false", "stored_fields=word", "stored_fields=_none_"):
        hits = ok(server, "GET", f"{path}/_search?{options}")["hits"]["hits"]
        assert listed(hits) == (nothing if "_none_" in options else expected), options
    for options in ("", "_source=false"):
        documents = ok(server, "POST", f"{path}/_mget?{options}", {"ids": [*"0123"]})["docs"]
        assert listed(documents) == (nothing if options else expected), options
    assert ok(server, "GET", f"{path}/_doc/3")["_ignored"] == ["part.n"]


def test_a_boost_of_no_index_and_a_slop_of_no_phrase_are_refused(server):
    ok(server, "PUT", f"/{(name := new_name())}")
    sloppy = {"multi_match": {"query": "a b", "type": "bool_prefix", "slop": 1}}
    for options, body, status in (
        ("", {"indices_boost": [{"misspelt": 2}]}, 404),
        ("", {"indices_boost": [{"misspelt*": 2}, {name: 2}]}, 200),
        ("ignore_unavailable=true", {"indices_boost": [{"misspelt": 2}]}, 200),
        ("", {"query": sloppy}, 400),
    ):
        assert send(server.search, "POST", f"/{name}/_search?{options}", body)[0] == status, body
