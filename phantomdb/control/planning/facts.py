"""The facts about a statement's tables and functions that the core gives the planner."""

from dataclasses import dataclass

from phantomdb.control.planning.bound.tree import Derived, Expr, Query, Rows, Tag

_INTEGERS, _FLOATS, _TEXTS = (20, 21, 23), (700, 701), (25, 1043)
_KEY_CLASSES = {type_: types[0] for types in (_INTEGERS, _FLOATS, _TEXTS) for type_ in types}


def key_class(type_: int) -> int:
    """Return one number for all types whose equal values have equal keys, and so equal hashes."""
    return _KEY_CLASSES.get(type_, type_)


#: The function that computes a value's sort key (`rust_core/sql/functions/src/oids.rs`).
_SORT_KEY = 9710


def without_collation(expr: Expr) -> Expr:
    """Return the value of a sort key, and any other expression as it is."""
    return expr.operands[0] if expr.tag == Tag.CALL and expr.head[0] == _SORT_KEY else expr


def bare(expr: Expr) -> Expr:
    """Return an expression without the casts that leave its key unchanged."""
    while expr.tag == Tag.RELABEL and key_class(expr.type) == key_class(expr.operands[0].type):
        expr = expr.operands[0]
    return expr


@dataclass(frozen=True, slots=True)
class Table:
    """A table of the statement."""

    name: str
    #: An estimate.
    rows: int
    #: The colocation, a number that is equal for tables with the same shards, and the shard count.
    #: None for a local or reference table.
    shards: tuple[int, int] | None
    #: The column that it can be split by: the distribution column, or else the first column of the
    #: primary key. 0 if there is none.
    key: int
    key_name: str
    key_type: int
    #: The first columns of its primary key and indexes.
    indexed: frozenset[int] = frozenset()
    #: The first columns of the indexes whose entries lie in other shards than their rows.
    globally_indexed: frozenset[int] = frozenset()
    #: The calls that its inverted indexes serve: the function, the position of the indexed
    #: argument, and that argument's column, which is 0 for an expression.
    searches: frozenset[tuple[int, int, int]] = frozenset()
    #: The columns of its primary key and of each unique index, with 0 for an expression.
    unique_keys: tuple[frozenset[int], ...] = ()

    @property
    def colocation(self) -> tuple[tuple[int, int] | None, int]:
        """Tables with the same colocation put equal keys into the same shard or key range."""
        return self.shards, key_class(self.key_type)


@dataclass(frozen=True, slots=True)
class Facts:
    """The tables by relation number, and the OIDs of the statement's functions by kind."""

    tables: tuple[Table, ...]
    equalities: frozenset[int] = frozenset()
    #: The functions of <, <=, > and >=.
    comparisons: frozenset[int] = frozenset()
    volatile: frozenset[int] = frozenset()
    #: Aggregates whose value depends on the order of their rows, such as `array_agg`.
    listing: frozenset[int] = frozenset()
    #: The aggregates `min` and `max`.
    extremes: frozenset[int] = frozenset()
    #: The distances by which a vector index can order rows.
    distances: frozenset[int] = frozenset()

    def is_volatile(self, expr: Expr) -> bool:
        """Whether an expression is itself a call of a volatile function."""
        return expr.tag == Tag.CALL and expr.head[0] in self.volatile

    def has_volatile_call(self, query: Query) -> bool:
        """Whether a query or any query inside it calls a volatile function."""
        if not self.volatile:
            return False
        for inner in query.walk():
            calls = (
                subquery
                for subquery in inner.nodes()
                if isinstance(subquery, Derived) and subquery.rows == Rows.CALLS
            )
            if any(function in self.volatile for call in calls for function, _ in call.head[0]):
                return True
            if any(self.is_volatile(expr) for root in inner.exprs() for expr in root.walk()):
                return True
        return False
