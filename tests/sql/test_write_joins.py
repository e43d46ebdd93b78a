"""MERGE and writes through views look up the few rows that they join."""

import pytest
from kit.cluster.gauges import metric
from kit.transactions.waiting import connections

ROWS = 2000
SCHEMA = f"""
CREATE TABLE plain (id int PRIMARY KEY, n int);
CREATE TABLE split (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF split FOR VALUES FROM (0) TO (1000);
CREATE TABLE high PARTITION OF split DEFAULT;
CREATE TABLE few AS SELECT unnest(ARRAY[5, 1500]) AS item;
CREATE VIEW guarded WITH (security_barrier) AS SELECT * FROM plain WHERE n > 0;
INSERT INTO plain SELECT g, g FROM generate_series(1, {ROWS}) g;
INSERT INTO split TABLE plain
"""
UPDATE = "USING few ON id = item WHEN MATCHED THEN UPDATE SET n = 1"
UPSERT = f"{UPDATE} WHEN NOT MATCHED THEN INSERT VALUES (item)"
STATEMENTS = {
    "upsert": f"MERGE INTO plain {UPSERT}",
    "update of partitions": f"MERGE INTO split {UPDATE}",
    "upsert into partitions": f"MERGE INTO split {UPSERT}",
    "barrier and join": "UPDATE guarded SET n = 1 FROM few WHERE id = item",
    "barrier and computed key": "UPDATE guarded SET n = 1 FROM few WHERE id = item + 1",
    "barrier and IN": "UPDATE guarded SET n = 1 WHERE id IN (TABLE few)",
    "barrier and EXISTS": "UPDATE guarded SET n = 1 WHERE EXISTS (SELECT FROM few WHERE item = id)",
}


@pytest.fixture(scope="module")
def db(shared_node):
    with connections(shared_node) as (db,):
        db.execute(SCHEMA)
        db.execute("ANALYZE plain, split, few")
        yield db


@pytest.mark.parametrize("name", STATEMENTS)
def test_the_target_is_not_scanned(node, db, name):
    def keys_read():
        before = metric(node, "phantomdb_keys_read_total")
        assert db.execute(STATEMENTS[name]).rowcount == 2
        return metric(node, "phantomdb_keys_read_total") - before

    # A node's background work adds keys to some runs.
    assert min(keys_read() for _ in range(3)) < ROWS / 10
