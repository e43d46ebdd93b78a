"""Compiles a search into the request for the shards of an index.

Clients repeat many searches byte for byte. Those are read once, and compiled once for each shape
of an index. No result is kept.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any, NamedTuple

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Round, compile_all
from phantomdb.server.search.errors import misfit
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.query.blending import Blends
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.details import HitDetails
from phantomdb.server.search.query.leaves import boolean, boosted, either
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.values import Json

#: The searches that are kept, the size of each body and of each compiled form, and their shapes.
_KEPT_MAX = 256
_BODY_BYTES_MAX = 2 << 10
_REQUEST_BYTES_MAX = 8 << 10
_SHAPES_MAX = 4


class CompiledSearch(NamedTuple):
    """A search of one index."""

    request: Json
    #: The values of the sort keys that the index lacks, by position.
    absent: dict[int, Any]
    details: HitDetails | None
    #: Whether the documents that its shards send may have a routing.
    has_routing: bool
    request_bytes: int
    #: Whether it holds for every index of the same shape, since it depends on no name or counts.
    is_general: bool
    blends: Blends


def repeated_search(body: bytes, parameters: Mapping[str, str]) -> Search | None:
    """Return the search that equal requests share; `None` if they cannot. Raises a 400."""
    size_bytes = len(body) + sum(map(len, parameters.values()))
    # An aggregation has the state of one run.
    if size_bytes > _BODY_BYTES_MAX or b'"agg' in body:
        return None
    return _read(body, tuple(parameters.items()))


@lru_cache(_KEPT_MAX)
def _read(body: bytes, parameters: tuple[tuple[str, str], ...]) -> Search | None:
    given = values.members(values.loads_untrusted(body) if body.strip() else {}, "body")
    search = Search.read(given, dict(parameters))
    return None if search.aggregations else search


def compiled_for(
    search: Search, index: Index, now_ms: Callable[[], int], round_: Round
) -> CompiledSearch:
    """Like `compile_search`, but keep a result that holds for the search's later runs."""
    key = index.definition.shape, round_.shard_count == 1
    if not index.filters and isinstance(kept := search.compiled.get(key), CompiledSearch):
        return kept
    reads_clock = False

    def noted_now_ms() -> int:
        nonlocal reads_clock
        reads_clock = True
        return now_ms()

    own = compile_search(search, index, noted_now_ms, round_)
    is_lasting = own.is_general and not (reads_clock or own.details or search.aggregations)
    if is_lasting and own.request_bytes <= _REQUEST_BYTES_MAX:
        if len(search.compiled) >= _SHAPES_MAX:
            search.compiled.clear()
        search.compiled[key] = own
    return own


def _scoped(query: Json, search: Search, index: Index | None, compiler: Compiler) -> Json:
    """Add a search's scope, the filters of aliases and the index's boost to its query."""
    filters = [*(build(compiler) for build in search.scope), *compiler.alias_filters]
    query = boolean({"must": [query], "filter": filters}) if filters else query
    for pattern, boost in search.index_boosts:
        if index is None or values.select([pattern], [index.name, *index.definition.aliases]):
            return boosted(query, boost)
    return query


def compile_search(
    search: Search, index: Index | None, now_ms: Callable[[], int], round_: Round
) -> CompiledSearch:
    """Compile a search for an index. Without one, the search is only validated."""
    definition = index.definition if index else Definition.empty({})
    fields = definition.fields
    compiler = Compiler(index.name if index else "", definition, now_ms)
    compiler.is_delete = search.is_delete
    compiler.nearest_count = max(search.skip + search.size, compiler.nearest_count)
    if index and index.filters:
        compiler.alias_filters = [either([compiler.compile(query) for query in index.filters])]
        compiler.inner_hits.clear()
    query = compiler.compile(search.query)
    post_filter = None if search.post_filter is None else compiler.compile(search.post_filter)
    has_details = search.highlight or compiler.inner_hits
    details = HitDetails(search, compiler, index.checker, query) if index and has_details else None
    details = details if details and details.is_wanted else None
    has_metadata = bool(definition.routing_fields or definition.lenient_fields) and search.shows_id
    skip = search.skip if round_.shard_count == 1 else 0
    request: Json = {
        "query": _scoped(query, search, index, compiler),
        "skip": skip,
        "size": search.skip + search.size - skip if search.size else 0,
        "source": search.needs_source or details is not None or has_metadata,
        "track_scores": search.tracks_scores,
        "aggs": compile_all(search.aggregations, compiler, round_),
    }
    search.fetch.columns(definition)
    if index and search.collapse:
        field = fields.get(search.collapse.field)
        if field is None or not field.has_column or field.type in ("date", "boolean"):
            raise misfit(f"cannot collapse by [{search.collapse.field}]: not a keyword or number")
    if post_filter is not None:
        request["post_filter"] = post_filter
    if details and details.for_core:
        request["inner"] = details.for_core
    if search.min_score is not None:
        request["min_score"] = search.min_score
    order, absent = search.order.compile(compiler, search.after) if index else ({}, {})
    request |= order
    return CompiledSearch(
        request,
        absent,
        details,
        has_routing=bool(definition.routing_fields),
        request_bytes=len(values.dumps(request)),
        is_general=not (
            compiler.has_used_name
            or compiler.alias_filters
            or search.index_boosts
            or compiler.blends
        ),
        blends=compiler.blends,
    )
