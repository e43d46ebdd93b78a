"""The state of nodes and shard replicas, as the nodes themselves report it when asked."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, fields
from operator import itemgetter

import trio

from phantomdb.base.errors import PhantomError
from phantomdb.core.search import IndexStatus
from phantomdb.server.search.indexes.catalog import Index
from phantomdb.server.search.shards.topology import Topology
from phantomdb.server.search.values import Json

#: A node that does not answer within this time counts as absent.
ANSWER_S = 2.0
COLOURS = ("green", "yellow", "red")
#: A node of a later release may send further members.
_index_members = itemgetter(*(field.name for field in fields(IndexStatus)))


@dataclass(frozen=True, slots=True)
class NodeStatus:
    """A node's answer. `address` is its search listener's, or empty."""

    address: str
    indexes: list[IndexStatus]


@dataclass(frozen=True, slots=True)
class Replica:
    """A wanted or existing copy. `state` is `STARTED`, `INITIALIZING` or `UNASSIGNED`."""

    node: int
    state: str
    is_leader: bool
    documents: int = 0
    deleted: int = 0
    size_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Shard:
    """A shard's replicas, the leader's first."""

    index: Index
    number: int
    replicas: tuple[Replica, ...]
    is_led: bool
    is_moving: bool

    @property
    def started(self) -> list[Replica]:
        """The replicas that can be searched."""
        return [replica for replica in self.replicas if replica.state == "STARTED"]

    @property
    def colour(self) -> str:
        """Red if it cannot be searched, and yellow if a copy is missing."""
        if not self.is_led or not self.started:
            return "red"
        return "green" if len(self.started) == len(self.replicas) else "yellow"


def worst(shards: Sequence[Shard]) -> str:
    """Return the colour of several shards."""
    return max((shard.colour for shard in shards), key=COLOURS.index, default="green")


async def ask_nodes(topology: Topology) -> dict[int, NodeStatus]:
    """Return the status of each node that answers, by id."""
    answers = {}

    async def ask(node: int) -> None:
        with suppress(PhantomError):
            answer = await topology.call(node, "status", {})
            indexes = [IndexStatus(*_index_members(index)) for index in answer["indexes"]]
            answers[node] = NodeStatus(answer["address"], indexes)

    with trio.move_on_after(ANSWER_S):
        async with trio.open_nursery() as nursery:
            for node in topology.nodes:
                nursery.start_soon(ask, node)
    return dict(sorted(answers.items()))


def shards_of(
    topology: Topology, indexes: Sequence[Index], nodes: dict[int, NodeStatus]
) -> list[Shard]:
    """Return the state of all shards of some indexes."""
    local = {
        (n, index.group, index.table): index for n, own in nodes.items() for index in own.indexes
    }
    shards = []
    for index in indexes:
        for number, group in enumerate(index.groups):
            leader, replicas = topology.leader(group), []
            wanted, holders = set(topology.wanted(group)), set(topology.holders(group))
            for node in wanted | holders:
                status = local.get((node, group, index.oid))
                if status and status.is_ready:
                    sizes = status.documents, status.deleted, status.size_bytes
                    replicas.append(Replica(node, "STARTED", node == leader, *sizes))
                else:
                    state = "INITIALIZING" if node in nodes else "UNASSIGNED"
                    replicas.append(Replica(node, state, node == leader))
            replicas.sort(key=lambda replica: (not replica.is_leader, replica.node))
            is_led = leader in nodes and topology.has_quorum(group)
            shards.append(Shard(index, number, tuple(replicas), is_led, wanted != holders))
    return shards


def summary(shards: Sequence[Shard]) -> Json:
    """Return the counts that `_cluster/health` shows for some shards."""
    states = [replica.state for shard in shards for replica in shard.replicas]
    return {
        "status": worst(shards),
        "active_primary_shards": sum(shard.colour != "red" for shard in shards),
        "active_shards": states.count("STARTED"),
        "relocating_shards": sum(shard.is_moving for shard in shards),
        "initializing_shards": states.count("INITIALIZING"),
        "unassigned_shards": states.count("UNASSIGNED"),
        "unassigned_primary_shards": sum(shard.colour == "red" for shard in shards),
    }
