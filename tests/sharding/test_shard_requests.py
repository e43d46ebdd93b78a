"""The requests that statements on distributed tables send, and the shards that they need.

The cluster is this module's own, since other tests' background work would be counted too.
"""

from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from kit.cluster.availability import get
from kit.cluster.gauges import metric
from kit.cluster.nodes import ROWS_GROUP, leader_of, running_cluster, session
from kit.sharding.spread import start_shard_groups, wait_spread
from kit.transactions.waiting import result

pytestmark = pytest.mark.slow

SHOP = """
    CREATE TABLE products (id int PRIMARY KEY, name text);
    CREATE TABLE orders (tenant int, id int, total int, PRIMARY KEY (tenant, id));
    CREATE INDEX ON orders (total);
    CREATE TABLE events (tenant int, id bigserial, PRIMARY KEY (tenant, id));
    CREATE TABLE lines (
        tenant int, id int, order_id int, product int REFERENCES products,
        PRIMARY KEY (tenant, id), FOREIGN KEY (tenant, order_id) REFERENCES orders
    );
    CREATE TABLE notes (
        tenant int, id int, order_id int,
        PRIMARY KEY (tenant, id), FOREIGN KEY (tenant, order_id) REFERENCES orders
    );
    SELECT create_reference_table('products');
    SELECT create_distributed_table('orders', 'tenant', shard_count => 6);
    SELECT create_distributed_table('events', 'tenant', colocate_with => 'orders');
    SELECT create_distributed_table('lines', 'tenant', colocate_with => 'orders');
    SELECT create_distributed_table('notes', 'tenant', colocate_with => 'orders');
    INSERT INTO products VALUES (1, 'tea'), (2, 'cups');
    INSERT INTO orders SELECT t, id, id FROM generate_series(1, 40) t, generate_series(1, 3) id;
    INSERT INTO lines SELECT tenant, id, id, 1 FROM orders;
"""
#: Statements of one tenant. `{id}` is a new number each time.
PINNED = [
    "SELECT total FROM orders WHERE tenant = {tenant} AND id = 1",
    "SELECT id FROM orders WHERE tenant = {tenant} ORDER BY id DESC LIMIT 2",
    "SELECT count(*) FROM orders JOIN lines USING (tenant, id) WHERE tenant = {tenant}",
    "SELECT id FROM orders WHERE tenant = {tenant} AND total = 2 FOR UPDATE",
    "UPDATE orders SET total = total + 0 WHERE tenant = {tenant} AND id < 3",
    "DELETE FROM notes WHERE tenant = {tenant} AND id < {id}",
    "INSERT INTO orders VALUES ({tenant}, {id}, 0)",
    "INSERT INTO orders VALUES ({tenant}, 1, 1) ON CONFLICT (tenant, id) DO UPDATE SET total = 1",
    "INSERT INTO notes VALUES ({tenant}, {id}, 1)",
    "INSERT INTO notes SELECT tenant, {id}, id FROM orders WHERE tenant = {tenant} AND id < 2",
]
#: Those that also need the group of reference tables and sequences.
WITH_SHARED_DATA = [
    "SELECT name FROM lines JOIN products p ON p.id = product WHERE tenant = {tenant}",
    """UPDATE orders SET total = (SELECT count(*) FROM products)
       WHERE tenant = {tenant} AND id > 2""",
    "INSERT INTO lines VALUES ({tenant}, {id}, 1, 2)",
    "UPDATE lines SET product = 3 - product WHERE tenant = {tenant} AND id < 2",
    "INSERT INTO events (tenant) VALUES ({tenant})",
    "INSERT INTO events (tenant) VALUES ({tenant}), ({tenant}) RETURNING id",
]
OVER_ALL_SHARDS = [
    "SELECT count(*), sum(v) FROM {table}",
    "SELECT k FROM {table} ORDER BY v, k LIMIT 3",
    "SELECT k FROM {table} WHERE v = 7",
    "SELECT array_agg(k) FROM {table}",
]
IDS = count(100)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(tmp_path_factory.mktemp("requests")) as running:
        start_shard_groups(running, 6)
        with session(running.nodes[0]) as db:
            db.execute(SHOP)
            for table, shards in ("few", 3), ("many", 48):
                db.execute(f"CREATE TABLE {table} (k int PRIMARY KEY, v int)")
                db.execute(f"CREATE INDEX ON {table} (v)")
                db.execute(
                    f"SELECT create_distributed_table('{table}', 'k', shard_count => {shards})"
                )
                db.execute(f"INSERT INTO {table} SELECT k, k FROM generate_series(1, 300) k")
        wait_spread(running)
        yield running


def tenants_by_leader(cluster):
    """Return a tenant for each node, whose shard that node leads."""
    shard = "get_shard_id_for_distribution_column('orders', tenant)"
    with session(cluster.nodes[0]) as db:
        firsts = db.execute(f"SELECT {shard}, min(tenant) FROM orders GROUP BY 1").fetchall()
    groups = {it["shard"]: it["group"] for it in get(cluster.nodes[0], "/v1/shards")}
    return {leader_of(cluster, groups[shard]): tenant for shard, tenant in firsts}


@pytest.fixture
def apart(cluster):
    """Give a gateway, and a tenant whose leader is neither that nor the leader of group 2."""
    gateway, leader = (it for it in cluster.nodes if it is not leader_of(cluster, ROWS_GROUP))
    return gateway, tenants_by_leader(cluster)[leader]


def counts(cluster, name):
    return [metric(node, f"phantomdb_{name}_total") for node in cluster.nodes]


def cost(cluster, name, run):
    """Return the growth of a counter on all nodes by `run`, once that has been planned.

    Background work can only add to a counter, so the least of some runs is the cost.
    """
    costs = []
    for _ in range(4):
        before = counts(cluster, name)
        run()
        costs.append(sum(counts(cluster, name)) - sum(before))
    return min(costs[1:])


@pytest.mark.parametrize(
    ("statement", "requests"), [*((it, 1) for it in PINNED), *((it, 2) for it in WITH_SHARED_DATA)]
)
def test_a_statement_of_one_tenant_takes_one_request_and_one_for_shared_data(
    cluster, apart, statement, requests
):
    gateway, tenant = apart
    with session(gateway) as db:

        def run():
            db.execute(statement.format(tenant=tenant, id=next(IDS)), prepare=False)

        assert cost(cluster, "leader_requests", run) == requests


@pytest.mark.parametrize("statement", [WITH_SHARED_DATA[0], *WITH_SHARED_DATA[2::2]])
def test_concurrent_statements_share_their_request_for_shared_data(cluster, apart, statement):
    (gateway, tenant), clients, each = apart, 16, 20

    def run(_):
        with session(gateway) as db:
            for _ in range(each):
                db.execute(statement.format(tenant=tenant, id=next(IDS)), prepare=False)

    before = sum(counts(cluster, "leader_requests"))
    with ThreadPoolExecutor(clients) as threads:
        list(threads.map(run, range(clients)))
    assert sum(counts(cluster, "leader_requests")) - before < 1.7 * clients * each


@pytest.mark.parametrize("query", OVER_ALL_SHARDS)
def test_the_messages_of_a_query_do_not_grow_with_its_shards(cluster, query):
    with session(cluster.nodes[0]) as db:
        few, many = (
            cost(cluster, "peer_requests", lambda it=it: db.execute(query.format(table=it)))
            for it in ("few", "many")
        )
    assert 0 < many <= few


def test_serializable_tenants_of_different_shards_do_not_conflict(cluster):
    tenants = list(tenants_by_leader(cluster).values())[:2]
    with session(cluster.nodes[0]) as a, session(cluster.nodes[1]) as b:
        for statement in ["BEGIN ISOLATION LEVEL SERIALIZABLE", *PINNED, *WITH_SHARED_DATA]:
            for db, tenant in zip((a, b), tenants, strict=True):
                db.execute(statement.format(tenant=tenant, id=next(IDS)))
        assert [result(db, "COMMIT") for db in (a, b)] == ["COMMIT", "COMMIT"]


def test_a_tenant_is_served_while_other_shards_are_down(tmp_path):
    with running_cluster(tmp_path) as cluster:
        with session(cluster.nodes[0]) as db:
            db.execute("SET phantom.shard_copies = 1")
            db.execute(SHOP)
        wait_spread(cluster)
        tenants, gateway = tenants_by_leader(cluster), leader_of(cluster, ROWS_GROUP)
        serving, lost = (it for it in cluster.nodes if it is not gateway)
        lost.kill()
        with session(gateway) as db:
            for statement in PINNED + WITH_SHARED_DATA:
                db.execute(statement.format(tenant=tenants[serving], id=next(IDS)))
            assert result(db, f"SELECT count(*) FROM events WHERE tenant = {tenants[serving]}") == [
                (3,)
            ]
            db.execute("SET statement_timeout = '1s'")
            assert result(db, PINNED[0].format(tenant=tenants[lost])) == "57014"
