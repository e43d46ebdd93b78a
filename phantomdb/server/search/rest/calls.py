"""The arguments of a route, and how routes are declared and found."""

import math
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from urllib.parse import parse_qsl, unquote

import trio

from phantomdb.base.budget import set_time_limit
from phantomdb.base.world import Random
from phantomdb.core import Node
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.search import values
from phantomdb.server.search.cluster_settings import ClusterSettings
from phantomdb.server.search.coordinator import Coordinator
from phantomdb.server.search.cursors import Cursors
from phantomdb.server.search.errors import SearchError, illegal, unsupported
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.catalog import Catalog, Index
from phantomdb.server.search.indexes.expressions import IndicesOptions
from phantomdb.server.search.indexes.lifecycle import Lifecycle
from phantomdb.server.search.indexes.sessions import Sessions
from phantomdb.server.search.rest.access import Access
from phantomdb.server.search.retention.rollover import Rollovers
from phantomdb.server.search.shards.executor import QueryExecutor
from phantomdb.server.search.shards.topology import Topology
from phantomdb.server.search.values import Json

#: The largest body after decompression. The reactor has the same limit before it.
BODY_BYTES_MAX = 100 << 20
#: The largest body that is parsed as one JSON value, which cannot be done in slices.
JSON_BYTES_MAX = 4 << 20
PATTERNS_MAX = 256
#: Clients repeat a few paths and query strings, so this many of each are kept parsed.
_PARSED_MAX = 64
#: Parameters of every route, and of the routes that take patterns of indexes.
COMMON = ("pretty", "human", "error_trace", "filter_path")
OF_PATTERNS = ("ignore_unavailable", "allow_no_indices", "expand_wildcards")
_OF_SELECTION = frozenset((*OF_PATTERNS, "routing"))
_STATES = ("open", "closed", "hidden", "none", "all")
#: Parameters about waiting for Elasticsearch's master or replicas. A majority is always awaited.
OF_WAITING = ("timeout", "master_timeout", "cluster_manager_timeout", "wait_for_active_shards")


@dataclass(frozen=True, slots=True)
class Services:
    """The parts of a node that routes use."""

    node: Node
    catalog: Catalog
    sessions: Sessions
    lifecycle: Lifecycle
    rollovers: Rollovers
    settings: ClusterSettings
    access: Access
    topology: Topology
    executor: QueryExecutor
    coordinator: Coordinator
    cursors: Cursors
    metrics: SearchMetrics
    random: Random
    now_ms: Callable[[], int]


@dataclass(slots=True)
class Call:
    """A request of an authenticated role. A route may set the reply's `status` and `headers`."""

    services: Services
    role: str
    method: str
    #: The path's segment with the indexes, and its last segment if that is variable.
    index: str
    name: str
    parameters: dict[str, str]
    body: bytes
    #: When it arrived, on trio's clock.
    began: float
    #: If set, a spent budget leaves the outcome unknown.
    may_have_written: bool = False
    status: int = 200
    headers: list[tuple[str, str]] = field(default_factory=list)

    def allow(self, seconds: float) -> None:
        """Set the request's deadline to so many seconds from now."""
        set_time_limit(round(trio.current_time() - self.began, 1) + seconds)

    def begin_writing(self) -> None:
        """Lift the deadline: stopping halfway helps nobody, and each statement has its own."""
        self.may_have_written = True
        self.allow(math.inf)

    def json(self, known: Sequence[str] | None = None) -> Json:
        """Return the body, an object with `known` keys. No body counts as an empty object."""
        return values.members(parse(self.body) if self.body.strip() else {}, "body", known)

    def names(self) -> list[str]:
        """Return the names or patterns in the path's last segment. None means all."""
        return values.array((self.name or "*").split(","), "name", PATTERNS_MAX)

    def flag(self, name: str, *, default: bool = False) -> bool:
        """Return a boolean parameter."""
        return values.boolean(self.parameters[name], name) if name in self.parameters else default

    def patterns(self, text: str | None = None) -> list[str]:
        """Return the list of indexes in the path, or in `text`. An empty one means all of them."""
        named = (self.index if text is None else text) or "_all"
        return values.array(named.rstrip(",").split(","), "index", PATTERNS_MAX)

    async def indexes(
        self,
        text: str | None = None,
        *,
        is_search: bool = False,
        takes_aliases: bool = True,
        default_states: str = "open",
    ) -> list[Index]:
        """Return the indexes that `patterns` selects. A search may use the cached view."""
        # The usual search names one index, to which no option applies.
        named = self.services.catalog.indexes.get(self.index if text is None else text)
        if named and is_search and _OF_SELECTION.isdisjoint(self.parameters):
            return [named]

        patterns = self.patterns(text)
        if not is_search:
            await self.services.catalog.refresh()
        given = self.parameters.get("expand_wildcards", default_states).split(",")
        states = {values.choice(state, "expand_wildcards", _STATES) for state in given}
        options = IndicesOptions(
            skips_missing=self.flag("ignore_unavailable"),
            allows_none=self.flag("allow_no_indices", default=True),
            states=_STATES if "all" in states else states,
            takes_aliases=takes_aliases,
            is_search=is_search,
        )
        return await self.services.catalog.resolve(
            patterns,
            options,
            routings=routing.read_list(self.parameters.get("routing", "")),
            may_be_stale="max_staleness" in self.parameters,
        )


def parse(text: bytes) -> object:
    """Parse a body or one of its lines."""
    if len(text) > JSON_BYTES_MAX:
        raise SearchError(413, "illegal_argument_exception", "a JSON value has at most 4 MiB")
    return values.loads_untrusted(text)


def lines(body: bytes) -> Iterator[bytes]:
    """Yield the lines of newline-delimited JSON, which must end with a newline."""
    if not body.endswith(b"\n"):
        raise illegal("The request must have a body that is terminated by a newline [\\n]")
    start = 0
    while start < len(body):
        end = body.index(b"\n", start)
        yield body[start:end].strip()
        start = end + 1


#: Returns the body of the reply: text for `_cat`, or a value for JSON.
type Handler = Callable[[Call], Awaitable[object]]


@dataclass(frozen=True, slots=True)
class Route:
    """A handler, with the parameters that it reads."""

    handler: Handler
    parameters: frozenset[str]


class Router:
    """Routes by path and method. In a path, `{index}` comes first, and `*` last."""

    def __init__(self) -> None:
        self._routes: dict[tuple[str, ...], dict[str, Route]] = {}
        #: Returns a request's route, and its segments `{index}` and `*`. Raises a 400 or a 405.
        self.find = lru_cache(_PARSED_MAX)(self._find)

    def add(self, methods: str, paths: str, handler: Handler, *parameters: str) -> None:
        """Add a handler for several methods and paths, each separated by spaces."""
        route = Route(handler, frozenset((*COMMON, *parameters)))
        for path in paths.split():
            by_method = self._routes.setdefault(tuple(filter(None, path.split("/"))), {})
            by_method |= dict.fromkeys(methods.split(), route)

    def _find(self, method: str, path: str) -> tuple[Route, str, str]:
        try:
            parts = [unquote(segment, errors="strict") for segment in path.split("/") if segment]
        except UnicodeDecodeError:
            raise illegal("the path is not UTF-8") from None
        has_index = bool(parts) and (parts[0] == "_all" or not parts[0].startswith("_"))
        shape = ("{index}", *parts[1:]) if has_index else tuple(parts)
        by_method, name = self._routes.get(shape) if shape[-1:] != ("*",) else None, ""
        if by_method is None and len(parts) > 1:
            by_method, name = self._routes.get((*shape[:-1], "*")), parts[-1]
        uri = f"uri [{values.shown(path)}] and method [{method}]"
        if by_method is None:
            raise illegal(f"no handler found for {uri}")
        route = by_method.get("GET" if method == "HEAD" else method)
        if route is None:
            reason = f"Incorrect HTTP method for {uri}, allowed: [{', '.join(by_method)}]"
            raise SearchError(405, "illegal_argument_exception", reason)
        return route, parts[0] if has_index else "", name


@lru_cache(_PARSED_MAX)
def _parse_query(query: str) -> Sequence[tuple[str, str]]:
    return parse_qsl(query, keep_blank_values=True, errors="strict")


def read_parameters(query: str, route: Route) -> dict[str, str]:
    """Parse a query string; raises a 400 for a parameter that the route does not read."""
    try:
        parameters = dict(_parse_query(query)) if query else {}
    except UnicodeDecodeError:
        raise illegal("the query string is not UTF-8") from None
    for name in parameters.keys() - route.parameters:
        raise illegal(f"request contains unrecognized parameter: [{values.shown(name)}]")
    check_preference(parameters)
    return parameters


def check_preference(parameters: dict[str, str]) -> None:
    """Refuse a `preference` that would leave shards out. The others choose among equal replicas."""
    if (given := parameters.get("preference", "")).startswith("_shards"):
        raise unsupported(f"the preference [{values.shown(given)}]")
