"""The cache's background work: refreshing settings, sweeping, and enforcing `maxmemory`.

Every node with a listener reports to the others. The one with the lowest ID sweeps and evicts for
all. During a partition there may be two, which is harmless.
"""

from collections.abc import Callable

import trio

from phantomdb.core.resp import Resp
from phantomdb.core.sql.pool import Pool
from phantomdb.server.redis import events
from phantomdb.server.redis.peers import Peers, Values, integers, strings
from phantomdb.server.redis.shortcut import ShortcutUsers
from phantomdb.server.redis.space.eviction import Evictor
from phantomdb.server.redis.space.settings import Settings
from phantomdb.server.redis.space.sweeper import Sweeper
from phantomdb.server.redis.store.keyspace import Store
from phantomdb.server.redis.store.tables import HASH_BYTES

#: The interval of reports and of eviction while there is a `maxmemory`, and without one.
LIMITED_S = 0.1
UNLIMITED_S = 1.0
#: The interval of measurements while writes are refused.
FULL_S = 0.3
SWEEP_S = 2.0
#: Settings are read again, and sizes measured again, in case a message was lost.
REFRESH_S = 10.0


class Maintenance:
    """The rounds of the tasks that the service repeats."""

    def __init__(self, resp: Resp, pool: Pool, store: Store, peers: Peers) -> None:
        self._resp = resp
        self._store = store
        self._peers = peers
        self.settings = Settings(pool, store.tables)
        self.shortcut_users = ShortcutUsers(resp, peers)
        self._sweeper = Sweeper(pool, store)
        self._evictor = Evictor(pool, store, self._uses, self._sweeper.large_bytes)
        self._reported_bytes = 0
        self._changed = trio.Event()
        #: Called after the settings or the bindings have been applied.
        self.on_change: Callable[[], None] = lambda: None
        peers.handlers |= {"report": self._on_report, "settings": self._on_settings}
        peers.handlers["uses"] = self._on_uses

    async def load(self) -> None:
        """Read the settings."""
        await self.settings.read()
        self._apply()
        await self._store.tables.read_shards()

    async def change(self, values: dict[str, str]) -> None:
        """Store settings, and apply them on all nodes."""
        await self.settings.write(values)
        self._apply()
        pairs = self.settings.values.items()
        await self._peers.ask("settings", [part.encode() for pair in pairs for part in pair])

    def report(self) -> None:
        """Send the bytes written since the last report, and whether writes are refused."""
        written_bytes = self._store.counts.bytes_written + self._resp.counters()["bytes_written"]
        new_bytes, self._reported_bytes = written_bytes - self._reported_bytes, written_bytes
        self._evictor.add_written(new_bytes)
        self._peers.notify(
            "report", [new_bytes, int(self._peers.is_first()), int(self._store.is_full)]
        )

    async def evict(self) -> None:
        """Enforce the limit, if that is this node's job."""
        if self.settings.limit.size_bytes and self._peers.is_first():
            is_full = await self._evictor.step(self.settings.limit)
            self._configure(is_full=is_full)
        else:
            self._evictor.invalidate()

    async def sweep_keys(self) -> None:
        """Delete expired keys, if that is this node's job."""
        for number in await self._swept():
            is_awaited = "expired" in self._store.published_events
            await self._sweeper.sweep_keys(number, is_awaited=is_awaited)

    async def sweep_items(self) -> None:
        """Delete orphaned items, if that is this node's job."""
        for number in await self._swept():
            await self._sweeper.sweep_items(number)

    async def _swept(self) -> list[int]:
        return await self._store.tables.databases() if self._peers.is_first() else []

    def report_interval_s(self) -> float:
        """Return the pause before the next `report`."""
        return LIMITED_S if self.settings.limit.size_bytes else UNLIMITED_S

    def eviction_interval_s(self) -> float:
        """Return the pause before the next `evict`."""
        return FULL_S if self._store.is_full else self.report_interval_s()

    async def wait_for_change(self) -> None:
        """Return once the settings have been applied again."""
        await self._changed.wait()

    def _tracks_uses(self) -> bool:
        return self.settings.values["maxmemory-policy"].endswith(("lru", "lfu"))

    def _apply(self) -> None:
        self._store.published_events = events.enabled_by(self.settings.event_flags)
        if "del" in self._store.published_events:
            self.shortcut_users.close_all()
        self._evictor.invalidate()
        self._configure(is_full=self._store.is_full)
        self.on_change()
        self._changed.set()
        self._changed = trio.Event()

    def _configure(self, *, is_full: bool) -> None:
        self._store.is_full = is_full and self.settings.limit.size_bytes > 0
        # The shortcut publishes no events. While the cache is full, it passes on SET and INCR.
        needs_writes = self._store.is_full or bool(self._store.published_events & {"set", "new"})
        self._resp.configure(is_full=needs_writes, tracks_uses=self._tracks_uses())
        self._store.touch = self._resp.touch if self._tracks_uses() else None

    async def _uses(self, ids: list[bytes]) -> list[tuple[int, int]]:
        """Return each key's latest use and highest frequency on any node."""
        uses = self._resp.uses(ids)
        for answer in await self._peers.ask("uses", [row_id[:HASH_BYTES] for row_id in ids]):
            numbers = integers(answer)
            if len(numbers) == 2 * len(ids):
                both = zip(uses, numbers[::2], numbers[1::2], strict=True)
                uses = [(min(own[0], idle), max(own[1], often)) for own, idle, often in both]
        return uses

    def _on_uses(self, _peer: int, values: Values) -> Values:
        ids = [key_hash for key_hash in strings(values) if len(key_hash) == HASH_BYTES]
        return [number for use in self._resp.uses(ids) for number in use]

    def _on_report(self, _peer: int, values: Values) -> None:
        written_bytes, is_first, is_full, *_ = integers(values)
        self._evictor.add_written(written_bytes)
        if is_first and not self._peers.is_first() and bool(is_full) != self._store.is_full:
            self._configure(is_full=bool(is_full))

    def _on_settings(self, _peer: int, values: Values) -> None:
        texts = [value.decode() for value in strings(values)]
        self.settings.adopt(dict(zip(texts[::2], texts[1::2], strict=True)))
        self._apply()
