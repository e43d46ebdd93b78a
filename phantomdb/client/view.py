"""Fetches and parses `/cluster` from the admin API.

A node knows all replicas only for the groups that it leads, so the full view is merged from the
leaders' responses. A response may come from another version or another program: an invalid one
raises `NotANode`.
"""

import json
from dataclasses import dataclass, field, replace
from http import HTTPStatus

import msgspec

from phantomdb.base.errors import PhantomError
from phantomdb.base.groups import FIRST_SHARD_GROUP
from phantomdb.base.world import Address
from phantomdb.client import transport
from phantomdb.client.transport import NoResponse, NotANode, Unreachable


class NoSuchGroup(PhantomError):
    """The cluster reports no group with that number."""


@dataclass(frozen=True, slots=True)
class MemberUsage:
    """A member's `cpu`, `disk` and `load` in percent, and its `statements` per second."""

    cpu: float
    disk: float
    statements: float
    connections: int
    load: float = 0.0


@dataclass(frozen=True, slots=True)
class Member:
    """A member as another node sees it. `lag` is in bytes, or `None` if unknown."""

    name: str
    role: str
    state: str
    host: str
    port: int
    api_url: str
    timeline: int
    lag: int | None
    #: Free disk space in bytes, if reported.
    disk_free: int | None = None
    #: Bytes that its statements hold, and their limit, if reported.
    sql_held: int | None = None
    sql_limit: int | None = None
    #: Its lag in time, and the bytes that it has applied, if reported.
    lag_ms: int | None = None
    position: int | None = None
    #: The port of `--listen-pg-read`, or 0.
    read_port: int = 0
    version: str = ""
    tags: dict[str, object] = field(default_factory=dict)
    labels: dict[str, str] = field(default_factory=dict)
    #: Its state in the list of nodes: `joining`, `up` or `draining`.
    membership: str = "up"
    #: Whether it votes in the system group, and so can become the primary.
    is_voter: bool = True
    usage: MemberUsage | None = None
    #: Descriptions of its damaged files and replicas.
    damage: tuple[str, ...] = ()

    @property
    def admin(self) -> Address:
        """The admin address. Raises `ValueError` if the member has not reported it."""
        return _address(self.api_url)

    def trouble(self) -> str:
        """Return a sentence that describes the member's problem, or "" if it is healthy."""
        if self.damage and self.state in ("running", "streaming", "damaged"):
            return f"{self.name} has corrupt data: {'; '.join(self.damage)}"
        if self.state in ("running", "streaming"):
            return ""
        if self.state == "degraded" and self.disk_free is not None:
            return f"{self.name} is degraded: {self.disk_free >> 20} MiB of its disk are free"
        if self.state == "stalled":
            return f"{self.name} is stalled: its disk is not responding"
        return f"{self.name} is {self.state}"


@dataclass(frozen=True, slots=True)
class Replica:
    """A group's copy on a node: the index of the last entry applied, and how many are missing."""

    node: str
    applied: int
    lag: int


@dataclass(frozen=True, slots=True)
class Group:
    """A Raft group; `leader` is a node's name."""

    id: int
    leader: str | None
    term: int
    replicas: tuple[Replica, ...]
    #: The node that leads a shard group whenever it is fit to.
    planned_leader: str | None = None
    #: The estimated load on its leader, in percent of a processor; `None` while it is unknown.
    load: float | None = None


@dataclass(frozen=True, slots=True)
class Link:
    """A link between two running members that is `down`, or `routed` through the member `via`."""

    nodes: tuple[str, ...]
    state: str
    via: str | None

    def trouble(self) -> str:
        """Return a sentence that describes the link's problem."""
        through = f" through {self.via}" if self.via else ""
        return f"the link between {' and '.join(self.nodes)} is {self.state}{through}"


@dataclass(frozen=True, slots=True)
class ClusterView:
    """Members and groups. `network` is empty if the node's version does not report it."""

    members: tuple[Member, ...]
    groups: tuple[Group, ...]
    network: str = ""
    is_paused: bool = False
    #: A scheduled switchover: `at`, `from`, and optionally `to`.
    scheduled: dict[str, str] = field(default_factory=dict)
    #: The name of the member whose view this is.
    answered_by: str = ""
    #: The age of the oldest retention hold; 0 without one.
    hold_age_s: float = 0.0
    impaired_links: tuple[Link, ...] = ()
    #: How many more nodes may fail before some table has no quorum; `None` if unknown.
    survivable_failures: int | None = None
    #: The groups in which a removed node is still a voter.
    groups_with_removed_voters: tuple[int, ...] = ()
    #: Why replication slots get no changes; empty if they do.
    decoder_problem: str = ""

    @property
    def primary(self) -> Member | None:
        """The member that leads the system group, if one does."""
        return next((member for member in self.members if member.role == "leader"), None)

    @property
    def shard_groups(self) -> list[Group]:
        """The groups that hold shards: all but the first two."""
        return [group for group in self.groups if group.id >= FIRST_SHARD_GROUP]

    def problems(self) -> list[str]:
        """Return what keeps the cluster from being healthy, in sentences."""
        troubled = [trouble for member in self.members if (trouble := member.trouble())]
        troubled += [link.trouble() for link in self.impaired_links]
        if count := len(self.groups_with_removed_voters):
            troubled.append(f"a removed node is still a voter of {count} group{'s' * (count > 1)}")
        if self.decoder_problem:
            troubled.append(self.decoder_problem)
        return troubled + [
            f"group {group.id} has no leader" for group in self.groups if group.leader is None
        ]

    def notices(self) -> list[str]:
        """Return sentences about maintenance mode, a scheduled switchover and holds."""
        when = " ".join(f"{word} {value}" for word, value in self.scheduled.items())
        paused = ["Maintenance mode: on"] if self.is_paused else []
        held = [f"Oldest retention hold: {self.hold_age_s:,.0f} s"] if self.hold_age_s else []
        return paused + ([f"Switchover scheduled {when}"] if when else []) + held

    def group(self, number: int) -> Group:
        """Return a group; raises `NoSuchGroup`."""
        for group in self.groups:
            if group.id == number:
                return group
        raise NoSuchGroup(f"the cluster has no group {number}")

    def lag(self, node: str) -> int | None:
        """Return a node's largest lag in entries, or `None` if group 1 or 2 does not report it."""
        lags = {
            group.id: replica.lag
            for group in self.groups
            for replica in group.replicas
            if replica.node == node
        }
        is_known = all(group.id in lags for group in self.groups if group.id < FIRST_SHARD_GROUP)
        return max(lags.values(), default=0) if is_known else None


def look(address: Address, timeout_s: float) -> ClusterView:
    """Return the cluster as seen by `address`, with each group as seen by its leader.

    Raises `Unreachable` or `NotANode` for `address`. An unreachable leader is skipped.
    """
    view = ask(address, timeout_s)
    own = f"http://{address}/"
    urls = {member.name: member.api_url for member in view.members}
    leaders = {group.leader for group in view.groups if group.leader is not None}
    groups = {group.id: group for group in view.groups}
    for leader in sorted(leaders):
        url = urls.get(leader, "")
        if url and url != own:
            try:
                theirs = ask(_address(url), timeout_s)
            except PhantomError, ValueError:
                continue  # The member's state says that it is silent.
            groups |= {
                group.id: group
                for group in theirs.groups
                if group.leader == leader and group.id in groups
            }
            view = replace(view, decoder_problem=view.decoder_problem or theirs.decoder_problem)
    return replace(view, groups=tuple(groups.values()))


def ask(address: Address, timeout_s: float) -> ClusterView:
    """Return one node's view. Raises `Unreachable` or `NotANode`."""
    try:
        response = transport.fetch(address, "GET", "/cluster", timeout_s=timeout_s)
    except NoResponse as error:
        if not isinstance(error.cause, OSError):
            raise _not_a_node(address, f"no HTTP ({type(error.cause).__name__})") from error
        raise Unreachable(
            f"no response from {address}: {error.cause.strerror or error.cause}",
            hint="--address must be a node's admin address (--listen-admin).",
        ) from error
    if response.status != HTTPStatus.OK:
        raise _not_a_node(address, f"HTTP status {response.status} for /cluster")
    return read(response.body, address)


def read(body: bytes, address: Address) -> ClusterView:
    """Parse the `/cluster` response of the node at `address`. Raises `NotANode`."""
    try:
        return _view(body)
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise _not_a_node(address, f"{type(error).__name__} in /cluster: {error}") from error


def is_ready(address: Address, timeout_s: float) -> bool:
    """Whether a node's `/readiness` returns 200. An unreachable node is not ready."""
    try:
        response = transport.fetch(address, "GET", "/readiness", timeout_s=timeout_s)
    except NoResponse:
        return False
    return response.status == HTTPStatus.OK


def _view(body: bytes) -> ClusterView:
    # `/cluster` has Patroni's keys, and nests some figures that `status --json` shows flat.
    answer = json.loads(body)
    answer["is_paused"] = answer.get("pause", False)
    answer["scheduled"] = answer.get("scheduled_switchover", {})
    for member in answer["members"]:
        memory = member.get("sql_memory") or {}
        member["sql_held"], member["sql_limit"] = memory.get("held"), memory.get("limit")
        member["disk_free"] = (member.get("disk") or {}).get("free")
        if member["lag"] == "unknown":
            member["lag"] = None
    return msgspec.convert(answer, ClusterView)


def _address(url: str) -> Address:
    return Address.parse(url.removeprefix("http://").rstrip("/"))


def _not_a_node(address: Address, what: str) -> NotANode:
    return NotANode(
        f"{address} does not answer as a PhantomDB node: {what}",
        hint="--address is a node's admin address, not the one for SQL clients.",
    )
