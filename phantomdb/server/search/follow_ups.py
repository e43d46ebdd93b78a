"""The parts of a reply that take further searches: `collapse`, `top_hits` and `global`.

Outside a point in time, each further search also finds the writes since the first.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial

import trio

from phantomdb.server.search.aggregations.base import FollowUp
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.fetching import Fetch, WantedField
from phantomdb.server.search.query.leaves import either, negated
from phantomdb.server.search.query.pages import WINDOW_MAX
from phantomdb.server.search.query.request import Collapse, Search
from phantomdb.server.search.values import LONG_MAX, Json

#: The `top_hits` and `inner_hits` of one reply, in all buckets and groups.
SEARCHES_MAX = 10_000
_AT_ONCE = 8
#: A search for groups asks for this many hits for each group that it expects, or for the least.
_HITS_PER_GROUP = 4
_HITS_MIN = 20

#: Returns the body of a search's reply.
type Run = Callable[[Search], Awaitable[Json]]


def first_search(search: Search) -> Search:
    """Return the search to begin with. With `collapse`, its hits are candidates for groups."""
    if search.collapse is None or not search.size:
        return search
    fetch = Fetch((*search.fetch.wanted, WantedField("docvalue_fields", search.collapse.field)))
    return replace(search, skip=0, size=_window(search.skip + search.size), fetch=fetch)


def _window(groups: int) -> int:
    return min(max(_HITS_PER_GROUP * groups, _HITS_MIN), WINDOW_MAX)


def note_failures(body: Json, other: Json) -> None:
    """Make a reply show the failures of another search that it depends on."""
    body["timed_out"] |= other["timed_out"]
    body["_shards"] = max(body["_shards"], other["_shards"], key=lambda shards: shards["failed"])


async def complete(search: Search, body: Json, pending: Sequence[FollowUp], run: Run) -> None:
    """Complete the reply to the first search. A shard that fails meanwhile shows in `_shards`."""

    async def run_noting_failures(further: Search) -> Json:
        reply = await run(further)
        note_failures(body, reply)
        return reply

    plain = replace(search, aggregations=(), collapse=None, after=None, total_max=LONG_MAX)
    jobs = [_job_of(plain, follow_up) for follow_up in pending]
    if search.collapse and search.size:
        groups = await _groups(search, search.collapse, body["hits"]["hits"], run_noting_failures)
        body["hits"]["hits"] = list(groups.values())
        for key, hit in groups.items():
            scope = (partial(_in_groups, search.collapse.field, [key]),)
            for name, page in search.collapse.inner_hits.items():
                into = hit.setdefault("inner_hits", {}).setdefault(name, {})
                jobs.append((replace(plain, scope=scope, **page.options), into))
    if len(jobs) > SEARCHES_MAX:
        raise illegal(f"a reply has at most {SEARCHES_MAX} results of [top_hits] and [inner_hits]")
    await _run_jobs(jobs, run_noting_failures)


def _job_of(plain: Search, follow_up: FollowUp) -> tuple[Search, Json]:
    own = replace(plain, post_filter=None, scope=follow_up.scope)
    if follow_up.page:
        return replace(own, **follow_up.page.options), follow_up.result
    everything = replace(own, query={"match_all": {}}, min_score=None)
    return replace(
        everything, skip=0, size=0, aggregations=follow_up.aggregations
    ), follow_up.result


async def _run_jobs(jobs: Sequence[tuple[Search, Json]], run: Run) -> None:
    pending, errors = iter(jobs), list[Exception]()

    async def work() -> None:
        for search, into in pending:
            try:
                reply = await run(search)
            except Exception as error:  # noqa: BLE001 - it is raised below, without a group
                errors.append(error)
                return nursery.cancel_scope.cancel()
            if "doc_count" in into:
                total = reply["hits"]["total"]
                into["doc_count"] = total if search.has_plain_total else total["value"]
                into.update(reply.get("aggregations", {}))
            else:
                into["hits"] = reply["hits"]
        return None

    async with trio.open_nursery() as nursery:
        for _ in range(min(_AT_ONCE, len(jobs))):
            nursery.start_soon(work)
    if errors:
        raise errors[0]


async def _groups(search: Search, by: Collapse, hits: list[Json], run: Run) -> dict[object, Json]:
    """Return the best hit of each group of the page, by the group's value.

    Each search leaves out the groups that are known, so it finds at least one more.
    """
    further = replace(first_search(search), aggregations=(), collapse=None)
    groups: dict[object, Json] = {}
    while True:
        known = len(groups)
        for hit in hits:
            key, *others = hit.get("fields", {}).get(by.field, [None])
            if others:
                raise illegal(
                    f"cannot collapse by [{by.field}]: [{hit.get('_id')}] has several values"
                )
            groups.setdefault(key, hit)
        end = search.skip + search.size
        if len(groups) >= end or len(hits) < further.size or len(groups) == known:
            return dict(list(groups.items())[search.skip : end])
        scope = (partial(_outside_groups, by.field, list(groups)),)
        further = replace(further, scope=scope, size=_window(len(groups) - known))
        hits = (await run(further))["hits"]["hits"]


def _in_groups(name: str, keys: list[object], compiler: Compiler) -> Json:
    present = compiler.any_of(name, [key for key in keys if key is not None])
    return either([present, negated(compiler.exists(name))]) if None in keys else present


def _outside_groups(name: str, keys: list[object], compiler: Compiler) -> Json:
    return negated(_in_groups(name, keys, compiler))
