"""Finds the shards that a statement can skip, and estimates how many rows each scan reads.

A table is *pinned* if its distribution column can only have values that are known before any row is
read. The core computes them for each execution, so one plan serves all parameters. Pins spread
along equalities, into correlated subqueries, and into subqueries of FROM.
"""

from collections import Counter
from dataclasses import dataclass, field

from phantomdb.control.planning.bound.tree import (
    Column,
    Derived,
    Expr,
    Query,
    Rows,
    Scan,
    Tag,
    conjuncts,
    outer_values,
)
from phantomdb.control.planning.facts import Facts, Table, bare, without_collation
from phantomdb.control.planning.sources import (
    Constraint,
    Source,
    Value,
    constraints_of,
    input_column,
    sources_of,
)

type Values = tuple[Value, ...]

_READS_ROWS = (Tag.COLUMN, Tag.GROUP_KEY, Tag.AGGREGATE, Tag.SUBQUERY)
#: A range of an index is taken to hold one in this many rows of a distributed table.
_RANGE_SHARE = 10
#: The operands of an operator that an index can serve.
_SIDES = 2


@dataclass(slots=True)
class Scans:
    """The pins and size estimates of a statement's scans, by relation."""

    pins: dict[int, Values] = field(default_factory=dict)
    #: About how many rows are read. 0 stands for the few that a key or an index finds.
    rows: dict[int, int] = field(default_factory=dict)
    #: Scans that must see all shards: they use a global index, or occur in several places.
    undivided: set[int] = field(default_factory=set)
    #: Scans of a range of an index, whose size only the parameters tell.
    ranges: set[int] = field(default_factory=set)


def analyze(query: Query, facts: Facts) -> Scans:
    """Return the pins and sizes of all scans of a statement."""
    scans = Scans(
        undivided={relation for relation, count in Counter(query.tables()).items() if count > 1}
    )
    _visit(query, {}, facts, scans)
    return scans


def _visit(query: Query, given: dict[Column, Values], facts: Facts, scans: Scans) -> None:
    """Analyze one query, some of whose own or outer columns can only have the `given` values."""
    sources = sources_of(query, facts)
    known_values = _known_values(sources, given, facts)
    indexed = _indexed_columns(sources, facts)
    or_columns = _or_lookup_columns(query, indexed, facts)
    leading_columns = _top_n_columns(query, facts)
    direct = (
        or_columns.union(leading_columns) if indexed.issuperset(leading_columns) else or_columns
    )
    scanned = {source.item.relation for source in sources if isinstance(source.item, Scan)}
    searched = _searched_tables(query.filter, scanned, facts) if query.filter else set()
    few_row_tables = _with_few_rows(
        sources, {column[0] for column in direct if column} | searched, facts
    )
    scans.undivided.update(
        relation for relation, at in or_columns if at in facts.tables[relation].globally_indexed
    )
    for source in sources:
        item = source.item
        if isinstance(item, Scan):
            _record_scan(source, known_values, facts, scans)
            if item.relation in few_row_tables:
                scans.rows[item.relation] = 0
            if item.relation not in scans.pins and _walks_global_index(query, item, facts):
                scans.undivided.add(item.relation)
        elif item.rows == Rows.QUERY:
            inner = _known_outer_values(outer_values(item), known_values, facts) | _through_targets(
                item, known_values
            )
            _visit(item.queries[0], inner, facts, scans)
    for part in query.parts():
        _visit(part, {}, facts, scans)
    for subquery, outer in query.subqueries():
        _visit(subquery, _known_outer_values(outer, known_values, facts), facts, scans)


def _is_constant(expr: Expr, facts: Facts) -> bool:
    return not any(
        expression.tag in _READS_ROWS or facts.is_volatile(expression) for expression in expr.walk()
    )


def _resolve(value: Value, known: dict[Column, Values], facts: Facts) -> Values | None:
    if _is_constant(value.expr, facts):
        return (value,)
    column = None if value.is_array else bare(value.expr).column
    return known.get(column) if column else None


def _known_values(
    sources: list[Source], given: dict[Column, Values], facts: Facts
) -> dict[Column, Values]:
    """Return the columns that can only have certain values."""
    known = dict(given)
    pending = [
        constraint
        for source in sources
        for constraint in source.constraints
        if not constraint.is_bound
    ]
    while True:
        count = len(known)
        for constraint in pending:
            found = [_resolve(value, known, facts) for value in constraint.values]
            if constraint.column not in known and all(found):
                known[constraint.column] = tuple(
                    value for values in found for value in values or ()
                )
        if len(known) == count:
            return known


def _known_outer_values(
    outer: dict[Column, Expr], known: dict[Column, Values], facts: Facts
) -> dict[Column, Values]:
    """Return the values of a subquery's outer columns, as far as they are known."""
    found = {name: _resolve(Value(value), known, facts) for name, value in outer.items()}
    return {name: values for name, values in found.items() if values}


def _through_targets(item: Derived, known: dict[Column, Values]) -> dict[Column, Values]:
    """Map the known values of a subquery's outputs to the columns that those outputs show."""
    query = item.queries[0]
    if query.limit or query.offset or query.windows or query.distinct_on:
        return {}
    return {
        column: known[item.relation, number]
        for number, target in enumerate(query.targets, 1)
        if (item.relation, number) in known and (column := input_column(query, target.expr))
    }


def _record_scan(source: Source, known: dict[Column, Values], facts: Facts, scans: Scans) -> None:
    relation = source.item.relation
    table = facts.tables[relation]
    rows = table.rows
    collated = (constraint for constraint in source.constraints if constraint.is_collated_equality)
    fixed = known.keys() | {
        constraint.column
        for constraint in collated
        if _is_constant(constraint.values[0].expr, facts)
    }
    if any((relation, column) in fixed for column in table.globally_indexed):
        scans.undivided.add(relation)
    values = known.get((relation, table.key))
    if table.shards and values and relation not in scans.undivided:
        scans.pins[relation] = values
        rows = rows * min(len(values), table.shards[1]) // table.shards[1]
    bounds = (
        constraint
        for constraint in source.constraints
        if constraint.is_bound and constraint.column[1] in table.indexed
    )
    if any(_is_constant(bound.values[0].expr, facts) for bound in bounds):
        scans.ranges.add(relation)
        # A local table keeps its single worker then, which is right for the usual small range.
        rows = rows // _RANGE_SHARE if table.shards else 0
    scans.rows[relation] = rows


def _indexed_columns(sources: list[Source], facts: Facts) -> set[Column]:
    """Return the columns that lead a key or an index of a table that can drive the query."""
    return {
        (source.item.relation, column)
        for source in sources
        if isinstance(source.item, Scan) and source.is_preserved
        for column in facts.tables[source.item.relation].indexed
    }


def _or_lookup_columns(query: Query, indexed: set[Column], facts: Facts) -> set[Column]:
    """Return the columns by which all arms of some OR look up the rows of one table."""

    def looked_up(arm: Expr) -> set[Column]:
        equalities = (
            constraint for constraint in constraints_of(arm, facts) if not constraint.is_bound
        )
        constant = (
            equality
            for equality in equalities
            if all(_is_constant(v.expr, facts) for v in equality.values)
        )
        return {constraint.column for constraint in constant} & indexed

    columns: set[Column] = set()
    for condition in conjuncts(query.filter):
        if condition.tag == Tag.OR:
            arms = [looked_up(arm) for arm in condition.operands]
            tables = set.intersection(*({term[0] for term in arm} for arm in arms))
            columns.update(term for arm in arms for term in arm if term[0] in tables)
    return columns


def _searched_tables(condition: Expr, scanned: set[int], facts: Facts) -> set[int]:
    """Return the scanned tables whose rows an inverted index finds for a condition."""
    operands = condition.operands
    if condition.tag in (Tag.AND, Tag.OR):
        parts = [_searched_tables(operand, scanned, facts) for operand in operands]
        return set.union(*parts) if condition.tag == Tag.AND else set.intersection(*parts)
    is_any = condition.tag == Tag.ANY_OF and not condition.head[1]
    if not (is_any or condition.tag == Tag.CALL) or len(operands) != _SIDES:
        return set()
    searched: set[int] = set()
    for side, value in enumerate(operands):
        column = bare(value).column
        search = (condition.head[0], side, column[1] if column else 0)
        read = {expression.column[0] for expression in value.walk() if expression.column}
        if len(read) == 1 and _is_constant(operands[1 - side], facts):
            searched.update(
                relation for relation in read & scanned if search in facts.tables[relation].searches
            )
    return searched


def _top_n_columns(query: Query, facts: Facts) -> list[Column | None]:
    """Return the columns whose order decides the few first rows that a query needs."""
    grouping = query.grouping
    if grouping and not grouping.keys and len(query.tables()) == 1:
        return [
            bare(without_collation(aggregate.arguments[0])).column
            if aggregate.function in facts.extremes
            else None
            for aggregate in grouping.aggregates
        ]
    if query.limit and query.sort and not query.windows:
        return [input_column(query, without_collation(query.targets[query.sort[0][0]].expr))]
    return []


def _walks_global_index(query: Query, scan: Scan, facts: Facts) -> bool:
    """Whether a query needs only the first entries of a global index, which tasks cannot read."""
    first = set(_top_n_columns(query, facts))
    indexed = {(scan.relation, column) for column in facts.tables[scan.relation].globally_indexed}
    if not first or not first <= indexed or len(query.tables()) > 1:
        return False
    # Any other condition could reject most entries, and a parallel scan is faster then.
    return not (query.grouping and query.grouping.keys) and all(
        any(
            constraint.is_bound and constraint.column in first
            for constraint in constraints_of(condition, facts)
        )
        for condition in conjuncts(query.filter)
    )


def _with_few_rows(sources: list[Source], few: set[int], facts: Facts) -> set[int]:
    """Add the tables that an index looks up by constants, outer columns or tables with few rows."""
    many = {source.item.relation for source in sources} - few

    def finds_few(constraint: Constraint, table: Table) -> bool:
        read = (
            expression.column for value in constraint.values for expression in value.expr.walk()
        )
        is_indexed = not constraint.is_bound and constraint.column[1] in table.indexed
        return is_indexed and not any(column and column[0] in many for column in read)

    while added := {
        source.item.relation
        for source in sources
        if isinstance(source.item, Scan)
        and source.item.relation in many
        and any(
            finds_few(constraint, facts.tables[source.item.relation])
            for constraint in source.constraints
        )
    }:
        few = few | added
        many -= added
    return few
