"""A condition that tells equal values apart does not move below the operation that compares them.

PostgreSQL moves some of these conditions itself, so the reference is the query behind OFFSET 0.
"""

import pytest
from kit.sql.databases import fresh_database

#: Two equal values of each type, and a condition that only the second passes.
PAIRS = {
    "citext": ("ann", "Ann", "x = 'Ann'::text"),
    "citext[]": ("{ann}", "{Ann}", "x::text = '{Ann}'"),
    "numeric": ("1.0", "1.00", "scale(x) = 2"),
    "float8": ("0", "-0", "x::text = '-0'"),
    "interval": ("1 day", "24 hours", "extract(day FROM x) = 0"),
    "bpchar": ("a", "a ", "x LIKE 'a '"),
    "jsonb": ("[1.0]", "[1.00]", "x ->> 0 = '1.00'"),
    "numrange": ("[1.0,2)", "[1.00,2)", "scale(lower(x)) = 2"),
    "text COLLATE caseless": ("ann", "Ann", "x COLLATE \"C\" = 'Ann'"),
}
SET_OPERATIONS = [
    f"SELECT x FROM t WHERE k = {left} {operation} SELECT x FROM t WHERE k = {3 - left}"
    for operation in ("UNION", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL")
    for left in (1, 2)
]
GROUPINGS = [
    "SELECT DISTINCT x FROM t",
    "SELECT DISTINCT ON (x) x, k FROM t ORDER BY x, k",
    "SELECT x, count(*) FROM t GROUP BY x",
    "SELECT x, count(*) OVER (PARTITION BY x) FROM t",
]


@pytest.fixture(scope="module")
def database(shared_node):
    with fresh_database(shared_node.pg.port) as made:
        with made.connect() as db:
            db.execute("""CREATE EXTENSION citext; CREATE COLLATION caseless
                (provider = icu, locale = 'und-u-ks-level2', deterministic = false)""")
        yield made


@pytest.mark.parametrize("kind", PAIRS)
def test_a_condition_does_not_split_equal_values(database, kind):
    first, second, condition = PAIRS[kind]
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(f"CREATE TABLE t (k int PRIMARY KEY, x {kind})")
        db.execute(f"INSERT INTO t VALUES (1, '{first}'), (2, '{second}')")
        for query in GROUPINGS + ([] if "COLLATE" in kind else SET_OPERATIONS):
            for passes in (condition, f"NOT ({condition})"):
                found, wanted = (
                    db.execute(f"SELECT s::text FROM ({it}) s WHERE {passes}").fetchall()
                    for it in (query, f"{query} OFFSET 0")
                )
                assert found == wanted, (query, passes)


def test_a_value_that_is_computed_from_a_key_does_not_split_its_group(database):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute("CREATE TABLE t AS VALUES (1.0), (1.00)")
        groups = "SELECT column1::text AS shown, count(*) AS n FROM t GROUP BY column1"
        assert db.execute(f"SELECT n FROM ({groups}) s WHERE shown = '1.0'").fetchall() == [(2,)]


@pytest.mark.parametrize("kind", ["citext", "numeric", "float8"])
@pytest.mark.parametrize("query", [GROUPINGS[0], *GROUPINGS[2:], "TABLE t EXCEPT TABLE t"])
def test_a_comparison_still_reaches_the_index(database, kind, query):
    with database.connect() as db, db.transaction(force_rollback=True):
        db.execute(f"CREATE TABLE t (x {kind}); CREATE INDEX by_x ON t (x)")
        plan = db.execute(f"EXPLAIN SELECT * FROM ({query}) s WHERE x = '1'")
        assert "by_x" in str(plan.fetchall())
