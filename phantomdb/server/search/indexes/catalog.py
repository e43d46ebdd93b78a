"""A node's view of the indexes: the distributed tables of schema `es` that have a mapping.

A search of known indexes reads the cached view, because a shard refuses a request for an outdated
version of its table. No shard would notice an outdated alias, so a request that names one must
`confirm` the view. Everything else calls `refresh`, which prefers an old view to no answer.
"""

import logging
import math
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from string.templatelib import Template

import trio

from phantomdb.base.budget import Spending
from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.base.retries import retrying
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.search_names import DATABASE, SCHEMA
from phantomdb.core import Node
from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Mapping
from phantomdb.core.search.routing import shard_of_text
from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, illegal, no_index
from phantomdb.server.search.indexes import routing, versions
from phantomdb.server.search.indexes.expressions import IndicesOptions, Namespace
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.values import Json

logger = logging.getLogger("phantomdb.search.indexes.catalog")

#: How long `refresh` waits for the catalog's leader.
_BARRIER_S = 1.0
#: How long `confirm` does: as long as a statement waits for a leader.
_CONFIRM_S = 10.0
_RETRY_S = 0.05


def table_name(name: str) -> Template:
    """Return the SQL name of an index's table."""
    return t"es.{name:i}"


@dataclass(frozen=True, slots=True, eq=False)
class Index:
    """One version of an index. `groups` are the Raft groups of its shards."""

    name: str
    oid: int
    version: int
    groups: range
    definition: Definition
    checker: Mapping
    #: If a request names it only by filtered aliases, their filters. A hit must pass one of them.
    filters: tuple[Json, ...] = ()
    has_row_security: bool = False
    #: Whether the trigger of `versions` fires, and whether the index is older than that trigger.
    counts_sql_writes: bool = True
    predates_counting: bool = False
    #: The OID of the role that owns its table.
    owner: int = 0
    #: The numbers of the shards that a request's routing selects; empty means all.
    shards: tuple[int, ...] = ()

    @property
    def table(self) -> Template:
        """The SQL name of its table."""
        return table_name(self.name)

    @property
    def searched(self) -> Sequence[int]:
        """The numbers of the shards to search."""
        return self.shards or range(len(self.groups))

    @property
    def _first_shard_count(self) -> int:
        """The count that keys depend on. SQL can distribute the table again, over another count."""
        return int(self.definition.settings.get("number_of_shards", len(self.groups)))

    def key_of(self, document_id: str, given: str | None) -> str:
        """Return the primary key of a document with the `given` routing."""
        return routing.key_of(document_id, given, self._first_shard_count)

    def shard_of(self, key: str) -> int:
        """Return the number of the shard that holds a row."""
        return shard_of_text(key, len(self.groups))

    def routed(self, given: Collection[str]) -> Index:
        """Return a copy whose searches go only to the shards of some routing values."""
        if not given or self._first_shard_count != len(self.groups):
            return self
        return replace(self, shards=tuple(sorted(set(map(self.shard_of, given)))))


class Catalog:
    """The cached view."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._version = -1
        self._answered_at = -math.inf
        self._loading = trio.Lock()
        self._by_descriptor: dict[bytes, Index | None] = {}
        #: By name, sorted.
        self.indexes: dict[str, Index] = {}
        self._names = Namespace({})

    @property
    def aliases(self) -> dict[str, dict[str, Json]]:
        """The options of each alias in each of its indexes."""
        return self._names.aliases

    async def refresh(self) -> None:
        """Include every committed change, or those applied here if the catalog has no leader."""
        # The status is a blocking call to the node, which a recent barrier makes needless.
        is_led = trio.current_time() < self._answered_at + _BARRIER_S
        if is_led or self._node.group(ROWS_GROUP).leader:
            with trio.move_on_after(_BARRIER_S), suppress(PhantomError):
                await self._node.barrier(ROWS_GROUP)
                self._answered_at = trio.current_time()
        await self.reload_if_changed()

    async def confirm(self) -> None:
        """Include every committed change. Raises a 503 if the catalog's leader does not answer."""
        with trio.move_on_after(_CONFIRM_S) as waiting:
            async for attempt in retrying(PhantomError, pause_s=_RETRY_S):
                with attempt:
                    await self._node.barrier(ROWS_GROUP)
        if waiting.cancelled_caught:
            reason = "this node cannot reach the catalog's leader, so its aliases may be outdated"
            raise SearchError(503, "master_not_discovered_exception", reason)
        await self.reload_if_changed()

    async def refresh_for(self, names: Iterable[str]) -> None:
        """Call `confirm` if one of the names may be an alias, and `refresh` otherwise."""
        if all(name in self.indexes or name == "_all" or "*" in name for name in names):
            await self.refresh()
        else:
            await self.confirm()

    def applied_version(self) -> int:
        """Return a number that changes with each schema change that this node applies."""
        return self._node.stats()["catalog_version"]

    async def reload_if_changed(self) -> None:
        """Call `reload`, unless this node has applied no change since the last one."""
        if self.applied_version() != self._version:
            await self.reload()

    async def reload(self) -> None:
        """Include every change that this node has applied."""
        async with self._loading:
            version, pacer = self.applied_version(), Pacer()
            known, found = self._by_descriptor, {}
            for database, encoded in await self._node.distributed_tables():
                if database == DATABASE:
                    found[encoded] = known[encoded] if encoded in known else _read(encoded)
                    await pacer.pause()
            indexes = sorted(filter(None, found.values()), key=lambda index: index.name)
            names = Namespace({index.name: index.definition for index in indexes})
            with Spending(None):
                self.indexes, self._names = {index.name: index for index in indexes}, names
            self._by_descriptor, self._version = found, version

    def get(self, name: str) -> Index:
        """Return an index of the cached view, or raise a 404."""
        if name not in self.indexes:
            raise no_index(name)
        return self.indexes[name]

    def is_current(self, index: Index) -> bool:
        """Whether the cached view has this version of an index."""
        return index.name in self.indexes and self.get(index.name).definition is index.definition

    def members(self, name: str) -> dict[str, Json]:
        """Return the indexes that a name stands for, each with the options of that alias."""
        return self._names.members(name)

    def only_member(self, name: str) -> tuple[Index, Json]:
        """Return the one index that a name stands for. Raises a 404, or a 400 for several."""
        members = self.members(name) or {name: {}}
        if len(members) > 1:
            raise illegal(f"alias [{name}] has more than one index, so it cannot get documents")
        [(index, options)] = members.items()
        return self.get(index), options

    def write_target(self, name: str) -> tuple[str, Json]:
        """Return the index that takes the writes to a name, which may not exist yet."""
        members = self.members(name) or {name: {}}
        is_only = len(members) == 1
        targets = [
            index for index, alias in members.items() if alias.get("is_write_index", is_only)
        ]
        if len(targets) != 1:
            raise illegal(f"no write index is defined for alias [{name}]; set [is_write_index]")
        [target] = targets
        self._check_uncontested(name, target)
        return target, members[target]

    def _check_uncontested(self, name: str, target: str) -> None:
        """Raise a 400 if another owner's index may expect the writes to a name.

        Transactions of two roles can both find a name free, and both commit.
        """
        for other, options in self.aliases.get(name, {}).items():
            is_rival = self.get(other).owner != self.get(target).owner
            if is_rival and options.get("is_write_index", True):
                raise illegal(
                    f"[{name}] names [{target}] and [{other}], which have different owners; to "
                    f"write to the first, set [is_write_index] to false in the alias of [{other}]"
                )

    async def resolve(
        self,
        patterns: Sequence[str],
        options: IndicesOptions,
        *,
        routings: frozenset[str] = frozenset(),
        may_be_stale: bool = False,
    ) -> list[Index]:
        """Return the indexes that names, aliases and patterns select. `-pattern` removes some.

        `routings`, and those of the aliases, select shards. Unless `may_be_stale`, it raises as
        `confirm` does.
        """
        if not all(pattern in self.indexes for pattern in patterns):
            await self.refresh_for(() if may_be_stale else patterns)
        found = self._names.resolve(patterns, options)
        return [self._narrowed(name, aliases, routings) for name, aliases in found.items()]

    def _narrowed(self, name: str, aliases: list[Json], routings: frozenset[str]) -> Index:
        index = self.indexes[name].routed(routing.of_search(aliases, routings))
        filters = [alias.get("filter") for alias in aliases]
        return replace(index, filters=tuple(filter(None, filters))) if all(filters) else index


def _read(encoded: bytes) -> Index | None:
    table = Table.decode(encoded)
    text, sharding = table.search_mapping, table.sharding
    if table.schema != SCHEMA or text is None or sharding is None:
        return None
    try:
        definition = Definition(values.loads(text))
        checker = Mapping(definition.text_for_checks)
    except (SearchError, LookupError, TypeError, ValueError, AttributeError) as error:
        logger.warning('table es."%s" has an invalid search mapping: %r', table.name, error)
        return None
    groups = range(sharding.first_set + 1, sharding.first_set + 1 + sharding.count)
    return Index(
        table.name,
        table.oid,
        table.version,
        groups,
        definition,
        checker,
        has_row_security=table.security.is_enabled,
        counts_sql_writes=versions.is_counting(table),
        predates_counting=versions.predates_counting(table),
        owner=table.granted.owner,
    )
