"""`routing` chooses a document's shard, is stored with it, and limits the shards of a search."""

import base64

import pytest
from kit.backup.backups import back_up, restored
from kit.cluster.nodes import running_cluster, session
from kit.redis.resp import login_role
from kit.search.indexes import client_of, new_name, ok, refusal, search_metric, send
from kit.transactions.waiting import result
from opensearchpy import helpers

from phantomdb.core.search.routing import shard_of_text

SHARDS = 3
#: One routing value for each shard.
ANN, BOB, CY = TENANTS = [
    next(it for n in range(99) if shard_of_text(it := f"t{n}", SHARDS) == shard)
    for shard in range(SHARDS)
]
ROUTINGS = {f"{n:02}": TENANTS[n % SHARDS] for n in range(30)}
FIELDS = {"n": {"type": "long"}, "v": {"type": "dense_vector", "dims": 2, "similarity": "l2_norm"}}


def create(node, shards=SHARDS, **mappings):
    settings = {"number_of_shards": shards, "number_of_replicas": 0}
    body = {"settings": settings, "mappings": {"properties": FIELDS, **mappings}}
    ok(node, "PUT", f"/{(name := new_name())}", body)
    return name


def source_of(key):
    return {"n": int(key), "v": [int(key), 0]}


def fill(client, name):
    actions = ({"_id": k, "routing": it, "_source": source_of(k)} for k, it in ROUTINGS.items())
    helpers.bulk(client, actions, index=name)
    return name


def of(*tenants):
    return {key: it for key, it in ROUTINGS.items() if it in tenants}


def routings(hits):
    assert len({it["_id"] for it in hits}) == len(hits)
    return {it["_id"]: it.get("_routing") for it in hits}


def search(node, name, parameters="", **body):
    """Return the routing of each hit by its id, and the count of shards that were searched."""
    reply = ok(node, "POST", f"/{name}/_search?{parameters}", {"size": 99} | body)
    return routings(reply["hits"]["hits"]), reply["_shards"]["total"]


@pytest.fixture(scope="module")
def node(search_cluster):
    return search_cluster.nodes[1]


@pytest.fixture(scope="module")
def tenants(node, any_node):
    """Give an index of `ROUTINGS` that no test changes."""
    return fill(any_node, create(node, _routing={"required": True}))


@pytest.fixture
def own(search_node, client):
    """Give an index of `ROUTINGS` on the single node."""
    name = fill(client, create(search_node))
    yield name
    send(search_node.search, "DELETE", f"/{name}")


def test_a_search_has_the_documents_of_its_routing(node, tenants):
    assert search(node, tenants) == (ROUTINGS, 3)
    assert search(node, tenants, f"routing={ANN}") == (of(ANN), 1)
    assert search(node, tenants, f"routing={BOB},{CY},{BOB}") == (of(BOB, CY), 2)
    page = search(node, tenants, f"routing={BOB}", sort="n", size=2, **{"from": 1})
    assert list(page[0]) == ["04", "07"]
    assert ok(node, "GET", f"/{tenants}/_count?routing={CY}")["count"] == 10
    replies = ok(node, "POST", f"/{tenants}/_msearch", f'{{"routing": "{CY}"}}\n{{}}\n')
    assert routings(replies["responses"][0]["hits"]["hits"]) == of(CY)


def test_a_search_with_routing_asks_no_other_shard(search_node, own):
    def served():
        return search_metric(search_node, "shards_served_total")

    for parameters, count in (("", 3), (f"routing={ANN}", 1), (f"routing={ANN},{CY}", 2)):
        before = served()
        search(search_node, own, parameters)
        assert served() - before == count


def test_hits_show_their_documents_as_they_were_written(node, tenants):
    hits = ok(node, "POST", f"/{tenants}/_search", {"size": 99, "fields": ["*"]})["hits"]["hits"]
    assert {it["_id"]: it["_source"] for it in hits} == {it: source_of(it) for it in ROUTINGS}
    assert {name for it in hits for name in it["fields"]} == {"n", "v"}
    assert search(node, tenants, _source=False)[0] == ROUTINGS
    mappings = ok(node, "GET", f"/{tenants}/_mapping")[tenants]["mappings"]
    assert (mappings["_routing"], mappings["properties"].keys()) == ({"required": True}, {"n", "v"})


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({"term": {"_routing": ANN}}, of(ANN)),
        ({"terms": {"_routing": [ANN, CY]}}, of(ANN, CY)),
        ({"query_string": {"query": f"_routing:{BOB}"}}, of(BOB)),
        ({"exists": {"field": "_routing"}}, ROUTINGS),
        ({"ids": {"values": list(of(BOB))}}, of(BOB)),
        ({"bool": {"must_not": {"terms": {"_id": list(of(ANN, BOB))}}}}, of(CY)),
        ({"multi_match": {"query": ANN}}, {}),
    ],
)
def test_routing_and_ids_can_be_searched(node, tenants, query, expected):
    assert search(node, tenants, query=query)[0] == expected


@pytest.mark.parametrize(
    "body",
    [
        {"sort": {"_routing": {"unmapped_type": "keyword"}}},
        {"docvalue_fields": ["_routing"]},
        {"aggs": {"it": {"terms": {"field": "_routing"}}}},
    ],
)
def test_routing_has_no_doc_values(node, tenants, body):
    status, reason = refusal(node, "POST", f"/{tenants}/_search", body)
    assert (status, "[_routing]" in reason) == (400, True)


@pytest.mark.parametrize("order", ["asc", "desc"])
def test_pages_by_id_have_each_document_once(any_node, tenants, order):
    found, body = [], {"sort": {"_id": order}, "size": 4}
    while hits := any_node.search(index=tenants, body=body)["hits"]["hits"]:
        assert [it["sort"] for it in hits] == [[it["_id"]] for it in hits]
        found, body["search_after"] = found + [it["_id"] for it in hits], hits[-1]["sort"]
    assert found == sorted(ROUTINGS, reverse=order == "desc")


def test_scrolls_and_points_in_time_keep_their_routing(node, any_node, tenants):
    assert routings(list(helpers.scan(any_node, index=tenants, size=4))) == ROUTINGS
    assert routings(list(helpers.scan(any_node, index=tenants, size=4, routing=CY))) == of(CY)
    point = {"id": ok(node, "POST", f"/{tenants}/_pit?keep_alive=1m&routing={BOB}")["id"]}
    assert routings(any_node.search(body={"pit": point})["hits"]["hits"]) == of(BOB)
    assert "[routing] cannot" in refusal(node, "POST", "/_search?routing=a", {"pit": point})[1]
    assert ok(node, "DELETE", "/_pit", point)["num_freed"] == 1


def test_further_searches_find_routed_documents(node, tenants):
    knn = {"field": "v", "query_vector": [0, 0], "k": 9}
    assert list(search(node, tenants, knn=knn)[0].items()) == list(ROUTINGS.items())[:9]
    nearest = search(node, tenants, f"routing={ANN},{BOB}", knn=knn)[0]
    assert list(nearest) == list(of(ANN, BOB))[:9]
    aggs = {"all": {"global": {}, "aggs": {"top": {"top_hits": {"size": 99}}}}}
    reply = ok(node, "POST", f"/{tenants}/_search?routing={CY}", {"aggs": aggs})
    assert routings(reply["aggregations"]["all"]["top"]["hits"]["hits"]) == of(CY)


def test_an_id_is_unique_within_a_shard(search_node, client):
    name = create(search_node)
    for tenant in TENANTS:
        assert client.create(index=name, id="a", routing=tenant, body={"of": tenant})
    for tenant in TENANTS:
        found = client.get(index=name, id="a", routing=tenant)
        assert (found["_routing"], found["_source"]) == (tenant, {"of": tenant})
    assert client.get(index=name, id="a")["_routing"] == TENANTS[shard_of_text("a", SHARDS)]
    body = {"pit": {"id": ok(search_node, "POST", f"/{name}/_pit?keep_alive=1m")["id"]}}
    body, found = body | {"sort": "_id", "size": 1}, []
    while hits := client.search(body=body)["hits"]["hits"]:
        found, body["search_after"] = [*found, hits[0]["_routing"]], hits[0]["sort"]
    assert sorted(found) == sorted(TENANTS)


def test_requests_by_id_reach_only_the_shard_of_their_routing(search_node, client, own):
    for key, tenant in list(ROUTINGS.items())[:6]:
        other = next(it for it in TENANTS if it != tenant)
        assert not client.exists(index=own, id=key, routing=other)
        assert send(search_node.search, "DELETE", f"/{own}/_doc/{key}?routing={other}")[0] == 404
        change = {"index": own, "id": key, "routing": tenant, "body": {"doc": {"n": -1}}}
        assert [client.update(**change)["result"] for _ in range(2)] == ["updated", "noop"]
        docs = [{"_id": key, "routing": it} for it in (tenant, other)]
        found, missing = client.mget(index=own, body={"docs": docs})["docs"]
        assert (found["_id"], found["_routing"], missing["found"]) == (key, tenant, False)
        assert found["_source"] == source_of(key) | {"n": -1}
        condition = {"if_seq_no": found["_seq_no"], "if_primary_term": 1, "routing": tenant}
        assert client.delete(index=own, id=key, **condition)["result"] == "deleted"
    client.update(index=own, id="00", routing=CY, body={"doc": {}, "doc_as_upsert": True})
    assert search(search_node, own)[0] == dict(list(ROUTINGS.items())[6:]) | {"00": CY}


def test_a_mapping_can_require_routing(node, tenants):
    for method, path, body in [
        ("PUT", "_doc/00", {}),
        ("GET", "_doc/00?routing=", None),
        ("DELETE", "_doc/00", None),
        ("POST", "_update/00", {"doc": {}}),
    ]:
        reason = f"routing is required for [{tenants}]/[00]"
        assert refusal(node, method, f"/{tenants}/{path}", body) == (400, reason)
    [doc] = ok(node, "POST", f"/{tenants}/_mget", {"ids": ["00"]})["docs"]
    [item] = ok(node, "POST", f"/{tenants}/_bulk", '{"delete": {"_id": "00"}}\n')["items"]
    assert doc["error"]["type"] == item["delete"]["error"]["type"] == "routing_missing_exception"
    assert refusal(node, "PUT", f"/{tenants}/_mapping", {"_routing": {"required": False}})[0] == 400


def test_an_alias_routes_its_requests(search_node, client, own):
    one, two = new_name(), new_name()
    client.indices.put_alias(index=own, name=one, body={"routing": ANN})
    client.indices.put_alias(index=own, name=two, body={"search_routing": f"{BOB},{CY}"})
    assert search(search_node, one) == (of(ANN), 1)
    assert search(search_node, two) == (of(BOB, CY), 2)
    assert search(search_node, two, f"routing={ANN},{BOB}") == (of(BOB), 1)
    for both in (f"{one},{two}", f"{one},{own}"):
        assert search(search_node, both) == (ROUTINGS, 3)
    client.index(index=one, id="new", body={})
    assert client.get(index=one, id="new")["_routing"] == ANN
    for method, body in (("GET", None), ("PUT", {})):
        reason = refusal(search_node, method, f"/{one}/_doc/new?routing={BOB}", body)[1]
        assert "has index routing associated with it" in reason
    assert refusal(search_node, "PUT", f"/{own}/_alias/bad", {"routing": "a,b"})[0] == 400


def test_writes_by_query_keep_routing(search_node, client, own):
    assert client.update_by_query(index=own, routing=ANN)["updated"] == 10
    everything = {"query": {"match_all": {}}}
    assert client.delete_by_query(index=own, routing=BOB, body=everything)["deleted"] == 10
    assert search(search_node, own)[0] == of(ANN, CY)
    assert client.get(index=own, id="00", routing=ANN)["_version"] == 2


@pytest.mark.parametrize("mode", ["keep", "discard", "=all"])
def test_reindex_keeps_discards_or_replaces_routing(search_node, client, own, mode):
    dest = {"index": (name := create(search_node, 2)), "routing": mode}
    assert client.reindex(body={"source": {"index": own}, "dest": dest})["created"] == 30
    expected = {k: {"keep": it, "=all": "all"}.get(mode) for k, it in ROUTINGS.items()}
    docs = [{"_id": key, "routing": it} for key, it in expected.items()]
    found = client.mget(index=name, body={"docs": docs})["docs"]
    assert routings(found) == expected
    assert [it["_source"] for it in found] == [source_of(it) for it in ROUTINGS]


def test_a_node_with_an_outdated_mapping_shows_the_first_routed_document(search_cluster):
    first, second, third = search_cluster.nodes
    name = create(first, 1)
    assert [search(it, name)[0] for it in (second, third)] == [{}, {}]
    ok(first, "PUT", f"/{name}/_doc/1?routing=r", {})
    found = ok(second, "GET", f"/{name}/_doc/1")
    assert (found["_routing"], found["_source"]) == ("r", {})
    assert search(third, name, query={"term": {"_routing": "r"}})[0] == {"1": "r"}


@pytest.mark.parametrize("dynamic", ["true", "false"])
def test_bad_input_is_refused(search_node, dynamic):
    name = create(search_node, 1, dynamic=dynamic)
    for path, body, reason in [
        ("1?routing=r", {"_routing": "x"}, "is a metadata field"),
        ("1", {"_routing": "x"}, "is a metadata field"),
        ("1", {"_routing.id": "x"}, "is a metadata field"),
        ("1?routing=r", "[]", "must be a JSON object"),
        ("1?routing=%00", {}, "no NUL character"),
        (f"1?routing={'r' * 513}", {}, "at most 512 bytes"),
        ("1%01routed0", {}, "is reserved for [routing]"),
    ]:
        status, text = refusal(search_node, "PUT", f"/{name}/_doc/{path}", body)
        assert (status, reason in text) == (400, True), text
    assert search(search_node, name)[0] == {}


def test_an_index_is_not_split(search_node, own):
    split = f"""SELECT isolate_tenant_to_new_shard('es."{own}"', '1', 'CASCADE')"""
    with session(search_node) as db:
        assert result(db, split) == "0A000"


def test_sql_reads_and_changes_routed_rows(search_node, client, own):
    with session(search_node) as db:
        query = f"""SELECT split_part(_id, chr(1), 1), _source->>'_routing' FROM es."{own}" """
        assert dict(db.execute(query).fetchall()) == ROUTINGS
        db.execute(
            f"""UPDATE es."{own}" SET _source = (_source::jsonb || '{{"zzzzzzzzzzzz": 1}}')::json"""
        )
        assert search(search_node, own, f"routing={ANN}") == (of(ANN), 1)
        db.execute(f"""SELECT undistribute_table('es."{own}"')""")
        db.execute(f"""SELECT create_distributed_table('es."{own}"', '_id', shard_count => 2)""")
    assert search(search_node, own, f"routing={ANN}", query={"term": {"_routing": ANN}})[0] == of(
        ANN
    )
    for key, tenant in ROUTINGS.items():
        found = client.get(index=own, id=key, routing=tenant)
        assert found["_source"] == source_of(key) | {"zzzzzzzzzzzz": 1}


@pytest.mark.slow
def test_a_restored_index_keeps_its_routing(tmp_path):
    with running_cluster(tmp_path / "source", nodes=1, serves_search=True) as cluster:
        [node] = cluster.nodes
        with client_of(node) as client:
            name = fill(client, create(node))
        ok(node, "PUT", f"/{name}/_alias/bobs", {"routing": BOB})
        back_up(node, tmp_path / "backups")
    with restored(tmp_path / "backups", tmp_path / "new", serves_search=True) as cluster:
        [node] = cluster.nodes
        assert search(node, "bobs") == (of(BOB), 1)
        assert routings(ok(node, "POST", "/bobs/_mget", {"ids": list(of(BOB))})["docs"]) == of(BOB)


def test_only_a_role_that_may_write_makes_an_index_routed(search_node):
    name = create(search_node, 1)
    options = f"""SELECT reloptions::text FROM pg_class WHERE oid = 'es."{name}"'::regclass"""
    with session(search_node) as db, login_role(search_node) as login:
        secret = base64.b64encode(":".join(login.values()).encode()).decode()
        request = "PUT", f"/{name}/_doc/1?routing=r", {}, {"authorization": f"Basic {secret}"}
        db.execute(f'GRANT SELECT ON es."{name}" TO {login["username"]}')
        assert refusal(search_node, *request)[0] == 403
        assert "_routing" not in db.execute(options).fetchone()[0]
        db.execute(f'GRANT INSERT, UPDATE ON es."{name}" TO {login["username"]}')
        assert send(search_node.search, *request)[0] == 201
        assert search(search_node, name)[0] == {"1": "r"}
        ok(search_node, "DELETE", f"/{name}")
