"""Serves this node's replicas to coordinators. Every node does, even without a search listener.

Without a serving process this runs in the control plane, so a shard's reply is passed on undecoded.
Only a serving process takes requests for several shards, whose replies it merges.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import asdict
from functools import partial

import trio

from phantomdb.base.budget import Budget, OverBudget, Spending, charge, ungrouped_overruns
from phantomdb.base.errors import PhantomError
from phantomdb.core import Node
from phantomdb.core.pacing import Pacer
from phantomdb.core.search import search_indexes, start_search
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.shards.merging import merge_replies
from phantomdb.server.search.shards.peers import Peers
from phantomdb.server.search.shards.replies import ShardReply
from phantomdb.server.search.values import Json

#: The memory of a parsed reply, for each byte of its JSON.
_PARSED_FACTOR = 4
_MERGE_S = 3.0
#: The replies of so many shards are awaited in turn. Early ones are not charged until then.
_IN_TURN_MAX = 4
type _Wait = Callable[[], Awaitable[bytes]]
#: The groups of one index that have answered, and their merged reply.
type _Merged = tuple[list[int], ShardReply | None]


class Replicas:
    """The handlers of the topics `search`, `search_all`, `search_many` and `status`."""

    def __init__(
        self, node: Node, lag_ms: Callable[[], float], metrics: SearchMetrics, address: str
    ) -> None:
        """`address` is the advertised address of the search listener; empty if there is none."""
        self._node = node
        self._lag_ms = lag_ms
        self._metrics = metrics
        self._address = address

    def serve(self, peers: Peers, *, merges: bool = False) -> None:
        """Handle the calls that arrive at `peers` from now on."""
        peers.handlers |= {"search": self._search, "status": self._status}
        if merges:
            peers.handlers |= {"search_all": self._search_all, "search_many": self._search_many}

    async def _search_all(self, call: Json) -> _Merged:
        return (await self._search_many({"indexes": [call]}))[0]

    async def _search_many(self, call: Json) -> list[_Merged]:
        """Search some groups of each index, under one budget.

        The coordinator asks again for each group that is left out, and so gets its error.
        """
        indexes: list[tuple[Json, dict[int, ShardReply]]] = [
            (index, {}) for index in call["indexes"]
        ]

        async def collect(wait: _Wait, group: int, replies: dict[int, ShardReply]) -> None:
            with suppress(PhantomError):
                text = await wait()
                charge(_PARSED_FACTOR * len(text))
                replies[group] = ShardReply.of(text)

        timeout_s = call["indexes"][0]["request"]["timeout_ms"] / 1_000
        budget = Budget(trio.current_time, timeout_s + _MERGE_S)
        merged: list[_Merged] = [([], None)] * len(indexes)
        with suppress(OverBudget), ungrouped_overruns(), Spending(budget):
            shards = [
                (request | {"group": n}, n, own)
                for request, own in indexes
                for n in request["groups"]
            ]
            if len(shards) <= _IN_TURN_MAX:
                for started in [
                    (self.start(request), group, own) for request, group, own in shards
                ]:
                    await collect(*started)
            else:
                async with trio.open_nursery() as nursery:
                    for request, group, own in shards:
                        nursery.start_soon(collect, partial(self._search, request), group, own)
            pacer = Pacer()
            for at, (index, replies) in enumerate(indexes):
                if replies:
                    reply = await merge_replies(index["request"], list(replies.values()))
                    merged[at] = list(replies), reply
                await pacer.pause()
        return merged

    async def _search(self, call: Json) -> bytes:
        return await self.start(call)()

    def start(self, call: Json) -> _Wait:
        """Begin a call of the topic `search`. The wait for its reply can be begun again."""
        request = call["request"]
        if call["staleness_ms"]:
            request = request | {"stale": self._lag_ms() <= call["staleness_ms"]}
        wait = start_search(
            self._node, call["group"], call["table"], call["version"], values.dumps(request)
        )

        async def counted() -> bytes:
            reply = await wait()
            self._metrics.counts["shards_served"] += 1
            return reply

        return counted

    async def _status(self, _call: Json) -> Json:
        indexes = [asdict(status) for status in await search_indexes(self._node)]
        return {"address": self._address, "indexes": indexes}
