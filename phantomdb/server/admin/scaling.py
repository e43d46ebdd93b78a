"""The routes under `/v1/scale`: usage, policies, the plan, and the progress of an action."""

from collections.abc import Mapping
from dataclasses import asdict
from enum import StrEnum
from functools import partial

import trio

from phantomdb.base.errors import UsageError
from phantomdb.control.cluster.usage import Metric
from phantomdb.control.scaling import policies
from phantomdb.control.scaling.operations import Author
from phantomdb.control.scaling.policies import Mode, Policy
from phantomdb.control.scaling.state import Action
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.login import Power

_POLICY_KEYS = (
    *("name", "metric", "target", "high", "low"),
    *("min_nodes", "max_nodes", "for_s", "cooldown_s", "mode"),
)
#: The most that is stored of a provider's message.
_MESSAGE_MAX = 500
#: Larger integers do not convert to floats exactly, or at all.
_NUMBER_MAX = 1 << 53


def _author(call: Call, body: Mapping[str, object]) -> Author:
    return Author(call.caller.role, partial(call.audit, body))


def _members(call: Call) -> list[dict[str, object]]:
    monitor = call.services.scaling.monitor
    return [
        {
            "name": entry.name,
            "peer": str(monitor.survey.membership.peer_address(entry.id) or entry.address),
            "state": seen.state,
            "membership": str(entry.state),
            "usage": seen.usage and asdict(seen.usage),
        }
        for entry, seen in monitor.members()
    ]


async def _usage(call: Call) -> Response:
    now_s = trio.current_time()
    history = [
        {"age_s": round(now_s - sample.at_s, 1), "nodes": sample.nodes}
        | {str(metric): round(sample.mean(metric), 2) for metric in Metric}
        for sample in call.services.scaling.monitor.samples
    ]
    return Response.of({"members": _members(call), "history": history})


async def _list_policies(call: Call) -> Response:
    state, _ = await call.services.scaling.store.read()
    return Response.of([asdict(policy) for policy in state.policies.values()])


async def _set_policy(call: Call) -> Response:
    body = call.body(*_POLICY_KEYS)
    metric, target = _choice(body, "metric", Metric, None), _number(body, "target", None)
    high, low = policies.default_marks(metric, target)
    policy = Policy(
        taken(body, "name", ""),
        metric,
        target,
        _number(body, "high", high),
        _number(body, "low", low),
        taken(body, "min_nodes", policies.NODES_MIN),
        taken(body, "max_nodes", policies.MAX_NODES_DEFAULT),
        _number(body, "for_s", policies.FOR_S_DEFAULT),
        _number(body, "cooldown_s", policies.COOLDOWN_S_DEFAULT),
        _choice(body, "mode", Mode, Mode.RECOMMEND),
    )
    await call.services.scaling.set_policy(policy, _author(call, body))
    return Response.of(asdict(policy))


def _number(body: Mapping[str, object], name: str, default: float | None) -> float:
    value = default if body.get(name) is None else body[name]
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise UsageError(f'"{name}" must be a number')
    return float(max(-_NUMBER_MAX, min(value, _NUMBER_MAX)))


def _choice[E: StrEnum](
    body: Mapping[str, object], name: str, kind: type[E], default: E | None
) -> E:
    try:
        return kind(taken(body, name, str(default or "")))
    except ValueError as error:
        raise UsageError(f'"{name}" must be one of {", ".join(kind)}') from error


async def _drop_policy(call: Call) -> Response:
    body = call.body("name")
    await call.services.scaling.drop_policy(taken(body, "name", ""), _author(call, body))
    return Response.of({})


async def _resume(call: Call) -> Response:
    body = call.body("name")
    await call.services.scaling.resume(taken(body, "name", ""), _author(call, body))
    return Response.of({})


async def _plan(call: Call) -> Response:
    scaling = call.services.scaling
    state, _ = await scaling.store.read()
    await scaling.monitor.survey.membership.read()
    plan = await scaling.controller.plan(state)
    advice = [
        asdict(advice.policy)
        | {
            "value": advice.value and round(advice.value, 2),
            "wanted": advice.wanted,
            "why": advice.why,
        }
        for advice in plan.advice
    ]
    return Response.of(
        {
            "cluster": f"{call.services.node.cluster:016x}",
            "nodes": scaling.monitor.nodes(),
            "wanted": plan.wanted,
            "policy": plan.policy,
            "why": plan.why,
            "policies": advice,
            "action": state.action and _describe(state.action),
            "members": _members(call),
        }
    )


def _describe(action: Action) -> dict[str, object]:
    renamed = {"before": "from", "after": "to", "stage": "state"}
    return {renamed.get(name, name): value for name, value in asdict(action).items()}


async def _report(call: Call) -> Response:
    body, scaling = call.body("id", "event", "victim", "message"), call.services.scaling
    number, message = taken(body, "id", 0), taken(body, "message", "")[:_MESSAGE_MAX]
    # Operators' terminals show the message, and it comes from a provider's output.
    message = (
        "".join(character if character.isprintable() else " " for character in message)
        or "no reason was given"
    )
    author = _author(call, body | {"message": message} if "message" in body else body)
    match taken(body, "event", ""):
        case "begun":
            await scaling.begin(number, taken(body, "victim", ""), author)
        case "waiting":
            await scaling.postpone(number, message, author)
        case "released":
            await scaling.finish(number, author)
        case "failed":
            await scaling.fail(number, message, author)
        case _:
            raise UsageError('"event" must be one of begun, waiting, released, failed')
    return Response.of({})


async def _cancel(call: Call) -> Response:
    return Response.of(_describe(await call.services.scaling.cancel(_author(call, call.body()))))


ROUTES: Routes = {
    ("GET", "/v1/scale/usage"): (Power.MONITOR, _usage),
    ("GET", "/v1/scale/plan"): (Power.MONITOR, _plan),
    ("GET", "/v1/scale/policies"): (Power.MONITOR, _list_policies),
    # A policy removes nodes, which needs an admin. An operator only carries its decisions out.
    ("PUT", "/v1/scale/policies"): (Power.ADMIN, _set_policy),
    ("DELETE", "/v1/scale/policies"): (Power.ADMIN, _drop_policy),
    ("POST", "/v1/scale/resume"): (Power.OPERATOR, _resume),
    ("POST", "/v1/scale/action"): (Power.OPERATOR, _report),
    ("DELETE", "/v1/scale/action"): (Power.OPERATOR, _cancel),
}
