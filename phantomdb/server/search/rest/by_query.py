"""`_delete_by_query`, `_update_by_query` and `_reindex`: writes for all hits of a query.

Each reads a point in time, a page at a time, and writes the page before it reads on. The first two
write on the condition that a document is unchanged. What is written stays if a later page fails.
"""

import math
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial
from http import HTTPStatus

import trio

from phantomdb.base.budget import Budget, OverBudget, Spending
from phantomdb.base.errors import PhantomError
from phantomdb.server.search import values
from phantomdb.server.search.coordinator import SearchResult
from phantomdb.server.search.cursors import PointInTime
from phantomdb.server.search.errors import SearchError, illegal, invalid, translated, unsupported
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.documents import Write
from phantomdb.server.search.query import request
from phantomdb.server.search.query.pages import WINDOW_MAX
from phantomdb.server.search.query.request import MERGE_S, TIMEOUT_MAX_S, Search
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.rest import searches
from phantomdb.server.search.rest.calls import OF_PATTERNS, OF_WAITING, PATTERNS_MAX, Call, Router
from phantomdb.server.search.rest.documents import run_writes
from phantomdb.server.search.values import Json

_PAGE_SIZE = 1_000
_OF_ALL = (
    *OF_WAITING,
    *("refresh", "scroll", "max_docs", "slices", "requests_per_second", "wait_for_completion"),
)
_OF_QUERIES = (
    *(*_OF_ALL, *OF_PATTERNS, *request.OF_TEXT, *searches.HINTS),
    *("conflicts", "routing", "scroll_size", "search_timeout", "sort"),
)
_KEYS = ("conflicts", "max_docs", "script")
_OF_DEST = ("index", "op_type", "version_type", "routing")


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    router.add("POST", "/{index}/_delete_by_query", partial(_by_query, "delete"), *_OF_QUERIES)
    router.add("POST", "/{index}/_update_by_query", partial(_by_query, "index"), *_OF_QUERIES)
    router.add("POST", "/_reindex", _reindex, *_OF_ALL)


async def _by_query(action: str, call: Call) -> Json:
    body = call.json((*_KEYS, "query", "sort"))
    if action == "delete" and "query" not in body and "q" not in call.parameters:
        raise invalid("query is missing")
    wanted: Json = {key: body[key] for key in ("query", "sort") if key in body}
    wanted["size"] = call.parameters.get("scroll_size", _PAGE_SIZE)
    wanted["_source"] = action != "delete"
    wanted["timeout"] = call.parameters.get("search_timeout", "-1")
    parameters = {
        k: value for k, value in call.parameters.items() if k in (*request.OF_TEXT, "sort")
    }

    def write_of(hit: Hit, source: bytes) -> Write:
        write = Write(action, hit.index_name, hit.id, source, if_seq_no=hit.seq_no)
        write.routing, write.key = hit.routing, hit.key
        return write

    job = _Job.read(call, body, write_of)
    for index in await call.indexes():
        await call.services.lifecycle.count_sql_writes(index.name)
    reply = await job.run(replace(Search.read(wanted, parameters), is_delete=action == "delete"))
    return {
        k: value
        for k, value in reply.items()
        if k not in ("created", "updated" * (action == "delete"))
    }


async def _reindex(call: Call) -> Json:
    body, catalog = call.json((*_KEYS, "source", "dest")), call.services.catalog
    known = ("index", "query", "size", "sort", "_source")
    wanted = dict(values.members(values.required(body, "source", "reindex"), "source", known))
    named = values.one_or_many(values.required(wanted, "index", "source"), "index", PATTERNS_MAX)
    del wanted["index"]
    call.index = ",".join(values.text(name, "index") for name in named)
    if not call.index:
        raise invalid("use _all if you really want to copy from all existing indexes")
    dest = values.members(values.required(body, "dest", "reindex"), "dest", _OF_DEST)
    name = values.text(values.required(dest, "index", "dest"), "index")
    action = values.choice(dest.get("op_type", "index"), "op_type", ("index", "create"))
    values.choice(dest.get("version_type", "internal"), "version_type", ["internal"])
    if any(index.name == catalog.write_target(name)[0] for index in await call.indexes()):
        raise invalid(f"reindex cannot write into an index it is reading from [{name}]")
    search = Search.read({"size": _PAGE_SIZE} | wanted, {})
    if not search.source.is_wanted:
        raise invalid("_source:false is not supported in this context")
    mode = values.text(dest.get("routing", "keep"), "routing")
    if mode not in ("keep", "discard") and not mode.startswith("="):
        raise invalid("routing must be unset, [keep], [discard] or [=<some new value>]")
    fixed = routing.read(mode[1:]) if mode.startswith("=") else None

    def write_of(hit: Hit, source: bytes) -> Write:
        return Write(action, name, hit.id, source, routing=hit.routing if mode == "keep" else fixed)

    return await _Job.read(call, body, write_of).run(search)


def _text_of(hit: Json) -> bytes:
    return values.dumps(hit["_source"]) if "_source" in hit else b""


@dataclass(slots=True)
class _Job:
    """One such request, and its counts so far."""

    call: Call
    #: Takes a hit and its filtered source.
    write_of: Callable[[Hit, bytes], Write]
    documents_max: int
    skips_conflicts: bool
    #: Documents in a second; infinite if there is no limit.
    rate: float
    counts: Counter[str] = field(default_factory=Counter)
    failures: list[Json] = field(default_factory=list)

    @staticmethod
    def read(call: Call, body: Json, write_of: Callable[[Hit, bytes], Write]) -> _Job:
        if "script" in body:
            raise unsupported("[script]")
        if not call.flag("wait_for_completion", default=True):
            raise unsupported("[wait_for_completion=false]", "there are no background tasks")
        given = body | call.parameters
        if given.get("slices", "auto") != "auto":  # Writes always run in parallel.
            values.integer(given["slices"], "slices", 1)
        rate = values.number(given.get("requests_per_second", -1), "requests_per_second")
        if rate <= 0 and rate != -1:
            raise illegal("[requests_per_second] must be greater than 0, or -1")
        conflicts = values.choice(
            given.get("conflicts", "abort"), "conflicts", ("abort", "proceed")
        )
        most = values.integer(
            given.get("max_docs", values.LONG_MAX), "max_docs", 1, values.LONG_MAX
        )
        return _Job(call, write_of, most, conflicts == "proceed", math.inf if rate < 0 else rate)

    @property
    def _left(self) -> int:
        return self.documents_max - sum(
            self.counts[result] for result in ("created", "updated", "deleted")
        )

    async def run(self, search: Search) -> Json:
        call, services = self.call, self.call.services
        size = min(values.integer(search.size, "size", 1, WINDOW_MAX), self.documents_max)
        # A page's pause must end before its point in time does.
        size = min(size, max(1, int(min(self.rate * TIMEOUT_MAX_S / 2, size))))
        order = search.order if search.order.is_shown else Search.read({"sort": "_doc"}, {}).order
        search = searches.for_scroll(call, replace(search, size=size, order=order))
        call.allow(math.inf)
        pin = services.cursors.new_pin(call.parameters.get("scroll", "5m"))
        with Spending(Budget(trio.current_time, search.timeout_s + MERGE_S)):
            page, indexes = await searches.run_call(call, search, pin)
        point = PointInTime.opened(pin, indexes, page)
        self.counts["total"] = min(page.body["hits"]["total"]["value"], self.documents_max)
        try:
            await self._pages(search, point, page)
        except (SearchError, PhantomError, OverBudget) as failure:
            error = translated(failure)
            if not self.counts["batches"]:
                raise error from None
            self.failures.append({"reason": error.cause(), "status": error.status})
        finally:
            with trio.CancelScope(shield=True), Spending(None):
                await services.cursors.close(point)
        call.status = max(
            (failure["status"] for failure in self.failures), default=HTTPStatus.OK.value
        )
        return self._reply()

    async def _pages(self, search: Search, point: PointInTime, page: SearchResult) -> None:
        while page.last and self._left > 0:
            began = trio.current_time()
            hits = list(zip(page.hits, page.body["hits"]["hits"], strict=True))
            while hits and self._left > 0 and not self.failures:
                some, hits = hits[: self._left], hits[self._left :]
                with Spending(Budget(trio.current_time)):
                    await self._write(
                        [self.write_of(hit, _text_of(source)) for hit, source in some]
                    )
            self.counts["batches"] += 1
            if self.failures or self._left <= 0:
                return
            due = began + len(page.hits) / self.rate
            search = replace(search, after=search.order.position(page.last))
            with Spending(Budget(trio.current_time, search.timeout_s + MERGE_S)):
                page = await searches.search_in(self.call.services, self.call.role, search, point)
            if page.last and (pause_s := due - trio.current_time()) > 0:
                self.counts["throttled_millis"] += int(1_000 * pause_s)
                await trio.sleep(pause_s)

    async def _write(self, writes: list[Write]) -> None:
        await run_writes(self.call, writes)
        for write in writes:
            is_conflict = write.status == HTTPStatus.CONFLICT
            self.counts["version_conflicts" if is_conflict else write.result] += 1
            if write.error and not (is_conflict and self.skips_conflicts):
                own = {"index": write.index, "id": write.id, "status": write.status}
                self.failures.append(own | {"cause": write.error.cause()})

    def _reply(self) -> Json:
        names = ("total", "updated", "created", "deleted", "batches", "version_conflicts", "noops")
        return {
            "took": int(1_000 * (trio.current_time() - self.call.began)),
            "timed_out": False,
            **{name: self.counts[name] for name in names},
            "retries": {"bulk": 0, "search": 0},
            "throttled_millis": self.counts["throttled_millis"],
            "requests_per_second": -1.0 if self.rate == math.inf else float(self.rate),
            "throttled_until_millis": 0,
            "failures": self.failures,
        }
