"""Control messages between nodes: CBOR arrays of a tag followed by the fields in order.

Tags are never reused. A newer node may append fields, which an older one ignores. An appended field
has a default, so that the older form still decodes.
"""

import dataclasses
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, fields
from typing import Any, ClassVar, cast, dataclass_transform

import cbor2
import msgspec

from phantomdb.base.world import Address

#: The newest and oldest peer protocol that this release speaks. Version 3 added lease promises, 4
#: batched result rows, 5 multi-statement transactions, and 6 sequences.
PROTOCOL_MAX = 6
PROTOCOL_MIN = 6
#: The oldest release whose nodes can share a cluster with this one.
PREVIOUS_RELEASE = "0.3.0"
#: This release's level, as a bit of the feature word (`rust_core/base/src/release.rs`).
LEVEL_2 = 1 << 61
#: The largest valid control message.
MESSAGE_BYTES_MAX = 1 << 20


#: The fields of each `FormedMember`, and of each `LedGroup`.
_SentMembers = list[tuple[int, bytes, str, str, str, str]]
_SentGroups = list[tuple[int, int, int, list[tuple[int, int]]]]
#: The longest name or address that a formation record can store.
_TEXT_BYTES_MAX = (1 << 16) - 1
#: The core takes 64 bits at most.
_NUMBER_MAX = (1 << 64) - 1
#: Node IDs and incarnations have 32 bits, like sessions' process IDs and secrets.
_KEY_MAX = (1 << 32) - 1


class MalformedMessage(Exception):
    """A peer sent an invalid message. Its connection is closed."""


class Message:
    """The base class of control messages."""

    tag: ClassVar[int]


_BY_TAG: dict[int, type[Message]] = {}
#: The default of each field in order, by tag and name.
_FIELDS: dict[int, dict[str, object]] = {}


@dataclass_transform(frozen_default=True)
def message[M: Message](tag: int) -> Callable[[type[M]], type[M]]:
    """Make a class a message: frozen, slotted, registered under its tag."""

    def register(cls: type[M]) -> type[M]:
        made = dataclass(frozen=True, slots=True)(cls)
        made.tag = tag
        assert tag not in _BY_TAG, f"tag {tag} belongs to {_BY_TAG[tag]}"
        _BY_TAG[tag] = made
        _FIELDS[tag] = {field.name: field.default for field in fields(cast("Any", made))}
        return made

    return register


def encode(value: Message) -> bytes:
    """Encode a message, omitting trailing default fields so that it matches the older form."""
    defaults = _FIELDS[value.tag]
    values = [getattr(value, name) for name in defaults]
    for default in reversed(defaults.values()):
        if values[-1] != default:
            break
        values.pop()
    return cbor2.dumps([value.tag, *values])


def decode(frame: bytes) -> Message:
    """Decode a message. Raises `MalformedMessage` for any invalid input."""
    try:
        tag, *values = cbor2.loads(frame)
        named = dict(zip(_FIELDS[tag], values, strict=False))
        _check_numbers(value for value in named.values() if type(value) is int)
        # Without `builtin_types`, a text would pass for bytes in Base64.
        return msgspec.convert(named, _BY_TAG[tag], builtin_types=(bytes,))
    except (cbor2.CBORDecodeError, KeyError, TypeError, ValueError, RecursionError) as error:
        raise MalformedMessage(f"{len(frame)} bytes starting {frame[:8].hex()}") from error


def _check_numbers(numbers: Iterable[int]) -> None:
    for number in numbers:
        if not 0 <= number <= _NUMBER_MAX:
            raise ValueError(f"{number} does not fit in 64 bits")


def _check_texts(texts: Sequence[str]) -> None:
    if any(len(text.encode()) > _TEXT_BYTES_MAX for text in texts):
        raise ValueError(f"a name or an address has more than {_TEXT_BYTES_MAX} bytes")


@message(tag=1)
class Probe(Message):
    """Asks a node of the `--join` list to identify itself. The response is `Candidate`."""

    uuid: bytes
    list_hash: bytes
    protocol_min: int
    protocol_max: int


@message(tag=2)
class Candidate(Message):
    """A node's identity: its random UUID, its addresses, and its cluster (empty if none)."""

    uuid: bytes
    cluster: bytes
    list_hash: bytes
    protocol_min: int
    protocol_max: int
    name: str
    peer_address: str
    pg_address: str
    admin_address: str

    def __post_init__(self) -> None:
        """Reject texts that a formation record could not store."""
        _check_texts([self.name, self.peer_address, self.pg_address, self.admin_address])


@dataclass(frozen=True, slots=True)
class FormedMember:
    """A founding member: its number, UUID, name and addresses."""

    node: int
    uuid: bytes
    name: str
    peer: str
    pg: str
    admin: str


@message(tag=3)
class Form(Message):
    """Proposes a new cluster. The lowest address sends it, and its hash is the cluster's ID.

    Each of `members` is [node id, uuid, name, peer, pg, admin address], in node id order.
    """

    nonce: bytes
    list_hash: bytes
    members: list[Any]

    def __post_init__(self) -> None:
        """Validate the members, which are read before the sender is trusted."""
        for _, _, *texts in msgspec.convert(self.members, _SentMembers, builtin_types=(bytes,)):
            _check_texts(texts)

    def listed(self) -> list[FormedMember]:
        """Return the members."""
        return [FormedMember(*member) for member in self.members]


@message(tag=4)
class Formed(Message):
    """The response to `Form`. Acceptance is durable, and a node accepts only one."""

    cluster: bytes
    accepted: bool


@message(tag=5)
class Hello(Message):
    """The first message on each stream of a link, in both directions.

    The dialling side draws `link`, which both streams of a link share. Each process draws `life` at
    startup, so two values with one `incarnation` reveal two processes with one identity. `address`
    is the sender's current peer address, or empty. `features` has its release level, whose
    additions are used only once all members have announced it. `via` is the node that relays the
    stream, or 0.
    """

    protocol_min: int
    protocol_max: int
    software: str
    cluster: bytes
    node: int
    incarnation: int
    link: bytes
    stream: int
    hlc: int
    life: bytes = b""
    address: str = ""
    features: int = 0
    via: int = 0

    def __post_init__(self) -> None:
        """Refuse numbers and addresses that no node has."""
        if max(self.node, self.incarnation, self.via) > _KEY_MAX:
            raise ValueError("a node id and an incarnation must fit in 32 bits")
        if self.address:
            Address.parse(str(self.address))


@message(tag=6)
class Refusal(Message):
    """Why a link or a join is rejected.

    A link's code is WRONG_CLUSTER, WRONG_VERSION, NOT_MEMBER, REMOVED, NOT_READY or TAKEN.
    A relay's is NO_ROUTE.
    """

    code: str
    detail: str


#: One group in a `GroupReport`: its item of `groups`, and that of `details`.
GroupEntry = tuple[Any, list[Any]]


@dataclass(frozen=True, slots=True)
class LedGroup:
    """A leader's view of a group: its term, commit index, and each node's applied index."""

    group: int
    term: int
    commit: int
    applied: dict[int, int]


@message(tag=8)
class GroupReport(Message):
    """A leader's groups, each as [group, term, commit, [[node, applied]..]].

    `details` is CBOR with [members, caught-up nodes, position, snapshot bytes sent] for each of
    them.
    """

    groups: list[Any]
    details: bytes = b""

    @staticmethod
    def of(groups: Sequence[LedGroup]) -> GroupReport:
        """Return the report of these groups."""
        return GroupReport(
            [
                [g.group, g.term, g.commit, [list(pair) for pair in g.applied.items()]]
                for g in groups
            ]
        )

    def led(self) -> list[LedGroup]:
        """Return the groups. Raises `ValueError` for an invalid report."""
        led = []
        for group, term, commit, members in msgspec.convert(self.groups, _SentGroups):
            _check_numbers([group, term, commit, *(number for pair in members for number in pair)])
            led.append(LedGroup(group, term, commit, dict(members)))
        return led


@message(tag=9)
class DiskReport(Message):
    """A node's disk space and statement memory, in bytes.

    `is_short` is set while free space is below the reserve. `pending_ms` is the age of the oldest
    unfinished write or sync.
    """

    is_short: bool
    free: int
    total: int
    reserve: int
    pending_ms: int = 0
    sql_held: int = 0
    sql_limit: int = 0


@message(tag=10)
class NodeReport(Message):
    """A node's phase (`starting`, `serving` or `stopping`) and replication progress.

    `position` is the bytes of entries applied. The lag is meaningful only once `has_caught_up`.
    `read_port` is the port of `--listen-pg-read`, or 0. `linked` are the nodes that it hears from,
    itself included. `usage` is `Usage.to_wire`.
    """

    phase: str
    software: str
    position: int
    has_caught_up: bool
    lag_bytes: int
    lag_ms: int
    read_port: int
    tags: dict[str, str]
    linked: list[int] = dataclasses.field(default_factory=list)
    usage: list[int] = dataclasses.field(default_factory=list)
    #: A line for each of its damaged files and replicas, and their groups as big-endian u32.
    damage: str = ""
    damaged_groups: bytes = b""
    #: Those of the groups in which its replica may be rejected, in the same form.
    suspect_groups: bytes = b""

    def __post_init__(self) -> None:
        """Reject values that could not be displayed."""
        _check_texts([text for pair in dict(self.tags).items() for text in pair])
        if not all(0 <= node <= _KEY_MAX for node in self.linked):
            raise ValueError("a node id must fit in 32 bits")
        _check_numbers(self.usage)
        if len(self.damaged_groups) % 4 or len(self.suspect_groups) % 4:
            raise ValueError("a group number must have 32 bits")
        if self.position > _NUMBER_MAX >> 1 or self.lag_ms > _NUMBER_MAX >> 11:
            raise ValueError("a position and a lag in microseconds must fit in 63 bits")


@message(tag=11)
class HandOver(Message):
    """Asks a group's leader in `term` to transfer to `target`. May arrive twice, or late."""

    group: int
    term: int
    target: int


@message(tag=16)
class LoadReport(Message):
    """A leader's groups, each as [group, term, requests, keys read, bytes written] per second.

    Then come the node that sends most requests or 0, 1 if it has advisory locks or else 0, and
    new samples of its requests.
    """

    groups: list[list[int]]

    def __post_init__(self) -> None:
        """Reject anything but counts."""
        _check_numbers(count for row in self.groups for count in row)
