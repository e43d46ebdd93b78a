"""Serves this node's replicas to coordinators. Every node does, even without a search listener.

Without a serving process this runs in the control plane, so a shard's reply is passed on undecoded.
"""

from collections.abc import Callable
from dataclasses import asdict

from phantomdb.core import Node
from phantomdb.core.search import search_indexes, search_shard
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.shards.peers import Peers
from phantomdb.server.search.values import Json


class Replicas:
    """The handlers of the topics `search` and `status`."""

    def __init__(
        self, node: Node, lag_ms: Callable[[], float], metrics: SearchMetrics, address: str
    ) -> None:
        """`address` is the advertised address of the search listener; empty if there is none."""
        self._node = node
        self._lag_ms = lag_ms
        self._metrics = metrics
        self._address = address

    def serve(self, peers: Peers) -> None:
        """Handle the calls that arrive at `peers` from now on."""
        peers.handlers |= {"search": self._search, "status": self._status}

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
