"""Gathers what placement needs to know: the nodes' conditions, and the groups' members and sizes.

The answers are this node's view. Conditions and members are up to half a second old.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import lru_cache

import trio

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.keys import DECISIONS
from phantomdb.control.catalog.sharding import Sharding
from phantomdb.control.cluster.availability.configuration import CachedConfiguration
from phantomdb.control.cluster.availability.roster import AWAY, Roster
from phantomdb.control.cluster.journal import Journal
from phantomdb.control.cluster.links import Links
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.nodes import NodeEntry, NodeState
from phantomdb.control.cluster.reports import Reports
from phantomdb.control.sharding.jobs import ClusterState
from phantomdb.control.sharding.load import HOT, NodeLoads
from phantomdb.control.sharding.placement import Condition, Host, Hosts
from phantomdb.control.sharding.policy import catalog_copies, spare_voters
from phantomdb.control.sharding.rebalancing.loads import Loads
from phantomdb.control.sharding.store import PlacementStore
from phantomdb.core import Node
from phantomdb.core.profile import check_setting
from phantomdb.core.rows import RowWrite

REPAIR_AFTER = "phantom.repair_after"
_REPAIR_AFTER_DEFAULT = "5min"
#: How long a running job waits for an unavailable node before it plans without it.
EXCUSED_S = 30.0
_WORKING = ("running", "starting")


class Survey:
    """One node's view of the cluster, in the planner's terms."""

    def __init__(
        self,
        node: Node,
        membership: Membership,
        reports: Reports,
        roster: Roster,
        configured: CachedConfiguration,
        *,
        links: Links,
        balance_after_s: float = 0,
    ) -> None:
        self.node = node
        self.store = PlacementStore(node)
        self.membership = membership
        self.reports = reports
        self.loads = Loads(node, reports, balance_after_s)
        self.configured = configured
        self._roster = roster
        self._links = links
        #: When each unavailable node was first seen to be unavailable.
        self._unavailable_since: dict[int, float] = {}
        #: The nodes that the store's rows name, and the version and end of those rows.
        self._named: tuple[tuple[int, int], set[int]] = ((-1, 0), set())
        #: The last result of `uneven_copies`, and what it was made from.
        self._uneven: tuple[object, list[tuple[int, Sequence[int]]]] = (None, [])
        #: The shard groups in use; `None` until `follow_tables` has run.
        self.used: frozenset[int] | None = None
        #: The groups in `used` that are homes.
        self.homes: frozenset[int] = frozenset()
        self._catalog_version = -1
        self._shardings: dict[bytes, Sharding | None] = {}

    async def follow_tables(self) -> None:
        """Refresh `used` if this node's catalog has changed."""
        version = self.node.stats()["catalog_version"]
        if version == self._catalog_version:
            return
        by_descriptor = {}
        for _, descriptor in await self.node.distributed_tables():
            if descriptor in self._shardings:
                by_descriptor[descriptor] = self._shardings[descriptor]
            else:
                by_descriptor[descriptor] = Table.decode(descriptor).sharding
                await trio.lowlevel.checkpoint()
        shardings = {sharding for sharding in by_descriptor.values() if sharding}
        # Only `shard_sizes` lists the homes without tables, which may hold a database's advisory
        # locks.
        self.used = frozenset(group for _, group, _ in await self.node.shard_sizes())
        self.homes = frozenset(sharding.groups[0] for sharding in shardings if sharding.is_home)
        self._catalog_version = version
        self._shardings = by_descriptor

    def survivable_failures(self) -> int | None:
        """Return how many more nodes may fail, whichever they are, before a table has no quorum.

        Returns `None` until all groups in use have been reported.
        """
        if self.used is None:
            return None
        working = {member.node for member in self._roster.members() if member.state in _WORKING}
        spare = []
        for group in (SYSTEM_GROUP, ROWS_GROUP, *self.used):
            reported = self.reports.groups.get(group)
            if reported is None:
                return None
            spare.append(spare_voters(reported.members.voters, working))
        return max(0, min(spare))

    def groups_with_removed_voters(self) -> list[int]:
        """Return the groups whose majority still depends on a removed or replaced node.

        An unused group counts while it has a leader, because the next table may get it.
        """
        nodes, groups = self.membership.nodes, self.reports.groups
        shards = self.store.placements if self.used is None else {*self.used, *self.leaders()}
        return [
            group
            for group in sorted({SYSTEM_GROUP, ROWS_GROUP, *shards})
            if (reported := groups.get(group))
            and any(map(nodes.is_removed, reported.members.voters))
        ]

    def hot_nodes(self) -> set[int]:
        """Return the nodes whose load is well above the mean; none while any load is unknown."""
        if self.used is None or not all(map(self.loads.current, (ROWS_GROUP, *self.used))):
            return set()
        return NodeLoads(self.hosts(), self.store.placements.values(), self.loads.last).above(HOT)

    def damage(self) -> dict[int, frozenset[int]]:
        """Return the damaged groups by node."""
        return {member.node: member.damaged_groups for member in self._roster.members()}

    def leaders(self) -> dict[int, int]:
        """Return the leader of each group that has a known one."""
        return self.reports.leaders(self._links.connected)

    def hosts(self) -> Hosts:
        """Return the members, and every other node that a placement or groups 1 and 2 name."""
        nodes = self.membership.nodes
        live = nodes.live
        first = (self.node.find_group(group) for group in (SYSTEM_GROUP, ROWS_GROUP))
        listed = {node for group in first if group for node in group.committed.nodes}
        hosts = {}
        for node in sorted(live.keys() | self._named_nodes() | listed):
            if node in live:
                hosts[node] = self._host(live[node])
            else:
                # This node's list may not have a new member yet.
                condition = Condition.REMOVED if nodes.is_removed(node) else Condition.JOINING
                hosts[node] = Host(node, nodes.name_of(node), condition, is_reachable=False)
        now, since = trio.current_time(), self._unavailable_since
        self._unavailable_since = {
            host.id: since.get(host.id, now)
            for host in hosts.values()
            if host.condition is Condition.UNAVAILABLE
        }
        return hosts

    def _named_nodes(self) -> set[int]:
        store = self.store
        if store.placements and self._named[0] != (store.version, store.end):
            named = {node for placement in store.placements.values() for node in placement.nodes}
            if job := store.state.running:
                named |= {
                    node for task in job.tasks for node in (task.move.source, task.move.target)
                }
            self._named = (store.version, store.end), named - {0}
        return self._named[1]

    def _host(self, entry: NodeEntry) -> Host:
        member = self._roster.member(entry.id)
        is_reachable = member.state not in AWAY
        if entry.state == NodeState.DRAINING:
            condition = Condition.DRAINING
        elif not is_reachable and self._roster.away_s(entry.id) >= self.repair_after_s():
            condition = Condition.LOST
        elif entry.state == NodeState.JOINING:
            condition = Condition.JOINING
        else:
            is_up = member.state in _WORKING
            condition = Condition.UP if is_up else Condition.UNAVAILABLE
        return Host(
            entry.id, entry.name, condition, is_reachable, not member.is_nofailover, entry.labels
        )

    def is_heard(self, node: int) -> bool:
        """Whether a node is a member that this node, or any that it reaches, has a link to."""
        members = [member for member in self._roster.members() if member.state not in AWAY]
        return any(
            member.node == node or (member.report and node in member.report.linked)
            for member in members
        )

    def preferred_nodes(self) -> set[int]:
        """Return the members in the preferred region; none if there is no such region."""
        region, live = self.store.state.policy.prefer, self.membership.nodes.live
        return {
            entry.id for entry in live.values() if region and entry.labels.get("region") == region
        }

    def repair_after_s(self) -> float:
        """Return the value of `phantom.repair_after`."""
        parameters = self.configured.known.parameters
        given = [value for name, value in parameters.items() if name.lower() == REPAIR_AFTER]
        return _seconds(given[-1] if given else _REPAIR_AFTER_DEFAULT)

    def excused(self) -> frozenset[int]:
        """Return the nodes that were unavailable at the last `hosts`, but not for long."""
        now = trio.current_time()
        return frozenset(
            n for n, since in self._unavailable_since.items() if now < since + EXCUSED_S
        )

    async def look(self) -> ClusterState:
        """Return the state with the latest rows. Raises as `Node.read_rows` does.

        The store and the list of nodes match the result until the caller awaits something.
        """
        sizes: Counter[int] = Counter()
        for _, group, size_bytes in await self.node.shard_sizes():
            sizes[group] += size_bytes
        await self.store.refresh()
        await self.membership.read()
        actual = {group: report.actual for group, report in self.reports.groups.items()}
        hosts, placements = self.hosts(), dict(self.store.placements)
        copies = catalog_copies(
            (placement for placement in placements.values() if placement.group in sizes), hosts
        )
        placements[SYSTEM_GROUP] = replace(placements[SYSTEM_GROUP], copies=copies)
        return ClusterState(
            self.node.now().isoformat(timespec="milliseconds"),
            hosts,
            placements,
            actual,
            dict(sizes),
            self.excused(),
            self.store.state.policy,
            dict(self.loads.last) if self.loads.balance_after_s else {},
        )

    async def commit(
        self, rows: Sequence[RowWrite], decision: Mapping[str, object] | None = None
    ) -> None:
        """Write rows and their decision, and read them back. Raises as `Node.write_rows` does."""
        recorded = await Journal(self.node, DECISIONS).writes(decision) if decision else []
        await self.node.write_rows(SYSTEM_GROUP, [*rows, *recorded])
        await self.store.refresh()

    def uneven_copies(self) -> list[tuple[int, Sequence[int]]]:
        """Return the set and the holders of each shard group that is not on every node."""
        everyone = sorted(self.node.members)
        inputs = self.store.version, self.store.end, self.reports.version, everyone
        if inputs != self._uneven[0]:
            shards = (group for group in self.store.placements if group > ROWS_GROUP)
            held = ((group - 1, self.holders(group)) for group in shards)
            self._uneven = inputs, [holding for holding in held if holding[1] != everyone]
        return self._uneven[1]

    def holders(self, group: int) -> Sequence[int]:
        """Return the nodes with a complete copy of a group: reported, or else wanted."""
        if group <= ROWS_GROUP:
            return list(self.node.members)
        reported, placement = self.reports.groups.get(group), self.store.placements.get(group)
        if reported is None:
            return sorted(placement.nodes) if placement else list(self.node.members)
        kept = set(placement.learners if placement else ()).intersection(reported.members.learners)
        return sorted({*reported.members.voters, *kept})


@lru_cache(maxsize=4)
def _seconds(duration: str) -> float:
    return int(check_setting(REPAIR_AFTER, duration)) / 1_000
