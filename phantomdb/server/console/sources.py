"""Reads the facts of one request, in the serving process.

- Facts of the admin API come from its own handlers, which require their usual role.
- SQL runs as the caller, so it shows what that role could query anyway.
- A fact that fails or is late becomes `MissingFact`, and the rest of the page is still shown.
"""

import json
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache, partial
from string.templatelib import Template
from typing import Any
from urllib.parse import parse_qsl

import msgspec
import trio

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.base.sql_templates import Parameter
from phantomdb.control.catalog.descriptors import Table
from phantomdb.core import Node
from phantomdb.server.admin.login import require_connect
from phantomdb.server.console.samples import Sample
from phantomdb.server.console.shard_map import Group
from phantomdb.server.search.shards.topology import Topology

type Json = dict[str, Any]

#: The time limit of one fact.
FACT_S = 3.0
FIRST_DATABASE = "postgres"
NEEDS_QUORUM = "this needs a majority of the nodes"
APPLICATION = "phantomdb console"
_NAME = t"SET application_name = {APPLICATION:l}"
_PATH = t"SET search_path = pg_catalog"


@dataclass(frozen=True, slots=True)
class MissingFact:
    """A fact that could not be read. Its truth value is false."""

    why: str

    def __bool__(self) -> bool:
        return False


@dataclass(frozen=True, slots=True)
class PlacedTable:
    """A distributed or reference table. `column` is `None` for a reference table."""

    database: str
    oid: int
    name: str
    column: str | None
    groups: Sequence[int]


@dataclass(frozen=True, slots=True)
class Visit:
    """A request for a page, with the facts that the control plane sends along."""

    page: str
    query: str
    role: str
    #: Whether the caller has needed no login.
    is_trusted: bool
    is_superuser: bool
    may_cancel: bool
    has_quorum: bool
    #: The body of `/cluster`.
    cluster: bytes
    #: By group: its family, and the names of the nodes that have copies.
    placements: dict[int, tuple[int, list[str]]]
    #: The running or last job as this node last read it, which needs no quorum.
    job: Json | None
    #: The node's recent samples, for the overview only.
    samples: list[Sample]
    #: The age of the newest backup of each kind; `None` until the node has read the reports.
    backup_ages_s: Mapping[str, float] | None
    subscriptions: Sequence[Mapping[str, Any]]
    slots: Sequence[Mapping[str, Any]]
    stats: dict[str, int]
    #: The counts of the Redis listener; none if the node has no such listener.
    cache_stats: dict[str, int]


async def attempt[T](read: Callable[[], Awaitable[T]]) -> T | MissingFact:
    """Return a fact, or why it is missing."""
    with trio.move_on_after(FACT_S):
        try:
            return await read()
        except PhantomError as error:
            return MissingFact(error.message)
    return MissingFact(f"there was no answer within {FACT_S:g} s")


async def gather(reads: Mapping[str, Callable[[], Awaitable[Any]]]) -> Json:
    """Attempt several facts at once, and return them by name."""
    found = {}

    async def read(name: str) -> None:
        found[name] = await attempt(reads[name])

    async with trio.open_nursery() as nursery:
        for name in reads:
            nursery.start_soon(read, name)
    return found


class ThrottledFact:
    """A fact that may be costly to read. Its last result is reused for 20 times that cost."""

    def __init__(self, read: Callable[[Sources], Awaitable[Any]]) -> None:
        self._read = read
        #: By role: the result, and until when it is reused.
        self._last: dict[str, tuple[Any, float]] = {}

    async def attempt(self, sources: Sources) -> Any:
        """Return the fact as the caller may see it, or why it is missing."""
        began = trio.current_time()
        self._last = {
            role: (fact, until) for role, (fact, until) in self._last.items() if began < until
        }
        if last := self._last.get(sources.role):
            return last[0]
        found = await attempt(partial(self._read, sources))
        self._last[sources.role] = found, began + 20 * (trio.current_time() - began)
        return found


class Sources:
    """The facts, as one caller may see them. Methods that wait raise `PhantomError`."""

    def __init__(
        self,
        visit: Mapping[str, Any],
        node: Node,
        topology: Topology,
        route: Callable[[str, str], Awaitable[bytes]],
    ) -> None:
        """`visit` has the fields of a `Visit`. It and `route` come from the control plane."""
        self.visit = msgspec.convert(visit, Visit)
        self._route = route
        self.node = node
        self.topology = topology
        self.role = self.visit.role
        self.parameters = dict(parse_qsl(self.visit.query))
        self.cluster: Json = json.loads(self.visit.cluster)

    def require_quorum(self) -> None:
        """Raise `NoLeader` at once, instead of waiting for the system group or the catalog."""
        if not self.visit.has_quorum:
            raise NoLeader(NEEDS_QUORUM)

    async def route(self, path: str, query: str = "") -> Any:
        """Return the JSON of an admin route."""
        return json.loads(await self._route(path, query))

    async def rows(
        self,
        query: str | Template,
        *parameters: Parameter,
        database: str = "",
        has_default_path: bool = False,
    ) -> list[Json]:
        """Return the rows of a query, each by column name."""
        self.require_quorum()
        role = "" if self.visit.is_trusted else self.role
        if not self.visit.is_superuser:
            await require_connect(self.node, role, database)
        with await self.node.connect(role, FACT_S, database=database) as session:
            await session.execute_many([_NAME] if has_default_path else [_NAME, _PATH])
            result = await session.execute(query, *parameters)
        return [dict(zip(result.columns, row, strict=True)) for row in result.rows]

    def groups(self) -> Sequence[Group]:
        """Return all groups, with their leaders and the nodes that have copies."""
        leaders = {group["id"]: group["leader"] for group in self.cluster["groups"]}
        return [
            Group(number, family, leaders[number], holders)
            for number, (family, holders) in self.visit.placements.items()
        ]

    async def placed_tables(self) -> list[PlacedTable]:
        """Return the distributed and reference tables in this node's catalog."""
        return [_placed(*table) for table in await self.node.distributed_tables()]


@lru_cache(maxsize=4_096)
def _placed(database: str, descriptor: bytes) -> PlacedTable:
    table = Table.decode(descriptor)
    sharding = table.sharding
    name = table.name if table.schema == "public" else f"{table.schema}.{table.name}"
    column = None
    if sharding:
        column = "<none>" if sharding.is_home else table.columns[sharding.column - 1].name
    return PlacedTable(database, table.oid, name, column, table.groups)
