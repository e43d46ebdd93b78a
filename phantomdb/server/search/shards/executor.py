"""Scatters requests to shards under one deadline, and gathers one outcome for each.

- After a failure, the next replica is asked at once.
- A replica that takes twice the usual 95th percentile is hedged: the next one is asked too, and the
  first answer wins. Early hedges have a budget, so that they cannot multiply an overload.
- A node that loses to a hedge is asked last for a while.
- Shards whose first choice is the same other node go there in one request, and that node merges
  the replies of each index. If it fails or is slow, each shard is asked for by itself.
  This node takes many indexes that way too, which saves a hedge's tasks and timer for each.

This module knows nothing of queries, and of replies only their size.
"""

import math
from collections import defaultdict, deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple, Protocol

import trio

from phantomdb.base.budget import charge, ungrouped_overruns
from phantomdb.base.errors import PhantomError
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, translated
from phantomdb.server.search.shards.peers import Disconnected
from phantomdb.server.search.shards.replies import ShardReply
from phantomdb.server.search.values import Json

#: The least wait before a hedge, and the wait once the budget is spent.
HEDGE_MIN_S = 0.02
HEDGE_LATE_S = 1.0
#: The budget grows by this share of a hedge with each answer, up to a limit.
_HEDGE_SHARE = 0.05
_HEDGES_MAX = 32.0
_SAMPLES = 128
#: For how long a slow node is asked last.
SHUNNED_S = 5.0
#: For how long replicas that are not readable are asked again, as during a move or an election.
RETRY_S = 2.0
_RETRY_PAUSE_S = 0.05
#: The memory of a hit without its source, and of parsed states for each byte of their JSON.
_HIT_BYTES = 400
_PARSED_FACTOR = 4
_UNREADABLE, OUTDATED, _TIMED_OUT = "57P03", "42P01", "57014"
#: The answer of a node that cannot merge shards, and for how long it is then not asked to.
_UNSERVED = "0A000"
_UNSERVED_S = 60.0
#: The share of the time that the shards of a batch get. The rest is for merging those that answer.
_BATCH_SHARE = 0.9
#: The fewest indexes of a search whose shards on this node form a batch.
_OWN_BATCH_MIN = 4
#: The reply of a shard whose documents are counted in another shard's reply.
_MERGED = ShardReply(total=0, max_score=None, hits=[], aggs=None)
HITS_TOO_LARGE = "hits_too_large_exception"


class Shards(Protocol):
    """The nodes, and the way to them."""

    #: This node.
    own: int

    def holders(self, group: int) -> list[int]:
        """Return the nodes with a copy of a group, best first."""

    def is_reachable(self, node: int) -> bool:
        """Whether a call could reach a node."""

    def has_quorum(self, group: int) -> bool:
        """Whether a group may be able to confirm a read."""

    def name_of(self, node: int) -> str:
        """Return a node's name."""

    async def call(self, node: int, topic: str, body: Json) -> Any:
        """Return a node's result, or raise its `PhantomError`."""

    def start_here(self, call: Json, /) -> Callable[[], Awaitable[object]]:
        """Begin a search on this node. The wait for its result can be cancelled and begun again."""


class _Attempt(NamedTuple):
    """The request of one call to one node."""

    node: int
    began: float
    wait: Callable[[], Awaitable[object]]


@dataclass(slots=True, eq=False)
class ShardCall:
    """A request for one shard, and then its outcome: a `reply`, or an `error`."""

    index: str
    shard: int
    group: int
    table: int
    version: int
    request: Json
    staleness_ms: int = 0
    #: The only node to ask, if any. Afterwards, the node that answered or failed last.
    node: int = 0
    reply: ShardReply | None = None
    error: SearchError | None = None
    sqlstate: str = ""
    #: The outcome at each node that was asked.
    history: dict[int, str] = field(default_factory=dict)

    @property
    def has_timed_out(self) -> bool:
        """Whether the deadline ended it."""
        return self.reply is None and self.sqlstate == _TIMED_OUT

    @property
    def is_settled(self) -> bool:
        """Whether asking another replica is pointless."""
        return self.reply is not None or (self.error is not None and self.error.is_callers_fault)


class QueryExecutor:
    """Runs the shard calls of one node's searches."""

    def __init__(self, shards: Shards, metrics: SearchMetrics) -> None:
        self._shards = shards
        self._metrics = metrics
        self._samples: deque[float] = deque(maxlen=_SAMPLES)
        self._answers = 0
        self._hedge_s = 5 * HEDGE_MIN_S
        self._hedges = _HEDGES_MAX
        self._shunned_until: dict[int, float] = {}
        self._unbatched_until: dict[int, float] = {}

    async def run(self, calls: Sequence[ShardCall], deadline: float) -> None:
        """Give each call its outcome by the deadline, on trio's clock. Raises `OverBudget`."""
        with ungrouped_overruns(), trio.move_on_at(deadline):
            if len(calls) == 1:
                await self._run_one(calls[0], deadline)
            elif calls:
                *others, last = self._parts(calls)
                async with trio.open_nursery() as nursery:
                    for part in others:
                        nursery.start_soon(part, deadline)
                    await last(deadline)
        for call in calls:
            if call.reply is None:
                self._explain(call)

    def failure(self, call: ShardCall) -> Json:
        """Return a failed call as an element of `_shards.failures`."""
        assert call.error is not None, "the call has failed"
        node = self._shards.name_of(call.node) if call.node else None
        return {
            "shard": call.shard,
            "index": call.index,
            "node": node,
            "reason": call.error.cause(),
        }

    def _explain(self, call: ShardCall) -> None:
        """Name the index, the shard and the nodes in the error of a call without a reply."""
        waiting = [node for node, outcome in call.history.items() if not outcome]
        if call.is_settled:
            return
        if waiting or call.error is None:
            self._metrics.counts["node_failures"] += len(waiting)
            call.node, call.sqlstate = (waiting or [call.node])[0], _TIMED_OUT
            call.error = SearchError(503, "timeout_exception", "the request has timed out")
        failures = (
            f"[{self._shards.name_of(n)}] {error or 'no answer in time'}"
            for n, error in call.history.items()
        )
        reason = f"[{call.index}][{call.shard}]: {'; '.join(failures) or call.error.reason}"
        call.error = SearchError(call.error.status, call.error.kind, reason)

    def _parts(self, calls: Sequence[ShardCall]) -> list[Callable[[float], Awaitable[None]]]:
        """Return the work that runs concurrently. Each part takes the deadline."""
        parts: list[Callable[[float], Awaitable[None]]] = []
        for (node, can_hedge), batch in self._batches(calls).items():
            if node and len(batch) > 1:
                parts.append(
                    partial(self._race_batch if can_hedge else self._run_batch, node, batch)
                )
            else:
                parts += [partial(self._run_one, call) for call in batch]
        return parts

    def _batches(self, calls: Sequence[ShardCall]) -> dict[tuple[int, bool], list[ShardCall]]:
        """Group calls by the node to ask first, and by whether another node has their shard.

        Node 0 has those that go alone.
        """
        shards, now = self._shards, trio.current_time()
        batches: defaultdict[tuple[int, bool], list[ShardCall]] = defaultdict(list)
        has_many_indexes = len({call.table for call in calls}) >= _OWN_BATCH_MIN
        for call in calls:
            holders = () if call.node or "pin" in call.request else shards.holders(call.group)
            usable = (
                holder for holder in holders if self._shunned_until.get(holder, -math.inf) <= now
            )
            node = next(usable, 0)
            is_batched = (
                node
                and (node != shards.own or (has_many_indexes and len(holders) > 1))
                and self._unbatched_until.get(node, -math.inf) <= now
                and shards.is_reachable(node)
                and (call.staleness_ms or shards.has_quorum(call.group))
            )
            batches[node if is_batched else 0, len(holders) > 1].append(call)
        return batches

    async def _run_batch(self, node: int, calls: list[ShardCall], deadline: float) -> None:
        await self._ask_batch(node, calls, deadline)
        await self._run_unanswered(calls, deadline)

    async def _run_unanswered(self, calls: list[ShardCall], deadline: float) -> None:
        if unanswered := [call for call in calls if call.reply is None]:
            async with trio.open_nursery() as nursery:
                for call in unanswered:
                    nursery.start_soon(self._run_one, call, deadline)

    async def _race_batch(self, node: int, calls: list[ShardCall], deadline: float) -> None:
        ended = trio.Event()

        async def ask() -> None:
            await self._ask_batch(node, calls, deadline)
            if all(call.reply is not None for call in calls):
                if all(call.node == node for call in calls):
                    self._shunned_until.pop(node, None)
                nursery.cancel_scope.cancel()
            ended.set()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(ask)
            await self._wait_for_turn(
                ended, trio.current_time(), hedges=len({call.table for call in calls})
            )
            if not ended.is_set():
                self._shunned_until[node] = trio.current_time() + SHUNNED_S
            await self._run_unanswered(calls, deadline)
            nursery.cancel_scope.cancel()

    async def _ask_batch(self, node: int, calls: list[ShardCall], deadline: float) -> None:
        """Give a reply to the calls whose shards have answered. The others stay as they are."""
        began = trio.current_time()
        tables: defaultdict[int, list[ShardCall]] = defaultdict(list)
        for call in calls:
            call.history[node] = ""
            tables[call.table].append(call)
        timeout_s = _BATCH_SHARE * (deadline - began)
        bodies = [
            _body_of(own[0], timeout_s) | {"groups": [call.group for call in own]}
            for own in tables.values()
        ]
        try:
            if len(bodies) == 1:
                merged = [await self._shards.call(node, "search_all", bodies[0])]
            else:
                merged = await self._shards.call(node, "search_many", {"indexes": bodies})
        except (PhantomError, SearchError) as failure:
            if isinstance(failure, PhantomError) and failure.sqlstate == _UNSERVED:
                self._unbatched_until[node] = trio.current_time() + _UNSERVED_S
            return
        is_used = False
        for own, (groups, given) in zip(tables.values(), merged, strict=True):
            answered = [call for call in own if call.group in groups]
            # If a hedge has answered for one of them, the reply would count that shard twice.
            if answered and all(call.reply is None for call in answered):
                reply = ShardReply.of(given)
                charge(_size_bytes(reply))
                is_used = True
                for call in answered:
                    call.node, call.error = node, None
                    call.reply = reply if call is answered[0] else _MERGED
        if is_used:
            self._learn(trio.current_time() - began)

    async def _run_one(self, call: ShardCall, deadline: float) -> None:
        only, give_up_at = call.node, trio.current_time() + RETRY_S
        while True:
            nodes = [only] if only else self._candidates(call)
            # A hedge would leave a point in time open on the replica that loses.
            if len(nodes) > 1 and "pin" not in call.request:
                await self._race(call, nodes, deadline)
            else:
                for node in nodes:
                    if not call.is_settled:
                        await self._finish(call, self._start(call, node, deadline))
            is_transient = nodes and not only and call.sqlstate == _UNREADABLE
            if call.is_settled or not is_transient or trio.current_time() > give_up_at:
                return
            await trio.sleep(_RETRY_PAUSE_S)

    def _candidates(self, call: ShardCall) -> list[int]:
        """Return the nodes to ask, in order. If there are none, record why."""
        shards = self._shards
        holders = shards.holders(call.group)
        if holders == [shards.own]:
            return holders
        now = trio.current_time()
        nodes = [node for node in holders if shards.is_reachable(node)]
        if len(nodes) < len(holders):
            lost = [node for node in holders if node not in nodes]
            call.history |= dict.fromkeys(lost, "the node is not connected")
            if nodes and not call.staleness_ms and not shards.has_quorum(call.group):
                call.history |= dict.fromkeys(nodes, "the replica has no majority")
                nodes = []
            call.node = lost[0]
        if not nodes:
            self._metrics.counts["node_failures"] += 1
            call.error = SearchError(
                503, "no_shard_available_action_exception", "it has no replica"
            )
        return sorted(nodes, key=lambda node: self._shunned_until.get(node, -math.inf) > now)

    async def _race(self, call: ShardCall, nodes: list[int], deadline: float) -> None:
        attempt = self._start(call, nodes[0], deadline)
        # This node nearly always answers in time, so its search needs no task until it is slow.
        if nodes[0] == self._shards.own:
            with trio.move_on_after(self._hedge_s) as waiting:
                await self._finish(call, attempt)
            if call.is_settled:
                return
            if not waiting.cancelled_caught:
                nodes = nodes[1:]
                attempt = self._start(call, nodes[0], deadline)

        async def finish(attempt: _Attempt, failed: trio.Event) -> None:
            await self._finish(call, attempt)
            if call.is_settled:
                nursery.cancel_scope.cancel()
            failed.set()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(finish, attempt, failed := trio.Event())
            for node in nodes[1:]:
                await self._wait_for_turn(failed, attempt.began)
                attempt = self._start(call, node, deadline)
                nursery.start_soon(finish, attempt, failed := trio.Event())
        if call.reply is not None and call.node in nodes:
            slow = [node for node in nodes[: nodes.index(call.node)] if not call.history.get(node)]
            self._shunned_until |= dict.fromkeys(slow, trio.current_time() + SHUNNED_S)

    async def _wait_for_turn(self, failed: trio.Event, began: float, hedges: int = 1) -> None:
        """Wait until the next replica is due: the last one has failed, or is slow."""
        with trio.move_on_at(began + self._hedge_s):
            return await failed.wait()
        if self._hedges >= hedges:
            self._hedges -= hedges
        else:
            with trio.move_on_after(HEDGE_LATE_S):
                return await failed.wait()
        await trio.lowlevel.checkpoint_if_cancelled()
        self._metrics.counts["hedges"] += 1
        return None

    def _start(self, call: ShardCall, node: int, deadline: float) -> _Attempt:
        shards, began = self._shards, trio.current_time()
        call.history[node] = ""
        body = _body_of(call, deadline - began)
        if node == shards.own:
            return _Attempt(node, began, shards.start_here(body))
        return _Attempt(node, began, partial(shards.call, node, "search", body))

    async def _finish(self, call: ShardCall, attempt: _Attempt) -> None:
        node, began, wait = attempt
        try:
            reply = ShardReply.of(await wait())
        except (PhantomError, SearchError) as failure:
            if not call.is_settled:
                call.node, call.error = node, _shard_error(failure)
                call.sqlstate = failure.sqlstate if isinstance(failure, PhantomError) else ""
                call.history[node] = call.error.reason
                self._metrics.counts["node_failures"] += not call.error.is_callers_fault
        else:
            if call.reply is None:
                charge(_size_bytes(reply))
                call.node, call.reply, call.error = node, reply, None
            self._learn(trio.current_time() - began)

    def _learn(self, took_s: float) -> None:
        self._metrics.timings["shard_query_seconds"].add(took_s)
        self._samples.append(took_s)
        self._answers += 1
        self._hedges = min(self._hedges + _HEDGE_SHARE, _HEDGES_MAX)
        if self._answers % (_SAMPLES // 4) == 0:
            usual_s = sorted(self._samples)[len(self._samples) * 95 // 100]
            self._hedge_s = max(2 * usual_s, HEDGE_MIN_S)


def _body_of(call: ShardCall, timeout_s: float) -> Json:
    return {
        "group": call.group,
        "table": call.table,
        "version": call.version,
        "staleness_ms": call.staleness_ms,
        "request": call.request | {"timeout_ms": max(1, math.ceil(1_000 * timeout_s))},
    }


def _size_bytes(reply: ShardReply) -> int:
    """Estimate the memory of a parsed reply."""
    hits_bytes = _HIT_BYTES * len(reply.hits) + sum([len(hit.source or "") for hit in reply.hits])
    return hits_bytes + (_PARSED_FACTOR * len(values.dumps(reply.aggs)) if reply.aggs else 0)


def _shard_error(failure: PhantomError | SearchError) -> SearchError:
    error = translated(failure)
    if isinstance(failure, Disconnected):
        return SearchError(503, "node_disconnected_exception", error.reason)
    if error.kind == "unavailable_shards_exception":
        return SearchError(503, "no_shard_available_action_exception", error.reason)
    if error.reason.startswith(("the hits of one shard", "a reply has at most")):
        return SearchError(400, HITS_TOO_LARGE, error.reason)
    if "buckets" in error.reason and error.kind == "illegal_argument_exception":
        return SearchError(400, "too_many_buckets_exception", error.reason)
    return error
