"""Finds the ways to divide a query's FROM among tasks.

One *driving* table is divided by shards, or by key ranges if it is local. Each row of the join then
arises in exactly one task, provided that the table is not on the nullable side of an outer join, in
a full join, or on the right of a semi or anti join. A colocated table that is joined on the key
needs only the task's share too. Every other table is read whole by each task.
"""

from dataclasses import dataclass, replace

from phantomdb.control.planning.bound.tree import (
    Column,
    Derived,
    Expr,
    Query,
    Rows,
    Scan,
    outer_values,
)
from phantomdb.control.planning.facts import Facts, bare
from phantomdb.control.planning.pruning import Scans
from phantomdb.control.planning.sources import Source, input_column, sources_of


@dataclass(frozen=True, slots=True)
class Split:
    """A division of rows among tasks."""

    driver: int
    #: The tables of which a task reads only its share, the driving one included.
    relations: frozenset[int]
    #: Columns whose values belong to the task's share, or are NULL.
    keys: frozenset[Column]
    #: Those keys whose equal values always meet in one task. An outer join adds NULLs in all tasks.
    grouping_keys: frozenset[Column]

    def has_whole_groups(self, query: Query) -> bool:
        """Whether no group and no window partition of a query has rows in two tasks."""
        grouping = query.grouping
        if grouping and not any(bare(key).column in self.grouping_keys for key in grouping.keys):
            return False
        return all(self.has_key(query, window.partition) for window in query.windows)

    def has_key(self, query: Query, exprs: tuple[Expr, ...]) -> bool:
        """Whether one of some expressions above a query's grouping is a grouping key."""
        return any(input_column(query, expr) in self.grouping_keys for expr in exprs)


class Splitter:
    """Finds the splits of the queries of one statement."""

    def __init__(self, facts: Facts, scans: Scans) -> None:
        self._facts = facts
        self._scans = scans
        self._splits_by_subquery: dict[int, list[Split]] = {}

    def splits(self, query: Query) -> list[Split]:
        """Return a split of a query's FROM for each table that can drive it."""
        sources = sources_of(query, self._facts)
        splits: list[Split] = []
        for source in sources:
            for start in self._base_splits(source) if source.is_preserved else ():
                is_covered = start.keys and any(
                    start.keys <= split.grouping_keys for split in splits
                )
                if not is_covered:
                    splits.append(self._extend(start, query, sources))
        return splits

    def _base_splits(self, source: Source) -> list[Split]:
        """Return the splits of one relation alone."""
        item = source.item
        if isinstance(item, Scan):
            key = self._facts.tables[item.relation].key
            keys = frozenset([(item.relation, key)] if key else [])
            is_divisible = item.relation not in self._scans.undivided
            return [Split(item.relation, frozenset([item.relation]), keys, keys)] * is_divisible
        if item.rows != Rows.QUERY or item.head:
            return []
        if item.relation not in self._splits_by_subquery:
            self._splits_by_subquery[item.relation] = self._subquery_splits(item)
        return self._splits_by_subquery[item.relation]

    def _subquery_splits(self, item: Derived) -> list[Split]:
        """Return the splits under which a subquery's rows are those of all its tasks together."""
        query = item.queries[0]
        # A sorted subquery stays whole, because aggregates above it may rely on its order.
        if query.limit or query.offset or query.sort:
            return []
        compared = query.distinct_on or range(len(query.targets))
        distinct = tuple(query.targets[at].expr for at in compared)
        output_columns = [
            input_column(query, target.expr) for target in query.targets if not target.is_hidden
        ]

        def outputs(keys: frozenset[Column]) -> frozenset[Column]:
            return frozenset(
                (item.relation, at) for at, column in enumerate(output_columns, 1) if column in keys
            )

        return [
            replace(split, keys=outputs(split.keys), grouping_keys=outputs(split.grouping_keys))
            for split in self.splits(query)
            if split.has_whole_groups(query)
            and (not query.is_distinct or split.has_key(query, distinct))
        ]

    def _extend(self, split: Split, query: Query, sources: list[Source]) -> Split:
        """Add all relations that are joined to a split on its keys, in subqueries too."""
        pending = [source for source in sources if not self._is_in(source, split)]
        while joined := next(filter(None, (self._join(split, source) for source in pending)), None):
            split = joined
            pending = [source for source in pending if not self._is_in(source, split)]
        lateral = (source.item for source in sources if isinstance(source.item, Derived))
        nested = [
            (subquery.queries[0], outer_values(subquery))
            for subquery in lateral
            if subquery.rows == Rows.QUERY
        ]
        for inner, outer in (*nested, *query.subqueries()):
            keys = frozenset(
                name for name, expression in outer.items() if bare(expression).column in split.keys
            )
            if keys:
                start = Split(split.driver, split.relations, keys, frozenset())
                extended = self._extend(start, inner, sources_of(inner, self._facts))
                split = replace(split, relations=extended.relations)
        return split

    def _is_in(self, source: Source, split: Split) -> bool:
        return any(start.driver in split.relations for start in self._base_splits(source))

    def _join(self, split: Split, source: Source) -> Split | None:
        """Return the split with a relation added, if that is colocated and joined on a key."""
        tables = self._facts.tables
        joined = {
            constraint.column
            for constraint in source.constraints
            if constraint.partner in split.keys
        }
        for start in self._base_splits(source) if joined else ():
            is_colocated = tables[start.driver].colocation == tables[split.driver].colocation
            if is_colocated and joined & start.grouping_keys:
                grouping_keys = start.grouping_keys if source.is_preserved else frozenset()
                return Split(
                    split.driver,
                    split.relations | start.relations,
                    split.keys | start.keys,
                    split.grouping_keys | grouping_keys,
                )
        return None
