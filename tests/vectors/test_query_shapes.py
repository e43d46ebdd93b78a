"""Joins, subqueries, windows and partial indexes: the index serves them, with a scan's answers."""

import uuid

import psycopg
import pytest
from kit.cluster.nodes import wait_until
from kit.sql.vectors import searches

TABLES = """
CREATE TABLE papers (paper int PRIMARY KEY, year int);
CREATE TABLE chunks (id int, paper int, v vector(2), PRIMARY KEY (paper, id))"""
#: Chunks 2n and 2n + 1 lie at distance n from the origin. Every tenth paper is missing.
ROWS = """
INSERT INTO papers SELECT n, n % 3 FROM generate_series(0, 99) n WHERE n % 10 > 0;
INSERT INTO chunks SELECT n, n % 100, ARRAY[n / 2, 0] FROM generate_series(0, 1999) n;
ANALYZE"""
INDEX = "CREATE INDEX near ON chunks USING hnsw (v vector_l2_ops)"
D = "v <-> '[0,0]'"
FIRST = f"ORDER BY {D}, id LIMIT 5"
SERVED = [
    f"SELECT id, year FROM chunks JOIN papers USING (paper) {FIRST}",
    f"SELECT id FROM papers JOIN chunks USING (paper) WHERE year > 0 {FIRST} OFFSET 2",
    f"SELECT id, year FROM chunks LEFT JOIN papers USING (paper) {FIRST}",
    f"SELECT id FROM chunks WHERE paper IN (SELECT paper FROM papers WHERE year > 0) {FIRST}",
    f"""SELECT id FROM chunks c
        WHERE NOT EXISTS (SELECT FROM papers p WHERE p.paper = c.paper AND year = 1) {FIRST}""",
    f"SELECT id FROM chunks, generate_series(1, id % 3) {FIRST}",
    f"SELECT id, rank() OVER (ORDER BY {D}) FROM chunks {FIRST} OFFSET 1",
    f"SELECT id, dense_rank() OVER (ORDER BY {D}) r FROM chunks ORDER BY r, id DESC LIMIT 5",
    f"SELECT id, row_number() OVER (ORDER BY {D}, id) r FROM chunks ORDER BY r LIMIT 5",
    f"SELECT {D}, rank() OVER (ORDER BY {D}) FROM chunks LIMIT 5",
    f"""SELECT lag(id) OVER w, sum(year) OVER w FROM chunks JOIN papers USING (paper)
        WINDOW w AS (ORDER BY {D}, id ROWS 2 PRECEDING) {FIRST}""",
]
#: These read later rows, or rows without a vector.
SCANNED = [
    f"SELECT id, count(*) OVER () FROM chunks {FIRST}",
    f"SELECT id, count(*) OVER (ORDER BY {D}) FROM chunks {FIRST}",
    f"SELECT id, lead(id) OVER (ORDER BY {D}, id) FROM chunks {FIRST}",
    f"SELECT id, lag(id, -1) OVER (ORDER BY {D}, id) FROM chunks {FIRST}",
    f"SELECT id, percent_rank() OVER (ORDER BY {D}) FROM chunks {FIRST}",
    f"SELECT id, rank() OVER (ORDER BY {D}, id DESC) FROM chunks {FIRST}",
    f"SELECT id, rank() OVER (ORDER BY {D}) r FROM chunks ORDER BY r DESC, id LIMIT 5",
    f"SELECT id FROM papers FULL JOIN chunks USING (paper) {FIRST}",
]
#: The plan of these depends on estimates and on the placement.
OTHERS = [
    f"SELECT id FROM chunks JOIN papers USING (paper) WHERE id + year > 1900 {FIRST}",
    f"SELECT id FROM chunks JOIN papers USING (paper) {FIRST} FOR UPDATE",
    """SELECT p.paper, n.* FROM papers p, LATERAL (
          SELECT id + year, rank() OVER w, (SELECT count(*) FROM papers q WHERE q.paper < id)
          FROM chunks WINDOW w AS (ORDER BY v <-> ARRAY[p.paper, 0]::vector, id) ORDER BY 2 LIMIT 3
        ) n WHERE p.paper < 3 ORDER BY 1, 3""",
]


def rows(db, query, parameters=None):
    return db.execute(query, parameters).fetchall()


def plan(db, query):
    return str(rows(db, f"EXPLAIN {query}"))


@pytest.fixture(params=["local", "distributed"])
def chunks(db, request):
    db.execute(TABLES)
    for table in ("papers", "chunks") if request.param == "distributed" else ():
        db.execute(f"SELECT create_distributed_table('{table}', 'paper', shard_count => 2)")
    db.execute(ROWS)
    return db


@pytest.mark.slow
def test_joins_subqueries_and_ranks_use_the_index_and_keep_their_answers(chunks):
    expected = {it: rows(chunks, it) for it in SERVED + SCANNED + OTHERS}
    chunks.execute(INDEX)
    assert {it: rows(chunks, it) for it in expected} == expected
    assert [it for it in SERVED if set(searches(chunks, it)) != {"hnsw"}] == []
    assert [it for it in SCANNED if searches(chunks, it)] == []


def test_a_partial_index_has_only_its_rows_and_follows_their_changes(sharding_node, chunks):
    chunks.execute("ALTER TABLE chunks ADD is_late bool; UPDATE chunks SET is_late = id >= 1500")
    chunks.execute(INDEX.replace("near", "whole"))
    chunks.execute(f"{INDEX} WITH (m = 8) WHERE is_late")
    query = f"SELECT id FROM chunks WHERE is_late ORDER BY {D}, id LIMIT 2"
    # The whole index would propose too many early rows, and end in a scan.
    assert (set(searches(chunks, query)), rows(chunks, query)) == ({"hnsw"}, [(1500,), (1501,)])
    assert "using whole" in plan(chunks, query.replace("WHERE", "WHERE NOT"))

    chunks.execute("UPDATE chunks SET is_late = NOT is_late WHERE id IN (7, 1500)")
    assert rows(chunks, query) == [(7,), (1501,)]
    chunks.execute("DROP INDEX whole; ALTER TABLE chunks RENAME is_late TO late")
    chunks.execute("REINDEX INDEX near")
    query = query.replace("is_late", "late")
    wait_until(
        sharding_node, "the index is built again", lambda: set(searches(chunks, query)) == {"hnsw"}
    )
    assert rows(chunks, query) == [(7,), (1501,)]
    assert rows(chunks, query.replace("WHERE late", "")) == [(0,), (1,)]

    [(text,)] = rows(chunks, "SELECT pg_get_indexdef('near'::regclass)")
    assert text.endswith("USING hnsw (v vector_l2_ops) WITH (m='8') WHERE late")
    chunks.execute("ALTER TABLE chunks DROP late")
    assert rows(chunks, "SELECT to_regclass('near')") == [(None,)]


def test_a_parameter_decides_at_each_run_whether_a_partial_index_applies(chunks):
    chunks.execute(f"{INDEX} WHERE id >= 1500")
    query = f"SELECT id FROM chunks WHERE id >= %s::int ORDER BY {D}, id LIMIT 1"
    for least in (1500, 300, 1501, 400) * 3:
        assert rows(chunks, query, [least]) == [(least,)]


def test_ranks_count_only_the_rows_that_a_policy_shows(chunks):
    role = f"reader_{uuid.uuid4().hex}"
    chunks.execute(f"""{INDEX}; CREATE ROLE {role}; GRANT SELECT ON chunks TO {role};
        ALTER TABLE chunks ENABLE ROW LEVEL SECURITY;
        CREATE POLICY p ON chunks USING (id % 3 = 1)""")
    chunks.execute(f"SET ROLE {role}")
    query = f"SELECT id, rank() OVER (ORDER BY {D}) FROM chunks ORDER BY 2 LIMIT 2"
    assert rows(chunks, query) == [(1, 1), (4, 2)]


@pytest.mark.parametrize(
    ("predicate", "code"),
    [("random() > 0", "42P17"), ("absent", "42703"), ("id", "42804"), ("(SELECT true)", "0A000")],
)
def test_an_invalid_predicate_is_refused(db, predicate, code):
    db.execute(TABLES)
    with pytest.raises(psycopg.Error) as raised:
        db.execute(f"{INDEX} WHERE {predicate}")
    assert raised.value.sqlstate == code
