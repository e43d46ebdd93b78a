"""The facts about search indexes and the cache. They are totals, and reveal no document or key."""

from contextlib import closing
from itertools import groupby

from phantomdb.core.sql.pool import SUPERUSER, Pool, text_rows
from phantomdb.server.console.sources import Json, Sources
from phantomdb.server.redis.space.usage import measure
from phantomdb.server.redis.store.tables import Tables
from phantomdb.server.search import health
from phantomdb.server.search.indexes.catalog import Catalog


async def indexes(sources: Sources) -> list[Json]:
    """Return each search index with its health, as `_cat/indices` has it, the worst first."""
    catalog, topology = Catalog(sources.node), sources.topology
    await catalog.reload()
    if not catalog.indexes:
        return []
    nodes, found = await health.ask_nodes(topology), []
    every = health.shards_of(topology, list(catalog.indexes.values()), nodes)
    for index, group in groupby(every, lambda shard: shard.index):
        shards = list(group)
        first = [shard.started[0] for shard in shards if shard.started]
        found.append(
            {
                "name": index.name,
                "colour": health.worst(shards),
                "shards": len(shards),
                "copies": sum(len(shard.replicas) for shard in shards),
                "searchable": sum(len(shard.started) for shard in shards),
                "documents": sum(replica.documents for replica in first),
                "size_bytes": sum(replica.size_bytes for replica in first),
            }
        )
    return sorted(found, key=lambda index: -health.COLOURS.index(str(index["colour"])))


async def cache(sources: Sources) -> Json:
    """Return the usage of each Redis database, and the settings of CONFIG SET."""
    sources.require_quorum()
    with closing(Pool(sources.node, SUPERUSER)) as pool:
        numbers = await Tables(pool).databases()
        settings = await pool.query("SELECT name, value FROM kv.settings") if numbers else None
        return {
            "databases": {number: await measure(pool, number) for number in numbers},
            "settings": dict(text_rows(settings)) if settings else {},
        }
