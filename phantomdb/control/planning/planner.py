"""Turns a bound SELECT into fragments and the query that the gateway runs over their rows.

A statement that stays in one shard goes there whole. Otherwise the outermost query that can be
split is cut, and the same is tried for the queries that remain. Whatever is not cut *spans*: the
gateway reads it from all shards, which is always right. A statement that writes or locks rows is
only pruned, except for the source of a large INSERT.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from phantomdb.control.planning import cuts, lookups, pruning, strategies
from phantomdb.control.planning.bound.tree import (
    Cte,
    Derived,
    Expr,
    Item,
    Join,
    JoinKind,
    Query,
    Rows,
    Scan,
    Target,
    all_of,
    conjuncts,
)
from phantomdb.control.planning.facts import Facts
from phantomdb.control.planning.pruning import Values
from phantomdb.control.planning.sources import sources_of
from phantomdb.control.planning.splits import Split, Splitter
from phantomdb.control.planning.strategies import Choice, Size, is_closed

#: A statement with more scans spans: planning time grows faster than their number.
SCANS_MAX = 64
#: A statement has at most so many fragments, since all of them start at once.
FRAGMENTS_MAX = 16
#: Gathered relations are numbered from here downwards, away from the binder's numbers.
_LAST_NUMBER = 0xFFFE
#: A table with an index is probed, not gathered, by a relation that is so many times smaller.
_PROBE_RATIO = 100
#: A follower runs a query itself if it reads at least this many rows. For fewer, a read barrier
#: saves the leader little.
_MANY_ROWS = 100
#: The source of an INSERT is cut if it reads at least this many rows from all shards.
_INSERT_ROWS_MIN = 1_000


@dataclass(frozen=True, slots=True)
class Fragment:
    """A query that runs as tasks."""

    query: Query
    #: The relation under which the gateway reads its rows.
    relation: int
    #: The table whose shards decide where it runs.
    driver: int
    #: The tables of which a task reads only its share. Without any, there is one task.
    split: tuple[int, ...]
    tasks_max: int
    workers_max: int
    strategy: str
    reason: str


@dataclass(frozen=True, slots=True)
class Plan:
    """A distributed plan."""

    #: The gateway's query; None is the statement itself.
    gateway: Query | None
    #: Why the gateway reads distributed tables itself, if it does.
    reason: str
    pins: tuple[tuple[int, Values], ...] = ()
    fragments: tuple[Fragment, ...] = ()
    #: Whether the gateway asks each shard only at its first use.
    reads_few_shards: bool = False
    #: Whether a follower should run a query of local tables itself.
    reads_many_rows: bool = False


def plan(query: Query, facts: Facts) -> Plan:
    """Return the distributed plan of a statement."""
    if len(query.tables()) > SCANS_MAX:
        return Plan(None, f"the statement has more than {SCANS_MAX} scans")
    scans = pruning.analyze(query, facts)
    is_small = lookups.reads_few_shards(query, facts, scans)
    if (source := _large_source(query, facts, scans)) and _has_only_joins(source):
        cut = _Planner(source, facts, scans).plan()
        if cut.gateway and _has_only_joins(cut.gateway):
            return replace(cut, pins=())  # The checks of the new rows may need any shard.
    if any(nested.takes_locks for nested in query.walk()):
        return Plan(None, "the statement locks rows", _pins(scans), reads_few_shards=is_small)
    if is_small and any(
        facts.tables[relation].shards and relation not in scans.pins for relation in query.tables()
    ):
        return Plan(None, "unique keys lead to a few shards", _pins(scans), reads_few_shards=True)
    return _Planner(query, facts, scans).plan()


def _large_source(query: Query, facts: Facts, scans: pruning.Scans) -> Query | None:
    """Return the SELECT that computes the rows of an INSERT, if that reads much of all shards."""
    unpinned = (
        relation
        for relation in scans.rows
        if facts.tables[relation].shards and relation not in scans.pins
    )
    if not query.inserted or sum(scans.rows[relation] for relation in unpinned) < _INSERT_ROWS_MIN:
        return None

    # Only the new row's values may depend on the source, but MERGE can return its columns.
    returned, values = query.targets[: -query.inserted], query.targets[-query.inserted :]
    read_relations = {
        expression.column[0]
        for target in returned
        for expression in target.expr.walk()
        if expression.column
    }
    if any(
        not isinstance(source, Join) and source.relation in read_relations
        for source in query.nodes()
    ):
        return None
    targets = tuple(Target(value.expr) for value in values)
    source = replace(query, targets=targets, takes_locks=False, inserted=0)
    return None if any(nested.takes_locks for nested in source.walk()) else source


def _has_only_joins(query: Query) -> bool:
    """Whether a query has no clause that an INSERT lacks."""
    return query == Query(query.items, query.targets, query.filter, commons=query.commons)


def _reads_many_rows(query: Query, facts: Facts, scans: pruning.Scans) -> bool:
    """Whether a query scans a table, or a range without a limit."""
    if facts.distances:
        return False  # Each replica's vector index may find other neighbours.
    ranges = 0 if query.limit else sum(facts.tables[relation].rows for relation in scans.ranges)
    return sum(scans.rows.values()) + ranges >= _MANY_ROWS


def _pins(scans: pruning.Scans) -> tuple[tuple[int, Values], ...]:
    return tuple(sorted(scans.pins.items(), key=lambda pin: pin[0]))


class _Planner:
    """Collects the fragments of one statement."""

    def __init__(self, query: Query, facts: Facts, scans: pruning.Scans) -> None:
        self._query = query
        self._facts = facts
        self._scans = scans
        self._splitter = Splitter(facts, self._scans)
        self._fragments: list[Fragment] = []
        #: Queries of WITH that keep gathered rows for readers that run more than once.
        self._buffer_ctes: list[Cte] = []
        self._reasons: list[str] = []

    def plan(self) -> Plan:
        gateway = self._route() or self._visit(self._query, runs_once=True)
        gateway = replace(gateway, commons=(*self._buffer_ctes, *gateway.commons))
        return Plan(
            gateway if self._fragments else None,
            next(iter(self._reasons), "no part of the query can be divided"),
            _pins(self._scans),
            tuple(self._fragments),
            reads_many_rows=_reads_many_rows(self._query, self._facts, self._scans),
        )

    @property
    def _next_relation(self) -> int:
        return _LAST_NUMBER - len(self._fragments)

    def _route(self) -> Query | None:
        """Make the whole statement one fragment if all its distributed rows lie in one shard."""
        query, tables = self._query, self._facts.tables
        distributed = sorted(relation for relation in query.tables() if tables[relation].shards)
        shard_keys = {
            (tables[relation].colocation, self._scans.pins.get(relation, ()))
            for relation in distributed
        }
        if (
            len(shard_keys) != 1
            or not cuts.columns_of(query, 0)
            or not is_closed(query, self._facts)
        ):
            return None
        ((_, values),) = shard_keys
        if len(values) != 1 or values[0].is_array:
            return None
        driver, relation = distributed[0], self._next_relation
        reason = f"{tables[driver].name}.{tables[driver].key_name} has one value"
        fragment = Fragment(query, relation, driver, (), 1, 1, "single shard", reason)
        rows = self._add(fragment, runs_once=True)
        return replace(cuts.forward(query, relation).rest, items=(rows,))

    def _add(self, fragment: Fragment, *, runs_once: bool) -> Derived:
        """Add a fragment, and return the item of FROM that reads its rows."""
        columns = cuts.columns_of(fragment.query, fragment.relation)
        types = tuple(column.type for column in columns)
        rows = Derived(fragment.relation, types, Rows.GATHERED, (len(self._fragments),))
        self._fragments.append(fragment)
        if runs_once:
            return rows
        numbers = [cte.number for query in self._query.walk() for cte in query.commons]
        number = max(numbers, default=-1) + 1 + len(self._buffer_ctes)
        self._buffer_ctes.append(Cte(number, Query((rows,), tuple(map(Target, columns)))))
        return replace(rows, rows=Rows.COMMON, head=(number,))

    def _add_split(self, choice: Choice, split: Split, *, runs_once: bool) -> Derived:
        query = choice.cut.fragment
        size = Size.of(query, split, self._scans)
        relations = tuple(sorted(split.relations.intersection(query.tables())))
        limits = (size.tasks_max, size.workers_max)
        start = (query, self._next_relation, split.driver, relations)
        return self._add(
            Fragment(*start, *limits, choice.strategy, choice.reason), runs_once=runs_once
        )

    def _visit(self, query: Query, *, runs_once: bool) -> Query:
        """Return what remains of a query on the gateway."""
        if len(self._fragments) < FRAGMENTS_MAX:
            if (rest := self._cut(query, runs_once=runs_once)) is not None:
                query = rest
            elif runs_once:
                query = self._gather_outer_side(self._gather_inner_sides(query))

        def in_expr(expr: Expr) -> Expr:
            if expr.query is None:
                return expr
            return replace(expr, query=self._visit(expr.query, runs_once=False))

        def in_item(item: Item) -> Item:
            if isinstance(item, Join):
                return replace(item, left=in_item(item.left), right=in_item(item.right))
            if isinstance(item, Scan):
                return item
            once = runs_once and not (item.rows == Rows.QUERY and item.head)
            return replace(
                item, queries=tuple(self._visit(nested, runs_once=once) for nested in item.queries)
            )

        ctes = tuple(
            replace(
                cte,
                query=self._visit(cte.query, runs_once=runs_once),
                recursion=cte.recursion and self._visit(cte.recursion, runs_once=False),
            )
            for cte in query.commons
        )
        query = replace(query, commons=ctes, items=tuple(map(in_item, query.items)))
        return query.map(lambda expr: expr.rewrite(in_expr))

    def _cut(self, query: Query, *, runs_once: bool) -> Query | None:
        """Cut a query where that pays, and return the rest."""
        split = self._best_split(query)
        choice: Choice | str
        if isinstance(split, str):
            choice = split
        else:
            choice = strategies.choose(query, split, self._next_relation, self._facts, self._scans)
        if isinstance(choice, Choice) and not runs_once and not _is_reduced(choice.cut.fragment):
            choice = "a subquery would have to keep all its rows"
        if isinstance(choice, Choice) and isinstance(split, Split):
            choice = strategies.with_join_strategy(choice, split, self._facts)
            rows = self._add_split(choice, split, runs_once=runs_once)
            return replace(choice.cut.rest, items=(rows,))
        scanned = (scan.relation for scan in query.nodes() if isinstance(scan, Scan))
        if any(self._facts.tables[relation].shards for relation in scanned):
            self._reasons.append(str(choice))
        return None

    def _best_split(self, query: Query) -> Split | str:
        """Return the split that divides the most rows, or the reason why there is none."""
        joins, tables = Query(query.items, filter=query.filter), self._facts.tables
        sized = [
            (Size.of(joins, split, self._scans), split) for split in self._splitter.splits(query)
        ]
        worthwhile = [
            (size, split)
            for size, split in sized
            if size.is_worthwhile(is_local=tables[split.driver].shards is None)
        ]
        if not worthwhile:
            if any(tables[split.driver].shards for _, split in sized):
                return "each task would read more rows again than it saves"
            if self._scans.undivided.intersection(joins.tables()):
                return "rows are looked up in a unique index without the distribution column"
            return "the distributed tables are on the inner side of an outer, semi or anti join"
        if not is_closed(joins, self._facts):
            return "FROM or WHERE reads an outer query or WITH, or calls a volatile function"
        return max(
            worthwhile, key=lambda candidate: (candidate[0].split, len(candidate[1].relations))
        )[1]

    def _gather_inner_sides(self, query: Query) -> Query:
        """Have tasks scan and filter the large tables that are the inner side of a join."""
        joins = (
            join for join in query.nodes() if isinstance(join, Join) and join.kind != JoinKind.INNER
        )
        for relation in [join.right.relation for join in joins if isinstance(join.right, Scan)]:
            if len(self._fragments) < FRAGMENTS_MAX:
                query = self._gather_inner_side(query, Scan(relation))
        return query

    def _gather_inner_side(self, query: Query, scan: Scan) -> Query:
        join = next(join for join in query.nodes() if isinstance(join, Join) and join.right == scan)
        movable = [] if join.kind == JoinKind.FULL else conjuncts(join.on)
        pushed = self._single_table_conditions(scan, movable)
        if not self._is_worth_gathering(query, scan, has_filter=bool(pushed)):
            return query
        on = all_of(expression for expression in conjuncts(join.on) if expression not in pushed)
        query = _with_right_side(query, scan, scan, on)
        query, rows = self._gather(
            query, scan, pushed, "the gateway joins, since unmatched rows matter"
        )
        join = next(node for node in query.nodes() if isinstance(node, Join) and node.right == scan)
        return _with_right_side(query, scan, rows, join.on)

    def _gather_outer_side(self, query: Query) -> Query:
        """Have tasks scan and filter a large table whose rows the gateway looks up in others."""
        scan = _outer_side(query)
        if scan is None or len(self._fragments) >= FRAGMENTS_MAX:
            return query
        if strategies.lists_rows(query, self._facts) or self._facts.has_volatile_call(query):
            return query
        pushed = self._single_table_conditions(scan, conjuncts(query.filter))
        is_large = self._scans.rows[scan.relation] >= strategies.LOCAL_ROWS_MIN
        if not pushed or not is_large or scan.relation in self._scans.undivided:
            return query
        if query.limit and not query.grouping:
            return query  # The gateway may need only the first rows.
        query = replace(
            query,
            filter=all_of(
                expression for expression in conjuncts(query.filter) if expression not in pushed
            ),
        )
        query, rows = self._gather(query, scan, pushed, "the gateway joins the larger tables")
        return replace(query, items=(_with_outer_side(query.items[0], rows),))

    def _single_table_conditions(self, scan: Scan, conditions: Iterable[Expr]) -> list[Expr]:
        """Return the conditions that tasks can test with one table alone."""
        probes = ((condition, Query((scan,), filter=condition)) for condition in conditions)
        return [
            expression
            for expression, probe in probes
            if probe.tables() == [scan.relation] and is_closed(probe, self._facts)
        ]

    def _gather(
        self, query: Query, scan: Scan, conditions: list[Expr], reason: str
    ) -> tuple[Query, Derived]:
        """Add a fragment that filters one table. Return the query over its rows, and their item."""
        targets, query = cuts.gather_columns(query, {scan.relation}, self._next_relation)
        cut = cuts.Cut(Query((scan,), targets, all_of(conditions)), query)
        split = Split(scan.relation, frozenset([scan.relation]), frozenset(), frozenset())
        return query, self._add_split(Choice(cut, "gather rows", reason), split, runs_once=True)

    def _is_worth_gathering(self, query: Query, scan: Scan, *, has_filter: bool) -> bool:
        """Whether the gateway would read the whole table anyway, instead of probing its index."""
        table, rows = self._facts.tables[scan.relation], self._scans.rows
        is_large_enough = has_filter and rows[scan.relation] >= strategies.LOCAL_ROWS_MIN
        if scan.relation in self._scans.undivided or not (table.shards or is_large_enough):
            return False
        source = next(source for source in sources_of(query, self._facts) if source.item == scan)
        probing = [
            constraint.partner
            for constraint in source.constraints
            if constraint.column[1] in table.indexed
        ]
        sizes = [rows.get(partner[0], 0) if partner else 0 for partner in probing]
        return not sizes or (has_filter and min(sizes) * _PROBE_RATIO > rows[scan.relation])


def _is_reduced(fragment: Query) -> bool:
    return bool(fragment.grouping or fragment.is_distinct or fragment.limit)


def _with_right_side(query: Query, old: Scan, new: Item, on: Expr | None) -> Query:
    """Replace the right side and the condition of the join whose right side is `old`."""

    def visit(item: Item) -> Item:
        if not isinstance(item, Join):
            return item
        if item.right == old:
            return replace(item, right=new, on=on)
        return replace(item, left=visit(item.left), right=visit(item.right))

    return replace(query, items=tuple(map(visit, query.items)))


def _outer_side(query: Query) -> Scan | None:
    """Return the first table of a FROM that only adds tables by left, semi and anti joins."""
    item = query.items[0] if len(query.items) == 1 else None
    if not isinstance(item, Join):
        return None
    while isinstance(item, Join):
        if item.kind in (JoinKind.INNER, JoinKind.FULL) or not isinstance(item.right, Scan):
            return None
        item = item.left
    return item if isinstance(item, Scan) else None


def _with_outer_side(item: Item, new: Item) -> Item:
    """Replace the first table of a tree of joins."""
    return replace(item, left=_with_outer_side(item.left, new)) if isinstance(item, Join) else new
