"""A semi or anti join looks up only one row for each key."""

import pytest
from kit.cluster.gauges import metric
from kit.sql.databases import fresh_database

TABLES = """
CREATE TABLE customer (id int PRIMARY KEY);
CREATE TABLE sale (id int PRIMARY KEY, customer int);
CREATE INDEX ON sale (customer)
"""
ROWS = """
INSERT INTO customer SELECT generate_series(0, 29);
INSERT INTO sale SELECT k, k % 20 FROM generate_series(1, 10000) k;
ANALYZE
"""


@pytest.mark.parametrize("shards", [0, 3])
def test_one_row_proves_a_key(counted_node, shards):
    with fresh_database(counted_node.pg.port) as database, database.connect() as db:
        db.execute(TABLES)
        if shards:
            db.execute(f"SELECT create_distributed_table('sale', 'id', shard_count => {shards})")
        db.execute(ROWS)

        def count(test, condition="true"):
            sales = f"SELECT FROM sale WHERE customer = c.id AND {condition}"
            return db.execute(f"SELECT count(*) FROM customer c WHERE {test} ({sales})").fetchone()

        before = metric(counted_node, "phantomdb_keys_read_total")
        assert [count("EXISTS"), count("NOT EXISTS")] == [(20,), (10,)]
        assert metric(counted_node, "phantomdb_keys_read_total") - before < 1_000
        assert count("EXISTS", "id % 5000 > 4990") == (9,)
        assert count("EXISTS", "id > c.id * 1000") == (10,)
