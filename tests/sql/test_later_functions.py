"""The functions of PostgreSQL 16 to 18 have the results of 18, and give way to users' own."""

import pytest
from kit.clients.frontend import Frontend
from kit.sql.databases import fresh_database
from kit.sql.postgres import postgres_programs, postgres_server

ARRAYS = "(VALUES ('{}'::int[]), ('[0:3]={3,NULL,1,2}'), ('{{2,1},{1,NULL},{1,5}}')) v (a)"
MANY = "generate_series(1, 3000) n"
SPRING = "timestamptz '2024-03-30 12:00+00'"
INPUTS = [
    *(("1", "int"), ("x", "int"), ("99999", "int2"), ("1234.5", "numeric(4, 1)"), ("ab", "char")),
    *(("{abc}", "varchar(2)[]"), ("2023-02-29", "date"), ("{", "jsonb"), ("1", "nothing")),
    *(("sad", "mood"), ("glad", "mood"), ("nothing", "regclass"), ("10", "bit")),
]
QUERIES = [
    "any_value(n) FROM (VALUES (NULL), (3)) v (n)",
    "any_value(n) OVER (ORDER BY n) FROM generate_series(1, 3) n",
    f"array_reverse(a), array_sort(a), array_sort(a, true), array_sort(a, 'f', 't') FROM {ARRAYS}",
    f"array_sort(array_shuffle(a)), array_sample(a, 0) FROM {ARRAYS}",
    f"count(DISTINCT array_sample(ARRAY[1, 2, 3, 4], 2)) FROM {MANY}",
    "array_sample(ARRAY[1], 2)",
    "array_sort(ARRAY['b', 'C', 'a'] COLLATE \"en-x-icu\"), array_sort(ARRAY['b', 'C'])",
    "array_sort('{1,2}'::json[])",
    *(
        f"array_agg(DISTINCT random({it})) FROM {MANY}"
        for it in ["-2, 2", "4294967296, 4294967297", "-0.1, 0.05", "7, 7", "2, 1", "0.0, 'NaN'"]
    ),
    f"round(avg(random_normal(5, 2))), round(stddev(random_normal(stddev => 3))) FROM {MANY}",
    *(
        f"{name}('{x}')::float4"
        for name in ["erf", "erfc", "gamma", "lgamma"]
        for x in ["0", "0.5", "-1", "6", "-1000.5", "1000", "Infinity", "-Infinity", "NaN"]
    ),
    "to_bin(-5), to_bin(5::int8), to_oct(-5::int8), to_oct(8)",
    "crc32('abc'), crc32c('abc'), reverse('abc'::bytea), reverse('abc')",
    "casefold('ÉAß'), casefold('ÉA' COLLATE \"C\")",
    "json_strip_nulls('[null, {\"a\": null}]', true), jsonb_strip_nulls('[1, null]', true)",
    f"date_add({SPRING}, '1 day', 'Europe/Rome'), date_add({SPRING}, '1 day')",
    f"date_subtract({SPRING}, '1 mon', 'America/Chicago'), date_subtract({SPRING}, '1 mon')",
    f"date_add({SPRING}, '1 day', 'Nowhere')",
    f"generate_series({SPRING}, '2024-04-02', '1 day', 'Europe/Rome')",
    "uuid_extract_version(uuidv4()), uuid_extract_version(uuidv7())",
    "round(extract(epoch FROM uuid_extract_timestamp(uuidv7('-2 hours')) - now()) / 3600)",
    f"array_agg(n ORDER BY u) FROM (SELECT n, uuidv7() FROM {MANY}) v (n, u)",
    *(
        f"uuid_extract_timestamp('{it}'), uuid_extract_version('{it}')"
        for it in ["c232ab00941411ecb3c89f6bdeced846", "017f22e279b07cc398c4dc0c0c07398f", "1" * 32]
    ),
    *(
        f"pg_input_is_valid{it}, message, sql_error_code FROM pg_input_error_info{it}"
        for it in INPUTS
    ),
]


def answers(port):
    with fresh_database(port, "later"), Frontend.connect(port, database="later") as db:
        db.query("SET TimeZone = UTC; CREATE TYPE mood AS ENUM ('sad')")
        found = {it: db.query(f"SELECT {it}") for it in QUERIES}
    return {sql: it.sqlstate if it.errors else it.values() for sql, it in found.items()}


@pytest.mark.slow
def test_results_are_those_of_postgresql_18(node):
    if not (programs := postgres_programs(18)):
        pytest.skip("needs micromamba and root")
    with postgres_server(programs) as server:
        wanted = answers(server.port)
    found = answers(node.pg.port)
    assert not {it: (found[it], wanted[it]) for it in QUERIES if found[it] != wanted[it]}


@pytest.mark.parametrize(
    ("signature", "call"),
    [
        ("uuidv7(at timestamptz = now())", "uuidv7()"),
        ("random(numeric, numeric)", "random(1, 2)"),
        ("array_sort(anyarray)", "array_sort(ARRAY[1])"),
        ("any_value(int)", "any_value(1)"),
        ("levenshtein(varchar, varchar)", "levenshtein('a', 'b')"),
    ],
)
def test_a_users_function_is_preferred_but_changes_no_earlier_view(node, signature, call):
    with fresh_database(node.pg.port) as made, made.connect() as db:
        db.execute(f"CREATE VIEW earlier AS SELECT {call}::text = 'own' AS is_own")
        db.execute(f"CREATE FUNCTION {signature} RETURNS text LANGUAGE sql AS $$SELECT 'own'$$")
        db.execute(f"CREATE VIEW later AS SELECT {call}")
        found = db.execute(f"SELECT {call}, * FROM earlier, later").fetchall()
        assert found == [("own", False, "own")]


@pytest.mark.parametrize(
    "sql",
    [
        "CREATE DOMAIN small AS int CHECK (VALUE < 9); SELECT pg_input_is_valid('9', 'small')",
        "SELECT casefold('ß' COLLATE \"de-x-icu\")",
        "SET lc_monetary = 'de_DE.UTF-8'; SELECT '1,50'::money",
        "PREPARE m AS SELECT '1'::money::text; SET lc_monetary = 'de_DE'; EXECUTE m",
        "CREATE TABLE m (a money[]); SET lc_monetary = 'de_DE'; SELECT to_json(m) FROM m",
        "CREATE TABLE m (a money); SET lc_monetary = 'de_DE'; TABLE m",
        "SELECT '1'::money, set_config('lc_monetary', 'de_DE', true)",
        "SELECT variance(1e-9000)",
        "SELECT ARRAY['1 2'::int2vector]",
        "SELECT ARRAY(SELECT '1 2'::oidvector)",
        "SELECT rank(random()) WITHIN GROUP (ORDER BY 1)",
    ],
)
def test_a_call_that_would_give_another_result_is_refused(node, sql):
    with Frontend.connect(node.pg.port) as db:
        assert db.query(sql).sqlstate == "0A000"
