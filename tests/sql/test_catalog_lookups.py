"""A lookup in a system relation finds the rows that a scan of all of it finds."""

import re
from pathlib import Path

import pytest
from kit.sql.shop import shop
from psycopg.errors import FeatureNotSupported
from psycopg.sql import quote

RELATIONS = Path(__file__).parents[2] / "rust_core/sql/catalog/src/objects/system/relations.txt"
#: These have no rows. Their lookup decides whether a query is refused.
REFUSING = ["pg_stats_ext", "pg_stats_ext_exprs"]
LOOKUPS = [
    (relation, column)
    for relation, rest in re.findall(r"(?m)^pg_catalog (\w+) (.*)", RELATIONS.read_text())
    for column in re.findall(r"=(\w+)", rest)
    if relation not in REFUSING
]
#: Only the last values are tried, which are those of users' objects.
VALUES_MAX = 60


@pytest.fixture(scope="module")
def db(shared_node):
    with shop(shared_node.pg.port) as session:
        session.execute("INSERT INTO shop.events VALUES (1); ANALYZE shop.early")
        session.execute("CREATE STATISTICS shop.parity ON (id % 2) FROM shop.people")
        yield session


@pytest.mark.parametrize(("relation", "column"), LOOKUPS)
def test_each_value_of_a_lookup_column_finds_its_rows(db, relation, column):
    query = f"SELECT {column}, * FROM {relation}"
    rows = db.execute(query).fetchall()
    values = list(dict.fromkeys(row[0] for row in rows if row[0] is not None))
    for value in {values[0], *values[-VALUES_MAX:]}:
        found = db.execute(f"{query} WHERE {column} = {quote(str(value))}").fetchall()
        assert found == [row for row in rows if row[0] == value]


@pytest.mark.parametrize("relation", REFUSING)
def test_extended_statistics_are_refused_only_for_their_analysed_table(db, relation):
    query = f"SELECT * FROM {relation} WHERE tablename = %s"
    with db.transaction(force_rollback=True):
        db.execute("""
            CREATE TABLE shop.measured AS SELECT 1 k;
            CREATE STATISTICS shop.halves ON (k / 2) FROM shop.measured; ANALYZE shop.measured""")
        assert db.execute(query, ["early"]).fetchall() == []
        with pytest.raises(FeatureNotSupported):
            db.execute(query, ["measured"])


JOINED = "SELECT relname, conname FROM pg_class c {} JOIN pg_constraint k ON conrelid = c.oid {}"
CLAUSES = [
    "AND relname = 'people'",
    "AND conname = 'heavy'",
    "WHERE relname = 'orders'",
    "WHERE conname = 'heavy'",
    "WHERE conname = 'heavy' OR relname = 'early'",
    "WHERE coalesce(conname, 'none') = 'none'",
]
CONDITIONS = [
    "relname ~ '^(people)$'",
    "relname ~ '^(people|orders)$'",
    "relname LIKE 'p_ople'",
    r"relname LIKE 'people\_pkey'",
    "relname::varchar(3) = 'peo'",
    "relname::char(9) = 'people  '",
    "relname = ANY ('{people,NULL,cheap}')",
    "relname = ALL ('{}')",
    "relname NOT IN ('people', 'orders')",
    "oid::int = 1259",
    """relname IN (SELECT concat(conname, 'people') FROM pg_am
        LEFT JOIN pg_constraint ON conname = 'heavy' AND amname = 'heap')""",
    "relname IN (SELECT left(conname, -5) FROM pg_constraint WHERE conname = 'early_pkey')",
    "oid IN (SELECT conrelid FROM pg_constraint UNION SELECT 1259)",
    "oid = (SELECT max(conrelid) FROM pg_constraint)",
    "oid = (SELECT conrelid FROM pg_constraint WHERE conname = 'heavy')",
    "NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND relname = 'people')",
    "(SELECT count(*) FROM pg_constraint WHERE conrelid = c.oid AND relname = 'people') = 0",
]
SUBQUERIES = [
    "SELECT relname FROM pg_class ORDER BY 1 OFFSET 1",
    "SELECT relname, rank() OVER (ORDER BY relname) FROM pg_class",
    "SELECT DISTINCT ON (relkind) relname FROM pg_class ORDER BY relkind, 1",
    "SELECT relname, count(*) FROM pg_class GROUP BY ROLLUP (1)",
    "SELECT relname FROM pg_class EXCEPT ALL SELECT conname FROM pg_constraint",
]
QUERIES = [
    *(JOINED.format(kind, it) for kind in ("INNER", "LEFT", "RIGHT", "FULL") for it in CLAUSES),
    *(f"SELECT relname FROM pg_class c WHERE {it}" for it in CONDITIONS),
    *(f"SELECT * FROM ({it}) s WHERE relname IN ('orders', 'orders_pkey')" for it in SUBQUERIES),
]
#: No condition reaches a scan through LIMIT.
UNRESTRICTED = """WITH pg_class AS (TABLE pg_catalog.pg_class LIMIT 10000),
    pg_constraint AS (TABLE pg_catalog.pg_constraint LIMIT 10000)"""


@pytest.mark.parametrize("query", QUERIES)
def test_a_condition_leaves_out_only_rows_that_cannot_matter(db, query):
    wanted = sorted(map(repr, db.execute(f"{UNRESTRICTED} {query}")))
    assert sorted(map(repr, db.execute(query))) == wanted
