"""What a node's reactor tells: each event as a value, whoever it is for.

It comes as a tuple that begins with its kind (`rust_core/py/src/reactor.rs`); what happened in the
core is CBOR within it (`encode_event`, `encode_disk` and `encode_clock` in
`rust_core/node/src/control.rs`, `encode` in `rust_core/node/src/session/slow.rs`). Both are of one
wheel, so a kind that is not known here is a bug.
"""

from dataclasses import dataclass, field
from typing import Any

import cbor2

from phantomdb.base.settings import Network
from phantomdb.core.session_events import SessionEvent, decode_session_event


@dataclass(frozen=True, slots=True)
class ElectionDue:
    """Groups whose election timer has run out: somebody should campaign."""

    groups: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class BecameLeader:
    """A group is led here now."""

    group: int
    term: int


@dataclass(frozen=True, slots=True)
class LostLeadership:
    """A group is led here no longer; `why` is the core's word for it."""

    group: int
    term: int
    why: str


@dataclass(frozen=True, slots=True)
class MemberTooFarBehind:
    """A member misses what is before `first`, and no log has it any more."""

    group: int
    node: int
    first: int


@dataclass(frozen=True, slots=True)
class DiskChanged:
    """The disk has changed its `room`: `enough`, `short`, `scarce` or `none`; sizes in bytes."""

    room: str
    free: int
    total: int
    reserve: int


@dataclass(frozen=True, slots=True)
class ClockChanged:
    """A step of the clock: `what` is `starts`, `asks`, `waits`, `settled` or `forward`."""

    what: str
    ms: int


@dataclass(frozen=True, slots=True)
class SlowStatement:
    """A statement that took as long as `--slow-statement-ms` says, and what it waited for.

    `session` is the process id that its client knows; `statement` is the beginning of its text;
    `sqlstate` is empty where it did not fail.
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
    """So many more statements were slow in a second than are told of."""

    count: int


@dataclass(frozen=True, slots=True)
class ShardsAllocated:
    """A new range of shards was applied here, so its groups must be added."""


@dataclass(frozen=True, slots=True)
class TablesLeft:
    """A session has ended that may have left temporary tables."""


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
class CommitExpired:
    """A commit across shards has been open for too long, and is left to recovery."""

    number: int


@dataclass(frozen=True, slots=True)
class LongLockWait:
    """A request has waited for a lock long enough to suspect a deadlock across shards."""


@dataclass(frozen=True, slots=True)
class SupportWithdrawn:
    """A peer has not asked in time, and this node counts on it no more."""

    peer: int


@dataclass(frozen=True, slots=True)
class LeaderLost:
    """With that these groups have lost the leader that this node followed."""

    groups: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class NetworkChanged:
    """Durations are those of another network from now on, as a member has told."""

    network: Network


@dataclass(frozen=True, slots=True)
class ControlReceived:
    """A message of a peer's control plane, not read yet: a peer may send anything."""

    peer: int
    message: bytes


@dataclass(frozen=True, slots=True)
class SessionWants:
    """A session wants something decided."""

    session: int
    wanted: SessionEvent


@dataclass(frozen=True, slots=True)
class FirstHeard:
    """The first message of a connection at the peer door, not read yet, and whence it comes.

    `certified` is the node that its certificate names; none where nothing is encrypted.
    """

    connection: int
    whence: str
    certified: str | None
    message: bytes


@dataclass(frozen=True, slots=True)
class HttpRequest:
    """A request at the admin door that is no health check; names of headers are in lower case.

    `trust` is what its connection tells: `anyone` is trusted, it is `certified` as the role in
    `said`, it is `encrypted`, or `nobody` may log in there, for the reason in `said`.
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
class Distrusted:
    """A handshake with a node failed that this one has dialled, or that came to it."""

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
    """A link is down, or what should have become one has come to nothing."""

    peer: int
    link: bytes
    why: str


@dataclass(frozen=True, slots=True)
class DoorFull:
    """A door, by its place among those that were opened, has no room for more connections."""

    door: int


@dataclass(frozen=True, slots=True)
class AcceptFailed:
    """A door could not take a connection just now."""

    door: int
    why: str


@dataclass(frozen=True, slots=True)
class ClientsGone:
    """The doors of clients are closed, and none is left."""


@dataclass(frozen=True, slots=True)
class SlowTurn:
    """A turn of the reactor took so many milliseconds, and which of its parts."""

    ms: int
    took: str


@dataclass(frozen=True, slots=True)
class Ended:
    """The end of what was asked for under a token: CBOR."""

    token: int
    outcome: bytes


@dataclass(frozen=True, slots=True)
class Answered:
    """Who was dialled has answered; the connection waits for what becomes of it.

    `certified` is the node that its certificate names; none where nothing is encrypted.
    """

    token: int
    connection: int
    certified: str | None
    message: bytes


@dataclass(frozen=True, slots=True)
class DialFailed:
    """Nobody answers there, or not in time; or the two do not believe each other (`is_refused`)."""

    token: int
    why: str
    is_refused: bool = False


#: What ends a wait.
Reply = Ended | Answered | DialFailed

Event = (
    ElectionDue
    | BecameLeader
    | LostLeadership
    | MemberTooFarBehind
    | DiskChanged
    | ClockChanged
    | SlowStatement
    | SlowStatementsLeftOut
    | ShardsAllocated
    | TablesLeft
    | CommitReplies
    | CommitExpired
    | LongLockWait
    | SupportWithdrawn
    | LeaderLost
    | NetworkChanged
    | ControlReceived
    | SessionWants
    | FirstHeard
    | HttpRequest
    | Distrusted
    | LinkUp
    | LinkDown
    | DoorFull
    | AcceptFailed
    | ClientsGone
    | SlowTurn
)


def decode_event(told: tuple[Any, ...]) -> Event | Reply:
    """Read one."""
    kind, *fields = told
    match kind:
        case "session":
            session, *wanted = fields
            return SessionWants(session, decode_session_event(*wanted))
        case "election_due":
            return ElectionDue(tuple(fields[0]))
        case "core":
            return _of_core(fields[0])
    found = _PLAIN.get(kind)
    assert found is not None, f"an event of kind {kind}"
    return found(*fields)


_PLAIN: dict[str, type[Event | Reply]] = {
    "control": ControlReceived,
    "first": FirstHeard,
    "http": HttpRequest,
    "distrusted": Distrusted,
    "link_up": LinkUp,
    "link_down": LinkDown,
    "door_full": DoorFull,
    "accept_failed": AcceptFailed,
    "clients_gone": ClientsGone,
    "slow_turn": SlowTurn,
    "ended": Ended,
    "answer": Answered,
    "dial_failed": DialFailed,
}


def _of_core(encoded: bytes) -> Event:
    kind, *fields = cbor2.loads(encoded)
    match kind:
        case "commit":
            return CommitReplies(*fields)
        case "commit_expired":
            return CommitExpired(*fields)
        case "long_lock_wait":
            return LongLockWait()
        case "became_leader":
            return BecameLeader(*fields)
        case "lost_leadership":
            return LostLeadership(*fields)
        case "member_too_far_behind":
            return MemberTooFarBehind(*fields)
        case "disk_room":
            return DiskChanged(*fields)
        case "clock":
            return ClockChanged(*fields)
        case "slow_statement":
            return SlowStatement(**fields[0])
        case "slow_statements_left_out":
            return SlowStatementsLeftOut(*fields)
        case "shards_allocated":
            return ShardsAllocated()
        case "tables_left":
            return TablesLeft()
        case "support_withdrawn":
            return SupportWithdrawn(*fields)
        case "leader_lost":
            return LeaderLost(tuple(fields[0]))
        case "network":
            return NetworkChanged(Network(fields[0]))
    raise AssertionError(f"an event of kind {kind}")
