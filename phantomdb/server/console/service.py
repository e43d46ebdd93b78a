"""Serves the requests under `/ui`.

- No page changes anything. The one action, `POST /ui/cancel`, needs `phantom_operator`, and is
  accepted only from this node's own pages.
- Every page needs `phantom_monitor`. Without a quorum, the node's own catalog decides the login.
- A page may load nothing but this node's style sheet, script and icon.

The control plane checks the login, and the serving process renders the page. Each loads Jinja2
with the first request, so that a node starts without it.
"""

import json
import logging
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import asdict, dataclass, replace
from functools import partial

import trio

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.quoting import quote_identifier
from phantomdb.base.world import Address
from phantomdb.control.sharding.rebalancing import display
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core.events import HttpRequest
from phantomdb.server.admin import patroni
from phantomdb.server.admin.calls import Call, Response, Services
from phantomdb.server.admin.dispatch import ROUTES, refusal
from phantomdb.server.admin.health import Health
from phantomdb.server.admin.login import (
    Guesses,
    NoLogin,
    NotAllowed,
    Power,
    check_host,
    is_trusted,
    log_in,
)
from phantomdb.server.admin.reported import ReportedCopy
from phantomdb.server.admin.sessions import CANCEL
from phantomdb.server.console import figures
from phantomdb.server.console.samples import Samples
from phantomdb.server.console.sources import NEEDS_QUORUM, Visit
lazy from phantomdb.server.console import rendering

logger = logging.getLogger("phantomdb.console.service")

POLICY = (
    "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'"
)
_HEADERS = (
    ("content-security-policy", POLICY),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cache-control", "no-store"),
)
_HTML = "text/html; charset=utf-8"
#: The keys of `pages.PAGES`, which only the serving process loads.
PAGE_NAMES = (
    "",
    "history",
    "nodes",
    "storage",
    "replication",
    "shards",
    "tables",
    "table",
    "statements",
    "statement",
    "sessions",
    "balancing",
    "sagas",
    "search",
    "backups",
)


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """The parts of an open node that the console uses."""

    services: Services
    health: Health
    #: Collects the newest counts for `cache_stats`.
    refresh_stats: Callable[[], Awaitable[None]]
    #: Returns the counts of the Redis listener; none if the node has no such listener.
    cache_stats: Callable[[], dict[str, int]]
    #: Renders a page in the serving process, given the fields of a `Visit`, and `_route`.
    render: Callable[
        [Mapping[str, object], Callable[[str, str], Awaitable[bytes]]], Awaitable[bytes]
    ]
    reported: ReportedCopy


class Console:
    """The console of one node."""

    def __init__(self) -> None:
        self._samples = Samples()
        self._facts: NodeFacts | None = None

    async def run(self, facts: NodeFacts) -> None:
        """Show an open node's facts, and sample its counters until cancelled."""
        self._facts = facts
        services = facts.services
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._samples.run, services.node)
            nursery.start_soon(figures.record, services.node, facts.health, services.trends)

    async def answer(self, request: HttpRequest, guesses: Guesses) -> Response:
        """Return the response to a request. A refusal is a page too."""
        try:
            response = await self._answer(request, guesses)
        except PhantomError as error:
            if isinstance(error, NoLogin | NotAllowed):
                logger.warning("GET /ui from %s is refused: %s", request.whence, error.message)
            refused = refusal(error)
            notice = _notice(refused.status, error.message, error.hint)
            response = replace(notice, headers=refused.headers)
        return replace(response, headers=response.headers + _HEADERS)

    async def _answer(self, request: HttpRequest, guesses: Guesses) -> Response:
        name = request.path.removeprefix("/ui").strip("/")
        is_action = (request.method, name) == ("POST", "cancel")
        if request.method not in ("GET", "HEAD", "OPTIONS") and not is_action:
            return replace(_notice(405, "The console is read-only"), headers=(("allow", "GET"),))
        if name in rendering.STATIC:
            return Response(200, rendering.static(name), rendering.STATIC[name])
        if name not in PAGE_NAMES and not is_action:
            return _notice(404, "There is no such page")
        if self._facts is None:
            hint = "`/readiness` says what it is waiting for."
            return _notice(503, "This node is starting", hint, refresh_s=2)
        services = self._facts.services
        request = _from_own_page(request) if is_action else request
        if is_trusted(request):
            own = services.rebalancing.survey.membership.own
            check_host(request, Address.parse(own.admin).host if own.admin else "")
        caller = await log_in(services.node, request, guesses, needs_quorum=is_action)
        if is_action:
            power, cancel = ROUTES[CANCEL]
            caller.needs(power)
            return await cancel(Call(request, caller, services))
        if caller.power < Power.MONITOR:
            role, wanted = quote_identifier(caller.role), Power.MONITOR.role
            hint = f"As a superuser, run `GRANT {wanted} TO {role}`; create that role if needed."
            raise NotAllowed(f'role "{caller.role}" is not a member of {wanted}', hint=hint)
        await self._facts.refresh_stats()
        call = Call(request, caller, services)
        visit = asdict(_describe(name, call, self._facts, self._samples))
        return Response(200, await self._facts.render(visit, partial(_route, call)), _HTML)


def _from_own_page(request: HttpRequest) -> HttpRequest:
    """Return an action without its `Origin`. Raises `NotAllowed` if another site may have sent it.

    A browser adds the user's login to any site's request. But it lets no other site set a header
    of its own without a CORS preflight, which this listener never approves.
    """
    headers = dict(request.headers)
    is_own = headers.get("origin", "").partition("://")[2] == headers.get("host")
    if not is_own or "phantom-console" not in headers:
        raise NotAllowed("requests from other web pages are refused")
    return replace(request, headers=[header for header in request.headers if header[0] != "origin"])


def _describe(page: str, call: Call, facts: NodeFacts, samples: Samples) -> Visit:
    survey = call.services.rebalancing.survey
    job, placements = survey.store.state.job, survey.store.placements
    name_of = survey.membership.nodes.name_of
    cluster = bytes(patroni.cluster(facts.health).body)
    reported = facts.reported.now()
    return Visit(
        page=page,
        query=call.request.query,
        role=call.caller.role,
        is_trusted=call.caller.login == "trust",
        is_superuser=call.caller.is_superuser,
        may_cancel=call.caller.power >= ROUTES[CANCEL][0],
        has_quorum=_has_quorum(survey),
        cluster=cluster,
        placements={
            group: (
                placements[group].family if group in placements else SYSTEM_GROUP,
                [name_of(node) for node in survey.holders(group)],
            )
            for group in (described["id"] for described in json.loads(cluster)["groups"])
        },
        job=display.describe_job(survey, job) if job else None,
        samples=[] if page else list(samples.recent),
        backup_ages_s=reported.backup_ages_s if reported else None,
        subscriptions=reported.subscriptions if reported else [],
        slots=reported.slots if reported else [],
        stats=call.services.node.stats(),
        cache_stats=facts.cache_stats(),
    )


async def _route(call: Call, path: str, query: str) -> bytes:
    """Return the JSON of an admin route, if the caller has its usual role."""
    power, handler = ROUTES["GET", path]
    call.caller.needs(power)
    if not _has_quorum(call.services.rebalancing.survey):
        raise NoLeader(NEEDS_QUORUM)
    request = replace(call.request, method="GET", path=path, query=query, body=b"")
    return bytes((await handler(replace(call, request=request))).body)


def _has_quorum(survey: Survey) -> bool:
    return {SYSTEM_GROUP, ROWS_GROUP} <= survey.leaders().keys()


def _notice(status: int, message: str, hint: str = "", *, refresh_s: int = 0) -> Response:
    values = {"title": message[:1].upper() + message[1:], "hint": hint, "refresh_s": refresh_s}
    return Response(status, rendering.render("notice", values), _HTML)
