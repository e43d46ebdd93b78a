"""The routes that plan, start and stop moves of shards, and that drain and remove nodes.

An action returns once it is recorded. `GET /v1/rebalance` shows its progress.
"""

from contextlib import suppress

from phantomdb.base.errors import PhantomError
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.sharding.colocation import favours_homes
from phantomdb.control.sharding.planner import Rules
from phantomdb.control.sharding.rebalancing import display
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.server.admin.calls import Call, Response, Routes, taken
from phantomdb.server.admin.login import Power

#: The time limit for listing the databases.
_LISTING_S = 2.0


async def _status(call: Call) -> Response:
    survey = call.services.rebalancing.survey
    return Response.of(display.describe_status(survey, await survey.look()))


async def _plan(call: Call) -> Response:
    survey = call.services.rebalancing.survey
    cluster = await survey.look()
    moves = cluster.plan(Rules(is_under_way=survey.store.state.running is not None))
    nodes = display.describe_nodes(survey, cluster, moves)
    described = [display.describe_move(survey, move) for move in moves]
    proposed = await _databases_without_homes(survey)
    return Response.of({"nodes": nodes, "moves": described, "databases_without_homes": proposed})


async def _databases_without_homes(survey: Survey) -> list[str]:
    """Return the databases that all nodes store, although fewer would do."""
    node = survey.node
    if not favours_homes(len(node.members)):
        return []
    homed = {oid for oid, _, _ in await node.shard_sizes()}
    # The plan matters most during a failure, when the catalog may have no leader.
    with suppress(PhantomError), await node.connect("", _LISTING_S) as session:
        listed = await session.execute("SELECT oid::int8, datname::text FROM pg_database")
        return sorted(
            name for oid, name in listed.rows if oid >= FIRST_USER_OID and oid not in homed
        )
    return []


async def _start(call: Call) -> Response:
    operations = call.services.rebalancing
    await call.audit(call.body())
    job = await operations.start(call.caller.role, Rules())
    return Response.of({"job": job and display.describe_job(operations.survey, job)})


async def _stop(call: Call) -> Response:
    operations = call.services.rebalancing
    await call.audit(call.body())
    job = await operations.stop(call.caller.role)
    return Response.of(
        {"job": job and display.describe_job(operations.survey, job), "paused": True}
    )


async def _drain(call: Call) -> Response:
    sent = call.body("name")
    name, operations = taken(sent, "name", ""), call.services.rebalancing
    await operations.survey.membership.read()
    operations.member(name)
    await call.audit(sent)
    if call.request.method == "DELETE":
        await operations.undrain(name, call.caller.role)
        return Response.of({"warnings": []})
    removes = call.request.path.endswith("/remove")
    return Response.of(
        {"warnings": await operations.drain(name, call.caller.role, removes=removes)}
    )


ROUTES: Routes = {
    ("GET", "/v1/rebalance"): (Power.MONITOR, _status),
    ("GET", "/v1/rebalance/plan"): (Power.MONITOR, _plan),
    ("POST", "/v1/rebalance"): (Power.OPERATOR, _start),
    ("DELETE", "/v1/rebalance"): (Power.OPERATOR, _stop),
    ("POST", "/v1/nodes/drain"): (Power.OPERATOR, _drain),
    ("DELETE", "/v1/nodes/drain"): (Power.OPERATOR, _drain),
    ("POST", "/v1/nodes/remove"): (Power.ADMIN, _drain),
}
