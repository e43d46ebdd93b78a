"""A search request, read from its body and its URL's parameters."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Self

from phantomdb.base.budget import REQUEST_S
from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Aggregation
from phantomdb.server.search.aggregations.reading import read_aggregations
from phantomdb.server.search.errors import illegal, malformed, unsupported
from phantomdb.server.search.query import pages, source
from phantomdb.server.search.query.compiler import Condition
from phantomdb.server.search.query.fusion import Fusion
from phantomdb.server.search.query.pages import WINDOW_MAX, Page
from phantomdb.server.search.query.sorting import KEYS_MAX
from phantomdb.server.search.values import INT_MAX, Json

TIMEOUT_DEFAULT_S = REQUEST_S
TIMEOUT_MAX_S = 300.0
#: The time after the timeout for building a reply from the shards that have answered.
MERGE_S = 3.0
_INNER_HITS_MAX = 10
_KNN_MAX = 10
_INDEX_BOOSTS_MAX = 256
_KEYS = (
    *pages.KEYS,
    *("query", "post_filter", "search_after", "aggs", "aggregations", "min_score", "pit"),
    *("timeout", "track_total_hits", "collapse", "indices_boost", "profile", "knn", "retriever"),
    "search_pipeline",
)
_DEFINITIONS = ("script_fields", "runtime_mappings")
_ABSENT = ("suggest", "rank", "rescore", "slice", *_DEFINITIONS)
#: The parameters that make a `query_string` query, with their names in it.
OF_TEXT = {
    "q": "query",
    "df": "default_field",
    **{name: name for name in ("default_operator", "analyzer", "analyze_wildcard", "lenient")},
}
PARAMETERS = (
    *(key for key in pages.KEYS if key not in ("fields", "highlight")),
    *(*source.PARAMETERS, *OF_TEXT, "timeout", "track_total_hits", "max_staleness"),
    *("typed_keys", "rest_total_hits_as_int", "allow_partial_search_results", "search_pipeline"),
)


@dataclass(frozen=True, slots=True)
class Collapse:
    """The field that groups hits, and the pages to show of each group, by name."""

    field: str
    inner_hits: dict[str, Page]

    @classmethod
    def read(cls, given: object) -> Self:
        """Read `collapse`."""
        known = ("field", "inner_hits", "max_concurrent_group_searches")
        body, inner = values.members(given, "collapse", known), {}
        name = values.text(values.required(body, "field", "collapse"), "field")
        for item in values.one_or_many(body.get("inner_hits", []), "inner_hits", _INNER_HITS_MAX):
            own = values.members(item, "inner_hits", ("name", *pages.KEYS))
            page = pages.read_page(own, {}, 3, pages.INNER_WINDOW_MAX)
            inner[values.text(values.required(own, "name", "inner_hits"), "name")] = page
        return cls(name, inner)


@dataclass(frozen=True, slots=True)
class Search(Page):
    """A validated request. Its queries are still JSON, since their meaning depends on a mapping."""

    query: object = field(default_factory=lambda: {"match_all": {}})
    #: `retrieval` resolves these two into `query`.
    knn: tuple[object, ...] = ()
    retriever: object = None
    #: The name or the body of a search pipeline, and then its method for a `hybrid` query.
    pipeline: object = None
    fusion: Fusion | None = None
    post_filter: object = None
    min_score: float | None = None
    #: Further conditions on the documents, such as a bucket's.
    scope: tuple[Condition, ...] = ()
    after: list[object] | None = None
    collapse: Collapse | None = None
    #: Patterns of indexes and aliases. The first that matches an index multiplies its scores.
    index_boosts: tuple[tuple[str, object], ...] = ()
    aggregations: tuple[Aggregation, ...] = ()
    #: The greatest total that is shown as exact; `None` shows none.
    total_max: int | None = WINDOW_MAX
    has_typed_keys: bool = False
    has_plain_total: bool = False
    timeout_s: float = TIMEOUT_DEFAULT_S
    allows_partial: bool = True
    staleness_ms: int = 0
    pit: Json | None = None
    #: The time that `now` means in all pages of a scroll; 0 is the time of the search.
    now_ms: int = 0
    #: Whether a page may have fewer hits than `size`, although more follow.
    is_scroll: bool = False
    #: Whether its hits will be deleted.
    is_delete: bool = False
    #: The forms that `compilation` keeps. A changed copy of the search starts without any.
    compiled: dict[object, object] = field(default_factory=dict, init=False, compare=False)

    @property
    def is_hybrid(self) -> bool:
        """Whether its query is OpenSearch's `hybrid`."""
        return isinstance(self.query, dict) and "hybrid" in self.query

    @property
    def ranks_first(self) -> bool:
        """Whether its query depends on the results of other searches."""
        return bool(self.knn) or self.retriever is not None or self.is_hybrid

    @classmethod
    def read(cls, given: object, parameters: Mapping[str, str]) -> Self:
        """Validate a request; raises a 400."""
        body = _with_parameters(given, parameters)
        page = pages.read_page(body, parameters, 10, WINDOW_MAX)
        if "aggs" in body and "aggregations" in body:
            raise malformed("a request has either [aggs] or [aggregations]")
        if "search_after" in body and (page.skip or "collapse" in body):
            raise illegal("[search_after] cannot be used with [from] or [collapse]")
        if "profile" in body:
            values.choice(body["profile"], "profile", ["false"])
        knn = values.one_or_many(body.get("knn", []), "knn", _KNN_MAX)
        if "retriever" in body and body.keys() & ("query", "knn", "sort", "search_after"):
            raise illegal(
                "[retriever] cannot be used with [query], [knn], [sort] or [search_after]"
            )
        flag = partial(values.flag, body)
        after, min_score, pit = body.get("search_after"), body.get("min_score"), body.get("pit")
        boosts = values.array(body.get("indices_boost", []), "indices_boost", _INDEX_BOOSTS_MAX)
        has_plain_total, stale = flag("rest_total_hits_as_int"), parameters.get("max_staleness")
        return cls(
            **page.options,
            query=body.get("query", {"match_none" if knn else "match_all": {}}),
            knn=tuple(knn),
            retriever=body.get("retriever"),
            pipeline=body.get("search_pipeline"),
            post_filter=body.get("post_filter"),
            min_score=None if min_score is None else values.number(min_score, "min_score"),
            after=None if after is None else values.array(after, "search_after", KEYS_MAX + 1),
            collapse=Collapse.read(body["collapse"]) if "collapse" in body else None,
            index_boosts=tuple(values.only_member(boost, "indices_boost") for boost in boosts),
            aggregations=read_aggregations(body.get("aggs", body.get("aggregations", {}))),
            total_max=_total_max(body.get("track_total_hits", has_plain_total or WINDOW_MAX)),
            has_typed_keys=flag("typed_keys"),
            has_plain_total=has_plain_total,
            timeout_s=_timeout_s(body.get("timeout", "-1")),
            allows_partial=flag("allow_partial_search_results", default=True),
            staleness_ms=0 if stale is None else int(values.duration_ms(stale, "max_staleness")),
            pit=None if pit is None else values.members(pit, "pit", ("id", "keep_alive")),
        )


def _with_parameters(given: object, parameters: Mapping[str, str]) -> Json:
    """Return a body with the URL's parameters, which override its keys."""
    # Log viewers send these as empty objects.
    members = values.members(given, "search").items()
    used = {key: value for key, value in members if value != {} or key not in _DEFINITIONS}
    for key in used.keys() & _ABSENT:
        raise unsupported(f"[{key}]")
    body = values.members(used, "search", _KEYS) | dict(parameters)
    if "sort" in parameters:
        keys = (item.rpartition(":") for item in parameters["sort"].split(","))
        body["sort"] = [{name: order} if name else order for name, _, order in keys]
    for key in parameters.keys() & ("stored_fields", "docvalue_fields"):
        body[key] = list(filter(None, parameters[key].split(",")))
    text = {OF_TEXT[key]: value for key, value in parameters.items() if key in OF_TEXT}
    if text and "query" not in text:
        raise illegal(f"the parameters [{', '.join(OF_TEXT)}] need [q]")
    return body | {"query": {"query_string": text}} if text else body


def _total_max(given: object) -> int | None:
    if isinstance(given, bool) or given in ("true", "false", ""):
        return values.LONG_MAX if values.boolean(given, "track_total_hits") else None
    most = values.integer(given, "track_total_hits", -1, INT_MAX)
    return None if most < 0 else most


def _timeout_s(given: object) -> float:
    if given in ("-1", -1):
        return TIMEOUT_DEFAULT_S
    return min(values.duration_ms(given, "timeout") / 1_000, TIMEOUT_MAX_S)
