"""Aliases, templates, settings and writes by query, on real nodes."""

import base64
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster.nodes import session, wait_until
from kit.redis.resp import login_role
from kit.search.indexes import ids, load, new_name, ok, refusal, send

KEYWORD, LONG = {"type": "keyword"}, {"type": "long"}
ODD = {"term": {"odd": True}}


def numbered(client, count, **options):
    documents = {str(n): {"n": n, "odd": n % 2 == 1} for n in range(count)}
    mappings = {"properties": {"n": LONG, "odd": {"type": "boolean"}}}
    return load(client, documents, mappings=mappings, **({"replicas": 0} | options))


def actions(*listed):
    return {"actions": [{kind: it} for kind, it in listed]}


def count(node, name, text="*"):
    return ok(node, "GET", f"/{name}/_count?q={text}")["count"]


def swap(node, alias, old, new):
    moves = (
        ("remove", {"index": old, "alias": alias, "must_exist": True}),
        ("add", {"index": new, "alias": alias}),
    )
    return send(node.search, "POST", "/_aliases", actions(*moves))[0]


@pytest.fixture
def login(search_node):
    """Give a role with no privileges, and the headers of its login."""
    with login_role(search_node) as role:
        secret = base64.b64encode(":".join(role.values()).encode()).decode()
        yield role["username"], {"authorization": f"Basic {secret}"}


class TestAliases:
    @pytest.mark.slow
    def test_other_nodes_see_one_side_of_each_swap_and_lose_no_write(
        self, search_cluster, any_node
    ):
        first, reader, writer = search_cluster.nodes
        old, new, alias = (
            numbered(any_node, 1, replicas=2),
            numbered(any_node, 2, replicas=2),
            new_name(),
        )
        ok(first, "PUT", f"/{old}/_alias/{alias}")
        done = threading.Event()

        def repeat(request):
            return [
                request()
                for _ in itertools.takewhile(lambda it: not it.is_set(), itertools.repeat(done))
            ]

        with ThreadPoolExecutor(2) as pool:
            counts = pool.submit(repeat, lambda: count(reader, alias, "n:*"))
            writes = pool.submit(repeat, lambda: ok(writer, "POST", f"/{alias}/_doc", {}))
            try:
                for _ in range(10):
                    assert swap(first, alias, old, new) == 200
                    old, new = new, old
                    assert count(reader, alias, "n:*") == count(reader, old, "n:*")
            finally:
                done.set()
        assert set(counts.result()) == {1, 2}
        assert count(first, f"{old},{new}") == 3 + len(writes.result())

    def test_of_two_swaps_at_once_one_wins(self, search_cluster, any_node):
        old, *rivals = (numbered(any_node, 1) for _ in range(3))
        alias, nodes = new_name(), search_cluster.nodes
        ok(nodes[0], "PUT", f"/{old}/_alias/{alias}")
        with ThreadPoolExecutor(2) as pool:
            statuses = list(pool.map(lambda node, new: swap(node, alias, old, new), nodes, rivals))
        assert sorted(statuses) == [200, 404]
        assert list(ok(nodes[2], "GET", f"/_alias/{alias}")) == [rivals[statuses.index(200)]]

    def test_an_alias_takes_the_name_of_an_index_on_all_nodes(self, search_cluster, any_node):
        old, new = numbered(any_node, 1), numbered(any_node, 2)
        first, second, third = search_cluster.nodes
        assert (count(second, old), ok(third, "GET", f"/{old}/_doc/0")["_index"]) == (1, old)
        ok(
            first,
            "POST",
            "/_aliases",
            actions(("add", {"index": new, "alias": old}), ("remove_index", {"index": old})),
        )
        assert (count(second, old), ok(third, "GET", f"/{old}/_doc/0")["_index"]) == (2, new)

    def test_a_filter_holds_in_scrolls_points_in_time_and_deletes(self, search_node, client):
        index, alias = numbered(client, 6), new_name()
        ok(search_node, "PUT", f"/{index}/_alias/{alias}", {"filter": ODD})
        page = ok(search_node, "GET", f"/{alias}/_search?scroll=1m&size=1&sort=n")
        assert ids(ok(search_node, "GET", f"/_search/scroll/{page['_scroll_id']}")) == ["3"]
        pit = {"id": ok(search_node, "POST", f"/{alias}/_pit?keep_alive=1m")["id"]}
        assert ids(ok(search_node, "POST", "/_search", {"pit": pit})) == ["1", "3", "5"]
        assert (count(search_node, alias), count(search_node, f"{alias},{index}")) == (3, 6)
        ok(search_node, "POST", f"/{alias}/_delete_by_query?q=*")
        assert ids(client.search(index=index)) == ["0", "2", "4"]

    def test_writes_go_to_the_one_write_index(self, search_node, client):
        old, new, alias = numbered(client, 1), numbered(client, 1), new_name()
        ok(search_node, "PUT", f"/{old},{new}/_alias/{alias}")
        assert "no write index" in refusal(search_node, "POST", f"/{alias}/_doc", {})[1]
        ok(search_node, "PUT", f"/{new}/_alias/{alias}", {"is_write_index": True})
        assert ok(search_node, "POST", f"/{alias}/_doc", {"added": 1})["_index"] == new
        again = refusal(search_node, "PUT", f"/{old}/_alias/{alias}", {"is_write_index": True})
        assert again == (400, f"alias [{alias}] has more than one write index")
        assert count(search_node, alias) == 3  # The new field has not cost the index its alias.

    def test_a_role_changes_nothing_unless_it_owns_every_index(self, search_node, client, login):
        own, other, alias = numbered(client, 1), numbered(client, 1), new_name()
        body = actions(("add", {"indices": [own, other], "alias": alias}))
        with session(search_node) as db:
            db.execute(f'ALTER TABLE es."{own}" OWNER TO {login[0]}')
            assert refusal(search_node, "POST", "/_aliases", body, login[1])[0] == 403
            assert send(search_node.search, "GET", f"/_alias/{alias}")[0] == 404
            ok(search_node, "POST", "/_aliases", body)
            assert refusal(search_node, "GET", f"/{alias}/_search", None, login[1])[0] == 403
            db.execute(f'DROP TABLE es."{own}"')


class TestTemplates:
    def test_a_write_on_another_node_creates_an_index_by_its_template(self, search_cluster):
        first, second, _ = search_cluster.nodes
        name = new_name()
        strings = {"strings": {"match_mapping_type": "string", "mapping": KEYWORD}}
        ok(
            first,
            "PUT",
            f"/_component_template/{name}",
            {"template": {"mappings": {"dynamic_templates": [strings]}}},
        )
        parts = {"settings": {"number_of_shards": 2}, "aliases": {name: {}}}
        body = {"index_patterns": f"{name}-*", "composed_of": [name], "template": parts}
        ok(first, "PUT", f"/_index_template/{name}", body)
        simulated = ok(second, "POST", f"/_index_template/_simulate_index/{name}-a")["template"]
        assert simulated["aliases"] == {name: {}}
        ok(second, "POST", f"/{name}-a/_doc", {"host": "db-1"})
        index = ok(first, "GET", f"/{name}")[f"{name}-a"]
        assert index["mappings"]["properties"] == {"host": KEYWORD}
        assert index["settings"]["index"]["number_of_shards"] == "2"
        assert "still used" in refusal(second, "DELETE", f"/_component_template/{name}")[1]

    def test_of_two_rival_templates_at_once_one_is_refused(self, search_cluster):
        name = new_name()

        def put(at):
            path, body = f"/_index_template/{name}-{at}", {"index_patterns": f"{name}-*"}
            return send(search_cluster.nodes[at].search, "PUT", path, body)[0]

        with ThreadPoolExecutor(3) as pool:
            assert sorted(pool.map(put, range(3))) == [200, 400, 400]

    def test_changing_templates_takes_a_privilege(self, search_node, login):
        path, body = f"/_template/{new_name()}", {"index_patterns": ["never-*"]}
        assert refusal(search_node, "PUT", path, body, login[1])[0] == 403
        with session(search_node) as db:
            db.execute(f"GRANT ALL ON es_meta.templates TO {login[0]}")
            assert send(search_node.search, "PUT", path, body, login[1])[0] == 200
            db.execute(f"REVOKE ALL ON es_meta.templates FROM {login[0]}")
        assert send(search_node.search, "GET", path, None, login[1])[0] == 200
        assert refusal(search_node, "DELETE", path, None, login[1])[0] == 403


class TestWritesByQuery:
    def test_a_delete_pages_through_all_shards(self, search_cluster, any_node):
        node, index = search_cluster.nodes[0], numbered(any_node, 90, shards=3)
        path = f"/{index}/_delete_by_query?scroll_size=20"
        reply = ok(node, "POST", path, {"query": ODD, "max_docs": 25})
        assert [reply[it] for it in ("total", "deleted", "batches", "failures")] == [25, 25, 2, []]
        assert ok(node, "POST", path, {"query": ODD})["deleted"] == 20
        assert (count(node, index), count(node, index, "odd:true")) == (45, 0)
        assert refusal(node, "POST", path)[1] == "Validation Failed: 1: query is missing;"

    @pytest.mark.slow
    @pytest.mark.parametrize(
        ("conflicts", "status", "left"), [("abort", 409, ["1", "2"]), ("proceed", 200, ["1"])]
    )
    def test_a_document_that_changes_meanwhile_is_kept(
        self, search_node, client, conflicts, status, left
    ):
        index = numbered(client, 3)
        path = f"/{index}/_delete_by_query?q=*&scroll_size=1&conflicts={conflicts}"
        path += "&requests_per_second=0.5"
        with ThreadPoolExecutor(1) as pool:
            job = pool.submit(send, search_node.search, "POST", path)
            wait_until(search_node, "one is deleted", lambda: count(search_node, index) < 3)
            ok(search_node, "PUT", f"/{index}/_doc/1", {"n": 1})
        assert (job.result()[0], job.result()[1]["version_conflicts"]) == (status, 1)
        assert ids(client.search(index=index)) == left

    def test_an_update_indexes_a_field_that_was_mapped_later(self, search_node, client):
        index = load(client, {"1": {"late": "x"}}, replicas=0, mappings={"dynamic": False})
        assert count(search_node, index) == 1
        ok(search_node, "PUT", f"/{index}/_mapping", {"properties": {"late": KEYWORD}})
        assert ok(search_node, "POST", f"/{index}/_update_by_query")["updated"] == 1
        assert count(search_node, index, "late:x") == 1
        assert ok(search_node, "GET", f"/{index}/_doc/1")["_version"] == 2

    def test_reindex_copies_what_is_selected_and_reports_what_does_not_fit(
        self, search_node, client
    ):
        index, copy = numbered(client, 10), new_name()
        source = {"index": index, "query": ODD, "_source": ["n"], "size": 2}
        assert (
            ok(search_node, "POST", "/_reindex", {"source": source, "dest": {"index": copy}})[
                "created"
            ]
            == 5
        )
        assert ok(search_node, "GET", f"/{copy}/_source/3") == {"n": 3}
        body = {"source": {"index": index}, "dest": {"index": copy, "op_type": "create"}}
        reply = ok(search_node, "POST", "/_reindex", body | {"conflicts": "proceed"})
        assert (reply["created"], reply["version_conflicts"]) == (5, 5)
        ok(search_node, "PUT", f"/{(strict := new_name())}", {"mappings": {"dynamic": "strict"}})
        status, reply = send(
            search_node.search, "POST", "/_reindex", body | {"dest": {"index": strict}}
        )
        assert (status, reply["failures"][0]["cause"]["type"]) == (
            400,
            "strict_dynamic_mapping_exception",
        )
        assert (
            "reading from"
            in refusal(search_node, "POST", "/_reindex", body | {"dest": {"index": index}})[1]
        )

    def test_a_reader_deletes_nothing(self, search_node, client, login):
        index = numbered(client, 2)
        with session(search_node) as db:
            db.execute(f'GRANT SELECT ON es."{index}" TO {login[0]}')
            found = send(
                search_node.search, "POST", f"/{index}/_delete_by_query?q=*", None, login[1]
            )
            db.execute(f'REVOKE ALL ON es."{index}" FROM {login[0]}')
        assert (found[0], found[1]["deleted"], count(search_node, index)) == (403, 0, 2)


def test_patterns_select_by_expand_wildcards(search_node):
    name = new_name()
    ok(search_node, "PUT", f"/{name}-a")
    ok(search_node, "PUT", f"/{name}-b", {"settings": {"hidden": True}})
    for states, wanted in {
        "open": "a",
        "closed": "",
        "none": "",
        "all": "ab",
        "open,hidden": "ab",
    }.items():
        found = ok(search_node, "GET", f"/{name}-*?expand_wildcards={states}")
        assert "".join(it[-1] for it in found) == wanted
    lines = f'{{"index": "{name}-*", "expand_wildcards": ["closed"]}}\n{{}}\n'
    assert ok(search_node, "POST", "/_msearch", lines)["responses"][0]["_shards"]["total"] == 0


def test_the_first_write_of_a_bulk_with_a_new_field_decides_its_type(search_node):
    def upsert(key, **fields):
        return {"update": {"_id": key}}, {"doc": fields, "doc_as_upsert": True}

    lines = (
        *({"update": {"_id": "missing"}}, {"doc": {"floor": "none"}}),
        *(*upsert("1", room="B2"), *upsert("2", room=4), {"index": {}}, {"room": 5, "floor": 1}),
        *upsert("3", floor="7"),
    )
    name = new_name()
    reply = ok(
        search_node, "POST", f"/{name}/_bulk", "".join(json.dumps(it) + "\n" for it in lines)
    )
    assert [it["status"] for item in reply["items"] for it in item.values()] == [404, *[201] * 4]
    fields = ok(search_node, "GET", f"/{name}/_field_caps?fields=room,floor")["fields"]
    assert {name: list(it) for name, it in fields.items()} == {"floor": ["long"], "room": ["text"]}


def _field(**mapping):
    return "PUT", "/refused", {"mappings": {"properties": {"a": mapping}}}


def _query(**query):
    return "POST", "/_search?expand_wildcards=none", {"query": query}


@pytest.mark.parametrize(
    ("request_", "name"),
    [
        *((_field(type=it), it) for it in ("geo_shape", "join", "completion")),
        (_field(type="nested", include_in_parent=True), "include_in_parent"),
        (_field(type="text", analyzer="thai"), "thai"),
        (_field(type="dense_vector", dims=2, element_type="byte"), "element_type"),
        *((_query(**{it: {}}), it) for it in ("script", "script_score", "neural")),
        (("PUT", "/_search/pipeline/p", {"request_processors": [{}]}), "request_processors"),
        (_field(type="dense_vector", dims=2, copy_to="b"), "copy_to"),
        (_query(function_score={"script_score": {}}), "script_score"),
        (_query(regexp={"a": "a&b"}), "&"),
        (
            _query(multi_match={"query": "x", "type": "cross_fields", "fuzziness": 1}),
            "cross_fields",
        ),
        *((("POST", "/_search", {it: {}}), it) for it in ("rescore", "suggest")),
        (("POST", "/_search", {"highlight": {"fields": {"a": {"type": "fvh"}}}}), "fvh"),
        (("GET", "/_search?preference=_shards:0"), "_shards:0"),
        (("POST", "/_analyze", {"text": "x", "filter": ["kstem"]}), "kstem"),
        (("PUT", "/_ingest/pipeline/p", {}), "ingest pipeline"),
        (("PUT", "/refused/_doc/1?pipeline=p", {}), "pipeline"),
        (("POST", "/refused/_update_by_query", {"script": {}}), "script"),
        (("POST", "/refused/_update_by_query?wait_for_completion=false"), "wait_for_completion"),
        (("PUT", "/_index_template/t", {"index_patterns": "x", "data_stream": {}}), "data_stream"),
    ],
    ids=lambda it: it if isinstance(it, str) else "",
)
def test_unsupported_features_are_refused_by_name(search_node, request_, name):
    status, reason = refusal(search_node, *request_)
    assert (status, name in reason) == (400, True), reason
