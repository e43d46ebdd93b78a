"""What a node tells of itself and of its cluster, whoever asks by whatever listener."""

from dataclasses import dataclass, field
from typing import Protocol

from phantomdb.base.settings import Network


@dataclass(frozen=True, slots=True)
class DiskSizes:
    """Sizes of a node's disk, in bytes."""

    free: int
    total: int
    reserve: int


@dataclass(frozen=True, slots=True)
class SqlMemory:
    """What statements hold and may hold of a node's memory, in bytes."""

    held: int
    limit: int


@dataclass(frozen=True, slots=True)
class MemberHealth:
    """A node of the cluster; names and their order are those of `/cluster`."""

    name: str
    role: str
    state: str
    #: Where its SQL clients connect; empty and 0 if it has not told.
    host: str
    port: int
    api_url: str
    #: The term of the system group.
    timeline: int
    #: Bytes of entries that it misses; `None` if nobody has told.
    lag: int | None
    disk: DiskSizes | None
    sql_memory: SqlMemory | None
    #: How old what it has may be.
    lag_ms: int | None = None
    #: Bytes of entries that it has applied.
    position: int | None = None
    #: That of its readers' listener; 0 without one.
    read_port: int = 0
    version: str = ""
    tags: dict[str, str | bool] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ReplicaHealth:
    """A group's replica on a node: the last entry applied, and how many are missing."""

    node: str
    applied: int
    lag: int


@dataclass(frozen=True, slots=True)
class GroupHealth:
    """A group, and its replicas as far as they are known here; `leader` is a node's name."""

    id: int
    leader: str | None
    term: int
    replicas: tuple[ReplicaHealth, ...]


@dataclass(frozen=True, slots=True)
class ClusterHealth:
    """Members, groups, the cluster's id in hexadecimal, and the name of the node that says so.

    `network` is the slowest that a member was started with, as far as that node knows.
    """

    members: tuple[MemberHealth, ...]
    groups: tuple[GroupHealth, ...]
    scope: str
    answered_by: str
    network: Network
    pause: bool = False
    scheduled_switchover: dict[str, str] = field(default_factory=dict)


class Health(Protocol):
    """What listeners ask."""

    def cluster(self) -> ClusterHealth:
        """Members and groups."""
        ...

    def metrics(self) -> tuple[bytes, str]:
        """Text for Prometheus and its content type."""
        ...
