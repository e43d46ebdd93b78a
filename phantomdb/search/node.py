"""A node's part in search: its replicas serve every coordinator, and its listener is optional."""

from collections.abc import Callable
from typing import TYPE_CHECKING

import trio

from phantomdb.base.world import Random
from phantomdb.cluster.availability.roster import Roster
from phantomdb.cluster.rebalancing.survey import Survey
from phantomdb.core import Reactor
from phantomdb.core.events import LinkDown, LinkUp, SearchRequest
from phantomdb.search.shards.peers import Peers
from phantomdb.search.shards.replicas import Replicas
from phantomdb.serve.search_metrics import SearchMetrics
from phantomdb.wire.search import SearchPart

if TYPE_CHECKING:
    from phantomdb.search.rest.service import SearchService


class NodeSearch:
    """Takes the events and messages of search."""

    def __init__(
        self,
        survey: Survey,
        roster: Roster,
        connected: Callable[[], frozenset[int]],
        metrics: SearchMetrics,
    ) -> None:
        """`connected` returns the linked nodes whose releases have search."""
        self._survey = survey
        self._metrics = metrics
        self._peers = Peers(survey.node, connected)
        self._replicas = Replicas(survey.node, roster, self._peers, metrics)
        self._service: SearchService | None = None
        self._nursery: trio.Nursery

    @property
    def peers(self) -> Peers:
        """The calls to the replicas on all nodes."""
        return self._peers

    def start(self, nursery: trio.Nursery) -> None:
        """Run requests in `nursery` from now on. Call it before any event is passed."""
        self._nursery = nursery

    def listen(self, reactor: Reactor, random: Random, address: str) -> None:
        """Serve the search listener, which clients reach at `address`."""
        # A node without a listener does not pay for loading the API.
        from phantomdb.search.rest.service import SearchService  # noqa: PLC0415

        self._replicas.address = address
        self._service = SearchService(reactor, self._survey, self._peers, self._metrics, random)
        self._nursery.start_soon(self._service.run)

    def take(self, event: SearchRequest | LinkUp | LinkDown) -> None:
        """Take an event; nothing here waits."""
        if isinstance(event, SearchRequest):
            assert self._service is not None, "requests come only from a listener"
            self._nursery.start_soon(self._service.serve, event.http)
        elif isinstance(event, LinkUp) or not self._peers.is_reachable(event.peer):
            self._peers.on_link_changed(event.peer)

    def on_message(self, peer: int, part: SearchPart) -> None:
        """Take a peer's message."""
        self._peers.on_message(self._nursery, peer, part)
