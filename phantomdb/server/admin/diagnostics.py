"""The routes that show the past without users' data: the history of figures, and the recent log."""

import platform
from urllib.parse import parse_qsl

from phantomdb.base.errors import UsageError
from phantomdb.control.cluster.trends import SPANS
from phantomdb.server.admin.calls import Call, Response, Routes
from phantomdb.server.admin.login import Power
from phantomdb.server.admin.recent_log import RECENT_LOG

#: This route is needed most without a quorum, so the node's own catalog may decide its login.
OF_NODE = ("GET", "/v1/diagnostics")


async def _diagnostics(_call: Call) -> Response:
    system = {"kernel": platform.release(), "machine": platform.machine()}
    return Response.of(system | {"python": platform.python_version(), "log": [*RECENT_LOG.lines]})


async def _trends(call: Call) -> Response:
    span = SPANS.get(dict(parse_qsl(call.request.query)).get("span", "day"))
    if span is None:
        raise UsageError(f"span must be {' or '.join(SPANS)}")
    blocks = b",".join(await call.services.trends.read(span))
    return Response(200, b'{"step_s": %d, "blocks": [%s]}\n' % (span.step_s, blocks))


ROUTES: Routes = {
    ("GET", "/v1/trends"): (Power.MONITOR, _trends),
    OF_NODE: (Power.MONITOR, _diagnostics),
}
