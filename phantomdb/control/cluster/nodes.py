"""The list of nodes: a value with a version, and the rules for changing it.

An id is never reused, so a node that is not listed and has an id below `next_id` was removed. This
module does no I/O; `membership.py` stores and spreads the list.
"""

import enum
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Self

import cbor2

from phantomdb.base.decoding import convert
from phantomdb.base.errors import LimitExceeded
from phantomdb.base.settings import NODES_MAX
from phantomdb.base.world import Address
from phantomdb.core.messages import Form, MalformedMessage

#: A replica's id has 16 bits for its node.
ID_MAX = (1 << 16) - 1
#: A pid contains its node's id modulo this number, and that remainder must not be 0.
_PID_NODES = 1_024
#: How many removed nodes stay listed, so that their names can be shown.
_REMOVED_KEPT = 32
#: The first voters of a new cluster that has at least this many nodes. A smaller one has one.
_FOUNDERS = 3


def founder_count(nodes: int) -> int:
    """Return how many nodes of a new cluster are the first voters of groups 1 and 2."""
    return _FOUNDERS if nodes >= _FOUNDERS else 1


class NodeState(enum.StrEnum):
    """A node's place in the cluster, whether or not it is running."""

    #: Listed, but groups 1 and 2 have not caught up on it yet.
    JOINING = "joining"
    UP = "up"
    #: Its shards and votes are moving to other nodes.
    DRAINING = "draining"
    REMOVED = "removed"


@dataclass(frozen=True, slots=True)
class NodeEntry:
    """A node. `uuid` names its data directory, and `address` is its peer address."""

    id: int
    uuid: bytes
    name: str
    address: str
    state: NodeState = NodeState.UP
    labels: Mapping[str, str] = field(default_factory=dict)
    #: Feature bits that it is known to have.
    features: int = 0


@dataclass(frozen=True, slots=True)
class NodeList:
    """One version of the list, ordered by id. Version 0 is that of the formation."""

    version: int
    entries: tuple[NodeEntry, ...]
    next_id: int

    @classmethod
    def founding(cls, form: Form) -> Self:
        """Return the first list of a cluster. Nodes that are not founders join like any other."""
        listed = form.listed()
        founders = founder_count(len(listed))
        entries = []
        for member in listed:
            state = NodeState.UP if member.node <= founders else NodeState.JOINING
            entries.append(NodeEntry(member.node, member.uuid, member.name, member.peer, state))
        return cls(0, tuple(entries), len(listed) + 1)

    @property
    def live(self) -> dict[int, NodeEntry]:
        """The nodes that have not been removed, by id."""
        return {entry.id: entry for entry in self.entries if entry.state != NodeState.REMOVED}

    def named(self, name: str) -> NodeEntry | None:
        """Return the live node with that name."""
        return next((entry for entry in self.live.values() if entry.name == name), None)

    def name_of(self, node: int) -> str:
        """Return the name of any node, even a removed one."""
        return next((entry.name for entry in self.entries if entry.id == node), f"node {node}")

    def is_removed(self, node: int) -> bool:
        """Whether a node is a former member."""
        return 0 < node < self.next_id and node not in self.live

    def with_entry(self, entry: NodeEntry) -> Self:
        """Return the list with one node's entry replaced."""
        entries = [entry if listed.id == entry.id else listed for listed in self.entries]
        removed = [
            listed.id
            for listed in entries
            if listed.state == NodeState.REMOVED and listed is not entry
        ]
        forgotten = removed[: max(0, len(removed) + 1 - _REMOVED_KEPT)]
        return replace(
            self, entries=tuple(listed for listed in entries if listed.id not in forgotten)
        )

    def with_state(self, node: int, state: NodeState) -> Self:
        """Return the list with a live node in another state."""
        return self.with_entry(replace(self.live[node], state=state))

    def with_joiner(self, entry: NodeEntry) -> Self:
        """Return the list with `entry` appended under a new id. Raises `LimitExceeded`."""
        if len(self.live) >= NODES_MAX:
            raise LimitExceeded(f"a cluster has at most {NODES_MAX} nodes")
        # Transaction numbers hold the id modulo 32, which makes pids distinct too.
        taken = {node % NODES_MAX for node in self.live}
        node = next(n for n in count(self.next_id) if n % NODES_MAX not in taken and n % _PID_NODES)
        if node > ID_MAX:
            raise LimitExceeded(f"the cluster has used all of its {ID_MAX} node ids")
        return replace(self, entries=(*self.entries, replace(entry, id=node)), next_id=node + 1)

    def encode(self) -> bytes:
        """Return the list as it is stored and sent."""
        entries = [
            [
                entry.id,
                entry.uuid,
                entry.name,
                entry.address,
                str(entry.state),
                dict(entry.labels),
                entry.features,
            ]
            for entry in self.entries
        ]
        return cbor2.dumps([self.version, self.next_id, entries])

    @classmethod
    def decode(cls, encoded: bytes) -> Self:
        """Read a list, ignoring fields that a newer release appended. Raises `MalformedMessage`."""
        try:
            fields = convert(cbor2.loads(encoded), list[object])
            version, next_id, rows = convert(fields[:3], tuple[int, int, list[list[object]]])
            entries = tuple(map(_entry, rows))
            ids = [0, *(entry.id for entry in entries), _number(next_id, ID_MAX + 1)]
            nodes = cls(_number(version, (1 << 64) - 1), entries, next_id)
        except (cbor2.CBORDecodeError, ValueError, RecursionError) as error:
            raise MalformedMessage(f"invalid list of nodes: {error}") from error
        if ids != sorted(set(ids)) or not 0 < len(nodes.live) <= NODES_MAX:
            raise MalformedMessage("invalid list of nodes: its ids are out of order or too many")
        return nodes

    def for_core(self) -> bytes:
        """Return the list as `Node.set_peers` takes it."""
        peers = [[entry.id, entry.name, entry.features] for entry in self.live.values()]
        return cbor2.dumps([self.version, peers, self.encode()])


def _entry(fields: list[object]) -> NodeEntry:
    entry = NodeEntry(
        *convert(fields[:7], tuple[int, bytes, str, str, NodeState, dict[str, str], int])
    )
    Address.parse(entry.address)
    _number(entry.id, ID_MAX)
    _number(entry.features, (1 << 64) - 1)
    return entry


def _number(value: int, most: int) -> int:
    if not 0 <= value <= most:
        raise ValueError(f"a number is not between 0 and {most}")
    return value
