"""Patroni 4's routes, except the health checks (`rust_core/server/session/src/health`).

An action is validated, then audited, then performed. It never runs without its audit row, except
for a stop: a node without a quorum can write none, and logs the request instead.
"""

import logging
import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import asdict, replace

import trio

from phantomdb.base.errors import NotSupported, PhantomError, Refused, UsageError
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.settings import Limits
from phantomdb.control.catalog.keys import HISTORY
from phantomdb.control.cluster.availability.switchover import NoSwitchover, Switchover
from phantomdb.control.cluster.journal import Journal
from phantomdb.core.events import HttpRequest
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.health import ClusterHealth, Health
from phantomdb.server.admin.login import QUORUM_WAIT_S, Caller, Power

logger = logging.getLogger("phantomdb.serve.admin.patroni")

#: The route that works without a quorum.
STOP = ("POST", "/sigterm")
#: The most terms in `/history`, which needs no login.
_HISTORY_MAX = 100
#: The longest grace period that a stop request may ask for.
_GRACE_S_MAX = 3_600
#: The units of a restart's timeout, in seconds.
_UNITS_S = {"": 1, "ms": 0.001, "s": 1, "min": 60, "h": 3_600, "d": 86_400}
#: Stands for the descriptions of damage, which can name tables and indexes.
_DAMAGE_WITHHELD = "the details need a login in phantom_monitor"

#: Checks a request's optional login. That can take time, so a view calls it only if it has names.
type Identify = Callable[[], Awaitable[Caller]]


def cluster(health: Health) -> Response:
    """Return `/cluster` for a caller who may see names."""
    return _described(health.cluster())


async def _cluster(health: Health, _request: HttpRequest, identify: Identify) -> Response:
    seen = health.cluster()
    if any(member.damage for member in seen.members) and not (await identify()).sees_names:
        members = (
            replace(member, damage=member.damage and (_DAMAGE_WITHHELD,)) for member in seen.members
        )
        seen = replace(seen, members=tuple(members))
    return _described(seen)


def _described(seen: ClusterHealth) -> Response:
    """Return members and groups, omitting unset keys as Patroni does."""
    described = asdict(seen)
    for member in described["members"]:
        lag = "unknown" if member["lag"] is None else member["lag"]
        member.update(lag=lag, receive_lag=lag, replay_lag=lag)
    # `scope` is Patroni's name for the cluster's id.
    described["cluster"] = described["scope"]
    if described["survivable_failures"] is None:
        del described["survivable_failures"]
    optional = (
        "pause",
        "scheduled_switchover",
        "hold_age_s",
        "impaired_links",
        "groups_with_removed_voters",
        "decoder_problem",
    )
    return Response.of(
        {name: value for name, value in described.items() if value or name not in optional}
    )


async def _metrics(health: Health, request: HttpRequest, identify: Identify) -> Response:
    accept = ",".join(value for name, value in request.headers if name == "accept")
    exposed = health.metrics(accept, shows_names=(await identify()).sees_names)
    return Response(200, *exposed, headers=(("vary", "accept"),))


async def _history(call: Call) -> Response:
    rows = await Journal(call.services.node, HISTORY).read(_HISTORY_MAX)
    if not call.caller.sees_names:
        # The reason of a switchover can name the role that has asked for it.
        rows = [
            row | {"why": re.sub(r"(?s)^(switchover):.*", r"\1", str(row["why"]))} for row in rows
        ]
    names = ("term", "position", "why", "time", "subject")
    return Response.of([[row[name] for name in names] for row in rows])


async def _switchover(call: Call) -> Response:
    body = call.body("leader", "candidate", "member", "scheduled_at")
    leader, candidate = (
        taken(body, "leader", ""),
        taken(body, "candidate", taken(body, "member", "")),
    )
    if not leader:
        raise UsageError("a switchover needs the key leader, naming the current primary")
    plan = call.services.switcher.plan(leader=leader, candidate=candidate)
    if not (at := taken(body, "scheduled_at", "")):
        return await _hand_over(call, plan, "switched")
    scheduled = {"at": call.future(at).isoformat(), "from": leader}
    scheduled |= {"to": candidate} if candidate else {}
    known, version = await call.services.configured.read()
    if known.is_paused:
        raise NoSwitchover("cannot schedule a switchover while the cluster is paused")
    await call.audit(scheduled, [replace(known, scheduled=scheduled).write(version)])
    await call.services.configured.read()
    return Response.saying("Switchover scheduled", 202)


async def _unschedule_switchover(call: Call) -> Response:
    known, version = await call.services.configured.read()
    if not known.scheduled:
        return Response.of({"error": "no switchover is scheduled"}, 404)
    await call.audit(known.scheduled, [replace(known, scheduled={}).write(version)])
    await call.services.configured.read()
    return Response.saying("scheduled switchover deleted")


async def _failover(call: Call) -> Response:
    body = call.body("leader", "candidate", "member")
    if not (candidate := taken(body, "candidate", taken(body, "member", ""))):
        raise UsageError("a failover needs the key candidate")
    plan = call.services.switcher.plan(leader=taken(body, "leader", ""), candidate=candidate)
    return await _hand_over(call, plan, "failed")


async def _hand_over(call: Call, plan: Switchover, how: str) -> Response:
    await call.audit({"from": plan.former.name, "to": plan.candidate.name})
    await call.services.switcher.switch_over(plan, f"{call.caller.role} has asked for it")
    return Response.saying(f'Successfully {how} over to "{plan.candidate.name}"')


async def _restart(call: Call) -> Response:
    body, process = call.body("role", "schedule", "timeout"), call.services.process
    role = "primary" if SYSTEM_GROUP in call.services.node.led() else "replica"
    if taken(body, "role", role) != role:
        raise Refused(f"this node is a {role}")
    at = call.future(text) if (text := taken(body, "schedule", "")) else None
    grace_s = None if body.get("timeout") is None else _grace_within(body["timeout"])
    await call.audit(body)
    if at is None:
        process.stop(grace_s=grace_s, restarts=True)
        return Response.saying("restarting", 202)
    process.restarts_at, process.restart_grace_s = at, grace_s
    return Response.saying("Restart scheduled", 202)


def _grace_within(timeout: object) -> float:
    """Return the grace period of a restart with Patroni's `timeout`.

    Patroni fails over once the timeout has passed. Here leadership moves first in any case, so the
    timeout can only shorten the wait for open transactions.
    """
    found = re.fullmatch(r"([0-9]{1,12}(?:\.[0-9]{1,12})?) *(ms|s|min|h|d|)", str(timeout))
    if found is None or not float(found[1]):
        raise UsageError('timeout must be a positive number of seconds, or text such as "2min"')
    return min(float(found[1]) * _UNITS_S[found[2]], Limits().grace_s)


async def _unschedule_restart(call: Call) -> Response:
    if call.services.process.restarts_at is None:
        return Response.of({"error": "no restart is scheduled"}, 404)
    await call.audit({})
    call.services.process.restarts_at = None
    return Response.saying("scheduled restart deleted")


async def _reload(call: Call) -> Response:
    await call.audit(call.body())
    call.services.process.reload()
    return Response.saying("reload scheduled", 202)


async def _stop(call: Call) -> Response:
    body = call.body("grace_s")
    grace_s = None if body.get("grace_s") is None else taken(body, "grace_s", 0)
    if not 0 <= (grace_s or 0) <= _GRACE_S_MAX:
        raise UsageError(f"grace_s must be from 0 to {_GRACE_S_MAX}")
    is_audited = False
    with trio.move_on_after(QUORUM_WAIT_S), suppress(PhantomError):
        await call.audit(body)
        is_audited = True
    if not is_audited:
        who = f"{call.caller.role} from {call.request.whence}"
        logger.warning("%s stops this node; the audit row could not be written", who)
    call.services.process.stop(grace_s=grace_s)
    return Response.saying("shutdown scheduled", 202)


async def _reinitialize(_call: Call) -> Response:
    hint = "Empty the data directory, and start the node with --name NAME --replace."
    raise NotSupported("reinitializing a node is not supported", hint=hint)


#: Routes that need no login, and work even while the node is starting.
VIEWS: dict[str, Callable[[Health, HttpRequest, Identify], Awaitable[Response]]] = {
    "/cluster": _cluster,
    "/metrics": _metrics,
}
ROUTES: Routes = {
    ("GET", "/history"): (Power.NONE, _history),
    ("POST", "/switchover"): (Power.OPERATOR, _switchover),
    ("DELETE", "/switchover"): (Power.OPERATOR, _unschedule_switchover),
    ("POST", "/failover"): (Power.OPERATOR, _failover),
    ("POST", "/restart"): (Power.OPERATOR, _restart),
    ("DELETE", "/restart"): (Power.OPERATOR, _unschedule_restart),
    ("POST", "/reload"): (Power.OPERATOR, _reload),
    STOP: (Power.OPERATOR, _stop),
    ("POST", "/reinitialize"): (Power.ADMIN, _reinitialize),
}
