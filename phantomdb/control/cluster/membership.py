"""The cluster's members: this node's copy of the list of nodes, and their current addresses.

The list is one row of the system group, changed by compare and set. Until its first change the row
does not exist, and the formation is the list. Each node keeps the newest committed version in its
log. Nodes also pass the list to each other, since a node that was away would otherwise refuse the
very leader that could send it the row.

Addresses are further rows: each node writes its own at startup, since it may have moved.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace

import cbor2
import trio

from phantomdb.base.errors import Conflict, Refused
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.periodic import every
from phantomdb.base.retries import retrying
from phantomdb.base.world import Address
from phantomdb.control.catalog.keys import NODE_LIST, NODES, Key
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.nodes import NodeEntry, NodeList, NodeState
from phantomdb.core import FEATURES, REQUIRED_FEATURES, Node, messages
from phantomdb.core.messages import Form, MalformedMessage
from phantomdb.core.messages.membership import NodeListUpdate
from phantomdb.core.rows import RowSpan, RowWrite

logger = logging.getLogger("phantomdb.cluster.membership")

#: The interval between reads of the members' rows, and the shorter one while an address is unknown.
LEARN_S, ACQUAINT_S = 5.0, 0.5


class Removed(Refused):
    """The local node was removed from its cluster."""


@dataclass(frozen=True, slots=True)
class Member:
    """A member of the cluster. `pg` and `admin` are empty until its row has been read."""

    node: int
    name: str
    peer: str
    pg: str
    admin: str


def stored_list(node: Node) -> NodeList:
    """Return the list of nodes that a data directory held when it was opened."""
    if node.stored_nodes:
        return NodeList.decode(node.stored_nodes)
    form = messages.decode(node.bootstrap_record) if node.bootstrap_record else None
    if isinstance(form, Form):
        return NodeList.founding(form)
    entries = tuple(NodeEntry(n, b"", name, at) for n, (name, at) in sorted(node.members.items()))
    return NodeList(0, entries, entries[-1].id + 1)


def too_old(name: str, release: str) -> str:
    """Return why a node that lacks a required feature is refused, with the upgrade step."""
    oldest = messages.PREVIOUS_RELEASE
    return (
        f"{name} runs {release}, but a rolling upgrade starts from release {oldest}. "
        f"Upgrade all nodes to {oldest} first, or stop all of them and start them with one release."
    )


async def _allow_removal(_node: int) -> None:
    await trio.lowlevel.checkpoint()


class Membership:
    """The members, as far as this node knows them."""

    def __init__(self, node: Node, own: LocalIdentity) -> None:
        """Start with the stored list, and this node's addresses from `own`."""
        self._node = node
        #: The newest committed list that this node has seen.
        self.nodes = stored_list(node)
        #: Raises `Refused` if removing the node with that id would lose data or a quorum.
        self.check_removal: Callable[[int], Awaitable[None]] = _allow_removal
        name = self.nodes.name_of(node.id)
        self._members = {node.id: Member(node.id, name, str(own.peer), str(own.pg), str(own.admin))}
        self._changed = trio.Event()
        self._follow_list()

    # The list of nodes.

    async def changed(self, version: int) -> NodeList:
        """Return the list once its version is above `version`."""
        while self.nodes.version <= version:
            await self._changed.wait()
        return self.nodes

    async def read(self) -> NodeList:
        """Return the latest list. Raises as `Node.read_rows` does."""
        nodes, _ = await self._read_row()
        return nodes

    async def _read_row(self) -> tuple[NodeList, int]:
        known = self.nodes
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(NODE_LIST, [0])])
        if not rows:
            return known, 0
        nodes = NodeList.decode(rows[0].value)
        self.adopt(nodes)
        return nodes, rows[0].version

    async def set_state(
        self, node: int, state: NodeState, *, seen: NodeList, writes: Sequence[RowWrite] = ()
    ) -> NodeList:
        """Change a node's state. Raises as `update` does, and `Refused` for a removed node."""
        if node not in seen.live:
            raise Refused(f"{seen.name_of(node)} is not a member of the cluster")
        return await self.update(seen.with_state(node, state), writes)

    async def update(self, wanted: NodeList, writes: Sequence[RowWrite] = ()) -> NodeList:
        """Commit the successor of the version that `wanted` was made from, along with `writes`.

        Raises `Conflict` if that version is no longer the latest, and as `Node.write_rows` does.
        """
        entries = tuple(
            replace(entry, features=self.features_of(entry)) for entry in wanted.entries
        )
        if wanted.version == 0:
            # The founders may have moved since the formation.
            moved = {
                entry.id: str(self.peer_address(entry.id) or entry.address) for entry in entries
            }
            entries = tuple(replace(entry, address=moved[entry.id]) for entry in entries)
        nodes = replace(wanted, version=wanted.version + 1, entries=entries)
        latest, row_version = await self._read_row()
        if latest.version != wanted.version:
            raise Conflict("the list of nodes has changed meanwhile")
        row = RowWrite(NODE_LIST, [0], nodes.encode(), row_version)
        await self._node.write_rows(SYSTEM_GROUP, [row, *writes])
        self.adopt(nodes)
        return nodes

    def adopt(self, nodes: NodeList) -> None:
        """Take a committed list if it is newer, and pass it on."""
        if nodes.version <= self.nodes.version:
            return
        before, self.nodes = {entry.id: entry.state for entry in self.nodes.entries}, nodes
        for entry in nodes.entries:
            if before.get(entry.id) != entry.state:
                fields = {"fields": {"event": "membership"}}
                logger.info("%s (node %d) is %s", entry.name, entry.id, entry.state, extra=fields)
        self._node.set_peers(nodes.for_core())
        self._follow_list()
        for peer in nodes.live:
            self.send_list(peer)
        self._changed.set()
        self._changed = trio.Event()

    def _follow_list(self) -> None:
        """Make the members those of the list. This node stays among them even if it is removed."""
        live = self.nodes.live
        members = {n: Member(n, entry.name, entry.address, "", "") for n, entry in live.items()}
        members |= {
            n: member for n, member in self._members.items() if n in live or n == self._node.id
        }
        self._members = members
        self._node.members = {
            n: (member.name, live[n].address if n in live else member.peer)
            for n, member in members.items()
        }

    def message(self) -> NodeListUpdate:
        """Return this node's list as a message."""
        return NodeListUpdate(self._node.cluster.to_bytes(8, "big"), self.nodes.encode())

    def send_list(self, peer: int) -> None:
        """Send the list to a linked peer, unless it is still the founding one."""
        if self.nodes.version and peer != self._node.id:
            self._node.send_control(peer, messages.encode(self.message()))

    def on_update(self, update: NodeListUpdate) -> None:
        """Take another node's list. Raises `MalformedMessage`."""
        if update.cluster != self._node.cluster.to_bytes(8, "big"):
            raise MalformedMessage("the list of nodes belongs to another cluster")
        nodes = NodeList.decode(update.nodes)
        known = self.nodes
        if nodes.version > known.version and any(map(known.is_removed, nodes.live)):
            raise MalformedMessage("the list of nodes brings back a removed node")
        self.adopt(nodes)

    def features_of(self, entry: NodeEntry) -> int:
        """Return the features that a node has announced, to this node or in the list."""
        if entry.id == self._node.id:
            return FEATURES
        return entry.features | self._node.announced.get(entry.id, 0)

    def common_features(self) -> int:
        """Return the features that all members have, or must have before they can be linked."""
        common = FEATURES
        for entry in self.nodes.live.values():
            common &= self.features_of(entry)
        return common | REQUIRED_FEATURES

    def has_feature(self, feature: int) -> bool:
        """Whether all members have a feature."""
        return self.common_features() & feature == feature

    # This node's own entry.

    @property
    def state(self) -> NodeState:
        """The local node's state."""
        own = self.nodes.live.get(self._node.id)
        return own.state if own else NodeState.REMOVED

    def is_removed(self, node: int) -> bool:
        """Whether the node with that id was removed."""
        return self.nodes.is_removed(node)

    def check_not_removed(self) -> None:
        """Raise `Removed` if this node is no longer a member."""
        if self.state == NodeState.REMOVED:
            raise Removed(
                f"{self.own.name} was removed from cluster {self._node.cluster:016x}",
                hint="To add this machine again, start it with an empty data directory and --join.",
            )

    async def wait_for_removal(self) -> None:
        """Return once this node is no longer a member."""
        while self.state != NodeState.REMOVED:
            await self.changed(self.nodes.version)

    async def register(self, labels: Mapping[str, str] | None) -> None:
        """Bring this node's entry up to date, and end its `JOINING`. `None` keeps the labels.

        Raises as `update` does, but never `Conflict`.
        """
        async for attempt in retrying(Conflict, pause_s=0):
            nodes = await self.read()
            if (own := nodes.live.get(self._node.id)) is None:
                return
            state = NodeState.UP if own.state == NodeState.JOINING else own.state
            wanted = replace(own, state=state, labels=own.labels if labels is None else labels)
            # Until an entry first changes, the list has no row, and the formation stands in for it.
            if nodes.version or wanted != own:
                wanted = replace(wanted, address=self.own.peer, features=FEATURES)
            if wanted != own:
                with attempt:
                    await self.update(nodes.with_entry(wanted))

    # Addresses.

    @property
    def members(self) -> Mapping[int, Member]:
        """All members, by number."""
        return self._members

    @property
    def own(self) -> Member:
        """The local node."""
        return self._members[self._node.id]

    @property
    def is_complete(self) -> bool:
        """Whether every member's addresses are known."""
        return all(member.pg for member in self._members.values())

    def peer_address(self, number: int) -> Address | None:
        """Return a member's peer address, if a valid one is known."""
        try:
            return Address.parse(self._members[number].peer)
        except KeyError, ValueError:
            return None  # The row's contents are not validated.

    async def announce(self) -> None:
        """Write this node's row. Raises as `Node.write_rows` does."""
        own = self.own
        row = cbor2.dumps([own.node, own.name, own.peer, own.pg, own.admin])
        key: Key = [own.node]
        await self._node.write_rows(SYSTEM_GROUP, [RowWrite(NODES, key, row, seen=None)])

    async def keep_learning(self) -> None:
        """Refresh the other members' addresses until cancelled."""
        version = 0

        async def learn() -> None:
            nonlocal version
            version = self.nodes.version
            await self.learn()

        await every(
            "read the other members' addresses",
            lambda: LEARN_S if self.is_complete else ACQUAINT_S,
            learn,
            wake=lambda: self.changed(version),
        )

    async def learn(self) -> None:
        """Read the list and the other members' rows. Raises as `Node.read_rows` does."""
        spans = [RowSpan(NODE_LIST, [0]), RowSpan(NODES)]
        lists, rows = await self._node.read_rows(SYSTEM_GROUP, spans)
        for row in lists:
            self.adopt(NodeList.decode(row.value))
        for row in rows:
            # A newer node may have appended fields.
            number, name, peer, pg_address, admin_address = cbor2.loads(row.value)[:5]
            # This node's row may predate its restart.
            if number != self._node.id and number in self._members:
                self._members[number] = Member(number, name, peer, pg_address, admin_address)
