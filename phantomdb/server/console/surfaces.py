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
    for index, group in groupby(every, lambda it: it.index):
        shards = list(group)
        first = [it.started[0] for it in shards if it.started]
        found.append(
            {
                "name": index.name,
                "colour": health.worst(shards),
                "shards": len(shards),
                "copies": sum(len(it.replicas) for it in shards),
                "searchable": sum(len(it.started) for it in shards),
                "documents": sum(it.documents for it in first),
                "size_bytes": sum(it.size_bytes for it in first),
            }
        )
    return sorted(found, key=lambda it: -health.COLOURS.index(str(it["colour"])))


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
