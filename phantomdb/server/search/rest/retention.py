"""Routes for rollover and for lifecycle policies."""

from phantomdb.server.search import values
from phantomdb.server.search.dates import DEFAULT_FORMAT
from phantomdb.server.search.errors import SearchError, illegal
from phantomdb.server.search.indexes.settings import POLICY_NAME
from phantomdb.server.search.indexes.templates import PARTS, POLICY, Templates, read_parts
from phantomdb.server.search.rest.calls import OF_WAITING, Call, Router
from phantomdb.server.search.rest.indices import wait_for_shards
from phantomdb.server.search.retention.rollover import Rollover
from phantomdb.server.search.retention.rules import Policy, read_conditions
from phantomdb.server.search.values import Json


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    paths = "/{index}/_rollover /{index}/_rollover/*"
    router.add("POST", paths, _roll_over, *OF_WAITING, "dry_run")
    router.add("GET", "/_ilm/policy /_ilm/policy/*", _get_policies, *OF_WAITING)
    router.add("PUT", "/_ilm/policy/*", _put_policy, *OF_WAITING)
    router.add("DELETE", "/_ilm/policy/*", _delete_policy, *OF_WAITING)


async def _roll_over(call: Call) -> Json:
    body = call.json(("conditions", *PARTS))
    conditions = read_conditions(body.pop("conditions", {}))
    request = Rollover(call.index, conditions, call.name, read_parts(body), call.flag("dry_run"))
    call.begin_writing()
    outcome = await call.services.rollovers.run(call.role, request)
    is_ready = outcome.is_done and await wait_for_shards(call.services, outcome.new_name)
    return {
        "acknowledged": outcome.is_done,
        "shards_acknowledged": is_ready,
        "old_index": outcome.old_name,
        "new_index": outcome.new_name,
        "rolled_over": outcome.is_done,
        "dry_run": request.is_dry_run,
        "conditions": {
            f"[{condition.name}: {condition.text}]": condition.is_met(outcome.measures)
            for condition in conditions
        },
    }


async def _get_policies(call: Call) -> Json:
    stored = (await call.services.lifecycle.templates.load()).by_kind[POLICY]
    for name in call.names():
        if "*" not in name and name not in stored:
            reason = f"Lifecycle policy not found: {values.shown(name)}"
            raise SearchError(404, "resource_not_found_exception", reason)
    return {name: stored[name] for name in values.select(call.names(), stored)}


async def _put_policy(call: Call) -> Json:
    Policy.read(given := values.required(call.json(("policy",)), "policy", "body"))
    entry = {"modified_date": DEFAULT_FORMAT.show(call.services.now_ms()), "policy": given}

    def edit(old: Templates) -> Templates:
        version = old.by_kind[POLICY].get(call.name, {}).get("version", 0) + 1
        return old.with_entry(POLICY, call.name, {"version": version, **entry})

    call.begin_writing()
    await call.services.lifecycle.templates.change(call.role, edit)
    return {"acknowledged": True}


async def _delete_policy(call: Call) -> Json:
    for index in await call.indexes(default_states="all"):
        used = index.definition.settings.get(POLICY_NAME)
        if used and values.select([call.name], [used]):
            raise illegal(f"the policy [{used}] is in use by index [{index.name}]")
    call.begin_writing()
    store = call.services.lifecycle.templates
    await store.change(call.role, lambda old: old.without(POLICY, [call.name]))
    return {"acknowledged": True}
