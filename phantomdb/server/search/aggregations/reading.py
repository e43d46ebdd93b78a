"""Reads the `aggs` of a request into a tree of aggregations."""

from collections.abc import Iterator, Sequence
from graphlib import CycleError, TopologicalSorter
from itertools import count

from phantomdb.server.search import values
from phantomdb.server.search.aggregations import (
    composite,
    deferred,
    histograms,
    listed,
    metrics,
    nested,
    pipelines,
    terms,
)
from phantomdb.server.search.aggregations.base import Aggregation, Pipeline
from phantomdb.server.search.errors import illegal, invalid, malformed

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
    "missing": listed.Missing,
    "nested": nested.Nested,
    "reverse_nested": nested.Nested,
    "composite": composite.Composite,
    "top_hits": deferred.TopHits,
    "global": deferred.Global,
    **{f"{metric}_bucket": pipelines.OfBuckets for metric in ("avg", "min", "max", "sum", "stats")},
    "extended_stats_bucket": pipelines.ExtendedStatsOfBuckets,
    "percentiles_bucket": pipelines.PercentilesOfBuckets,
    "derivative": pipelines.Derivative,
    "cumulative_sum": pipelines.CumulativeSum,
    "serial_diff": pipelines.SerialDiff,
    "bucket_sort": pipelines.BucketSort,
}


def read_aggregations(given: object) -> tuple[Aggregation, ...]:
    """Validate `aggs`; raises a 400."""
    return _linked(_read_siblings(given, 0, count(1)), None)


def _read_siblings(given: object, depth: int, numbers: Iterator[int]) -> tuple[Aggregation, ...]:
    if given == {}:
        return ()
    named = values.members(given, "aggs").items()
    read = [_read(name, body, depth, numbers) for name, body in named]
    return tuple(sorted(read, key=lambda aggregation: not aggregation.is_collected))


def _linked(siblings: Sequence[Aggregation], parent: Aggregation | None) -> tuple[Aggregation, ...]:
    """Link the pipelines, and put each behind the aggregations that it reads."""
    inputs = {}
    for sibling in siblings:
        if parent and sibling.kind == "global":
            raise illegal(f"the global aggregation [{sibling.name}] must be at the top level")
        if sibling.kind == "composite" and parent and not parent.has_one_bucket:
            raise illegal(f"[composite] cannot be used within [{parent.kind}]")
        if isinstance(sibling, Pipeline):
            sibling.link(siblings, parent)
            inputs[sibling] = [source for source in sibling.inputs if isinstance(source, Pipeline)]
    if not inputs:
        return tuple(siblings)
    try:
        ordered = list(TopologicalSorter(inputs).static_order())
    except CycleError:
        raise invalid("the paths of the pipeline aggregations form a cycle") from None
    return (*(sibling for sibling in siblings if sibling not in inputs), *ordered)


def _read(name: str, given: object, depth: int, numbers: Iterator[int]) -> Aggregation:
    if depth == DEPTH_MAX or next(numbers) > AGGREGATIONS_MAX:
        raise illegal(f"a request has at most {AGGREGATIONS_MAX} aggregations, {DEPTH_MAX} deep")
    if not name or any(character in name for character in "[]>"):
        raise malformed(f"Invalid aggregation name [{values.shown(name)}]")
    own = dict(values.members(given, name))
    meta = own.pop("meta", None)
    inner = own.pop("aggs") if "aggs" in own else own.pop("aggregations", {})
    kind, body = values.only_member(own, name)
    if kind not in _KINDS:
        raise malformed(f"unknown or unsupported aggregation [{values.shown(kind)}]")
    if inner and not _KINDS[kind].has_buckets:
        raise illegal(f"Aggregator [{name}] of type [{kind}] cannot accept sub-aggregations")
    aggregation = _KINDS[kind](name, kind, body, _read_siblings(inner, depth + 1, numbers))
    aggregation.children = _linked(aggregation.children, aggregation)
    aggregation.meta = None if meta is None else values.members(meta, "meta")
    return aggregation
