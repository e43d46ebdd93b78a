"""Control messages by which nodes find a cluster, join it, and pass on its list of nodes."""

from typing import Any

from phantomdb.base.settings import LABELS_MAX, NodeSettings
from phantomdb.base.world import Address
from phantomdb.core.messages import Message, message

_UUID_BYTES = 16
_CLUSTER_BYTES = 8
#: A host name and a port.
_ADDRESS_MAX = 300
_PORT_MAX = 65_535


@message(tag=30)
class Join(Message):
    """Asks a member to add the sender to the cluster. The response is `Welcome` or `Refusal`.

    It may be repeated: the same `uuid` gets the same id. With `replaces`, an unreachable node of
    that name is removed. `lan` is the cluster name in the beacon that led here, or empty. A damaged
    node that rejoins by itself sets `former_id`, and replaces no node with another id.
    """

    uuid: bytes
    name: str
    address: str
    labels: dict[str, str]
    features: int
    protocol_min: int
    protocol_max: int
    replaces: bool = False
    lan: str = ""
    former_id: int = 0

    def __post_init__(self) -> None:
        """Reject values that the list of nodes must not hold."""
        labels = dict(self.labels)
        if len(self.uuid) != _UUID_BYTES or len(labels) > LABELS_MAX:
            raise ValueError(f"a node needs a UUID and at most {LABELS_MAX} labels")
        if not all(map(NodeSettings.is_name, [self.name, *labels, *labels.values()])):
            raise ValueError("a name or a label has invalid characters")
        if len(self.address) > _ADDRESS_MAX:
            raise ValueError("an address must be HOST:PORT")
        Address.parse(str(self.address))


@message(tag=31)
class Welcome(Message):
    """All that a joiner stores: its id, the bootstrap record and the list of nodes.

    Each of `founders` is [node id, name, peer address].
    """

    cluster: bytes
    node: int
    founders: list[Any]
    bootstrap_record: bytes
    nodes: bytes

    def __post_init__(self) -> None:
        """Validate the shapes."""
        shapes = [[type(it) for it in founder] for founder in self.founders]
        if len(self.cluster) != _CLUSTER_BYTES or any(it != [int, str, str] for it in shapes):
            raise ValueError("a cluster has 8 bytes, and a founder is [node id, name, address]")


@message(tag=32)
class NodeListUpdate(Message):
    """A committed list of nodes; the newer version wins.

    It travels on links. As the first message of a connection, it is answered with the receiver's.
    """

    cluster: bytes
    nodes: bytes


@message(tag=33)
class Beacon(Message):
    """A multicast datagram: a member of the cluster called `lan` has this peer port.

    The host is the datagram's source, so a beacon cannot point at a third machine.
    """

    lan: str
    port: int

    def __post_init__(self) -> None:
        """Reject a port that cannot be dialled."""
        if not 0 < self.port <= _PORT_MAX:
            raise ValueError(f"{self.port} is not a port")
