"""Builds the health information that the admin API reports about this node and its cluster."""

import json
import math
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import datetime

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.settings import Network
from phantomdb.base.world import Address
from phantomdb.control.cluster.availability.candidates import LAG_MS_MAX
from phantomdb.control.cluster.availability.configuration import CachedConfiguration
from phantomdb.control.cluster.availability.roster import AWAY, MemberView, Roster
from phantomdb.control.cluster.detours.service import ImpairedLink
from phantomdb.control.cluster.disks import Disks
from phantomdb.control.cluster.membership import Member, Membership
from phantomdb.control.cluster.nodes import NodeState
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.core import GroupStatus, Node
from phantomdb.core.profile import SERVER_VERSION, OtherMember, Profile, ShownNode
from phantomdb.server.admin.health import (
    ClusterHealth,
    DiskSizes,
    GroupHealth,
    LinkHealth,
    MemberHealth,
    ReplicaHealth,
    SqlMemory,
)
from phantomdb.server.admin.metrics import exposition
from phantomdb.server.admin.reported import ReportedCopy
from phantomdb.server.admin.search_metrics import SearchMetrics

#: The version of Patroni whose API is emulated.
PATRONI_VERSION = "4.0.0"


class Starting:
    """The health of a node whose core is not open yet, during formation or recovery."""

    def __init__(
        self,
        name: str,
        pg: Address,
        admin: Address,
        network: Network,
        *,
        missing: Callable[[], dict[str, str]],
    ) -> None:
        """`missing` returns the addresses that the formation is waiting for, with reasons."""
        self._name = name
        self._pg = pg
        self._admin = admin
        self._network = network
        self._missing = missing

    def profile(self, phase: str) -> Profile:
        """Return the health check data, naming any nodes that the formation is waiting for."""
        return Profile(phase, _waiting_for(self._missing()), _described(self._name, "", {}))

    def metrics(self, accept: str, *, shows_names: bool) -> tuple[bytes, str]:
        """Return no metrics, since the core is not open."""
        del accept, shows_names
        return b"", "text/plain; charset=utf-8"

    def cluster(self) -> ClusterHealth:
        """Show this node alone: the others are not known yet."""
        own = MemberHealth(
            name=self._name,
            role="replica",
            state="starting",
            host=self._pg.host,
            port=self._pg.port,
            api_url=f"http://{self._admin}/",
            timeline=0,
            lag=None,
            disk=None,
            sql_memory=None,
        )
        return ClusterHealth((own,), (), "", self._name, self._network)


class NodeHealth:
    """The health of a running node, computed from the core's current state."""

    def __init__(
        self,
        node: Node,
        membership: Membership,
        survey: Survey,
        disks: Disks,
        *,
        roster: Roster,
        configured: CachedConfiguration,
        network: Callable[[], Network],
    ) -> None:
        self._node = node
        self._membership = membership
        self._survey = survey
        self._disks = disks
        self._roster = roster
        self._configured = configured
        self._network = network
        self._scope = f"{node.cluster:016x}"
        self._started: datetime | None = None
        #: What keeps this node from serving, and why.
        self.missing: Mapping[str, str] = {}
        #: Returns the counts of the Redis service, if the node has one.
        self.cache_stats: Callable[[], dict[str, int]] = dict
        #: Returns the counts of the serving process.
        self.serving_stats: Callable[[], dict[str, int]] = dict
        #: Returns the counts of damage, repairs and scrubs.
        self.repair_stats: Callable[[], dict[str, int]] = dict
        #: The time since the last success of each periodic task, in all processes.
        self.success_ages_s: Callable[[], dict[str, float]] = dict
        self.search_metrics = SearchMetrics()
        #: Returns the number of scaling policies that are paused.
        self.paused_policies: Callable[[], int] = int
        #: Returns the seconds until the node's certificate expires.
        self.certificate_left_s: Callable[[], float] = lambda: math.inf
        #: Returns the links between running nodes that are routed or down.
        self.impaired_links: Callable[[], list[ImpairedLink]] = list
        #: Returns why replication slots get no changes, or an empty text.
        self.decoder_problem: Callable[[], str] = str
        self.reported = ReportedCopy(node)

    def profile(self, phase: str) -> Profile:
        """Return the data that the reactor needs from Python to answer health checks."""
        own, known = self._roster.own, self._configured.known
        assert own.report is not None, "this node has a report"
        copies = self._survey.uneven_copies()
        # Positions are sums over a node's groups, so they compare only if all have the same.
        base = own.report.position if copies else None
        views = self._roster.members()
        others = [self._other(view, base) for view in views if view.node != own.node]

        # Describe this node with Patroni's keys.
        if phase == "serving" and self._started is None:
            self._started = self._node.now()
        more: dict[str, object] = {
            "postmaster_start_time": self._started and self._started.isoformat(" "),
            "database_system_identifier": str(self._node.cluster),
            "tags": _tags(own),
        }
        if SYSTEM_GROUP in self._node.led():
            more["replication"] = [_replication(other) for other in others if other.is_linked]
        elif _is_streaming(own):
            more["replication_state"] = "streaming"
        if own.lag is not None:
            more["dcs_last_seen"] = round(self._node.now().timestamp() - own.lag.ms / 1_000)
        more |= {"pause": True} if known.is_paused else {}

        tags, settings = [*own.report.tags.items()], [*known.parameters.items()]
        described = _described(own.name, self._scope, more)
        members = [self._shown(seen) for seen in views]
        live = self._membership.nodes.live.values()
        shardless = [entry.id for entry in live if entry.state != NodeState.UP]

        # No client can log in while the catalog is replaced. An unknown lag sends them elsewhere.
        is_damaged = not own.damaged_groups.isdisjoint((SYSTEM_GROUP, ROWS_GROUP))
        gives_way = is_damaged and any(view.state == "running" for view in views)
        why = _waiting_for(self.missing)
        if phase == "serving":
            why = json.dumps("its catalog or local tables are damaged") if gives_way else ""
        return Profile(
            phase,
            why,
            described,
            tags,
            None if gives_way else own.lag,
            others,
            settings,
            members,
            shardless,
            dict(copies),
            is_learner=not own.is_voter,
            lag_bytes_max=min(known.lag_bytes_max, sys.maxsize),
        )

    def _shown(self, seen: MemberView) -> ShownNode:
        host, port = "", 0
        # Empty until the member has announced its listeners.
        with suppress(ValueError):
            address = Address.parse(self._membership.members[seen.node].pg)
            host, port = address.host, address.port
        is_active = seen.state not in AWAY
        linked = seen.report.linked if seen.report and is_active else []
        return ShownNode(seen.node, seen.name, host, port, is_active, linked)

    def _other(self, seen: MemberView, base: int | None) -> OtherMember:
        position = seen.report.position if seen.report else None
        if base is not None:
            position = max(0, base - seen.lag.size_bytes) if seen.lag else None
        address = self._membership.peer_address(seen.node)
        return OtherMember(
            seen.node,
            seen.name,
            host=address.host if address else "",
            is_linked=seen.state not in AWAY,
            position=position,
            lag_us=seen.lag.ms * 1_000 if seen.lag else None,
            is_voter=seen.is_voter,
        )

    def metrics(self, accept: str, *, shows_names: bool) -> tuple[bytes, str]:
        """Return the metrics in the format that an Accept header asks for, and its content type."""
        node = self._node
        stats = node.stats() | self.cache_stats() | self.serving_stats() | self.repair_stats()
        stats["paused_policies"] = self.paused_policies()
        return exposition(
            stats,
            node.distributions(),
            node.status(),
            self.cluster(),
            self.search_metrics,
            accept=accept,
            reported=self.reported.now(),
            success_ages_s=self.success_ages_s(),
            certificate_left_s=self.certificate_left_s(),
            shows_names=shows_names,
        )

    def cluster(self) -> ClusterHealth:
        """Return the members, in Patroni's terms, and the groups with their replicas."""
        members, system = self._membership.members, self._node.find_group(SYSTEM_GROUP)
        return ClusterHealth(
            tuple(
                self._member(members[member.node], member, system)
                for member in self._roster.members()
            ),
            self._groups(),
            self._scope,
            self._membership.own.name,
            self._network(),
            self._configured.known.is_paused,
            self._configured.known.scheduled,
            hold_age_s=self._node.stats().get("hold_age_ms", 0) / 1_000,
            impaired_links=tuple(map(self._link, self.impaired_links())),
            survivable_failures=self._survey.survivable_failures(),
            groups_with_removed_voters=tuple(self._survey.groups_with_removed_voters()),
            decoder_problem=self.decoder_problem(),
        )

    def _link(self, link: ImpairedLink) -> LinkHealth:
        first, second = (self._roster.member(node).name for node in link.ends)
        if link.via is None:
            return LinkHealth((first, second), "down", None)
        return LinkHealth((first, second), "routed", self._roster.member(link.via).name)

    def _member(self, member: Member, seen: MemberView, system: GroupStatus | None) -> MemberHealth:
        address = Address.parse(member.pg) if member.pg else None
        leads, report = system is not None and member.node == system.leader, seen.report
        entry = self._membership.nodes.live.get(member.node)
        return MemberHealth(
            name=member.name,
            role="leader" if leads else "replica",
            state="streaming" if _is_streaming(seen) and not leads else seen.state,
            host=address.host if address else "",
            port=address.port if address else 0,
            api_url=f"http://{member.admin}/" if member.admin else "",
            timeline=system.term if system else 0,
            lag=seen.lag.size_bytes if seen.lag else None,
            disk=self._disk(member.node),
            sql_memory=self._sql_memory(member.node),
            lag_ms=seen.lag.ms if seen.lag else None,
            position=report.position if report else None,
            read_port=report.read_port if report else 0,
            version=report.software if report else "",
            tags=_tags(seen),
            is_voter=seen.is_voter,
            usage=seen.usage,
            damage=seen.damage,
            labels=dict(entry.labels) if entry else {},
            membership=str(entry.state if entry else NodeState.REMOVED),
        )

    def _disk(self, node: int) -> DiskSizes | None:
        disk = self._disks.of(node)
        return DiskSizes(disk.free, disk.total, disk.reserve) if disk.total else None

    def _sql_memory(self, node: int) -> SqlMemory | None:
        report = self._disks.of(node)
        return SqlMemory(report.sql_held, report.sql_limit) if report.sql_limit else None

    def _groups(self) -> tuple[GroupHealth, ...]:
        """Return all groups of the cluster, with or without a local replica."""
        names = {number: member.name for number, member in self._membership.members.items()}
        local = {group.id for group in self._node.status()}
        leaders, groups = self._survey.leaders(), []
        placements = self._survey.store.placements
        planned = {
            placement.group: names.get(placement.leader)
            for placement in placements.values()
            if placement.is_shard
        }
        for number in sorted(local | placements.keys()):
            term, commit, applied = self._survey.reports.replicas(number)
            replicas = tuple(
                ReplicaHealth(names[node], index, max(0, commit - index))
                for node, index in applied.items()
                if node in names
            )
            leader = names.get(leaders.get(number, 0))
            load = self._survey.loads.current(number)
            percent = round(load.of_leader, 1) if load else None
            groups.append(GroupHealth(number, leader, term, replicas, planned.get(number), percent))
        return tuple(groups)


def _waiting_for(missing: Mapping[str, str]) -> str:
    """Return why a node is not ready, as a JSON string; empty if nothing is missing."""
    whom = ", ".join(f"{what} ({why})" for what, why in missing.items())
    return json.dumps(f"waiting for {whom}") if whom else ""


def _described(name: str, scope: str, more: Mapping[str, object]) -> str:
    """Return fields to splice into the node's JSON object, each preceded by a comma."""
    patroni = {"version": PATRONI_VERSION, "scope": scope, "name": name}
    return ", " + json.dumps({"server_version": SERVER_VERSION, **more, "patroni": patroni})[1:-1]


def _is_streaming(seen: MemberView) -> bool:
    return seen.state == "running" and seen.lag is not None and seen.lag.ms <= LAG_MS_MAX


def _tags(seen: MemberView) -> dict[str, str | bool]:
    tags = seen.report.tags if seen.report else {}
    return {name: {"true": True, "false": False}.get(value, value) for name, value in tags.items()}


def _replication(other: OtherMember) -> dict[str, object]:
    return {
        "application_name": other.name,
        "client_addr": other.host,
        "state": "catchup" if other.lag_us is None else "streaming",
        "sync_state": "quorum" if other.is_voter else "async",
        "sync_priority": int(other.is_voter),
    }
