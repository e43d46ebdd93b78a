"""The routes that start, show and cancel a verification, and that end a dispute."""

from dataclasses import asdict

from phantomdb.base.errors import Refused, UsageError
from phantomdb.control.scaling.operations import NotFound
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.login import Power
from phantomdb.server.admin.verification import CHECKS


async def _start(call: Call) -> Response:
    named = taken(call.body("checks"), "checks", list(CHECKS))
    if not named or any(check not in CHECKS for check in named):
        raise UsageError(f'"checks" must list some of {", ".join(CHECKS)}')
    wanted = [check for check in CHECKS if check in named]
    await call.audit({"checks": wanted})
    run = call.services.verifier.start(wanted)
    if run.wanted != wanted:
        hint = "Wait for its end, or stop it with `phantomdb verify --cancel`."
        raise Refused(f"a verification of {', '.join(run.wanted)} is running", hint=hint)
    return Response.of(asdict(run), 202)


async def _show(call: Call) -> Response:
    if (run := call.services.verifier.latest) is None:
        raise NotFound("this node has run no verification since its start")
    return Response.of(asdict(run))


async def _cancel(call: Call) -> Response:
    run = call.services.verifier.latest
    if run is None or run.state != "running":
        raise NotFound("this node is running no verification")
    await call.audit({"id": run.id})
    call.services.verifier.cancel()
    return Response.of({"id": run.id})


async def _end_dispute(call: Call) -> Response:
    group = taken(call.body("group"), "group", 0)
    if group < 1:
        raise UsageError('"group" must be the number of a group')
    await call.audit({"group": group})
    return Response.of({"group": group, "kept": await call.services.verifier.end_dispute(group)})


ROUTES: Routes = {
    ("POST", "/v1/verify"): (Power.OPERATOR, _start),
    ("GET", "/v1/verify"): (Power.MONITOR, _show),
    ("DELETE", "/v1/verify"): (Power.OPERATOR, _cancel),
    ("POST", "/v1/verify/end-dispute"): (Power.ADMIN, _end_dispute),
}
