"""Indexes, documents, queries and pages on one node, through unmodified clients."""

import gzip
import json
from concurrent.futures import ThreadPoolExecutor

import elasticsearch
import elasticsearch.helpers
import psycopg
import pytest
from kit.cluster.certified import certified_cluster, made_certificates
from kit.cluster.nodes import session
from kit.search.indexes import (
    client_of,
    corpus,
    ids,
    load,
    new_name,
    search_metric,
    send,
    wait_green,
)
from opensearchpy import ConflictError, NotFoundError, RequestError, helpers

from phantomdb.server.node.world import RealWorld
from phantomdb.tools.processes import free_ports

DOCUMENTS = corpus(300)


@pytest.fixture(scope="module")
def items(client):
    return load(client, DOCUMENTS, shards=3)


@pytest.fixture
def name(client):
    name = new_name()
    yield name
    client.indices.delete(index=name, ignore_unavailable=True)


def matching(client, index, query):
    return set(ids(client.search(index=index, body={"query": query, "size": 1_000})))


def ndjson(*lines):
    return "".join(f"{it if isinstance(it, str) else json.dumps(it)}\n" for it in lines)


def test_a_document_is_found_as_soon_as_its_write_is_acknowledged(client, name):
    for n in range(20):
        client.index(index=name, id="a", body={"n": n})
        assert matching(client, name, {"term": {"n": n}}) == {"a"}
        assert client.count(index=name)["count"] == 1
    client.delete(index=name, id="a")
    assert client.count(index=name)["count"] == 0


def test_documents_have_versions_and_conditions(client, name):
    first = client.create(index=name, id="a/b é", body={"x": {"y": 1, "z": 2}})
    assert (first["result"], first["_version"]) == ("created", 1)
    with pytest.raises(ConflictError):
        client.create(index=name, id="a/b é", body={})
    seen = {"if_seq_no": first["_seq_no"], "if_primary_term": 1}
    assert (
        client.update(index=name, id="a/b é", body={"doc": {"x": {"y": 3}}}, **seen)["_version"]
        == 2
    )
    assert client.update(index=name, id="a/b é", body={"doc": {"x": {"y": 3}}})["result"] == "noop"
    with pytest.raises(ConflictError):
        client.index(index=name, id="a/b é", body={}, **seen)
    assert client.get(index=name, id="a/b é")["_source"] == {"x": {"y": 3, "z": 2}}
    assert client.get_source(index=name, id="a/b é", _source_excludes="x.y") == {"x": {"z": 2}}
    with pytest.raises(NotFoundError):
        client.update(index=name, id="b", body={"doc": {"x": {"y": 1}}})
    assert (
        client.update(index=name, id="b", body={"doc": {}, "upsert": {"k": 1}})["result"]
        == "created"
    )
    found = client.mget(index=name, body={"ids": ["b", "c"]})["docs"]
    assert [it.get("_source") for it in found] == [{"k": 1}, None]
    client.delete(index=name, id="a/b é")
    client.index(index=name, id="a/b é", body={})
    with pytest.raises(ConflictError):
        client.delete(index=name, id="a/b é", **seen)


def test_concurrent_updates_and_new_fields_are_all_kept(search_node, client, name):
    client.index(index=name, id="a", body={})

    def update(n):
        return send(search_node.search, "POST", f"/{name}/_update/a", {"doc": {f"f{n}": n}})[0]

    with ThreadPoolExecutor(6) as pool:
        assert set(pool.map(update, range(12))) == {200}
    assert client.get(index=name, id="a")["_source"] == {f"f{n}": n for n in range(12)}
    assert all(matching(client, name, {"term": {f"f{n}": n}}) == {"a"} for n in range(12))


def test_dynamic_mapping_guesses_types_and_never_changes_them(client, name):
    body = {
        "i": 1,
        "f": 1.5,
        "b": True,
        "d": "2024-05-01",
        "s": "it's \\ text",
        "o": {"p.q": [None, 2]},
    }
    client.index(index=name, body=body)
    text = {"type": "text", "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}}
    assert client.indices.get_mapping(index=name)[name]["mappings"]["properties"] == {
        "i": {"type": "long"},
        "f": {"type": "float"},
        "b": {"type": "boolean"},
        "d": {"type": "date"},
        "s": text,
        "o": {"properties": {"p": {"properties": {"q": {"type": "long"}}}}},
    }
    assert len(matching(client, name, {"term": {"s.keyword": "it's \\ text"}})) == 1
    with pytest.raises(RequestError, match="cannot be changed from type"):
        client.indices.put_mapping(index=name, body={"properties": {"i": {"type": "text"}}})
    client.indices.put_mapping(index=name, body={"dynamic": "strict"})
    with pytest.raises(RequestError, match="strict_dynamic_mapping_exception"):
        client.index(index=name, body={"other": 1})
    with pytest.raises(RequestError, match="resource_already_exists_exception"):
        client.indices.create(index=name)


def test_a_bad_bulk_item_fails_alone_and_writes_of_one_id_keep_their_order(client, name):
    def action(verb, key, **more):
        return {verb: {"_index": name, "_id": key, **more}}

    body = ndjson(
        *(action("index", "1"), {"n": 1}, action("index", "2"), {"n": "two"}),
        *(action("create", "1"), {"n": 3}, action("index", "3"), "{not json"),
        *(action("update", "1"), {"doc": {"n": 4}}, action("delete", "9")),
        *(action("index", "4", pipeline="x"), {"n": 5}, action("index", "5"), {"n.sub": 1}),
        *(action("index", "6"), {"n": 6}, action("delete", "6"), action("index", "x" * 513), {}),
        *({"index": {"_index": "Bad Name"}}, {}),
    )
    reply = client.bulk(body=body)
    statuses = [it["status"] for item in reply["items"] for it in item.values()]
    assert statuses == [201, 400, 409, 400, 200, 404, 400, 400, 201, 200, 400, 400]
    assert reply["errors"]
    assert [it["_source"] for it in client.search(index=name)["hits"]["hits"]] == [{"n": 4}]


QUERIES = [
    ({"match_all": {}}, lambda _: True),
    ({"term": {"category": "c01"}}, lambda it: it["category"] == "c01"),
    ({"term": {"sold": True}}, lambda it: it["sold"]),
    ({"terms": {"tags": ["a", "f"]}}, lambda it: {"a", "f"} & set(it["tags"])),
    ({"terms": {"n": [1, "2", 2.5, 1e30]}}, lambda it: it["n"] in (1, 2)),
    ({"range": {"n": {"gt": 9.5, "lte": 20.5, "boost": 2}}}, lambda it: 10 <= it["n"] <= 20),
    ({"range": {"price": {"gte": 20, "lt": 1e300}}}, lambda it: it["price"] >= 20),
    ({"range": {"at": {"lte": "2024-01-15||/M"}}}, lambda it: it["at"] < 1_706_745_600_000),
    ({"range": {"category": {"gt": "c40"}}}, lambda it: it["category"] > "c40"),
    ({"exists": {"field": "stock"}}, lambda it: "stock" in it),
    ({"ids": {"values": ["3", 4, "none"]}}, lambda it: it["n"] in (3, 4)),
    ({"prefix": {"category": "c1"}}, lambda it: it["category"].startswith("c1")),
    (
        {"match": {"title": "OLDFOX, wetelk"}},
        lambda it: {"oldfox", "wetelk"} & set(it["title"].split()),
    ),
    (
        {"match": {"title": {"query": "redcat redant", "operator": "and"}}},
        lambda it: {"redcat", "redant"} <= set(it["title"].split()),
    ),
    ({"match_phrase": {"title": "redfox redcat"}}, lambda it: "redfox redcat" in it["title"]),
    (
        {"multi_match": {"query": "c02", "fields": ["title^2", "cat*"]}},
        lambda it: it["category"] == "c02",
    ),
    (
        {"bool": {"filter": {"term": {"tags": "a"}}, "must_not": [{"term": {"sold": True}}]}},
        lambda it: "a" in it["tags"] and not it["sold"],
    ),
    (
        {
            "bool": {
                "should": [{"term": {"tags": it}} for it in "abc"],
                "minimum_should_match": "-1",
            }
        },
        lambda it: len(set("abc") & set(it["tags"])) >= 2,
    ),
    ({"bool": {"must_not": {"term": {"unmapped": 1}}}}, lambda _: True),
]


@pytest.mark.parametrize(
    ("query", "holds"), QUERIES, ids=lambda it: None if callable(it) else next(iter(it))
)
def test_a_query_finds_exactly_its_matches(client, items, query, holds):
    expected = {key for key, it in DOCUMENTS.items() if holds(it)}
    assert expected
    assert matching(client, items, query) == expected


def test_pages_by_offset_and_by_search_after_follow_one_order(client, items):
    sort = [{"stock": "desc"}, {"category": "asc"}, "_id"]
    keys = {key: (-it.get("stock", -999), it["category"], key) for key, it in DOCUMENTS.items()}
    expected = sorted(keys, key=keys.get)
    page = client.search(
        index=items, body={"sort": sort, "from": 280, "size": 15, "_source": ["n"]}
    )
    assert ids(page) == expected[280:295]
    assert page["hits"]["hits"][0]["_source"] == {"n": int(expected[280])}
    found, body = [], {"sort": sort, "size": 23}
    while hits := client.search(index=items, body=body)["hits"]["hits"]:
        found += [hit["_id"] for hit in hits]
        body["search_after"] = hits[-1]["sort"]
    assert found == expected


def test_an_id_with_a_nul_matches_nothing_and_is_no_place_to_resume(search_node, items):
    def search(**body):
        return send(search_node.search, "POST", f"/{items}/_search", body)

    assert search(query={"ids": {"values": ["1", "1\0"]}})[1]["hits"]["total"]["value"] == 1
    for key in ("_id", "_doc"):
        assert search(sort=key, search_after=[f"{items}/\0"])[0] == 400


def test_a_scroll_over_indexes_with_equal_ids_sees_one_state(client, name):
    other = load(client, dict(list(DOCUMENTS.items())[:40]), shards=2)
    load(client, dict(list(DOCUMENTS.items())[:40]), name=name)
    page = client.search(index=f"{name},{other}", scroll="1m", body={"size": 7, "sort": ["sold"]})
    scroll_id, found = page["_scroll_id"], []
    while page["hits"]["hits"]:
        found += [(hit["_index"], hit["_id"]) for hit in page["hits"]["hits"]]
        client.index(index=name, id="39", body={f"field{len(found)}": 1})
        page = client.scroll(scroll_id=scroll_id, scroll="1m")
    assert sorted(found) == sorted((index, str(n)) for index in (name, other) for n in range(40))
    assert client.clear_scroll(scroll_id=scroll_id)["num_freed"] == 3
    with pytest.raises(NotFoundError, match="search_context_missing_exception"):
        client.scroll(scroll_id=scroll_id)


def test_the_helpers_of_opensearch_py_work_with_compression(search_node, name):
    with client_of(search_node, http_compress=True, sniff_on_start=True) as client:
        load(client, DOCUMENTS, name=name)
        assert {
            it["_id"]: it["_source"] for it in helpers.scan(client, index=name, size=64)
        } == DOCUMENTS
        replies = client.msearch(body=[{"index": name}, {"size": 0}, {"index": "none"}, {}])
        assert [it["status"] for it in replies["responses"]] == [200, 404]
        pit = client.create_pit(index=name, keep_alive="1m")["pit_id"]
        client.delete(index=name, id="0")
        assert client.search(body={"pit": {"id": pit}})["hits"]["total"]["value"] == 300
        assert client.delete_pit(body={"pit_id": [pit]})["pits"][0]["successful"]


def test_elasticsearch_py_works_with_its_helpers(search_node, name):
    with elasticsearch.Elasticsearch(f"http://{search_node.search}", request_timeout=60) as client:
        assert client.ping()
        assert not client.indices.exists(index=name)
        actions = ({"_index": name, "_id": key, **it} for key, it in DOCUMENTS.items())
        assert elasticsearch.helpers.bulk(client, actions, refresh=True) == (300, [])
        scanned = elasticsearch.helpers.scan(client, index=name, size=100)
        assert {it["_id"]: it["_source"] for it in scanned} == DOCUMENTS
        pit = {"id": client.open_point_in_time(index=name, keep_alive="1m")["id"]}
        found, after = [], None
        while hits := client.search(pit=pit, sort=["sold"], size=70, search_after=after)["hits"][
            "hits"
        ]:
            found, after = found + [it["_id"] for it in hits], hits[-1]["sort"]
        assert sorted(found) == sorted(DOCUMENTS)
        assert client.close_point_in_time(**pit)["succeeded"]
        with pytest.raises(elasticsearch.NotFoundError):
            client.search(pit=pit)


def test_sql_reads_and_writes_the_documents(search_node, client, name):
    client.index(index=name, id="1", body={"who": "ada"})
    with session(search_node) as db:
        assert db.execute(f"""SELECT _id, _source->>'who' FROM es."{name}" """).fetchall() == [
            ("1", "ada")
        ]
        db.execute(f"""INSERT INTO es."{name}" VALUES ('2', '{{"who": "bob"}}')""")
    assert matching(client, name, {"match": {"who": "Bob"}}) == {"2"}


def test_a_role_needs_its_password_and_its_privileges(search_node, client, name):
    client.index(index=name, id="1", body={"n": 1})
    with (
        session(search_node) as db,
        client_of(search_node, http_auth=("reader", "secret")) as reader,
    ):
        db.execute("CREATE ROLE reader LOGIN PASSWORD 'secret'")

        def status(method, path, body=None, login="cmVhZGVyOnNlY3JldA=="):
            return send(
                search_node.search, method, path, body, {"authorization": f"Basic {login}"}
            )[0]

        assert status("GET", "/", login="cmVhZGVyOndyb25n") == 401
        assert [status("GET", f"/{name}/{it}") for it in ("_search", "_doc/1", "_count")] == [
            403
        ] * 3
        assert ids(reader.search()) == []
        db.execute(f'GRANT SELECT ON es."{name}" TO reader')
        assert ids(reader.search()) == ["1"]
        assert status("PUT", f"/{name}/_doc/2", {"n": 2}) == 403
        assert status("PUT", f"/{name}/_doc/2", {"new": 2}) == 403
        assert [status("DELETE", f"/{name}"), status("PUT", "/own")] == [403, 403]
        scroll_id = client.search(index=name, scroll="1m")["_scroll_id"]
        assert status("GET", f"/_search/scroll/{scroll_id}") == 404
    assert list(client.indices.get_mapping(index=name)[name]["mappings"]["properties"]) == ["n"]
    assert send(search_node.search, "GET", "/", headers={"origin": "http://page"})[0] == 403
    rebound = {"host": "page.example:9200"}
    assert send(search_node.search, "GET", "/", headers=rebound)[0] == 200
    rebound["accept-language"] = "en"  # Only browsers are refused.
    assert send(search_node.search, "GET", "/", headers=rebound)[0] == 403


def test_sql_cannot_take_the_columns_of_documents_from_an_index(search_node, client, name):
    client.index(index=name, id="1", body={"n": 1})
    alter, option = f'ALTER TABLE es."{name}"', "phantom.search_mapping = '{}'"
    with session(search_node) as db:
        db.execute("CREATE TEMP TABLE plain (k int PRIMARY KEY)")
        for statement in (
            f"{alter} DROP _source",
            f"{alter} RENAME _id TO id",
            f"{alter} ALTER _source TYPE jsonb",
            f"{alter} ALTER _source DROP NOT NULL",
            f"ALTER TABLE plain SET ({option})",
            f"CREATE TABLE es.wrong (k int PRIMARY KEY) WITH ({option})",
        ):
            with pytest.raises(psycopg.errors.InvalidTableDefinition, match="of a search index"):
                db.execute(statement)
        db.execute(f"{alter} ADD token uuid DEFAULT gen_random_uuid()")
        client.index(index=name, id="2", body={"n": 2})
        assert ids(client.search(index=name, body={"sort": ["n"]})) == ["1", "2"]
        db.execute(f"{alter} RESET (phantom.search_mapping), DROP _version")
        db.execute(f'DROP TABLE es."{name}"')


def nested(depth):
    return {"bool": {"must": nested(depth - 1)}} if depth else {"match_all": {}}


@pytest.mark.parametrize(
    ("body", "words"),
    [
        ("{", "invalid JSON"),
        ("[" * 5_000, "invalid JSON"),
        ({"suggest": {}}, "[suggest]"),
        ({"query": {"span_term": {"title": "x"}}}, "unsupported query [span_term]"),
        ({"query": {"term": {"nothing": {"value": 1, "colour": 2}}}}, "[colour]"),
        ({"query": {"term": {"n": "one"}}}, "must be a number"),
        ({"query": {"range": {"at": {"gt": "now-1x"}}}}, "date math"),
        ({"query": nested(25)}, "nested more than"),
        ({"query": {"bool": {"should": [{"bool": {"should": [nested(0)] * 600}}] * 2}}}, "1024"),
        ({"from": 9_999, "size": 2}, "Result window is too large"),
        ({"size": -1}, "[size]"),
        ({"sort": "title"}, "Text fields"),
        ({"sort": "nothing"}, "No mapping found"),
        ({"sort": "n", "search_after": [1, 2]}, "search_after has 2"),
        ({"pit": {"id": "x"}}, "point in time"),
        ({"aggs": {"a": {"avg": {"field": "category"}}}}, "not supported for [avg]"),
        ({"aggs": {"a": {"geo_bounds": {}}}}, "unsupported aggregation [geo_bounds]"),
        ({"aggs": {"a": {"histogram": {"field": "price", "interval": 1e-7}}}}, "too many buckets"),
        (
            {"aggs": {"a": {"date_histogram": {"field": "at", "fixed_interval": "1ms"}}}},
            "too many buckets",
        ),
        ({"aggs": {"a": {"date_histogram": {"field": "at", "interval": "day"}}}}, "[interval]"),
    ],
    ids=lambda it: it if isinstance(it, str) and len(it) < 50 else "",
)
def test_a_bad_search_is_a_400_that_says_why(search_node, items, body, words):
    status, reply = send(search_node.search, "POST", f"/{items}/_search", body)
    assert status == reply["status"] == 400
    assert words in reply["error"]["reason"]


def test_bodies_may_be_chunked_or_compressed_and_have_limits(search_node, name):
    def status(path, body, **headers):
        named = {key.replace("_", "-"): it for key, it in headers.items()}
        return send(search_node.search, "POST", path, body, named)[0]

    text = ndjson({"index": {}}, {"text": "word " * 100_000}).encode()
    assert status(f"/{name}/_bulk", iter([text[:9], text[9:300_000], text[300_000:]])) == 200
    assert status(f"/{name}/_bulk", gzip.compress(text), content_encoding="gzip") == 200
    assert status(f"/{name}/_bulk", gzip.compress(text)[:-20], content_encoding="gzip") == 400
    assert status(f"/{name}/_bulk", text[:-1]) == 400
    assert status(f"/{name}/_bulk", b"", content_length=str(101 << 20)) == 413
    assert status(f"/{name}/_bulk", b"zz\r\n", transfer_encoding="chunked") == 400
    assert status(f"/{name}/_doc", json.dumps({"text": "x" * 4_000_000})) == 400
    assert status(f"/{name}/_search?colour=red", None) == 400
    found = send(search_node.search, "GET", f"/{name}/_search")[1]["hits"]["hits"]
    assert [len(it["_source"]["text"]) for it in found] == [500_000] * 2


def test_health_cat_and_metrics_tell_the_state(search_node, client, items):
    assert client.cluster.health(index=items, wait_for_status="green")["active_shards"] == 3
    assert (
        send(search_node.search, "GET", "/_cluster/health?wait_for_nodes=2&timeout=1ms")[0] == 408
    )
    client.indices.refresh(index=items)
    [row] = client.cat.indices(index=items, format="json")
    assert (row["health"], row["pri"], row["docs.count"]) == ("green", "3", "300")
    assert client.cat.shards(index=items, h="shard,node", v=True).split() == [
        "shard",
        "node",
        "0",
        "n1",
        "1",
        "n1",
        "2",
        "n1",
    ]
    assert client.cat.nodes(h="name,master") == "n1 *\n"
    wait_green(search_node)  # The indexes of other tests count too.
    assert " green " in client.cat.health()
    timings = ("query_seconds", "shard_query_seconds", "aggregation_merge_seconds")
    before = [search_metric(search_node, f"{it}_count") for it in timings]
    client.search(index=items, body={"aggs": {"a": {"max": {"field": "n"}}}})
    after = [search_metric(search_node, f"{it}_count") for it in timings]
    assert [new - old for old, new in zip(before, after, strict=True)] == [1, 3, 1]


@pytest.mark.slow
def test_a_client_certificate_logs_in_over_tls(tmp_path):
    made = made_certificates(tmp_path)
    [port] = free_ports(1, RealWorld.make().random)
    files = made.client("postgres")
    options = "--listen-search", f"127.0.0.1:{port}"
    with (
        certified_cluster(tmp_path, made, *options),
        elasticsearch.Elasticsearch(
            f"https://localhost:{port}",
            ca_certs=files["sslrootcert"],
            client_cert=files["sslcert"],
            client_key=files["sslkey"],
            request_timeout=60,
        ) as client,
    ):
        document = {"text": "word " * 200_000}
        client.index(index="secured", id="1", document=document)
        assert client.search(index="secured")["hits"]["hits"][0]["_source"] == document
