"""`hstore` and `tsquery` compare as in PostgreSQL, although their stored keys do not."""

import random

import psycopg
import pytest
from kit.sql.databases import fresh_database

WORDS = ["a", "b", "ab", "ba", "é"]
QUERIES = [
    "SELECT k FROM t ORDER BY v, k",
    "SELECT k FROM t ORDER BY v DESC, k DESC LIMIT 5",
    "SELECT min(k), count(*) FROM t GROUP BY v ORDER BY v",
    "SELECT count(DISTINCT v) FROM t",
    "SELECT count(*) FROM (SELECT v FROM t WHERE k < 99 EXCEPT SELECT v FROM t WHERE k > 99) s",
    "SELECT rank() OVER (ORDER BY v) FROM t ORDER BY k",
    "SELECT a.k, b.k FROM t a JOIN t b ON a.v = b.v WHERE a.k < 6 ORDER BY 1, 2",
    "SELECT (SELECT count(*) FROM t b WHERE b.v = a.v) FROM t a WHERE k < 30 ORDER BY k",
    "SELECT (SELECT count(*) FROM t b WHERE b.v < a.v) FROM t a WHERE k < 9 ORDER BY k",
    "SELECT k FROM t WHERE v IN (SELECT v FROM t WHERE k < 9) ORDER BY k",
]


def random_query(rng, depth=2):
    if not depth or rng.random() < 0.5:
        return rng.choice(["", "", "!"]) + rng.choice(WORDS) + rng.choice(["", ":*", ":A"])
    left, right = (random_query(rng, depth - 1) for _ in range(2))
    return f"({left} {rng.choice(['&', '|', '<->', '<2>'])} {right})"


def random_pairs(rng):
    keys = rng.sample([*WORDS, '""'], rng.randrange(3))
    return ",".join(key + "=>" + rng.choice([*WORDS, '""', "NULL"]) for key in keys)


@pytest.fixture
def both(oracle, shared_node):
    with (
        fresh_database(oracle) as wanted,
        fresh_database(shared_node.pg.port) as found,
        wanted.connect() as theirs,
        found.connect() as ours,
    ):
        for db in theirs, ours:
            db.execute("CREATE EXTENSION hstore")
        yield theirs, ours


@pytest.mark.slow
@pytest.mark.parametrize("value", ["v", "ARRAY[v]", "ROW(v)::wrapped"])
@pytest.mark.parametrize(("ty", "draw"), [("tsquery", random_query), ("hstore", random_pairs)])
def test_values_compare_alike_with_an_index_and_in_shards(both, ty, draw, value):
    theirs, ours = both
    rng = random.Random(1)
    rows = ", ".join(f"({k}, '{draw(rng)}'::{ty})" for k in range(300))
    for db in both:
        db.execute(f"CREATE TYPE wrapped AS (v {ty})")
        db.execute(f"CREATE TABLE t AS SELECT k, {value} AS v FROM (VALUES {rows}) s (k, v)")
    # A bare hstore has no operator `<`.
    queries = [it for it in QUERIES if (ty, value) != ("hstore", "v") or "v < " not in it]
    wanted = {it: theirs.execute(it).fetchall() for it in queries}
    for change in (
        "ALTER TABLE t ADD PRIMARY KEY (k)",
        "CREATE INDEX ON t (v)",
        "SELECT create_distributed_table('t', 'k', shard_count => 2)",
    ):
        ours.execute(change)
        assert {it: ours.execute(it).fetchall() for it in queries} == wanted, change


def test_an_inverted_index_finds_all_equal_queries(both):
    for db in both:
        db.execute("CREATE TABLE t (v tsquery[]); CREATE INDEX ON t USING gin (v)")
        db.execute("INSERT INTO t VALUES ('{a}'), ('{a:*}')")
        assert db.execute("SELECT count(*) FROM t WHERE v @> '{a}'").fetchone() == (2,)


def test_an_inequality_finds_the_list_partitions_of_hstore_values(both):
    for db in both:
        db.execute("""
            CREATE TABLE t (v hstore[] PRIMARY KEY, k int) PARTITION BY LIST (v);
            CREATE TABLE long PARTITION OF t FOR VALUES IN ('{"a=>1, b=>2"}');
            CREATE TABLE short PARTITION OF t FOR VALUES IN ('{z=>1}');
            INSERT INTO t VALUES ('{"a=>1, b=>2"}', 1), ('{z=>1}', 2)""")
        assert db.execute("SELECT k FROM t WHERE v < '{c=>1}'").fetchall() == [(1,)]


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE TABLE u (q tsquery PRIMARY KEY)",
        "CREATE TABLE u (q tsquery[] UNIQUE DEFERRABLE)",
        "CREATE TABLE u (q tsquery) PARTITION BY LIST (q)",
        "CREATE TABLE u (h hstore) PARTITION BY RANGE (h)",
        "CREATE TYPE wrapped AS (q tsquery); CREATE TABLE u (w wrapped UNIQUE)",
        "CREATE UNIQUE INDEX ON t ((q && q))",
        "ALTER TABLE t ALTER name TYPE tsquery USING name::tsquery",
        "SELECT create_distributed_table('t', 'q')",
    ],
)
def test_a_key_that_would_disagree_with_the_operators_is_refused(both, statement):
    _, ours = both
    ours.execute("CREATE TABLE t (name text UNIQUE, q tsquery)")
    with pytest.raises(psycopg.errors.FeatureNotSupported, match=r"type (tsquery|hstore) in"):
        ours.execute(statement)
    ours.execute("CREATE UNIQUE INDEX ON t ((q::text))")
