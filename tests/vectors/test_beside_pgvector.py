"""Drawn expressions give the answers and the errors of a real pgvector."""

import math
import random
import subprocess

import psycopg
import pytest
from kit.sql.databases import Database
from kit.sql.postgres import postgres_server
from kit.sql.vectors import pgvector_programs

pytestmark = pytest.mark.slow

NUMBERS = ["0", "-0", "1", "-2.5", "0.1", "7", "1e-3", "123456.789", "1e7", "+.5", " 3 ", "5."]
EXTREMES = ["3e38", "-3e38", "1e-30", "1e-46", "4e38", "NaN", "Infinity", "", "x", "1 2", "0x10"]
DISTANCES = [f"({{}} {it} {{}})" for it in ("<->", "<#>", "<=>", "<+>")] + [
    f"{it}({{}}, {{}})" for it in ("l2_distance", "inner_product", "cosine_distance", "l1_distance")
]


@pytest.fixture(scope="module")
def peer():
    if not (programs := pgvector_programs()):
        pytest.skip("needs micromamba and root")
    with postgres_server(programs) as server:
        database = Database(server.port, "postgres")
        with database.connect() as db:
            db.execute("CREATE EXTENSION vector")
        yield database


def literal(draw, size, odd):
    size = draw.choice([0, 1, size + 1]) if draw.random() < odd else size
    items = ",".join(
        draw.choice(EXTREMES if draw.random() < odd / 4 else NUMBERS) for _ in range(size)
    )
    form = (
        draw.choice(["{}]", "[{}", "[{}] x", " [{}] ", "[{},]"]) if draw.random() < odd else "[{}]"
    )
    return f"'{form.format(items)}'::vector"


def vector(draw, size, odd, depth=2):
    def inner(of=size):
        return vector(draw, of, odd, depth - 1)

    array = f"ARRAY[{', '.join(draw.choices(NUMBERS, k=size))}]"
    forms = [
        lambda: literal(draw, size, odd),
        lambda: f"{array}::{draw.choice(['int', 'real', 'float8', 'numeric'])}[]::vector",
        lambda: f"({inner()} {draw.choice('+-*')} {inner()})",
        lambda: f"l2_normalize({inner()})",
        lambda: f"{inner()}::vector({size})",
        lambda: f"{inner()}::{draw.choice(['real[]', 'text'])}::vector",
        lambda: (
            f"subvector({inner()} || {inner(2)}, {draw.randrange(-1, 5) if odd else 2}, {size})"
        ),
    ]
    return draw.choice(forms if depth else forms[:2])()


def statement(draw):
    size, odd = draw.choice([1, 2, 3, 5, 17, 40]), draw.choice([0, 0, 0.15])
    a, b = vector(draw, size, odd), vector(draw, size, odd)
    rows = f"FROM (VALUES ({a}), (NULL), ({b})) t (v)"
    forms = [
        *(a, a, f"vector_dims({a})", f"vector_norm({a})", f"to_json({a})::text"),
        *(it.format(a, b) for it in draw.sample(DISTANCES, 4)),
        f"{a} {draw.choice(['=', '<>', '<', '<=', '>', '>='])} {b}",
        f"{draw.choice(['sum', 'avg'])}(v) {rows}",
        f"array_agg(v ORDER BY v)::text {rows}",
    ]
    return f"SELECT {draw.choice(forms)}", f"SELECT vector_norm({a}) * vector_norm({b})"


def outcome(db, sql):
    try:
        return db.execute(sql).fetchone()[0]
    except psycopg.Error as error:
        return error.sqlstate, error.diag.message_primary, error.diag.message_detail


def test_drawn_expressions(db, peer):
    draw, errors = random.Random(1), 0
    with peer.connect() as theirs:
        for _ in range(3_000):
            sql, scale = statement(draw)
            expected, found = outcome(theirs, sql), outcome(db, sql)
            errors += isinstance(expected, tuple)
            if isinstance(expected, float) and isinstance(found, float) and math.isfinite(expected):
                # pgvector adds floats in an order that depends on its compiler.
                is_product = "<#>" in sql or "inner_product" in sql
                slack = 1e-6 * (outcome(theirs, scale) if is_product else 1)
                assert found == pytest.approx(expected, rel=1e-5, abs=slack), sql
            else:
                assert repr(found) == repr(expected), sql
    assert 200 < errors < 1_500


def packed(draw, kind, size):
    """Return a `halfvec` or a `sparsevec`."""
    numbers = draw.choices(["0", "-0", "1", "-2.5", "0.1", "7", "300.7", "65504", "70000"], k=size)
    indexes = draw.sample(range(1, size + 1 + (draw.random() < 0.1)), size)
    pairs = ",".join(f"{at}:{it}" for at, it in zip(indexes, numbers, strict=True) if it != "0")
    dense, sparse = f"'[{','.join(numbers)}]'", f"'{{{pairs}}}/{size}'::sparsevec"
    forms = (f"{dense}::vector", f"{dense}::halfvec", sparse, f"ARRAY[{','.join(numbers)}]")
    return f"{draw.choice(forms)}::{kind}({size})"


@pytest.mark.parametrize("kind", ["halfvec", "sparsevec"])
def test_drawn_expressions_of_other_kinds(db, peer, kind):
    draw = random.Random(1)
    forms = [
        *DISTANCES,
        "{}",
        "l2_norm({})",
        "l2_normalize({})",
        "{}::vector",
        "{} < {}",
        "{} = {}",
    ]
    if kind == "halfvec":
        forms += ["{} + {}", "{} - {}", "{} || {}", "subvector({}, 2, 2)", "vector_dims({})"]
    with peer.connect() as theirs:
        for _ in range(1_000):
            size = draw.choice([1, 2, 3, 5])
            sql = "SELECT " + draw.choice(forms).format(*(packed(draw, kind, size) for _ in "ab"))
            expected, found = outcome(theirs, sql), outcome(db, sql)
            if isinstance(expected, float):
                assert found == pytest.approx(expected, rel=1e-4, abs=1e-5, nan_ok=True), sql
            else:
                assert found == expected, sql


def test_dumps_move_both_ways(db, database, peer):
    def move(source, target, *options):
        dump = [pgvector_programs() / "pg_dump", "--no-owner", *options, "-d", source.url]
        script = subprocess.run(dump, check=True, capture_output=True, text=True, timeout=60).stdout
        # A setting of PostgreSQL 17, and commands that psql 15 may lack.
        lines = [
            it
            for it in script.splitlines()
            if "transaction_timeout" not in it and "restrict " not in it
        ]
        run = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-d", target.url]
        done = subprocess.run(
            run, input="\n".join(lines), check=False, capture_output=True, text=True, timeout=60
        )
        assert done.returncode == 0, done.stderr

    shown = """SELECT indexdef, (SELECT concat(v, h, s) FROM t) FROM pg_indexes
        WHERE tablename = 't' ORDER BY 1"""
    with peer.connect() as theirs:
        theirs.execute("""
            CREATE TABLE t (v vector(2), h halfvec(2), s sparsevec(9));
            INSERT INTO t VALUES ('[0.1,2]', '[0.1,2]', '{2:1}/9');
            CREATE INDEX nearer ON t USING ivfflat (h halfvec_cosine_ops) WITH (lists = 1);
            CREATE INDEX near ON t USING hnsw (v vector_ip_ops) WITH (m = 8)
        """)
        expected = theirs.execute(shown).fetchall()
        move(peer, database)
        assert db.execute(shown).fetchall() == expected
        theirs.execute("DROP TABLE t")
        move(database, peer)
        assert theirs.execute(shown).fetchall() == expected
