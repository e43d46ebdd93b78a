"""Serves the requests under `/ui`.

- Only GET is served, and no page changes anything.
- Every page needs `phantom_monitor`. Without a quorum, the node's own catalog decides the login.
- A page may load nothing but this node's style sheet, script and icon.

A node loads Jinja2 and the pages with the first request, so that it starts without them.
"""

import logging
from dataclasses import replace

from phantomdb.base.errors import PhantomError
from phantomdb.base.world import Address
from phantomdb.console.samples import Samples
from phantomdb.console.sources import NodeFacts, Sources
from phantomdb.core.events import HttpRequest
from phantomdb.serve.admin.calls import Call, Response
from phantomdb.serve.admin.dispatch import refusal
from phantomdb.serve.admin.login import (
    Guesses,
    NoLogin,
    NotAllowed,
    Power,
    check_host,
    is_trusted,
    log_in,
)

logger = logging.getLogger(__name__)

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


class Console:
    """The console of one node."""

    def __init__(self) -> None:
        self._samples = Samples()
        self._facts: NodeFacts | None = None

    async def run(self, facts: NodeFacts) -> None:
        """Show an open node's facts, and sample its counters until cancelled."""
        self._facts = facts
        await self._samples.run(facts.services.node)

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
        from phantomdb.console import pages, rendering  # noqa: PLC0415

        name = request.path.removeprefix("/ui").strip("/")
        if request.method not in ("GET", "HEAD", "OPTIONS"):
            return replace(_notice(405, "The console is read-only"), headers=(("allow", "GET"),))
        if name in rendering.STATIC:
            return Response(200, rendering.static(name), rendering.STATIC[name])
        if name not in pages.PAGES:
            return _notice(404, "There is no such page")
        if self._facts is None:
            hint = "`/readiness` says what it is waiting for."
            return _notice(503, "This node is starting", hint, refresh_s=2)
        services = self._facts.services
        if is_trusted(request):
            own = services.rebalancing.survey.membership.own
            check_host(request, Address.parse(own.admin).host if own.admin else "")
        caller = await log_in(services.node, request, guesses, needs_quorum=False)
        if caller.power < Power.MONITOR:
            role, wanted = caller.role.replace('"', '""'), Power.MONITOR.role
            hint = f'As a superuser, run `GRANT {wanted} TO "{role}"`; create that role if needed.'
            raise NotAllowed(f'role "{caller.role}" is not a member of {wanted}', hint=hint)
        sources = Sources(Call(request, caller, services), self._facts, self._samples)
        page = pages.PAGES[name]
        return Response(200, rendering.render(page.template, await page.values(sources)), _HTML)


def _notice(status: int, message: str, hint: str = "", *, refresh_s: int = 0) -> Response:
    from phantomdb.console import rendering  # noqa: PLC0415

    values = {"title": message[:1].upper() + message[1:], "hint": hint, "refresh_s": refresh_s}
    return Response(status, rendering.render("notice", values), _HTML)
