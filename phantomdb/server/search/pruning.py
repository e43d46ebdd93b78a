"""Fetches a page that is sorted by time from only those indexes that reach it.

A *probe* asks every shard for its totals, its aggregations and the key of its first hit. Indexes
are then searched in full, in the order of those hits, until the next one begins behind the page.
A full reply replaces the probe's, so each shard still answers from one state.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

import trio

from phantomdb.core.pacing import Pacer
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.shards.executor import QueryExecutor, ShardCall

#: With fewer indexes, or fewer hits from all of them, a second round costs more than it saves.
_INDEXES_MIN = 4
_HITS_MIN = 400
_PROBE = {"source": False, "inner": []}
#: The share of the time that probes get, so that a slow shard leaves some for the others' hits.
_PROBE_SHARE = 0.8


def is_worthwhile(search: Search, indexes: Sequence[Index]) -> bool:
    """Whether few of many indexes are likely to fill the page, as daily ones do."""
    if len(indexes) < _INDEXES_MIN or not search.size or not search.order.keys:
        return False
    fields = (it.definition.fields.get(search.order.keys[0].name) for it in indexes)
    is_by_time = any(it and it.type == "date" for it in fields)
    return is_by_time and len(indexes) * (search.skip + search.size - 1) >= _HITS_MIN


async def run_pruned(
    search: Search,
    calls: Sequence[ShardCall],
    executor: QueryExecutor,
    deadline: float,
    page_of: Callable[[Sequence[ShardCall], int], Awaitable[list[Hit]]],
) -> list[ShardCall]:
    """Return the calls with their outcomes. Those of indexes behind the page have no hits.

    `page_of` returns so many of the first hits of some calls, in order.
    """
    probes = [
        replace(it, request=it.request | _PROBE | {"size": min(it.request["size"], 1)}, history={})
        for it in calls
    ]
    now = trio.current_time()
    await executor.run(probes, now + _PROBE_SHARE * (deadline - now))
    outcomes = dict(zip(calls, probes, strict=True))
    firsts: dict[str, Hit] = {}
    for hit in await page_of(probes, len(probes)):
        firsts.setdefault(hit.index_name, hit)

    # Each wave takes twice as many indexes, so that small ones cost few rounds.
    end, wave_size = search.skip + search.size, 1
    searched: set[str] = set()
    page: list[Hit] = []
    while True:
        candidates = page + [hit for name, hit in firsts.items() if name not in searched]
        await search.order.sort(candidates, Pacer())
        reaching = [it.index_name for it in candidates[:end] if it.index_name not in searched]
        if not (names := set(reaching[:wave_size])):
            break
        wave = [it for it in calls if it.index in names and outcomes[it].reply]
        await executor.run(wave, deadline)
        outcomes |= {it: it for it in wave}
        searched |= names
        page += await page_of(wave, end)
        await search.order.sort(page, Pacer())
        del page[end:]
        wave_size *= 2

    for probe in probes:
        probe.reply = probe.reply and probe.reply | {"hits": []}
    return list(outcomes.values())
