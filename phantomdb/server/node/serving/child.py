"""The serving process: builds the services that its node has, and dispatches their events."""

import gc
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

import cbor2
import trio

from phantomdb.base.errors import NotSupported
from phantomdb.base.periodic import every, success_ages_s
from phantomdb.core import messages, pacing
from phantomdb.core.events import ControlReceived, SearchRequest
from phantomdb.core.messages.cache import CacheAnswer, CacheRequest
from phantomdb.core.messages.search import SearchPart
from phantomdb.core.remote import (
    VERSION,
    CoreConnection,
    FromNode,
    RemoteEvent,
    RemoteNode,
    RemoteReactor,
    SearchLeft,
    SharedCommands,
)
from phantomdb.core.resp import RespEvent
from phantomdb.server.admin.login import Guesses, SharedGuesses
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.children import confinement
from phantomdb.server.children.frames import Frames
from phantomdb.server.node.serving.calls import REPORT_S, Calls, Setup, encode_note
from phantomdb.server.node.serving.counts import Report
from phantomdb.server.node.serving.timer import TICK_S, StretchTimer
from phantomdb.server.node.world import RealWorld
from phantomdb.server.search.shards.layout import ClusterLayout, LayoutCopy
from phantomdb.server.search.shards.peers import Peers, least_token
from phantomdb.server.search.shards.replicas import Replicas
from phantomdb.server.search.shards.topology import Topology
lazy from phantomdb.server.console import pages, sources
lazy from phantomdb.server.redis.service import CacheService
lazy from phantomdb.server.search.node import NodeSearch
lazy from phantomdb.server.search.rest.service import SearchService

logger = logging.getLogger("phantomdb.node.serving.child")

#: The routes of searches and documents, which need no state of the main process.
_SHARED_SEGMENTS = ("_search", "_msearch", "_count", "_mget", "_bulk", "_doc", "_create", "_update")
#: The main process has the positions of scrolls. A URL may escape the letters of that word.
_RESERVED_TEXTS = ("scroll", "%6", "%7")
#: A batch's objects should die before the collector visits them. Full collections stay as frequent.
_GC_THRESHOLDS = (7_000, 1, 5)


class _Flusher(trio.abc.Instrument):
    """Sends the commands of each turn of the event loop as one frame."""

    def __init__(self, connection: CoreConnection) -> None:
        self._connection = connection

    def before_io_wait(self, timeout: float) -> None:
        del timeout
        try:  # noqa: SIM105 - `suppress` would cost more than the rest
            self._connection.flush()
        except EOFError:
            pass  # The reader sees that too, and ends the process.


def serve(events: Frames, queries: Frames, control: Frames) -> None:
    """Run until the node closes the sockets, which raises `EOFError`."""
    connection = CoreConnection(events, queries)

    def report_progress() -> None:
        with suppress(EOFError):
            control.send(encode_note("alive", confinement.cpu_s()))

    def ask_node(topic: str, *arguments: object) -> Any:
        return cbor2.loads(control.call(encode_note(topic, *arguments)))

    async def run() -> None:
        setup = Setup(*ask_node("setup"))
        if setup.version != VERSION:
            message = f"release {VERSION} is installed, but the node still runs {setup.version}"
            raise NotSupported(f"{message}; restart the node")
        async with trio.open_nursery() as nursery:
            calls = Calls(control.send, nursery)
            await Child(setup, connection, calls, ask_node, timer, nursery).run()

    timer = StretchTimer(report_progress)
    # Collections then skip the modules' objects.
    gc.freeze()
    gc.set_threshold(*_GC_THRESHOLDS)
    pacing.use_clock(confinement.monotonic_s)
    confinement.start_timer(TICK_S, timer.tick)
    try:
        trio.run(run, instruments=[timer, _Flusher(connection)])
    finally:
        confinement.start_timer(0, timer.tick)


class Child:
    """The services of one serving process."""

    def __init__(
        self,
        setup: Setup,
        connection: CoreConnection,
        calls: Calls,
        ask_node: Callable[..., Any],
        timer: StretchTimer,
        nursery: trio.Nursery,
    ) -> None:
        """`ask_node` blocks until the control plane has answered."""
        world = self._world = RealWorld.make()
        self._setup, self._calls, self._timer, self._nursery = setup, calls, timer, nursery
        self._layout = layout = LayoutCopy(lambda known: ClusterLayout(*ask_node("layout", known)))
        self._reactor = reactor = RemoteReactor(connection, world, setup.number)
        node = self._node = RemoteNode(
            reactor, setup.identity, lambda: layout.get().members, world.clock.wall_ns
        )
        node.resp.has_shortcut = setup.has_shortcut
        self._linked = frozenset[int]()
        self._metrics = SearchMetrics()
        self._peers = Peers(node, lambda: self._linked, world.random, setup.rank)
        replicas = Replicas(node, layout.lag_ms, self._metrics, setup.search_address)
        replicas.serve(self._peers, merges=True)
        self._topology = Topology(node.id, layout, self._peers, replicas)
        self._search = self._make_search(ask_node) if setup.search_address else None
        self._cache = self._make_cache() if setup.resp_port else None
        #: The Redis listener's events, until the cache has read its settings.
        self._held: list[RespEvent] = []
        self._on_resp: Callable[[RespEvent], None] = self._held.append
        self._points: list[object] | None = None
        reactor.on_event = self._take
        calls.on_note["links"] = self._on_links
        calls.on_call |= {"report": self._report, "page": self._page}

    def _make_search(self, ask_node: Callable[..., Any]) -> NodeSearch:
        is_only_one = self._setup.process_count == 1
        service = SearchService(
            self._node,
            self._topology,
            self._peers,
            self._metrics,
            self._world.random,
            guesses=Guesses() if is_only_one else SharedGuesses(partial(ask_node, "guess")),
        )
        return NodeSearch(self._node, service, self._metrics, self._nursery)

    def _make_cache(self) -> CacheService:
        setup = self._setup
        return CacheService(
            self._node,
            self._world.random,
            lambda: () if setup.rank else self._linked,
            address=(setup.resp_host, setup.resp_port),
            is_restart=self._node.incarnation > 1 or setup.number > setup.process_count,
            read_changes=partial(self._calls.call, "changes"),
        )

    async def run(self) -> None:
        """Start the services, and tell the node that they are ready."""
        self._nursery.start_soon(self._reactor.run)
        self._nursery.start_soon(every, "report to the node", REPORT_S, self._report)
        if self._setup.rank:
            self._start_secondary()
        else:
            await self._start_main()

    def _start_secondary(self) -> None:
        # This brings the replies to its calls, and the calls of its rank on other nodes.
        token_start = cbor2.dumps(least_token(self._setup.rank))[:2]
        self._reactor.connection.subscribe([SearchPart.tag], token_start)
        if self._cache is not None:
            self._cache.start_secondary(self._nursery)
        self._on_resp = self._cache.take if self._cache else lambda _bindings: None
        self._calls.note("ready")

    def _share(self, commands: Sequence[bytes]) -> None:
        self._reactor.connection.share(commands, _SHARED_SEGMENTS, _RESERVED_TEXTS)

    async def _start_main(self) -> None:
        nursery = self._nursery
        tags = [CacheRequest.tag, CacheAnswer.tag] if self._cache else []
        self._reactor.connection.subscribe([*tags, SearchPart.tag])
        if self._setup.process_count > 1:
            self._share(())
            if self._cache is not None:
                self._cache.use_secondaries(
                    self._share, partial(self._calls.call, "secondary_counts")
                )
        if self._search is not None:
            nursery.start_soon(self._search.service.enforcer.run)

        if self._cache is not None:
            await nursery.start(self._cache.run)
            self._on_resp = self._cache.take
            for event in self._held:
                self._on_resp(event)
        else:
            self._on_resp = lambda _bindings: None
        self._held.clear()
        self._calls.note("ready")
        if self._search is not None:
            await self._search.service.close_points(self._setup.orphaned_points)

    def _take(self, event: RemoteEvent) -> None:
        if isinstance(event, RespEvent):
            self._on_resp(event)
            return
        match event:
            case SearchRequest(request) if self._search is not None:
                self._search.take(request)
            case SharedCommands() if self._cache is not None:
                self._cache.take_shared(event, self._reactor.catalog_version)
            case SearchLeft(connection) if self._search is not None:
                self._search.on_left(connection)
            case ControlReceived(peer, message):
                try:
                    self._on_message(peer, messages.decode(message))
                except (messages.MalformedMessage, TypeError, ValueError) as error:
                    logger.warning("peer %d: %s", peer, error)
            case FromNode(message):
                self._calls.take(message)
            case _:
                raise AssertionError(f"{type(event).__name__} is not for this process")

    def _on_message(self, peer: int, message: messages.Message) -> None:
        if isinstance(message, SearchPart):
            self._peers.on_message(self._nursery, peer, message)
        elif isinstance(message, CacheRequest | CacheAnswer) and self._cache is not None:
            self._cache.peers.on_message(peer, message)

    def _on_links(self, linked: list[int], changed: int) -> None:
        self._linked = frozenset(linked)
        self._layout.invalidate()
        self._peers.on_link_changed(changed)

    async def _report(self) -> None:
        cache, timer = self._cache, self._timer
        interrupts, timer.interrupts = timer.interrupts, 0
        counts, gauges = cache.stats() if cache else ({}, {})
        search, points = self._metrics.take(), self._changed_points()
        report = Report(counts, gauges, search, interrupts, points, success_ages_s())
        self._calls.note("report", confinement.cpu_s(), report)

    def _changed_points(self) -> list[str] | None:
        points = self._search.service.scroll_points() if self._search else []
        names: list[object] = [point.pin.id for point in points]
        if names == self._points:
            return None
        self._points = names
        return [point.encode() for point in points]

    async def _page(self, number: int, visit: Mapping[str, Any]) -> bytes:
        route = partial(self._calls.call, "route", number)
        return await pages.render(sources.Sources(visit, self._node, self._topology, route))
