"""Scrolls and points in time. Both pin one state on one replica of each shard.

A point in time is no more than its id, which names those replicas. A scroll also has a position,
which stays on the node that opened it; other nodes forward its requests. Ids are not trusted:
privileges are checked at each use, and a scroll serves only the role that opened it.
"""

import base64
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Self

import trio

from phantomdb.base.budget import Budget, OverBudget, Spending, charge
from phantomdb.base.errors import PhantomError
from phantomdb.base.world import Random
from phantomdb.server.search import values
from phantomdb.server.search.coordinator import (
    CLOSE_S,
    Coordinator,
    Pin,
    SearchResult,
    context_missing,
    shard_calls,
)
from phantomdb.server.search.encoding import encode
from phantomdb.server.search.errors import SearchError, illegal, translated
from phantomdb.server.search.indexes.catalog import Catalog, Index
from phantomdb.server.search.indexes.expressions import IndicesOptions
from phantomdb.server.search.query.request import MERGE_S, TIMEOUT_MAX_S, Search
from phantomdb.server.search.shards.peers import Disconnected, Peers
from phantomdb.server.search.values import Json

KEEP_MAX_MS = 24 * 3_600_000
SCROLLS_MAX = 500


def read_keep_ms(given: object) -> int:
    """Read `scroll` or `keep_alive`."""
    keep_ms = values.duration_ms(given, "keep_alive")
    if not 1 <= keep_ms <= KEEP_MAX_MS:
        raise illegal(f"Keep alive for request ({values.shown(given)}) must be from 1ms to 24h")
    return int(keep_ms)


@dataclass(frozen=True, slots=True)
class PointInTime:
    """A pin, and the name and table of each of its indexes."""

    pin: Pin
    tables: tuple[tuple[str, int], ...]
    #: The filters of the aliases by which it was opened, for each index that has some.
    filters: dict[str, list[Json]] = field(default_factory=dict)

    @classmethod
    def opened(cls, pin: Pin, indexes: Sequence[Index], result: SearchResult) -> Self:
        """Return the point in time that a search with `pin` has opened."""
        tables = tuple((index.name, index.oid) for index in indexes)
        filters = {index.name: list(index.filters) for index in indexes if index.filters}
        return cls(replace(pin, nodes=result.nodes), tables, filters)

    def encode(self) -> str:
        """Return its id."""
        nodes = [(*shard, node) for shard, node in (self.pin.nodes or {}).items()]
        fields = [self.pin.id, self.pin.keep_ms, nodes, self.tables]
        fields += [self.filters] if self.filters else []
        return base64.urlsafe_b64encode(values.dumps(fields)).decode()

    @classmethod
    def decode(cls, text: object) -> Self:
        """Read an id; raises a 400."""
        try:
            # `urlsafe_b64decode` would print a warning for the other alphabet's characters.
            encoded = base64.b64decode(str(text).replace("-", "+").replace("_", "/"))
            name, keep_ms, nodes, tables, *more = values.loads_untrusted(encoded)
            filters = {
                k: list(value) for k, value in values.members((more or [{}])[0], "id").items()
            }
            placed = {
                tuple(values.integer(number, "id") for number in shard): values.integer(
                    node, "id", 1
                )
                for *shard, node in nodes
            }
            pin = Pin(str(name), values.integer(keep_ms, "id", 1, KEEP_MAX_MS), placed)
            return cls(pin, tuple({str(index): int(oid) for index, oid in tables}.items()), filters)
        except SearchError, ValueError, TypeError:
            raise illegal(f"invalid id of a point in time: [{values.shown(text)}]") from None

    def kept_for(self, keep_alive: object) -> Self:
        """Return a copy with another `keep_alive`, if one is given."""
        if keep_alive is None:
            return self
        return replace(self, pin=replace(self.pin, keep_ms=read_keep_ms(keep_alive)))

    async def indexes(self, catalog: Catalog) -> list[Index]:
        """Return its indexes, or raise a 404 if one was deleted or has other shards now."""
        found = await catalog.resolve(
            [name for name, _ in self.tables], IndicesOptions(skips_missing=True)
        )
        pinned = self.pin.nodes or {}
        # With `routing`, it has pinned only some shards.
        shards = [
            tuple(at for at, group in enumerate(own.groups) if self.pin.node_of(own, group))
            for own in found
        ]
        is_same = [(index.name, index.oid) for index in found] == list(self.tables)
        if not is_same or not all(shards) or sum(map(len, shards)) != len(pinned):
            raise context_missing("one of its indexes was deleted")
        return [
            replace(index, filters=tuple(self.filters.get(index.name, ())), shards=own)
            for index, own in zip(found, shards, strict=True)
        ]


@dataclass(slots=True)
class _Scroll:
    role: str
    search: Search
    point: PointInTime
    ends_at: float
    lock: trio.Lock = field(default_factory=trio.Lock)


#: Runs a search in a point in time, if the role may read its indexes.
type SearchIn = Callable[[str, Search, PointInTime], Awaitable[SearchResult]]


class Cursors:
    """Keeps this node's scrolls, and closes pins. `search_in` must be set before use."""

    search_in: SearchIn

    def __init__(
        self, own: int, peers: Peers, coordinator: Coordinator, catalog: Catalog, random: Random
    ) -> None:
        self._own = own
        self._peers = peers
        self._coordinator = coordinator
        self._catalog = catalog
        self._random = random
        self._scrolls: dict[str, _Scroll] = {}
        peers.handlers["scroll"] = self._serve

    def new_pin(self, keep_alive: object) -> Pin:
        """Return a pin to open."""
        if len(self._scrolls) >= SCROLLS_MAX:
            reason = f"Trying to create too many scroll contexts. Must be at most [{SCROLLS_MAX}]."
            raise SearchError(429, "rejected_execution_exception", reason)
        return Pin(f"{self._own}-{self._random.randbytes(16).hex()}", read_keep_ms(keep_alive))

    def keep_scroll(
        self, role: str, search: Search, point: PointInTime, first: SearchResult
    ) -> str:
        """Remember a scroll after its first page, and return its id."""
        scroll = self._scrolls[point.pin.id] = _Scroll(role, search, point, 0)
        _advance(scroll, first)
        return point.pin.id

    def points(self) -> list[PointInTime]:
        """Return the points in time of the scrolls."""
        return [scroll.point for scroll in self._scrolls.values()]

    def forget_expired(self) -> None:
        """Drop the scrolls whose time is up. The core drops their pins by itself."""
        now = trio.current_time()
        self._scrolls = {
            name: scroll for name, scroll in self._scrolls.items() if scroll.ends_at > now
        }

    async def close(self, point: PointInTime) -> int:
        """Release a point in time, as far as its nodes answer. Returns how many shards did."""
        calls = []
        with suppress(SearchError):
            for index in await point.indexes(self._catalog):
                calls += shard_calls(index, {}, pin=point.pin)
        return await self._coordinator.close_pin(point.pin.id, calls)

    async def next_page(self, role: str, scroll_id: str, keep_alive: object) -> tuple[int, object]:
        """Return the status and the body of a scroll's next page."""
        body = {"role": role, "id": scroll_id, "keep_alive": keep_alive}
        with trio.move_on_after(TIMEOUT_MAX_S), suppress(Disconnected):
            status, text = await self._peers.call(_owner(scroll_id), "scroll", body)
            charge(len(text))
            return status, values.raw(text)
        raise context_missing(f"the node of scroll [{scroll_id}] does not answer")

    async def clear(self, role: str, scroll_ids: Sequence[str], nodes: Sequence[int]) -> int:
        """End scrolls; `_all` means a role's scrolls on all `nodes`. Returns the shards freed."""
        owned = [
            (n, scroll_id)
            for scroll_id in scroll_ids
            for n in (nodes if scroll_id == "_all" else [_owner(scroll_id)])
        ]
        freed = 0
        for node, scroll_id in owned:
            with trio.move_on_after(2 * CLOSE_S), suppress(PhantomError):
                body = {"role": role, "id": scroll_id, "clears": True}
                freed += await self._peers.call(node, "scroll", body)
        return freed

    async def _serve(self, call: Json) -> object:
        self.forget_expired()
        names = list(self._scrolls) if call["id"] == "_all" else [call["id"]]
        own = [
            name
            for name in names
            if name in self._scrolls and self._scrolls[name].role == call["role"]
        ]
        if call.get("clears"):
            ended = [self._scrolls.pop(name) for name in own]
            return sum([await self.close(scroll.point) for scroll in ended])
        try:
            if not own:
                raise context_missing(f"scroll [{call['id']}] has ended")
            return 200, await self._page(self._scrolls[own[0]], call["keep_alive"])
        except (SearchError, PhantomError, OverBudget) as failure:
            error = translated(failure)
            return error.status, values.dumps(error.body()).decode()

    async def _page(self, scroll: _Scroll, keep_alive: object) -> str:
        """Return the next page's JSON. The position moves only if that succeeds."""
        async with scroll.lock:
            scroll.point = scroll.point.kept_for(keep_alive)
            with Spending(Budget(trio.current_time, scroll.search.timeout_s + MERGE_S)):
                result = await self.search_in(scroll.role, scroll.search, scroll.point)
                text = (await encode({"_scroll_id": scroll.point.pin.id, **result.body})).decode()
            _advance(scroll, result)
            return text


def _advance(scroll: _Scroll, page: SearchResult) -> None:
    search = scroll.search
    after = search.order.position(page.last) if page.last else search.after
    scroll.search = replace(search, after=after, aggregations=())
    scroll.ends_at = trio.current_time() + scroll.point.pin.keep_ms / 1_000


def _owner(scroll_id: str) -> int:
    node, has_dash, _ = scroll_id.partition("-")
    if not (has_dash and node.isascii() and node.isdigit() and len(scroll_id) < 50):  # noqa: PLR2004
        raise illegal(f"Cannot parse scroll id [{values.shown(scroll_id)}]")
    return int(node)
