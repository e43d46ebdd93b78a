"""Routes that search: `_search`, `_count`, `_msearch`, scrolls and points in time."""

from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from functools import partial
from http import HTTPStatus

import trio

from phantomdb.base.budget import (
    REQUEST_S,
    Budget,
    OverBudget,
    Spending,
    current,
)
from phantomdb.base.errors import PhantomError
from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values
from phantomdb.server.search.compilation import repeated_search
from phantomdb.server.search.coordinator import OutdatedTable, Pin, SearchResult
from phantomdb.server.search.cursors import PointInTime
from phantomdb.server.search.encoding import encode
from phantomdb.server.search.errors import SearchError, illegal, invalid, translated
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.query import request
from phantomdb.server.search.query.request import MERGE_S, TIMEOUT_MAX_S, Search
from phantomdb.server.search.rest import pipelines
from phantomdb.server.search.rest.calls import (
    OF_PATTERNS,
    PATTERNS_MAX,
    Call,
    Router,
    Services,
    check_preference,
    lines,
    parse,
)
from phantomdb.server.search.shards.executor import HITS_TOO_LARGE
from phantomdb.server.search.values import Json

SEARCHES_MAX = 256
_SEARCHES_AT_ONCE = 8
#: The memory that `_msearch` keeps for the errors of its searches.
_ERRORS_BYTES = 4 << 20
#: How often a search is compiled again because a mapping has changed, and the first pause.
_ATTEMPTS = 8
_PAUSE_S = 0.005
#: Parameters that choose among equal ways to the same result.
HINTS = (
    *("preference", "request_cache", "search_type", "max_concurrent_shard_requests"),
    *("batched_reduce_size", "pre_filter_shard_size", "ccs_minimize_roundtrips"),
    "ignore_throttled",
)
_OF_MSEARCH = (*OF_PATTERNS, *HINTS, "routing", "allow_partial_search_results")


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    searching = (*OF_PATTERNS, *HINTS, *request.PARAMETERS, "routing", "scroll")
    router.add("GET POST", "/_search /{index}/_search", _search, *searching)
    counting = (
        *OF_PATTERNS,
        *request.OF_TEXT,
        "routing",
        "preference",
        "min_score",
        "max_staleness",
        "timeout",
    )
    router.add("GET POST", "/_count /{index}/_count", _count, *counting)
    several = (*_OF_MSEARCH, "typed_keys", "rest_total_hits_as_int", "max_concurrent_searches")
    router.add("GET POST", "/_msearch /{index}/_msearch", _msearch, *several)
    paths = "/_validate/query /{index}/_validate/query"
    router.add("GET POST", paths, _validate, *OF_PATTERNS, *request.OF_TEXT)
    paths = "/_search/scroll /_search/scroll/*"
    router.add("GET POST", paths, _scroll, "scroll", "scroll_id", "rest_total_hits_as_int")
    router.add("DELETE", paths, _clear_scroll)
    paths = "/{index}/_pit /{index}/_search/point_in_time"
    router.add("POST", paths, _open_pit, *OF_PATTERNS, "routing", "preference", "keep_alive")
    router.add("DELETE", "/_pit /_search/point_in_time", _close_pit)


async def _run(
    services: Services,
    role: str,
    search: Search,
    find: Callable[[], Awaitable[list[Index]]],
    pin: Pin | None = None,
) -> tuple[SearchResult, list[Index]]:
    """Search the indexes that `find` returns, again if their mappings turn out to have changed."""
    began, catalog = trio.current_time(), services.catalog
    for attempt in range(_ATTEMPTS):
        indexes = await find()
        try:
            await services.access.require(role, "SELECT", indexes)
            result = await _fitting(services, search, indexes, began, pin)
            if result.has_misfits:
                await catalog.refresh()
            if not result.has_misfits or all(map(catalog.is_current, indexes)):
                return result, indexes
        except OutdatedTable:
            await trio.sleep(_PAUSE_S * (2**attempt - 1))
            await catalog.refresh()
            if attempt:  # The replica may be the one that is behind.
                search = replace(search, staleness_ms=0)
        except SearchError as error:
            # The refusal may rest on a mapping or an index that has been replaced.
            if error.status not in (400, 403):
                raise
            await catalog.refresh()
            if all(map(catalog.is_current, indexes)):
                raise
    raise SearchError(503, "unavailable_shards_exception", "the mapping keeps changing")


async def _fitting(
    services: Services, search: Search, indexes: list[Index], began: float, pin: Pin | None
) -> SearchResult:
    """Search, and again with a shorter page if a scroll's page is too large for a reply."""
    while search.is_scroll and search.size > 1:
        budget = current()
        part = budget and budget.part()
        try:
            with Spending(part):
                return await services.coordinator.search(search, indexes, began, pin)
        except SearchError as error:
            if error.kind != HITS_TOO_LARGE:
                raise
        except OverBudget as error:
            if not error.is_memory or search.aggregations:
                raise
        if part:
            part.release(part.charged_bytes)
        search = replace(search, size=search.size // 2)
    return await services.coordinator.search(search, indexes, began, pin)


async def search_in(
    services: Services, role: str, search: Search, point: PointInTime
) -> SearchResult:
    """Search in a point in time."""
    find = partial(point.indexes, services.catalog)
    return (await _run(services, role, search, find, point.pin))[0]


async def run_call(
    call: Call, search: Search, pin: Pin | None = None
) -> tuple[SearchResult, list[Index]]:
    """Search the indexes of a call. Patterns skip those that its role cannot read."""
    if "search_type" in call.parameters:
        values.choice(call.parameters["search_type"], "search_type", ["query_then_fetch"])

    async def find() -> list[Index]:
        if boosted := ",".join(pattern for pattern, _ in search.index_boosts):
            await call.indexes(boosted, is_search=True)  # Raises a 404 for a misspelt name.
        indexes = await call.indexes(is_search=True)
        if "*" not in call.index and call.index not in ("", "_all"):
            return indexes
        return [
            index for index in indexes if await call.services.access.has(call.role, "SELECT", index)
        ]

    return await _run(call.services, call.role, search, find, pin)


async def _search(call: Call) -> Json:
    search = repeated_search(call.body, call.parameters)
    return await _answer(call, search or Search.read(call.json(), call.parameters))


async def _answer(call: Call, search: Search) -> Json:
    call.allow(search.timeout_s + MERGE_S)
    if search.pipeline is not None or search.is_hybrid:
        search = await pipelines.resolve(call, search)
    if "scroll" in call.parameters:
        return await _first_page(call, search)
    if search.pit is not None:
        if call.index or call.parameters.get("routing"):
            what = "indices" if call.index else "routing"
            raise invalid(f"[{what}] cannot be used with point in time")
        given = values.required(search.pit, "id", "pit")
        point = PointInTime.decode(given).kept_for(search.pit.get("keep_alive"))
        order = replace(
            search.order, has_tiebreak=True, is_shown=search.order.is_shown or bool(search.after)
        )
        result = await search_in(call.services, call.role, replace(search, order=order), point)
        return {"pit_id": given, **result.body}
    result, _ = await run_call(call, search)
    shards = result.body["_shards"]
    if shards["failed"]:
        text = f"partial results: {shards['failed']} of {shards['total']} shards failed"
        call.headers.append(("warning", f'299 PhantomDB "{text}"'))
    return result.body


async def _count(call: Call) -> Json:
    body = call.json(("query", "min_score")) | {"size": 0, "track_total_hits": True}
    found = await _answer(call, Search.read(body, call.parameters))
    return {"count": found["hits"]["total"]["value"], "_shards": found["_shards"]}


async def _validate(call: Call) -> Json:
    """Compile a query, and let the shards run it over no documents."""
    search = Search.read(call.json(("query",)), call.parameters)
    query = {"bool": {"filter": [{"match_none": {}}, search.query]}}
    try:
        result, _ = await run_call(call, replace(search, query=query, size=0, allows_partial=False))
    except SearchError as error:
        if error.status != HTTPStatus.BAD_REQUEST:
            raise
        return {"valid": False, "error": error.reason}
    return {"_shards": result.body["_shards"], "valid": True}


def _read_searches(call: Call) -> Iterator[tuple[Call, bytes]]:
    rest = lines(call.body)
    for number, line in enumerate(rest):
        if number == SEARCHES_MAX:
            raise illegal(f"a request has at most {SEARCHES_MAX} searches")
        header = dict(values.members(parse(line or b"{}"), "header", ("index", *_OF_MSEARCH)))
        named = values.one_or_many(header.pop("index", call.index), "index", PATTERNS_MAX)
        index = ",".join(values.text(name, "index") for name in named)
        if isinstance(states := header.get("expand_wildcards"), list):
            header["expand_wildcards"] = ",".join(values.text(state, "states") for state in states)
        parameters = call.parameters | {
            key: values.text(value, key) for key, value in header.items()
        }
        check_preference(parameters)
        if not (body := next(rest, b"")):
            raise illegal(f"search {number + 1} has a header but no body")
        yield replace(call, index=index, parameters=parameters, headers=[]), body


async def _answer_one_of_many(call: Call, body: bytes, whole: Budget) -> object:
    """Return the encoded response to one search of `_msearch`, which fails alone."""
    part = whole.part()
    try:
        with Spending(part):
            part.check_time()
            search = Search.read(parse(body), call.parameters)
            text = await encode(await _answer(call, search) | {"status": 200})
            part.release(part.charged_bytes)
            # The rest is left for encoding the whole reply.
            if whole.reply_bytes + len(text) > whole.limit_bytes // 2 - _ERRORS_BYTES:
                raise whole.memory_error()
            whole.charge(len(text))
            whole.reply_bytes += len(text)
    except (SearchError, PhantomError, OverBudget) as error:
        part.release(part.charged_bytes)
        return translated(error).body()
    return values.raw(text)


async def _msearch(call: Call) -> Json:
    budget = current() or Budget(trio.current_time)
    call.allow(TIMEOUT_MAX_S)
    searches, pacer = [], Pacer()
    for search in _read_searches(call):
        searches.append(search)
        await pacer.pause()
    responses: list[object] = [None] * len(searches)
    pending = iter(enumerate(searches))

    async def work() -> None:
        for at, (own, body) in pending:
            responses[at] = await _answer_one_of_many(own, body, budget)
            await trio.lowlevel.checkpoint()

    async with trio.open_nursery() as nursery:
        for _ in range(min(_SEARCHES_AT_ONCE, len(searches))):
            nursery.start_soon(work)
    call.allow(REQUEST_S)
    return {"took": int(1_000 * (trio.current_time() - call.began)), "responses": responses}


def for_scroll(call: Call, search: Search) -> Search:
    """Return a search whose pages can follow each other, in a point in time."""
    order = replace(search.order, has_tiebreak=True, shows_tiebreak=search.order.has_tiebreak)
    now_ms = call.services.now_ms()
    return replace(search, order=order, total_max=values.LONG_MAX, now_ms=now_ms, is_scroll=True)


async def _first_page(call: Call, search: Search) -> Json:
    if search.skip or search.after or search.pit or search.collapse or not search.size:
        raise invalid("a scroll takes no [from], [search_after], [pit], [collapse] or [size] of 0")
    if search.ranks_first:
        raise invalid("a scroll takes no [knn], [retriever] or [hybrid]")
    cursors, search = call.services.cursors, for_scroll(call, search)
    pin = cursors.new_pin(call.parameters["scroll"])
    result, indexes = await run_call(call, search, pin)
    point = PointInTime.opened(pin, indexes, result)
    return {"_scroll_id": cursors.keep_scroll(call.role, search, point, result), **result.body}


async def _scroll(call: Call) -> object:
    given = {"scroll_id": call.name or None} | call.parameters | call.json(("scroll", "scroll_id"))
    scroll_id = values.text(values.required(given, "scroll_id", "scroll"), "scroll_id")
    keep_alive = values.text(given["scroll"], "scroll") if "scroll" in given else None
    call.allow(TIMEOUT_MAX_S + REQUEST_S)  # A page has the timeout of the scroll's search.
    call.status, body = await call.services.cursors.next_page(call.role, scroll_id, keep_alive)
    return body


async def _clear_scroll(call: Call) -> Json:
    given = call.json(("scroll_id",)).get("scroll_id", call.name.split(","))
    ids = [
        values.text(scroll_id, "scroll_id")
        for scroll_id in values.one_or_many(given, "scroll_id", 1_000)
    ]
    freed = await call.services.cursors.clear(call.role, ids, call.services.topology.nodes)
    call.status = 200 if freed or "_all" in ids else 404
    return {"succeeded": True, "num_freed": freed}


async def _open_pit(call: Call) -> Json:
    call.json(())
    pin = call.services.cursors.new_pin(values.required(call.parameters, "keep_alive", "pit"))
    result, indexes = await run_call(call, Search(query={"match_none": {}}, size=0), pin)
    text = PointInTime.opened(pin, indexes, result).encode()
    # Elasticsearch's clients read `id`, and OpenSearch's `pit_id`.
    shards, now_ms = result.body["_shards"], call.services.now_ms()
    return {"id": text, "pit_id": text, "_shards": shards, "creation_time": now_ms}


async def _close_pit(call: Call) -> Json:
    body, cursors = call.json(("id", "pit_id")), call.services.cursors
    ids = values.one_or_many(body.get("pit_id") or values.required(body, "id", "pit"), "id", 1_000)
    freed = [await cursors.close(point) for point in [PointInTime.decode(pit_id) for pit_id in ids]]
    if "pit_id" in body:
        return {"pits": [{"successful": True, "pit_id": pit_id} for pit_id in ids]}
    call.status = 200 if any(freed) else 404
    return {"succeeded": True, "num_freed": sum(freed)}
