"""The control plane's description of its node, used by the core for health checks and sessions.

The core decodes these fields by position (`rust_core/server/session/src/health/mod.rs`).
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.answers import answers

_MAJOR, _MINOR = map(int, _core.POSTGRES_VERSION.split("."))
#: The PostgreSQL version that nodes emulate, in the format of `server_version_num`.
SERVER_VERSION = _MAJOR * 10_000 + _MINOR


class Lag(NamedTuple):
    """A node's replication lag, in bytes of log entries and in milliseconds."""

    size_bytes: int
    ms: int


class OtherMember(NamedTuple):
    """Another member, as `pg_stat_replication` shows it."""

    node: int
    name: str
    host: str
    is_linked: bool
    position: int | None
    lag_us: int | None
    is_voter: bool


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
    """The whole description; `phase` is `starting`, `serving` or `stopping`."""

    phase: str
    #: The reason that the node is not ready, as a JSON string; empty if there is none.
    why: str
    #: Members of a JSON object, each preceded by a comma.
    description: str
    tags: Sequence[tuple[str, str]] = ()
    lag: Lag | None = None
    others: Sequence[OtherMember] = ()
    #: The initial settings of every session.
    settings: Sequence[tuple[str, str]] = ()
    members: Sequence[ShownNode] = ()
    #: The members that get no shards.
    shardless: Sequence[int] = ()
    #: The nodes that hold each set. A set that is not listed is on every node.
    copies: Mapping[int, Sequence[int]] = frozendict()
    #: Whether this node has no vote in the system group.
    is_learner: bool = False
    #: The most that a ready replica may lag, unless the check names its own limit.
    lag_bytes_max: int = 0


def check_setting(name: str, value: str) -> str:
    """Return `value` in the setting's own unit. Raises the error of an invalid name or value."""
    with answers():
        return _core.check_setting(name, value)
