"""Runs a search: compiles it for each index, asks the shards, and merges their replies.

Shards share no snapshot. Each answers from one state, which has every acknowledged write.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from http import HTTPStatus

import trio

from phantomdb.base.budget import OverBudget, Spending, charge, current
from phantomdb.core.pacing import Pacer
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Round, reduce_all
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.shards.executor import OUTDATED, QueryExecutor, ShardCall
from phantomdb.server.search.values import Json

#: How many hits are merged or formatted between two pauses.
_HITS_AT_ONCE = 256
#: How long the release of a pin may take. One that is missed expires by itself.
CLOSE_S = 2.0
#: About the memory of one shard's call and its task.
_CALL_BYTES = 4 << 10


class Outdated(Exception):
    """A shard has another version of its table. Refresh the catalog, and search again."""


@dataclass(frozen=True, slots=True)
class Pin:
    """The use of a point in time. `nodes` has the replica of each group, once it is open."""

    id: str
    keep_ms: int
    nodes: Mapping[int, int] | None = None

    def for_core(self) -> Json:
        """Return the `pin` of a shard's request."""
        action = "open" if self.nodes is None else "use"
        return {"id": self.id, "action": action, "keep_ms": self.keep_ms}


@dataclass(frozen=True, slots=True)
class Result:
    """The body of a reply, its last hit, and the node that answered for each group."""

    body: Json
    last: Hit | None
    nodes: dict[int, int]


def context_missing(why: str) -> SearchError:
    """Return the error for a scroll or a point in time that no longer exists."""
    return SearchError(404, "search_context_missing_exception", f"No search context found: {why}")


class Coordinator:
    """Searches for the clients of one node."""

    def __init__(
        self, executor: QueryExecutor, metrics: SearchMetrics, now_ms: Callable[[], int]
    ) -> None:
        self._executor = executor
        self._metrics = metrics
        self._now_ms = now_ms

    async def search(
        self, search: Search, indexes: Sequence[Index], began: float, pin: Pin | None = None
    ) -> Result:
        """Run a request that arrived at `began`. Raises `SearchError` or `Outdated`."""
        now_ms = (lambda: search.now_ms) if search.now_ms else cache(self._now_ms)
        round_ = Round(sum(len(it.groups) for it in indexes), search.has_typed_keys)
        if not indexes:
            _compile(search, Compiler("", {}, now_ms), round_, validates_only=True)
        result = await self._round(search, indexes, round_, began, pin, now_ms)
        if round_.is_inexact:
            again = Round(round_.shard_count, search.has_typed_keys, wants_all_terms=True)
            pin = pin and replace(pin, nodes=result.nodes)
            # If it has too many terms, or is too late, the first result states its error bound.
            budget = current()
            part = budget and budget.part()
            try:
                with Spending(part):
                    exact = await self._round(search, indexes, again, began, pin, now_ms)
            except (SearchError, OverBudget):
                if part:
                    part.release(part.charged_bytes)
            else:
                result = exact if len(exact.nodes) >= len(result.nodes) else result
        took_s = trio.current_time() - began
        self._metrics.timings["query_seconds"].add(took_s)
        self._metrics.counts["partial_results"] += len(result.nodes) < round_.shard_count
        result.body["took"] = int(1_000 * took_s)
        return result

    async def _round(
        self,
        search: Search,
        indexes: Sequence[Index],
        round_: Round,
        began: float,
        pin: Pin | None,
        now_ms: Callable[[], int],
    ) -> Result:
        calls, absent = [], {}
        for index in indexes:
            compiler = Compiler(index.name, index.definition.fields, now_ms)
            request, absent[index.name] = _compile(search, compiler, round_)
            charge(len(index.groups) * (len(values.dumps(request)) + _CALL_BYTES))
            calls += shard_calls(index, request, search.staleness_ms, pin)
            await round_.pacer.pause()
        try:
            await self._executor.run(calls, began + search.timeout_s)
            return await self._merge(search, indexes, calls, absent, round_, pin=pin)
        except BaseException:
            if pin and pin.nodes is None:
                await self._close_unused_pin(pin.id, calls)
            raise

    async def _close_unused_pin(self, name: str, calls: Sequence[ShardCall]) -> None:
        """Release a pin whose id no client will get, also where the answer is outstanding."""
        asked = [
            replace(call, node=node, error=None)
            for call in calls
            for node, failure in call.history.items()
            if not failure
        ]
        with trio.CancelScope(shield=True), Spending(None):
            await self.close_pin(name, asked)

    async def _merge(
        self,
        search: Search,
        indexes: Sequence[Index],
        calls: Sequence[ShardCall],
        absent: Mapping[str, list[int]],
        round_: Round,
        *,
        pin: Pin | None,
    ) -> Result:
        shards = self._check(calls, search, pin)
        round_.pacer = Pacer()
        replies = [(it.index, it.reply) for it in calls if it.reply is not None]
        hits = await _merge_hits(search, replies, absent, round_)
        body = {
            "took": 0,
            "timed_out": any(it.has_timed_out for it in calls),
            "_shards": shards,
            "hits": _totals(search, replies) | {"hits": await _show(search, hits, indexes, round_)},
        }
        if search.aggregations:
            merging = trio.current_time()
            parts = [(index, reply["aggs"]) for index, reply in replies]
            body["aggregations"] = await reduce_all(search.aggregations, parts, round_)
            self._metrics.timings["aggregation_merge_seconds"].add(trio.current_time() - merging)
        nodes = {it.group: it.node for it in calls if it.reply is not None}
        return Result(body, hits[-1] if hits else None, nodes)

    async def close_pin(self, name: str, opened: Sequence[ShardCall]) -> int:
        """Release a pin at the calls' nodes, as far as they answer. Returns how many did."""
        request = {"pin": {"id": name, "action": "close"}}
        calls = [replace(it, request=request, reply=None, history={}) for it in opened]
        await self._executor.run(calls, trio.current_time() + CLOSE_S)
        return sum(call.reply is not None for call in calls)

    def _check(self, calls: Sequence[ShardCall], search: Search, pin: Pin | None) -> Json:
        """Return `_shards`, or raise if the failures allow no answer."""
        failed = [(it, it.error) for it in calls if it.error is not None]
        total, good = len(calls), len(calls) - len(failed)
        shards: Json = {"total": total, "successful": good, "skipped": 0, "failed": len(failed)}
        if not failed:
            return shards
        for call, error in failed:
            if call.sqlstate == OUTDATED:
                raise Outdated
            if error.is_callers_fault:
                raise error
            if pin and pin.nodes and error.kind == "node_disconnected_exception":
                raise context_missing(error.reason)
        failures = [self._executor.failure(call) for call, _ in failed]
        # A page without one of its shards would leave a gap.
        if search.allows_partial and not pin and (good or any(it.has_timed_out for it in calls)):
            return shards | {"failures": failures}
        missing = ", ".join(f"[{it.index}][{it.shard}]" for it, _ in failed)
        reason = (
            f"Search rejected due to missing shards [{missing}]" if good else "all shards failed"
        )
        statuses = {error.status for _, error in failed}
        status = statuses.pop() if len(statuses) == 1 else HTTPStatus.SERVICE_UNAVAILABLE
        kind = "search_phase_execution_exception"
        raise SearchError(status, kind, reason, phase="query", grouped=True, failed_shards=failures)


def shard_calls(
    index: Index, request: Json, staleness_ms: int = 0, pin: Pin | None = None
) -> list[ShardCall]:
    """Return one call for each shard of an index."""
    request = request | {"pin": pin.for_core()} if pin else request
    nodes = (pin and pin.nodes) or {}
    return [
        ShardCall(
            index.name, at, it, index.oid, index.version, request, staleness_ms, nodes.get(it, 0)
        )
        for at, it in enumerate(index.groups)
    ]


def _compile(
    search: Search, compiler: Compiler, round_: Round, *, validates_only: bool = False
) -> tuple[Json, list[int]]:
    """Return a shard's request, and the positions of the sort keys that the index lacks."""
    skip = search.skip if round_.shard_count == 1 else 0
    request: Json = {
        "query": compiler.compile(search.query),
        "skip": skip,
        "size": search.skip + search.size - skip if search.size else 0,
        "source": search.source.is_wanted,
        "track_scores": search.tracks_scores,
        "aggs": [it.compile(compiler, round_) for it in search.aggregations],
    }
    if search.post_filter is not None:
        request["post_filter"] = compiler.compile(search.post_filter)
    if search.min_score is not None:
        request["min_score"] = search.min_score
    order, absent = ({}, []) if validates_only else search.order.compile(compiler, search.after)
    return request | order, absent


async def _merge_hits(
    search: Search,
    replies: Sequence[tuple[str, Json]],
    absent: Mapping[str, list[int]],
    round_: Round,
) -> list[Hit]:
    """Return the hits of the requested page."""
    hits: list[Hit] = []
    end, key_count = search.skip + search.size, len(search.order.keys)
    for index, reply in replies:
        for at, (document_id, score, keys, version, seq_no, source) in enumerate(reply["hits"]):
            for position in absent[index]:
                keys.insert(position, None)
            hits.append(Hit(index, document_id, score, keys[:key_count], version, seq_no, source))
            if at % _HITS_AT_ONCE == _HITS_AT_ONCE - 1:
                await round_.pacer.pause()
        if len(hits) > max(end, _HITS_AT_ONCE):
            await search.order.sort(hits, round_.pacer)
            del hits[end:]
    if round_.shard_count == 1:
        return hits
    await search.order.sort(hits, round_.pacer)
    return hits[search.skip : end]


def _totals(search: Search, replies: Sequence[tuple[str, Json]]) -> Json:
    total, most = sum(reply["total"] for _, reply in replies), search.total_max
    shown: Json = {}
    if search.has_plain_total:
        shown["total"] = -1 if most is None else total
    elif most is not None:
        shown["total"] = {"value": min(total, most), "relation": "eq" if total <= most else "gte"}
    has_scores = search.size > 0 and (search.tracks_scores or not search.order.is_shown)
    scores = (reply["max_score"] for _, reply in replies if has_scores)
    return shown | {"max_score": max((it for it in scores if it is not None), default=None)}


async def _show(
    search: Search, hits: Sequence[Hit], indexes: Sequence[Index], round_: Round
) -> list[Json]:
    fields = {it.name: it.definition.fields for it in indexes}
    order, shown = search.order, []
    has_scores = search.tracks_scores or any(key.name == "_score" for key in order.keys)
    for at, hit in enumerate(hits):
        own: Json = {
            "_index": hit.index_name,
            "_id": hit.id,
            "_score": hit.score if has_scores else None,
        }
        if search.shows_version:
            own["_version"] = hit.version
        if search.shows_seq_no:
            own |= {"_seq_no": hit.seq_no, "_primary_term": 1}
        if hit.source is not None:
            own["_source"] = await search.source.apply(hit.source)
        if order.is_shown:
            own["sort"] = order.show(hit, fields[hit.index_name])
        shown.append(own)
        if at % _HITS_AT_ONCE == _HITS_AT_ONCE - 1 or not search.source.is_whole:
            await round_.pacer.pause()
    return shown
