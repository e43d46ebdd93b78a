"""A node's view of the indexes: the distributed tables of schema `es` that have a mapping.

A search of known indexes reads the cached view, because a shard refuses a request for an outdated
version of its table. Everything else calls `refresh`, which prefers an old view to no answer.
"""

import logging
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.quoting import quote_identifier
from phantomdb.control.catalog.descriptors import Table
from phantomdb.core import Node
from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Mapping
from phantomdb.core.search.routing import shard_of_text
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, no_index
from phantomdb.server.search.indexes.mapping import Definition

logger = logging.getLogger("phantomdb.search.indexes.catalog")

SCHEMA = "es"
_DATABASE = "postgres"
#: How long `refresh` waits for the catalog's leader.
_BARRIER_S = 1.0


def table_name(name: str) -> str:
    """Return the SQL name of an index's table."""
    return f"{SCHEMA}.{quote_identifier(name)}"


@dataclass(frozen=True, slots=True, eq=False)
class Index:
    """One version of an index. `groups` are the Raft groups of its shards."""

    name: str
    oid: int
    version: int
    groups: range
    definition: Definition
    checker: Mapping

    @property
    def table(self) -> str:
        """The SQL name of its table."""
        return table_name(self.name)

    def shard_of(self, document_id: str) -> int:
        """Return the number of the shard that holds a document."""
        return shard_of_text(document_id, len(self.groups))


class Catalog:
    """The cached view."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._version = -1
        self._loading = trio.Lock()
        self._by_descriptor: dict[bytes, Index | None] = {}
        #: By name, sorted.
        self.indexes: dict[str, Index] = {}

    async def refresh(self) -> None:
        """Include every committed change, or those applied here if the catalog has no leader."""
        if self._node.group(ROWS_GROUP).leader:
            with trio.move_on_after(_BARRIER_S), suppress(PhantomError):
                await self._node.barrier(ROWS_GROUP)
        if self._node.stats()["catalog_version"] != self._version:
            await self.reload()

    async def reload(self) -> None:
        """Include every change that this node has applied."""
        async with self._loading:
            version, pacer = self._node.stats()["catalog_version"], Pacer()
            known, found = self._by_descriptor, {}
            for database, encoded in await self._node.distributed_tables():
                if database == _DATABASE:
                    found[encoded] = known[encoded] if encoded in known else _read(encoded)
                    await pacer.pause()
            indexes = sorted(filter(None, found.values()), key=lambda it: it.name)
            self.indexes = {it.name: it for it in indexes}
            self._by_descriptor, self._version = found, version

    def get(self, name: str) -> Index:
        """Return an index of the cached view, or raise a 404."""
        if name not in self.indexes:
            raise no_index(name)
        return self.indexes[name]

    async def resolve(self, patterns: Sequence[str], *, skips_missing: bool = False) -> list[Index]:
        """Return the indexes that names and patterns select, by name. `-pattern` removes some."""
        if not all(it in self.indexes for it in patterns):
            await self.refresh()
        found: dict[str, Index] = {}
        for given in patterns:
            pattern = "*" if given == "_all" else given
            if pattern.startswith("-"):
                found = {n: it for n, it in found.items() if not values.is_match(pattern[1:], n)}
            elif "*" in pattern:
                found |= {n: it for n, it in self.indexes.items() if values.is_match(pattern, n)}
            elif pattern in self.indexes or not skips_missing:
                found[pattern] = self.get(pattern)
        return [found[name] for name in sorted(found)]


def _read(encoded: bytes) -> Index | None:
    table = Table.decode(encoded)
    text, sharding = table.search_mapping, table.sharding
    if table.schema != SCHEMA or text is None or sharding is None:
        return None
    try:
        definition, checker = Definition(values.loads(text)), Mapping(text)
    except (SearchError, LookupError, TypeError, ValueError, AttributeError) as error:
        logger.warning("table %s has an invalid search mapping: %r", table_name(table.name), error)
        return None
    groups = range(sharding.first_set + 1, sharding.first_set + 1 + sharding.count)
    return Index(table.name, table.oid, table.version, groups, definition, checker)
