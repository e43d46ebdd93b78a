"""A row that a query does not need cannot fail, although its batch is computed at once.

These answers depend on the order of rows, so they are not in a SQL file, which also runs on shards.
"""

import psycopg
import pytest
from kit.sql.databases import fresh_database
from kit.sql.sqlfile import assert_same_answers

TABLES = """
CREATE TABLE unparsed (k int PRIMARY KEY, s text);
INSERT INTO unparsed
SELECT k, CASE k WHEN 40 THEN 'forty' ELSE k::text END FROM generate_series(1, 60) k;
CREATE TABLE vacant (k int PRIMARY KEY);
CREATE TABLE large (k int PRIMARY KEY, s text);
INSERT INTO large SELECT g, g FROM generate_series(1, 4000) g;
ANALYZE unparsed, vacant, large
"""
PARSED = "WITH w AS MATERIALIZED (SELECT k, s::int AS n FROM unparsed)"
FILTERED = "WITH w AS MATERIALIZED (SELECT k FROM unparsed WHERE s::int > 0)"
COPIED = "WITH w AS MATERIALIZED (SELECT k, s FROM unparsed)"
#: In most groups, the last statement needs the failing row.
STATEMENTS = {
    "select list": [
        f"{PARSED} SELECT * FROM w LIMIT 1",
        f"{PARSED} SELECT * FROM w WHERE k = 39 LIMIT 1",
        f"{PARSED} SELECT * FROM w WHERE k >= 39 LIMIT 2",
    ],
    "scan": [
        f"{FILTERED} SELECT * FROM w WHERE k = 39 LIMIT 1",
        f"{FILTERED} SELECT * FROM w WHERE k = 39",
    ],
    "filter": [
        f"{COPIED} SELECT k FROM w WHERE s::int = 39 LIMIT 1",
        f"{COPIED} SELECT k FROM w WHERE s::int = 39 LIMIT 2",
    ],
    "shared rows": [
        f"{PARSED} SELECT (SELECT n FROM w LIMIT 1), (SELECT n FROM w WHERE k = 39 LIMIT 1)",
        f"{PARSED} SELECT (SELECT n FROM w LIMIT 1), (SELECT n FROM w WHERE k = 41 LIMIT 1)",
    ],
    "exists": [
        "SELECT EXISTS (SELECT FROM unparsed WHERE s::int = 39)",
        "SELECT EXISTS (SELECT FROM unparsed WHERE s::int = 41)",
    ],
    "correlated": [
        f"""SELECT sum((SELECT k FROM unparsed WHERE s::int > g LIMIT 1))
        FROM generate_series(1, {last}) g"""
        for last in (38, 39)
    ],
    "first failing row": [
        "SELECT 1 / (k - 50), s::int FROM unparsed",
        "SELECT s::int, 1 / (k - 30) FROM unparsed",
        "SELECT s::int, 1 / (k - 40) FROM unparsed",
        "SELECT 1 / (k - 1) FROM unparsed",
        "SELECT k FROM unparsed WHERE 1 / (k - 50) < 5 AND length(s::int::text) > 0",
    ],
    "into": [
        "DO $$ DECLARE n int; BEGIN SELECT s::int INTO n FROM unparsed; END $$",
        "DO $$ DECLARE n int; BEGIN EXECUTE 'SELECT s::int FROM unparsed' INTO n; END $$",
        "DO $$ DECLARE n int; BEGIN EXECUTE 'SELECT s::int FROM unparsed' INTO STRICT n; END $$",
        "DO $$ DECLARE n int; BEGIN EXECUTE 'SELECT k FROM unparsed' INTO STRICT n; END $$",
        """DO $$ DECLARE n int; total int; BEGIN
            EXECUTE 'SELECT g FROM generate_series(7, 5000) g' INTO n;
            GET DIAGNOSTICS total = ROW_COUNT;
            RAISE NOTICE '% of %', n, total;
        END $$""",
    ],
    "empty join": [
        f"{PARSED} SELECT * FROM vacant JOIN w USING (k)",
        f"{PARSED} SELECT * FROM vacant LEFT JOIN w USING (k)",
        f"{PARSED} SELECT * FROM large JOIN w USING (k) WHERE length(large.s) > 9",
        """CREATE FUNCTION counted(int) RETURNS bigint STABLE LANGUAGE plpgsql
        AS $$ BEGIN RETURN (SELECT count(*) FROM vacant); END $$""",
        f"{PARSED} SELECT counted(k) FROM large JOIN w USING (k) WHERE length(large.s) > 9",
        f"{PARSED} SELECT * FROM (SELECT k FROM unparsed WHERE s <> s) a LEFT JOIN w USING (k)",
        f"{PARSED} SELECT sum(n) FROM unparsed a LEFT JOIN w USING (k)",
    ],
}


@pytest.mark.parametrize("name", STATEMENTS)
def test_only_needed_rows_fail(oracle, node, name):
    ports = (oracle, node.pg.port)
    with fresh_database(oracle) as made, fresh_database(node.pg.port):
        assert_same_answers(ports, made.name, [TABLES, *STATEMENTS[name]])


def test_a_failed_side_of_a_join_leaves_no_writes(node):
    with fresh_database(node.pg.port) as made, made.connect() as db:
        db.execute(TABLES)
        db.execute("""
            CREATE FUNCTION logged(k int) RETURNS int LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO vacant VALUES (k); RETURN k; END $$""")
        with pytest.raises(psycopg.errors.InvalidTextRepresentation):
            db.execute("""
                WITH w AS MATERIALIZED (SELECT logged(k) AS k, s::int AS n FROM unparsed)
                SELECT * FROM large JOIN w USING (k) WHERE length(large.s) > 9""")
        assert db.execute("SELECT count(*) FROM vacant").fetchone() == (0,)
