"""Bound queries as immutable trees, with the walks and rewrites that planning needs.

The trees mirror `rust_core/sql/ir/src/bound`. Constants stay opaque bytes, and types and functions
are OIDs. Relations are numbered once for each statement, so a column means the same everywhere.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Any

#: A relation and a 1-based column number.
type Column = tuple[int, int]
type Rewrite = Callable[[Expr], Expr]
#: The plain fields of a node, as the codec has them.
type Fields = tuple[Any, ...]  # type: ignore[explicit-any]

BOOL, BYTEA, INT8 = 16, 17, 20


class Tag(IntEnum):
    """The forms of an expression."""

    CONST = 0
    PARAM = 1
    COLUMN = 2
    GROUP_KEY = 3
    AGGREGATE = 4
    CALL = 5
    CAST_BY_TEXT = 6
    RELABEL = 7
    AND = 8
    OR = 9
    NOT = 10
    IS = 11
    DISTINCT = 12
    CASE = 13
    COALESCE = 14
    NULL_IF = 15
    EXTREME = 16
    IN = 17
    STEPS = 18
    PREVIOUS = 19
    SUBQUERY = 20
    ANY_OF = 21


@dataclass(frozen=True, slots=True)
class Expr:
    """A typed expression. The operands of a subquery are the values of its `outer` columns."""

    tag: int
    type: int
    typmod: int = -1
    #: The fields other than expressions, such as a function's OID or a column's numbers.
    head: Fields = ()
    operands: tuple[Expr, ...] = ()
    query: Query | None = None
    #: The columns under which a subquery reads its operands.
    outer: tuple[Column, ...] = ()

    @property
    def column(self) -> Column | None:
        """The column that the expression is, if it is one."""
        return (self.head[0], self.head[1]) if self.tag == Tag.COLUMN else None

    def walk(self) -> Iterator[Expr]:
        """Yield it and all its operands, but nothing inside subqueries."""
        pending = [self]
        while pending:
            expr = pending.pop()
            yield expr
            pending.extend(expr.operands)

    def rewrite(self, change: Rewrite) -> Expr:
        """Apply `change` to all operands, from the leaves up, and then to the expression."""
        if not self.operands:
            return change(self)
        return change(
            replace(self, operands=tuple(operand.rewrite(change) for operand in self.operands))
        )


class JoinKind(IntEnum):
    """Which rows without a partner a join keeps."""

    INNER = 0
    LEFT = 1
    FULL = 2
    SEMI = 3
    ANTI = 4


class Rows(IntEnum):
    """Where the rows of a derived relation come from."""

    QUERY = 0
    VALUES = 1
    SET = 2
    COMMON = 3
    CALLS = 4
    GATHERED = 5


@dataclass(frozen=True, slots=True)
class Scan:
    """A table in FROM."""

    relation: int


@dataclass(frozen=True, slots=True)
class Derived:
    """An item of FROM other than a table, such as a subquery or VALUES."""

    relation: int
    types: tuple[int, ...]
    rows: int
    #: The fields that are neither expressions nor queries. For a subquery, its outer columns.
    head: Fields = ()
    #: The rows of VALUES, the arguments of each call, or one row with a subquery's outer values.
    exprs: tuple[tuple[Expr, ...], ...] = ()
    queries: tuple[Query, ...] = ()


@dataclass(frozen=True, slots=True)
class Join:
    """Two items of FROM."""

    kind: int
    left: Item
    right: Item
    on: Expr | None


type Item = Scan | Derived | Join


class Phase(IntEnum):
    """The part of an aggregation that an aggregate does."""

    WHOLE = 0
    PARTIAL = 1
    FINAL = 2


#: The index of the sorted expression, DESC, and NULLS FIRST.
type SortKey = tuple[int, bool, bool]


@dataclass(frozen=True, slots=True)
class Call:
    """A call of an aggregate or a window function."""

    function: int
    arguments: tuple[Expr, ...]
    type: int
    filter: Expr | None = None
    is_distinct: bool = False
    sort: tuple[SortKey, ...] = ()
    #: The sort expressions that are not also arguments.
    keys: tuple[Expr, ...] = ()
    phase: int = Phase.WHOLE

    def exprs(self) -> tuple[Expr, ...]:
        """Return all its expressions."""
        return (*self.arguments, *self.keys, *present(self.filter))

    def map(self, change: Rewrite) -> Call:
        """Apply `change` to each of its expressions."""
        return replace(
            self,
            arguments=tuple(map(change, self.arguments)),
            keys=tuple(map(change, self.keys)),
            filter=self.filter and change(self.filter),
        )


@dataclass(frozen=True, slots=True)
class Grouping:
    """GROUP BY. Everything above it refers to `keys` and `aggregates`, never to columns."""

    keys: tuple[Expr, ...]
    aggregates: tuple[Call, ...]
    having: Expr | None = None


@dataclass(frozen=True, slots=True)
class Window:
    """OVER. Expressions read its calls as the columns of `relation`."""

    relation: int
    partition: tuple[Expr, ...]
    order: tuple[Expr, ...]
    sort: tuple[SortKey, ...]
    is_by_rows: bool
    #: The kind of each end of the frame, with its offset if it has one.
    ends: tuple[tuple[int, Expr | None], ...]
    calls: tuple[Call, ...]
    #: The core's fields for GROUPS and EXCLUDE, if the frame has either.
    frame_options: tuple[object, ...] = ()

    def exprs(self) -> tuple[Expr, ...]:
        """Return all its expressions."""
        offsets = present(*(offset for _, offset in self.ends))
        call_exprs = (expr for call in self.calls for expr in call.exprs())
        return (*self.partition, *self.order, *offsets, *call_exprs)

    def map(self, change: Rewrite) -> Window:
        """Apply `change` to each of its expressions."""
        return replace(
            self,
            partition=tuple(map(change, self.partition)),
            order=tuple(map(change, self.order)),
            ends=tuple((kind, offset and change(offset)) for kind, offset in self.ends),
            calls=tuple(call.map(change) for call in self.calls),
        )


@dataclass(frozen=True, slots=True)
class Target:
    """An output column. Hidden ones come last, and serve only to sort."""

    expr: Expr
    is_hidden: bool = False


@dataclass(frozen=True, slots=True)
class Cte:
    """A query of WITH; `recursion` is the term that reads its own rows."""

    number: int
    query: Query
    recursion: Query | None = None
    keeps_duplicates: bool = False


@dataclass(frozen=True, slots=True)
class Query:
    """A SELECT."""

    items: tuple[Item, ...]
    targets: tuple[Target, ...] = ()
    filter: Expr | None = None
    grouping: Grouping | None = None
    windows: tuple[Window, ...] = ()
    is_distinct: bool = False
    distinct_on: tuple[int, ...] = ()
    sort: tuple[SortKey, ...] = ()
    limit: Expr | None = None
    offset: Expr | None = None
    commons: tuple[Cte, ...] = ()
    with_ties: bool = False
    #: Whether the query writes or locks the rows that it finds. Such a query is never cut into
    #: fragments.
    takes_locks: bool = False
    #: For an `INSERT .. SELECT`: how many of its last targets are the values of the new row.
    inserted: int = 0

    def nodes(self) -> Iterator[Item]:
        """Yield all joins and relations of its FROM."""
        pending = list(self.items)
        while pending:
            item = pending.pop()
            yield item
            if isinstance(item, Join):
                pending += (item.left, item.right)

    def exprs(self) -> Iterator[Expr]:
        """Yield its own expressions, without their operands."""
        for item in self.nodes():
            if isinstance(item, Join):
                yield from present(item.on)
            elif isinstance(item, Derived):
                yield from (expr for row in item.exprs for expr in row)
        if self.grouping:
            yield from (*self.grouping.keys, *present(self.grouping.having))
            yield from (expr for call in self.grouping.aggregates for expr in call.exprs())
        yield from (expr for window in self.windows for expr in window.exprs())
        yield from (target.expr for target in self.targets)
        yield from present(self.filter, self.limit, self.offset)

    def parts(self) -> Iterator[Query]:
        """Yield the queries of its WITH and set operations, which share its outer columns."""
        for cte in self.commons:
            yield from present(cte.query, cte.recursion)
        for item in self.nodes():
            if isinstance(item, Derived) and item.rows == Rows.SET:
                yield from item.queries

    def subqueries(self) -> Iterator[tuple[Query, dict[Column, Expr]]]:
        """Yield the subqueries of its expressions, each with the values of its outer columns."""
        for root in self.exprs():
            for expr in root.walk():
                if expr.query:
                    yield expr.query, dict(zip(expr.outer, expr.operands, strict=True))

    def walk(self) -> Iterator[Query]:
        """Yield it and all queries inside it, however deep."""
        pending = [self]
        while pending:
            query = pending.pop()
            yield query
            pending += (*query.parts(), *(inner for inner, _ in query.subqueries()))
            for item in query.nodes():
                if isinstance(item, Derived) and item.rows == Rows.QUERY:
                    pending += item.queries

    def tables(self) -> list[int]:
        """Return the tables that it and all queries inside it scan, once for each scan."""
        nodes = (item for query in self.walk() for item in query.nodes())
        return [item.relation for item in nodes if isinstance(item, Scan)]

    def map(self, change: Rewrite) -> Query:
        """Apply `change` to each of its own expressions."""
        grouping = self.grouping and Grouping(
            tuple(map(change, self.grouping.keys)),
            tuple(call.map(change) for call in self.grouping.aggregates),
            self.grouping.having and change(self.grouping.having),
        )
        return replace(
            self,
            items=tuple(_map_item(item, change) for item in self.items),
            targets=tuple(Target(change(target.expr), target.is_hidden) for target in self.targets),
            filter=self.filter and change(self.filter),
            grouping=grouping,
            windows=tuple(window.map(change) for window in self.windows),
            limit=self.limit and change(self.limit),
            offset=self.offset and change(self.offset),
        )


def _map_item(item: Item, change: Rewrite) -> Item:
    match item:
        case Join(kind, left, right, on):
            return Join(kind, _map_item(left, change), _map_item(right, change), on and change(on))
        case Derived():
            return replace(item, exprs=tuple(tuple(map(change, row)) for row in item.exprs))
        case Scan():
            return item


def present[T](*values: T | None) -> list[T]:
    """Return the values that are not None."""
    return [value for value in values if value is not None]


def outer_values(item: Derived) -> dict[Column, Expr]:
    """Return the outer columns of a subquery in FROM, with their values."""
    return dict(zip(item.head, item.exprs[0], strict=True))


def conjuncts(condition: Expr | None) -> list[Expr]:
    """Return the conditions that must all hold for `condition` to hold."""
    if condition is None or condition.tag != Tag.AND:
        return present(condition)
    return [expression for operand in condition.operands for expression in conjuncts(operand)]


def all_of(conditions: Iterable[Expr]) -> Expr | None:
    """Return the conjunction of conditions; None if there are none."""
    operands = tuple(conditions)
    return (
        Expr(Tag.AND, BOOL, operands=operands) if len(operands) > 1 else next(iter(operands), None)
    )
