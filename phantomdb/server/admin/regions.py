"""The routes of regions: the placement policy, and the status of links to other clusters.

A link runs outside the nodes, and reports to both of its clusters every second. So a cluster can
show the link's state even while the other one is unreachable. Only the status depends on reports.
"""

import json
from typing import Any

from phantomdb.base.errors import UsageError
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.settings import NodeSettings
from phantomdb.control.catalog.keys import LINK_REPORTS, Key
from phantomdb.control.sharding.policy import Survive
from phantomdb.control.sharding.rebalancing import display
from phantomdb.core import Node
from phantomdb.core.rows import Row, RowSpan, RowWrite
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.login import Power

#: A report older than this is overdue, and its age is added to the lag.
OVERDUE_S = 3.0
#: A link that has not reported for this long is shown as stopped.
SILENT_S = 10.0
_LINKS_MAX = 64
_STATES = ("copying", "running", "waiting", "paused", "stopped")
#: The keys of a report, each with a default of its type.
_REPORT: dict[str, object] = {
    "name": "",
    "database": "",
    "other": "",
    "tables": [],
    "state": "",
    "reason": "",
    "lag_ms": -1,
    "rows": 0,
    "conflicts": 0,
}


async def list_links(node: Node) -> list[dict[str, Any]]:
    """Return the status of each link. Raises as `Node.read_rows` does."""
    [rows] = await node.read_rows(SYSTEM_GROUP, [RowSpan(LINK_REPORTS)])
    return [link_status(row, node.now().timestamp()) for row in rows]


def link_status(row: Row, now_s: float) -> dict[str, Any]:
    """Return a link's status at a Unix time, from its last report."""
    link: dict[str, Any] = json.loads(row.value)
    age_s, lag_ms = max(0.0, now_s - link.pop("at")), link.pop("lag_ms")
    lag_s = lag_ms / 1_000 + (age_s if age_s > OVERDUE_S else 0)
    link |= {"lag_s": None if lag_ms < 0 else round(lag_s, 3), "reported_s": round(age_s, 1)}
    if age_s > SILENT_S and link["state"] not in ("paused", "stopped"):
        link |= {"state": "stopped", "reason": "its process has ended, or is cut off"}
    return link


async def _status(call: Call) -> Response:
    survey = call.services.rebalancing.survey
    links = await list_links(call.services.node)
    return Response.of(display.describe_regions(survey, await survey.look()) | {"links": links})


async def _set_policy(call: Call) -> Response:
    sent = call.body("survive", "prefer")
    survive, prefer = taken(sent, "survive", ""), taken(sent, "prefer", "")
    if not sent or ("survive" in sent and survive not in tuple(Survive)):
        raise UsageError(
            'give "survive" as node, two-nodes, zone or region, or "prefer" as a region or null'
        )
    if prefer and not NodeSettings.is_name(prefer):
        raise UsageError("a region has up to 63 letters, digits, dots, hyphens and underscores")
    await call.audit(sent)
    await call.services.rebalancing.set_policy(
        call.caller.role,
        Survive(survive) if survive else None,
        prefer if "prefer" in sent else None,
    )
    return await _status(call)


def _key(sent: dict[str, object]) -> Key:
    name, database = taken(sent, "name", ""), taken(sent, "database", "")
    is_database = 0 < len(database) <= NodeSettings.NAME_MAX and "\0" not in database
    if not (NodeSettings.is_name(name) and is_database):
        raise UsageError('a link needs a valid "name" and "database"')
    return [database, name]


async def _report(call: Call) -> Response:
    node, sent = call.services.node, call.body(*_REPORT)
    key = _key(sent)
    report: dict[str, Any] = {name: taken(sent, name, default) for name, default in _REPORT.items()}
    if report["state"] not in _STATES or not all(
        isinstance(table, str) for table in report["tables"]
    ):
        raise UsageError(f'"state" must be one of {", ".join(_STATES)}, and "tables" names')
    if report["lag_ms"].bit_length() > 64:  # noqa: PLR2004
        raise UsageError('"lag_ms" is out of range')
    own, every = await node.read_rows(
        SYSTEM_GROUP, [RowSpan(LINK_REPORTS, key), RowSpan(LINK_REPORTS)]
    )
    if not own and len(every) >= _LINKS_MAX:
        raise UsageError(f"a cluster shows at most {_LINKS_MAX} links")
    value = json.dumps(report | {"at": node.now().timestamp()}).encode()
    await node.write_rows(SYSTEM_GROUP, [RowWrite(LINK_REPORTS, key, value, None)])
    return Response.of({})


async def _forget(call: Call) -> Response:
    sent = call.body("name", "database")
    await call.audit(sent, [RowWrite(LINK_REPORTS, _key(sent), None, None)])
    return Response.of({})


async def _whoami(call: Call) -> Response:
    return Response.of({"role": call.caller.role, "login": call.caller.login})


ROUTES: Routes = {
    ("GET", "/v1/regions"): (Power.MONITOR, _status),
    ("PATCH", "/v1/regions"): (Power.ADMIN, _set_policy),
    ("PUT", "/v1/regions/links"): (Power.ADMIN, _report),
    ("DELETE", "/v1/regions/links"): (Power.ADMIN, _forget),
    ("GET", "/v1/whoami"): (Power.MONITOR, _whoami),
}
