"""Queries, pages and aggregations over several shards and mappings, against plain Python."""

import itertools
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster.nodes import wait_until
from kit.search.indexes import ids, load, ok, refusal, search_metric, send, wait_green

TEXT, LONG = {"type": "text"}, {"type": "long"}


def indexed(client, fields, *documents):
    by_id = {str(at): it for at, it in enumerate(documents)}
    return load(client, by_id, replicas=0, mappings={"properties": fields})


def aggregate(client, index, query=None, **aggs):
    body = {"size": 0, "aggs": aggs, "query": query or {"match_all": {}}}
    return client.search(index=index, body=body)["aggregations"]


def by_category(documents):
    """Return the documents of each category, the dearest first."""
    groups = defaultdict(list)
    for it in sorted(documents.values(), key=lambda it: (-it["price"], it["n"])):
        groups[it["category"]].append(str(it["n"]))
    return groups


class TestOverShards:
    DEAREST = ({"price": "desc"}, "n")

    def test_collapse_shows_the_best_hit_of_each_group(self, any_node, products, documents):
        inner = {"name": "next", "sort": self.DEAREST, "from": 1, "size": 2}
        body = {"collapse": {"field": "category", "inner_hits": inner}, "sort": self.DEAREST}
        reply = any_node.search(index=products, body=body | {"from": 40, "size": 20})
        groups = list(by_category(documents).values())[40:]
        assert ids(reply) == [it[0] for it in groups]
        assert [ids(it["inner_hits"]["next"]) for it in reply["hits"]["hits"]] == [
            it[1:3] for it in groups
        ]

    def test_collapse_reads_past_a_group_that_fills_its_pages(self, any_node, products):
        body = {"collapse": {"field": "category"}, "sort": "category", "size": 3}
        hits = any_node.search(index=products, body=body)["hits"]["hits"]
        assert [it["fields"]["category"] for it in hits] == [["c00"], ["c01"], ["c02"]]

    def test_top_hits_are_those_of_their_bucket(self, any_node, products, documents):
        top = {"top": {"top_hits": {"sort": self.DEAREST}}}
        found = aggregate(any_node, products, it={"terms": {"field": "category"}, "aggs": top})
        groups = by_category(documents)
        assert len(found["it"]["buckets"]) == 10
        for bucket in found["it"]["buckets"]:
            assert ids(bucket["top"]) == groups[bucket["key"]][:3]
            assert bucket["top"]["hits"]["total"]["value"] == bucket["doc_count"]

    def test_global_and_missing_count_all_documents(self, any_node, products, documents):
        whole = {"global": {}, "aggs": {"none": {"missing": {"field": "stock"}}}}
        found = aggregate(any_node, products, {"term": {"n": 1}}, all=whole)["all"]
        lacking = sum("stock" not in it for it in documents.values())
        assert found == {"doc_count": len(documents), "none": {"doc_count": lacking}}

    @pytest.mark.parametrize("size", [4, 100])
    def test_composite_pages_have_each_combination_once(self, any_node, products, documents, size):
        sources = [
            {"a": {"terms": {"field": "tags"}}},
            {"b": {"terms": {"field": "tags", "order": "desc"}}},
        ]
        pairs = Counter(
            pair for it in documents.values() for pair in itertools.product(it["tags"], repeat=2)
        )
        found, after = [], {}
        while True:
            page = aggregate(
                any_node, products, it={"composite": {"sources": sources, "size": size, **after}}
            )["it"]
            found += [(tuple(it["key"].values()), it["doc_count"]) for it in page["buckets"]]
            if len(page["buckets"]) < size:
                break
            after = {"after": page["after_key"]}
        assert found == sorted(pairs.items(), key=lambda it: (it[0][0], -ord(it[0][1])))

    def test_pipelines_compute_from_the_merged_buckets(self, any_node, products):
        children = {
            "change": {"derivative": {"buckets_path": "running"}},
            "running": {"cumulative_sum": {"buckets_path": "sum"}},
            "sum": {"sum": {"field": "n"}},
            "last": {"bucket_sort": {"sort": {"running": "desc"}, "size": 2}},
        }
        histogram = {"histogram": {"field": "n", "interval": 2_500}, "aggs": children}
        found = aggregate(
            any_node, products, h=histogram, least={"min_bucket": {"buckets_path": "h>change"}}
        )
        assert [it["running"]["value"] for it in found["h"]["buckets"]] == [
            sum(range(10_000)),
            sum(range(7_500)),
        ]
        assert found["least"] == {"value": sum(range(5_000, 7_500)), "keys": ["5000.0"]}

    @pytest.mark.parametrize("further", [0, 1])
    def test_the_coordinator_gets_one_reply_from_each_other_node(
        self, search_cluster, any_node, products, further
    ):
        node, few = search_cluster.nodes[0], {str(n): {"n": n} for n in range(20)}
        more = [load(any_node, few, shards=3, replicas=0) for _ in range(further)]
        indexes = ",".join([products, *more])
        wait_green(node, indexes)
        rows = ok(node, "GET", f"/_cat/shards/{indexes}?format=json&h=node")
        own = ok(node, "GET", "/")["name"]
        wanted = len({it["node"] for it in rows} - {own}) + sum(it["node"] == own for it in rows)
        assert wanted < len(rows)
        before = search_metric(node, "shard_query_seconds_count")
        assert ok(node, "GET", f"/{indexes}/_count")["count"] == 10_000 + 20 * further
        wait_until(
            node,
            "the replies are counted",
            lambda: search_metric(node, "shard_query_seconds_count") > before,
        )
        assert search_metric(node, "shard_query_seconds_count") - before == wanted


def test_dates_are_read_by_their_format(client):
    fields = {"s": {"type": "date", "format": "epoch_second"}, "at": {"type": "date"}}
    index = indexed(
        client,
        fields,
        {"s": 1_600_000_000, "at": "2024-05-06T10:00:00Z"},
        {"s": 1_700_000_000, "at": "2024-05-07T10:00:00Z"},
    )
    found = aggregate(
        client, index, it={"date_range": {"field": "s", "ranges": [{"from": 1_650_000_000}]}}
    )
    assert found["it"]["buckets"][0]["doc_count"] == 1
    for days, wanted in (
        [["2024-05-06"], ["0"]],
        [["2024-05-05", "2024-05-07T10:00:00.000Z"], ["1"]],
    ):
        assert ids(client.search(index=index, body={"query": {"terms": {"at": days}}})) == wanted


@pytest.mark.parametrize(
    ("query", "wanted"),
    [
        ({"multi_match": {"query": "owl", "fields": ["title^10", "*"]}}, "10"),
        ({"multi_match": {"query": "owl", "fields": ["b*^10", "*"]}}, "01"),
        ({"query_string": {"query": "body:(hunting AND the)"}}, "0"),
        ({"query_string": {"query": "owl -title:Ba* n:[1 TO *]", "default_operator": "and"}}, "0"),
        ({"simple_query_string": {"query": "hunts + (the | ...) + owl", "fields": ["body"]}}, "0"),
        ({"match": {"body": {"query": "To be, or not", "zero_terms_query": "all"}}}, "01"),
    ],
)
def test_text_queries_rank_and_skip_stop_words(client, animals, query, wanted):
    assert "".join(ids(client.search(index=animals, body={"query": query}))) == wanted


@pytest.fixture(scope="module")
def animals(client):
    fields = {"title": TEXT, "body": TEXT | {"analyzer": "english"}, "n": LONG}
    return indexed(
        client,
        fields,
        {"title": "at night", "body": "the owl hunts", "n": 1},
        {"title": "barn owl", "body": "x y", "n": 2},
    )


def test_fields_are_shown_as_the_mapping_reads_them(client):
    fields = {
        "at": {"type": "date"},
        "o.n": LONG,
        "m": {"type": "alias", "path": "o.n"},
        "raw": {"type": "binary"},
    }
    index = indexed(client, fields, {"at": 86_400_000, "o": [{"n": "7"}, {"n": 2}], "raw": "AAEC"})
    body = {
        "fields": ["o.*", {"field": "at", "format": "yyyy-MM-dd"}],
        "docvalue_fields": ["m"],
        "stored_fields": [],
    }
    [hit] = client.search(index=index, body=body)["hits"]["hits"]
    assert (hit["fields"], "_source" in hit) == (
        {"o.n": [7, 2], "at": ["1970-01-02"], "m": [2, 7]},
        False,
    )


@pytest.fixture(scope="module")
def both(client):
    """Give the names of two indexes, of which the second lacks `rank` and has another `code`."""
    new = indexed(
        client,
        {"rank": LONG, "code": LONG, "n": LONG},
        {"rank": 5, "n": 1},
        {"rank": -5, "n": 1},
        {"n": 2},
    )
    old = indexed(
        client, {"code": {"type": "keyword"}, "n": LONG}, {"code": "late", "n": 1}, {"n": 2}
    )
    return f"{new},{old}"


class TestDifferentMappings:
    def test_an_index_that_cannot_run_a_query_fails_alone(self, search_node, both):
        reply = ok(search_node, "GET", f"/{both}/_search?df=code&q=late")
        assert (ids(reply), [it["index"] for it in reply["_shards"]["failures"]]) == (
            ["0"],
            both.split(",")[:1],
        )
        assert (
            refusal(
                search_node,
                "GET",
                f"/{both}/_search?df=code&q=late&allow_partial_search_results=false",
            )[0]
            == 400
        )
        assert refusal(search_node, "POST", f"/{both}/_delete_by_query?df=code&q=late")[0] == 400

    @pytest.mark.parametrize("before", [[], ["n"]])
    @pytest.mark.parametrize(
        ("missing", "ranks"), [(0, [-5, 0, 0, 0, 5]), ("_last", [-5, 5, *[2**63 - 1] * 3])]
    )
    def test_a_scroll_sorts_by_missing_where_the_field_is_unmapped(
        self, search_node, both, before, missing, ranks
    ):
        sort = [*before, {"rank": {"unmapped_type": "long", "missing": missing}}]
        page, found = (
            ok(search_node, "POST", f"/{both}/_search?scroll=1m&size=1", {"sort": sort}),
            [],
        )
        while page["hits"]["hits"]:
            found.append(page["hits"]["hits"][0]["sort"])
            page = ok(search_node, "GET", f"/_search/scroll/{page['_scroll_id']}")
        assert (found, sorted(it[-1] for it in found)) == (sorted(found), ranks)


@pytest.mark.slow
def test_further_searches_survive_changes_of_the_mapping(search_node, client):
    index = indexed(client, {"n": LONG}, *({"n": n} for n in range(40)))
    buckets = {"terms": {"field": "n", "size": 40}, "aggs": {"top": {"top_hits": {}}}}
    with ThreadPoolExecutor(1) as pool:
        for at in range(10):
            search = pool.submit(aggregate, client, index, it=buckets)
            ok(search_node, "PUT", f"/{index}/_mapping", {"properties": {f"f{at}": LONG}})
            found = [ids(it["top"]) for it in search.result()["it"]["buckets"]]
            assert found == [[str(n)] for n in range(40)]


@pytest.mark.slow
def test_a_scroll_of_large_documents_has_shorter_pages(search_node, client):
    index = indexed(
        client, {"page": {"type": "object", "enabled": False}}, *[{"page": "x" * 1_000_000}] * 40
    )
    page, sizes = ok(search_node, "GET", f"/{index}/_search?scroll=1m&size=1000"), []
    while page["hits"]["hits"]:
        sizes.append(len(page["hits"]["hits"]))
        page = ok(search_node, "GET", f"/_search/scroll/{page['_scroll_id']}")
    assert sizes == [31, 9]
    assert send(search_node.search, "GET", f"/{index}/_search?size=40")[0] == 400
