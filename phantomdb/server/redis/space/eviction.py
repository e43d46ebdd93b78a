"""Keeps the stored bytes of keys near `maxmemory`, with Redis's eight policies.

Nodes report the bytes that they write. Once those could exceed the limit, the databases are
measured, and the worst keys of random samples are deleted. The limit is soft, because writes do not
wait.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import cast

from phantomdb.core.sql.pool import Pool
from phantomdb.server.redis.space.settings import MemoryLimit
from phantomdb.server.redis.space.usage import SIZE, measure
from phantomdb.server.redis.store.keyspace import Store
from phantomdb.server.redis.store.tables import HASH_BYTES, LIVE, keys_table

#: For row IDs, the milliseconds since their last use and their logarithmic frequency.
type Uses = Callable[[list[bytes]], Awaitable[list[tuple[int, int]]]]

#: The keys of one sample. Of each `maxmemory-samples` of them, one may be evicted.
SAMPLE_KEYS = 512


@dataclass(frozen=True, slots=True)
class Candidate:
    """A key that may be evicted."""

    number: int
    id: bytes
    version: int
    size_bytes: int
    expires: int | None
    idle_ms: int = 0
    frequency: int = 0


def victims(sample: Sequence[Candidate], limit: MemoryLimit, excess_bytes: int) -> list[Candidate]:
    """Return the worst keys of a sample, and no more than cover the excess."""
    badness: Callable[[Candidate], tuple[int, ...]] = {
        "lru": lambda key: (-key.idle_ms,),
        "lfu": lambda key: (key.frequency, -key.idle_ms),
        "ttl": lambda key: (key.expires or 0,),
        "random": lambda key: (key.version,),
    }[limit.policy.partition("-")[2]]
    # Far beyond the limit, catching up with the writers matters more than the best choice.
    samples = min(limit.samples, 2) if excess_bytes > limit.size_bytes else limit.samples
    chosen: list[Candidate] = []
    for candidate in sorted(sample, key=badness)[: max(1, len(sample) // samples)]:
        if excess_bytes <= 0:
            break
        chosen.append(candidate)
        excess_bytes -= candidate.size_bytes
    return chosen


class Evictor:
    """Enforces the limit for the cluster."""

    def __init__(self, pool: Pool, store: Store, uses: Uses, large_bytes: dict[int, int]) -> None:
        self._pool = pool
        self._store = store
        self._uses = uses
        self._large_bytes = large_bytes
        #: The last measurement plus the bytes written since; `None` before the first.
        self._bound_bytes: int | None = None

    def add_written(self, size_bytes: int) -> None:
        """Count bytes that some node has written."""
        if self._bound_bytes is not None:
            self._bound_bytes += size_bytes

    def invalidate(self) -> None:
        """Measure at the next step, because writes may have gone unreported."""
        self._bound_bytes = None

    async def step(self, limit: MemoryLimit) -> bool:
        """Evict keys if necessary. Return whether the limit stays exceeded."""
        if self._bound_bytes is not None and self._bound_bytes <= limit.size_bytes:
            return False
        self._bound_bytes = 0  # Writes during the measurement are added.
        try:
            usages = {
                number: await measure(self._pool, number, self._large_bytes.get(number))
                for number in await self._store.tables.databases()
            }
            used_bytes = sum(usage.size_bytes for usage in usages.values())
            keys = {number: usage.keys for number, usage in usages.items() if usage.keys}
            while used_bytes > limit.size_bytes and limit.policy != "noeviction":
                sample = await self._sample(keys, limit.policy)
                if not sample:
                    break
                freed = await self._evict(victims(sample, limit, used_bytes - limit.size_bytes))
                used_bytes -= freed
                if not freed:
                    self.invalidate()  # All victims were written meanwhile.
                    return False
        except BaseException:
            self.invalidate()
            raise
        self.add_written(used_bytes)
        return used_bytes > limit.size_bytes

    async def _sample(self, keys: Mapping[int, int], policy: str) -> list[Candidate]:
        volatile = t"AND expires IS NOT NULL" if policy.startswith("volatile") else t""
        rows: list[tuple[int, bytes, int, int, int | None]] = []
        for number, count in keys.items():
            wanted = 1 + SAMPLE_KEYS * count // sum(keys.values())
            start = self._store.random.randbytes(HASH_BYTES)
            for side in (t">=", t"<"):
                query = t"""
                    SELECT {number:l}, id, coalesce(version, 0), {SIZE:q}, expires
                    FROM {keys_table(number):q} WHERE id {side:q} {start} AND {LIVE:q} {volatile:q}
                    ORDER BY id LIMIT {wanted}"""
                if wanted:
                    found = (await self._pool.query(query)).rows
                    rows += cast("list[tuple[int, bytes, int, int, int | None]]", found)
                    wanted -= len(found)
        if not policy.endswith(("lru", "lfu")):
            return [Candidate(*row) for row in rows]
        uses = await self._uses([row_id for _, row_id, *_ in rows])
        return [Candidate(*row, *use) for row, use in zip(rows, uses, strict=True)]

    async def _evict(self, chosen: Sequence[Candidate]) -> int:
        """Delete the keys that were not written since the sample, and return their bytes."""
        freed_bytes = 0
        for number in sorted({candidate.number for candidate in chosen}):
            own = [candidate for candidate in chosen if candidate.number == number]
            ids = [candidate.id for candidate in own]
            versions = [candidate.version for candidate in own]
            deleted = await self._pool.query(
                t"DELETE FROM {keys_table(number):q} WHERE id = ANY({ids}) "
                t"AND coalesce(version, 0) = ANY({versions}) RETURNING id, {SIZE:q}, generation"
            )
            self._store.counts.evicted += deleted.count
            rows = cast("list[tuple[bytes, int, int | None]]", deleted.rows)
            self._store.on_event(number, "evicted", [row_id[HASH_BYTES:] for row_id, *_ in rows])
            for _, size_bytes, generation in rows:
                freed_bytes += size_bytes
                if generation is not None and number in self._large_bytes:
                    self._large_bytes[number] = max(0, self._large_bytes[number] - size_bytes)
        return freed_bytes
