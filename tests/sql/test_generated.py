"""Random expressions and queries under a seed: PostgreSQL 15 and PhantomDB say the same.

Expressions are well typed, so most statements are valid. Edge values make some of them fail. A
failure of the test names its seed and its statement.
"""

import os
import random
from collections.abc import Callable

import pytest
from kit.clients.frontend import Answer, Frontend
from kit.sql.sqlfile import compare

from phantomdb.tools.processes import NodeProcess

#: Statements of one seed: a few seconds for all seeds.
STATEMENTS = 150
FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "0"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "8")))
DEPTH_MAX = 4

COLUMNS = {
    "int4": ["i", "j"],
    "int8": ["l"],
    "numeric": ["n"],
    "float8": ["f"],
    "text": ["s", "v"],
    "bool": ["b"],
    "date": ["d"],
}
LITERALS = {
    "int4": ["0", "1", "-1", "7", "2147483647", "(-2147483648)", "NULL::int4", "100"],
    "int8": ["0::int8", "9223372036854775807", "(-1)::int8", "NULL::int8", "5000000000"],
    "numeric": ["0.0", "1.50", "-2.5", "1e20", "0.001", "NULL::numeric", "'NaN'::numeric", "99.99"],
    "float8": ["0::float8", "0.5::float8", "'NaN'::float8", "1e300::float8", "NULL::float8"],
    "text": ["''", "'a'", "'abc'", "'ÄÖ'", "' x '", "NULL::text", "'a%b_c'", "'12'"],
    "bool": ["true", "false", "NULL::bool"],
    "date": ["date '2020-02-29'", "date 'epoch'", "date 'infinity'", "NULL::date"],
}
#: Templates of expressions, by result type. Each placeholder names the type that fills it.
FORMS = {
    "int4": [
        "({int4} + {int4})",
        "({int4} - {int4})",
        "({int4} * {int4})",
        "({int4} / {int4})",
        "({int4} % {int4})",
        "(- {int4})",
        "abs({int4})",
        "length({text})",
        "strpos({text}, {text})",
        "({date} - {date})",
        "({numeric})::int4",
        "({int8})::int4",
        "({bool})::int4",
        "mod({int4}, {int4})",
        "CASE WHEN {bool} THEN {int4} ELSE {int4} END",
        "coalesce({int4}, {int4})",
        "nullif({int4}, {int4})",
        "greatest({int4}, {int4})",
        "least({int4}, {int4}, {int4})",
    ],
    "int8": [
        "({int8} + {int4})",
        "({int4} - {int8})",
        "({int8} * {int8})",
        "({int8} / {int4})",
        "({int4})::int8",
        "abs({int8})",
        "mod({int8}, {int8})",
    ],
    "numeric": [
        "({numeric} + {numeric})",
        "({numeric} - {int4})",
        "({numeric} * {numeric})",
        "({numeric} / {numeric})",
        "({numeric} % {numeric})",
        "round({numeric}, 2)",
        "trunc({numeric}, 1)",
        "floor({numeric})",
        "ceil({numeric})",
        "abs({numeric})",
        "sign({numeric})",
        "({int4})::numeric",
        "({int8} + {numeric})",
        "({numeric})::numeric(8,2)",
        "extract(year from {date})",
        "extract(dow from {date})",
    ],
    "float8": [
        "({float8} + {float8})",
        "({float8} - {int4})",
        "({float8} * {float8})",
        "({float8} / {float8})",
        "({numeric})::float8",
        "sqrt({float8})",
        "abs({float8})",
        "floor({float8})",
        "round({float8})",
        "sign({float8})",
    ],
    "text": [
        "({text} || {text})",
        "({text} || {int4})",
        "upper({text})",
        "lower({text})",
        "substring({text}, {small}, {small})",
        "left({text}, {small})",
        "right({text}, {small})",
        "trim({text})",
        "replace({text}, {text}, {text})",
        "reverse({text})",
        "repeat({text}, {small})",
        "lpad({text}, {small}, {text})",
        "rpad({text}, {small})",
        "split_part({text}, {text}, {small})",
        "concat({text}, {int4}, {bool}, {numeric})",
        "({int4})::text",
        "({numeric})::text",
        "({float8})::text",
        "({date})::text",
        "({bool})::text",
        "coalesce({text}, {text})",
        "CASE {int4} WHEN {int4} THEN {text} WHEN {int4} THEN {text} END",
    ],
    "bool": [
        "({int4} = {int4})",
        "({int4} < {int8})",
        "({int8} >= {numeric})",
        "({numeric} <> {numeric})",
        "({float8} < {numeric})",
        "({float8} = {float8})",
        "({text} < {text})",
        "({text} = {text})",
        "({text} LIKE {text})",
        "({text} ILIKE 'a%')",
        "({date} <= {date})",
        "({bool} AND {bool})",
        "({bool} OR {bool})",
        "(NOT {bool})",
        "({int4} IN ({int4}, {int4}, NULL))",
        "({text} NOT IN ({text}, {text}))",
        "({int4} BETWEEN {int4} AND {int4})",
        "({numeric} IS NULL)",
        "({bool} IS NOT TRUE)",
        "({int4} IS DISTINCT FROM {int4})",
    ],
    "date": ["({date} + {small})", "({date} - {small})", "greatest({date}, {date})"],
    "small": ["0", "1", "2", "3", "-1", "5"],
}
AGGREGATES = [
    "count(*)",
    "count({int4})",
    "count(DISTINCT {text})",
    "sum({int4})",
    "sum({int8})",
    "sum({numeric})",
    "avg({int4})",
    "avg({numeric})",
    "min({text})",
    "max({date})",
    "max({float8})",
    # Which of 0.0 and 0.00 is the least depends on the order of rows, and so on the plan.
    "trim_scale(min({numeric}))",
    "sum({int4}) FILTER (WHERE {bool})",
    "sum(DISTINCT {int4})",
]


class Generator:
    """Draws statements over a table `g` of one row for each number."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def expression(self, wanted: str, depth: int = 0, *, columns: bool = True) -> str:
        """Return an expression of a type."""
        draw = self.random.random()
        if wanted == "small":
            return self.random.choice(FORMS["small"])
        if depth >= DEPTH_MAX or draw < 0.2 + 0.15 * depth:
            if columns and draw * 1000 % 2 < 1.2:
                return self.random.choice(COLUMNS[wanted])
            return self.random.choice(LITERALS[wanted])
        return self.fill(self.random.choice(FORMS[wanted]), depth + 1, columns=columns)

    def fill(self, form: str, depth: int = 0, *, columns: bool = True) -> str:
        """Fill the placeholders of a template."""
        while "{" in form:
            before, _, rest = form.partition("{")
            place, _, after = rest.partition("}")
            form = before + self.expression(place, depth, columns=columns) + after
        return form

    def any_type(self) -> str:
        """Return a type that has columns."""
        return self.random.choice(list(COLUMNS))

    def constants(self) -> str:
        """Return a SELECT without a table."""
        count = self.random.randrange(1, 4)
        items = [self.expression(self.any_type(), columns=False) for _ in range(count)]
        return "SELECT " + ", ".join(items)

    def rows(self) -> str:
        """Return a SELECT over rows."""
        items = [self.expression(self.any_type()) for _ in range(self.random.randrange(1, 3))]
        distinct = self.random.choice(["", "", "DISTINCT "])
        where = f" WHERE {self.expression('bool')}" if self.random.random() < 0.7 else ""
        order = ""
        if not distinct and self.random.random() < 0.5:
            direction = self.random.choice(["", " DESC", " NULLS FIRST", " DESC NULLS LAST"])
            order = f" ORDER BY {self.expression(self.any_type())}{direction}, k"
            if self.random.random() < 0.5:
                order += f" LIMIT {self.random.randrange(12)} OFFSET {self.random.randrange(4)}"
        return f"SELECT {distinct}{', '.join(['k', *items])} FROM g{where}{order}"

    def groups(self) -> str:
        """Return a SELECT with aggregates."""
        items = [self.fill(self.random.choice(AGGREGATES), 2) for _ in range(2)]
        where = f" WHERE {self.expression('bool', 2)}" if self.random.random() < 0.4 else ""
        if self.random.random() < 0.4:
            return f"SELECT {', '.join(items)} FROM g{where}"
        key = self.random.choice(["b", "s", "i % 3", "d", "n", "i, b"])
        having = " HAVING count(*) > 1" if self.random.random() < 0.3 else ""
        return f"SELECT {key}, {', '.join(items)} FROM g{where} GROUP BY {key}{having}"

    def joins(self) -> str:
        """Return a SELECT over two tables."""
        kind = self.random.choice(["JOIN", "LEFT JOIN"])
        on = self.random.choice(["x.i = y.k", "x.s = y.s", "x.k < y.k AND x.b", "x.n = y.i"])
        return f"SELECT x.k, y.k, y.s FROM g x {kind} g y ON {on}"

    def ranges(self) -> str:
        """Return a SELECT of a range of values, or of the first rows in an order."""
        kind = self.any_type()
        column = self.random.choice(COLUMNS[kind])
        compared = [
            f"{column} {self.random.choice(['<', '<=', '>', '>=', '='])} {literal}"
            for literal in self.random.sample(LITERALS[kind], self.random.randrange(3))
        ]
        where = f" WHERE {' AND '.join(compared)}" if compared else ""
        direction = self.random.choice(["", " DESC", " NULLS FIRST", " DESC NULLS LAST"])
        limit = f" LIMIT {self.random.randrange(9)}" if self.random.random() < 0.8 else ""
        return f"SELECT k, {column} FROM g{where} ORDER BY {column}{direction}, k{limit}"

    def statement(self) -> str:
        """Return a statement of a random kind."""
        makers: list[Callable[[], str]] = [
            self.constants,
            self.rows,
            self.groups,
            self.joins,
            self.ranges,
        ]
        return self.random.choices(makers, weights=[3, 4, 2, 1, 2])[0]()


TABLE = (
    "CREATE TABLE g (k int PRIMARY KEY, i int, j int, l int8, n numeric, f float8, s text,"
    " v varchar, b bool, d date)"
)


#: The keys of the indexes.
INDEXED = ["i", "l", "n", "f", "s, i", "v", "b, n", "d"]


def rows_of(seed: int) -> str:
    """Return an INSERT of 30 rows."""
    drawn = Generator(seed)
    rows = []
    for number in range(30):
        values = [drawn.random.choice(LITERALS[kind]) for kind in COLUMNS for _ in COLUMNS[kind]]
        rows.append(f"({number}, {', '.join(values)})")
    return f"INSERT INTO g (k, {', '.join(n for c in COLUMNS.values() for n in c)}) VALUES " + (
        ", ".join(rows)
    )


def is_of_data(answer: Answer) -> bool:
    """Whether a value made it fail: division by zero, out of range, NaN to an integer."""
    error = answer.errors[0] if answer.errors else {"C": "", "M": ""}
    return error["C"].startswith("22") or error["M"].startswith("cannot convert ")


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_generated_statements_have_postgresqls_answers(
    oracle: int, node: NodeProcess, seed: int
) -> None:
    drawn = Generator(seed)
    wrong = []
    failed = 0
    with Frontend.connect(oracle) as wanted, Frontend.connect(node.pg.port) as found:
        try:
            for frontend in (wanted, found):
                assert frontend.query(TABLE).tags == ["CREATE TABLE"]
                assert frontend.query(rows_of(seed)).tags == ["INSERT 0 30"]
                # Half of the seeds read whole tables.
                for column in INDEXED if seed % 2 == 0 else []:
                    assert frontend.query(f"CREATE INDEX ON g ({column})").tags == ["CREATE INDEX"]
            for _ in range(STATEMENTS):
                sql = drawn.statement()
                theirs, ours = wanted.query(sql), found.query(sql)
                assert ours.sqlstate != "XX000", f"{sql}: {ours.errors}"
                if is_of_data(theirs) or is_of_data(ours):
                    # Neither server guarantees which rows it evaluates, or in which order.
                    failed += 1
                    if " FROM g" not in sql and theirs.sqlstate != ours.sqlstate:
                        wrong.append("\n".join([sql, *compare(theirs, ours, sql)]))
                elif differs := compare(theirs, ours, sql):
                    wrong.append("\n".join([sql, *differs]))
        finally:
            for frontend in (wanted, found):
                frontend.query("DROP TABLE g")
    if wrong:
        pytest.fail("\n".join([f"seed {seed}: {len(wrong)} differ", *wrong]), pytrace=False)
    assert failed < STATEMENTS * 2 / 3, "too few statements mean something"
