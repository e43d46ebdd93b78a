"""Fetches a page of many indexes, without fetching a whole page from each.

A *probe* asks every shard for its totals, its aggregations and its first few hits. An index whose
last such hit is within the page may have more there. Those indexes are then searched in full, in
the order of those hits, until the next one is behind the page.
A full reply replaces the probe's, so each shard still answers from one state.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter

import trio

from phantomdb.core.pacing import Pacer
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.shards.executor import QueryExecutor, ShardCall

#: With fewer indexes, or fewer hits from all of them, a second round costs more than it saves.
_INDEXES_MIN = 4
_HITS_MIN = 400
_ONLY_KEYS = {"source": False, "inner": []}
#: A probe takes twice an even share of the page, and this many hits more.
_SPARE_HITS = 4
#: The share of the time that probes get, so that a slow shard leaves some for the others' hits.
_PROBE_SHARE = 0.8


def probe_depth(search: Search, indexes: Sequence[Index]) -> int:
    """Return how many hits of each index a probe should take; 0 if probes are not worthwhile."""
    if len(indexes) < _INDEXES_MIN or not search.size:
        return 0
    end = search.skip + search.size
    fields = (it.definition.fields.get(key.name) for key in search.order.keys[:1] for it in indexes)
    # Daily indexes hardly overlap in time, so a few of them fill a page that is sorted by it.
    is_by_time = any(it and it.type == "date" for it in fields)
    depth = 1 if is_by_time else 2 * end // len(indexes) + _SPARE_HITS
    return depth if len(indexes) * (end - depth) >= _HITS_MIN else 0


async def run_pruned(
    search: Search,
    calls: Sequence[ShardCall],
    executor: QueryExecutor,
    deadline: float,
    page_of: Callable[[Sequence[ShardCall], int], Awaitable[list[Hit]]],
    depth: int,
) -> list[ShardCall]:
    """Return the calls with their outcomes. Together they have all hits of the page.

    `page_of` returns so many of the first hits of some calls, in order.
    """
    # A probe's last hit is never shown, so a lone one needs no document.
    parts = _ONLY_KEYS if depth == 1 else {}
    probes = [
        replace(
            it, request=it.request | parts | {"size": min(it.request["size"], depth)}, history={}
        )
        for it in calls
    ]
    now = trio.current_time()
    await executor.run(probes, now + _PROBE_SHARE * (deadline - now))
    outcomes = dict(zip(calls, probes, strict=True))
    candidates: list[Hit] = []
    for _, own in groupby(probes, attrgetter("index")):
        candidates += await page_of(list(own), depth)
    await search.order.sort(candidates, Pacer())

    # Each wave takes twice as many indexes, so that small ones cost few rounds.
    end, wave_size = search.skip + search.size, 1
    searched: set[str] = set()
    while names := set(_exhausted(candidates[:end], depth, searched)[:wave_size]):
        wave = [it for it in calls if it.index in names and outcomes[it].reply]
        await executor.run(wave, deadline)
        outcomes |= {it: it for it in wave}
        searched |= names
        candidates = [it for it in candidates if it.index_name not in names]
        candidates += await page_of(wave, end)
        await search.order.sort(candidates, Pacer())
        wave_size *= 2
    return list(outcomes.values())


def _exhausted(page: Sequence[Hit], depth: int, searched: set[str]) -> list[str]:
    """Return the indexes that have only been probed and may have further hits in a page."""
    counts = Counter[str]()
    names = []
    for hit in page:
        counts[hit.index_name] += 1
        if counts[hit.index_name] == depth and hit.index_name not in searched:
            names.append(hit.index_name)
    return names
