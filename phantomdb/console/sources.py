"""Reads the facts of one request.

- Facts of the admin API come from its own handlers, which require their usual role.
- SQL runs as the caller, so it shows what that role could query anyway.
- A fact that fails or is late becomes `Missing`, and the rest of the page is still shown.
"""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, TypeVar
from urllib.parse import parse_qsl

import trio

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.catalog.descriptors import Table
from phantomdb.catalog.keys import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.cluster.rebalancing import display
from phantomdb.console.samples import Samples
from phantomdb.console.shard_map import Group
from phantomdb.core.sql import Parameter
from phantomdb.search.shards.peers import Peers
from phantomdb.serve.admin import patroni
from phantomdb.serve.admin.calls import Call, Services
from phantomdb.serve.admin.dispatch import ROUTES
from phantomdb.serve.admin.login import require_connect
from phantomdb.serve.health import Health

_T = TypeVar("_T")
Json = dict[str, Any]

#: The time limit of one fact.
FACT_S = 3.0
FIRST_DATABASE = "postgres"
_NEEDS_QUORUM = "this needs a majority of the nodes"
APPLICATION = "phantomdb console"
_SETTINGS = (
    "SET search_path = pg_catalog",
    f"SET application_name = '{APPLICATION}'",
)


@dataclass(frozen=True, slots=True)
class NodeFacts:
    """The parts of an open node that the console reads."""

    services: Services
    health: Health
    search_peers: Peers
    #: Returns the counts of the Redis listener; none if the node has no such listener.
    cache_stats: Callable[[], dict[str, int]]


@dataclass(frozen=True, slots=True)
class Missing:
    """A fact that could not be read. It is false."""

    why: str

    def __bool__(self) -> bool:
        return False


@dataclass(frozen=True, slots=True)
class Placed:
    """A distributed or reference table. `column` is `None` for a reference table."""

    database: str
    oid: int
    name: str
    column: str | None
    groups: range


async def attempt(read: Callable[[], Awaitable[_T]]) -> _T | Missing:
    """Return a fact, or why it is missing."""
    with trio.move_on_after(FACT_S):
        try:
            return await read()
        except PhantomError as error:
            return Missing(error.message)
    return Missing(f"there was no answer within {FACT_S:g} s")


async def gather(reads: Mapping[str, Callable[[], Awaitable[Any]]]) -> Json:
    """Attempt several facts at once, and return them by name."""
    found = {}

    async def read(name: str) -> None:
        found[name] = await attempt(reads[name])

    async with trio.open_nursery() as nursery:
        for name in reads:
            nursery.start_soon(read, name)
    return found


class Sources:
    """The facts, as one caller may see them. Methods that wait raise `PhantomError`."""

    def __init__(self, call: Call, facts: NodeFacts, samples: Samples) -> None:
        self._call = call
        self.facts = facts
        self.samples = samples
        self.node = call.services.node
        self.survey = call.services.rebalancing.survey
        self.role = call.caller.role
        self.parameters = dict(parse_qsl(call.request.query))
        #: The body of `/cluster`.
        self.cluster: Json = json.loads(bytes(patroni.cluster(facts.health).body))

    def require_quorum(self) -> None:
        """Raise `NoLeader` at once, instead of waiting for the system group or the catalog."""
        if not {SYSTEM_GROUP, ROWS_GROUP} <= self.survey.leaders().keys():
            raise NoLeader(_NEEDS_QUORUM)

    async def route(self, path: str, query: str = "") -> Any:
        """Return the JSON of an admin route."""
        power, handler = ROUTES["GET", path]
        self._call.caller.needs(power)
        self.require_quorum()
        request = replace(self._call.request, method="GET", path=path, query=query, body=b"")
        return json.loads(bytes((await handler(replace(self._call, request=request))).body))

    async def rows(self, text: str, *parameters: Parameter, database: str = "") -> list[Json]:
        """Return the rows of a query, each by column name."""
        self.require_quorum()
        role = "" if self._call.caller.login == "trust" else self.role
        if not self._call.caller.is_superuser:
            await require_connect(self.node, role, database)
        with await self.node.connect(role, FACT_S, database=database) as session:
            await session.execute_many([(it, ()) for it in _SETTINGS])
            result = await session.execute(text, *parameters)
        return [dict(zip(result.columns, row, strict=True)) for row in result.rows]

    def job(self) -> Json | None:
        """Return the running or last job as this node last read it, which needs no quorum."""
        job = self.survey.store.state.job
        return display.describe_job(self.survey, job) if job else None

    def groups(self) -> Sequence[Group]:
        """Return all groups, with their leaders and the nodes that have copies."""
        survey = self.survey
        name_of, placements = survey.membership.nodes.name_of, survey.store.placements
        return [
            Group(
                it["id"],
                placements[it["id"]].family if it["id"] in placements else SYSTEM_GROUP,
                it["leader"],
                [name_of(node) for node in survey.holders(it["id"])],
            )
            for it in self.cluster["groups"]
        ]

    async def placed_tables(self) -> list[Placed]:
        """Return the distributed and reference tables in this node's catalog."""
        return [_placed(*it) for it in await self.node.distributed_tables()]


@lru_cache(maxsize=4_096)
def _placed(database: str, descriptor: bytes) -> Placed:
    table = Table.decode(descriptor)
    sharding = table.sharding
    first, count = (sharding.first_set, sharding.count) if sharding else (table.colocation, 1)
    name = table.name if table.schema == "public" else f"{table.schema}.{table.name}"
    column = table.columns[sharding.column - 1].name if sharding else None
    return Placed(database, table.oid, name, column, range(first + 1, first + 1 + count))
