"""Requests from sessions to the control plane (`rust_core/node/src/session/decisions`).

Each request has a number, `event`, which its reply must repeat.
"""

from dataclasses import dataclass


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


SessionEvent = PlanWanted | SchemaWanted


def decode_session_event(event: int, kind: str, body: bytes) -> SessionEvent:
    """Return the request of the given kind."""
    match kind:
        case "plan":
            return PlanWanted(event, body)
        case "schema":
            return SchemaWanted(event, body)
    raise AssertionError(f"a session request of kind {kind}")
