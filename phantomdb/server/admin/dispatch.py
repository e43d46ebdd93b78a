"""Routes and authenticates admin requests, and maps errors to HTTP responses.

Each request is a task. The reactor limits the connections, and delivers one request per connection
at a time.
"""

import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

import trio

from phantomdb.base.errors import (
    Conflict,
    Corrupted,
    NoLeader,
    NotSupported,
    PhantomError,
    UnknownOutcome,
    UsageError,
)
from phantomdb.base.retries import retrying
from phantomdb.control.cluster.availability.switchover import NoSwitchover
from phantomdb.control.scaling.operations import NotFound
from phantomdb.control.sharding.rebalancing.abandoning import CannotAbandon
from phantomdb.control.sharding.rebalancing.operations import PolicyRefused
from phantomdb.control.sharding.safety import CannotLeave
from phantomdb.core import Reactor
from phantomdb.core.events import HttpRequest
from phantomdb.server.admin import (
    config,
    diagnostics,
    patroni,
    rebalancing,
    records,
    regions,
    scaling,
    sessions,
    shards,
    verify,
)
from phantomdb.server.admin.calls import Call, Process, Response, Routes, Services
from phantomdb.server.admin.changes import routes as changes
from phantomdb.server.admin.health import Health
from phantomdb.server.admin.login import (
    Guesses,
    NoLogin,
    NotAllowed,
    TooManyGuesses,
    check_browser,
    is_trusted,
    log_in,
    log_in_optionally,
)

logger = logging.getLogger("phantomdb.serve.admin.dispatch")

ROUTES: Routes = (
    patroni.ROUTES
    | config.ROUTES
    | diagnostics.ROUTES
    | records.ROUTES
    | shards.ROUTES
    | rebalancing.ROUTES
    | regions.ROUTES
    | scaling.ROUTES
    | sessions.ROUTES
    | verify.ROUTES
)
ROUTES |= changes.ROUTES
#: The time limit of a request: enough to find a leader and switch over on a slow network.
PATIENCE_S = 30.0
#: How often a request is retried after a write conflict.
_REPEATS = 3
_WITHOUT_QUORUM = "Logins and audit rows need a majority. `phantomdb stop` works without one."
#: The first matching class decides the status. Any other error is 503.
_STATUSES: tuple[tuple[type[PhantomError], int], ...] = (
    (UsageError, 400),
    (TooManyGuesses, 429),
    (NoLogin, 401),
    (NotAllowed, 403),
    (NotFound, 404),
    (Conflict, 409),
    (NoSwitchover, 412),
    (Corrupted, 500),
    (NotSupported, 501),
    (CannotLeave, 412),
    (CannotAbandon, 412),
    (PolicyRefused, 412),
)


class AdminApi:
    """Serves the HTTP requests that the reactor does not answer itself."""

    def __init__(
        self,
        reactor: Reactor,
        nursery: trio.Nursery,
        health: Callable[[], Health],
        process: Process,
    ) -> None:
        self._process = process
        self._reactor = reactor
        self._nursery = nursery
        self._health = health
        self._guesses = Guesses()
        #: None until the node's core is open.
        self.services: Services | None = None
        #: Answers the requests under `/ui`.
        self.console: Callable[[HttpRequest, Guesses], Awaitable[Response]] | None = None
        #: Collects the serving process's newest counts for `/metrics`.
        self.refresh_metrics: Callable[[], Awaitable[None]] | None = None

    def on_request(self, request: HttpRequest) -> None:
        """Start serving a request."""
        self._nursery.start_soon(self._serve, replace(request, path=request.path.removesuffix("/")))

    async def _serve(self, request: HttpRequest) -> None:
        late = UnknownOutcome(
            f"the request did not finish within {PATIENCE_S:g} s", hint="See `phantomdb audit`."
        )
        response = refusal(late)
        what = f"{request.method} {request.path} from {request.whence}"
        with trio.move_on_after(PATIENCE_S):
            try:
                response = await self._answer(request)
            except PhantomError as error:
                response = refusal(error)
                if isinstance(error, NoLogin | NotAllowed):
                    logger.warning("%s is refused: %s", what, error.message)
            except Exception:
                # A bug in one route must not end the node.
                logger.exception("%s failed", what)
                hint = "The node's log has the cause. An action may have happened."
                response = replace(refusal(PhantomError("internal error", hint=hint)), status=500)
        headers = [("content-type", response.content_type), *response.headers]
        self._reactor.respond(request.connection, response.status, headers, response.body)

    async def _answer(self, request: HttpRequest) -> Response:
        if self.console and f"{request.path}/".startswith("/ui/"):
            return await self.console(request, self._guesses)
        method = "GET" if request.method in ("HEAD", "OPTIONS") else request.method
        identify = partial(
            log_in_optionally, self.services.node if self.services else None, request, self._guesses
        )
        if method == "GET" and request.path in patroni.VIEWS:
            if self.refresh_metrics and request.path == "/metrics":
                await self.refresh_metrics()
            return await patroni.VIEWS[request.path](self._health(), request, identify)
        if (method, request.path) not in ROUTES:
            return _no_route(method, request.path)
        is_stop = (method, request.path) == patroni.STOP
        if self.services is None:
            if not (is_stop and is_trusted(request)):
                hint = "It cannot check a login yet. SIGTERM stops it." if is_stop else ""
                raise NoLeader("this node is starting", hint=hint)
            self._process.stop()
            return Response.saying("shutdown scheduled", 202)
        power, route = ROUTES[method, request.path]
        node = self.services.node
        if power:
            check_browser(request)
            is_local = is_stop or (method, request.path) == diagnostics.OF_NODE
            caller = await log_in(node, request, self._guesses, needs_quorum=not is_local)
        else:
            caller = await identify()
        caller.needs(power)
        call = Call(request, caller, self.services)
        async for attempt in retrying(Conflict, attempts=1 + _REPEATS, pause_s=0):
            with attempt:
                response = await route(call)
        return response


def _no_route(method: str, path: str) -> Response:
    allowed = [allowed for allowed, of in ROUTES if of == path]
    if method == "GET" and not allowed:
        paths = ["/primary", "/replica", "/liveness", "/readiness", *patroni.VIEWS, "/ui"]
        return Response.of({"error": f"no {path} here", "paths": paths}, 404)
    response = Response.of({"error": f"{method} is not allowed"}, 405)
    return replace(response, headers=(("allow", ", ".join(allowed or ["GET"])),))


def refusal(error: PhantomError) -> Response:
    """Return the response for an error."""
    status = next((status for cls, status in _STATUSES if isinstance(error, cls)), 503)
    hint = error.hint or (_WITHOUT_QUORUM if isinstance(error, NoLeader) else "")
    body = {"error": error.message, "hint": hint, "sqlstate": error.sqlstate}
    challenge = ("www-authenticate", 'Basic realm="PhantomDB", charset="UTF-8"')
    headers = (challenge,) if isinstance(error, NoLogin) else ()
    return replace(Response.of(body, status), headers=headers)
