"""The relations of a FROM, each with the conditions that its rows must meet.

A condition *governs* a relation if no row of that relation which fails it can affect the result.
WHERE and the ON of an inner join govern all relations below them. The ON of a left, semi or anti
join governs only the right side, and that of a full join nothing. Only strict conditions are kept,
so removing a failing row cannot add a result row through an outer join either.
"""

from collections.abc import Iterator
from dataclasses import dataclass

from phantomdb.control.planning.bound.tree import (
    Column,
    Derived,
    Expr,
    Item,
    Join,
    JoinKind,
    Query,
    Scan,
    Tag,
    conjuncts,
)
from phantomdb.control.planning.facts import Facts, bare, key_class, without_collation


@dataclass(frozen=True, slots=True)
class Value:
    """A value that a column may equal, or an array of such values."""

    expr: Expr
    is_array: bool = False


@dataclass(frozen=True, slots=True)
class Constraint:
    """A column equals one of some values, or is only bounded by one."""

    column: Column
    values: tuple[Value, ...]
    is_bound: bool = False
    #: Whether the bound is an equality under a collation. Only an index can find such values.
    is_collated_equality: bool = False

    @property
    def partner(self) -> Column | None:
        """The other column, if the constraint is an equality of two columns."""
        if self.is_bound or len(self.values) > 1 or self.values[0].is_array:
            return None
        return bare(self.values[0].expr).column


@dataclass(frozen=True, slots=True)
class Source:
    """A relation of a FROM."""

    item: Scan | Derived
    #: Whether each result row stems from exactly one row of the relation. Only such a relation can
    #: be the driving table of a split.
    is_preserved: bool
    #: The governing conditions on its columns.
    constraints: tuple[Constraint, ...]


def sources_of(query: Query, facts: Facts) -> list[Source]:
    """Return the relations of a query's FROM, in the order in which they are written."""

    def visit(item: Item, governing: list[Constraint], *, is_preserved: bool) -> Iterator[Source]:
        if not isinstance(item, Join):
            constraints = tuple(
                constraint for constraint in governing if constraint.column[0] == item.relation
            )
            yield Source(item, is_preserved, constraints)
            return
        is_inner, is_full = item.kind == JoinKind.INNER, item.kind == JoinKind.FULL
        with_on = governing if is_full else governing + constraints_of(item.on, facts)
        left = with_on if is_inner else governing
        yield from visit(item.left, left, is_preserved=is_preserved and not is_full)
        yield from visit(item.right, with_on, is_preserved=is_preserved and is_inner)

    where = constraints_of(query.filter, facts)
    return [source for item in query.items for source in visit(item, where, is_preserved=True)]


def constraints_of(condition: Expr | None, facts: Facts) -> list[Constraint]:
    """Return the constraints that follow from a condition."""
    return [
        constraint for conjunct in conjuncts(condition) for constraint in _implied(conjunct, facts)
    ]


def _implied(condition: Expr, facts: Facts) -> list[Constraint]:
    """Return the constraints that follow from one conjunct."""
    operands = condition.operands
    if condition.tag == Tag.OR:
        return _common_to([constraints_of(operand, facts) for operand in operands])
    if condition.tag not in (Tag.CALL, Tag.IN, Tag.ANY_OF):
        return []
    is_equality = condition.head[0] in facts.equalities
    sides: list[tuple[Expr, list[Value]]] = []
    if condition.tag == Tag.CALL and (is_equality or condition.head[0] in facts.comparisons):
        left, right = operands
        sides = [(left, [Value(right)]), (right, [Value(left)])]
    elif condition.tag == Tag.IN and is_equality:
        sides = [(operands[0], [Value(operand) for operand in operands[1:]])]
    elif condition.tag == Tag.ANY_OF and is_equality and not condition.head[1]:
        sides = [(operands[0], [Value(operands[1], is_array=True)])]
    is_collated = any(without_collation(side) is not side for side, _ in sides)
    is_bound = is_collated or not is_equality
    return [
        Constraint(column, tuple(values), is_bound, is_collated and is_equality)
        for side, values in sides
        if (column := bare(without_collation(side)).column)
        # The core checks the type of an array's elements.
        and all(
            value.is_array or key_class(value.expr.type) == key_class(side.type) for value in values
        )
    ]


def _common_to(arms: list[list[Constraint]]) -> list[Constraint]:
    """Return the constraints of an OR: on columns that each of its arms equates with values."""
    by_column = [
        {constraint.column: constraint.values for constraint in arm if not constraint.is_bound}
        for arm in arms
    ]
    return [
        Constraint(
            column, tuple(dict.fromkeys(value for arm in by_column for value in arm[column]))
        )
        for column in by_column[0]
        if all(column in arm for arm in by_column)
    ]


def input_column(query: Query, expr: Expr) -> Column | None:
    """Return the column that an expression above a query's grouping shows unchanged, if any."""
    expr = bare(expr)
    if query.grouping is None:
        return expr.column
    return bare(query.grouping.keys[expr.head[0]]).column if expr.tag == Tag.GROUP_KEY else None
