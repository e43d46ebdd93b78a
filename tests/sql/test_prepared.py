"""Statements with parameters have the same answers on PostgreSQL 15 and PhantomDB.

Each is prepared and described, and each drawn one is also bound to values and run. The test
compares parameter types, columns, rows, tags and errors, but not the positions of errors.

PostgreSQL is made to use generic plans. Its custom plans, which it uses for a statement's first
five executions, evaluate expressions over parameters before they read a row.

These are not compared:

- Statements that PhantomDB refuses as unsupported. They are counted.
- Which of several failing values or rows gives the error.
- Whether a row gives an error if LIMIT, a join, `min` or `max` may skip it.
- The last digit of a sum of floats, which PostgreSQL rounds after each row, and whether a partial
  sum overflows.
- The reason for a refusal, in the two cases of `is_refused_otherwise`.

No table is ever empty, because PostgreSQL evaluates a condition without columns once, before it
reads rows, while PhantomDB evaluates it for each row.
"""

import os
import random
import re
from collections.abc import Iterator
from decimal import Decimal

import pytest
from kit.clients.frontend import (
    SYNC,
    Answer,
    Column,
    Frontend,
    bind,
    describe,
    execute,
    parse,
)
from kit.sql import drawn_statements as drawn

from phantomdb.tools.processes import NodeProcess

#: The number of statements for each seed. The tables are recreated for the next.
STATEMENTS = 250
#: The total number of statements. The default takes a few seconds.
TOTAL = int(os.environ.get("PHANTOM_STATEMENTS", "2000"))
#: The first seed. Change it to draw other statements.
FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
#: The percentage of statements that may use an unsupported feature.
ABSENT_MAX = 5
#: The number of digits that are compared in a sum of floats.
DIGITS = 14
#: Constructs that let PostgreSQL skip rows. For example, it may read just one row for `min`.
LEAVES_OUT = (" JOIN ", " LIMIT ", "min(", "max(", "bool_and(", "every(")
#: Compound conditions. Their parts run in any order, so one may decide before another fails.
CONNECTS = (" AND ", " OR ", " IN (")
NEGATED = "WHERE (NOT ("
FLOAT8, NUMERIC = 701, 1700
ABSENT = "0A000"
#: Always a failure, whatever PostgreSQL answers.
INTERNAL = "XX000"
OUT_OF_RANGE = "22003"
TOO_LARGE = "54000"
#: A GROUP BY key with an untyped parameter. The error may be about the type or about the key.
UNTYPED_KEY = {("42P18", "42803"), ("42P08", "42803")}
#: A date of December that is read as an interval: refused by both, as differences.toml says.
NO_INTERVAL, DECEMBER = ("22015", "22007"), re.compile(r'"\d+-12-\d+')

Shown = dict[str, object]


def error_of(answer: Answer) -> tuple[str, ...]:
    """Return the compared fields of an error."""
    return tuple(answer.errors[0].get(letter, "") for letter in "CMD") if answer.errors else ()


def is_of_data(answer: Answer) -> bool:
    """Whether values or rows made it fail, not the statement."""
    return answer.sqlstate[:2] in {"22", "23"} or answer.sqlstate == TOO_LARGE


def prepared(db: Frontend, statement: drawn.Drawn) -> tuple[Answer, Shown]:
    """Prepare and describe a statement."""
    db.send(parse(statement.sql, types=statement.types), describe("S"), SYNC)
    answer = db.answer()
    columns = [(c.name, c.type_oid, c.size, c.typmod) for c in answer.columns]
    return answer, {
        "messages": answer.kinds,
        "parameters": answer.parameter_types,
        "columns": columns,
        "error": error_of(answer),
    }


def value(text: bytes | None, column: Column) -> object:
    """Normalise a grouped value: either of 1.0 and 1.00 may represent a group with both."""
    if text is None or text in {b"NaN", b"Infinity", b"-Infinity"}:
        return text
    if column.type_oid == NUMERIC:
        return Decimal(text.decode()).normalize()
    # The same goes for 0 and -0. Adding 0 removes that sign.
    return f"{float(text) + 0.0:.{DIGITS}g}" if column.type_oid == FLOAT8 else text


def executed(
    db: Frontend, statement: drawn.Drawn, values: list[bytes | None]
) -> tuple[Answer, Shown]:
    """Bind the prepared statement to values and run it."""
    db.send(bind(values), describe("P"), execute(), SYNC)
    answer = db.answer()
    if answer.errors:
        return answer, {"error": error_of(answer)}
    merges = statement.is_grouped
    rows = [
        tuple(map(value, row, answer.columns, strict=True)) if merges else row
        for row in answer.rows
    ]
    if "ORDER BY" not in statement.sql:
        rows.sort(key=repr)
    return answer, {"messages": answer.kinds, "tags": answer.tags, "rows": rows, "error": ()}


def is_met(theirs: Answer, ours: Answer, statement: drawn.Drawn) -> bool:
    """Whether the answers differ only because the servers evaluated different rows or values."""
    if is_of_data(theirs) and is_of_data(ours):
        return True
    if statement.is_grouped and theirs.sqlstate == OUT_OF_RANGE:
        return True
    finds_nothing = any(tag.endswith(" 0") for tag in theirs.tags + ours.tags)
    words = LEAVES_OUT + (CONNECTS if finds_nothing else ())
    may_leave_out = any(word in statement.sql for word in words)
    return may_leave_out and (is_of_data(theirs) or is_of_data(ours))


def unsplit(statement: drawn.Drawn) -> drawn.Drawn:
    """Return a statement of the same meaning whose negated condition PostgreSQL computes whole.

    It makes two conditions of `WHERE NOT (a OR b)`, and so misses an error of b where a is NULL.
    """
    sql = statement.sql.replace(NEGATED, "WHERE true IS NOT DISTINCT FROM (NOT (")
    return drawn.Drawn(sql, statement.types)


def is_refused_otherwise(theirs: Answer, ours: Answer) -> bool:
    """Whether both refuse a statement, and it is known that their reasons differ."""
    states = theirs.sqlstate, ours.sqlstate
    if states == NO_INTERVAL:
        return bool(DECEMBER.search(theirs.errors[0]["M"]))
    return states in UNTYPED_KEY


class Both:
    """PostgreSQL and PhantomDB with the same tables."""

    def __init__(self, wanted: Frontend, found: Frontend) -> None:
        self.wanted = wanted
        self.found = found

    def drop(self) -> None:
        """Drop the tables."""
        for db in (self.wanted, self.found):
            for table in drawn.TABLES:
                assert not db.query(f"DROP TABLE IF EXISTS {table}").errors

    def fill(self) -> None:
        """Create the tables with their initial rows."""
        self.drop()
        for db in (self.wanted, self.found):
            for table in drawn.TABLES:
                assert not db.query(drawn.create(table)).errors
                assert not db.query(drawn.fill(table)).errors

    def difference(self, statement: drawn.Drawn, values: random.Random) -> str:
        """Run a statement on both; returns what differs, `ABSENT`, or nothing."""
        theirs, wanted = prepared(self.wanted, statement)
        ours, found = prepared(self.found, statement)
        if ours.sqlstate == ABSENT:
            return ABSENT
        if wanted != found and not is_refused_otherwise(theirs, ours):
            return f"{statement}\n  PostgreSQL {wanted}\n  PhantomDB  {found}"
        if theirs.errors or not set(theirs.parameter_types) <= drawn.NAMES.keys():
            return ""  # Such as what is taken from a date: nothing draws intervals.
        names = [drawn.NAMES[oid] for oid in theirs.parameter_types]
        texts = [values.choice(drawn.VALUES[name]) for name in names]
        bound = [None if text is None else text.encode() for text in texts]
        ours, found = executed(self.found, statement, bound)
        assert ours.sqlstate != INTERNAL, f"{statement} {texts}: {ours.errors}"
        if is_of_data(ours) and NEGATED in statement.sql:
            assert not prepared(self.wanted, unsplit(statement))[0].errors
        theirs, wanted = executed(self.wanted, statement, bound)
        same = wanted == found or is_met(theirs, ours, statement)
        if statement.sql.startswith("DELETE") or bool(theirs.errors) != bool(ours.errors):
            self.fill()
        return "" if same else f"{statement} {texts}\n  PostgreSQL {wanted}\n  PhantomDB  {found}"


@pytest.fixture
def both(oracle: int, node: NodeProcess) -> Iterator[Both]:
    """Give both; the tables are gone afterwards."""
    generic = {"plan_cache_mode": "force_generic_plan"}
    with (
        Frontend.connect(oracle, **generic) as wanted,
        Frontend.connect(node.pg.port) as found,
    ):
        servers = Both(wanted, found)
        yield servers
        servers.drop()


PARAMETERS = [
    # SET is bound after WHERE and RETURNING, a value after all others of its row.
    "UPDATE x SET d = $1 WHERE z <= $1",
    "UPDATE x SET d = $1, z = $1",
    "UPDATE x SET l = $1 WHERE k = 1 RETURNING $1",
    "UPDATE x SET l = $1, k = $1 + 1",
    "INSERT INTO x (k, l) VALUES ($1, $1 + 1)",
    "INSERT INTO x (l, k) VALUES ($1, $1 + 1)",
    "INSERT INTO x (d, k) VALUES ($1, 1), (now(), $1)",
    "INSERT INTO x (k) VALUES ($1) RETURNING $1, k = $1",
    "DELETE FROM x WHERE d = $1 RETURNING $1, z > $1",
    # The select list gets its types after the later clauses.
    "SELECT $1 FROM x WHERE k = $1",
    "SELECT $1, $2 FROM x ORDER BY $1 LIMIT $2",
    "SELECT $1 FROM x ORDER BY 1 LIMIT $1",
    "SELECT DISTINCT $1 FROM x LIMIT $1",
    "SELECT $1, count(*) FROM x GROUP BY $1",
    "SELECT $1, count(*) FROM x GROUP BY 1 HAVING $1 > 'a'",
    "SELECT k FROM x LIMIT $1 OFFSET $1 + 1",
    "SELECT $2",
    # Operands are typed from left to right, each with the types inferred so far.
    "SELECT $1 + $1::int, $2::int + $2",
    "SELECT $1 BETWEEN k AND l, $2 BETWEEN SYMMETRIC k AND l, k BETWEEN $3 AND $4 FROM x",
    "SELECT $1 BETWEEN d - $1 AND 1 FROM x",
    "SELECT k BETWEEN $1 AND $1 + 1, $2 BETWEEN 1 AND length($2) FROM x",
    "SELECT $1 NOT BETWEEN d AND z, d NOT BETWEEN SYMMETRIC $2 AND now() FROM x",
    "SELECT k IN ($1), k IN ($2, l), l IN ($3, k, 2.5), v IN ($4), v IN ($5, $6) FROM x",
    "SELECT $1 IN (k, l, 2) FROM x",
    "SELECT $1 IN (1, 2.5), $2 IN ('a'), $3 NOT IN ($4, 'a') FROM x",
    "SELECT $1 IN ($2, k, NULL) FROM x",
    "SELECT $1 IN (count(*), 1) FROM x",
    "SELECT $1 IS NULL",
    "SELECT $1 IS NULL OR k = $1 FROM x",
    "SELECT k = $1 OR $1 IS NULL FROM x",
    "SELECT $1 IS NOT DISTINCT FROM NULL, $1 = 1",
    "SELECT $1 IS DISTINCT FROM k, $2 IS TRUE, NOT $3 FROM x",
    "SELECT nullif($1, k), nullif(k, $2), coalesce($3, $4), greatest($5, l) FROM x",
    "SELECT CASE $1 WHEN k THEN 1 END FROM x",
    "SELECT CASE $1 WHEN 'a' THEN $2 ELSE 1 END",
    "SELECT CASE WHEN $1 THEN $2 ELSE d END FROM x",
    # An argument that accepts any type gives its parameter no type.
    "SELECT concat($1, 'a')",
    "SELECT concat($1, $1::int)",
    "SELECT concat($1, $2) WHERE $2",
    "SELECT count($1) FROM x",
    "SELECT count(DISTINCT $1) FROM x",
    # Overloads that PhantomDB lacks still take part in overload resolution.
    "SELECT d + $1 FROM x",
    "SELECT d - $1 FROM x",
    "SELECT $1 + $2",
    "SELECT $1 * $2",
    "SELECT $1 / $2",
    "SELECT -$1",
    "SELECT sum($1)",
    "SELECT avg($1)",
    "SELECT trunc($1)",
    "SELECT extract(year from $1)",
    "SELECT date_part('year', $1)",
    "SELECT date_trunc('year', $1)",
    "SELECT mod($1, $2)",
    "SELECT int4($1)",
    "SELECT length($1), abs($2), round($3), round($4, $5), power($6, $7), max($8)",
    "SELECT substring($1, 2), substring($2 for $3), substr($4, $5), left($6, $7)",
    "SELECT $1 || $2, k || $3, $4 || b, v || $5 FROM x",
    "SELECT $1 LIKE $2, s ILIKE $3, v LIKE $4 ESCAPE $5 FROM x",
    "SELECT k FROM x JOIN y USING (k) WHERE k = $1",
    "SELECT x.k FROM x JOIN y USING (k) WHERE x.k = $1 AND y.k = $2",
]


@pytest.mark.parametrize("sql", PARAMETERS)
def test_a_parameter_has_postgresqls_type(both: Both, sql: str) -> None:
    both.fill()
    _, wanted = prepared(both.wanted, drawn.Drawn(sql, ()))
    _, found = prepared(both.found, drawn.Drawn(sql, ()))
    assert found == wanted


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT abs($1, $2)",
        "SELECT abs($1::void, $2)",
        "SELECT halves($2, $1)",
        "SELECT * FROM halves($2, $1) AS result",
        "SELECT * FROM generate_series($1, $2, 8)",
    ],
)
def test_a_call_leaves_out_a_void_parameter(both: Both, sql: str) -> None:
    halves = "halves(n int, OUT low int, OUT high int) LANGUAGE sql AS 'SELECT n / 2, n - n / 2'"
    types = [0 if "void" in sql else 2278, 23]
    answers = []
    for db in (both.wanted, both.found):
        assert not db.query(f"BEGIN; CREATE FUNCTION {halves}").errors
        db.send(parse(sql, types=types), bind([None, b"7"]), execute(), SYNC)
        answers.append(db.answer())
        db.query("ROLLBACK")
    assert [it.errors for it in answers] == [[], []]
    assert answers[1].rows == answers[0].rows


def test_an_update_finds_the_rows_that_its_where_means(both: Both) -> None:
    both.fill()
    update = drawn.Drawn("UPDATE x SET d = $1 WHERE z <= $1", ())
    for db in (both.wanted, both.found):
        prepared(db, update)
    instants: list[bytes | None] = [b"2024-01-01 12:30:00.5+00"]
    _, wanted = executed(both.wanted, update, instants)
    _, found = executed(both.found, update, instants)
    assert found == wanted
    assert found["tags"] not in ([], ["UPDATE 0"])


@pytest.mark.parametrize(
    "sql", ["SELECT 1 / 0, $1::int", "SELECT k FROM x WHERE k = $1 AND 1 / 0 = 1"]
)
def test_a_failing_constant_is_reported_by_bind_and_not_by_describe(both: Both, sql: str) -> None:
    both.fill()
    statement = drawn.Drawn(sql, ())
    for db in (both.wanted, both.found):
        described, _ = prepared(db, statement)
        assert described.parameter_types == [drawn.OIDS["int4"]]
        bound, _ = executed(db, statement, [b"1"])
        assert (bound.kinds, bound.sqlstate) == ("EZ", "22012")


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("seed", range(FIRST_SEED, FIRST_SEED + TOTAL // STATEMENTS))
def test_drawn_statements_have_postgresqls_types_and_answers(both: Both, seed: int) -> None:
    generator, values = drawn.Generator(seed), random.Random(seed)
    both.fill()
    told = [both.difference(generator.statement(), values) for _ in range(STATEMENTS)]
    wrong = [difference for difference in told if difference not in {"", ABSENT}]
    if wrong:
        pytest.fail("\n".join([f"seed {seed}: {len(wrong)} differ", *wrong]), pytrace=False)
    assert told.count(ABSENT) * 100 <= ABSENT_MAX * STATEMENTS
