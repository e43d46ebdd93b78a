"""A node's tasks for shards: following placements, keeping replicas, changing groups, and jobs.

Each task sleeps until an event concerns it. It also runs now and then without one, since events do
not cover everything: rows that arrive in a snapshot, or a learner that catches up.
"""

from collections.abc import Awaitable, Callable, Collection
from dataclasses import replace

import trio

from phantomdb.base.errors import Refused
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.periodic import FREQUENT_S, RETRY_S, Wakeup, every, until_done
from phantomdb.control.catalog.keys import FIRST_SHARD_SET
from phantomdb.control.cluster.availability.candidates import Candidate, as_leader
from phantomdb.control.cluster.availability.roster import Roster
from phantomdb.control.sharding import leaders
from phantomdb.control.sharding.groups import ShardGroups
from phantomdb.control.sharding.leaders import LeaderBalancer
from phantomdb.control.sharding.rebalancing.controller import Controller
from phantomdb.control.sharding.rebalancing.operations import Operations
from phantomdb.control.sharding.rebalancing.repairs import Repairs
from phantomdb.control.sharding.rebalancing.survey import Survey
from phantomdb.control.sharding.reconciler import Reconciler

#: The interval of a task that has nothing to do, and of one that watches for changes.
IDLE_S = 5.0
WATCH_S = 0.5
#: The interval while a group is changing. It grows up to `WATCH_S` while nothing happens.
BUSY_S = 0.05
#: How long a starting node waits for the shards' leaders. A dead shard must not keep it down.
LEADERS_WAIT_S = 5.0


class ShardServices:
    """Runs those tasks."""

    def __init__(self, survey: Survey, roster: Roster, publish: Callable[[], None]) -> None:
        """`publish` gives the core the current placements, which Citus's views show."""
        node, store = survey.node, survey.store
        self._node = node
        self._store = store
        self._survey = survey
        self._roster = roster
        self._publish = publish
        self.groups = ShardGroups(node, store, survey)
        self.loads = survey.loads
        self.operations = Operations(survey)
        self._reconciler = Reconciler(node, store, survey.hosts, roster.is_stopping, survey.damage)
        self._rows, self._founding, self._replicas = Wakeup(), Wakeup(), Wakeup()
        self._steps, self._jobs = Wakeup(), Wakeup()
        store.on_change = self._on_placements
        survey.reports.on_change = self._on_reports
        survey.membership.check_removal = self.operations.check_loss

    def on_rows_applied(self) -> None:
        """Note that this node has applied a change of the placements."""
        self._rows.set()

    def on_group_changed(self) -> None:
        """Note that a local group has another leader, other members, or a new link."""
        self._survey.reports.send_soon()
        self._steps.set()

    def on_damage(self, withheld: Collection[int]) -> None:
        """Note a change of this node's damage. The stand-ins of `withheld` groups get no vote."""
        self._reconciler.withheld = withheld
        self._steps.set()

    def _on_placements(self) -> None:
        for wakeup in (self._founding, self._replicas, self._steps, self._jobs):
            wakeup.set()

    def _on_reports(self) -> None:
        self._replicas.set()
        if self._store.state.running or self._store.state.leaving:
            self._jobs.set()

    def start_replicas(self, nursery: trio.Nursery) -> None:
        """Start creating and dropping replicas. A joiner gets groups 1 and 2 this way."""
        nursery.start_soon(self._keep_replicas)

    async def start(self, nursery: trio.Nursery) -> None:
        """Start the other tasks. Returns once the placements are read and shards have leaders."""
        await until_done("read the placements of shards", self._store.refresh)
        nursery.start_soon(self._follow_rows)
        nursery.start_soon(self._follow_nodes)
        nursery.start_soon(self._reconcile)
        found, decide = self.groups.found_missing, Controller(self._survey).step
        nursery.start_soon(_repeat, "add shard groups", IDLE_S, found, self._founding)
        nursery.start_soon(_repeat, "move shards", WATCH_S, decide, self._jobs)
        balancer = LeaderBalancer(
            self._node,
            self._store,
            self._candidates,
            lambda: self._survey.configured.known.is_paused or self._roster.is_stopping(),
            self._survey.loads.has_locks,
        )
        nursery.start_soon(every, "spread shard leaders", FREQUENT_S, balancer.step)
        nursery.start_soon(every, "repair emptied shards", FREQUENT_S, Repairs(self._survey).step)
        nursery.start_soon(every, "list the shards in use", FREQUENT_S, self._survey.follow_tables)
        groups = range(FIRST_SHARD_SET + 1, self._store.end + 1)
        await self.groups.wait_for_leaders(groups, LEADERS_WAIT_S)

    async def _follow_rows(self) -> None:
        read_at = 0

        async def follow() -> None:
            nonlocal read_at
            applied = self._node.group(SYSTEM_GROUP).applied
            if self._rows.has_woken or applied != read_at:
                await self._store.refresh()
                read_at = applied

        await _repeat(
            "read the placements of shards", IDLE_S, follow, self._rows, sleeps_first=True
        )

    async def _follow_nodes(self) -> None:
        membership = self._survey.membership
        version = membership.nodes.version
        while True:
            version = (await membership.changed(version)).version
            self._on_placements()

    async def _keep_replicas(self) -> None:
        """Make the local replicas match the committed member lists of the leaders' reports."""
        node, wait_s = self._node, IDLE_S

        async def follow() -> None:
            nonlocal wait_s
            if self._replicas.has_woken:
                self._publish()
            wait_s = IDLE_S
            own = {group.id: group for group in node.status()}
            for group, reported in list(self._survey.reports.groups.items()):
                members, local = reported.members, own.get(group)
                if members.replica_of(node.id) != (local.replica if local else 0):
                    try:
                        await node.follow_members(group, members)
                    except Refused:
                        wait_s = WATCH_S  # The former replica is still being purged.

        what = "follow the members of groups"
        await _repeat(what, lambda: wait_s, follow, self._replicas, sleeps_first=True)

    async def _reconcile(self) -> None:
        wait_s = BUSY_S
        is_changing = False

        async def step() -> None:
            nonlocal is_changing, wait_s
            wait_s = BUSY_S if self._steps.has_woken else min(wait_s * 1.2, WATCH_S)
            is_changing = await self._reconciler.step()

        what = "change the members of groups"
        await _repeat(what, lambda: wait_s if is_changing else IDLE_S, step, self._steps)

    def transfer_targets(self, groups: list[int]) -> dict[int, int]:
        """Return where the shard groups of a stopping node belong, so that they move once."""
        moves = leaders.plan(groups, self._node.id, self._candidates(), 0, self._store.placements)
        return {group: target for target, moved in moves.items() for group in moved}

    def _candidates(self) -> list[Candidate]:
        most = self._survey.configured.known.lag_bytes_max
        preferred = self._survey.preferred_nodes()
        return [
            replace(as_leader(member, most), is_preferred=member.node in preferred)
            for member in self._roster.members()
        ]


async def _repeat(
    what: str,
    interval_s: float | Callable[[], float],
    task: Callable[[], Awaitable[None]],
    wakeup: Wakeup,
    *,
    sleeps_first: bool = False,
) -> None:
    await every(
        what, interval_s, task, wake=wakeup.wait, sleeps_first=sleeps_first, retry_s=RETRY_S
    )
