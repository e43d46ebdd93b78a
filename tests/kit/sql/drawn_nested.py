"""Seeded generators of writes to chains of foreign keys, and of queries with nested FROM items.

Values are small integers, so no expression fails and each statement has exactly one right answer.
"""

import random
from collections.abc import Sequence

#: Each table references the one before it, by primary key and by a unique column.
CHAIN = ["link0", "link1", "link2", "link3"]
ACTIONS = ["NO ACTION", "RESTRICT", "CASCADE", "CASCADE", "SET NULL", "SET DEFAULT"]
#: Rows that a table of the chain starts with.
ROWS = 6

PAIRS = [
    "CREATE TABLE pair (k int PRIMARY KEY, a int, b int, list int[])",
    (
        "INSERT INTO pair VALUES (1, 1, 3, '{1,2}'), (2, 2, 2, '{}'), (3, NULL, 1, '{2,2,3}'),"
        " (4, 1, NULL, NULL), (5, 3, 0, '{0}')"
    ),
]


class Chains:
    """Draws a chain of foreign keys, and writes to any of its tables."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)

    def schema(self) -> list[str]:
        """Return the statements that create and fill the tables."""
        statements = []
        for parent, table in zip([None, *CHAIN], CHAIN, strict=False):
            # One table uses one of its two references, so no row is reached along two paths.
            column = self.random.choice(["id", "code"])
            on_delete, on_update = self.random.choices(ACTIONS, k=2)
            key = f" REFERENCES {parent} ({column}) ON DELETE {on_delete} ON UPDATE {on_update}"
            statements += [
                (
                    f"CREATE TABLE {table} (id int PRIMARY KEY, code int UNIQUE,"
                    f" up int DEFAULT 1{key if parent else ''}, note int)"
                ),
                f"INSERT INTO {table} SELECT g, g, g / 2 + 1, 0 FROM generate_series(1, {ROWS}) g",
            ]
            if self.random.random() < 0.5:
                statements.append(f"CREATE INDEX ON {table} (up)")
        return statements

    def statement(self) -> str:
        """Return an INSERT, an upsert, an UPDATE or a DELETE."""
        pick = self.random.choice
        table = pick(CHAIN)
        key, other, up = (self.random.randint(1, ROWS + 2) for _ in range(3))
        plain = pick([f"up = {up}", "up = NULL", "up = DEFAULT", "note = 1", f"up = {table}.up"])
        unique = pick([f"code = {other}", f"code = {other}, up = {up}"])
        insert = f"INSERT INTO {table} VALUES ({key}, {key}, {up}, 2)"
        upsert = pick([plain, unique, "up = excluded.up", "note = excluded.note"])
        return pick(
            [
                insert,
                f"{insert} ON CONFLICT ({pick(['id', 'code'])}) DO UPDATE SET {upsert}",
                f"UPDATE {table} SET {plain} WHERE id {pick(['=', '>'])} {key}",
                f"UPDATE {table} SET {unique} WHERE id = {key}",
                f"UPDATE {table} SET {plain} FROM {pick(CHAIN)} o WHERE o.id = {table}.code + 1",
                f"UPDATE {table} SET id = {other} WHERE id = {key}",
                f"DELETE FROM {table} WHERE id = {key}",
            ]
        )


class Queries:
    """Draws queries over `pair` with LATERAL items, set operations and set-returning functions."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.aliases = 0

    def alias(self) -> str:
        """Return an unused alias."""
        self.aliases += 1
        return f"r{self.aliases}"

    def value(self, columns: Sequence[str], depth: int) -> str:
        """Return an integer expression over some columns."""
        draw = self.random.random()
        if depth <= 0 or draw < 0.6:
            return self.random.choice([*columns, *columns, "1", "2"])
        if draw < 0.7:
            return f"{self.value(columns, depth - 1)} + 1"
        name = self.alias()
        if draw < 0.85:
            other = self.value(columns, 0)
            return f"(SELECT max({name}.a) FROM pair {name} WHERE {name}.k > {other})"
        return f"(SELECT min({name}.n) FROM {self.item(columns, depth - 1)} {name} (n))"

    def call(self, columns: Sequence[str], depth: int) -> str:
        """Return a call of a set-returning function of integers."""
        first, second = self.value(columns, depth), self.value(columns, depth)
        name = self.alias()
        return self.random.choice(
            [
                f"generate_series({first}, {second})",
                f"unnest(ARRAY[{first}, {second}])",
                f"unnest((SELECT list FROM pair {name} WHERE {name}.k = {self.value(columns, 0)}))",
                f"unnest(ARRAY(SELECT k FROM pair {name} WHERE {name}.k = 2))",
            ]
        )

    def item(self, columns: Sequence[str], depth: int) -> str:
        """Return a FROM item of one integer column, without its alias."""
        first, second, third = (self.value(columns, depth) for _ in range(3))
        one, two = self.random.choices(["UNION", "UNION ALL", "EXCEPT", "INTERSECT"], k=2)
        name = self.alias()
        forms = [
            f"(VALUES ({first}), ({second}))",
            f"(SELECT {first} AS a {one} SELECT {second})",
            f"(SELECT {first} AS a {one} SELECT {second} {two} SELECT {third})",
            f"(SELECT {name}.b FROM pair {name} WHERE {name}.a = {first} {one} VALUES ({second}))",
            f"(SELECT {self.call(columns, depth)})",
            self.call(columns, depth),
        ]
        if depth > 0:
            inner = self.item(columns, depth - 1)
            forms.append(f"(SELECT {name}.n FROM {inner} {name} (n) WHERE {name}.n <> {first})")
        return self.random.choice(forms)

    def lateral(self) -> str:
        """Return a query that joins one or two LATERAL items."""
        columns, tables = ["p.k", "p.a", "p.b"], "pair p"
        for _ in range(self.random.randint(1, 2)):
            name = self.alias()
            join = self.random.choice(["JOIN", "LEFT JOIN"])
            on = self.random.choice(
                ["true", f"{name}.n > p.a", f"{name}.n IN (SELECT b FROM pair)"]
            )
            tables += f" {join} LATERAL {self.item(columns, 2)} {name} (n) ON {on}"
            columns.append(f"{name}.n")
        name = self.alias()
        exists = f"EXISTS (SELECT FROM {self.item(columns, 1)} {name} (n) WHERE {name}.n = p.a)"
        where = self.random.choice(["true", f"{columns[-1]} <> 2", exists, f"NOT {exists}"])
        return f"SELECT {', '.join(columns)} FROM {tables} WHERE {where}"

    def grouped(self) -> str:
        """Return a query with set-returning functions beside aggregates."""
        key = self.random.choice(["", "p.a", "p.k", "unnest(p.list)"])
        columns = [key] if key.startswith("p.") else []
        first = self.call(columns, 1)
        second = f"generate_series(min(p.b), {self.random.choice(['max(p.a)', 'count(*)::int'])})"
        others = self.random.sample([first, f"{second} + 1", "sum(p.b)", "count(*)"], 3)
        distinct = self.random.choice(["", "DISTINCT "])
        sql = f"SELECT {distinct}{', '.join([key or '0', *others])} FROM pair p"
        sql += self.random.choice(["", " WHERE p.k > 1", " WHERE p.k > 9"])
        sql += " GROUP BY 1" if key else ""
        sql += self.random.choice(["", " HAVING count(*) > 1"])
        return sql + self.random.choice(["", " ORDER BY 4, 3, 2, 1 LIMIT 3"])

    def statement(self) -> str:
        """Return a query of any kind."""
        self.aliases = 0
        return self.random.choice([self.lateral, self.lateral, self.grouped])()
