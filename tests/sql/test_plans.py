"""Joins over analysed tables: PostgreSQL's answers, from plans that read few rows."""

import os
import random
import re

import psycopg
import pytest

FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "3")))
STATEMENTS = 40
BIG_ROWS = 3000
#: Every table has the columns a, b, c, n and s. Column c has no index.
SCHEMA = f"""
CREATE SCHEMA plans; SET search_path = plans;
CREATE TABLE big (a int PRIMARY KEY, b int8, c int, n numeric, s text UNIQUE);
CREATE INDEX big_b ON big (b);
CREATE TABLE pairs (a int, b int2, c int, n numeric, s varchar(9), PRIMARY KEY (a, b));
CREATE INDEX pairs_n ON pairs (n, s);
CREATE TABLE heap (a int8, b int, c int, n numeric, s text);
CREATE INDEX heap_b ON heap (b, a);
CREATE TABLE tiny (a int PRIMARY KEY, b int, c int, n numeric, s text);
INSERT INTO big SELECT i, nullif(i * 7 % 1000, 7), i % 900, i / 4.0, nullif('s' || i, 's5')
    FROM generate_series(1, {BIG_ROWS}) i;
INSERT INTO pairs SELECT i / 3, i % 3, nullif(i % 700, 2), i % 500, 's' || i % 800
    FROM generate_series(1, 1500) i;
INSERT INTO heap SELECT nullif(i % 400, 3), i % 300, i, i / 2.0, 's' || i * 3
    FROM generate_series(1, 600) i;
INSERT INTO tiny SELECT i, nullif(i % 4, 3), i * 50, i, 's' || i FROM generate_series(1, 12) i;
ANALYZE big, pairs, heap, tiny"""


@pytest.fixture(scope="module")
def both(oracle, shared_node):
    options = {"host": "127.0.0.1", "user": "postgres", "autocommit": True}
    with (
        psycopg.connect(port=oracle, **options) as wanted,
        psycopg.connect(port=shared_node.pg.port, **options) as found,
    ):
        for db in (wanted, found):
            for statement in SCHEMA.split(";"):
                db.execute(statement)
        yield wanted, found
        for db in (wanted, found):
            db.execute("DROP SCHEMA plans CASCADE")


class Joins:
    """Draws joins of all kinds."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.count = 0

    def item(self):
        self.count += 1
        source = self.random.choice(["big", "big", "pairs", "pairs", "heap", "tiny", "tiny"])
        if self.random.random() < 0.1:
            source = f"(SELECT DISTINCT * FROM {source} WHERE c < 200)"
        return f"{source} t{self.count}", [f"t{self.count}"]

    def restriction(self, names):
        number = self.random.randrange(12)
        form = self.random.choice(
            [
                *("{}.a < {}", "{}.b = {}", "{}.c % 13 = {}", "{}.a > {}", "{}.s LIKE '%{}'"),
                *("{}.b IS NULL AND {} > 1", "coalesce({}.c, 0) < {}0", "{}.n IN (1, 2.0, {})"),
            ]
        )
        return form.format(self.random.choice(names), number)

    def link(self, left, right):
        a, b = self.random.choice(left), self.random.choice(right)
        x, y = self.random.choice(["aa", "aa", "ac", "ca", "ab", "ba", "cc", "nn", "ss"])
        equal = f"{a}.{x} = {b}.{y}"
        one, other = self.restriction(left), self.restriction(right)
        return self.random.choice(
            [
                *[equal] * 4,
                f"{equal} AND {one}",
                f"{equal} AND {other}",
                f"{equal} AND {self.random.choice(left)}.b = {b}.b",
                f"{equal} AND {a}.c <> {b}.b",
                f"{equal} AND ({one} AND {other} OR {a}.a < 9 AND {b}.c > 5)",
            ]
        )

    def tree(self, size):
        if size == 1:
            return self.item()
        split = self.random.randrange(1, size)
        (left, of_left), (right, of_right) = self.tree(split), self.tree(size - split)
        kind = self.random.choice(["", "", "", "LEFT", "LEFT", "RIGHT", "FULL"])
        return f"({left} {kind} JOIN {right} ON {self.link(of_left, of_right)})", of_left + of_right

    def condition(self, names):
        if self.random.random() < 0.55:
            return self.restriction(names)
        inside, own = self.tree(self.random.choice([1, 1, 2]))
        rows = f"FROM {inside} WHERE {self.link(names, own)}"
        forms = [f"EXISTS (SELECT {rows})", f"NOT EXISTS (SELECT {rows})"]
        if len(own) == 1:
            forms.append(f"{names[0]}.a <= (SELECT max({own[0]}.c) {rows})")
            inner = f"{own[0]}.b < (SELECT max(c) FROM pairs WHERE pairs.a = {own[0]}.c)"
            forms.append(f"{self.random.choice(['', 'NOT'])} EXISTS (SELECT {rows} AND {inner})")
        return self.random.choice(forms)

    def query(self):
        tree, names = self.tree(self.random.choice([1, 2, 2, 3, 3, 4, 5]))
        conditions = [self.condition(names) for _ in range(self.random.randrange(3))]
        sums = ", ".join(f"count({name}.c), sum({name}.a)::text" for name in names)
        return f"SELECT count(*), {sums} FROM {tree} WHERE {' AND '.join(['true', *conditions])}"


@pytest.mark.parametrize("seed", SEEDS)
def test_drawn_joins_have_postgresqls_answers(both, seed):
    wanted, found = both
    joins, with_rows = Joins(seed), 0
    for _ in range(STATEMENTS):
        query = joins.query()
        answer = wanted.execute(query).fetchone()
        assert found.execute(query).fetchone() == answer, query
        with_rows += answer[0] > 0
    assert with_rows > STATEMENTS / 3


def rows_read(plan):
    """Count the rows that the scans of an analysed plan have returned or dropped."""
    total = loops = 0
    for line in plan:
        if step := re.search(r"actual rows=(\d+) loops=(\d+)", line):
            loops = int(step[2]) if "Scan" in line else 0
            total += int(step[1]) * loops
        elif removed := re.search(r"Rows Removed by .*: (\d+)", line):
            total += int(removed[1]) * loops
    return total


def checked_plan(both, query):
    wanted, found = both
    assert sorted(found.execute(query)) == sorted(wanted.execute(query))
    return [line for (line,) in found.execute(f"EXPLAIN (ANALYZE, TIMING OFF) {query}")]


@pytest.mark.parametrize(
    ("query", "index"),
    [
        ("SELECT big.c FROM tiny JOIN big ON big.a = tiny.c", "big_pkey"),
        ("SELECT big.c FROM big JOIN tiny ON big.b = tiny.c", "big_b"),
        ("SELECT big.c FROM big JOIN tiny USING (s)", "big_s_key"),
        ("SELECT pairs.n FROM tiny LEFT JOIN pairs ON pairs.a = tiny.a", "pairs_pkey"),
        ("SELECT pairs.a FROM tiny JOIN pairs USING (s) WHERE pairs.n = 7", "pairs_n"),
        ("SELECT c FROM big WHERE a IN (SELECT unnest(ARRAY[5, 7, NULL]))", "big_pkey"),
        ("SELECT a FROM tiny WHERE NOT EXISTS (SELECT FROM big WHERE b = tiny.c)", "big_b"),
        (
            "SELECT x.a FROM big x LEFT JOIN big y ON y.a = x.c JOIN tiny ON tiny.c = x.a",
            "big_pkey",
        ),
        (
            "SELECT x.a FROM big x, tiny t WHERE x.a = t.c AND t.b = 1 OR t.c = x.a AND x.c > 500",
            "big_pkey",
        ),
    ],
)
def test_a_small_side_looks_rows_up(both, query, index):
    plan = checked_plan(both, query)
    assert any(f"Index Scan using {index}" in line for line in plan), plan
    assert rows_read(plan) < 150, plan


def test_a_scan_without_an_index_drops_rows_by_the_keys_of_a_join(both):
    plan = "\n".join(
        checked_plan(both, "SELECT big.s FROM tiny JOIN big USING (c) WHERE big.a > 5")
    )
    dropped = re.search(r"Rows Removed by Join Keys: (\d+)", plan)
    assert dropped, plan
    assert int(dropped[1]) > BIG_ROWS * 0.9


def test_a_correlated_aggregate_without_an_index_scans_only_a_few_times(both):
    query = "SELECT c FROM heap WHERE n * 3 < (SELECT avg(n) FROM big WHERE big.c = heap.c)"
    plan = checked_plan(both, query)
    assert rows_read(plan) < 6 * BIG_ROWS, plan


def test_a_table_that_was_never_analysed_is_looked_up_too(both):
    for db in both:
        db.execute("CREATE TABLE fresh (a int PRIMARY KEY, s text)")
        db.execute("INSERT INTO fresh SELECT i, md5(i::text) FROM generate_series(1, 8000) i")
    plan = checked_plan(both, "SELECT fresh.s FROM tiny JOIN fresh USING (a)")
    assert rows_read(plan) < 150, plan


def test_an_update_with_a_join_changes_the_rows_that_it_looks_up(both):
    update = "UPDATE big SET c = -tiny.a FROM tiny WHERE big.b = tiny.c RETURNING big.a, big.c"
    changed = []
    for db in both:
        with db.transaction(force_rollback=True):
            db.execute("INSERT INTO big VALUES (0, 50, 0, 0, 'own')")
            changed.append(sorted(db.execute(update)))
    assert changed[0] == changed[1]
    assert changed[0][0] == (0, -1)


def test_a_long_chain_of_joins_is_ordered_greedily(both):
    joins = " ".join(f"JOIN big t{n + 1} ON t{n + 1}.a = t{n}.c" for n in range(14))
    plan = checked_plan(both, f"SELECT t0.a FROM big t0 {joins} WHERE t0.s = 's77'")
    assert rows_read(plan) < 150, plan
