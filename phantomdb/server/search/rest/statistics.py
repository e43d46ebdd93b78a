"""`_stats`: the documents and the sizes of indexes, as their replicas report them."""

from collections.abc import Sequence

from phantomdb.server.search import health, values
from phantomdb.server.search.health import Replica, Shard
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.rest.calls import OF_PATTERNS, Call, Router
from phantomdb.server.search.rest.indices import refresh_replicas
from phantomdb.server.search.values import Json

_METRICS = ("docs", "store")


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    paths = "/_stats /_stats/* /{index}/_stats /{index}/_stats/*"
    router.add("GET", paths, _statistics, *OF_PATTERNS, "level", "forbid_closed_indices")


def _sums(replicas: Sequence[Replica], metrics: Sequence[str]) -> Json:
    size_bytes = sum(replica.size_bytes for replica in replicas)
    docs = {
        "count": sum(replica.documents for replica in replicas),
        "deleted": sum(replica.deleted for replica in replicas),
        "total_size_in_bytes": size_bytes,
    }
    sums = {"docs": docs, "store": {"size_in_bytes": size_bytes, "reserved_in_bytes": 0}}
    return {name: sums[name] for name in metrics}


def _section(shards: Sequence[Shard], metrics: Sequence[str]) -> Json:
    return {
        "primaries": _sums([replica for shard in shards for replica in shard.started[:1]], metrics),
        "total": _sums([replica for shard in shards for replica in shard.started], metrics),
    }


async def _statistics(call: Call) -> Json:
    named = _METRICS if call.name in ("", "_all") else call.names()
    metrics = [values.choice(name, "metric", _METRICS) for name in named]
    level = values.choice(call.parameters.get("level", "indices"), "level", ("cluster", "indices"))

    # Tools delete the indexes that seem empty, so the counts must include every write.
    indexes, topology = await call.indexes(), call.services.topology
    await refresh_replicas(call.services, indexes)
    shards = health.shards_of(topology, indexes, await health.ask_nodes(topology))
    by_index: dict[Index, list[Shard]] = {}
    for shard in shards:
        by_index.setdefault(shard.index, []).append(shard)

    total, started = (
        sum(len(shard.replicas) for shard in shards),
        sum(len(shard.started) for shard in shards),
    )
    body: Json = {
        "_shards": {"total": total, "successful": started, "failed": total - started},
        "_all": _section(shards, metrics),
    }
    if level == "indices":
        body["indices"] = {
            index.name: {"uuid": str(index.oid), **_section(own, metrics)}
            for index, own in by_index.items()
            if any(shard.started for shard in own)
        }
    return body
