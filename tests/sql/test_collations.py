"""Collations: what indexes serve, glibc's order, dumps, and the combinations that are refused."""

import os
import re
import subprocess
from pathlib import Path

import psycopg
import pytest
from kit.sql.databases import fresh_database
from kit.sql.postgres import POSTGRES_BIN

ANY_CASE = """CREATE COLLATION any_case
    (provider = icu, locale = 'und-u-ks-level2', deterministic = false)"""
NAMES = [
    *("Zoe", "adam", "Émile", "emil", "Åke", "Öl", "ol", "Straße", "Strasse", "straw", "10", "9"),
    *("de la Cruz", "Delaney", "d'Arcy", "dart", "a-d", "ac", "_b", "a.z@x", "ñu", "nz", "Жук"),
]


@pytest.fixture
def english(node):
    with fresh_database(node.pg.port, "english", options="LOCALE 'en_US.UTF-8'") as database:
        yield database


@pytest.fixture
def db(english):
    with english.connect() as connection:
        connection.execute(ANY_CASE)
        yield connection


@pytest.mark.parametrize("shards", [0, 2])
def test_an_index_serves_the_order_and_the_equality_of_its_collation(db, shards):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, name text, email text COLLATE any_case UNIQUE)")
    db.execute("CREATE INDEX ON t (name)")
    db.execute("INSERT INTO t SELECT g, 'N' || g, 'M' || g FROM generate_series(1, 3000) g")
    if shards:
        db.execute(f"SELECT create_distributed_table('t', 'id', shard_count => {shards})")
    db.execute("ANALYZE t")
    for query, expected in {
        "id FROM t ORDER BY name LIMIT 2": [1, 10],
        "max(name) FROM t": ["N999"],
        "id FROM t WHERE name BETWEEN 'n998' AND 'n999'": [998],
        "id FROM t WHERE name = 'N7'": [7],
        "id FROM t ORDER BY email LIMIT 2": [1, 10],
        "id FROM t WHERE email = 'm7'": [7],
        "b.id FROM t a JOIN t b USING (name) WHERE a.id = 7 ORDER BY a.id LIMIT 1": [7],
    }.items():
        assert [it for (it,) in db.execute(f"SELECT {query}")] == expected
        plan = str(db.execute(f"EXPLAIN ANALYZE SELECT {query}").fetchall())
        assert 0 < sum(map(int, re.findall(r"Keys Read: (\d+)", plan))) < 50, plan

    equal = "SELECT -g, '', 'm' || g FROM generate_series(1, 50) g"
    assert db.execute(f"INSERT INTO t {equal} ON CONFLICT DO NOTHING").rowcount == 0


@pytest.mark.slow
@pytest.mark.parametrize("locale", ["en_US", "de_DE", "sv_SE"])
def test_names_sort_as_in_glibc(db, tmp_path: Path, locale):
    command = ["localedef", "-i", locale, "-f", "UTF-8", tmp_path / locale]
    subprocess.run(command, check=True, timeout=120)
    environment = os.environ | {"LOCPATH": str(tmp_path), "LC_ALL": locale}
    theirs = subprocess.check_output(["sort"], input="\n".join(NAMES), text=True, env=environment)
    ours = db.execute(f'SELECT unnest(%s::text[]) COLLATE "{locale}" ORDER BY 1', [NAMES])
    assert [it for (it,) in ours] == theirs.splitlines()


def test_a_dump_keeps_the_locale_and_the_collations(english, db, node):
    db.execute("CREATE TABLE t (a text, b text COLLATE any_case); INSERT INTO t VALUES ('a', 'a')")
    command = [POSTGRES_BIN / "pg_dump", "--create", english.url]
    dump = subprocess.check_output(command, timeout=60)
    with fresh_database(node.pg.port, "restored") as restored:
        script = b"DROP DATABASE restored;\n" + dump.replace(b"english", b"restored")
        command = [POSTGRES_BIN / "psql", "-Xq", "-vON_ERROR_STOP=1", english.url]
        subprocess.run(command, input=script, check=True, timeout=60)
        with restored.connect() as copy:
            query = "SELECT a < 'B', b = 'A', current_setting('lc_collate') FROM t"
            assert copy.execute(query).fetchall() == [(True, True, "en_US.UTF-8")]


def test_what_would_compare_bytes_instead_is_refused(db):
    db.execute("CREATE TABLE t (a text COLLATE any_case UNIQUE)")
    db.execute("CREATE FUNCTION is_a(text) RETURNS bool LANGUAGE sql AS $$SELECT $1 = 'a'$$")
    assert db.execute("SELECT is_a('A' COLLATE any_case)").fetchone() == (True,)
    for statement in (
        "ALTER TABLE t ADD PRIMARY KEY (a)",
        "CREATE TABLE u (a text REFERENCES t (a))",
        "SELECT create_distributed_table('t', 'a', shard_count => 2)",
        "CREATE TABLE u (LIKE t) PARTITION BY LIST (a)",
        "CREATE TABLE u (a text) PARTITION BY RANGE (a)",
        "TABLE t UNION TABLE t",
        "WITH RECURSIVE r AS (TABLE t UNION TABLE r) TABLE r",
        "SELECT count(DISTINCT (a, 1)) FROM t",
        "SELECT a FROM t ORDER BY ROW(a, 1)",
        "SELECT mode() WITHIN GROUP (ORDER BY a) FROM t",
        "SELECT min(a ORDER BY length(a)) FROM t",
        "CREATE COLLATION c (provider = icu, locale = 'en-u-kr-latn-digit')",
    ):
        with pytest.raises(psycopg.errors.FeatureNotSupported):
            db.execute(statement)


@pytest.mark.parametrize(
    "user",
    [
        "TABLE t (a text COLLATE any_case)",
        "TABLE t (a text CHECK (a COLLATE any_case <> 'x'))",
        "VIEW t AS SELECT 'a' COLLATE any_case = 'A' AS same",
    ],
)
def test_a_collation_in_use_is_not_dropped(db, user):
    db.execute(f"CREATE {user}")
    with pytest.raises(psycopg.errors.DependentObjectsStillExist):
        db.execute("DROP COLLATION any_case")
    db.execute("DROP SCHEMA public CASCADE")
    assert db.execute("SELECT FROM pg_collation WHERE collname = 'any_case'").rowcount == 0
