"""The settings of CONFIG SET: rows of `kv.settings`, which hold for the whole cluster."""

import logging
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial

from phantomdb.base.sql_templates import join
from phantomdb.core.sql.pool import Pool, text_rows
from phantomdb.server.redis import events
from phantomdb.server.redis.store.tables import SHARDS, Tables

logger = logging.getLogger("phantomdb.caching.space.settings")

POLICIES = (
    "volatile-lru",
    "volatile-lfu",
    "volatile-random",
    "volatile-ttl",
    "allkeys-lru",
    "allkeys-lfu",
    "allkeys-random",
    "noeviction",
)
_UNITS = {"": 1, "b": 1, "k": 10**3, "m": 10**6, "g": 10**9, "kb": 2**10, "mb": 2**20, "gb": 2**30}
_SAMPLES_MAX = (1 << 31) - 1
_SHARDS_MAX = 256


def _memory(text: str) -> str:
    found = re.fullmatch(r"([0-9]{1,19})([a-z]{0,2})", text.lower())
    if not found or found[2] not in _UNITS or int(found[1]) * _UNITS[found[2]] >> 63:
        raise ValueError("argument must be a memory value")
    return str(int(found[1]) * _UNITS[found[2]])


def _policy(text: str) -> str:
    if text.lower() not in POLICIES:
        raise ValueError(f"argument(s) must be one of the following: {', '.join(POLICIES)}")
    return text.lower()


def _count(most: int, text: str) -> str:
    if not re.fullmatch(r"-?[0-9]{1,18}", text):
        raise ValueError("argument couldn't be parsed into an integer")
    if not 1 <= int(text) <= most:
        raise ValueError(f"argument must be between 1 and {most} inclusive")
    return str(int(text))


def _switch(text: str) -> str:
    if text.lower() not in ("yes", "no"):
        raise ValueError("argument must be 'yes' or 'no'")
    return text.lower()


def _master_name(text: str) -> str:
    if not re.fullmatch(r"[!-~]{0,100}", text):
        raise ValueError("argument must have at most 100 characters, and no spaces")
    return text


#: For each setting, a function that normalises a value or raises `ValueError`.
PARSERS: dict[str, Callable[[str], str]] = {
    "maxmemory": _memory,
    "maxmemory-policy": _policy,
    "maxmemory-samples": partial(_count, _SAMPLES_MAX),
    "notify-keyspace-events": events.normalized,
    "cluster-enabled": _switch,
    "sentinel-master-name": _master_name,
    "key-shards": partial(_count, _SHARDS_MAX),
}
_DEFAULTS = {
    "maxmemory": "0",
    "maxmemory-policy": "noeviction",
    "maxmemory-samples": "5",
    "notify-keyspace-events": "",
    "cluster-enabled": "no",
    "sentinel-master-name": "",
    "key-shards": str(SHARDS),
}


@dataclass(frozen=True, slots=True)
class MemoryLimit:
    """`maxmemory`, of which 0 is no limit, and how to stay below it."""

    size_bytes: int
    policy: str
    samples: int


class Settings:
    """A node's copy of the settings."""

    def __init__(self, pool: Pool, tables: Tables) -> None:
        self._pool = pool
        self._tables = tables
        self.values = dict(_DEFAULTS)

    @property
    def limit(self) -> MemoryLimit:
        """The settings of eviction."""
        size, policy, samples = (
            self.values[f"maxmemory{suffix}"] for suffix in ("", "-policy", "-samples")
        )
        return MemoryLimit(int(size), policy, int(samples))

    @property
    def is_cluster(self) -> bool:
        """Whether nodes present themselves as a Redis Cluster."""
        return self.values["cluster-enabled"] == "yes"

    @property
    def mode(self) -> str:
        """The mode in INFO and HELLO."""
        return "cluster" if self.is_cluster else "standalone"

    @property
    def event_flags(self) -> str:
        """The letters that enable keyspace notifications."""
        return self.values["notify-keyspace-events"]

    async def read(self) -> None:
        """Refresh the copy."""
        await self._tables.ensure_shared()
        while True:
            before = self.values
            rows = text_rows(await self._pool.query("SELECT name, value FROM kv.settings"))
            if self.values is before:  # Otherwise newer values may have arrived meanwhile.
                self.adopt(dict(rows))
                return

    def adopt(self, values: Mapping[str, str]) -> None:
        """Replace the copy. A value that SQL or a newer release has made invalid is ignored."""
        self.values = dict(_DEFAULTS)
        for name in sorted(values.keys() & PARSERS.keys()):
            try:
                self.values[name] = PARSERS[name](values[name])
            except ValueError as error:
                logger.debug("ignoring the setting %s: %s", name, error)

    async def write(self, values: Mapping[str, str]) -> None:
        """Store parsed values, and refresh the copy."""
        await self._tables.ensure_shared()
        rows = join(", ", (t"({name}, {value})" for name, value in values.items()))
        await self._pool.query(
            t"INSERT INTO kv.settings VALUES {rows:q} "
            t"ON CONFLICT (name) DO UPDATE SET value = excluded.value"
        )
        await self.read()
