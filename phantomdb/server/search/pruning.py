"""Fetches a page of many indexes, without fetching a whole page from each.

A *probe* asks every shard for its totals, its aggregations and the keys of its first few hits. An
index whose last such hit is within the page may have more there. Those indexes are then searched in
full, in the order of those hits, until the next one is behind the page. A full reply replaces the
probe's, so each shard still answers from one state.

Then each index sends the documents of its share of the page. If its hits have changed meanwhile,
it is searched in full again, with its documents.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby
from operator import attrgetter

import trio

from phantomdb.core.pacing import Pacer
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.shards.executor import QueryExecutor, ShardCall
from phantomdb.server.search.shards.replies import ShardHit
from phantomdb.server.search.values import Json

#: With fewer indexes, or fewer hits from all of them, a second round costs more than it saves.
_INDEXES_MIN = 4
_HITS_MIN = 400
_ONLY_KEYS: Json = {"source": False, "inner": []}
#: A probe takes twice an even share of the page, and this many hits more.
_SPARE_HITS = 4
#: A round's share of the remaining time, so that a slow shard leaves some for the others' hits.
_ROUND_SHARE = 0.8


def probe_depth(search: Search, indexes: Sequence[Index]) -> int:
    """Return how many hits of each index a probe should take; 0 if probes are not worthwhile."""
    if len(indexes) < _INDEXES_MIN or not search.size:
        return 0
    end = search.skip + search.size
    fields = (
        index.definition.fields.get(key.name) for key in search.order.keys[:1] for index in indexes
    )
    # Daily indexes hardly overlap in time, so a few of them fill a page that is sorted by it.
    is_by_time = any(field and field.type == "date" for field in fields)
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
    rounds = _Rounds(calls, executor, deadline)
    candidates: list[Hit] = []
    for _, own in groupby(await rounds.probe(depth), attrgetter("index")):
        candidates += await page_of(list(own), depth)

    end, wave_size = search.skip + search.size, 1
    searched: set[str] = set()
    while True:
        await search.order.sort(candidates, Pacer())
        if names := set(_exhausted(candidates[:end], depth, searched)[:wave_size]):
            # In an order by time, the hits of the first index usually are the page.
            wave = await rounds.search(names, with_documents=depth == 1 and not searched)
            # Each wave takes twice as many indexes, so that small ones cost few rounds.
            wave_size *= 2
        elif names := await rounds.fetch(candidates[:end], search.skip):
            await rounds.search(names, with_documents=True)
            # Their former hits may have pushed other indexes' hits out of the candidates.
            names |= searched
            wave = [outcome for outcome in rounds.outcomes.values() if outcome.index in names]
        else:
            return list(rounds.outcomes.values())
        searched |= names
        candidates = [candidate for candidate in candidates if candidate.index_name not in names]
        candidates += await page_of(wave, end)


class _Rounds:
    """Runs variants of a search's calls, and keeps the outcome that counts for each."""

    def __init__(
        self, calls: Sequence[ShardCall], executor: QueryExecutor, deadline: float
    ) -> None:
        self._executor = executor
        self._deadline = deadline
        self.outcomes = {call: call for call in calls}
        #: The indexes whose hits need documents, and have come without.
        self._lacking = {
            call.index for call in calls if call.request["source"] or "inner" in call.request
        }
        #: The index and the key of each such hit that has got its document since.
        self._fetched: set[tuple[str, str]] = set()

    async def probe(self, depth: int) -> list[ShardCall]:
        """Ask all shards for the keys of so many hits."""
        self.outcomes = await self._run(
            {
                outcome: _ONLY_KEYS | {"size": min(outcome.request["size"], depth)}
                for outcome in self.outcomes
            }
        )
        return list(self.outcomes.values())

    async def search(self, names: set[str], *, with_documents: bool) -> list[ShardCall]:
        """Ask some indexes for a whole page."""
        parts = {} if with_documents else _ONLY_KEYS
        found = await self._run(dict.fromkeys(self._answered(names), parts))
        self.outcomes |= found
        self._fetched = {key for key in self._fetched if key[0] not in names}
        if with_documents:
            self._lacking -= names
        return list(found.values())

    async def fetch(self, first: Sequence[Hit], skip: int) -> set[str]:
        """Add the documents of the hits behind `skip`. Returns the indexes that lack any."""
        wanted = {
            (hit.index_name, hit.key) for hit in first[skip:] if hit.index_name in self._lacking
        }
        wanted -= self._fetched
        if not wanted:
            return set()
        counts = Counter(hit.index_name for hit in first)
        calls = self._answered({name for name, _ in wanted})
        found = await self._run({call: {"size": counts[call.index], "aggs": []} for call in calls})
        fetched = {(call.index, hit.key): hit for call in found.values() for hit in _hits_of(call)}

        pacer = Pacer()
        for call in calls:
            hits = _hits_of(self.outcomes[call])
            for at, hit in enumerate(hits):
                new = fetched.get((call.index, hit.key))
                if new and hit._replace(source=new.source, inner=new.inner) == new:
                    hits[at] = new
                    self._fetched.add((call.index, hit.key))
            await pacer.pause()
        return {name for name, _ in wanted - self._fetched}

    def _answered(self, names: set[str]) -> list[ShardCall]:
        return [call for call, last in self.outcomes.items() if call.index in names and last.reply]

    async def _run(self, changes: Mapping[ShardCall, Json]) -> dict[ShardCall, ShardCall]:
        variants = {
            call: replace(call, request=call.request | parts, history={})
            for call, parts in changes.items()
        }
        now = trio.current_time()
        await self._executor.run([*variants.values()], now + _ROUND_SHARE * (self._deadline - now))
        return variants


def _hits_of(call: ShardCall) -> list[ShardHit]:
    return call.reply.hits if call.reply else []


def _exhausted(page: Sequence[Hit], depth: int, searched: set[str]) -> list[str]:
    """Return the indexes that have only been probed and may have further hits in a page."""
    counts = Counter[str]()
    names = []
    for hit in page:
        counts[hit.index_name] += 1
        if counts[hit.index_name] == depth and hit.index_name not in searched:
            names.append(hit.index_name)
    return names
