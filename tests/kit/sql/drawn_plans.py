"""Draws queries over small distributed tables, to compare planned runs with spanning ones.

All tables have the columns k, j and v, with few values and some NULLs, so that any join has matches
and misses. Each query has one right answer: a LIMIT comes with an order over all columns.
"""

import random

#: `a` and `b` are colocated on k, and `b` has no primary key. `c` has other shards, `d` is
#: distributed by j, `r` is a reference table and `l` a local one.
SCHEMA = """
    CREATE TABLE a (k int PRIMARY KEY, j int, v int);
    CREATE TABLE b (k int, j bigint, v int);
    CREATE TABLE c (k bigint, j int, v int, PRIMARY KEY (k, v));
    CREATE TABLE d (k int, j int, v int UNIQUE);
    CREATE TABLE r (k int PRIMARY KEY, j int, v int);
    CREATE TABLE l (k int, j int, v int);
    CREATE INDEX ON b (j);
    SELECT create_distributed_table('a', 'k', shard_count => 6);
    SELECT create_distributed_table('b', 'k', colocate_with => 'a');
    SELECT create_distributed_table('c', 'k', shard_count => 4);
    SELECT create_distributed_table('d', 'j', colocate_with => 'a');
    SELECT create_reference_table('r');
    INSERT INTO a SELECT n, nullif(n % 5, 3), n * 7 % 11 FROM generate_series(0, 15) n;
    INSERT INTO b SELECT n % 13 + 5, nullif(n % 7, 2), n % 9 FROM generate_series(0, 29) n;
    INSERT INTO c SELECT n % 9, nullif(n % 4, 0), n FROM generate_series(0, 13) n;
    INSERT INTO d SELECT nullif(n % 6, 1), n % 10, n FROM generate_series(0, 14) n;
    INSERT INTO r SELECT n * 3, n % 3, nullif(n, 2) FROM generate_series(0, 7) n;
    INSERT INTO l SELECT n % 4 * 5, n, n % 2 FROM generate_series(0, 6) n;
"""
_TABLES = "aaabbbcddrl"
_JOINS = ("JOIN", "JOIN", "JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN")
_AGGREGATES = ("count({})", "sum({})", "min({})", "max({})", "avg({})::int", "count(DISTINCT {})")


class Queries:
    """The queries of one seed."""

    def __init__(self, seed):
        self._draw = random.Random(seed)
        self._aliases = 0

    def statement(self):
        """Return a query with the columns k, j and v."""
        match self._draw.randrange(12):
            case 0:
                operation = self._draw.choice(("UNION", "UNION ALL", "EXCEPT", "INTERSECT"))
                return f"({self._select(1)}) {operation} ({self._select(1)})"
            case 1:
                join = (
                    f"SELECT x.k, y.j, {self._draw.choice('xy')}.v FROM w x JOIN w y ON x.k = y.v"
                )
                return f"WITH w AS ({self._select(1)}) {join} WHERE x.j IN (SELECT j FROM b)"
            case _:
                return self._select(2)

    def _chance(self, share):
        return self._draw.random() < share

    def _column(self, aliases):
        return f"{self._draw.choice(aliases)}.{self._draw.choice('kkkjv')}"

    def _item(self, depth):
        self._aliases += 1
        alias = f"t{self._aliases}"
        is_subquery = depth and self._chance(0.25)
        rows = f"({self._select(depth - 1)})" if is_subquery else self._draw.choice(_TABLES)
        return f"{rows} {alias}", alias

    def _from(self, depth):
        text, first = self._item(depth)
        aliases = [first]
        for _ in range(self._draw.choice((0, 0, 1, 1, 2))):
            item, alias = self._item(depth)
            on = f"{self._column(aliases)} = {self._column([alias])}"
            aliases.append(alias)
            if self._chance(0.3):
                on += f" AND {self._comparison(aliases)}"
            text += f" {self._draw.choice(_JOINS)} {item} ON {on}"
        return text, aliases

    def _comparison(self, aliases):
        column, (x, y) = self._column(aliases), self._draw.sample(range(9), 2)
        return self._draw.choice(
            (
                f"{column} = {x}",
                f"{column} < {x + 4}",
                f"{column} <> {y}",
                f"{column} IN ({x}, {y}, NULL)",
                f"{column} = ANY ('{{{x},{y}}}')",
                f"({column} = {x} OR {self._column(aliases)} = {y})",
                f"{column} <> {x}",
                f"{column} > {x}",
                f"{column} IS NULL",
                f"coalesce({column}, {x}) = {x}",
            )
        )

    def _subquery(self, aliases, depth, select):
        item, alias = self._item(depth)
        conditions = [self._comparison([alias])] if self._chance(0.3) else []
        if self._chance(0.7):
            conditions.append(f"{self._column([alias])} = {self._column(aliases)}")
        where = f" WHERE {' AND '.join(conditions)}" if conditions else ""
        return f"(SELECT {select.format(self._column([alias]))} FROM {item}{where})"

    def _condition(self, aliases, depth):
        if not depth or self._chance(0.6):
            return self._comparison(aliases)
        column, negation = self._column(aliases), self._draw.choice(("", "NOT "))
        match self._draw.randrange(3):
            case 0:
                return f"{negation}EXISTS {self._subquery(aliases, depth - 1, '{}')}"
            case 1:
                return f"{column} {negation}IN {self._subquery(aliases, depth - 1, '{}')}"
            case _:
                return f"{column} >= {self._subquery(aliases, depth - 1, self._aggregate())}"

    def _aggregate(self):
        return self._draw.choice(_AGGREGATES)

    def _select(self, depth):
        source, aliases = self._from(depth)
        conditions = [
            self._condition(aliases, depth) for _ in range(self._draw.choice((0, 0, 1, 1, 2)))
        ]
        where = f" WHERE {' AND '.join(conditions)}" if conditions else ""
        k, j, v = (self._column(aliases) for _ in range(3))
        start, end, is_ordered = "", "", self._chance(0.2)
        match self._draw.randrange(10):
            case 0 | 1 | 2:
                end = f" GROUP BY {k}" + (" HAVING count(*) > 1" if self._chance(0.2) else "")
                j, v = self._aggregate().format(j), f"count(*) FILTER (WHERE {v} > 3)"
            case 3:
                k, j, v = (self._aggregate().format(it) for it in (k, j, v))
            case 4:
                start = "DISTINCT "
            case 5:
                start, is_ordered = f"DISTINCT ON ({k}) ", True
            case 6:
                v = f"sum({v}) OVER (PARTITION BY {self._column(aliases)} ORDER BY {j})"
            case 7 if depth:
                v = self._subquery(aliases, depth - 1, self._aggregate())
        if is_ordered:
            end += f" ORDER BY 1 {self._draw.choice(('ASC', 'DESC'))}, 2, 3"
            end += self._draw.choice(("", " LIMIT 3", " LIMIT 4 OFFSET 2", " OFFSET 1"))
        return f"SELECT {start}{k} AS k, {j} AS j, {v} AS v FROM {source}{where}{end}"
