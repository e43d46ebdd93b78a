"""`/config`: the cluster-wide configuration, under Patroni's names.

PATCH merges according to RFC 7386, and PUT replaces. A key that would have no effect is refused.
"""

import json
from dataclasses import replace

from phantomdb.base.errors import PhantomError, UsageError
from phantomdb.control.catalog.keys import DECISIONS
from phantomdb.control.cluster.availability.configuration import Configuration, check_parameters
from phantomdb.control.cluster.journal import Journal
from phantomdb.server.admin.calls import Call, Response, Routes, members, taken
from phantomdb.server.admin.login import Power


async def _get(call: Call) -> Response:
    known, _ = await call.services.configured.read()
    return Response.of(_shown(call, known))


async def _set(call: Call) -> Response:
    known, version = await call.services.configured.read()
    shown = _shown(call, known)
    sent = call.body(*shown)
    wanted = _merged(shown if call.request.method == "PATCH" else {}, sent)
    for name in ("ttl", "loop_wait"):
        if wanted.get(name, shown[name]) != shown[name]:
            hint = "Restart the nodes, one after another, with another --network."
            raise UsageError(f"{name} is determined by --network, and is {shown[name]}", hint=hint)
    new = replace(
        known,
        is_paused=taken(wanted, "pause", default=False),
        lag_bytes_max=taken(wanted, "maximum_lag_on_failover", Configuration().lag_bytes_max),
        parameters=_parameters(wanted.get("postgresql", {})),
    )
    if new.lag_bytes_max < 0:
        raise UsageError("maximum_lag_on_failover must be 0 or more bytes")
    if replace(new, is_paused=known.is_paused) != known:
        call.caller.needs(Power.ADMIN)
    writes = [new.write(version)]
    if new.is_paused != known.is_paused:
        what = f"maintenance {'begins' if new.is_paused else 'ends'}"
        why = f"{call.caller.role} has asked for it"
        entry = {"kind": "maintenance", "subject": "cluster", "what": what, "why": why}
        writes += await Journal(call.services.node, DECISIONS).writes(entry)
    await call.audit(sent, writes)
    return await _get(call)


def _shown(call: Call, known: Configuration) -> dict[str, object]:
    stats = call.services.node.stats()
    return {
        "ttl": stats["support_ms"] // 1_000,
        "loop_wait": stats["heartbeat_ms"] / 1_000,
        "maximum_lag_on_failover": known.lag_bytes_max,
        "pause": known.is_paused,
        "postgresql": {"parameters": known.parameters},
    }


def _merged(old: object, patch: dict[str, object]) -> dict[str, object]:
    new = dict(old) if isinstance(old, dict) else {}
    for name, value in patch.items():
        new[name] = _merged(new.get(name), value) if isinstance(value, dict) else value
    return {name: value for name, value in new.items() if value is not None}


def _parameters(postgresql: object) -> dict[str, str]:
    sent: dict[str, object] = taken(
        members(postgresql, "postgresql", ["parameters"]), "parameters", {}
    )
    texts = {
        name: value if isinstance(value, str) else json.dumps(value) for name, value in sent.items()
    }
    try:
        check_parameters(texts)
    except PhantomError as error:
        raise UsageError(error.message) from error
    return texts


ROUTES: Routes = {
    ("GET", "/config"): (Power.MONITOR, _get),
    ("PATCH", "/config"): (Power.OPERATOR, _set),
    ("PUT", "/config"): (Power.ADMIN, _set),
}
