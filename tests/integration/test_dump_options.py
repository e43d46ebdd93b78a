"""pg_dump keeps generated columns, INCLUDE, extensions, owners of schemas, and grouping views."""

import subprocess

from kit.databases import Database, fresh_database

from phantomdb.tools.processes import NodeProcess

TABLES = """
CREATE EXTENSION "uuid-ossp";
CREATE EXTENSION pgcrypto;
CREATE SCHEMA shop AUTHORIZATION CURRENT_USER;
CREATE TABLE shop.items (
    id uuid PRIMARY KEY DEFAULT uuid_generate_v4(),
    total numeric(8,2) GENERATED ALWAYS AS (n * price) STORED,
    name text NOT NULL, n int, price numeric(6,2),
    folded text GENERATED ALWAYS AS (lower(name) || '!') STORED NOT NULL,
    hash bytea GENERATED ALWAYS AS (digest(name, 'sha256')) STORED,
    UNIQUE (folded) INCLUDE (n)
);
CREATE INDEX ON shop.items (total DESC) INCLUDE (name, n) WHERE n > 0;
CREATE TABLE copied (LIKE shop.items INCLUDING ALL);
INSERT INTO shop.items VALUES (uuid_nil(), DEFAULT, 'Tea', 3, 1.5);
"""
#: PostgreSQL would print the view otherwise, and keep UNLOGGED.
MORE = """
CREATE UNLOGGED TABLE scratch (k int);
CREATE VIEW totals AS
    SELECT name, GROUPING(name) AS level, stddev_pop(i.n), max(c.n),
        percentile_cont(0.5) WITHIN GROUP (ORDER BY total) AS median
    FROM shop.items i LEFT JOIN (SELECT n FROM copied) c ON c.n = (SELECT i.n)
    GROUP BY ROLLUP (name) ORDER BY level FETCH FIRST 2 ROWS WITH TIES;
"""
WRITE = "INSERT INTO shop.items (name, n, price) VALUES ('Jam', 2, 2) RETURNING total, folded"


def dump(database: Database, *options: str) -> str:
    """Return a dump without its versions and its random key."""
    run = ["pg_dump", *options, database.url]
    done = subprocess.run(run, check=False, capture_output=True, text=True, timeout=120)
    assert (done.returncode, done.stderr) == (0, "")
    of_this_run = ("-- Dumped", r"\restrict", r"\unrestrict")
    return "\n".join(it for it in done.stdout.splitlines() if not it.startswith(of_this_run))


def restore(database: Database, script: str) -> None:
    run = ["psql", "-X", "-v", "ON_ERROR_STOP=1", database.url]
    done = subprocess.run(
        run, input=script, check=False, capture_output=True, text=True, timeout=120
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_a_restored_database_dumps_alike(node: NodeProcess) -> None:
    with fresh_database(node.pg.port) as first, fresh_database(node.pg.port, "second") as second:
        restore(first, TABLES + MORE)
        dumped = dump(first)
        restore(second, dumped)
        assert dump(second) == dumped
        asked = [it.psql("-At", "-c", WRITE, "-c", "TABLE totals") for it in (first, second)]
        assert asked[0] == asked[1]
        assert asked[0][1].startswith("4.00|jam!\n")


def test_the_dump_is_postgresqls(oracle: int, node: NodeProcess) -> None:
    with fresh_database(oracle) as theirs, fresh_database(node.pg.port) as ours:
        restore(theirs, TABLES)
        restore(ours, TABLES)
        options = ("--inserts", "--no-comments")  # PostgreSQL's extensions come with comments.
        assert dump(ours, *options) == dump(theirs, *options)
