"""The cluster's members and their addresses.

The formation names the members and their first peer addresses. Current addresses are rows of the
system group: each node writes its own at startup, since it may have moved, and reads the others'.
"""

from collections.abc import Mapping
from dataclasses import dataclass

import cbor2

from phantomdb.base.world import Address
from phantomdb.catalog.keys import NODES, SYSTEM_GROUP, Key
from phantomdb.cluster.formation import Self
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite


@dataclass(frozen=True, slots=True)
class Member:
    """A member of the cluster. `pg` and `admin` are empty until its row has been read."""

    node: int
    name: str
    peer: str
    pg: str
    admin: str


class Membership:
    """The members, as far as this node knows them."""

    def __init__(self, node: Node, own: Self) -> None:
        """Start with the formation's members, and this node's addresses from `own`."""
        self._node = node
        self._members = {
            number: Member(number, name, address, "", "")
            for number, (name, address) in node.members.items()
        }
        name, _ = node.members[node.id]
        self._members[node.id] = Member(node.id, name, str(own.peer), str(own.pg), str(own.admin))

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
        except ValueError:
            return None  # The row's contents are not validated.

    async def announce(self) -> None:
        """Write this node's row. Raises as `Node.write_rows` does."""
        own = self.own
        row = cbor2.dumps([own.node, own.name, own.peer, own.pg, own.admin])
        key: Key = [own.node]
        await self._node.write_rows(SYSTEM_GROUP, [RowWrite(NODES, key, row, seen=None)])

    async def learn(self) -> None:
        """Read the other members' rows. Raises as `Node.read_rows` does."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(NODES)])
        for row in rows:
            # A newer node may have appended fields.
            number, name, peer, pg_address, admin_address = cbor2.loads(row.value)[:5]
            if number != self._node.id:  # This node's row may predate its restart.
                self._members[number] = Member(number, name, peer, pg_address, admin_address)
