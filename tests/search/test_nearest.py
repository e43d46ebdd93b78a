"""Vectors in search: `knn` finds the nearest documents of all shards that pass its filter."""

import json
import math
import random

import pytest
from kit.cluster.nodes import wait_until
from kit.search.indexes import ids, load, new_name, ok, refusal

SCORES = {
    "l2_norm": lambda a, b: 1 / (1 + math.dist(a, b) ** 2),
    "cosine": lambda a, b: (1 + dot(a, b) / math.hypot(*a) / math.hypot(*b)) / 2,
    "max_inner_product": lambda a, b: 1 + dot(a, b) if dot(a, b) > 0 else 1 / (1 - dot(a, b)),
}
ODD = {"term": {"odd": True}}


def dot(a, b):
    return sum(left * right for left, right in zip(a, b, strict=True))


def points(count, dimensions=4):
    draw = random.Random(count).gauss
    vectors = ([draw(0, 1) for _ in range(dimensions)] for _ in range(count))
    return {str(n): {"v": it, "n": n, "odd": n % 2 == 1} for n, it in enumerate(vectors)}


def index_of(client, documents, field, shards):
    mappings = {"properties": {"v": field}}
    return load(client, documents, shards=shards, replicas=0, mappings=mappings)


def ranked(documents, vector, similarity="l2_norm"):
    scores = {key: SCORES[similarity](it["v"], vector) for key, it in documents.items()}
    return dict(sorted(scores.items(), key=lambda it: -it[1]))


@pytest.mark.parametrize("similarity", SCORES)
def test_knn_has_the_nearest_of_all_shards_with_their_scores(any_node, similarity):
    documents, vector = points(60), [1, 0.5, 0, -1]
    field = {"type": "dense_vector", "dims": 4, "similarity": similarity}
    name = index_of(any_node, documents, field, shards=3)
    odd = {key: it for key, it in documents.items() if it["odd"]}
    gone, *best = ranked(odd, vector, similarity).items()
    any_node.delete(index=name, id=gone[0])
    knn = {"field": "v", "query_vector": vector, "k": 5, "filter": ODD}
    reply = any_node.search(
        index=name, body={"knn": knn, "aggs": {"n": {"value_count": {"field": "n"}}}}
    )
    assert ids(reply) == [key for key, _ in best[:5]]
    assert [it["_score"] for it in reply["hits"]["hits"]] == pytest.approx(
        [it for _, it in best[:5]], rel=1e-5
    )
    assert reply["aggregations"]["n"]["value"] == reply["hits"]["total"]["value"] == 5


@pytest.fixture(scope="module")
def line(any_node):
    """Document n lies at distance n from the origin. Only the last has the word "owl"."""
    documents = {
        str(n): {"v": [n, 0], "odd": n % 2 == 1, "t": "owl" if n == 9 else "-"} for n in range(10)
    }
    return index_of(any_node, documents, {"type": "knn_vector", "dimension": 2}, shards=2)


def nearest(count, **more):
    return {"field": "v", "query_vector": [0, 0], "k": count, **more}


def test_opensearchs_query_and_an_alias_filter_before_the_search(any_node, line):
    any_node.indices.put_alias(index=line, name=f"{line}-odd", body={"filter": ODD})
    body = {"query": {"knn": {"v": {"vector": [0, 0], "k": 2}}}, "size": 2}
    assert ids(any_node.search(index=line, body=body)) == ["0", "1"]
    assert ids(any_node.search(index=f"{line}-odd", body=body)) == ["1", "3"]
    assert ids(any_node.search(index=line, body={"knn": nearest(9, similarity=2.5)})) == [
        "0",
        "1",
        "2",
    ]


def test_a_query_beside_knn_adds_its_scores(any_node, line):
    query = {"constant_score": {"filter": {"ids": {"values": ["1", "9"]}}, "boost": 3}}
    hits = any_node.search(index=line, body={"query": query, "knn": nearest(2, boost=2)})["hits"][
        "hits"
    ]
    assert [(it["_id"], it["_score"]) for it in hits] == [("1", 4), ("9", 3), ("0", 2)]


def test_rank_fusion_adds_reciprocal_ranks(any_node, line):
    retrievers = [{"standard": {"query": {"match": {"t": "owl"}}}}, {"knn": nearest(10)}]
    body = {"retriever": {"rrf": {"retrievers": retrievers, "rank_constant": 1}}, "size": 3}
    hits = any_node.search(index=line, body=body | {"highlight": {"fields": {"t": {}}}})["hits"][
        "hits"
    ]
    assert [it["_id"] for it in hits] == ["9", "0", "1"]
    assert [it["_score"] for it in hits] == pytest.approx([1 / 2 + 1 / 11, 1 / 2, 1 / 3])
    assert hits[0]["highlight"] == {"t": ["<em>owl</em>"]}


def test_a_knn_query_without_k_fills_the_page(any_node):
    name = index_of(any_node, points(30), {"type": "dense_vector", "dims": 4}, shards=1)
    body = {"query": {"knn": {"field": "v", "query_vector": [1, 0, 0, 0]}}, "size": 25}
    assert len(ids(any_node.search(index=name, body=body))) == 25


@pytest.mark.parametrize("is_dynamic", [False, True])
def test_the_first_valid_vector_gives_a_field_its_dimensions(search_cluster, is_dynamic):
    first, other = search_cluster.nodes[:2]
    field = {"type": "dense_vector", "similarity": "l2_norm"}
    mappings = {"dynamic": "strict", "properties": {"a.v": field}}
    template = {"dynamic_templates": [{"vectors": {"match": "v", "mapping": field}}]}
    ok(first, "PUT", path := f"/{new_name()}", {"mappings": template if is_dynamic else mappings})
    search = "POST", f"{path}/_search", {"knn": nearest(9, field="a.v")}
    assert ids(ok(other, *search)) == []

    vectors = [None, 7, [1, "x", 3], [[1], [2]], [1] * 5_000, [3, 0], [1, 2, 3], [1, 0]]
    lines = (
        f'{{"index": {{"_id": {at}}}}}\n{json.dumps({"a": {"v": it}})}\n'
        for at, it in enumerate(vectors)
    )
    items = ok(first, "POST", f"{path}/_bulk", "".join(lines))["items"]
    assert [it["index"]["status"] for it in items] == [201, 400, 400, 400, 400, 201, 400, 201]
    assert "2 finite numbers" in refusal(other, "POST", f"{path}/_doc", {"a.v": [1]})[1]

    ok(other, "PUT", f"{path}/_mapping", mappings)
    resized = {"properties": {"a.v": field | {"dims": 3}}}
    assert "[dims]" in refusal(other, "PUT", f"{path}/_mapping", resized)[1]
    assert ids(ok(other, *search)) == ["7", "5"]


def test_a_refused_document_gives_a_field_no_dimensions(search_node):
    mappings = {"properties": {"v": {"type": "dense_vector"}}}
    ok(search_node, "PUT", path := f"/{new_name()}", {"mappings": mappings})
    for document in ({"v": [0, 0, 0]}, {"v": [1e300]}, {"v": [1], "n": [1, "x"]}):
        assert refusal(search_node, "POST", f"{path}/_doc", document)[0] == 400
    ok(search_node, "POST", f"{path}/_update/1", {"doc": {"v": [1, 2]}, "doc_as_upsert": True})
    knn = {"field": "v", "query_vector": [1, 1], "k": 1}
    assert ids(ok(search_node, "POST", f"{path}/_search", {"knn": knn})) == ["1"]


def test_a_hybrid_query_has_the_scores_of_its_pipeline(search_cluster, line):
    first, other = search_cluster.nodes[:2]
    weighted = {"normalization-processor": {"combination": {"parameters": {"weights": [0.3, 0.7]}}}}
    ok(first, "PUT", f"/_search/pipeline/{line}", {"phase_results_processors": [weighted]})
    queries = [{"knn": {"v": {"vector": [0, 0], "k": 3}}}, {"match": {"t": "owl"}}]
    body = {"query": {"hybrid": {"queries": queries}}, "size": 3}
    assert "needs a [search_pipeline]" in refusal(other, "POST", f"/{line}/_search", body)[1]
    hits = ok(other, "POST", f"/{line}/_search?search_pipeline={line}", body)["hits"]["hits"]
    scores = {it["_id"]: it["_score"] for it in hits}
    assert scores == pytest.approx({"9": 0.7, "0": 0.3, "1": 0.3 * (0.5 - 0.2) / (1 - 0.2)})
    ok(first, "PUT", f"/{line}/_settings", {"search.default_pipeline": line})
    assert ids(ok(other, "POST", f"/{line}/_search", body)) == ["9", "0", "1"]
    ok(first, "DELETE", f"/_search/pipeline/{line}")
    assert "is not defined" in refusal(other, "POST", f"/{line}/_search", body)[1]


@pytest.mark.parametrize(
    ("path", "body", "words"),
    [
        ("_search", {"query": {"bool": {"must": {"hybrid": {"queries": [ODD]}}}}}, "outermost"),
        ("_doc/x", {"v": [1, 2, 3]}, "2 finite numbers"),
        ("_doc/x", {"v": [1e39, 0]}, "2 finite numbers"),
        ("_search", {"knn": nearest(1, query_vector=[1])}, "1 dimensions"),
        ("_search", {"knn": nearest(1, field="t")}, "needs a vector field"),
        ("_search", {"knn": nearest(5, num_candidates=4)}, "num_candidates"),
        ("_search", {"sort": "v"}, "cannot be sorted"),
        ("_search?scroll=1m", {"knn": nearest(1)}, "a scroll takes no"),
    ],
)
def test_bad_vectors_are_refused(search_cluster, line, path, body, words):
    status, reason = refusal(search_cluster.nodes[0], "POST", f"/{line}/{path}", body)
    assert (status, words in reason) == (400, True), reason


@pytest.mark.slow
def test_a_graph_finds_most_of_the_nearest_with_any_filter(client, search_node):
    documents, queries = points(6_000, 32), [it["v"] for it in points(20, 32).values()]
    field = {"type": "dense_vector", "dims": 32, "similarity": "l2_norm"}
    name = index_of(client, documents, field, shards=1)
    orders = [list(ranked(documents, it)) for it in queries]

    def recall(below, candidates):
        found = 0
        for vector, order in zip(queries, orders, strict=True):
            knn = {"field": "v", "query_vector": vector, "k": 10, "num_candidates": candidates}
            hits = ids(
                client.search(
                    index=name, body={"knn": knn | {"filter": {"range": {"n": {"lt": below}}}}}
                )
            )
            assert len(hits) == 10
            found += len({*hits} & {*[it for it in order if int(it) < below][:10]})
        return found / (10 * len(queries))

    # Only a graph misses documents, so this shows that one has been built.
    wait_until(search_node, "the vectors have a graph", lambda: recall(6_000, 10) < 1, seconds=90)
    assert min(recall(6_000, 100), recall(4_000, 100)) > 0.95
    assert recall(60, 100) == 1
