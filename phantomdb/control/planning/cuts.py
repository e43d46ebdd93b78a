"""Cuts one query into a fragment, which each task runs, and the rest, which reads the tasks' rows.

Each function takes the number of the relation under which the rest reads those rows. The rest has
no FROM yet. These are rewrites only: the planner decides which one is valid and worth its cost.
"""

from collections.abc import Collection
from dataclasses import dataclass, replace

from phantomdb.control.planning.bound.tree import (
    BOOL,
    BYTEA,
    INT8,
    Call,
    Column,
    Expr,
    Grouping,
    Join,
    Phase,
    Query,
    Tag,
    Target,
)

_ADD_INT8 = 463
#: Two row counts up to this size can be added without overflow.
_ROWS_MAX = Expr(Tag.CONST, INT8, head=((1 << 61).to_bytes(8),))
_TRUE = Expr(Tag.CONST, BOOL, head=(b"\x01",))


@dataclass(frozen=True, slots=True)
class Cut:
    """The two halves of a query."""

    fragment: Query
    rest: Query


def columns_of(fragment: Query, relation: int) -> list[Expr]:
    """Return the columns of the relation that holds a fragment's rows."""
    exprs = (target.expr for target in fragment.targets if not target.is_hidden)
    return [
        Expr(Tag.COLUMN, expression.type, expression.typmod, (relation, number))
        for number, expression in enumerate(exprs, 1)
    ]


def forward(query: Query, relation: int) -> Cut:
    """Run the whole query as the fragment. Right only for a single task."""
    return Cut(query, Query((), tuple(map(Target, columns_of(query, relation)))))


def above_targets(query: Query, relation: int) -> Cut:
    """Compute the select list in tasks; the rest removes duplicates, sorts and limits again."""
    limit = _rows_wanted(query)
    fragment = replace(
        query,
        targets=tuple(Target(target.expr) for target in query.targets) or (Target(_TRUE),),
        sort=query.sort if limit or query.distinct_on else (),
        limit=limit,
        offset=None,
        commons=(),
    )
    pairs = zip(columns_of(fragment, relation), query.targets, strict=False)
    targets = tuple(Target(column, target.is_hidden) for column, target in pairs)
    return Cut(fragment, replace(_rest(query), targets=targets, grouping=None, windows=()))


def inside_aggregates(
    query: Query, grouping: Grouping, mergeable: Collection[Call], relation: int
) -> Cut:
    """Compute the states of the `mergeable` aggregates in tasks; the rest combines them.

    The other aggregates must take DISTINCT values. Tasks group by their arguments too, so each
    task sends a value once, and the rest aggregates those.
    """
    distinct = (
        argument
        for call in grouping.aggregates
        if call not in mergeable
        for argument in call.arguments
    )
    keys = tuple(dict.fromkeys((*grouping.keys, *distinct)))
    calls = tuple(dict.fromkeys(call for call in grouping.aggregates if call in mergeable))
    partial = Grouping(keys, tuple(replace(call, phase=Phase.PARTIAL) for call in calls))
    outputs = [
        Expr(Tag.GROUP_KEY, expression.type, expression.typmod, (at,))
        for at, expression in enumerate(keys)
    ]
    outputs += [Expr(Tag.AGGREGATE, BYTEA, head=(at,)) for at in range(len(calls))]
    fragment = Query(query.items, tuple(map(Target, outputs or [_TRUE])), query.filter, partial)
    sent: tuple[Expr | Call, ...] = (*keys, *calls)
    columns = dict(zip(sent, columns_of(fragment, relation), strict=False))
    final = tuple(
        Call(call.function, (columns[call],), call.type, phase=Phase.FINAL)
        if call in mergeable
        else call.map(columns.__getitem__)
        for call in grouping.aggregates
    )
    combining = Grouping(tuple(columns[key] for key in grouping.keys), final, grouping.having)
    return Cut(fragment, replace(_rest(query), grouping=combining))


def above_joins(query: Query, relation: int) -> Cut:
    """Join and filter in tasks, which send only the columns that the rest reads."""
    relations = {item.relation for item in query.nodes() if not isinstance(item, Join)}
    targets, rest = gather_columns(_rest(query), relations, relation)
    is_streaming = not (query.grouping or query.windows or query.is_distinct or query.sort)
    limit = _rows_wanted(query) if is_streaming else None
    return Cut(Query(query.items, targets, query.filter, limit=limit), rest)


def gather_columns(
    query: Query, sources: Collection[int], relation: int
) -> tuple[tuple[Target, ...], Query]:
    """Return the columns of `sources` that a query reads, and the query rewritten.

    The rewritten query reads those columns from `relation`.
    """
    numbers: dict[Column, int] = {}
    targets: list[Target] = []

    def gathered(expr: Expr) -> Expr:
        column = expr.column
        if column is None or column[0] not in sources:
            return expr
        if column not in numbers:
            targets.append(Target(expr))
            numbers[column] = len(targets)
        return replace(expr, head=(relation, numbers[column]))

    rest = query.map(lambda expr: expr.rewrite(gathered))
    # Rows without columns would have no size, and flow control counts sizes.
    return tuple(targets) or (Target(_TRUE),), rest


def _rest(query: Query) -> Query:
    return replace(query, items=(), filter=None)


def _rows_wanted(query: Query) -> Expr | None:
    """Return LIMIT plus OFFSET, if tasks can compute that: no task needs to send more rows."""
    counts = [expression for expression in (query.limit, query.offset) if expression]
    is_plain = all(count.tag in (Tag.CONST, Tag.PARAM) or _is_cast(count) for count in counts)
    if query.limit is None or not is_plain:
        return None
    if query.offset is None:
        return query.limit
    # LEAST also turns NULL, which means no limit, into a number.
    capped = (
        Expr(Tag.EXTREME, INT8, head=(False,), operands=(count, _ROWS_MAX)) for count in counts
    )
    return Expr(Tag.CALL, INT8, head=(_ADD_INT8,), operands=tuple(capped))


def _is_cast(expr: Expr) -> bool:
    """Whether an expression is a function of one parameter, as `LIMIT $1` is for a smaller type."""
    return expr.tag == Tag.CALL and [operand.tag for operand in expr.operands] == [Tag.PARAM]
