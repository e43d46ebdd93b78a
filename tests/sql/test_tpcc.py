"""TPC-C's transactions keep its consistency conditions, and read few keys (`bench/kit/tpcc`)."""

import pytest
from kit.cluster.gauges import metric
from kit.sql.databases import fresh_database
from kit.tpcc import data, driver

SCALE = data.Scale(2, items=2_000, customers=60)
CLIENTS, EACH = 4, 100
#: A stock level reads 200 lines and their stock, a delivery 300 lines, and a new order 40 rows.
KEYS_PER_TRANSACTION = 200


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("style", driver.STYLES)
def test_the_standard_mix_keeps_the_database_consistent(counted_node, style):
    with fresh_database(counted_node.pg.port) as made, made.connect() as db:
        data.create(db)
        data.load(db, SCALE)
        before = metric(counted_node, "phantomdb_keys_read_total")
        done = driver.run(made.url, style, SCALE, clients=CLIENTS, seconds=300, most=EACH)
        keys = metric(counted_node, "phantomdb_keys_read_total") - before
        assert (done.counts.total(), done.counts.keys()) == (CLIENTS * EACH, driver.MIX.keys())
        assert keys < KEYS_PER_TRANSACTION * CLIENTS * EACH
        assert data.violated_conditions(db) == []

        db.execute("UPDATE order_line SET ol_amount = 1 WHERE ol_o_id = 1")
        db.execute("DELETE FROM history WHERE h_c_id = 1")
        assert data.violated_conditions(db) == [8, 9, 10, 12]


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("style", driver.STYLES)
def test_the_standard_mix_keeps_a_distributed_database_consistent(sharding_cluster, style):
    with fresh_database(sharding_cluster.nodes[0].pg.port) as made, made.connect() as db:
        data.create(db)
        data.distribute(db)
        data.load(db, SCALE)
        done = driver.run(made.url, style, SCALE, clients=CLIENTS, seconds=300, most=EACH)
        assert done.counts.total() == CLIENTS * EACH
        assert data.violated_conditions(db) == []
