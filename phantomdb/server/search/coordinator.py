"""Runs a search: compiles it for each mapping, asks the shards, and merges their replies.

Shards share no snapshot. Each answers from one state, which has every acknowledged write.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from typing import cast

import trio

from phantomdb.base.budget import OverBudget, Spending, charge, current, ungrouped_overruns
from phantomdb.core.pacing import Pacer
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import follow_ups, pruning
from phantomdb.server.search.aggregations.base import FollowUp, Round, reduce_all
from phantomdb.server.search.compilation import CompiledSearch, compile_search, compiled_for
from phantomdb.server.search.errors import MappingMismatch, SearchError
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.query.pages import HITS_AT_ONCE, WINDOW_MAX, check_window
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.retrieval import Retrieval
from phantomdb.server.search.shards.executor import OUTDATED, QueryExecutor, ShardCall
from phantomdb.server.search.shards.replies import ShardReply
from phantomdb.server.search.values import Json

#: How long the release of a pin may take. One that is missed expires by itself.
CLOSE_S = 2.0
#: About the memory of one shard's call and its task.
_CALL_BYTES = 4 << 10
#: The share of a search's time in which the shards may count the terms of `cross_fields`.
_COUNTING_SHARE = 0.5
#: A group and a table's OID. A pin whose indexes share no group has only the group.
type ShardId = tuple[int, ...]
#: Takes all fields. The constructor of a named tuple runs in Python, and is three times as slow.
_new_hit = cast("Callable[[tuple[object, ...]], Hit]", partial(tuple.__new__, Hit))


class OutdatedTable(Exception):
    """A shard has another version of its table. Refresh the catalog, and search again."""


@dataclass(frozen=True, slots=True)
class Pin:
    """The use of a point in time. `nodes` has the replica of each shard, once it is open."""

    id: str
    keep_ms: int
    nodes: Mapping[ShardId, int] | None = None

    def node_of(self, index: Index, group: int) -> int:
        """Return the node that keeps a shard's state, or 0."""
        nodes = self.nodes or {}
        # An id from release 0.3.0 may name a shard by its group alone.
        return nodes.get((group, index.oid)) or nodes.get((group,), 0)

    def for_core(self) -> Json:
        """Return the `pin` of a shard's request."""
        action = "open" if self.nodes is None else "use"
        return {"id": self.id, "action": action, "keep_ms": self.keep_ms}


@dataclass(slots=True)
class SearchResult:
    """The body of a reply, the hits of its page, and the node that answered for each shard."""

    body: Json
    hits: Sequence[Hit]
    nodes: dict[ShardId, int]
    follow_ups: Sequence[FollowUp] = ()
    #: Whether the mapping of an index, as this node has cached it, made its shards fail.
    has_misfits: bool = False

    @property
    def last(self) -> Hit | None:
        """Its last hit."""
        return self.hits[-1] if self.hits else None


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
    ) -> SearchResult:
        """Run a request that arrived at `began`. Raises `SearchError` or `OutdatedTable`."""
        instant_ms = search.now_ms

        def now_ms() -> int:
            nonlocal instant_ms
            instant_ms = instant_ms or self._now_ms()
            return instant_ms

        if not search.is_scroll:
            limits = (index.definition.settings.get("max_result_window") for index in indexes)
            check_window(
                search.skip + search.size, min(map(int, filter(None, limits)), default=WINDOW_MAX)
            )
        earlier: list[Json] = []
        if search.ranks_first:

            async def run(further: Search) -> Sequence[Hit]:
                found = await self._complete(further, indexes, began, pin, now_ms)
                earlier.append(found.body)
                return found.hits

            retrieval = Retrieval(search, run, sum(len(index.searched) for index in indexes))
            search = replace(search, query=await retrieval.query())
        result = await self._complete(search, indexes, began, pin, now_ms)
        for reply in earlier:
            follow_ups.note_failures(result.body, reply)
        took_s = trio.current_time() - began
        self._metrics.timings["query_seconds"].add(took_s)
        self._metrics.counts["partial_results"] += result.body["_shards"]["failed"] > 0
        result.body["took"] = int(1_000 * took_s)
        return result

    async def _complete(
        self,
        search: Search,
        indexes: Sequence[Index],
        began: float,
        pin: Pin | None,
        now_ms: Callable[[], int],
    ) -> SearchResult:
        """Run the first round of a search, and any further rounds that its result needs."""
        first = follow_ups.first_search(search)
        shard_count = sum(len(index.searched) for index in indexes)
        new_round = partial(Round, shard_count, search.has_typed_keys, search.has_plain_total)
        if not indexes:
            with suppress(MappingMismatch):
                compile_search(first, None, now_ms, new_round())
        result = await self._round(first, indexes, round_ := new_round(), began, pin, now_ms)
        opened = pin and replace(pin, nodes=result.nodes)

        async def run(further: Search) -> Json:
            return (await self._complete(further, indexes, began, opened, now_ms)).body

        try:
            if round_.is_inexact:
                again = new_round(wants_all_terms=True)
                exact = partial(self._round, first, indexes, again, began, opened, now_ms)
                result = await (exact() if round_.is_incomplete else _refined(result, exact))
            if result.follow_ups or search.collapse:
                with ungrouped_overruns():
                    await follow_ups.complete(search, result.body, result.follow_ups, run)
        except BaseException:
            if pin and pin.nodes is None:
                calls = [call for index in indexes for call in shard_calls(index, {}, pin=opened)]
                with trio.CancelScope(shield=True), Spending(None):
                    await self.close_pin(pin.id, calls)
            raise
        return result

    async def _round(
        self,
        search: Search,
        indexes: Sequence[Index],
        round_: Round,
        began: float,
        pin: Pin | None,
        now_ms: Callable[[], int],
    ) -> SearchResult:
        calls: list[ShardCall] = []
        misfits: list[ShardCall] = []
        compiled: dict[str, CompiledSearch] = {}
        by_shape: dict[bytes, CompiledSearch] = {}
        for index in indexes:
            try:
                shared = None if index.filters else by_shape.get(index.definition.shape)
                own = compiled[index.name] = shared or compiled_for(search, index, now_ms, round_)
            except MappingMismatch as error:
                if pin or not search.allows_partial:
                    raise
                misfits += [replace(call, error=error) for call in shard_calls(index, {})]
            else:
                if own.is_general:
                    by_shape[index.definition.shape] = own
                charge(len(index.searched) * (own.request_bytes + _CALL_BYTES))
                calls += shard_calls(index, own.request, search.staleness_ms, pin)
            await round_.pacer.pause()
        if not calls and misfits and misfits[0].error:
            raise misfits[0].error
        deadline = began + search.timeout_s
        try:
            if search.size or search.min_score is not None:
                await self._blend(search, calls, compiled, began, pin)
            if not pin and (depth := pruning.probe_depth(search, indexes)):
                page_of = partial(_first_hits, search, compiled, round_)
                calls = await pruning.run_pruned(
                    search, calls, self._executor, deadline, page_of, depth
                )
            else:
                await self._executor.run(calls, deadline)
            return await self._merge(search, indexes, calls + misfits, compiled, round_, pin=pin)
        except BaseException:
            if pin and pin.nodes is None:
                await self._close_unused_pin(pin.id, calls)
            raise

    async def _blend(
        self,
        search: Search,
        calls: Sequence[ShardCall],
        compiled: Mapping[str, CompiledSearch],
        began: float,
        pin: Pin | None,
    ) -> None:
        """Set the boosts of `cross_fields` in the calls' requests."""
        requests = {name: own.blends.request() for name, own in compiled.items() if own.blends}
        if not requests:
            return
        # All pages of a pin must get the same scores, so the count opens it and must be whole.
        pinned = {"pin": pin.for_core()} if pin else {}
        counts = {
            call: replace(
                call, request=requests[call.index] | pinned, history=call.history if pin else {}
            )
            for call in calls
            if call.index in requests
        }
        await self._executor.run([*counts.values()], began + _COUNTING_SHARE * search.timeout_s)
        if pin:
            self._check([*counts.values()], search, pin)
            for call, count in counts.items():
                call.node = count.node
                call.request = call.request | {"pin": replace(pin, nodes={}).for_core()}

        replies: dict[str, list[list[Json]]] = {}
        for count in counts.values():
            if count.reply and count.reply.aggs:
                replies.setdefault(count.index, []).append(count.reply.aggs)
        pacer = Pacer()
        for name, own in replies.items():
            compiled[name].blends.apply(own)
            await pacer.pause()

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
        compiled: Mapping[str, CompiledSearch],
        round_: Round,
        *,
        pin: Pin | None,
    ) -> SearchResult:
        shards = self._check(calls, search, pin)
        has_failures = shards["failed"] > 0
        round_.pacer = Pacer()
        replies = [(call.index, call.reply) for call in calls if call.reply is not None]
        self._metrics.counts["skipped_shards"] += sum(reply.skipped for _, reply in replies)
        hits = await _first_hits(search, compiled, round_, calls, search.skip + search.size)
        skip = 0 if round_.shard_count == 1 else search.skip  # A lone shard has skipped them.
        hits = await _unpacked(hits[skip:], compiled, round_.pacer)
        shown = await _show(search, hits, indexes, compiled, round_.pacer) if hits else []
        body = {
            "took": 0,
            "timed_out": has_failures and any(call.has_timed_out for call in calls),
            "_shards": shards,
            "hits": _totals(search, replies) | {"hits": shown},
        }
        if search.aggregations:
            merging = trio.current_time()
            parts = [(index, reply.aggs) for index, reply in replies if reply.aggs is not None]
            body["aggregations"] = await reduce_all(search.aggregations, parts, round_)
            self._metrics.timings["aggregation_merge_seconds"].add(trio.current_time() - merging)
        nodes: dict[ShardId, int] = {
            (call.group, call.table): call.node for call in calls if call.reply is not None
        }
        has_misfits = has_failures and any(
            isinstance(call.error, MappingMismatch) for call in calls
        )
        return SearchResult(body, hits, nodes, round_.follow_ups, has_misfits)

    async def close_pin(self, name: str, opened: Sequence[ShardCall]) -> int:
        """Release a pin at the calls' nodes, as far as they answer. Returns how many did."""
        request = {"pin": {"id": name, "action": "close"}}
        calls = [replace(call, request=request, reply=None, history={}) for call in opened]
        await self._executor.run(calls, trio.current_time() + CLOSE_S)
        return sum(call.reply is not None for call in calls)

    def _check(self, calls: Sequence[ShardCall], search: Search, pin: Pin | None) -> Json:
        """Return `_shards`, or raise if the failures allow no answer."""
        failed = [(call, call.error) for call in calls if call.error is not None]
        total, good = len(calls), len(calls) - len(failed)
        shards: Json = {"total": total, "successful": good, "skipped": 0, "failed": len(failed)}
        if not failed:
            return shards
        for call, error in failed:
            if call.sqlstate == OUTDATED:
                raise OutdatedTable
            if error.is_callers_fault and not isinstance(error, MappingMismatch):
                raise error
            if pin and pin.nodes and error.kind == "node_disconnected_exception":
                raise context_missing(error.reason)
        failures = [self._executor.failure(call) for call, _ in failed]
        # A page without one of its shards would leave a gap.
        if (
            search.allows_partial
            and not pin
            and (good or any(call.has_timed_out for call in calls))
        ):
            return shards | {"failures": failures}
        missing = ", ".join(f"[{call.index}][{call.shard}]" for call, _ in failed)
        reason = (
            f"Search rejected due to missing shards [{missing}]" if good else "all shards failed"
        )
        statuses = {error.status for _, error in failed}
        status = statuses.pop() if len(statuses) == 1 else HTTPStatus.SERVICE_UNAVAILABLE
        kind = "search_phase_execution_exception"
        raise SearchError(status, kind, reason, phase="query", grouped=True, failed_shards=failures)


async def _refined(
    first: SearchResult, exact: Callable[[], Awaitable[SearchResult]]
) -> SearchResult:
    """Return the exact result. If it is too large or too late, the first states its error bound."""
    budget = current()
    part = budget and budget.part()
    try:
        with Spending(part):
            result = await exact()
    except SearchError, OverBudget:
        if part:
            part.release(part.charged_bytes)
        return first
    return result if len(result.nodes) >= len(first.nodes) else first


def shard_calls(
    index: Index, request: Json, staleness_ms: int = 0, pin: Pin | None = None
) -> list[ShardCall]:
    """Return one call for each of an index's shards to search."""
    request = request | {"pin": pin.for_core()} if pin else request
    calls = []
    for at in index.searched:
        group = index.groups[at]
        node = pin.node_of(index, group) if pin else 0
        calls.append(
            ShardCall(index.name, at, group, index.oid, index.version, request, staleness_ms, node)
        )
    return calls


async def _first_hits(
    search: Search,
    compiled: Mapping[str, CompiledSearch],
    round_: Round,
    calls: Sequence[ShardCall],
    count: int,
) -> list[Hit]:
    """Return the first hits of all replies, in order."""
    hits: list[Hit] = []
    key_count = len(search.order.keys)
    for call in calls if search.size else ():
        absent = compiled[call.index].absent if call.reply else {}
        given = call.reply.hits if call.reply else []
        sent = key_count - len(absent)
        for start in range(0, len(given), HITS_AT_ONCE):
            some = given[start : start + HITS_AT_ONCE]
            own = [
                _new_hit((call.index, key, score, keys[:sent], version, seq_no, text, inner, None))
                for key, score, keys, version, seq_no, text, inner in some
            ]
            for position, value in absent.items():
                for hit in own:
                    hit.keys.insert(position, value)
            hits += own
            if len(own) == HITS_AT_ONCE:
                await round_.pacer.pause()
        if len(hits) > max(count, HITS_AT_ONCE):
            await search.order.sort(hits, round_.pacer)
            del hits[count:]
    if len(calls) > 1 and hits:
        await search.order.sort(hits, round_.pacer)
    return hits[:count]


async def _unpacked(
    hits: list[Hit], compiled: Mapping[str, CompiledSearch], pacer: Pacer
) -> list[Hit]:
    """Take the routing out of the hits' documents."""
    for at, hit in enumerate(hits if any(own.has_routing for own in compiled.values()) else ()):
        if hit.source is not None and compiled[hit.index_name].has_routing:
            source, own = routing.unpack(hit.source)
            hits[at] = hit._replace(source=source, routing=own)
            await pacer.pause()
    return hits


async def _show(
    search: Search,
    hits: Sequence[Hit],
    indexes: Sequence[Index],
    compiled: Mapping[str, CompiledSearch],
    pacer: Pacer,
) -> list[Json]:
    shown = await search.show(hits, {index.name: index.definition for index in indexes}, pacer)
    if not any(own.details for own in compiled.values()):
        return shown
    for hit, members in zip(hits, shown, strict=True):
        if details := compiled[hit.index_name].details:
            members.update(await details.of(hit, pacer, has_plain_total=search.has_plain_total))
    return shown


def _totals(search: Search, replies: Sequence[tuple[str, ShardReply]]) -> Json:
    total = 0
    best = None
    for _, reply in replies:
        total += reply.total
        if reply.max_score is not None and (best is None or reply.max_score > best):
            best = reply.max_score

    most = search.total_max
    shown: Json = {}
    if search.has_plain_total:
        shown["total"] = -1 if most is None else total
    elif most is not None:
        shown["total"] = {"value": min(total, most), "relation": "eq" if total <= most else "gte"}
    has_scores = search.size > 0 and (search.tracks_scores or not search.order.is_shown)
    shown["max_score"] = best if has_scores else None
    return shown
