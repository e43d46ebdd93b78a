"""Changes the members of the groups that this node leads, until they match their placements.

Each pass derives the next steps from the placements and the core's status alone.
A refused step is tried again in a later pass. The placements are read again before any step, so a
leader that was cut off does not undo a move.
"""

import logging
from collections.abc import Callable, Collection

import trio

from phantomdb.base.errors import Refused
from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.base.troubles import LastingTrouble
from phantomdb.control.cluster.reports import actual_of
from phantomdb.control.sharding.placement import Condition, Hosts
from phantomdb.control.sharding.stand_ins import Damage, with_stand_in
from phantomdb.control.sharding.steps import Action, TargetMembers, next_step
from phantomdb.control.sharding.store import PlacementStore
from phantomdb.control.sharding.transfers import Transfers
from phantomdb.core import GroupStatus, Node
from phantomdb.core.status import Step

logger = logging.getLogger("phantomdb.cluster.membership")

#: The least time between two transfers of one group. Each attempt pauses the group's writes.
TRANSFER_AGAIN_S = 2.0


class Reconciler:
    """Takes one step in each led group that differs from its placement."""

    def __init__(
        self,
        node: Node,
        store: PlacementStore,
        hosts: Callable[[], Hosts],
        is_stopping: Callable[[], bool],
        damage: Callable[[], Damage],
    ) -> None:
        self._node = node
        self._store = store
        self._hosts = hosts
        self._is_stopping = is_stopping
        self._damage = damage
        #: The groups whose stand-ins get no vote, since this node's repair cannot begin.
        self.withheld: Collection[int] = ()
        self._transfers = Transfers(node)
        self._transferred_at: dict[int, float] = {}
        #: The refusals of the steps that are still due, by group, action and node.
        self._refusals: dict[tuple[int, Action, int], LastingTrouble] = {}

    async def step(self) -> bool:
        """Return whether some group is still changing. Raises as `Node.read_rows` does."""
        await self._node.look()
        differing = self._differing_groups()
        self._transfers.keep_only({group.id for group, _ in differing})
        due = {(group.id, *step) for group, step in differing if step}
        self._refusals = {key: trouble for key, trouble in self._refusals.items() if key in due}
        if due:
            await self._store.refresh()
            for group, step in self._differing_groups():
                if step is not None and group.can_change:
                    await self._take_step(group, *step)
        return bool(differing)

    def _differing_groups(self) -> list[tuple[GroupStatus, tuple[Action, int] | None]]:
        hosts, differing = self._hosts(), []
        job = self._store.state.running
        damage = self._damage()
        for group in self._node.status():
            if group.leader != self._node.id or not (wanted := self._wanted_members(group, hosts)):
                continue
            actual = actual_of(group)
            may_vote = group.id not in self.withheld
            wanted = with_stand_in(group.id, wanted, actual, hosts, damage, may_vote=may_vote)
            step = next_step(wanted, actual)
            if step or wanted.voters != actual.voters or (job and group.id in job.previous):
                differing.append((group, step))
        return differing

    def _wanted_members(self, group: GroupStatus, hosts: Hosts) -> TargetMembers | None:
        placement = self._store.placements.get(group.id if group.id > ROWS_GROUP else SYSTEM_GROUP)
        if placement is None:
            return None
        voters = frozenset(placement.voters)
        if not placement.is_shard:
            # A learner that this node has not heard of yet is a joiner, and stays.
            known = hosts.keys() | set(group.committed.learners)
            gone = {host.id for host in hosts.values() if host.condition is Condition.REMOVED}
            return TargetMembers(voters, frozenset(known - gone - voters))
        # Outside jobs, `leaders.py` moves leaders, with more patience.
        job, leader = self._store.state.running, hosts[placement.leader]
        is_due = job is not None and group.id in job.previous and leader.can_lead
        return TargetMembers(voters, frozenset(placement.learners), leader.id if is_due else 0)

    async def _take_step(self, group: GroupStatus, action: Action, node: int) -> None:
        if action is Action.TRANSFER:
            await self._transfer(group.id, node)
            return
        step = Step[action.name]
        what = f"change the members of group {group.id} ({step}, node {node})"
        trouble = self._refusals.setdefault((group.id, action, node), LastingTrouble(logger, what))
        try:
            await self._node.change_members(group.id, group.committed.index, step, node)
        except Refused as error:
            trouble.on_failure(error, trio.current_time())
        else:
            trouble.on_success()

    async def _transfer(self, group: int, target: int) -> None:
        now = trio.current_time()
        is_recent = now < self._transferred_at.get(group, -TRANSFER_AGAIN_S) + TRANSFER_AGAIN_S
        # A large transaction would have to start over, and a shutdown has its own grace period.
        if is_recent or self._node.stats()["open_intents"] or self._is_stopping():
            return
        if await self._transfers.attempt(group, target):
            self._transferred_at[group] = now
