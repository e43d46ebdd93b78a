"""The scripts that were loaded. They are rows of `kv.scripts`, so EVALSHA works on every node."""

import re

from phantomdb.core.sql.pool import Pool, byte_rows
from phantomdb.server.redis.limits import SCRIPT_BYTES_MAX
from phantomdb.server.redis.peers import Peers
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.scripts.flags import flags_of
from phantomdb.server.redis.scripts.messages import Compile, Compiled, sha1_of
from phantomdb.server.redis.scripts.processes import LuaProcesses
from phantomdb.server.redis.scripts.registry import Registry
from phantomdb.server.redis.store.tables import Tables

#: The scripts that a node keeps in memory.
_CACHED_MAX = 256
_IS_SHA1 = re.compile(rb"[0-9a-fA-F]{40}").fullmatch


class Library:
    """Scripts by name, and the processes that run them."""

    def __init__(self, pool: Pool, tables: Tables, peers: Peers) -> None:
        self._pool = pool
        self._tables = tables
        self._peers = peers
        self._cached: dict[str, bytes] = {}
        self.processes = LuaProcesses()
        self.registry = Registry(pool, tables, self.processes)
        peers.handlers["scripts flushed"] = lambda _peer, _values: self._cached.clear()

    async def add(self, body: bytes) -> str:
        """Check and store a script, and return its name."""
        if len(body) > SCRIPT_BYTES_MAX:
            raise ReplyError(f"ERR script is longer than {SCRIPT_BYTES_MAX} bytes")
        sha1 = sha1_of(body)
        if sha1 not in self._cached:
            flags_of(body)
            with await self.processes.acquire() as process:
                checked = await process.ask(Compile(body))
            if isinstance(checked, Compiled) and checked.error:
                raise checked.error
            await self._tables.ensure_shared()
            text = "INSERT INTO kv.scripts VALUES ($1, $2) ON CONFLICT (sha1) DO NOTHING"
            await self._pool.query(text, sha1, body)
            self._remember(sha1, body)
        return sha1

    async def find(self, name: bytes) -> bytes | None:
        """Return the script with a name."""
        if not _IS_SHA1(name):
            return None
        sha1 = name.decode().lower()
        if sha1 not in self._cached:
            await self._tables.ensure_shared()
            found = await self._pool.query("SELECT body FROM kv.scripts WHERE sha1 = $1", sha1)
            for [body] in byte_rows(found):
                self._remember(sha1, body)
        return self._cached.get(sha1)

    async def flush(self) -> None:
        """Delete all scripts."""
        await self._tables.ensure_shared()
        await self._pool.query("DELETE FROM kv.scripts")
        self._cached.clear()
        await self._peers.ask("scripts flushed", [])

    def _remember(self, sha1: str, body: bytes) -> None:
        if len(self._cached) >= _CACHED_MAX:
            del self._cached[next(iter(self._cached))]
        self._cached[sha1] = body
