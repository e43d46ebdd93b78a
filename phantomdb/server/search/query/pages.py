"""Which hits a reply has, and what it shows of each. `top_hits` and `inner_hits` have the same."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from functools import lru_cache

from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.indexes.malformed import ignored_fields
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.query import fetching, source
from phantomdb.server.search.query.fetching import Fetch, WantedField
from phantomdb.server.search.query.highlighting import HighlightStyle, read_highlight
from phantomdb.server.search.query.sorting import Hit, Order
from phantomdb.server.search.query.source import SourceFilter
from phantomdb.server.search.values import Json

WINDOW_MAX = 10_000
#: The same for `top_hits` and `inner_hits`.
INNER_WINDOW_MAX = 100
KEYS = (
    *("from", "size", "sort", "_source", "track_scores", "version", "seq_no_primary_term"),
    *("explain", "highlight", *fetching.KEYS),
)
#: How many hits are merged or formatted between two pauses.
HITS_AT_ONCE = 256


@dataclass(frozen=True, slots=True)
class Page:
    """A range of the hits in some order, and the parts of each."""

    skip: int = 0
    size: int = 10
    order: Order = field(default_factory=Order)
    source: SourceFilter = field(default_factory=SourceFilter)
    fetch: Fetch = field(default_factory=Fetch)
    highlight: tuple[HighlightStyle, ...] = ()
    tracks_scores: bool = False
    shows_id: bool = True
    shows_version: bool = False
    shows_seq_no: bool = False

    @property
    def options(self) -> Json:
        """The fields of `Page`, by name."""
        return {name: getattr(self, name) for name in _OF_PAGE}

    @property
    def needs_source(self) -> bool:
        """Whether shards must send the documents."""
        return self.source.is_wanted or bool(self.fetch.wanted)

    async def show(
        self, hits: Sequence[Hit], definitions: Mapping[str, Definition], pacer: Pacer
    ) -> list[Json]:
        """Return hits as a reply has them. `definitions` are by the name of the index."""
        order, shown = self.order, []
        has_scores = self.tracks_scores or any(key.name == "_score" for key in order.keys)
        is_whole = self.source.is_whole
        columns: dict[str, dict[str, fetching.Column]] = {}
        for at, hit in enumerate(hits):
            name = hit.index_name
            definition = definitions[name]
            own: Json = {"_index": name, "_id": hit.id, "_score": hit.score if has_scores else None}
            if not self.shows_id:
                del own["_id"]
            elif hit.routing is not None:
                own["_routing"] = hit.routing
            if (
                definition.lenient_fields
                and self.shows_id
                and (ignored := await ignored_fields(definition, hit.source or "{}", pacer))
            ):
                own["_ignored"] = ignored
            if self.shows_version:
                own["_version"] = hit.version
            if self.shows_seq_no:
                own |= {"_seq_no": hit.seq_no, "_primary_term": 1}
            if hit.source is not None and self.source.is_wanted:
                own["_source"] = (
                    values.raw(hit.source) if is_whole else await self.source.apply(hit.source)
                )
            if hit.source is not None and self.fetch.wanted:
                if name not in columns:
                    columns[name] = self.fetch.columns(definition)
                if columns[name] and (
                    found := await fetching.fetch(hit.source, columns[name], pacer)
                ):
                    own["fields"] = found
            if order.is_shown:
                own["sort"] = order.show(hit, definition.fields)
            shown.append(own)
            if at % HITS_AT_ONCE == HITS_AT_ONCE - 1 or not is_whole:
                await pacer.pause()
        return shown


_OF_PAGE = tuple(field.name for field in fields(Page))
#: The keys and parameters that change the order of hits, or their parts. Many searches have none.
_OF_HITS = frozenset((*KEYS, *source.PARAMETERS)) - {"from", "size"}
_plain_page = lru_cache(maxsize=64)(Page)


def read_page(body: Json, parameters: Mapping[str, str], size: int, most: int) -> Page:
    """Read the `KEYS` of a body. `size` is the default, and `most` the limit on `from + size`."""
    skip = values.integer(body.get("from", 0), "from")
    size = values.integer(body.get("size", size), "size")
    check_window(skip + size, most)
    if _OF_HITS.isdisjoint(body) and _OF_HITS.isdisjoint(parameters):
        return _plain_page(skip, size)
    values.choice(body.get("explain", False), "explain", ["false"])
    shows_id = body.get("stored_fields") not in ("_none_", ["_none_"])
    names_source = "_source" in body or any(
        parameter in parameters for parameter in source.PARAMETERS
    )
    fetch = Fetch.read(body)
    is_stored = (
        "stored_fields" not in body or WantedField("stored_fields", "_source") in fetch.wanted
    )
    wanted = SourceFilter.read(body.get("_source", names_source or is_stored), parameters)
    if wanted.is_wanted and not shows_id:
        raise illegal("[stored_fields] cannot be disabled if [_source] is requested")
    return Page(
        skip=skip,
        size=size,
        order=Order.read(body["sort"]) if "sort" in body else Order(),
        source=wanted,
        fetch=fetch,
        highlight=read_highlight(body["highlight"]) if "highlight" in body else (),
        tracks_scores=values.flag(body, "track_scores"),
        shows_id=shows_id,
        shows_version=values.flag(body, "version"),
        shows_seq_no=values.flag(body, "seq_no_primary_term"),
    )


def check_window(end: int, most: int) -> None:
    """Raise a 400 if a page ends beyond a limit."""
    if end > most:
        raise illegal(
            f"Result window is too large, from + size must be less than or equal to: "
            f"[{most}] but was [{end}]. Use search_after or a scroll."
        )
