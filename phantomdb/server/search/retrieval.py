"""The parts of a request that rank documents across shards first: `knn`, `retriever` and `hybrid`.

Each takes a search of its own. Its hits then enter the request's query as given documents with
given scores, so sorting, paging and aggregations work as for any query.
"""

from collections.abc import Awaitable, Callable, Sequence

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.query.compiler import RankedDocuments
from phantomdb.server.search.query.fusion import QUERIES_MAX, RANK_CONSTANT, Fusion
from phantomdb.server.search.query.pages import WINDOW_MAX
from phantomdb.server.search.query.request import Search
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.query.source import SourceFilter
from phantomdb.server.search.query.spatial import NEAREST_MAX, OF_KNN
from phantomdb.server.search.values import Json

RETRIEVERS_MAX = 16


class Retrieval:
    """Resolves the retrievers of one request."""

    def __init__(
        self, search: Search, run: Callable[[Search], Awaitable[Sequence[Hit]]], shard_count: int
    ) -> None:
        """`run` returns the hits of a search."""
        self._search = search
        self._run = run
        self._shard_count = shard_count
        self._count = 0

    async def query(self) -> object:
        """Return the query that stands for the request's `query`, `knn` and `retriever`."""
        search = self._search
        if search.retriever is not None:
            return await self._retrieve(search.retriever, [])
        query = await self._hybrid() if search.is_hybrid else search.query
        nearest = [await self._retrieve({"knn": knn}, []) for knn in search.knn]
        return {"bool": {"should": [query, *nearest]}}

    async def _retrieve(self, given: object, filters: list[object]) -> object:
        self._count += 1
        if self._count > RETRIEVERS_MAX:
            raise illegal(f"a request has at most {RETRIEVERS_MAX} retrievers")
        kind, body = values.only_member(given, "retriever")
        own = values.members(body, kind).get("filter") or []
        filters = [*filters, *values.one_or_many(own, "filter", WINDOW_MAX)]
        if kind == "standard":
            query = values.members(body, kind, ("query", "filter")).get("query", {"match_all": {}})
            return {"bool": {"must": query, "filter": filters}}
        if kind == "knn":
            return await self._nearest(values.members(body, kind, OF_KNN) | {"filter": filters})
        if kind == "rrf":
            known = ("retrievers", "filter", "rank_constant", "rank_window_size")
            return await self._rank_fusion(values.members(body, kind, known), filters)
        raise unsupported(f"the retriever [{values.shown(kind)}]")

    async def _best(
        self, query: object, size: int, post_filter: object = None
    ) -> dict[tuple[str, str], float]:
        search = self._search
        own = Search(
            query=query,
            post_filter=post_filter,
            size=size,
            shows_id=False,
            source=SourceFilter(is_wanted=False),
            timeout_s=search.timeout_s,
            allows_partial=search.allows_partial,
            staleness_ms=search.staleness_ms,
            is_delete=search.is_delete,
        )
        return {(hit.index_name, hit.key): hit.score or 0.0 for hit in await self._run(own)}

    async def _nearest(self, body: Json) -> object:
        values.required(body, "field", "knn")
        count = values.integer(body.get("k", self._search.size or 10), "k", 1, NEAREST_MAX)
        query = {"knn": body | {"k": count}}
        return (
            query if self._shard_count <= 1 else RankedDocuments.of(await self._best(query, count))
        )

    def _window(self, body: Json, key: str, least: int = 1) -> int:
        """Return how many hits of each query are combined."""
        end = max(self._search.skip + self._search.size, 1)
        return values.integer(body.get(key, max(end, least)), key, end, WINDOW_MAX)

    async def _rank_fusion(self, body: Json, filters: list[object]) -> object:
        window = self._window(body, "rank_window_size", 10)
        constant = values.integer(body.get("rank_constant", RANK_CONSTANT), "rank_constant", 1)
        given = _queries(body, "retrievers", "rrf", RETRIEVERS_MAX)
        queries = [await self._retrieve(retriever, filters) for retriever in given]
        return await self._fused(queries, window, Fusion(rank_constant=constant))

    async def _hybrid(self) -> object:
        search = self._search
        _, given = values.only_member(search.query, "query")
        body = values.members(given, "hybrid", ("queries", "pagination_depth"))
        queries = _queries(body, "queries", "hybrid", QUERIES_MAX)
        window = self._window(body, "pagination_depth")
        if search.fusion:
            return await self._fused(queries, window, search.fusion)
        if search.size or search.aggregations:
            raise illegal("[hybrid] needs a [search_pipeline] that says how to combine its scores")
        return {"bool": {"should": queries}}

    async def _fused(self, queries: list[object], window: int, fusion: Fusion) -> object:
        """Matches beyond the window have the score 0. They count for totals and aggregations."""
        rankings = [await self._best(query, window, self._search.post_filter) for query in queries]
        matches = {"bool": {"should": queries, "boost": 0}}
        return {"bool": {"should": [RankedDocuments.of(fusion.combine(rankings)), matches]}}


def _queries(body: Json, key: str, what: str, most: int) -> list[object]:
    if not (given := values.array(values.required(body, key, what), key, most)):
        raise illegal(f"[{key}] cannot be empty")
    return given
