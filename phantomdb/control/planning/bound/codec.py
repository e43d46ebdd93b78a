"""Reads and writes bound queries in the CBOR form of `rust_core/sql/ir/src/bound/codec`.

Only what a SELECT computes is kept. The core adds the statement's tables, parameters and index
definitions to each query that comes back, and the statement itself names the result's columns.
A write is read as the SELECT that finds its rows and computes its values.
"""

from collections.abc import Sequence
from typing import Any

import cbor2

from phantomdb.control.planning.bound.tree import (
    Call,
    Cte,
    Derived,
    Expr,
    Grouping,
    Item,
    Join,
    Phase,
    Query,
    Rows,
    Scan,
    SortKey,
    Tag,
    Target,
    Window,
)

FORMAT = 1
_SELECT = [0]
_INSERT, _UPDATE = 1, 2
_SCAN, _JOIN, _DERIVED = range(3)
_QUERY_FIELDS = 16
#: The position of `with_ties`. The fields between concern writes and EXPLAIN.
_WITH_TIES = 22

type Raw = Sequence[Any]  # type: ignore[explicit-any]

#: For each tag: how many fields that are not expressions come first, and whether the last field is
#: a list of operands.
_LAYOUTS: dict[int, tuple[int, bool]] = {
    Tag.CONST: (1, False),
    Tag.PARAM: (1, False),
    Tag.COLUMN: (2, False),
    Tag.GROUP_KEY: (1, False),
    Tag.AGGREGATE: (1, False),
    Tag.CALL: (1, True),
    Tag.CAST_BY_TEXT: (0, False),
    Tag.RELABEL: (0, False),
    Tag.AND: (0, True),
    Tag.OR: (0, True),
    Tag.NOT: (0, False),
    Tag.IS: (1, False),
    Tag.DISTINCT: (1, False),
    Tag.COALESCE: (0, True),
    Tag.NULL_IF: (1, False),
    Tag.EXTREME: (1, True),
    Tag.IN: (1, True),
    Tag.STEPS: (0, True),
    Tag.PREVIOUS: (0, False),
    Tag.ANY_OF: (2, False),
}


class TooDeep(Exception):
    """A query is nested deeper than the planner follows."""


def decode(encoded: bytes) -> Query:
    """Read a SELECT. Raises `TooDeep` or `RecursionError` for one that is nested very deeply."""
    try:
        return _query(cbor2.loads(encoded))
    except cbor2.CBORDecodeError as error:
        raise TooDeep from error


def encode(query: Query) -> bytes:
    """Write a SELECT."""
    return cbor2.dumps(_raw_query(query))


def encode_expr(expr: Expr) -> bytes:
    """Write one expression."""
    return cbor2.dumps(_raw(expr))


def _expr(raw: Raw) -> Expr:
    tag, type_, typmod, *fields = raw
    if tag == Tag.SUBQUERY:
        query, outer = fields[2]
        names, values = (
            tuple((reference[0], reference[1]) for reference in outer),
            _exprs([reference[2] for reference in outer]),
        )
        return Expr(tag, type_, typmod, tuple(fields[:2]), values, _query(query), names)
    if tag == Tag.CASE:
        whens, otherwise = fields
        operands = [operand for when in whens for operand in when] + (
            [otherwise] if otherwise else []
        )
        return Expr(tag, type_, typmod, (), _exprs(operands))
    plain, has_list = _LAYOUTS[tag]
    operands = [*fields[plain:-1], *fields[-1]] if has_list else fields[plain:]
    return Expr(tag, type_, typmod, tuple(fields[:plain]), _exprs(operands))


def _raw(expr: Expr) -> Raw:
    start, operands = [expr.tag, expr.type, expr.typmod, *expr.head], _raws(expr.operands)
    if expr.query:
        outer = [[*name, value] for name, value in zip(expr.outer, operands, strict=True)]
        return [*start, [_raw_query(expr.query), outer]]
    if expr.tag == Tag.CASE:
        otherwise = operands.pop() if len(operands) % 2 else None
        return [*start, list(zip(operands[::2], operands[1::2], strict=True)), otherwise]
    if expr.tag == Tag.IN:
        return [*start, operands[0], operands[1:]]
    return [*start, operands] if _LAYOUTS[expr.tag][1] else [*start, *operands]


def _exprs(raws: Raw) -> tuple[Expr, ...]:
    return tuple(map(_expr, raws))


def _raws(exprs: Sequence[Expr]) -> list[Raw]:
    return [_raw(expr) for expr in exprs]


def _optional_expr(raw: Raw | None) -> Expr | None:
    return None if raw is None else _expr(raw)


def _raw_optional(expr: Expr | None) -> Raw | None:
    return None if expr is None else _raw(expr)


def _sort(raws: Raw) -> tuple[SortKey, ...]:
    return tuple((target, descending, nulls_first) for target, descending, nulls_first in raws)


def _query(raw: Raw) -> Query:
    padded: Raw = [*raw, *[()] * _QUERY_FIELDS][:_QUERY_FIELDS]
    format_, command, _, items, filter_, grouping, targets, is_distinct = padded[:8]
    sort, limit, offset, _, ctes, locks, distinct_on, windows = padded[8:]
    assert format_ == FORMAT, "the core and the planner must use the same format"
    written = (Target(_expr(value), is_hidden=True) for value in _written_values(command))
    return Query(
        items=tuple(map(_item, items)),
        targets=(*(Target(_expr(target[0]), target[2]) for target in targets), *written),
        filter=_optional_expr(filter_),
        grouping=grouping and _grouping(grouping),
        windows=tuple(map(_window, windows)),
        is_distinct=is_distinct,
        distinct_on=tuple(distinct_on),
        sort=_sort(sort),
        limit=_optional_expr(limit),
        offset=_optional_expr(offset),
        commons=tuple(map(_cte, ctes)),
        with_ties=len(raw) > _WITH_TIES and raw[_WITH_TIES],
        takes_locks=command != _SELECT or bool(locks),
        inserted=len(command[1][0]) if command[0] == _INSERT and items and not locks else 0,
    )


def _written_values(command: Raw) -> list[Raw]:
    """Return the expressions of an INSERT's rows, or of an UPDATE's assignments."""
    if command[0] == _INSERT:
        return [value for row in command[1] for value in row]
    return [value for _, value in command[1]] if command[0] == _UPDATE else []


def _raw_query(query: Query) -> Raw:
    return [
        FORMAT,
        _SELECT,
        [],
        [_raw_item(item) for item in query.items],
        _raw_optional(query.filter),
        query.grouping and _raw_grouping(query.grouping),
        [[_raw(target.expr), "", target.is_hidden, 0, 0] for target in query.targets],
        query.is_distinct,
        query.sort,
        _raw_optional(query.limit),
        _raw_optional(query.offset),
        [],
        [_raw_cte(cte) for cte in query.commons],
        [],
        query.distinct_on,
        [_raw_window(window) for window in query.windows],
        *(([], [], [], [], None, 0, True) if query.with_ties else ()),
    ]


def _cte(raw: Raw) -> Cte:
    number, query, *recursion = raw
    if not recursion:
        return Cte(number, _query(query))
    return Cte(number, _query(query), _query(recursion[1]), recursion[0])


def _raw_cte(cte: Cte) -> Raw:
    start = [cte.number, _raw_query(cte.query)]
    if cte.recursion is None:
        return start
    return [*start, cte.keeps_duplicates, _raw_query(cte.recursion)]


def _item(raw: Raw) -> Item:
    if raw[0] == _SCAN:
        return Scan(raw[1])
    if raw[0] == _JOIN:
        return Join(raw[1], _item(raw[2]), _item(raw[3]), _optional_expr(raw[4]))
    _, relation, types, (rows, *fields) = raw
    start = (relation, tuple(types), rows)
    match rows:
        case Rows.QUERY:
            query, outer = fields[0]
            names, values = (
                tuple((reference[0], reference[1]) for reference in outer),
                _exprs([reference[2] for reference in outer]),
            )
            return Derived(*start, names, (values,), (_query(query),))
        case Rows.VALUES:
            return Derived(*start, (), tuple(map(_exprs, fields[0])))
        case Rows.SET:
            return Derived(*start, tuple(fields[:2]), (), tuple(map(_query, fields[2])))
        case Rows.CALLS:
            calls, is_counted = fields
            functions = tuple((function, tuple(types)) for function, _, types in calls)
            return Derived(
                *start, (functions, is_counted), tuple(_exprs(call[1]) for call in calls)
            )
        case _:
            return Derived(*start, tuple(fields))


def _raw_item(item: Item) -> Raw:
    if isinstance(item, Scan):
        return [_SCAN, item.relation]
    if isinstance(item, Join):
        return [
            _JOIN,
            item.kind,
            _raw_item(item.left),
            _raw_item(item.right),
            _raw_optional(item.on),
        ]
    exprs, queries = (
        [_raws(row) for row in item.exprs],
        [_raw_query(query) for query in item.queries],
    )
    fields: Raw
    match item.rows:
        case Rows.QUERY:
            outer = [[*name, value] for name, value in zip(item.head, exprs[0], strict=True)]
            fields = [[queries[0], outer]]
        case Rows.VALUES:
            fields = [exprs]
        case Rows.SET:
            fields = [*item.head, queries]
        case Rows.CALLS:
            calls = zip(item.head[0], exprs, strict=True)
            fields = [[[function, row, types] for (function, types), row in calls], item.head[1]]
        case _:
            fields = item.head
    return [_DERIVED, item.relation, item.types, [item.rows, *fields]]


def _grouping(raw: Raw) -> Grouping:
    keys, aggregates, having = raw
    return Grouping(_exprs(keys), tuple(map(_aggregate, aggregates)), _optional_expr(having))


def _aggregate(raw: Raw) -> Call:
    function, arguments, is_distinct, filter_, type_, *rest = raw
    phase = rest.pop() if len(rest) == 1 else Phase.WHOLE
    sort, keys = rest or ((), ())
    start = (function, _exprs(arguments), type_, _optional_expr(filter_), is_distinct)
    return Call(*start, _sort(sort), _exprs(keys), phase)


def _raw_grouping(grouping: Grouping) -> Raw:
    aggregates = [_raw_aggregate(call) for call in grouping.aggregates]
    return [_raws(grouping.keys), aggregates, _raw_optional(grouping.having)]


def _raw_aggregate(call: Call) -> Raw:
    filter_ = _raw_optional(call.filter)
    start = [call.function, _raws(call.arguments), call.is_distinct, filter_, call.type]
    if call.sort:
        return [*start, call.sort, _raws(call.keys)]
    return start if call.phase == Phase.WHOLE else [*start, call.phase]


def _window(raw: Raw) -> Window:
    relation, partition, order, sort, (is_by_rows, start, end, *frame_options), calls = raw
    return Window(
        relation,
        _exprs(partition),
        _exprs(order),
        _sort(sort),
        is_by_rows,
        tuple((kind, _expr(offset[0]) if offset else None) for kind, *offset in (start, end)),
        tuple(Call(call[0], _exprs(call[1]), call[3], _optional_expr(call[2])) for call in calls),
        tuple(frame_options),
    )


def _raw_window(window: Window) -> Raw:
    ends = [[kind] if offset is None else [kind, _raw(offset)] for kind, offset in window.ends]
    calls = [
        [call.function, _raws(call.arguments), _raw_optional(call.filter), call.type]
        for call in window.calls
    ]
    start = [window.relation, _raws(window.partition), _raws(window.order), window.sort]
    return [*start, [window.is_by_rows, *ends, *window.frame_options], calls]
