"""Moves an alias's writes to a new index, in the transaction that creates that index."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field

import trio

from phantomdb.base.retries import CONFLICT, retrying
from phantomdb.server.search import health
from phantomdb.server.search.coordinator import shard_calls
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.indexes.catalog import Catalog, Index
from phantomdb.server.search.indexes.lifecycle import Lifecycle, already_exists, changed_meanwhile
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.indexes.sessions import ATTEMPTS
from phantomdb.server.search.indexes.settings import (
    CREATED,
    ORIGINATED,
    ROLLED_OVER,
    ROLLOVER_ALIAS,
)
from phantomdb.server.search.retention.rules import Condition, IndexMeasures, age_ms, is_due
from phantomdb.server.search.shards.executor import OUTDATED, QueryExecutor
from phantomdb.server.search.shards.topology import Topology
from phantomdb.server.search.values import Json

_NUMBERED = re.compile(r"(.*-)([0-9]+)").fullmatch
_COUNT_S = 10.0


@dataclass(frozen=True, slots=True)
class Rollover:
    """A request for one."""

    alias: str
    conditions: list[Condition]
    #: By default, the old name with the next number.
    new_name: str = ""
    #: The new index's settings, mappings and aliases, which override its templates'.
    parts: Json = field(default_factory=dict)
    is_dry_run: bool = False
    #: If given, the request is refused unless this is the alias's write index.
    old_name: str = ""


@dataclass(frozen=True, slots=True)
class RolloverOutcome:
    """The measures that a request has taken, and whether it has rolled the alias over."""

    old_name: str
    new_name: str
    measures: IndexMeasures
    is_done: bool


@dataclass(frozen=True, slots=True)
class Rollovers:
    """Runs the requests of one node."""

    catalog: Catalog
    lifecycle: Lifecycle
    executor: QueryExecutor
    topology: Topology
    now_ms: Callable[[], int]

    async def run(self, role: str, request: Rollover) -> RolloverOutcome:
        """Check the conditions and act on them, again if the old index has changed meanwhile."""
        async for attempt in retrying(CONFLICT, attempts=ATTEMPTS + 1, pause_s=0):
            with attempt:
                outcome = await self._attempt(role, request)
        return outcome

    async def _attempt(self, role: str, request: Rollover) -> RolloverOutcome:
        await self.catalog.confirm()
        alias = request.alias
        if alias not in self.catalog.aliases:
            raise illegal(f"rollover target [{alias}] is not an alias")
        old = self.catalog.get(self.catalog.write_target(alias)[0])
        if request.old_name not in ("", old.name):
            raise illegal(f"index [{request.old_name}] is not the write index of [{alias}]")

        name = request.new_name or _next_name(old.name)
        new = await self.lifecycle.define(name, request.parts)
        if name in self.catalog.indexes:
            raise already_exists(name) if self.catalog.is_current(old) else changed_meanwhile(old)
        if alias in new.aliases:
            raise illegal(f"the rollover alias [{alias}] cannot be in a template or in [aliases]")

        measures = await self._measure(old, request.conditions)
        is_done = is_due(request.conditions, measures) and not request.is_dry_run
        if is_done:
            new = new.with_aliases(new.aliases | {alias: old.definition.aliases[alias]})
            await self.lifecycle.roll_over(
                role, old, self._retired(old.definition, alias), name, new
            )
        return RolloverOutcome(old.name, name, measures, is_done)

    def _retired(self, old: Definition, alias: str) -> Definition:
        """Return the old index, which keeps the alias only if that has named its write index."""
        aliases = dict(old.aliases)
        if (options := aliases.pop(alias)).get("is_write_index"):
            aliases[alias] = options | {"is_write_index": False}
        retired = old.with_aliases(aliases)
        # A policy must not delete an index that still takes the writes of its own alias.
        if old.settings.get(ROLLOVER_ALIAS, alias) != alias:
            return retired
        return retired.with_settings({ROLLED_OVER: str(self.now_ms())})

    async def _measure(self, index: Index, conditions: list[Condition]) -> IndexMeasures:
        """Measure what the conditions need. The rest is 0."""
        needed = {condition.name.rpartition("_")[2] for condition in conditions}
        age = age_ms(index.definition, self.now_ms(), CREATED, ORIGINATED) if "age" in needed else 0
        docs, sizes = [0], [0]
        # Each shard is asked by itself, since a node would merge the counts of its shards.
        for call in shard_calls(index, {"size": 0}) if needed - {"age"} else ():
            await self.executor.run([call], trio.current_time() + _COUNT_S)
            if call.error:
                raise changed_meanwhile(index) if call.sqlstate == OUTDATED else call.error
            docs.append(call.reply.total if call.reply else 0)
        if "size" in needed:
            shards = health.shards_of(self.topology, [index], await health.ask_nodes(self.topology))
            sizes += [
                max(replica.size_bytes for replica in own.started) for own in shards if own.started
            ]
        return IndexMeasures(age, sum(docs), sum(sizes), max(docs), max(sizes))


def _next_name(name: str) -> str:
    if not (found := _NUMBERED(name)):
        raise illegal(f"index name [{name}] must end in a dash and a number, or name the new index")
    return f"{found[1]}{int(found[2]) + 1:06}"
