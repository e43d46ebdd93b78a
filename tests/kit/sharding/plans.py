"""Distributed plans in tests: what EXPLAIN says of them, and the answers without them."""

from collections import Counter

#: 40 tenants with 5 events each. `visits` is distributed by another column, in other shards.
TENANTS = """
    CREATE TABLE kinds (kind int PRIMARY KEY, label text);
    CREATE TABLE tenants (tenant int PRIMARY KEY, plan int, email text UNIQUE);
    CREATE TABLE events (tenant int, id int, kind int, amount int, PRIMARY KEY (tenant, id));
    CREATE TABLE visits (visit int PRIMARY KEY, tenant int);
    INSERT INTO kinds VALUES (0, 'note'), (1, 'task'), (2, 'call'), (3, 'unused');
    INSERT INTO tenants SELECT n, n % 4, n || '@example.com' FROM generate_series(1, 40) n;
    INSERT INTO events
        SELECT n, id, (n + id) % 3, n * id FROM generate_series(1, 40) n, generate_series(1, 5) id;
    INSERT INTO visits SELECT n, n % 30 FROM generate_series(1, 90) n;
"""
DISTRIBUTE_TENANTS = """
    SELECT create_reference_table('kinds');
    SELECT create_distributed_table('tenants', 'tenant', shard_count => 6);
    SELECT create_distributed_table('events', 'tenant', colocate_with => 'tenants');
    SELECT create_distributed_table('visits', 'visit', shard_count => 4);
"""
#: A query over those tables for each strategy, with the strategies of its plan's steps.
STRATEGIES = {
    "SELECT plan, sum(id) FROM tenants JOIN events USING (tenant) WHERE tenant = 7 GROUP BY 1": [
        "single shard"
    ],
    "SELECT kind, count(*), avg(amount) FROM events GROUP BY 1": ["partial aggregate"],
    "SELECT count(*), count(DISTINCT kind), sum(DISTINCT tenant) FROM events": [
        "partial aggregate"
    ],
    "SELECT count(*), count(DISTINCT kind) FROM events WHERE id < 0": ["partial aggregate"],
    "SELECT tenant, sum(amount) FROM events GROUP BY 1 HAVING sum(amount) > 99": ["whole groups"],
    "SELECT tenant, rank() OVER (PARTITION BY tenant ORDER BY id) FROM events": [
        "whole partitions"
    ],
    "SELECT tenant, id FROM events ORDER BY amount DESC, 1, 2 LIMIT 5 OFFSET 3": ["top-k"],
    "SELECT id FROM events ORDER BY 1 LIMIT 9223372036854775807 OFFSET 190": ["top-k"],
    "SELECT DISTINCT kind FROM events": ["distinct"],
    "SELECT string_agg(id::text, '' ORDER BY amount, id) FROM events WHERE kind = 1": [
        "gather rows"
    ],
    "SELECT plan, sum(amount) FROM tenants JOIN events USING (tenant) GROUP BY 1": [
        "colocated join, partial aggregate"
    ],
    "SELECT plan FROM tenants t WHERE EXISTS (SELECT FROM events WHERE tenant = t.tenant)": [
        "colocated join, gather rows"
    ],
    "SELECT avg(n) FROM (SELECT tenant, sum(id) n FROM events GROUP BY 1) s": ["partial aggregate"],
    "SELECT label, count(*) FROM events JOIN kinds USING (kind) GROUP BY 1": [
        "reference join, partial aggregate"
    ],
    "SELECT label, count(id) FROM kinds LEFT JOIN events USING (kind) GROUP BY 1": ["gather rows"],
    "SELECT kind, count(*) FROM events JOIN visits USING (tenant) GROUP BY 1": [
        "broadcast join, partial aggregate"
    ],
    "SELECT kind, (SELECT max(amount) FROM events) FROM kinds": ["partial aggregate"],
    "SELECT plan FROM tenants WHERE email = '7@example.com'": ["spanning"],
    "SELECT array_agg(amount) FROM events": ["spanning"],
    "SELECT count(*) FROM events WHERE random() < 2": ["spanning"],
}


def placements(db, sql, values=None, *, analyze=False):
    """Return the steps of a query's plan that name a strategy, outermost first."""
    [([explained],)] = db.execute(f"EXPLAIN (FORMAT JSON, ANALYZE {analyze}) {sql}", values)
    found, pending = [], [explained["Plan"]]
    while pending:
        step = pending.pop(0)
        found += [step] if "Strategy" in step else []
        pending += step.get("Plans", [])
    return found


def strategies(db, sql, values=None):
    return [step["Strategy"] for step in placements(db, sql, values)]


def planned_and_spanning(db, sql, values=None):
    """Run a query with and without pushdown at one timestamp, and return both lists of rows."""
    db.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    try:
        planned = db.execute(sql, values).fetchall()
        db.execute("SET LOCAL phantom.pushdown = off")
        return planned, db.execute(sql, values).fetchall()
    finally:
        db.execute("ROLLBACK")


def is_same_answer(sql, rows, others):
    """Compare rows in order if the query ends with ORDER BY, else as bags."""
    _, has_order, tail = sql.rpartition("ORDER BY")
    if has_order and tail.count("(") == tail.count(")"):
        return repr(rows) == repr(others)
    return Counter(map(repr, rows)) == Counter(map(repr, others))
