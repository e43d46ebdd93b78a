"""pg_dump keeps generated columns, INCLUDE, extensions, owners of schemas, and grouping views."""

import subprocess

import pytest
from kit.sql.databases import Database, fresh_database

from phantomdb.tools.processes import NodeProcess

pytestmark = pytest.mark.slow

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
CREATE UNLOGGED TABLE scratch (k serial, n int GENERATED ALWAYS AS IDENTITY);
ALTER SEQUENCE scratch_n_seq SET LOGGED;
CREATE DOMAIN weight AS int CONSTRAINT positive CHECK (VALUE > 0);
COMMENT ON CONSTRAINT positive ON DOMAIN weight IS 'in grams';
CREATE TYPE parcel AS (id int, label text, mass weight);
CREATE TABLE parcels OF parcel (label DEFAULT '?', PRIMARY KEY (id) INCLUDE (label));
CREATE INDEX parcels_lower ON parcels (lower(label));
ALTER INDEX parcels_lower ALTER 1 SET STATISTICS 50;
CREATE FUNCTION label_of(parcels) RETURNS text LANGUAGE sql AS 'SELECT $1.label';
CREATE EXTENSION bloom;
CREATE INDEX ON parcels USING bloom (id, label) WITH (length = 64);
"""
#: PostgreSQL would print the view otherwise.
MORE = """
CREATE TABLE spans (at timestamptz(3), day interval day to second, zone float8 DEFAULT 1e5)
    PARTITION BY HASH (at);
CREATE TABLE span PARTITION OF spans FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE INDEX ON scratch (abs(k)) WITH (fillfactor = 50);
CREATE FUNCTION one(n bit varying DEFAULT b'1') RETURNS TABLE (x float8) BEGIN ATOMIC SELECT 1; END;
CREATE VIEW totals AS
    SELECT name, GROUPING(name) AS level, stddev_pop(i.n), max(c.n),
        percentile_cont(0.5) WITHIN GROUP (ORDER BY total) AS median
    FROM shop.items i LEFT JOIN (SELECT n FROM copied) c ON c.n = (SELECT i.n)
    GROUP BY ROLLUP (name) ORDER BY level FETCH FIRST 2 ROWS WITH TIES;
"""
QUOTINGS = [[], ["--quote-all-identifiers"]]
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


@pytest.mark.parametrize("quoting", QUOTINGS)
def test_a_restored_database_dumps_alike(node: NodeProcess, quoting: list[str]) -> None:
    with fresh_database(node.pg.port) as first, fresh_database(node.pg.port, "second") as second:
        restore(first, TABLES + MORE)
        dumped = dump(first)
        restore(second, dump(first, *quoting))
        assert dump(second) == dumped
        asked = [it.psql("-At", "-c", WRITE, "-c", "TABLE totals") for it in (first, second)]
        assert asked[0] == asked[1]
        assert asked[0][1].startswith("4.00|jam!\n")


@pytest.mark.parametrize("quoting", QUOTINGS)
def test_the_dump_is_postgresqls(oracle: int, node: NodeProcess, quoting: list[str]) -> None:
    with fresh_database(oracle) as theirs, fresh_database(node.pg.port) as ours:
        restore(theirs, TABLES)
        restore(ours, TABLES)
        options = ("--inserts", "--no-comments")  # PostgreSQL's extensions come with comments.
        assert dump(ours, *options, *quoting) == dump(theirs, *options, *quoting)


HINTED = """
CREATE TABLE kinds (code numeric PRIMARY KEY WITH (fillfactor = 80))
    WITH (autovacuum_enabled = off);
CREATE TABLE things (
    id int PRIMARY KEY, kind int REFERENCES kinds, note text, maker regprocedure,
    seen timestamptz DEFAULT clock_timestamp(), code bpchar, CHECK (num_nonnulls(kind, note) > 0)
);
CREATE INDEX ON things (normalize(note)) WITH (fillfactor = 60, deduplicate_items = off);
ALTER TABLE things ALTER note SET STATISTICS 500, ALTER note SET (n_distinct = -0.5),
    ALTER note SET STORAGE EXTERNAL, ALTER note SET COMPRESSION lz4, CLUSTER ON things_pkey;
INSERT INTO kinds VALUES (1.0);
INSERT INTO things VALUES (1, 1, 'a', 'lower(text)', '2020-01-01', 'abc');
"""
SAMPLED = """
CREATE VIEW joined AS
    SELECT j.note, u.id, s.kind, corr(j.id, j.kind) OVER ()
    FROM (things JOIN kinds k ON k.code = kind) AS j (id, kind),
        things a JOIN things b USING (id) AS u,
        things s TABLESAMPLE BERNOULLI (100) REPEATABLE (1);
ALTER TABLE things RENAME note TO remark;
ALTER TABLE things RENAME kind TO sort;
"""


def test_hints_and_converted_keys_are_dumped_as_by_postgresql(
    node: NodeProcess, oracle: int
) -> None:
    with fresh_database(node.pg.port) as ours, fresh_database(oracle) as theirs:
        for database in (ours, theirs):
            restore(database, HINTED.replace("normalize(note)", "lower(note)"))
        assert dump(ours) == dump(theirs)


def test_hints_and_views_with_aliases_and_samples_are_restored(node: NodeProcess) -> None:
    with fresh_database(node.pg.port) as first, fresh_database(node.pg.port, "second") as second:
        restore(first, HINTED + SAMPLED)
        dumped = dump(first)
        restore(second, dumped)
        assert "SET STATISTICS 500" in dump(second)
        assert second.psql("-At", "-c", "TABLE joined") == (0, "a|1|1|\n", "")
