"""A search request, read from its body and its URL's parameters."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Self

from phantomdb.base.budget import REQUEST_S
from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Aggregation
from phantomdb.server.search.aggregations.reading import read_aggregations
from phantomdb.server.search.errors import illegal, malformed
from phantomdb.server.search.query import source
from phantomdb.server.search.query.sorting import KEYS_MAX, Order
from phantomdb.server.search.query.source import SourceFilter
from phantomdb.server.search.values import INT_MAX, Json

WINDOW_MAX = 10_000
TIMEOUT_DEFAULT_S = REQUEST_S
TIMEOUT_MAX_S = 300.0
#: The time after the timeout for building a reply from the shards that have answered.
MERGE_S = 3.0
#: The keys of a body that a URL's parameter can override.
_SHARED = (
    *("from", "size", "timeout", "track_total_hits", "track_scores"),
    *("version", "seq_no_primary_term"),
)
_KEYS = (
    *_SHARED,
    *("query", "post_filter", "sort", "search_after", "_source", "aggs", "aggregations"),
    *("min_score", "pit"),
)
PARAMETERS = (
    *_SHARED,
    *source.PARAMETERS,
    *("sort", "typed_keys", "rest_total_hits_as_int", "allow_partial_search_results"),
    "max_staleness",
)


@dataclass(frozen=True, slots=True)
class Search:
    """A validated request. Its queries are still JSON, since their meaning depends on a mapping."""

    query: object = field(default_factory=lambda: {"match_all": {}})
    post_filter: object = None
    min_score: float | None = None
    skip: int = 0
    size: int = 10
    order: Order = field(default_factory=Order)
    after: list[object] | None = None
    source: SourceFilter = field(default_factory=SourceFilter)
    aggregations: tuple[Aggregation, ...] = ()
    #: The greatest total that is shown as exact; `None` shows none.
    total_max: int | None = WINDOW_MAX
    tracks_scores: bool = False
    shows_version: bool = False
    shows_seq_no: bool = False
    has_typed_keys: bool = False
    has_plain_total: bool = False
    timeout_s: float = TIMEOUT_DEFAULT_S
    allows_partial: bool = True
    staleness_ms: int = 0
    pit: Json | None = None
    #: The time that `now` means in all pages of a scroll; 0 is the time of the search.
    now_ms: int = 0

    @classmethod
    def read(cls, given: object, parameters: Mapping[str, str]) -> Self:
        """Validate a request; raises a 400."""
        body = values.members(given, "search", _KEYS) | dict(parameters)
        if "sort" in parameters:
            keys = (it.rpartition(":") for it in parameters["sort"].split(","))
            body["sort"] = [{name: order} if name else order for name, _, order in keys]
        skip = values.integer(body.get("from", 0), "from")
        size = values.integer(body.get("size", 10), "size")
        if skip + size > WINDOW_MAX:
            raise illegal(
                f"Result window is too large, from + size must be less than or equal to: "
                f"[{WINDOW_MAX}] but was [{skip + size}]. Use search_after or a scroll."
            )
        if "aggs" in body and "aggregations" in body:
            raise malformed("a request has either [aggs] or [aggregations]")
        if "search_after" in body and skip:
            raise illegal("[from] must be 0 when [search_after] is used")

        def flag(name: str, *, default: bool = False) -> bool:
            return values.boolean(body[name], name) if name in body else default

        after, min_score, pit = body.get("search_after"), body.get("min_score"), body.get("pit")
        has_plain_total = flag("rest_total_hits_as_int")
        return cls(
            query=body.get("query", {"match_all": {}}),
            post_filter=body.get("post_filter"),
            min_score=None if min_score is None else values.number(min_score, "min_score"),
            skip=skip,
            size=size,
            order=Order.read(body["sort"]) if "sort" in body else Order(),
            after=None if after is None else values.array(after, "search_after", KEYS_MAX + 1),
            source=SourceFilter.read(body.get("_source", True), parameters),
            aggregations=read_aggregations(body.get("aggs", body.get("aggregations", {}))),
            total_max=_total_max(body.get("track_total_hits", has_plain_total or WINDOW_MAX)),
            tracks_scores=flag("track_scores"),
            shows_version=flag("version"),
            shows_seq_no=flag("seq_no_primary_term"),
            has_typed_keys=flag("typed_keys"),
            has_plain_total=has_plain_total,
            timeout_s=_timeout_s(body.get("timeout", "-1")),
            allows_partial=flag("allow_partial_search_results", default=True),
            staleness_ms=int(values.duration_ms(body.get("max_staleness", "0s"), "max_staleness")),
            pit=None if pit is None else values.members(pit, "pit", ("id", "keep_alive")),
        )


def _total_max(given: object) -> int | None:
    if isinstance(given, bool) or given in ("true", "false", ""):
        return values.LONG_MAX if values.boolean(given, "track_total_hits") else None
    most = values.integer(given, "track_total_hits", -1, INT_MAX)
    return None if most < 0 else most


def _timeout_s(given: object) -> float:
    if given in ("-1", -1):
        return TIMEOUT_DEFAULT_S
    return min(values.duration_ms(given, "timeout") / 1_000, TIMEOUT_MAX_S)
