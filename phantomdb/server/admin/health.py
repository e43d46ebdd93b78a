"""The data that a node reports about itself and its cluster."""

from dataclasses import dataclass, field
from typing import Protocol

from phantomdb.base.settings import Network
from phantomdb.control.cluster.usage import Usage


@dataclass(frozen=True, slots=True)
class DiskSizes:
    """Sizes of a node's disk, in bytes."""

    free: int
    total: int
    reserve: int


@dataclass(frozen=True, slots=True)
class SqlMemory:
    """The memory that a node's statements hold, and its limit, in bytes."""

    held: int
    limit: int


@dataclass(frozen=True, slots=True)
class MemberHealth:
    """A member of the cluster. The fields and their order are those of `/cluster`."""

    name: str
    role: str
    state: str
    #: The SQL address; empty and 0 if not reported.
    host: str
    port: int
    api_url: str
    #: The term of the system group.
    timeline: int
    #: The lag in bytes of entries; `None` if unknown.
    lag: int | None
    disk: DiskSizes | None
    sql_memory: SqlMemory | None
    #: An upper bound on the member's staleness.
    lag_ms: int | None = None
    #: Bytes of entries that it has applied.
    position: int | None = None
    #: The port of `--listen-pg-read`, or 0.
    read_port: int = 0
    version: str = ""
    tags: dict[str, str | bool] = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)
    #: Its state in the list of nodes: `joining`, `up` or `draining`.
    membership: str = "joining"
    #: Whether it votes in the system group.
    is_voter: bool = False
    usage: Usage | None = None
    #: Descriptions of its damaged files and replicas.
    damage: tuple[str, ...] = ()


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
    #: The node that leads a shard group whenever it is fit to.
    planned_leader: str | None = None
    #: The estimated load on its leader, in percent of a processor; `None` while it is unknown.
    load: float | None = None


@dataclass(frozen=True, slots=True)
class LinkHealth:
    """A link between two running members that is `down`, or `routed` through the member `via`."""

    nodes: tuple[str, str]
    state: str
    via: str | None


@dataclass(frozen=True, slots=True)
class ClusterHealth:
    """Members and groups, the cluster's ID in hexadecimal, and the responding node's name.

    `network` is the timing profile in effect on that node.
    """

    members: tuple[MemberHealth, ...]
    groups: tuple[GroupHealth, ...]
    scope: str
    answered_by: str
    network: Network
    pause: bool = False
    scheduled_switchover: dict[str, str] = field(default_factory=dict)
    #: The age of the oldest retention hold; 0 without one.
    hold_age_s: float = 0.0
    impaired_links: tuple[LinkHealth, ...] = ()
    #: How many more nodes may fail before some table has no quorum; `None` if unknown.
    survivable_failures: int | None = None
    #: The groups that have yet to replace the vote of a removed node.
    groups_with_removed_voters: tuple[int, ...] = ()
    #: Why replication slots get no changes; empty if they do.
    decoder_problem: str = ""


class Health(Protocol):
    """The source of `/cluster` and `/metrics`."""

    def cluster(self) -> ClusterHealth:
        """Return the members and groups."""
        ...

    def metrics(self, accept: str, *, shows_names: bool) -> tuple[bytes, str]:
        """Return the metrics in the format that an Accept header asks for, and its content type."""
        ...
