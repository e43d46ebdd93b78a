"""The API's conditional writes notice what SQL has written, so neither undoes the other."""

from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.search.indexes import new_name, ok, refusal, send

REPRICED = """(b._source::jsonb || '{"price": 12}')::json"""
UPDATE = f"UPDATE TABLE_ b SET _source = {REPRICED} WHERE _id = '1'"
#: The settings of a link, in this release and in 0.3.0.
APPLYING = "SET session_replication_role = replica; SET phantom.applies_changes = on"
CHANGES = {
    "subscription": f"{APPLYING}; SET phantom.applied_foreign_keys = off; {UPDATE}",
    "any client's setting": f"SET phantom_region.is_link = on; {UPDATE}",
    "update": UPDATE,
    "replica": f"SET session_replication_role = replica; {UPDATE}",
    "scan": f"UPDATE TABLE_ b SET _source = {REPRICED}",
    "upsert": f"""INSERT INTO TABLE_ AS b VALUES ('1', '{{}}')
        ON CONFLICT (_id) DO UPDATE SET _source = {REPRICED}""",
    "merge": f"""MERGE INTO TABLE_ b USING (VALUES ('1')) v (id) ON _id = id
        WHEN MATCHED THEN UPDATE SET _source = {REPRICED}""",
    "replace": """DELETE FROM TABLE_;
        INSERT INTO TABLE_ VALUES ('1', '{"price": 12, "stock": 5}')""",
}


@pytest.fixture
def db(search_node):
    with session(search_node) as db:
        yield db


@pytest.fixture
def index(search_node, db):
    name = new_name()
    ok(search_node, "PUT", f"/{name}/_doc/0?op_type=create", {"price": 0, "stock": 0})
    write(
        db,
        name,
        """DELETE FROM TABLE_; INSERT INTO TABLE_ VALUES ('1', '{"price": 10, "stock": 5}')""",
    )
    yield name
    ok(search_node, "DELETE", f"/{name}")


def write(db, index, text):
    db.execute(text.replace("TABLE_", f'es."{index}"'))


def condition(document):
    return f"if_seq_no={document['_seq_no']}&if_primary_term=1"


def forget_trigger(db, index):
    """Leave the table as earlier releases made it."""
    write(
        db,
        index,
        "DROP TRIGGER count_write ON TABLE_; ALTER TABLE TABLE_ ALTER _seq_no SET DEFAULT 0",
    )


@pytest.mark.parametrize("change", CHANGES)
def test_a_condition_from_before_a_write_in_sql_fails(search_node, db, index, change):
    seen = condition(ok(search_node, "GET", f"/{index}/_doc/1"))
    write(db, index, CHANGES[change])
    for method, route, body in (
        ("PUT", "_doc", {"price": 10}),
        ("POST", "_update", {"doc": {"stock": 4}}),
        ("DELETE", "_doc", None),
    ):
        assert refusal(search_node, method, f"/{index}/{route}/1?{seen}", body)[0] == 409
    [hit] = ok(search_node, "GET", f"/{index}/_search?seq_no_primary_term=true")["hits"]["hits"]
    assert hit["_source"] == {"price": 12, "stock": 5}
    ok(search_node, "DELETE", f"/{index}/_doc/1?{condition(hit)}")


@pytest.mark.parametrize(
    "change",
    [
        "DROP TRIGGER count_write ON TABLE_",
        "ALTER TABLE TABLE_ DISABLE TRIGGER count_write",
        "ALTER TABLE TABLE_ ENABLE REPLICA TRIGGER count_write",
    ],
)
def test_an_index_without_its_trigger_takes_no_conditions(search_node, db, index, change):
    path = f"/{index}/_doc/1"
    stale = f"{path}?{condition(ok(search_node, 'GET', path))}"
    write(db, index, f"{change}; {UPDATE}")
    assert refusal(search_node, "DELETE", stale)[0] == 400
    ok(search_node, "PUT", f"/{index}/_doc/2", {})
    db.execute(refusal(search_node, "PUT", stale, {})[1].partition("can run: ")[2])
    assert refusal(search_node, "PUT", stale, {})[0] == 409
    ok(search_node, "DELETE", f"{path}?{condition(ok(search_node, 'GET', path))}")


def test_a_link_keeps_the_numbers_of_the_other_cluster(search_node, db, index):
    db.execute(APPLYING)
    write(db, index, "UPDATE TABLE_ SET _seq_no = 7")
    document = ok(search_node, "GET", f"/{index}/_doc/1")
    assert (document["_seq_no"], document["_version"]) == (7, 1)


def test_an_update_keeps_a_write_that_no_trigger_has_counted(search_node, db, index):
    # Triggers fire in the order of their names, so this one undoes the counting.
    db.execute("""CREATE OR REPLACE FUNCTION uncount() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN NEW._seq_no := OLD._seq_no; RETURN NEW; END'""")
    trigger = (
        "CREATE TRIGGER uncount BEFORE UPDATE ON TABLE_ FOR EACH ROW EXECUTE FUNCTION uncount()"
    )
    write(db, index, trigger)
    test_a_write_that_waits_for_an_update_in_sql_keeps_it(
        search_node, db, index, "_update/1", {"doc": {"stock": 4}}, (200, 4)
    )


def test_each_write_raises_the_version_once(search_node, db, index):
    path = f"/{index}/_doc/1"
    write(db, index, UPDATE)
    write(db, index, "UPDATE TABLE_ SET _version = _version + 1, _seq_no = _seq_no + 1")
    assert ok(search_node, "PUT", path, {})["_version"] == 4
    ok(search_node, "PUT", f"{path}?version=4&version_type=external_gte", {})
    assert ok(search_node, "GET", path)["_version"] == 4
    write(db, index, UPDATE)
    assert refusal(search_node, "PUT", f"{path}?version=5&version_type=external", {})[0] == 409


@pytest.mark.parametrize(
    ("route", "body", "outcome"),
    [
        ("_update/1", {"doc": {"stock": 4}}, (200, 4)),
        ("_update/1", {"doc": {"stock": 4}, "doc_as_upsert": True}, (200, 4)),
        ("_bulk", '{"update": {"_id": "1"}}\n{"doc": {"stock": 4}}\n', (200, 4)),
        ("_update_by_query", None, (409, 5)),
        ("_delete_by_query?q=price:10", None, (409, 5)),
    ],
)
def test_a_write_that_waits_for_an_update_in_sql_keeps_it(
    search_node, db, index, route, body, outcome
):
    status, stock = outcome
    with ThreadPoolExecutor() as pool:
        with db.transaction():
            write(db, index, UPDATE)
            reply = pool.submit(send, search_node.search, "POST", f"/{index}/{route}", body)
            # No view shows the API's sessions. It has read the old row by now, and waits.
            assert not wait([reply], timeout=0.3).done
        assert reply.result()[0] == status
    assert ok(search_node, "GET", f"/{index}/_source/1") == {"price": 12, "stock": stock}


@pytest.mark.parametrize(
    ("route", "body"), [("_update/1", {"doc": {"stock": 4}}), ("_update_by_query", None)]
)
def test_an_old_index_counts_writes_from_its_first_conditional_one(
    search_node, db, index, route, body
):
    forget_trigger(db, index)
    ok(search_node, "POST", f"/{index}/{route}", body)
    write(db, index, UPDATE)
    assert ok(search_node, "GET", f"/{index}/_doc/1")["_version"] == 3


@pytest.mark.slow
def test_a_node_that_starts_gives_old_indexes_the_trigger(tmp_path):
    with running_cluster(tmp_path, nodes=1, serves_search=True) as cluster:
        ok(cluster.nodes[0], "PUT", "/old")
        with session(cluster.nodes[0]) as db:
            forget_trigger(db, "old")
    with running_cluster(tmp_path, nodes=1, serves_search=True) as cluster:
        [node] = cluster.nodes
        with session(node) as db:
            query = "SELECT 1 FROM pg_trigger WHERE tgname = 'count_write'"
            wait_until(node, "it has the trigger", lambda: db.execute(query).fetchall())
