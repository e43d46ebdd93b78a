"""Merges the replies of several shards of one index into a reply of the same form.

A node does this for its own shards, so that the coordinator gets one reply from it. Only the
core's request is known here. `rust_core/search/index/src/search` describes replies and states; a
merged state may also have:

    buckets   "cutoffs": for each bucket, the sum of the cut-offs of the shards that have sent it
    distinct  both "hashes" and "registers"
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from operator import attrgetter
from typing import Any

from phantomdb.core.pacing import SLICE, Pacer
from phantomdb.server.search.aggregations.metrics import add_exactly, merge_deviations
from phantomdb.server.search.shards.replies import ShardHit, ShardReply
from phantomdb.server.search.values import Json


async def merge_replies(request: Json, replies: Sequence[ShardReply]) -> ShardReply:
    """Return the reply that one shard with all the documents would give. `skip` must be 0."""
    pacer, hits = Pacer(), replies[0].hits
    for reply in replies[1:]:
        hits = _sorted(hits + reply.hits, request.get("sort", ()))[: request["size"]]
        await pacer.pause()
    return ShardReply(
        total=sum(reply.total for reply in replies),
        max_score=max(
            (reply.max_score for reply in replies if reply.max_score is not None), default=None
        ),
        hits=hits,
        aggs=await _merge_all(
            request.get("aggs", ()), [reply.aggs or [] for reply in replies], pacer
        ),
        skipped=sum(reply.skipped for reply in replies),
    )


def _sorted(hits: list[ShardHit], keys: Sequence[Json]) -> list[ShardHit]:
    hits.sort(key=attrgetter("key"))
    for at, key in reversed(list(enumerate(keys))):
        present = [hit for hit in hits if hit.sort_values[at] is not None]
        missing = [hit for hit in hits if hit.sort_values[at] is None]
        present.sort(key=lambda hit, at=at: hit.sort_values[at], reverse=key.get("desc", False))  # type: ignore[misc]
        hits = missing + present if key.get("missing_first") else present + missing
    return hits


async def _merge_all(aggs: Sequence[Json], parts: Sequence[list[Any]], pacer: Pacer) -> list[Any]:
    if len(parts) == 1:
        return parts[0]
    merged = []
    for agg, states in zip(aggs, zip(*parts, strict=True), strict=True):
        merge = _METRICS.get(agg["type"])
        merged.append(merge(states) if merge else await _buckets(agg, states, pacer))
        await pacer.pause()
    return merged


async def _buckets(agg: Json, states: Sequence[Json], pacer: Pacer) -> Json:
    if not agg.get("aggs") and not any(state["cutoff"] for state in states):
        return await _counts(states, pacer)
    found: dict[Any, list[Any]] = {}
    for state in states:
        for at, (key, count, children) in enumerate(state["buckets"]):
            own = found.get(key) or found.setdefault(key, [0, 0, []])
            own[0] += count
            own[1] += state["cutoff"]
            own[2].append(children)
            if at % 1_024 == 0:
                await pacer.pause()
    below = agg.get("aggs")
    buckets = [
        [key, count, await _merge_all(below, parts, pacer) if below else []]
        for key, (count, _, parts) in found.items()
    ]
    merged = {name: sum(state[name] for state in states) for name in ("other", "cutoff")}
    cutoffs = {"cutoffs": [pair[1] for pair in found.values()]} if merged["cutoff"] else {}
    return {"buckets": buckets, **merged, **cutoffs}


async def _counts(states: Sequence[Json], pacer: Pacer) -> Json:
    """Merge the usual buckets, which have neither children nor cut-offs."""
    counts: defaultdict[Any, int] = defaultdict(int)
    for state in states:
        for start in range(0, len(state["buckets"]), SLICE):
            for key, count, _ in state["buckets"][start : start + SLICE]:
                counts[key] += count
            await pacer.pause()
    buckets = [(key, count, ()) for key, count in counts.items()]
    return {"buckets": buckets, "other": sum(state["other"] for state in states), "cutoff": 0}


def _moments(states: Sequence[Any]) -> Any:
    filled = [state for state in states if state[0]]
    if len(filled) < 2:  # noqa: PLR2004
        return (filled or states)[0]
    counts, sums, least, greatest, *more = zip(*filled, strict=True)
    merged = [sum(counts), add_exactly(sums), min(least), max(greatest)]
    if more:
        merged += [add_exactly(more[0]), merge_deviations(filled, merged[1] / merged[0])]
    return merged


def _values(states: Sequence[Json]) -> Json:
    exact = sorted(value for state in states for value in state.get("values", ()))
    if not (coarse := [state for state in states if "buckets" in state]):
        return {"values": exact}
    counts = Counter(exact)
    for state in coarse:
        for value, count in state["buckets"]:
            counts[value] += count
    ends = [*exact[:1], *exact[-1:], *(state[end] for state in coarse for end in ("min", "max"))]
    return {"buckets": list(counts.items()), "min": min(ends), "max": max(ends)}


def _distinct(states: Sequence[Json]) -> Json:
    merged: Json = {
        "hashes": list({value for state in states for value in state.get("hashes", ())})
    }
    if registers := [bytes.fromhex(state["registers"]) for state in states if "registers" in state]:
        merged["registers"] = bytes(map(max, registers[0], *registers, strict=True)).hex()
    return merged


_METRICS: dict[str, Any] = {
    "count": sum,
    "moments": _moments,
    "extended": _moments,
    "values": _values,
    "distinct": _distinct,
}
