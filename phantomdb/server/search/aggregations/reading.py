"""Reads the `aggs` of a request into a tree of aggregations."""

from collections.abc import Iterator
from itertools import count

from phantomdb.server.search import values
from phantomdb.server.search.aggregations import histograms, listed, metrics, terms
from phantomdb.server.search.aggregations.base import Aggregation
from phantomdb.server.search.errors import illegal, malformed

DEPTH_MAX = 10
AGGREGATIONS_MAX = 256

_KINDS: dict[str, type[Aggregation]] = {
    **dict.fromkeys(("avg", "min", "max", "sum", "stats"), metrics.Moments),
    "extended_stats": metrics.ExtendedStats,
    "value_count": metrics.ValueCount,
    "percentiles": metrics.Percentiles,
    "cardinality": metrics.Cardinality,
    "terms": terms.Terms,
    "histogram": histograms.Histogram,
    "date_histogram": histograms.DateHistogram,
    "range": listed.Ranges,
    "date_range": listed.Ranges,
    "filters": listed.Filters,
    "filter": listed.Filter,
}


def read_aggregations(given: object) -> tuple[Aggregation, ...]:
    """Validate `aggs`; raises a 400."""
    return _read_siblings(given, 0, count(1))


def _read_siblings(given: object, depth: int, numbers: Iterator[int]) -> tuple[Aggregation, ...]:
    named = values.members(given, "aggs").items()
    return tuple(_read(name, it, depth, numbers) for name, it in named)


def _read(name: str, given: object, depth: int, numbers: Iterator[int]) -> Aggregation:
    if depth == DEPTH_MAX or next(numbers) > AGGREGATIONS_MAX:
        raise illegal(f"a request has at most {AGGREGATIONS_MAX} aggregations, {DEPTH_MAX} deep")
    if not name or any(it in name for it in "[]>"):
        raise malformed(f"Invalid aggregation name [{values.shown(name)}]")
    own = dict(values.members(given, name))
    meta = own.pop("meta", None)
    inner = own.pop("aggs") if "aggs" in own else own.pop("aggregations", {})
    kind, body = values.only_member(own, name)
    if kind not in _KINDS:
        raise malformed(f"Unknown aggregation type [{values.shown(kind)}]")
    if inner and not _KINDS[kind].has_buckets:
        raise illegal(f"Aggregator [{name}] of type [{kind}] cannot accept sub-aggregations")
    aggregation = _KINDS[kind](name, kind, body, _read_siblings(inner, depth + 1, numbers))
    aggregation.meta = None if meta is None else values.members(meta, "meta")
    return aggregation
