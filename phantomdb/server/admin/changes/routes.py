"""The routes of holds, changes and backups.

A client that goes from node to node names its cluster in the header `phantom-cluster`, so that it
never continues in another cluster that has taken over an address.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial

from phantomdb.base.errors import PhantomError, Refused
from phantomdb.server.admin.calls import Call, Response, Routes
from phantomdb.server.admin.changes import holds, stored, tables
from phantomdb.server.admin.changes.timestamps import now_from
from phantomdb.server.admin.login import NotAllowed, Power
from phantomdb.server.admin.reported import report_backup

#: The statuses of SQL's errors, by SQLSTATE or its class.
_STATUSES = {"72000": 410, "42": 400, "3D": 400, "3F": 400, "22": 400}


async def _serve(handler: Callable[[Call], Awaitable[Response]], call: Call) -> Response:
    cluster = f"{call.services.node.cluster:016x}"
    expected = dict(call.request.headers).get("phantom-cluster", cluster)
    if expected != cluster:
        raise Refused(f"this node belongs to cluster {cluster}, not to cluster {expected}")
    try:
        response = await handler(call)
    except PhantomError as error:
        status = _STATUSES.get(error.sqlstate) or _STATUSES.get(error.sqlstate[:2])
        if status is None or isinstance(error, NotAllowed):
            raise
        refusal = {"error": error.message, "hint": error.hint, "sqlstate": error.sqlstate}
        response = Response.of(refusal, status)
    return replace(response, headers=(*response.headers, ("phantom-cluster", cluster)))


async def _now(call: Call) -> Response:
    at, wall_us = await now_from(call.services.node, None)
    return Response.of({"ts": str(at), "time_us": wall_us})


ROUTES: Routes = {
    ("GET", "/v1/now"): (Power.MONITOR, partial(_serve, _now)),
    ("GET", "/v1/holds"): (Power.MONITOR, partial(_serve, holds.show)),
    ("PUT", "/v1/holds"): (Power.ADMIN, partial(_serve, holds.take)),
    ("DELETE", "/v1/holds"): (Power.ADMIN, partial(_serve, holds.release)),
    ("POST", "/v1/changes"): (Power.ADMIN, partial(_serve, tables.read_changes)),
    ("POST", "/v1/backup/plan"): (Power.ADMIN, partial(_serve, stored.plan)),
    ("POST", "/v1/backup/page"): (Power.ADMIN, partial(_serve, stored.read_page)),
    ("PUT", "/v1/backup/done"): (Power.ADMIN, partial(_serve, report_backup)),
}
