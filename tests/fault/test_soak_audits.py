"""Each audit of the soak test passes on a healthy node, and notices the damage that it is for."""

import random

import pytest
from kit.clients.applications import SagaWorker, dsn_of, eventually
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session
from kit.redis.resp import client
from kit.search.indexes import ok
from kit.soak import mirror, orders
from kit.soak.batches import BatchLoad
from kit.soak.faults import NODE_COMMAND
from kit.soak.loads import running_loads
from kit.soak.mix import create_loads
from kit.soak.streams import HANDLED, STREAM
from kit.transactions.bank import open_bank

UNTRIGGERED = "SET session_replication_role = replica;"
FIRST_BATCH = "batch = (SELECT min(batch) FROM readings)"
#: The load, a statement that damages its data, the audit's complaint, and the repair.
SQL_DAMAGES = [
    (
        "sagas",
        "INSERT INTO effects VALUES (1, 'lost')",
        "saga 1",
        "DELETE FROM effects WHERE effect = 'lost'",
    ),
    (
        "notes",
        "INSERT INTO history VALUES (-599, 'INSERT', 1)",
        "the trigger has recorded",
        "DELETE FROM history WHERE id = -599; INSERT INTO history VALUES (-599, 'INSERT', 1)",
    ),
    (
        "notes",
        f"{UNTRIGGERED} UPDATE notes SET tags[2] = 's9' WHERE id = -599",
        "notes and history differ",
        "UPDATE notes SET tags[2] = 's1' WHERE id = -599",
    ),
    (
        "notes",
        "ALTER TABLE notes DISABLE ROW LEVEL SECURITY",
        "the policy shows",
        "ALTER TABLE notes ENABLE ROW LEVEL SECURITY",
    ),
    (
        "notes",
        "DROP INDEX notes_tags_idx",
        "no index serves",
        "CREATE INDEX ON notes USING gin (tags)",
    ),
    (
        "notes",
        "UPDATE notes SET stage = 2, meta = '{\"stage\": 2}' WHERE id = -599",
        "is at stage 2",
        None,
    ),
    (
        "batches",
        "UPDATE readings SET body = 'x' || body WHERE line = 5",
        "a line is damaged",
        "UPDATE readings SET body = substr(body, 2) WHERE line = 5",
    ),
    (
        "batches",
        "ALTER TABLE readings DISABLE ROW LEVEL SECURITY",
        "the policy shows",
        "ALTER TABLE readings ENABLE ROW LEVEL SECURITY",
    ),
    (
        "batches",
        f"DELETE FROM readings WHERE {FIRST_BATCH} AND line = 5",
        "a part of a batch",
        f"DELETE FROM readings WHERE {FIRST_BATCH}",
    ),
    ("batches", "SELECT", "is at stage 0", None),
    ("archived", "UPDATE archive SET stage = 99 WHERE id = 1", "is at stage 99", None),
    ("archived", "DELETE FROM archive WHERE id = 1", "the archive has", None),
    ("parcels", "INSERT INTO routes VALUES (0)", "half of a transaction", None),
    ("parcels", "INSERT INTO depot.parcels VALUES (0)", "contradicts the decisions", None),
    (
        "changes",
        "SELECT alter_distributed_table('accounts', shard_count => 5)",
        "the catalog has",
        None,
    ),
]


@pytest.fixture(scope="module")
def loaded(tmp_path_factory):
    """A node on which every load has run and passed its audit, and then run again."""
    folder = tmp_path_factory.mktemp("audits")
    options = {"command": NODE_COMMAND, "serves_resp": True, "serves_search": True}
    with running_cluster(folder, nodes=1, **options) as cluster:
        [node] = cluster.nodes
        open_bank(cluster)
        loads = create_loads(node, [node.pg.host], archive_bytes=1 << 20)
        with SagaWorker(orders.__file__, dsn_of([node]), folder / "worker.log"):
            with running_loads(loads.values(), [node, node], random.Random(1)):
                eventually(lambda: len(loads["changes"].acknowledged) > 9)
            for load in loads.values():
                load.audit([node])
            with running_loads(loads.values(), [node, node], random.Random(2)):
                pass
            yield node, loads


def assert_noticed(loaded, name, complaint):
    node, loads = loaded
    with pytest.raises(AssertionError, match=complaint):
        loads[name].audit([node])


def test_the_audit_of_the_subscription_notices_a_lost_row(loaded):
    with mirror.session_of_copy(loaded[0]) as db:
        db.execute("DELETE FROM routes; DELETE FROM depot.parcels")
    assert_noticed(loaded, "mirrored", "the copy has lost")


def test_the_audits_of_tables_notice_wrong_rows_triggers_policies_and_shapes(loaded):
    for name, damage, complaint, repair in SQL_DAMAGES:
        with session(loaded[0]) as db:
            db.execute(damage)
            assert_noticed(loaded, name, complaint)
            if repair:
                db.execute(repair)


def test_the_audits_of_keys_notice_doubled_and_lost_commands(loaded):
    with client(loaded[0]) as cache:
        cache.incr("soak:left")
        assert_noticed(loaded, "cache", "ran twice")
        [(newest, fields)] = cache.xrevrange(STREAM, count=1)
        cache.hincrby(HANDLED, newest)
        assert_noticed(loaded, "entries", "pending, handled")
        cache.xdel(STREAM, cache.xrange(STREAM, count=1)[0][0])
        assert_noticed(loaded, "entries", "wrong length")
        cache.xdel(STREAM, newest)
        assert_noticed(loaded, "entries", "lost entries")
        cache.pipeline().xadd(STREAM, fields).xadd(STREAM, fields).execute()
        assert_noticed(loaded, "entries", "ran twice")


def test_the_audits_of_search_notice_lost_documents_and_wrong_aliases(loaded):
    node, loads = loaded
    ok(node, "DELETE", f"/soak/_doc/{max(loads['search'].acknowledged)}")
    assert_noticed(loaded, "search", "lost documents")
    ok(node, "PUT", "/blue,green/_alias/even", {"filter": {"term": {"is_even": False}}})
    assert_noticed(loaded, "aliased", "filters wrongly")
    ok(node, "DELETE", f"/live/_doc/{max(loads['aliased'].acknowledged)}")
    assert_noticed(loaded, "aliased", "lost documents")
    ok(node, "PUT", "/blue,green/_alias/live")
    assert_noticed(loaded, "aliased", "has the aliases")


def test_a_batch_is_ingested(tmp_path):
    with running_cluster(tmp_path, nodes=1) as cluster, session(cluster.nodes[0]) as db:
        [node] = cluster.nodes
        load = BatchLoad(node)
        db.execute("SELECT create_distributed_table('readings', 'line', shard_count => 4)")
        with running_loads([load], [node, node], random.Random(1)):
            pass
        assert metric(node, "phantomdb_ingested_bytes_total") > 0
