"""What log shippers and viewers use: rollover, policies, versions, and pages of many indexes."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor
from itertools import product

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.redis.resp import login_role
from kit.search.indexes import cluster_setting, new_name, ok, refusal, send

FIELDS = {
    "at": {"type": "date"},
    "tag": {"type": "keyword", "norms": False, "index_options": "docs"},
    "line": {"type": "text", "norms": True, "term_vector": "yes", "similarity": "BM25"},
}
TUNING = {"codec": "best_compression", "requests.cache.enable": True, "gc_deletes": "0s"}
TAGS = ["", "ab", "abc", "b", "é\n"]


def create(server, name, documents=(), **parts):
    ok(server, "PUT", f"/{name}", {"mappings": {"properties": FIELDS}, **parts})
    lines = [it for at, own in enumerate(documents) for it in ({"index": {"_id": f"{at:03}"}}, own)]
    if lines:
        body = "".join(f"{json.dumps(it)}\n" for it in lines)
        assert not ok(server, "POST", f"/{name}/_bulk?refresh=true", body)["errors"]


def test_tuning_is_kept_and_statistics_count_the_documents(server):
    limits = {"mapping.nested_fields.limit": 0, "mapping.depth.limit": 2}
    create(server, name := new_name(), [{"a": {"b": 1}}, {}], settings=TUNING | limits)
    shown = ok(server, "GET", f"/{name}")[name]
    assert shown["settings"]["index"]["codec"] == "best_compression"
    assert shown["mappings"]["properties"]["line"]["term_vector"] == "yes"
    for beyond in ({"n": {"type": "nested"}}, {"x.y.z": {"type": "long"}}):
        assert refusal(server, "PUT", f"/{name}/_mapping", {"properties": beyond})[0] == 400
    statistics = ok(server, "GET", f"/{name}/_stats/docs")
    assert statistics["indices"][name]["primaries"] == statistics["_all"]["primaries"]
    assert statistics["_all"]["primaries"]["docs"]["count"] == 2


def test_a_viewer_sorts_by_one_object_and_filters_terms_by_expressions(server):
    create(server, name := new_name(), [{"at": at // 2, "tag": it} for at, it in enumerate(TAGS)])
    body = {"sort": {"at": {"order": "desc"}, "_doc": {"order": "desc"}}, "script_fields": {}}
    hits = ok(server, "POST", f"/{name}/_search", body)["hits"]["hits"]
    assert [it["_source"]["tag"] for it in hits] == TAGS[::-1]
    for options, keys in (
        ({"include": "ab|b?"}, ["", "ab", "b"]),
        ({"include": "...?", "exclude": ".*c"}, ["ab", "é\n"]),
    ):
        body = {"aggs": {"it": {"terms": {"field": "tag", **options}}}}
        terms = ok(server, "POST", f"/{name}/_search", body)["aggregations"]["it"]
        assert ([it["key"] for it in terms["buckets"]], terms["sum_other_doc_count"]) == (keys, 0)


def test_a_fraction_of_a_second_has_the_digits_of_its_pattern(server):
    field = {"type": "date", "format": "uuuu-MM-dd'T'HH:mm:ss.SSSSSSSSSZZZZZ"}
    times = ["2024-05-06T07:08:09.987654321+02:00", "2024-05-06T05:08:09.986999999Z"]
    mappings = {"properties": {"at": field}}
    create(server, name := new_name(), [{"at": it} for it in times], mappings=mappings)
    assert ok(server, "POST", f"/{name}/_forcemerge?max_num_segments=1")["_shards"]["failed"] == 0
    for wanted, shown in (
        ({}, "2024-05-06T05:08:09.987000000Z"),
        ({"format": "ss.S"}, "09.9"),
        ({"format": "'%6f' SSSSSS"}, "%6f 987000"),
    ):
        body = {"query": {"term": {"at": times[0]}}, "docvalue_fields": [{"field": "at", **wanted}]}
        [hit] = ok(server, "POST", f"/{name}/_search", body)["hits"]["hits"]
        assert hit["fields"] == {"at": [shown]}


def test_an_external_version_replaces_only_an_older_one(server):
    create(server, name := new_name(), settings=TUNING)
    for method, query, status, version in (
        ("PUT", "version=0&version_type=external", 201, 0),
        ("DELETE", "", 200, 1),
        ("PUT", "version=7&version_type=external", 201, 7),
        ("PUT", "version=7&version_type=external", 409, None),
        ("PUT", "version=7&version_type=external_gte", 200, 7),
        ("PUT", "version=6&version_type=external_gte", 409, None),
        ("PUT", "", 200, 8),
        ("PUT", "version=8", 400, None),
        ("PUT", "version_type=external", 400, None),
        ("PUT", "version=9&version_type=external&op_type=create", 400, None),
        ("DELETE", "version=8&version_type=external", 409, None),
        ("DELETE", "version=20&version_type=external", 200, 20),
        ("DELETE", "version=21&version_type=external", 404, 21),
    ):
        body = "{}" if method == "PUT" else None
        found, reply = send(server.search, method, f"/{name}/_doc/1?{query}", body)
        assert (found, reply.get("_version")) == (status, version), query
    items = [{"index": {"_id": "2", "version": it, "version_type": "external"}} for it in (2, 5, 3)]
    reply = ok(
        server, "POST", f"/{name}/_bulk", "".join(f"{json.dumps(it)}\n{{}}\n" for it in items)
    )
    assert [it["index"]["status"] for it in reply["items"]] == [201, 200, 409]


@pytest.mark.parametrize("options", [{"is_write_index": True}, {"filter": {"term": {"tag": "a"}}}])
def test_a_rollover_moves_the_writes_once_a_condition_is_met(server, options):
    alias = new_name()
    old, new, path = f"{alias}-9", f"{alias}-000010", f"/{alias}/_rollover"
    create(server, old, [{}], aliases={alias: options})
    conditions = {"max_docs": 2, "max_age": "1d", "max_size": "1gb"}
    assert ok(server, "POST", path, {"conditions": conditions}) == {
        **dict.fromkeys(("acknowledged", "shards_acknowledged", "rolled_over", "dry_run"), False),
        "old_index": old,
        "new_index": new,
        "conditions": {f"[{name}: {it}]": False for name, it in conditions.items()},
    }
    assert not ok(server, "POST", f"{path}?dry_run=true")["rolled_over"]
    for wrong in (f"/{old}/_rollover", f"{path}/{old}", f"{path}/UPPER"):
        assert refusal(server, "POST", wrong)[0] == 400
    assert ok(server, "POST", path, {"conditions": conditions | {"max_docs": 1}})["rolled_over"]
    found = {
        name: it["aliases"][alias] for name, it in ok(server, "GET", f"/_alias/{alias}").items()
    }
    kept = {old: {"is_write_index": False}} if "is_write_index" in options else {}
    assert found == {new: options, **kept}
    assert ok(server, "POST", f"/{alias}/_doc", "{}")["_index"] == new


def test_options_that_would_change_a_result_are_refused_by_name(search_node):
    create(search_node, name := new_name())
    text = {"properties": {"other": {"type": "text", "norms": False}}}
    for word, method, path, body in (
        ("norms", "PUT", f"/{name}/_mapping", text),
        ("gc_deletes", "PUT", f"/{name}/_settings", {"gc_deletes": "60s"}),
        ("gc_deletes", "DELETE", f"/{name}/_doc/1?version=2&version_type=external", None),
        ("rollover_date", "PUT", f"/{name}/_settings", {"lifecycle.rollover_date": 1}),
        ("script_fields", "POST", f"/{name}/_search", {"script_fields": {"a": {}}}),
        ("merge", "GET", f"/{name}/_stats/merge", None),
        ("warm", "PUT", "/_ilm/policy/p", {"policy": {"phases": {"warm": {}}}}),
        ("a.b", "PUT", "/_cluster/settings", {"persistent": {"a": {"b": 1}}}),
    ):
        status, reason = refusal(search_node, method, path, body)
        assert (status, word in reason) == (400, True), reason


def test_a_setting_hides_the_distribution(search_node):
    with cluster_setting(search_node, "compatibility.hide_distribution", "true"):
        assert "distribution" not in ok(search_node, "GET", "/")["version"]
    assert ok(search_node, "GET", "/")["version"]["distribution"] == "phantomdb"


@pytest.mark.slow
def test_of_concurrent_rollovers_on_three_nodes_one_succeeds(search_cluster):
    def roll_over(node):
        return ok(node, "POST", f"/{alias}/_rollover", {"conditions": {"max_docs": 1}})

    alias = new_name()
    create(search_cluster.nodes[0], f"{alias}-1", [{}], aliases={alias: {"is_write_index": True}})
    with ThreadPoolExecutor(3) as pool:
        assert sum(it["rolled_over"] for it in pool.map(roll_over, search_cluster.nodes)) == 1


@pytest.mark.slow
def test_a_policy_rolls_over_as_the_owner_and_deletes_only_old_indexes(search_cluster):
    def wait_for(*numbers):
        names = [f"{alias}-{it:06}" for it in numbers]
        wait_until(node, f"{names} exist", lambda: list(ok(node, "GET", f"/{alias}-*")) == names)

    node, alias = search_cluster.nodes[0], new_name()
    phases = {
        "hot": {"actions": {"rollover": {"max_age": "1ms"}}},
        "delete": {"min_age": "1d", "actions": {"delete": {}}},
    }
    ok(node, "PUT", f"/_ilm/policy/{alias}", {"policy": {"phases": phases}})
    settings = {"lifecycle": {"name": alias, "rollover_alias": alias}}
    template = {"index_patterns": f"{alias}-*", "template": {"settings": settings}}
    ok(node, "PUT", f"/_index_template/{alias}", template)
    create(node, f"{alias}-000001", aliases={alias: {"is_write_index": True}})
    with session(node) as db, cluster_setting(node, "indices.lifecycle.poll_interval", "1s"):
        db.execute(f'CREATE ROLE "{alias}"; GRANT CREATE ON SCHEMA es TO "{alias}"')
        db.execute(f'ALTER TABLE es."{alias}-000001" OWNER TO "{alias}"')
        for numbers in ((1, 2), (1, 2, 3)):
            ok(node, "POST", f"/{alias}/_doc", "{}")
            wait_for(*numbers)
        aged = {"lifecycle.origination_date": 0}
        ok(node, "PUT", f"/{alias}-000001,{alias}-000003/_settings", aged)
        wait_for(2, 3)
        owners = "SELECT tableowner FROM pg_tables WHERE tablename LIKE $1"
        assert db.execute(owners, [f"{alias}-%"]).fetchall() == [(alias,)] * 2
    assert "in use" in refusal(node, "DELETE", f"/_ilm/policy/{alias}")[1]
    for path in (
        f"/{alias}-000002,{alias}-000003",
        f"/_index_template/{alias}",
        f"/_ilm/policy/{alias}",
    ):
        ok(node, "DELETE", path)


@pytest.mark.parametrize("is_spread", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_pages_of_overlapping_indexes_have_every_line_once_and_in_order(request, is_spread):
    fixture = request.getfixturevalue
    node = fixture("search_cluster").nodes[0] if is_spread else fixture("search_node")
    settings = {"number_of_shards": 4 if is_spread else 1, "number_of_replicas": 0}
    prefix, lines = new_name(), []
    for day, count in enumerate((150, 0, 40, 130)):
        times = [20 * day + it // 3 for it in range(count)]
        create(node, f"{prefix}-{day}", [{"at": it} for it in times], settings=settings)
        lines += [(it, f"{prefix}-{day}", f"{at:03}") for at, it in enumerate(times)]

    def page(**more):
        body = {"size": 101, "aggs": {"n": {"value_count": {"field": "at"}}}, **more}
        reply = ok(node, "POST", f"/{prefix}-*/_search", body)
        assert reply["hits"]["total"]["value"] == reply["aggregations"]["n"]["value"] == len(lines)
        return reply["hits"]["hits"]

    for by_time, by_tie in product(("asc", "desc"), repeat=2):
        hits = page(sort=(sort := {"at": by_time, "_doc": by_tie}))
        while following := page(sort=sort, search_after=hits[-1]["sort"]):
            hits += following
        lines.sort(reverse=by_tie == "desc")
        lines.sort(key=lambda it: it[0], reverse=by_time == "desc")
        assert [(it["_source"]["at"], it["_index"], it["_id"]) for it in hits] == lines
        assert page(sort=sort, **{"from": 77}) == hits[77:178]


@pytest.mark.slow
def test_a_page_of_replicated_indexes_by_a_number_or_a_score_has_the_best_lines(search_cluster):
    node, prefix, lines = search_cluster.nodes[0], new_name(), []
    for day, count in enumerate((300, 1, 80, 300, 150, 20)):
        numbers = [it * (day + 1) // 2 for it in range(count)]
        settings = {"number_of_shards": 1 + day % 2}
        create(node, f"{prefix}-{day}", [{"n": it} for it in numbers], settings=settings)
        lines += [(it, f"{prefix}-{day}", f"{at:03}") for at, it in enumerate(numbers)]

    by_score = {"query": {"function_score": {"field_value_factor": {"field": "n"}}}}
    for order, sign in (({"sort": "n"}, 1), (by_score, -1), ({"sort": "_doc"}, 0)):
        body = {"from": 30, "size": 170, "aggs": {"n": {"value_count": {"field": "n"}}}, **order}
        reply = ok(node, "POST", f"/{prefix}-*/_search", body)
        assert reply["hits"]["total"]["value"] == reply["aggregations"]["n"]["value"] == len(lines)
        found = [
            (sign * it["_source"]["n"], it["_index"], it["_id"]) for it in reply["hits"]["hits"]
        ]
        assert found == sorted((sign * n, *rest) for n, *rest in lines)[30:200]


@pytest.mark.slow
def test_indexes_that_share_groups_keep_their_own_documents_and_owners(tmp_path):
    def count(path, body=None):
        return ok(node, "POST", path, body)["hits"]["total"]["value"]

    parts = {"settings": {"number_of_shards": 32, "number_of_replicas": 0}}
    with running_cluster(tmp_path, nodes=3, serves_search=True) as cluster:
        node = cluster.nodes[0]
        for day in range(3):
            create(node, f"day-{day}", [{}] * 10 * (day + 1), aliases={f"to{day}": {}}, **parts)
        assert ok(node, "POST", "/to2/_rollover", parts)["rolled_over"]
        with session(node) as db, login_role(node) as login:
            db.execute(f"GRANT CREATE ON SCHEMA es TO {login['username']}")
            secret = base64.b64encode(":".join(login.values()).encode()).decode()
            headers = {"authorization": f"Basic {secret}"}
            assert send(node.search, "PUT", "/other", parts, headers)[0] == 200
            colocations = "SELECT count(*), count(DISTINCT colocation_id) FROM citus_tables"
            assert db.execute(colocations).fetchone() == (5, 2)

        point = {"id": ok(node, "POST", "/day-*/_pit?keep_alive=1m")["id"]}
        ok(node, "POST", "/day-*/_delete_by_query", {"query": {"ids": {"values": ["000"]}}})
        assert (count("/_search", {"pit": point}), count("/_search")) == (60, 57)
        assert ok(node, "DELETE", "/_pit", point)["num_freed"] == 4 * 32
        ok(node, "DELETE", "/day-0")
        assert ok(node, "GET", "/day-2/_stats")["_all"]["primaries"]["docs"]["count"] == 29


@pytest.mark.slow
def test_shards_outside_a_range_are_skipped_until_a_write_reaches_it(tmp_path):
    recent = {"range": {"at": {"gte": 31, "lte": 40, "format": "epoch_millis"}}}
    words = {"match": {"line": "ok"}}
    with running_cluster(tmp_path, nodes=1, serves_search=True) as cluster:
        [node] = cluster.nodes
        for day in range(6):
            create(node, f"day-{day}", [{"at": 10 * day + it, "line": "ok"} for it in (0, 1)])

        def skipped():
            return metric(node, "phantomdb_search_skipped_shards_total")

        def check(occur, matches, skips):
            expected = skipped() + skips
            body = {
                "query": {"bool": {"must": words, occur: recent}},
                "aggs": {"times": {"terms": {"field": "at", "size": 20}}},
            }
            reply = ok(node, "POST", "/day-*/_search", body)
            assert reply["hits"]["total"]["value"] == matches
            assert len(reply["aggregations"]["times"]["buckets"]) == matches
            wait_until(node, f"{skips} shards were skipped", lambda: skipped() == expected)

        check("should", 12, 0)
        check("must_not", 10, 0)
        check("filter", 2, 4)
        ok(node, "PUT", "/day-0/_doc/late", {"at": 35, "line": "ok"})
        check("filter", 3, 3)
