"""Serves this node's replicas to coordinators. Every node does, even without a search listener."""

from dataclasses import asdict

from phantomdb.cluster.availability.roster import Roster
from phantomdb.cluster.reports import REPORT_S
from phantomdb.core import Node
from phantomdb.core.search import search_indexes, search_shard
from phantomdb.search.shards.peers import Peers
from phantomdb.search.values import Json
from phantomdb.serve.search_metrics import SearchMetrics


class Replicas:
    """The handlers of the topics `search` and `status`."""

    def __init__(self, node: Node, roster: Roster, peers: Peers, metrics: SearchMetrics) -> None:
        self._node = node
        self._roster = roster
        self._metrics = metrics
        #: The advertised address of the search listener; empty if there is none.
        self.address = ""
        peers.handlers |= {"search": self._search, "status": self._status}

    async def _search(self, call: Json) -> Json:
        request = call["request"]
        if call["staleness_ms"]:
            lag = self._roster.own.lag
            # The lag is measured once for each report.
            is_fresh = lag is not None and lag.ms + 1_000 * REPORT_S <= call["staleness_ms"]
            request = request | {"stale": is_fresh}
        reply = await search_shard(
            self._node, call["group"], call["table"], call["version"], request
        )
        self._metrics.counts["shards_served"] += 1
        return reply

    async def _status(self, _call: Json) -> Json:
        indexes = [asdict(it) for it in await search_indexes(self._node)]
        return {"address": self.address, "indexes": indexes}
