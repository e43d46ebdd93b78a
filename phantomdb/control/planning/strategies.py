"""Chooses how to cut one query, and how many tasks are worth their cost.

Each task reads the tables that are not split in full, so more tasks shorten the scan of the split
tables but repeat that work. Tasks are limited so that the repetition stays a fraction of the whole.
"""

from dataclasses import dataclass, replace

from phantomdb.control.planning import cuts
from phantomdb.control.planning.bound.tree import Call, Derived, Join, Query, Rows, Scan, Tag
from phantomdb.control.planning.cuts import Cut
from phantomdb.control.planning.facts import Facts, bare, without_collation
from phantomdb.control.planning.pruning import Scans
from phantomdb.control.planning.splits import Split

#: Reading so many rows again in each task costs about as much as starting the task.
NEGLIGIBLE_ROWS = 10_000
#: A local table with fewer rows stays on one worker.
LOCAL_ROWS_MIN = 50_000
TASKS_MAX = 256
#: With more than two tasks, the split rows outnumber the repeated ones at least by this factor.
_SPLIT_PER_REPEATED = 4


@dataclass(frozen=True, slots=True)
class Choice:
    """A cut of a query, with its explanation."""

    cut: Cut
    strategy: str
    reason: str


@dataclass(frozen=True, slots=True)
class Size:
    """The rows that all tasks of a fragment read together, and those that each of them reads."""

    split: int
    whole: int

    @classmethod
    def of(cls, fragment: Query, split: Split, scans: Scans) -> Size:
        """Estimate the size of a fragment."""
        tables = fragment.tables()
        divided = sum(scans.rows[table] for table in tables if table in split.relations)
        return cls(divided, sum(scans.rows[table] for table in tables) - divided)

    def is_worthwhile(self, *, is_local: bool) -> bool:
        """Whether tasks finish sooner than the gateway alone would."""
        if is_local:
            return self.split >= max(LOCAL_ROWS_MIN, self.whole)
        return self.whole <= max(2 * self.split, NEGLIGIBLE_ROWS)

    @property
    def tasks_max(self) -> int:
        """The most tasks on all nodes."""
        if self.whole <= NEGLIGIBLE_ROWS:
            return TASKS_MAX
        return min(max(2, self.split // (_SPLIT_PER_REPEATED * self.whole)), TASKS_MAX)

    @property
    def workers_max(self) -> int:
        """The most tasks on one node."""
        return min(max(1, self.split // NEGLIGIBLE_ROWS), TASKS_MAX)


def is_closed(query: Query, facts: Facts) -> bool:
    """Whether a query can run by itself on any node, any number of times, with the same result."""
    queries = list(query.walk())
    defined = {cte.number for inner in queries for cte in inner.commons}
    for item in (item for inner in queries for item in inner.nodes()):
        if isinstance(item, Derived) and item.rows == Rows.COMMON and item.head[0] not in defined:
            return False
    return not _outer_relations(query) and not facts.has_volatile_call(query)


def _outer_relations(query: Query) -> set[int]:
    """Return the relations of enclosing queries that a query reads."""
    read = {
        expression.column[0]
        for root in query.exprs()
        for expression in root.walk()
        if expression.column
    }
    read = read.union(*map(_outer_relations, query.parts()))
    own_relations = {item.relation for item in query.nodes() if not isinstance(item, Join)}
    return read - own_relations - {window.relation for window in query.windows}


def lists_rows(query: Query, facts: Facts) -> bool:
    """Whether an aggregate of a query shows the order in which its rows arrive."""
    aggregates = query.grouping.aggregates if query.grouping else ()
    return any(
        aggregate.function in facts.listing and not (aggregate.sort or aggregate.is_distinct)
        for aggregate in aggregates
    )


def choose(query: Query, split: Split, relation: int, facts: Facts, scans: Scans) -> Choice | str:
    """Return the cut that leaves the gateway the least to do, or the reason not to cut.

    The query's FROM and WHERE must be closed.
    """
    table = facts.tables[split.driver]
    key = f"{table.name}.{table.key_name}"
    joins = Size.of(Query(query.items, filter=query.filter), split, scans)

    def can_ship(cut: Cut) -> bool:
        # A large subquery above the joins is better left to the gateway, which can cut it too.
        added = Size.of(cut.fragment, split, scans).whole - joins.whole
        return added <= NEGLIGIBLE_ROWS and is_closed(cut.fragment, facts)

    if lists_rows(query, facts):
        return "an aggregate without ORDER BY lists its rows in the order of their keys"
    if table.shards is None and _ends_early(query, facts):
        return "one worker finds the first rows sooner"
    if split.has_whole_groups(query) and (explained := _whole_in_tasks(query, key)):
        cut = cuts.above_targets(query, relation)
        if can_ship(cut):
            return Choice(cut, *explained)
    if grouping := query.grouping:
        mergeable = {
            aggregate
            for aggregate in grouping.aggregates
            if _has_mergeable_state(aggregate, split, facts)
        }
        if len(mergeable) < len(set(grouping.aggregates)):
            # Tasks then group more finely, so one value could count as distinct in several groups.
            mergeable = {call for call in mergeable if not call.is_distinct}
        others = set(grouping.aggregates) - mergeable
        if all(call.is_distinct and not call.filter and not call.keys for call in others):
            cut = cuts.inside_aggregates(query, grouping, mergeable, relation)
            if can_ship(cut):
                reason = "the gateway combines the tasks' groups"
                reason += " and distinct values" if others else ""
                return Choice(cut, "partial aggregate", reason)
    return _gather_rows(query, split, relation, scans)


def _whole_in_tasks(query: Query, key: str) -> tuple[str, str] | None:
    """Return the strategy and its reason, if tasks have more to do than joining and filtering."""
    is_top = bool(query.sort and query.limit)
    suffix = ", top-k" if is_top else ""
    if query.grouping:
        return f"whole groups{suffix}", f"GROUP BY contains {key}"
    if query.windows:
        return f"whole partitions{suffix}", f"PARTITION BY contains {key}"
    if query.is_distinct:
        return f"distinct{suffix}", "each task removes its duplicates, and the gateway the rest"
    return ("top-k", "each task sends only its first rows") if is_top else None


def _has_mergeable_state(call: Call, split: Split, facts: Facts) -> bool:
    if call.sort or not call.is_distinct:
        return not call.sort
    # Tasks see disjoint values of a key, but a list of distinct values must also come sorted.
    is_on_key = any(bare(argument).column in split.grouping_keys for argument in call.arguments)
    return is_on_key and call.function not in facts.listing


def _ends_early(query: Query, facts: Facts) -> bool:
    """Whether a query stops after its first rows, which it takes in any order or by an index."""
    if query.grouping or not query.limit:
        return False
    key = bare(without_collation(query.targets[query.sort[0][0]].expr)) if query.sort else None
    if key and key.tag == Tag.CALL and key.head[0] in facts.distances:
        key = next(
            (expression for expression in map(bare, key.operands) if expression.column), None
        )
    first = key.column if key else None
    match query.items:
        case (Scan(relation),) if first:
            return first[0] == relation and first[1] in facts.tables[relation].indexed
        case _:
            return not query.sort


def _gather_rows(query: Query, split: Split, relation: int, scans: Scans) -> Choice | str:
    cut = cuts.above_joins(query, relation)
    is_one_scan = query.items == (Scan(split.driver),)
    if is_one_scan and query.filter is None:
        return "tasks would send every row"
    if is_one_scan and split.driver in scans.pins and scans.rows[split.driver] == 0:
        return "few rows are looked up by key"
    if query.grouping:
        reason = "an aggregate needs all its rows in one place"
    elif query.windows:
        reason = "a window needs all its rows in one place"
    else:
        reason = "tasks join and filter, and send only the needed columns"
    return Choice(cut, "gather rows", reason)


def with_join_strategy(choice: Choice, split: Split, facts: Facts) -> Choice:
    """Add the kinds of a fragment's joins to the name of its strategy."""
    relations = set(choice.cut.fragment.tables())
    whole = [facts.tables[relation] for relation in relations - split.relations]
    is_local = facts.tables[split.driver].shards is None
    kinds = {
        "parallel scan": is_local,
        "colocated join": len(relations & split.relations) > 1,
        "reference join": not is_local and any(table.shards is None for table in whole),
        "broadcast join": any(table.shards for table in whole),
    }
    names = [name for name, applies in kinds.items() if applies]
    return replace(choice, strategy=", ".join([*names, choice.strategy]))
