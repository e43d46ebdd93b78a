"""Spreads the leaders of shard groups over the members, and keeps group 2 with the primary.

A group's preferred leader is the one in its placement. If that member is not eligible, it is the
first eligible voter in the order in which voters campaign, in the preferred region if possible. So
only the groups of a member that fails or returns ever move. Each node transfers the groups that it
leads; there is no coordinator.

A transfer pauses a group's writes, and waits for its open transactions (`transfers`). So a move
must have been due for a while, and repeated moves to one member wait longer each time.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from math import inf

import trio

from phantomdb.base.groups import ROWS_GROUP, SYSTEM_GROUP
from phantomdb.control.cluster.availability.candidates import Candidate
from phantomdb.control.consensus.elections import succession
from phantomdb.control.sharding.placement import Placement
from phantomdb.control.sharding.store import PlacementStore
from phantomdb.control.sharding.transfers import Transfers
from phantomdb.core import Node

#: How long a move must have been due. The wait doubles with each move to the same member.
SETTLE_S = 2.0
SETTLE_S_MAX = 300.0
#: The wait is reset once no move to a member was needed for this much longer than the wait.
CALM_S = 60.0


def preferred_leader(
    placement: Placement, eligible: Collection[int], preferred: Collection[int] = ()
) -> int | None:
    """Return the member that should lead a shard group, or `None` if no voter is eligible."""
    if placement.leader in eligible:
        return placement.leader
    order = succession(placement.group, placement.voters)
    order.sort(key=lambda node: node not in preferred)
    return next((node for node in order if node in eligible), None)


def plan(
    led: Sequence[int],
    node: int,
    members: Sequence[Candidate],
    primary: int,
    placements: Mapping[int, Placement],
) -> dict[int, list[int]]:
    """Return the groups that `node` should give up, by the members that should get them."""
    eligible = {member.node for member in members if member.is_eligible}
    ready = {member.node for member in members if member.is_eligible and member.has_caught_up} - {
        node
    }
    preferred = {member.node for member in members if member.is_preferred}
    moves: dict[int, list[int]] = {}
    for group in led:
        target = primary if group == ROWS_GROUP else None
        if group > ROWS_GROUP and group in placements:
            target = preferred_leader(placements[group], eligible, preferred)
        if target is not None and target in ready:
            moves.setdefault(target, []).append(group)
    return moves


class Backoff:
    """Decides when moves to a member may happen."""

    def __init__(self) -> None:
        self._due_since: dict[int, float] = {}
        #: By member: when groups last moved to it, and the wait before the next move.
        self._last: dict[int, tuple[float, float]] = {}

    def admit(self, targets: Collection[int], now: float) -> list[int]:
        """Return those of `targets` that get their groups now."""
        self._due_since = {target: self._due_since.get(target, now) for target in targets}
        admitted = []
        for target in targets:
            moved_at, wait_s = self._last.get(target, (-inf, SETTLE_S))
            if now - moved_at > wait_s + CALM_S:
                wait_s = SETTLE_S
            if now - self._due_since[target] >= wait_s:
                self._last[target] = now, min(2 * wait_s, SETTLE_S_MAX)
                del self._due_since[target]
                admitted.append(target)
        return admitted


class LeaderBalancer:
    """Transfers this node's leaderships according to `plan`."""

    def __init__(
        self,
        node: Node,
        store: PlacementStore,
        members: Callable[[], Sequence[Candidate]],
        is_paused: Callable[[], bool],
        has_locks: Callable[[int], bool] = lambda _: False,
    ) -> None:
        """Nothing moves while `is_paused` reports maintenance mode or a shutdown."""
        self._node = node
        self._store = store
        self._members = members
        self._is_paused = is_paused
        self._has_locks = has_locks
        self._backoff = Backoff()
        self._transfers = Transfers(node)

    async def step(self) -> None:
        """Start the transfers that are due. One that fails is due again later."""
        node, placements = self._node, self._store.placements
        job = self._store.state.running
        # Without shards or a preferred region a move gains nothing.
        is_useful = len(placements) > 1 or self._store.state.policy.prefer
        led = node.led() if is_useful and not self._is_paused() else []
        if job:
            led = [group for group in led if group not in job.previous]
        moves = plan(led, node.id, self._members(), node.group(SYSTEM_GROUP).leader, placements)
        if moves and node.stats()["open_intents"]:
            moves = {}  # A large transaction is open, and would have to start over.
        targets = {group: target for target, groups in moves.items() for group in groups}
        # Spreading leaders is not worth ending the sessions that hold advisory locks in a home.
        targets = {
            moving: to
            for moving, to in targets.items()
            if moving == ROWS_GROUP or not self._has_locks(moving)
        }
        self._transfers.keep_only(targets)
        new = {target for group, target in targets.items() if group not in self._transfers}
        admitted = self._backoff.admit(new, trio.current_time())
        for group, target in targets.items():
            if target in admitted or group in self._transfers:
                await self._transfers.attempt(group, target)
