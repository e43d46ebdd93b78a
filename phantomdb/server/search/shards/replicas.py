"""Serves this node's replicas to coordinators. Every node does, even without a search listener.

Without a serving process this runs in the control plane, so a shard's reply is passed on undecoded.
Only a serving process takes requests for several shards, whose replies it merges.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict

import trio

from phantomdb.base.budget import Budget, OverBudget, Spending, charge, ungrouped_overruns
from phantomdb.base.errors import PhantomError
from phantomdb.core import Node
from phantomdb.core.search import search_indexes, search_shard
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.shards.merging import merge_replies
from phantomdb.server.search.shards.peers import Peers
from phantomdb.server.search.values import Json

#: The memory of a parsed reply, for each byte of its JSON.
_PARSED_FACTOR = 4
_MERGE_S = 3.0


class Replicas:
    """The handlers of the topics `search`, `search_all` and `status`."""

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
            peers.handlers["search_all"] = self._search_all

    async def _search_all(self, call: Json) -> tuple[list[int], Json | None]:
        """Return the groups that have answered, and their merged reply.

        The coordinator asks again for each of the others, and so gets its error.
        """
        replies: dict[int, Json] = {}

        async def search(group: int) -> None:
            with suppress(PhantomError):
                text = await self._search(call | {"group": group})
                charge(_PARSED_FACTOR * len(text))
                replies[group] = values.loads(text)

        budget = Budget(trio.current_time, call["request"]["timeout_ms"] / 1_000 + _MERGE_S)
        with suppress(OverBudget), ungrouped_overruns(), Spending(budget):
            async with trio.open_nursery() as nursery:
                for group in call["groups"]:
                    nursery.start_soon(search, group)
            if replies:
                return list(replies), await merge_replies(call["request"], list(replies.values()))
        return [], None

    async def _search(self, call: Json) -> bytes:
        request = call["request"]
        if call["staleness_ms"]:
            request = request | {"stale": self._lag_ms() <= call["staleness_ms"]}
        reply = await search_shard(
            self._node, call["group"], call["table"], call["version"], values.dumps(request)
        )
        self._metrics.counts["shards_served"] += 1
        return reply

    async def _status(self, _call: Json) -> Json:
        indexes = [asdict(it) for it in await search_indexes(self._node)]
        return {"address": self._address, "indexes": indexes}
