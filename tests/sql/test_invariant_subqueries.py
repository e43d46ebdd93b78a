"""A query that reads no outer value scans its table once, not once for each outer row."""

import pytest
from kit.cluster.gauges import metric
from kit.sql.databases import fresh_database

ROWS = 500
TABLE = f"""
CREATE TABLE t (k int PRIMARY KEY, v int);
INSERT INTO t SELECT g, g * 7 % {ROWS} FROM generate_series(1, {ROWS}) g;
ANALYZE t
"""
#: The outer scan, a lookup for each run, and at most two scans of the inner query.
KEYS_MAX = 10 * ROWS
STATEMENTS = {
    "scalar": "SELECT sum((SELECT k + (SELECT sum(v) FROM t))) FROM t",
    "condition": """
        SELECT sum((SELECT max(v) FROM t WHERE k = o.k AND v > (SELECT avg(v) FROM t))) FROM t o""",
    "set": """
        SELECT sum((SELECT max(v) FROM t WHERE k = o.k AND v NOT IN (SELECT v * 2 FROM t)))
        FROM t o""",
    "lateral": """
        SELECT sum(l.v) FROM t o, LATERAL (
            SELECT v FROM t WHERE k = o.k AND v > (SELECT avg(v) FROM t) LIMIT 1) l""",
    "recursion": """
        WITH RECURSIVE r (n) AS (
            SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < (SELECT max(v) FROM t))
        SELECT count(*) FROM r""",
    "with": """
        SELECT sum((WITH w AS (SELECT sum(v) AS s FROM t) SELECT w.s + x.s + k FROM w, w x))
        FROM t""",
    "all": "SELECT count(*) FROM t WHERE k > ALL (SELECT avg(v) FROM t GROUP BY v % 3)",
}


@pytest.mark.parametrize("name", STATEMENTS)
def test_keys_are_bounded_by_the_size_of_the_table(oracle, counted_node, name):
    with fresh_database(oracle) as made, made.connect() as db:
        db.execute(TABLE)
        wanted = db.execute(STATEMENTS[name]).fetchall()
    with fresh_database(counted_node.pg.port) as made, made.connect() as db:
        db.execute(TABLE)
        before = metric(counted_node, "phantomdb_keys_read_total")
        assert db.execute(STATEMENTS[name]).fetchall() == wanted
        assert ROWS <= metric(counted_node, "phantomdb_keys_read_total") - before <= KEYS_MAX
