"""`cross_fields` finds words in different fields, and scores each as equally rare in all."""

import json
from random import Random

import pytest
from kit.search.indexes import ids, new_name, ok, refusal, send

NAMES = ["will", "smith", "ann", "jones", "lee", "the", "bill", "7"]
TEXT, ENGLISH, KEYWORD = (
    {"type": "text"},
    {"type": "text", "analyzer": "english"},
    {"type": "keyword"},
)
FIELDS = {
    **dict.fromkeys(("first", "last", "middle"), TEXT),
    **dict.fromkeys(("bio", "note"), ENGLISH),
    **dict.fromkeys(("tag", "code"), KEYWORD),
    "n": {"type": "long"},
    "kin": {"type": "nested", "properties": {"first": TEXT, "last": TEXT}},
}
ANALYSIS = {
    "filter": {"same": {"type": "synonym_graph", "synonyms": ["will, bill", "al, ann lee"]}},
    "analyzer": {"same": {"tokenizer": "standard", "filter": ["same"]}},
}
PEOPLE = [
    ("smith", "will"),
    ("will", "smith"),
    ("will", "lee"),
    *[("ann", "smith")] * 2,
    ("a", "b"),
]


def create(server, name, documents, shards=1):
    settings = {"analysis": ANALYSIS, "number_of_shards": shards, "number_of_replicas": 0}
    ok(server, "PUT", f"/{name}", {"settings": settings, "mappings": {"properties": FIELDS}})
    lines = [it for at, own in enumerate(documents) for it in ({"index": {"_id": str(at)}}, own)]
    ok(
        server,
        "POST",
        f"/{name}/_bulk?refresh=true",
        "".join(f"{json.dumps(it)}\n" for it in lines),
    )


def across(text, fields=("first", "last"), **options):
    return {"multi_match": {"query": text, "type": "cross_fields", "fields": fields, **options}}


def test_words_rank_best_in_the_fields_where_they_are_common(search_node):
    create(search_node, name := new_name(), [{"first": a, "last": b} for a, b in PEOPLE])
    path = f"/{name}/_search"
    body = {"query": across("Will Smith", operator="and"), "highlight": {"fields": {"last": {}}}}
    reply = ok(search_node, "POST", path, body)
    assert ids(reply) == ["1", "0"]
    assert reply["hits"]["hits"][0]["highlight"] == {"last": ["<em>smith</em>"]}
    for text in ("al", "will ann lee"):
        body = {"query": across(text, analyzer="same")}
        assert "several words" in refusal(search_node, "POST", path, body)[1]


def drawn_people(random):
    def words(skew):
        weights = [skew**at for at in range(len(NAMES))]
        return " ".join(random.choices(NAMES, weights, k=random.randint(1, 3)))

    def person():
        return {"first": words(0.6), "last": words(1.2)}

    for _ in range(80):
        # A text of only stop words would count in the statistics here, but not in OpenSearch.
        texts = {"bio": f"born {words(0.8)}", "note": f"see {words(1)}"}
        texts |= {"tag": words(0.7), "code": words(2)}
        middle = {"middle": words(1)} if random.random() < 0.6 else {}
        yield person() | texts | middle | {"n": random.randint(6, 7), "kin": [person(), person()]}


@pytest.mark.slow
def test_a_scroll_over_several_nodes_keeps_its_scores_despite_writes(search_cluster):
    node = search_cluster.nodes[0]
    create(node, name := new_name(), drawn_people(Random(1)), shards=5)
    body = {"query": across("will jones")}
    whole = ok(node, "POST", f"/{name}/_search?size=100", body)["hits"]["hits"]
    page, hits = ok(node, "POST", f"/{name}/_search?scroll=1m", body), []
    while page["hits"]["hits"]:
        hits += page["hits"]["hits"]
        ok(node, "POST", f"/{name}/_doc", {"last": "will"})
        page = ok(node, "GET", f"/_search/scroll/{page['_scroll_id']}")
    assert hits == whole


def drawn_query(random):
    choices = {
        "operator": ["and"],
        "minimum_should_match": [2, "50%"],
        "tie_breaker": [0.3, 1],
        "analyzer": ["standard", "same"],
        "zero_terms_query": ["all"],
    }
    options = {name: random.choice(it) for name, it in choices.items() if random.random() < 0.25}
    text = " ".join(random.choices([*NAMES[:4], *NAMES[5:], "nobody"], k=random.randint(1, 3)))
    if random.random() < 0.1:
        return {"nested": {"path": "kin", "query": across(text, ["kin.*"], **options)}}
    fields = ["first", "last^2", "middle", "bio", "note^3", "tag", "code", "n^2", "none"]
    return across(text, random.sample(fields, random.randint(1, 6)), lenient=True, **options)


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_drawn_queries_have_the_scores_of_opensearch(search_node, plain_opensearch):
    def scores(server, query):
        status, reply = send(server.search, "POST", f"/{name}/_search?size=100", {"query": query})
        return (
            {it["_id"]: it["_score"] for it in reply["hits"]["hits"]} if status == 200 else status
        )

    name, random = new_name(), Random(1)
    for server in (search_node, plain_opensearch):
        create(server, name, drawn_people(Random(1)))
    queries = [across("will", ["n", "tag"]), across("7", ["n", "tag", "code"]), across("7", ["*"])]
    queries += [across("will", fuzziness=1), *(drawn_query(random) for _ in range(400))]
    differing = [
        json.dumps(it)
        for it in queries
        if scores(search_node, it) != pytest.approx(scores(plain_opensearch, it), rel=1e-4)
    ]
    assert not differing, "\n".join(differing)
