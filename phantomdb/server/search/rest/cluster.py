"""Routes about the cluster: `/`, `_cluster/health`, `_cluster/settings` and `_nodes`."""

import operator
import re
from importlib.metadata import version

import trio

from phantomdb.base.budget import REQUEST_S
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.server.search import cluster_settings, health, values
from phantomdb.server.search.errors import SearchError, illegal, invalid, unsupported
from phantomdb.server.search.indexes import settings
from phantomdb.server.search.query.request import TIMEOUT_MAX_S
from phantomdb.server.search.rest.calls import BODY_BYTES_MAX, OF_WAITING, Call, Router
from phantomdb.server.search.values import Json

#: The release of Elasticsearch whose API this is. Clients choose their dialect by it.
COMPATIBLE_VERSION = "8.19.0"
CLUSTER_NAME = "phantomdb"
_SOFTWARE = version("phantomdb")
#: Typed clients require these members. No build of Elasticsearch or Lucene is behind them.
_BUILD = {"build_flavor": "default", "build_type": "unknown", "build_hash": "unknown"}
_VERSION_DETAILS = {
    "build_date": "1970-01-01T00:00:00Z",
    "build_snapshot": False,
    "lucene_version": "0.0.0",
    "minimum_wire_compatibility_version": COMPATIBLE_VERSION,
    "minimum_index_compatibility_version": COMPATIBLE_VERSION,
}
_NODE_DETAILS = {
    "attributes": {},
    "component_versions": {},
    "index_version": 0,
    "transport_version": 0,
}
#: The same for health. No master queues tasks, fetches the state of shards or delays their copies.
_QUEUES = (
    *("delayed_unassigned_shards", "number_of_pending_tasks", "number_of_in_flight_fetch"),
    "task_max_waiting_in_queue_millis",
)
_LOOK_S = 0.1
_COMPARISONS = {
    "": operator.eq,
    ">=": operator.ge,
    "<=": operator.le,
    ">": operator.gt,
    "<": operator.lt,
}
_NODE_COUNT = re.compile(r"([<>]=?|)([0-9]{1,6})")


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    router.add("GET", "/", _root)
    waits = (
        "status",
        "nodes",
        "no_relocating_shards",
        "no_initializing_shards",
        "active_shards",
        "events",
    )
    others = ("timeout", "master_timeout", "cluster_manager_timeout", "level", "local")
    paths = "/_cluster/health /_cluster/health/*"
    router.add("GET", paths, _health, *others, *(f"wait_for_{wait}" for wait in waits))
    router.add("GET", "/_nodes /_nodes/http /_nodes/_all /_nodes/_all/http", _nodes, "timeout")
    path = "/_cluster/settings"
    router.add("GET", path, _get_settings, *OF_WAITING, "flat_settings", "include_defaults")
    router.add("PUT", path, _put_settings, *OF_WAITING, "flat_settings")


async def _root(call: Call) -> Json:
    node = call.services.node
    is_hidden = await call.services.settings.hides_distribution()
    return {
        "name": call.services.topology.name_of(node.id),
        "cluster_name": CLUSTER_NAME,
        "cluster_uuid": f"{node.cluster:x}",
        "version": {
            "number": COMPATIBLE_VERSION,
            **({} if is_hidden else {"distribution": "phantomdb"}),
            "phantomdb": _SOFTWARE,
            **_BUILD,
            **_VERSION_DETAILS,
        },
        "tagline": "You Know, for Search",
    }


def _shown(call: Call, given: Json) -> Json:
    return settings.public_settings(given, is_flat=call.flag("flat_settings"), prefix="")


async def _get_settings(call: Call) -> Json:
    stored = await call.services.settings.load()
    body = {"persistent": _shown(call, stored), "transient": {}}
    if call.flag("include_defaults"):
        body["defaults"] = _shown(call, cluster_settings.DEFAULTS | dict.fromkeys(stored))
    return body


async def _put_settings(call: Call) -> Json:
    body = call.json(("persistent", "transient"))
    if body.get("transient"):
        raise unsupported("[transient]", "use [persistent]")
    if not (changes := cluster_settings.read_changes(body.get("persistent", {}))):
        raise invalid("no settings to update")
    call.begin_writing()
    await call.services.settings.change(call.role, changes)
    return {"acknowledged": True, "persistent": _shown(call, changes), "transient": {}}


async def read_health(call: Call, pattern: str = "") -> Json:
    """Return the body of `_cluster/health`, without waiting."""
    topology = call.services.topology
    try:
        indexes, is_missing = await call.indexes(pattern, default_states="all"), False
    except SearchError as error:
        if error.kind != "index_not_found_exception":
            raise
        indexes, is_missing = [], True
    nodes = await health.ask_nodes(topology)
    shards = health.shards_of(topology, indexes, nodes)
    counts = health.summary(shards)
    has_leader = topology.leader(SYSTEM_GROUP) in nodes and topology.has_quorum(SYSTEM_GROUP)
    wanted = sum(len(shard.replicas) for shard in shards)
    body = {
        "cluster_name": CLUSTER_NAME,
        "status": "",
        "timed_out": False,
        "number_of_nodes": len(nodes),
        "number_of_data_nodes": len(nodes),
        "discovered_master": has_leader,
        "discovered_cluster_manager": has_leader,
        **counts,
        **dict.fromkeys(_QUEUES, 0),
        "active_shards_percent_as_number": 100 * counts["active_shards"] / wanted
        if wanted
        else 100.0,
    }
    if is_missing or not has_leader:
        body["status"] = "red"
    if (
        values.choice(call.parameters.get("level", "cluster"), "level", ("cluster", "indices"))
        != "cluster"
    ):
        body["indices"] = {
            index.name: health.summary([shard for shard in shards if shard.index is index])
            | {"number_of_shards": len(index.groups)}
            | {"number_of_replicas": max(len(topology.wanted(group)) for group in index.groups) - 1}
            for index in indexes
        }
    return body


def _is_awaited_state(call: Call, body: Json) -> bool:
    colour = values.choice(
        call.parameters.get("wait_for_status", "red"), "wait_for_status", health.COLOURS
    )
    count = _NODE_COUNT.fullmatch(call.parameters.get("wait_for_nodes", ">0"))
    if count is None:
        raise illegal("[wait_for_nodes] must be a number, which may follow >, >=, < or <=")
    counts = ("relocating_shards", "initializing_shards")
    if (active := call.parameters.get("wait_for_active_shards", "0")) == "all":
        inactive = body["unassigned_shards"] + body["initializing_shards"]
        has_shards = not inactive and body["status"] != "red"  # A missing index is red.
    else:
        has_shards = body["active_shards"] >= values.integer(active, "wait_for_active_shards")
    return (
        has_shards
        and not any(call.flag(f"wait_for_no_{count}") and body[count] for count in counts)
        and health.COLOURS.index(body["status"]) <= health.COLOURS.index(colour)
        and _COMPARISONS[count[1]](body["number_of_nodes"], int(count[2]))
    )


async def _health(call: Call) -> Json:
    timeout_s = values.duration_ms(call.parameters.get("timeout", "30s"), "timeout") / 1_000
    call.allow(min(timeout_s, TIMEOUT_MAX_S) + REQUEST_S)
    while not _is_awaited_state(call, body := await read_health(call, call.name)):
        if trio.current_time() >= call.began + min(timeout_s, TIMEOUT_MAX_S):
            call.status, body["timed_out"] = 408, True
            break
        await trio.sleep(_LOOK_S)
    return body


async def _nodes(call: Call) -> Json:
    topology = call.services.topology
    answers, nodes = await health.ask_nodes(topology), {}
    for node, status in answers.items():
        _, peer_address = call.services.node.members.get(node, ("", ""))
        host = (status.address or peer_address).rpartition(":")[0].strip("[]")
        own: Json = {
            "name": topology.name_of(node),
            "version": COMPATIBLE_VERSION,
            "roles": ["data", "master"],
            "host": host,
            "ip": host,
            "transport_address": peer_address,
            **_BUILD,
            **_NODE_DETAILS,
        }
        if address := status.address:
            own["http"] = {
                "bound_address": [address],
                "publish_address": address,
                "max_content_length_in_bytes": BODY_BYTES_MAX,
            }
        nodes[str(node)] = own
    total = len(topology.nodes)
    counts = {"total": total, "successful": len(nodes), "failed": total - len(nodes)}
    return {"_nodes": counts, "cluster_name": CLUSTER_NAME, "nodes": nodes}
