"""Draws keys, indexes and statements that give the planner a choice of access paths.

The tables t and u have the same columns. `id` is unique and ends every ORDER BY that has a LIMIT,
so each statement has one right answer.
"""

import random

ROWS = {"t": 2400, "u": 500}
#: Each column's type, its value in row n, and the number of different values.
COLUMNS = {
    "a": ("int NOT NULL", "n % 7", 7),
    "b": ("bigint", "nullif(n * 13 % 101, 5)", 101),
    "c": ("smallint", "nullif(n / 400, 2)", 6),
    "d": ("numeric", "nullif(n * 7 % 900, 9) / 2.0", 450),
    "s": ("varchar(9)", "nullif((n % 37)::text, '3')", 37),
    "id": ("int NOT NULL", "n", 2400),
}
_KEYS = ("", ", PRIMARY KEY (id)", ", PRIMARY KEY (id)", ", PRIMARY KEY (a, id)")
_PREDICATES = ("a = 1", "b IS NOT NULL", "c > 1", "s = '7'")
_NUMBERS = ("a", "b", "c", "d", "id")
#: Moves most rows to where the statistics expect few, so that plans switch while they run.
SKEW = """
    UPDATE t SET b = 17, s = '7' WHERE id % 5 > 0 AND id > 900;
    UPDATE u SET c = 1, d = NULL WHERE id > 100;
    DELETE FROM t WHERE id < 300 OR id BETWEEN 1500 AND 1700
"""


class Paths:
    """The schema and the statements of one seed."""

    def __init__(self, seed):
        self._draw = random.Random(seed)
        self._indexed = [["id"], ["a", "id"]]

    def schema(self):
        """Return statements that create and fill both tables."""
        columns = ", ".join(f"{name} {kind}" for name, (kind, _, _) in COLUMNS.items())
        values = ", ".join(value for _, value, _ in COLUMNS.values())
        found = []
        for table, rows in ROWS.items():
            found.append(f"CREATE TABLE {table} ({columns}{self._draw.choice(_KEYS)})")
            found.append(f"INSERT INTO {table} SELECT {values} FROM generate_series(1, {rows}) n")
            found += [self._index(table) for _ in range(self._draw.randint(2, 5))]
        return found

    def _index(self, table):
        columns = self._draw.sample(list(COLUMNS), self._draw.choice((1, 1, 2, 2, 3)))
        self._indexed.append(columns)
        where = f" WHERE {self._draw.choice(_PREDICATES)}" if self._chance(0.2) else ""
        return f"CREATE INDEX ON {table} ({', '.join(map(self._directed, columns))}){where}"

    def _chance(self, share):
        return self._draw.random() < share

    def _directed(self, column):
        ways = ("", "", "", " DESC", " DESC", " NULLS FIRST", " DESC NULLS LAST")
        return column + self._draw.choice(ways)

    def _columns(self):
        """Return some columns, mostly the first ones of a key or an index."""
        if self._chance(0.2):
            return self._draw.sample(list(COLUMNS), self._draw.randint(1, 2))
        columns = self._draw.choice(self._indexed)
        return columns[: self._draw.randint(1, len(columns))]

    def _value(self, column):
        if self._chance(0.04):
            return "NULL"
        number = self._draw.choice((17, 7, 1, *[self._draw.randint(-1, COLUMNS[column][2])] * 6))
        if column == "s":
            return f"'{number}'"
        forms = (*["{}"] * 9, "{}.5", "{}.0", "({})::int8", "(SELECT {})", "{}0000000000")
        return self._draw.choice(forms).format(number)

    def _values(self, column):
        return ", ".join(self._value(column) for _ in range(self._draw.randint(1, 5)))

    def _row(self, columns):
        return f"({', '.join(map(self._value, columns))})"

    def _comparison(self, alias, column):
        name, value = f"{alias}.{column}", self._value(column)
        operator = self._draw.choice(("<", "<=", ">", ">=", "<>"))
        kind = "text" if column == "s" else self._draw.choice(("int8", "numeric"))
        return self._draw.choice(
            (
                *[f"{name} = {value}"] * 4,
                *[f"{name} IN ({self._values(column)})"] * 2,
                f"{name} {operator} {value}",
                f"{value} {operator} {name}",
                f"{name} BETWEEN {value} AND {self._value(column)}",
                f"{name} = ANY (ARRAY[{self._values(column)}]::{kind}[])",
                f"{name} IS NULL",
                f"{name} IS NOT NULL",
                f"{name} = (SELECT max({column}) FROM u WHERE id < {self._draw.randrange(30)})",
                f"{name} IN (SELECT {column} FROM u WHERE id < {self._draw.randrange(30)})",
            )
        )

    def _condition(self, alias, depth=2):
        columns = self._columns()
        names = f"({', '.join(f'{alias}.{it}' for it in columns)})"
        match self._draw.randrange(10 if depth else 6):
            case 0:
                rows = ", ".join(self._row(columns) for _ in range(self._draw.randint(1, 6)))
                return f"{names} IN ({rows})"
            case 1:
                return f"{names} {self._draw.choice(('<', '<=', '>', '>='))} {self._row(columns)}"
            case 2:
                return f"{alias}.{self._draw.choice(_PREDICATES)}"
            case 3 | 4 | 5:
                return " AND ".join(self._comparison(alias, it) for it in columns)
            case number:
                arms = (self._condition(alias, depth - 1) for _ in range(self._draw.randint(2, 3)))
                return f"({(' AND ' if number == 6 else ' OR ').join(arms)})"

    def _where(self, *aliases):
        conditions = [self._condition(it) for it in aliases if self._chance(0.8 / len(aliases))]
        return f"WHERE {' AND '.join(conditions or ['true'])}"

    def _page(self, columns):
        limit = self._draw.choice((0, 1, 1, 3, 10, 20, 100, 1024, 1500))
        offset = self._draw.choice((0, 0, 0, 1, 30))
        return f"ORDER BY {', '.join(map(self._directed, columns))} LIMIT {limit} OFFSET {offset}"

    def _order(self, alias="x"):
        return [f"{alias}.{it}" for it in dict.fromkeys((*self._columns(), "id"))]

    def _link(self):
        inner = [it for it in self._columns() if it != "s"] or ["s"]
        if set(inner) <= {"a", "c"}:
            inner.append("b")  # Otherwise the join would have too many rows.
        outer = [
            it if it == "s" or self._chance(0.6) else self._draw.choice(_NUMBERS) for it in inner
        ]
        return " AND ".join(f"y.{it} = x.{other}" for it, other in zip(inner, outer, strict=True))

    def _joined(self):
        left, right = self._draw.sample(list(ROWS), 2)
        kind = self._draw.choice(("", "", "LEFT"))
        more = f" AND {self._condition('y')}" if self._chance(0.2) else ""
        return f"{left} x {kind} JOIN {right} y ON {self._link()}{more} {self._where('x', 'y')}"

    def _grouped(self):
        keys = [f"x.{it}" for it in self._columns()]
        source = self._joined() if self._chance(0.4) else f"t x {self._where('x')}"
        listed = ", ".join(keys)
        if self._chance(0.4):
            return f"SELECT DISTINCT {listed} FROM {source} {self._page(keys)}"
        having = self._draw.choice(("", "", "HAVING count(*) % 2 = 0"))
        return (
            f"SELECT {listed}, count(*) FROM {source} GROUP BY {listed} {having} {self._page(keys)}"
        )

    def _derived(self):
        columns = ", ".join(COLUMNS)
        inner = self._draw.choice(
            (
                f"SELECT {columns} FROM t UNION ALL SELECT a, b, c, d, s, -id FROM u",
                f"SELECT {columns} FROM t EXCEPT SELECT {columns} FROM u",
                "SELECT a, b, c, sum(d) AS d, s, min(id) AS id FROM t GROUP BY a, b, c, s",
                "SELECT a, b, c, sum(d) OVER (PARTITION BY a, b) AS d, s, id FROM t",
                f"SELECT {columns} FROM t ORDER BY id DESC LIMIT 700",
            )
        )
        return f"SELECT x.id, x.d FROM ({inner}) x {self._where('x')} {self._page(self._order())}"

    def _correlated(self):
        rows = f"FROM t y WHERE {self._link()} AND {self._condition('y', 0)}"
        value = self._draw.choice(
            (
                f"EXISTS (SELECT {rows})",
                f"(SELECT sum(y.id) {rows})",
                f"(SELECT max(y.{self._columns()[-1]}) {rows})",
                f"(SELECT y.id {rows} ORDER BY {', '.join(self._order('y'))} LIMIT 1)",
            )
        )
        return f"SELECT x.id, {value} FROM u x {self._where('x')} {self._page(self._order())}"

    def statement(self):
        """Return a statement whose rows come in one right order."""
        where, page = self._where("x"), self._page(self._order())
        extremes = (f"{self._draw.choice(('min', 'max'))}(x.{it})" for it in self._columns())
        exists = f"{self._draw.choice(('', 'NOT'))} EXISTS (SELECT FROM u y WHERE {self._link()})"
        changed = "WITH w AS ({} RETURNING x.id, x.b) SELECT count(*), sum(id), sum(b) FROM w"
        return self._draw.choice(
            (
                *[f"SELECT count(*), sum(x.id) FROM t x {where}"] * 3,
                *[f"SELECT x.id FROM t x {where} {page}"] * 4,
                f"SELECT x.id FROM t x {where} {page} FOR UPDATE",
                f"SELECT x.id FROM t x {where} AND {exists} {page}",
                f"SELECT {', '.join(extremes)} FROM t x {where}",
                *[f"SELECT x.id, y.id FROM {self._joined()} {self._page([*self._order(), 'y.id'])}"]
                * 3,
                changed.format(f"UPDATE t x SET b = b + 1, d = d + 1, c = c + 1 {where}"),
                changed.format(f"DELETE FROM t x {where}"),
                self._grouped(),
                self._derived(),
                self._derived(),
                self._correlated(),
            )
        )
