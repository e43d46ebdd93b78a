"""Finds the statements whose unique keys confine them to a few shards.

Those shards are known only while the statement runs: an entry of a global index names the shard of
its row, and a row names the shard of its parent. The core then asks each shard at its first use. A
wrong guess only costs time.
"""

from phantomdb.control.planning.bound.tree import (
    Column,
    Derived,
    Expr,
    Query,
    Rows,
    Scan,
    outer_values,
)
from phantomdb.control.planning.facts import Facts
from phantomdb.control.planning.pruning import Scans
from phantomdb.control.planning.sources import Source, sources_of

#: A statement runs again for each further shard, so it may scan only small local tables.
_LOCAL_ROWS_MAX = 1_000


def reads_few_shards(query: Query, facts: Facts, scans: Scans) -> bool:
    """Whether each scan of a distributed table stays in one shard, and all others are small."""
    return not facts.has_volatile_call(query) and _visit(query, set(), facts, scans)


def _visit(query: Query, given: set[Column], facts: Facts, scans: Scans) -> bool:
    """Judge one query, whose `given` outer columns have one value in the whole statement."""
    tables = {
        source.item.relation: source
        for source in sources_of(query, facts)
        if isinstance(source.item, Scan)
    }
    single_row_relations: set[int] = set()

    def has_one_value(expr: Expr) -> bool:
        columns = (expression.column for expression in expr.walk() if expression.column)
        return all(column in given or column[0] in single_row_relations for column in columns)

    def fixed_columns(source: Source) -> set[int]:
        return {
            constraint.column[1]
            for constraint in source.constraints
            if len(constraint.values) == 1
            and not (constraint.is_bound or constraint.values[0].is_array)
            if has_one_value(constraint.values[0].expr)
        }

    def is_confined(relation: int) -> bool:
        table = facts.tables[relation]
        if table.shards is None:
            return scans.rows[relation] <= _LOCAL_ROWS_MAX
        is_fixed = table.key in fixed_columns(tables[relation])
        return is_fixed and (relation in scans.pins or table.key in table.indexed)

    while added := {
        relation
        for relation in tables.keys() - single_row_relations
        if any(key <= fixed_columns(tables[relation]) for key in facts.tables[relation].unique_keys)
    }:
        single_row_relations |= added

    derived = (
        subquery
        for subquery in query.nodes()
        if isinstance(subquery, Derived) and subquery.rows == Rows.QUERY
    )
    subqueries = [
        *query.subqueries(),
        *((subquery.queries[0], outer_values(subquery)) for subquery in derived),
    ]
    return (
        all(map(is_confined, tables.keys() - single_row_relations))
        and all(_visit(part, given, facts, scans) for part in query.parts())
        and all(
            _visit(
                inner,
                {name for name, expression in outer.items() if has_one_value(expression)},
                facts,
                scans,
            )
            for inner, outer in subqueries
        )
    )
