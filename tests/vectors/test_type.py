"""The type `vector`: its forms, operators and errors, the extension, and dumps."""

import struct
import subprocess

import psycopg
import pytest
from kit.sql.databases import fresh_database

ANSWERS = {
    "' [ 1, -2.50 ,1e-46,3e7] '::vector": "[1,-2.5,0,3e+07]",
    "'[154320.125,0.375]'::vector": "[154320.12,0.375]",
    "'[0,0]'::vector <-> '[3,4]'": "5",
    "'[1,2]'::vector <#> '[3,4]'": "-11",
    "'[1,2]'::vector <=> '[-2,-4]'": "2",
    "'[1,2]'::vector <=> '[0,0]'": "NaN",
    "'[0,0]'::ruvector <+> '[3,-4]'": "7",
    "('[1,2]'::vector + '[3,4]') * '[2,3]' - '[1,1]'": "[7,17]",
    "subvector('[1,2]'::vector || '[3,4]', 0, 4)": "[1,2,3]",
    "vector_dims('[3,4]') + vector_norm('[3,4]')": "7",
    "l2_normalize('[3,4]')": "[0.6,0.8]",
    "'[1,2]'::vector < '[1,2,0]' AND '[0]'::vector = '[-0]'": "true",
    "ARRAY[1,2.5]::vector(2)::real[]": "{1,2.5}",
    "ARRAY['[1]'::vector, NULL, '[1,2]']": '{[1],NULL,"[1,2]"}',
    "public.l2_distance('[1]'::public.vector, '[3]')": "2",
    "'[1]' OPERATOR(public.<->) '[2]'::vector": "1",
    "ruvector_l2_distance('[0,0]'::ruvector, '[3,4]') + ruvector_l1_distance('[0]', '[-2]')": "7",
    "ruvector_cosine_distance('[1,0]', '[0,1]') + ruvector_inner_product('[2]', '[3]')": "7",
    "pg_typeof(ruvector_l2_distance('[1]', '[1]'))": "real",
    "'[0.1,65519,1e-8]'::halfvec(3)": "[0.099975586,65504,0]",
    "'[-0,-1e-8]'::halfvec || '[0]'::halfvec * '[-1]'": "[-0,-0,-0]",
    "l2_normalize('[-0,-0]'::halfvec)": "[0,0]",
    "binary_quantize('[1,0,-2,0.5]'::vector) || binary_quantize('[3]'::halfvec)": "10011",
    "B'111000111' <~> B'101000110'": "2",
    "(B'1100' <%> B'1010') + jaccard_distance('0', '0')": "1.6666666666666667",
    "'[0,0]'::halfvec <-> '[3,4]'::vector": "5",
    "('[1,2]'::halfvec + '[3,4]')::vector": "[4,6]",
    "'{3:-2, 1:1.5, 2:0}/1000000000'::public.sparsevec": "{1:1.5,3:-2}/1000000000",
    "'{1:3}/3'::sparsevec <-> '{3:4}/3'": "5",
    "'[0,2,0]'::vector::sparsevec::halfvec": "[0,2,0]",
    "'{2:-1}/3'::sparsevec < '{}/3' AND '{2:1}/3'::sparsevec < '{1:1}/3'": "true",
}
ERRORS = {
    "SELECT '[65520]'::halfvec": '22003 "65520" is out of range for type halfvec',
    "SELECT B'1' <~> B'10'": "22000 different bit lengths 1 and 2",
    "SELECT '[1]'::halfvec <=> '[1,2]'": "22000 different halfvec dimensions 1 and 2",
    "SELECT '{4:1}/3'::sparsevec": "22000 sparsevec index out of bounds",
    "SELECT '{1:1}/16001'::sparsevec::vector": "54000 vector cannot have more than 16000",
    "CREATE INDEX ON t USING hnsw (v halfvec_l2_ops)": '42804 operator class "halfvec_l2_ops"',
    "CREATE INDEX ON t USING ivfflat (v) WITH (m = 8)": '22023 unrecognized parameter "m"',
    "SELECT '[1,2]'::vector(3)": "22000 expected 3 dimensions, not 2",
    "SELECT '[1,2]'::vector <-> '[1]'": "22000 different vector dimensions 2 and 1",
    "SELECT '[NaN]'::vector": "22000 NaN not allowed in vector",
    "SELECT '[-inf]'::vector": "22000 infinite value not allowed in vector",
    "SELECT '[]'::vector": "22000 vector must have at least 1 dimension",
    "SELECT '[4e38]'::vector": '22003 "4e38" is out of range for type vector',
    "SELECT '[1,]'::vector": '22P02 invalid input syntax for type vector: "[1,]"',
    "SELECT '[3e38]'::vector + '[3e38]'": "22003 value out of range: overflow",
    "SELECT ARRAY[1, NULL]::vector": "22004 array must not contain nulls",
    "SELECT ('[1' || repeat(',1', 16000) || ']')::vector": (
        "54000 vector cannot have more than 16000 dimensions"
    ),
    "SELECT NULL::vector(16001)": "22023 dimensions for type vector cannot exceed 16000",
    "CREATE INDEX ON t USING hnsw (v)": "42704 data type vector has no default operator class",
    "CREATE INDEX ON t USING hnsw (loose vector_l2_ops)": "22023 column does not have dimensions",
    "CREATE INDEX ON t USING hnsw (id vector_l2_ops)": '42804 operator class "vector_l2_ops"',
    "CREATE INDEX ON t USING hnsw (v vector_l2_ops) WITH (m = 1)": "22023 value 1 out of bounds",
    "CREATE INDEX ON t USING hnsw (v vector_l2_ops) WITH (m = 40)": "22023 ef_construction must",
    "CREATE UNIQUE INDEX ON t USING hnsw (v vector_l2_ops)": '0A000 access method "hnsw" does not',
    "ALTER TABLE t ALTER v TYPE text": '42804 operator class "vector_l2_ops"',
    "SET hnsw.ef_search = 0": "22023 0 is outside the valid range",
    "DROP EXTENSION vector": "2BP01 cannot drop extension vector",
}
ABSENT = [
    "CREATE INDEX ON t USING hnsw (v vector_l1_ops)",
    "CREATE INDEX ON t USING hnsw (v sparsevec_l2_ops)",
    "CREATE INDEX ON t USING hnsw ((v + v) vector_l2_ops)",
    "CREATE INDEX ON t USING hnsw ((v::halfvec(9)) halfvec_l2_ops)",
    "CREATE INDEX ON t USING hnsw ((loose::halfvec(3)) halfvec_l2_ops)",
    "CREATE INDEX ON t USING hnsw ((binary_quantize(v)::bit(3)) bit_jaccard_ops)",
]


def refusal(db, statement):
    with pytest.raises(psycopg.Error) as caught:
        db.execute(statement)
    return caught.value


def test_expressions_have_pgvectors_answers(db):
    assert {it: db.execute(f"SELECT ({it})::text").fetchone()[0] for it in ANSWERS} == ANSWERS


def test_bad_input_gets_pgvectors_errors(db):
    db.execute("CREATE TABLE t (id int, v vector(3), loose vector)")
    db.execute("CREATE INDEX ON t USING hnsw (v vector_l2_ops)")
    for statement, expected in ERRORS.items():
        error = refusal(db, statement)
        assert f"{error.sqlstate} {error}".startswith(expected), statement
    for statement in ABSENT:
        error = refusal(db, statement)
        assert (error.sqlstate, bool(error.diag.message_hint)) == ("0A000", True), statement


def test_vectors_are_grouped_sorted_and_summed_across_shards(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, v vector(2)); CREATE INDEX ON t (v)")
    db.execute("SELECT create_distributed_table('t', 'id', shard_count => 4)")
    db.execute("INSERT INTO t SELECT n, ARRAY[n % 3 - 1, 2] FROM generate_series(1, 30) n")
    db.execute("INSERT INTO t VALUES (0, NULL)")
    assert db.execute("SELECT sum(v), avg(v) FROM t").fetchall() == [("[0,60]", "[0,2]")]
    groups = db.execute("SELECT v, count(*) FROM t GROUP BY v ORDER BY v").fetchall()
    assert groups == [("[-1,2]", 10), ("[0,2]", 10), ("[1,2]", 10), (None, 1)]
    assert db.execute("SELECT count(*) FROM t WHERE v > '[-1,2]'").fetchone() == (20,)


@pytest.mark.parametrize("kind", ["halfvec", "sparsevec"])
def test_other_kinds_of_vectors_are_keys_and_cross_shards(db, kind):
    db.execute(f"CREATE TABLE t (id int PRIMARY KEY, v {kind}(2)); CREATE INDEX ON t (v)")
    db.execute("SELECT create_distributed_table('t', 'id', shard_count => 4)")
    db.execute("INSERT INTO t SELECT n, ARRAY[n % 3 - 1, 2] FROM generate_series(1, 30) n")
    groups = db.execute("SELECT v::vector, count(*) FROM t GROUP BY v ORDER BY v").fetchall()
    assert groups == [("[-1,2]", 10), ("[0,2]", 10), ("[1,2]", 10)]
    assert db.execute("SELECT count(*) FROM t WHERE v > '[-1,2]'::vector").fetchone() == (20,)
    assert refusal(db, "INSERT INTO t VALUES (0, ARRAY[1])").sqlstate == "22000"


def test_a_half_vector_keeps_a_negative_zero_and_compares_it_as_zero(db):
    db.execute("CREATE TABLE t (v halfvec(2) PRIMARY KEY)")
    db.execute("SELECT create_distributed_table('t', 'v', shard_count => 4)")
    db.execute("INSERT INTO t VALUES ('[-0,2]'), ('[0,1]')")
    assert db.execute("SELECT v FROM t ORDER BY v").fetchall() == [("[0,1]",), ("[-0,2]",)]
    assert db.execute("SELECT v FROM t WHERE v = '[0,2]'").fetchall() == [("[-0,2]",)]
    assert db.execute("TABLE t EXCEPT SELECT '[0,2]'").fetchall() == [("[0,1]",)]
    assert refusal(db, "INSERT INTO t VALUES ('[0,2]')").sqlstate == "23505"


def test_half_vectors_are_summed_across_shards(db):
    db.execute("CREATE TABLE t (id int PRIMARY KEY, v halfvec(2))")
    db.execute("SELECT create_distributed_table('t', 'id', shard_count => 4)")
    db.execute("INSERT INTO t SELECT n, ARRAY[n, 0.5] FROM generate_series(1, 30) n")
    db.execute("INSERT INTO t VALUES (0, NULL)")
    found = db.execute("SELECT sum(v), avg(v), pg_typeof(avg(v))::text FROM t").fetchone()
    assert found == ("[465,15]", "[15.5,0.5]", "halfvec")
    assert refusal(db, "SELECT sum(v * '[2000,1]') FROM t").sqlstate == "22003"


def test_copy_takes_and_gives_the_binary_form(db):
    db.execute("CREATE TABLE t (v vector(2))")

    def load(value):
        with db.cursor().copy("COPY t FROM STDIN (FORMAT binary)") as copy:
            copy.write_row((value,))

    good = struct.pack(">HHff", 2, 0, 1.5, -2)
    load(good)
    nan = struct.pack(">HHff", 2, 0, 1, float("nan"))
    for bad in (good[:-1], good + b"\0", nan, struct.pack(">HHf", 1, 0, 1), b"\xff\xff\0\0"):
        with pytest.raises(psycopg.Error):
            load(bad)
    assert db.execute("SELECT v FROM t").fetchall() == [("[1.5,-2]",)]
    with db.cursor().copy("COPY t TO STDOUT (FORMAT binary)") as copy:
        assert list(copy.rows()) == [(good,)]


def test_an_older_type_of_that_name_keeps_its_meaning(db):
    db.execute("CREATE TYPE vector AS ENUM ('north', 'south')")
    assert db.execute("SELECT 'north'::vector, '[1]'::pg_catalog.vector").fetchall() == [
        ("north", "[1]")
    ]


def test_a_dump_restores_vectors_and_indexes(db, database):
    def dump(of):
        run = ["pg_dump", "--dbname", of.url]
        lines = subprocess.run(run, check=True, capture_output=True, text=True, timeout=60).stdout
        return "\n".join(it for it in lines.splitlines() if "restrict " not in it) + "\n"

    db.execute("""
        CREATE TABLE t (id int PRIMARY KEY, v vector(2) DEFAULT '[1,1]', many vector(1)[]);
        INSERT INTO t VALUES (1, '[0.1,2]', '{"[1]"}'), (2, NULL, NULL);
        CREATE INDEX near ON t USING hnsw (v vector_cosine_ops) WITH (m = 8, ef_construction = 32);
        CREATE VIEW top AS SELECT id FROM t ORDER BY v <=> '[1,2]' LIMIT 1
    """)
    first = dump(database)
    assert "CREATE EXTENSION IF NOT EXISTS vector WITH SCHEMA public" in first
    assert "v public.vector(2)" in first
    assert "USING hnsw (v public.vector_cosine_ops) WITH (m='8', ef_construction='32')" in first
    with fresh_database(database.port, "restored") as other, other.connect() as restored:
        run = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-d", other.url]
        subprocess.run(run, input=first, check=True, capture_output=True, text=True, timeout=60)
        assert dump(other) == first
        assert restored.execute("SELECT * FROM top").fetchall() == [(1,)]
        assert "hnsw" in str(restored.execute("EXPLAIN SELECT * FROM top").fetchall())
        restored.execute("COMMENT ON EXTENSION vector IS 'as in the dumps of PostgreSQL'")
