"""What the control plane says of its node: health checks and sessions are answered from it.

The core reads these fields in their order (`rust_core/node/src/health/mod.rs`).
"""

from collections.abc import Sequence
from typing import NamedTuple

from phantomdb import _core  # noqa: TID251 - this package is its door
from phantomdb.core.answers import answers

_MAJOR, _MINOR = map(int, _core.POSTGRES_VERSION.split("."))
#: The version of PostgreSQL whose behaviour nodes have, as `server_version_num` says it.
SERVER_VERSION = _MAJOR * 10_000 + _MINOR


class Lag(NamedTuple):
    """What a node misses: bytes of entries, and how old what it has may be."""

    size_bytes: int
    ms: int


class Other(NamedTuple):
    """Another member, as `pg_stat_replication` shows it."""

    node: int
    name: str
    host: str
    is_linked: bool
    position: int | None
    lag_us: int | None


class ShownNode(NamedTuple):
    """A member with its SQL address, as `pg_dist_node` shows it."""

    node: int
    name: str
    host: str
    port: int
    is_active: bool
    #: The nodes that it has links to, itself included; empty if unknown.
    linked: Sequence[int]


class Profile(NamedTuple):
    """All of it; `phase` is `starting`, `serving` or `stopping`."""

    phase: str
    #: What its start waits for, as a string of JSON; or nothing.
    why: str
    #: Members of an object of JSON, each behind a comma.
    description: str
    tags: Sequence[tuple[str, str]] = ()
    lag: Lag | None = None
    others: Sequence[Other] = ()
    #: What all sessions begin with.
    settings: Sequence[tuple[str, str]] = ()
    members: Sequence[ShownNode] = ()


def check_setting(name: str, value: str) -> None:
    """Raise what a session is told that sets this, if anything."""
    with answers():
        _core.check_setting(name, value)
