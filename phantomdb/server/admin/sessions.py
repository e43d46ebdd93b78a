"""The routes that list the sessions of all nodes, and cancel one."""

from phantomdb.base.errors import UsageError
from phantomdb.control.scaling.operations import NotFound
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.login import Power

CANCEL = ("POST", "/v1/sessions/cancel")


async def _list_sessions(call: Call) -> Response:
    role = "" if call.caller.login == "trust" else call.caller.role
    return Response.of(await call.services.sessions.listed(role))


async def _cancel(call: Call) -> Response:
    sent, sessions = call.body("pid", "terminate"), call.services.sessions
    pid, terminates = taken(sent, "pid", 0), taken(sent, "terminate", default=False)
    if pid <= 0:
        raise UsageError('"pid" must be that of a session in /v1/sessions')
    if all(session["pid"] != pid for session in (await sessions.listed(""))["sessions"]):
        raise NotFound(f"no session {pid} is running a statement or a transaction")
    await call.audit(sent)
    await sessions.cancel(pid, terminates=terminates)
    return Response.of({"signalled": pid})


ROUTES: Routes = {
    ("GET", "/v1/sessions"): (Power.MONITOR, _list_sessions),
    CANCEL: (Power.OPERATOR, _cancel),
}
