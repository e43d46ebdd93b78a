"""The events that a node's reactor sends to the control plane, and their decoding.

An event arrives as a dictionary with the name of its class under `kind`, and with its fields
(`rust_core/server/reactor/src/traffic/encoding.rs`). An event of the core is such a dictionary as
CBOR, inside an event of the kind `Core` (`rust_core/server/node/src/control/events.rs`).
Both sides ship in one wheel, so an unknown kind is a bug.
"""

from dataclasses import dataclass, field
from typing import Any, get_args

import cbor2
import msgspec

from phantomdb._core import Payload as Payload  # noqa: PLC0414, TID251 - only this package may import it
from phantomdb.base.settings import Network
from phantomdb.core.resp.events import RespEvent
from phantomdb.core.session_events import SessionEvent, decode_session_event
from phantomdb.core.status import Members


@dataclass(frozen=True, slots=True)
class ElectionDue:
    """The election timer of these groups has expired, so a campaign is due."""

    groups: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class BecameLeader:
    """A group elected this node as its leader."""

    group: int
    term: int


@dataclass(frozen=True, slots=True)
class LostLeadership:
    """A group is no longer led by this node; `why` is the core's name for the reason."""

    group: int
    term: int
    why: str


@dataclass(frozen=True, slots=True)
class MembersChanged:
    """The local replica of a group has applied a new member list, which is thus committed."""

    group: int
    members: Members


@dataclass(frozen=True, slots=True)
class MemberTooFarBehind:
    """A member needs entries before index `first`, which the log no longer holds."""

    group: int
    node: int
    first: int


@dataclass(frozen=True, slots=True)
class DiskChanged:
    """The disk's free space reached another level.

    `room` is the level: `enough`, `short`, `scarce` or `none`. Sizes are in bytes.
    """

    room: str
    free: int
    total: int
    reserve: int


@dataclass(frozen=True, slots=True)
class ClockChanged:
    """The hybrid clock paused, resumed or jumped.

    `what` is `starts`, `asks` or `waits` for a pause, `settled` for its end, or `forward` for a
    jump. `ms` is the length of the wait or the jump, or 0.
    """

    what: str
    ms: int


@dataclass(frozen=True, slots=True)
class SlowStatement:
    """A statement took at least `--slow-statement-ms`; `waited_ms` breaks down its waits.

    `session` is the process id that the client sees. `statement` is the beginning of the text.
    `sqlstate` is empty if the statement succeeded.
    """

    ms: int
    session: int
    user: str
    database: str
    application_name: str
    client: str
    statement: str
    rows: int
    sqlstate: str
    waited_ms: dict[str, int] = field(hash=False)


@dataclass(frozen=True, slots=True)
class SlowStatementsLeftOut:
    """The number of slow statements that exceeded the limit on reports per second."""

    count: int


@dataclass(frozen=True, slots=True)
class ShardsAllocated:
    """A new range of shards was applied here, so its groups must be added."""


@dataclass(frozen=True, slots=True)
class TablesLeft:
    """A session ended and may have left temporary tables behind."""


@dataclass(frozen=True, slots=True)
class CommitReplies:
    """Participants of a commit across shards have replied, or its recovery begins.

    `replies` are pairs of a group and the kind of its reply.
    """

    number: int
    origin: str
    is_strict: bool
    participants: list[int] = field(hash=False)
    replies: list[tuple[int, str]] = field(hash=False)


@dataclass(frozen=True, slots=True)
class CommitsResolved:
    """These commits across shards were announced, and all their participants have resolved them."""

    numbers: list[int] = field(hash=False)


@dataclass(frozen=True, slots=True)
class CommitExpired:
    """A commit across shards has been open for too long, and is left to recovery."""

    number: int


@dataclass(frozen=True, slots=True)
class LongLockWait:
    """A request has waited for a lock long enough to suspect a deadlock across shards."""


@dataclass(frozen=True, slots=True)
class SupportWithdrawn:
    """A peer did not renew its lease in time, so this node withdrew its support."""

    peer: int


@dataclass(frozen=True, slots=True)
class LeaderLost:
    """These groups lost their leader because this node withdrew its support."""

    groups: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class NetworkChanged:
    """The node switched to the timeouts of another kind of network, as a member reported."""

    network: Network


@dataclass(frozen=True, slots=True)
class ControlReceived:
    """A message from a peer's control plane, not yet decoded or validated."""

    peer: int
    message: bytes


@dataclass(frozen=True, slots=True)
class SessionRequest:
    """A session requests a decision from the control plane."""

    session: int
    wanted: SessionEvent


@dataclass(frozen=True, slots=True)
class FirstMessage:
    """The first message on a connection to the peer listener, not yet decoded.

    `whence` is the remote address. `certified` is the node named in the remote certificate, or
    `None` without TLS.
    """

    connection: int
    whence: str
    certified: str | None
    message: bytes


@dataclass(slots=True)  # Frozen, it would take three times as long to build.
class HttpRequest:
    """A request to the admin API, other than a health check. Header names are in lower case.

    `trust` says how the connection authenticates: `anyone` (trusted as it is), `certified` (a
    certificate names the role in `said`), `encrypted` (TLS only), or `nobody` (logins are refused,
    for the reason in `said`).
    """

    connection: int
    whence: str
    trust: str
    said: str
    method: str
    path: str
    query: str
    headers: list[tuple[str, str]] = field(repr=False)
    body: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class SearchRequest:
    """A request to the search listener."""

    http: HttpRequest


@dataclass(frozen=True, slots=True)
class Distrusted:
    """A handshake with a node failed; `dialled` is true if this node opened the connection."""

    address: str
    dialled: bool
    why: str


@dataclass(frozen=True, slots=True)
class LinkUp:
    """A link to a peer is up."""

    peer: int
    link: bytes


@dataclass(frozen=True, slots=True)
class LinkDown:
    """A link to a peer went down, or could not be established."""

    peer: int
    link: bytes
    why: str


@dataclass(frozen=True, slots=True)
class ListenerFull:
    """A listener reached its connection limit; `listener` is its index among all listeners."""

    listener: int


@dataclass(frozen=True, slots=True)
class AcceptFailed:
    """A listener failed to accept a connection; `listener` is its index among all listeners."""

    listener: int
    why: str


@dataclass(frozen=True, slots=True)
class ClientsGone:
    """The client listeners are closed and the last client has disconnected."""


@dataclass(frozen=True, slots=True)
class SlowTurn:
    """An iteration of the reactor's loop took `ms` milliseconds; `took` breaks that down."""

    ms: int
    took: str


@dataclass(frozen=True, slots=True)
class Panic:
    """A bug has failed one request, in the kind of work that `boundary` names."""

    boundary: str
    location: str
    message: str


@dataclass(slots=True)  # Frozen, it would take three times as long to build.
class Ended:
    """The command submitted with `token` has completed; `outcome` is CBOR."""

    token: int
    outcome: bytes
    #: The page of a read of changes.
    payload: Payload | None = None


@dataclass(frozen=True, slots=True)
class Answered:
    """A dialled node has replied. The connection stays open until it is adopted or closed.

    `certified` is the node named in the remote certificate, or `None` without TLS.
    """

    token: int
    connection: int
    certified: str | None
    message: bytes


@dataclass(frozen=True, slots=True)
class DialFailed:
    """A dial failed or timed out; `is_refused` means that authentication failed."""

    token: int
    why: str
    is_refused: bool = False


#: The events that complete a command with a token.
Reply = Ended | Answered | DialFailed

Event = (
    ElectionDue
    | BecameLeader
    | LostLeadership
    | MembersChanged
    | MemberTooFarBehind
    | DiskChanged
    | ClockChanged
    | SlowStatement
    | SlowStatementsLeftOut
    | ShardsAllocated
    | TablesLeft
    | CommitReplies
    | CommitsResolved
    | CommitExpired
    | LongLockWait
    | SupportWithdrawn
    | LeaderLost
    | NetworkChanged
    | ControlReceived
    | SessionRequest
    | FirstMessage
    | HttpRequest
    | Distrusted
    | LinkUp
    | LinkDown
    | ListenerFull
    | AcceptFailed
    | ClientsGone
    | SlowTurn
    | Panic
    | RespEvent
    | SearchRequest
)


_CLASSES: dict[str, type[Event | Reply]] = {cls.__name__: cls for cls in get_args(Event | Reply)}


def decode_event(fields: dict[str, Any]) -> Event | Reply:
    """Decode one of the dictionaries that `take_events` returns."""
    match fields["kind"]:
        case "Core":
            return decode_event(cbor2.loads(fields["message"]))
        case "Session":
            wanted = decode_session_event(fields["event"], fields["request"], fields["body"])
            return SessionRequest(fields["session"], wanted)
        case kind:
            assert kind in _CLASSES, f"unknown event kind {kind}"
            return msgspec.convert(fields, _CLASSES[kind])
