"""The search listener of a node: runs each request as a task, and cancels abandoned reads."""

from http import HTTPStatus

import trio

from phantomdb.core import Node
from phantomdb.core.events import HttpRequest
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError
from phantomdb.server.search.rest.service import SearchService

#: How long a read goes on after its client has left. It may have closed only its sending half.
LEFT_S = 1.0
#: The last path segments of the reads that use POST.
_READS = frozenset({"_search", "_msearch", "_count", "_mget", "scroll", "_field_caps"})
_WRITES = frozenset({"_doc", "_create", "_update"})


class NodeSearch:
    """Takes the events of the search listener."""

    def __init__(
        self, node: Node, service: SearchService, metrics: SearchMetrics, nursery: trio.Nursery
    ) -> None:
        self._reactor = node.reactor
        self._metrics = metrics
        self._nursery = nursery
        self.service = service
        #: The pending reads, by connection.
        self._reads: dict[int, trio.CancelScope] = {}
        nursery.start_soon(self.service.run)

    def take(self, request: HttpRequest) -> None:
        """Start serving a request."""
        if is_read(request):
            scope = self._reads[request.connection] = trio.CancelScope()
            self._nursery.start_soon(self._read, request, scope)
        else:
            self._nursery.start_soon(self.service.serve, request)

    def on_left(self, connection: int) -> None:
        """Cancel the read of a client that has left. A write runs to its end."""
        if scope := self._reads.get(connection):
            scope.deadline = trio.current_time() + LEFT_S

    async def _read(self, request: HttpRequest, scope: trio.CancelScope) -> None:
        with scope:
            await self.service.serve(request)
        del self._reads[request.connection]
        if scope.cancelled_caught:
            self._metrics.counts["cancelled"] += 1
            reason = "the client has closed the connection"
            error = SearchError(HTTPStatus.BAD_REQUEST, "task_cancelled_exception", reason)
            headers = [("content-type", "application/json")]
            body = values.dumps(error.body())
            self._reactor.respond(request.connection, error.status, headers, body)


def is_read(request: HttpRequest) -> bool:
    """Whether a request changes nothing."""
    if request.method != "POST":
        return request.method in ("GET", "HEAD")
    segments = request.path.rstrip("/").split("/")
    return segments[-1] in _READS and _WRITES.isdisjoint(segments)
