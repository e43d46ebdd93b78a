"""Requests from sessions to the control plane (`rust_core/server/session/src/driver/decisions`).

Each request has a number, `event`, which its reply must repeat.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

import cbor2
import msgspec


@dataclass(frozen=True, slots=True)
class PlanWanted:
    """A request for a distributed query plan; the planner decodes `query`."""

    event: int
    query: bytes


@dataclass(frozen=True, slots=True)
class SchemaWanted:
    """A request for a schema change; the catalog decodes `change`."""

    event: int
    change: bytes


@dataclass(frozen=True, slots=True)
class CallWanted:
    """A call of a cluster function (`rust_core/sql/statement/src/prepared/cluster_calls.rs`).

    `arguments` has those that are not NULL, as text. The core has checked the role's rights.
    """

    event: int
    function: str
    role: str
    database: str
    arguments: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class PrefixesChanged:
    """The commit of a change of a table with key prefixes. It is answered like a call."""

    event: int


@dataclass(frozen=True, slots=True)
class CompileWanted:
    """A request for the program of a DO, whose body in PL/pgSQL is `source`."""

    event: int
    source: str


@dataclass(frozen=True, slots=True)
class TwoPhaseWanted:
    """A step of two-phase commit (`rust_core/server/session/src/driver/transaction/two_phase.rs`).

    It is answered like a call. `role` and `database` are OIDs.
    """

    event: int
    step: Literal["prepare", "held", "refused", "commit", "rollback"]
    name: str
    role: int
    is_superuser: bool
    database: int
    transaction: bytes
    number: int
    participants: list[int]


@dataclass(frozen=True, slots=True)
class ReplicationWanted:
    """The messages of a replication client (`rust_core/server/session/src/pg/replication.rs`).

    They are one command, or any that have arrived during a stream. The core has checked the role.
    """

    event: int
    pid: int
    role: str
    database: str
    is_in_block: bool
    #: Whether its transaction is REPEATABLE READ, and has no snapshot yet.
    may_import_snapshot: bool
    #: Whether its `client_encoding` needs a conversion.
    has_other_encoding: bool
    messages: list[tuple[int, bytes]]


@dataclass(frozen=True, slots=True)
class InterruptWanted:
    """A replication connection's requests before `event` were cancelled. It is not answered."""

    event: int
    #: The status updates that have arrived since its stream's last request.
    status_updates: list[bytes]


@dataclass(frozen=True, slots=True)
class ReleaseWanted:
    """A replication connection has ended. It is answered like a call, once its slots are free."""

    event: int


@dataclass(frozen=True, slots=True)
class PositionsWanted:
    """A query shows replication slots, or with `needs_end` the position of the log."""

    event: int
    needs_end: bool
    #: Whether the session's database has publications, so that a guess could mislead a switchover.
    has_publications: bool = False


SlotRequest = ReplicationWanted | InterruptWanted | ReleaseWanted | PositionsWanted
SessionEvent = (
    SlotRequest
    | PlanWanted
    | SchemaWanted
    | CallWanted
    | PrefixesChanged
    | CompileWanted
    | TwoPhaseWanted
)

#: The requests whose body has their fields, if they have any but `event`.
_CLASSES: dict[str, type[SessionEvent]] = {
    "call": CallWanted,
    "compile": CompileWanted,
    "interrupt": InterruptWanted,
    "positions": PositionsWanted,
    "prefixes": PrefixesChanged,
    "release": ReleaseWanted,
    "replication": ReplicationWanted,
    "two_phase": TwoPhaseWanted,
}


def decode_session_event(event: int, kind: str, body: bytes) -> SessionEvent:
    """Return the request of the given kind."""
    if kind == "plan":
        return PlanWanted(event, body)
    if kind == "schema":
        return SchemaWanted(event, body)
    assert kind in _CLASSES, f"unknown kind of session request: {kind}"
    fields = cbor2.loads(body) if body else {}
    return msgspec.convert({"event": event, **fields}, _CLASSES[kind])
