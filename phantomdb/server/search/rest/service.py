"""Serves the search listener: each request is a task, from its login to its reply.

The reactor limits the connections and the bytes of their bodies, and delivers one request of a
connection at a time.
"""

import io
import logging
import math
import zlib
from contextlib import AsyncExitStack, suppress
from functools import partial
from http import HTTPStatus

import trio

from phantomdb.base.budget import REQUEST_S, Budget, OverBudget, Spending, ungrouped_overruns
from phantomdb.base.errors import PhantomError, UnknownOutcome
from phantomdb.base.periodic import every
from phantomdb.base.world import Random
from phantomdb.core import Node
from phantomdb.core.events import HttpRequest
from phantomdb.core.pacing import Pacer
from phantomdb.server.admin.login import Guesses
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.cluster_settings import ClusterSettings
from phantomdb.server.search.coordinator import Coordinator
from phantomdb.server.search.cursors import Cursors, PointInTime
from phantomdb.server.search.encoding import encode, indent
from phantomdb.server.search.errors import SearchError, illegal, translated
from phantomdb.server.search.indexes.catalog import Catalog
from phantomdb.server.search.indexes.lifecycle import Lifecycle
from phantomdb.server.search.indexes.sessions import Sessions
from phantomdb.server.search.query.source import ReplyFilter
from phantomdb.server.search.rest import (
    absent,
    aliases,
    analyze,
    by_query,
    cat,
    cluster,
    documents,
    fields,
    indices,
    pipelines,
    retention,
    searches,
    statistics,
    templates,
)
from phantomdb.server.search.rest.access import Access
from phantomdb.server.search.rest.calls import (
    BODY_BYTES_MAX,
    Call,
    Route,
    Router,
    Services,
    read_parameters,
)
from phantomdb.server.search.retention.enforcer import Enforcer
from phantomdb.server.search.retention.rollover import Rollovers
from phantomdb.server.search.shards.executor import QueryExecutor
from phantomdb.server.search.shards.peers import Peers
from phantomdb.server.search.shards.topology import Topology

logger = logging.getLogger("phantomdb.search.rest.service")

#: Only so many requests with a body of more than `_LARGE_BYTES` are served at once.
LARGE_AT_ONCE = 4
_LARGE_BYTES = 256 << 10
_INFLATED_AT_ONCE = 64 << 10
_TIDY_S = 10.0
_JSON, _VENDOR_JSON = "application/json", "application/vnd.elasticsearch+json"
_CHALLENGE = ("www-authenticate", 'Basic realm="PhantomDB", charset="UTF-8"')

_ROUTES = (
    *(absent, aliases, analyze, by_query, cat, cluster),
    *(documents, fields, indices, pipelines, retention, searches, statistics, templates),
)

#: A status, headers, and plain text or JSON.
type _Reply = tuple[int, list[tuple[str, str]], str | bytes]


class SearchService:
    """The search API of one node."""

    def __init__(
        self,
        node: Node,
        topology: Topology,
        peers: Peers,
        metrics: SearchMetrics,
        random: Random,
        *,
        guesses: Guesses,
    ) -> None:
        def now_ms() -> int:
            return node.stats()["wall_clock_ms"]

        catalog, sessions = Catalog(node), Sessions(node, random)
        executor = QueryExecutor(topology, metrics)
        coordinator = Coordinator(executor, metrics, now_ms)
        cursors = Cursors(node.id, peers, coordinator, catalog, random)
        lifecycle = Lifecycle(catalog, sessions, random, now_ms, topology.has_quorum)
        rollovers = Rollovers(catalog, lifecycle, executor, topology, now_ms)
        settings = ClusterSettings(lifecycle.templates)
        self.enforcer = Enforcer(
            catalog,
            lifecycle,
            sessions,
            rollovers,
            settings,
            lambda: node.stats()["agreed_wall_ms"],
        )
        self._services = Services(
            node=node,
            catalog=catalog,
            sessions=sessions,
            lifecycle=lifecycle,
            rollovers=rollovers,
            settings=settings,
            access=Access(node, sessions, guesses),
            topology=topology,
            executor=executor,
            coordinator=coordinator,
            cursors=cursors,
            metrics=metrics,
            random=random,
            now_ms=now_ms,
        )
        cursors.search_in = partial(searches.search_in, self._services)
        self._reactor = node.reactor
        self._large = trio.Semaphore(LARGE_AT_ONCE)
        self._router = Router()
        for module in _ROUTES:
            module.add_routes(self._router)

    async def run(self) -> None:
        """Release idle sessions and expired scrolls, until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._upgrade_indexes)
            await every(
                "release search sessions and scrolls", _TIDY_S, self._tidy, sleeps_first=True
            )

    def _tidy(self) -> None:
        self._services.sessions.close_old()
        self._services.cursors.forget_expired()

    async def _upgrade_indexes(self) -> None:
        """Add the trigger to old indexes, before clients rely on the `_seq_no` that they read."""
        catalog, lifecycle = self._services.catalog, self._services.lifecycle
        while True:
            try:
                await catalog.refresh()
                for name in list(catalog.indexes):
                    await lifecycle.count_sql_writes(name)
                if not any(index.predates_counting for index in catalog.indexes.values()):
                    return
            except (SearchError, PhantomError) as error:
                logger.info("cannot upgrade the search indexes yet: %s", error)
            await trio.sleep(_TIDY_S)

    def scroll_points(self) -> list[PointInTime]:
        """Return the points in time that this node's scrolls have pinned."""
        return self._services.cursors.points()

    async def close_points(self, ids: list[str]) -> None:
        """Release points in time, as far as their nodes answer."""
        for point_id in ids:
            with suppress(SearchError, PhantomError):
                await self._services.cursors.close(PointInTime.decode(point_id))

    async def serve(self, request: HttpRequest) -> None:
        """Answer one request. A bug fails the request, not the node."""
        headers = dict(request.headers)
        try:
            status, own, body = await self._answer(request, headers)
        except (SearchError, PhantomError, OverBudget) as failure:
            status, own, body = _refusal(request, translated(failure))
        except Exception:
            logger.exception("%s %s failed", request.method, request.path)
            error = SearchError(500, "exception", "internal error; the node's log has the details")
            status, own, body = _refusal(request, error)
        if isinstance(body, str):
            content_type, body = "text/plain; charset=UTF-8", body.encode()
        elif headers.get("accept", "").startswith(_VENDOR_JSON):
            content_type = f"{_VENDOR_JSON};compatible-with=8"
        else:
            content_type = _JSON
        counts = self._services.metrics.counts
        counts["requests"] += 1
        counts["errors"] += status >= HTTPStatus.BAD_REQUEST
        # Elasticsearch's clients refuse a server without this header.
        own += [("content-type", content_type), ("x-elastic-product", "Elasticsearch")]
        self._reactor.respond(request.connection, status, own, body)

    async def _answer(self, request: HttpRequest, headers: dict[str, str]) -> _Reply:
        began, budget = trio.current_time(), Budget(trio.current_time)
        role = await self._services.access.role_of(request, headers)
        route, index, name = self._router.find(request.method, request.path)
        parameters = read_parameters(request.query, route)
        call = Call(
            self._services, role, request.method, index, name, parameters, request.body, began
        )
        try:
            with ungrouped_overruns(), Spending(budget):
                body = await self._run(route, call, headers)
        except OverBudget as error:
            if call.may_have_written:
                raise UnknownOutcome(f"{error.message}; its writes may have happened") from error
            raise
        return call.status, call.headers, body

    async def _run(self, route: Route, call: Call, headers: dict[str, str]) -> str | bytes:
        is_pretty = call.flag("pretty")
        coding = headers.get("content-encoding", "identity").lower() if call.body else "identity"
        if coding == "identity" and len(call.body) <= _LARGE_BYTES:
            result = await route.handler(call)
        else:
            async with AsyncExitStack() as stack:
                call.allow(math.inf)  # The wait for a slot is not the request's fault.
                await self._take_large(call, coding, stack)
                call.allow(REQUEST_S)
                result = await route.handler(call)
        if isinstance(result, str):
            return result
        if paths := call.parameters.get("filter_path"):
            result = await ReplyFilter.of(paths).select(result)
        text = await encode(result)
        return await indent(text) if is_pretty else text

    async def _take_large(self, call: Call, encoding: str, stack: AsyncExitStack) -> None:
        """Decompress a body. Once it proves large, wait for a slot, which `stack` then holds."""
        if encoding == "identity":
            await stack.enter_async_context(self._large)
            return
        if encoding not in ("gzip", "deflate"):
            raise SearchError(
                415, "illegal_argument_exception", "the encodings are gzip and deflate"
            )
        inflater, pacer = zlib.decompressobj(zlib.MAX_WBITS | 32), Pacer()
        body, packed, has_slot = bytearray(), io.BytesIO(call.body), False
        while not inflater.eof:
            piece = inflater.unconsumed_tail or packed.read(_INFLATED_AT_ONCE)
            try:
                inflated = inflater.decompress(piece, _INFLATED_AT_ONCE)
            except zlib.error as error:
                raise illegal(f"the body cannot be decompressed: {error}") from None
            if not (piece or inflated or inflater.eof):
                raise illegal("the compressed body is cut short")
            body += inflated
            if len(body) > BODY_BYTES_MAX:
                raise SearchError(413, "illegal_argument_exception", "a body has at most 100 MiB")
            if len(body) > _LARGE_BYTES and not has_slot:
                await stack.enter_async_context(self._large)
                has_slot = True
            await pacer.pause()
        if inflater.unused_data or packed.read(1):
            raise illegal("the compressed body is followed by more bytes")
        call.body = bytes(body)


def _refusal(request: HttpRequest, error: SearchError) -> _Reply:
    text = values.dumps(error.body(), is_pretty="pretty" in request.query)
    if error.kind == "security_exception":
        logger.warning(
            "%s %s from %s is refused: %s",
            request.method,
            request.path,
            request.whence,
            error.reason,
        )
    return error.status, [_CHALLENGE] if error.status == HTTPStatus.UNAUTHORIZED else [], text
