"""Allocates the Raft groups of shards, and founds those that belong on this node.

A new range of sets is written with its placements, on condition that it is absent, so two nodes
never allocate overlapping ranges. Each node follows the rows, and creates the groups that name it
as a founder.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Protocol

import cbor2
import trio

from phantomdb.base.errors import Conflict, NoLeader, PhantomError, Refused, UnknownOutcome
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.control.catalog.decisions import Change
from phantomdb.control.catalog.distribution.homes import WithHome
from phantomdb.control.catalog.distribution.splits import SplitShard
from phantomdb.control.catalog.distribution.tables import Distribute, ShardRequest
from phantomdb.control.catalog.keys import SHARD_RANGES
from phantomdb.control.catalog.sharding import shards_of
from phantomdb.control.sharding import colocation, planner, splits
from phantomdb.control.sharding.leaders import preferred_leader
from phantomdb.control.sharding.placement import Condition, Hosts, Placement
from phantomdb.control.sharding.store import PlacementStore
from phantomdb.core import Node
from phantomdb.core.rows import RowWrite

#: How often an allocation is tried while other nodes write first.
ALLOCATE_TRIES = 20
#: Groups are founded in batches, so that all exist before the first one's election timer expires.
FOUNDED_AT_ONCE = 32
#: The first interval between campaigns in a new group. Peers drop its messages until they have
#: added it. The interval grows, since each campaign ends the one before it.
CAMPAIGN_AGAIN_S = 0.02
#: How long the preferred leader keeps campaigning. After that, election timers take over.
CAMPAIGN_S = 1.0
#: How long a statement waits for the next of its shards to get a leader.
LEADERS_WAIT_S = 10.0
#: The first and the longest interval between checks.
LEADERS_CHECK_S = 0.01
LEADERS_CHECK_S_MAX = 0.1
#: A chosen home counts as used for this long, since its transaction may not have committed yet.
RESERVED_S = 60.0
_CONTENDED = "too many nodes allocate shards at once"


class ClusterFacts(Protocol):
    """What founding needs to know about the cluster."""

    def hosts(self) -> Hosts:
        """Return all nodes that are members or hold a copy."""
        ...

    def leaders(self) -> dict[int, int]:
        """Return the leader of each group that has a known one."""
        ...


class ShardGroups:
    """The shard groups of the cluster, as one node allocates and founds them."""

    def __init__(self, node: Node, store: PlacementStore, cluster: ClusterFacts) -> None:
        self._node = node
        self._store = store
        self._cluster = cluster
        #: The groups that this process no longer needs to found, each with its `additions`.
        self._considered: set[tuple[int, int]] = set()
        #: The homes that this node has chosen lately, each with its expiry.
        self._reserved: dict[int, float] = {}

    async def place_change(self, change: Change) -> Change:
        """Give a schema change the sets that it needs, if any. Raises as `place` does."""
        if isinstance(change, SplitShard):
            return replace(change, first_set=await self._place_children(change))
        is_small = not colocation.favours_homes(len(self._node.members))
        if isinstance(change, WithHome) and change.is_optional and is_small:
            return change.creation
        if isinstance(change, Distribute | WithHome) and isinstance(change.target, ShardRequest):
            request = change.target
            if request.joinable:
                await self._store.refresh()
                request = colocation.join_split(request, self._unfit_sets(request))
            first_set, copies = await self.place(request)
            return replace(change, target=replace(request, copies=copies), first_set=first_set)
        return change

    async def place(self, request: ShardRequest) -> tuple[int, int]:
        """Return the first set of a table's shards and their copies, once they have leaders.

        Raises `TooManyShards` or `Refused`. Sets that were allocated before an error or a
        cancellation remain for later tables.
        """
        sets = await self._allocate(request)
        groups = [shard.group for shard in shards_of(sets.start, len(sets), request.splits)]
        await self._require_leaders(groups)
        return sets.start, self._store.placements[groups[0]].copies

    async def _place_children(self, change: SplitShard) -> int:
        store = self._store
        taken = change.request.used_sets() | change.left_sets()
        for _ in range(ALLOCATE_TRIES):
            await store.refresh()
            hosts = self._cluster.hosts()
            children = splits.place_children(change.split, store.placements, taken, hosts)
            new = [child for child in children if child.group > store.end]
            if not new:
                await self._require_leaders([child.group for child in children])
                return children[0].group - 1
            await self._append(new, hosts)
        raise Conflict(_CONTENDED)

    async def _require_leaders(self, groups: Collection[int]) -> None:
        if not await self.wait_for_leaders(groups, LEADERS_WAIT_S):
            raise NoLeader(f"the table's shards have no leaders after {LEADERS_WAIT_S:g} s")

    async def wait_for_leaders(self, groups: Collection[int], limit_s: float) -> bool:
        """Return whether all of `groups` have leaders. The limit restarts with each new one."""
        fewest, pause_s = len(groups), LEADERS_CHECK_S
        with trio.move_on_after(limit_s) as waiting:
            while missing := set(groups) - self._cluster.leaders().keys():
                if len(missing) < fewest:
                    fewest, waiting.deadline = len(missing), trio.current_time() + limit_s
                await trio.sleep(pause_s)
                pause_s = min(pause_s * 1.2, LEADERS_CHECK_S_MAX)
            return True
        return False

    async def _allocate(self, request: ShardRequest) -> range:
        store = self._store
        for _ in range(ALLOCATE_TRIES):
            await store.refresh()
            hosts = self._cluster.hosts()
            sets = colocation.choose(self._with_reserved(request), self._unfit_sets(request))
            if sets.stop <= store.end:
                if request.colocate_with == "home":
                    self._reserved[sets.start] = trio.current_time() + RESERVED_S
                return sets
            placed = self._new_placements(
                range(store.end + 1, sets.stop + 1), request.copies, hosts
            )
            await self._append(placed, hosts)
        raise Conflict(_CONTENDED)

    async def _append(self, placed: Sequence[Placement], hosts: Hosts) -> None:
        """Try to allocate the next groups. The next read shows whether that has succeeded."""
        store = self._store
        # A node that gets no share now is given one once it is up again.
        absent = {host.id for host in hosts.values() if not host.is_up}
        state = store.state
        if state.balanced is not None:
            state = replace(state, balanced=state.balanced - absent)
        value = cbor2.dumps([store.end, len(placed)])
        rows = [RowWrite(SHARD_RANGES, [store.end], value, seen=0), *store.writes(state, placed)]
        with suppress(Conflict, UnknownOutcome):
            await self._node.write_rows(SYSTEM_GROUP, rows)

    def _unfit_sets(self, request: ShardRequest) -> set[int]:
        hosts = self._cluster.hosts()
        shards = (placement for placement in self._store.placements.values() if placement.is_shard)
        return {shard.group - 1 for shard in shards if not _fits(shard, request.copies, hosts)}

    def _with_reserved(self, request: ShardRequest) -> ShardRequest:
        if request.colocate_with != "home":
            return request
        now = trio.current_time()
        self._reserved = {first_set: end for first_set, end in self._reserved.items() if now < end}
        return replace(request, homes=(*request.homes, *self._reserved.keys() - set(request.homes)))

    def _new_placements(self, groups: range, copies: int, hosts: Hosts) -> list[Placement]:
        existing, policy = list(self._store.placements.values()), self._store.state.policy
        placed = planner.found(groups, copies, hosts, existing, policy)
        if not placed:
            raise Refused("no node can take new shards", hint="See `phantomdb node list`.")
        return placed

    async def found_missing(self) -> None:
        """Create the groups that name this node as a founder, and campaign in those it should lead.

        The core never creates a replica twice, so a group that has moved away stays away.
        """
        node, to_lead, errors = self._node, set[int](), list[PhantomError]()
        eligible = {host.id for host in self._cluster.hosts().values() if host.can_lead}

        async def found(placement: Placement) -> None:
            group, additions = placement.group, placement.additions
            is_founder = node.id in placement.founders and node.id in placement.nodes
            try:
                is_new = is_founder and await node.found_group(group, placement.founders, additions)
            except PhantomError as error:
                errors.append(error)
                return
            if is_new and preferred_leader(placement, eligible) == node.id:
                to_lead.add(group)
            self._considered.add((group, additions))

        shards = (placement for placement in self._store.placements.values() if placement.is_shard)
        missing = [
            shard for shard in shards if (shard.group, shard.additions) not in self._considered
        ]
        for at in range(0, len(missing), FOUNDED_AT_ONCE):
            async with trio.open_nursery() as nursery:
                for placement in missing[at : at + FOUNDED_AT_ONCE]:
                    nursery.start_soon(found, placement)
        await self._campaign(to_lead)
        if errors:
            raise errors[0]

    async def _campaign(self, to_lead: set[int]) -> None:
        pause_s = CAMPAIGN_AGAIN_S
        with trio.move_on_after(CAMPAIGN_S):
            while to_lead and (waiting := sorted(to_lead - self._cluster.leaders().keys())):
                self._node.campaign(waiting)
                await trio.sleep(pause_s)
                pause_s *= 1.5


def _fits(placement: Placement, copies: int, hosts: Hosts) -> bool:
    """Whether a group can take a new table. One whose voters were removed is dead for good."""
    kept = [node for node in placement.voters if hosts[node].condition is not Condition.REMOVED]
    return placement.copies == copies and 2 * len(kept) > len(placement.voters)
