"""MERGE's clauses from PostgreSQL 17, and MERGE beside other sessions.

The oracle is older, so the results of version 17 are written out.
"""

from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.sql.layouts import LAYOUTS, layout_of
from kit.transactions.waiting import blocked, connections, result

PLAIN = "CREATE TABLE stock (id int PRIMARY KEY, n int)"
PARTITIONED = f"""{PLAIN} PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF stock FOR VALUES FROM (0) TO (3);
CREATE TABLE high (n int, id int NOT NULL);
ALTER TABLE stock ATTACH PARTITION high DEFAULT"""
TABLES = {
    "plain": PLAIN,
    "keyless": "CREATE TABLE stock (id int, n int)",
    "partitioned": PARTITIONED,
}
ROWS = "INSERT INTO stock VALUES (1, 10), (2, 20), (3, 30)"
MERGE = "MERGE INTO stock USING (VALUES (1, 0), (2, 5), (4, 7), (5, 8)) s (item, more) ON id = item"
UPSERT = """WHEN MATCHED THEN UPDATE SET n = n + more
WHEN NOT MATCHED THEN INSERT VALUES (item, more)"""


@pytest.fixture(params=TABLES)
def db(request, node):
    with connections(node) as (db,):
        db.execute(f"{TABLES[request.param]}; {ROWS}")
        yield db


@pytest.fixture(params=LAYOUTS)
def pair(request):
    layout = layout_of(request)
    with layout.sessions(2) as (a, b):
        a.execute(f"{PLAIN}; {ROWS}")
        layout.distribute(a, "stock")
        yield a, b


def rows(db, sql):
    return sorted(db.execute(sql).fetchall(), key=repr)


def test_returning_names_the_action_of_each_row(db):
    sql = f"""{MERGE} WHEN MATCHED AND more = 0 THEN DELETE
        WHEN NOT MATCHED AND item = 5 THEN DO NOTHING {UPSERT} RETURNING merge_action(), stock.*"""
    assert rows(db, sql) == [("DELETE", 1, 10), ("INSERT", 4, 7), ("UPDATE", 2, 25)]
    assert rows(db, "TABLE stock") == [(2, 25), (3, 30), (4, 7)]


def test_returning_shows_the_source_before_the_target(db):
    returned = rows(db, f"{MERGE} {UPSERT} RETURNING *")
    assert returned == [(1, 0, 1, 10), (2, 5, 2, 25), (4, 7, 4, 7), (5, 8, 5, 8)]


def test_a_row_that_a_trigger_skips_returns_no_source(db):
    db.execute("""
        CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
        CREATE TRIGGER skip BEFORE INSERT OR UPDATE ON stock
            FOR EACH ROW WHEN (new.id IN (1, 4)) EXECUTE FUNCTION skip()""")
    assert rows(db, f"{MERGE} {UPSERT} RETURNING item, id, (SELECT more)") == [(2, 2, 5), (5, 5, 8)]


def test_returning_shows_a_moved_row_under_its_new_key(db):
    sql = f"{MERGE} WHEN MATCHED THEN UPDATE SET id = id + 10 RETURNING item, id, n"
    assert rows(db, sql) == [(1, 11, 10), (2, 12, 20)]


def test_a_table_is_made_equal_to_its_source(pair):
    db, _ = pair
    sql = f"""{MERGE} WHEN MATCHED THEN UPDATE SET n = more
        WHEN NOT MATCHED BY TARGET THEN INSERT VALUES (item, more)
        WHEN NOT MATCHED BY SOURCE THEN DELETE"""
    assert result(db, sql) == "MERGE 5"
    assert rows(db, "TABLE stock") == [(1, 0), (2, 5), (4, 7), (5, 8)]


def test_a_missing_source_is_null_even_if_it_is_constant(db):
    sql = """MERGE INTO stock USING (SELECT 1 AS item) s ON id = item
        WHEN NOT MATCHED BY SOURCE AND n > 20 THEN DELETE
        WHEN NOT MATCHED BY SOURCE THEN UPDATE SET n = 0 RETURNING merge_action(), *, s::text"""
    assert rows(db, sql) == [("DELETE", None, 3, 30, None), ("UPDATE", None, 2, 0, None)]


def test_a_source_column_is_computed_only_for_rows_whose_action_reads_it(db):
    db.execute("CREATE TABLE imported (item, amount) AS VALUES (1, '11'), (2, 'none')")
    sql = """MERGE INTO stock USING (SELECT *, amount::int AS parsed FROM imported) s ON id = item
        WHEN MATCHED AND amount <> 'none' THEN UPDATE SET n = parsed RETURNING id, n"""
    assert rows(db, sql) == [(1, 11)]


def test_the_source_may_drain_another_table(db):
    db.execute("CREATE TABLE staged (item, more) AS VALUES (1, 1), (4, 4)")
    sql = f"""WITH s AS (DELETE FROM staged RETURNING *)
        MERGE INTO stock USING s ON id = item {UPSERT} RETURNING id, n"""
    assert rows(db, sql) == [(1, 11), (4, 4)]
    assert rows(db, "TABLE staged") == []


def test_a_clause_sees_only_its_own_names(db):
    assert result(db, f"{MERGE} WHEN NOT MATCHED BY SOURCE THEN UPDATE SET n = more") == "42703"
    assert result(db, f"{MERGE} WHEN MATCHED AND merge_action() = '' THEN DELETE") == "42601"


def test_a_merge_that_waited_chooses_its_actions_again(pair):
    a, b = pair
    b.execute("BEGIN; UPDATE stock SET n = 11 WHERE id = 1; DELETE FROM stock WHERE id = 2")
    finish = blocked(a, f"{MERGE} WHEN MATCHED AND n = 10 THEN DELETE {UPSERT}", observer=b)
    b.execute("COMMIT")
    assert finish() == "MERGE 4"
    assert rows(a, "TABLE stock") == [(1, 11), (2, 5), (3, 30), (4, 7), (5, 8)]


def test_a_row_without_an_action_is_not_locked(pair):
    a, b = pair
    with a.transaction():
        a.execute(f"{MERGE} WHEN MATCHED AND more > 0 THEN DELETE")
        assert rows(b, "SELECT id FROM stock FOR UPDATE SKIP LOCKED") == [(1,), (3,)]


def test_concurrent_merges_lose_no_update(pair):
    sql = f"MERGE INTO stock USING (VALUES (1, 1)) s (item, more) ON id = item {UPSERT} RETURNING n"
    with ThreadPoolExecutor(2) as threads:
        first, second = threads.map(lambda db: [rows(db, sql) for _ in range(10)], pair)
    assert sorted(first + second) == [[(n,)] for n in range(11, 31)]
