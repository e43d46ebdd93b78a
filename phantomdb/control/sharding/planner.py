"""Chooses the founders of new groups, and the moves that repair and even out the others. Pure.

The plan is greedy. It first restores missing copies, then empties leaving nodes, then spreads
copies over regions and zones, then evens out bytes, and last leaders. It starts from the wanted
placements, so running moves count as done. Evening out never overloads a node, so it does not undo
the moves of `relief.py`.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cache

from phantomdb.control.consensus.elections import succession
from phantomdb.control.sharding.load import Load, NodeLoads
from phantomdb.control.sharding.placement import Condition, Host, Hosts, Placement, has_quorum
from phantomdb.control.sharding.policy import DEFAULT_POLICY, Policy, members

#: Each copy's weight is its size plus this much, so small shards are spread by their number.
BASE_BYTES = 64 << 20
#: Balancing begins once a node is this far from the mean, and ends at half the distance.
THRESHOLD = 0.1
#: A copy moves only if it weighs at most this share of the difference between the two nodes.
_GAP_SHARE = 2 / 3


class MoveKind(StrEnum):
    """What a move does to a group."""

    ADD = "add"
    MOVE = "move"
    DROP = "drop"
    LEAD = "lead"


@dataclass(frozen=True, slots=True)
class Move:
    """A change of one copy or of the leader. `source` is 0 for ADD, and `target` for DROP."""

    group: int
    kind: MoveKind
    source: int
    target: int
    reason: str
    size_bytes: int = 0

    @property
    def copies_data(self) -> bool:
        """Whether the target gets a new copy."""
        return self.kind in (MoveKind.ADD, MoveKind.MOVE)


@dataclass(frozen=True, slots=True)
class Rules:
    """What a plan covers besides missing copies and leaving nodes."""

    balances: bool = True
    threshold: float = THRESHOLD
    #: Whether balancing has begun, and so continues down to half the threshold.
    is_under_way: bool = False
    #: The only groups that balancing counts and moves; `None` is all.
    groups: frozenset[int] | None = None


def apply(placement: Placement, moves: Iterable[Move]) -> Placement:
    """Return a group's placement after its moves."""
    nodes, leader = set(placement.nodes), placement.leader
    for move in moves:
        if move.kind is MoveKind.LEAD:
            leader = move.target
        else:
            nodes = (nodes - {move.source}) | ({move.target} - {0})
    return replace(placement, leader=leader).on(nodes)


def plan(
    hosts: Hosts,
    placements: Sequence[Placement],
    sizes: Mapping[int, int],
    rules: Rules,
    policy: Policy = DEFAULT_POLICY,
    *,
    loads: Mapping[int, Load] | None = None,
) -> list[Move]:
    """Return the moves, the most urgent first. `hosts` must have every node that holds a copy.

    Groups without a quorum cannot change. While half the nodes are unreachable, the fault may be
    this node's, so only drains and removals are planned.
    """
    board = _Board(hosts, placements, sizes, policy, loads or {})
    member_ids = [host.id for host in hosts.values() if host.condition is not Condition.REMOVED]
    is_majority_reachable = has_quorum(member_ids, hosts)
    movable = [placement.group for placement in placements if has_quorum(placement.voters, hosts)]
    for group in movable if is_majority_reachable else ():
        _restore(board, group)
    for group in movable:
        _evacuate(board, group)
    for group in movable if is_majority_reachable else ():
        _drop_surplus(board, group)
        # Without a policy, spreading is part of balancing, so it does not undo an operator's moves.
        is_balanced = rules.balances and (rules.groups is None or group in rules.groups)
        if is_balanced or not policy.ignores_location:
            _spread(board, group)
    if not (is_majority_reachable and rules.balances):
        return board.moves()
    groups = [group for group in board.shards if rules.groups is None or group in rules.groups]
    _balance_copies(board, groups, rules)
    _balance_leaders(board, groups)
    return board.moves()


def found(
    groups: range,
    copies: int,
    hosts: Hosts,
    placements: Sequence[Placement],
    policy: Policy = DEFAULT_POLICY,
) -> list[Placement]:
    """Return the placements of new groups, or none if no node is up.

    Unavailable nodes get copies only where the others are too few, and only a minority of them.
    """
    up = [host.id for host in hosts.values() if host.is_up]
    if not up:
        return []
    down = [
        host.id
        for host in hosts.values()
        if host.condition in (Condition.UNAVAILABLE, Condition.LOST)
    ]
    count = policy.copies(copies, (hosts[node] for node in up))
    spare = down[: max(0, min(count - len(up), len(up) - 1))]
    board = _Board(hosts, placements, {}, policy, {})
    for group in groups:
        order = succession(group, up)
        order.sort(key=lambda node: (board.held[groups.start, node], board.load[node]))
        chosen: frozenset[int] = frozenset()
        for _ in range(min(count, len(order))):
            chosen |= {board.least_crowded(chosen, order)[0]}
        placed = Placement.founded(group, [*chosen, *spare], groups.start, copies)
        # Unfit nodes count too: `leaders.py` finds other leaders until they are fit again.
        board.put(replace(placed, leader=board.by_leaderships(placed)[0]))
    _balance_leaders(board, groups)
    return [board.placements[group] for group in groups]


class _Board:
    """A draft of the plan: the placements so far, with each node's load."""

    def __init__(
        self,
        hosts: Hosts,
        placements: Sequence[Placement],
        sizes: Mapping[int, int],
        policy: Policy,
        loads: Mapping[int, Load],
    ) -> None:
        self.hosts = hosts
        self.policy = policy
        self.preferred = {host.id for host in hosts.values() if policy.is_preferred(host)}
        #: For each node, one representative node with the same region and zone. The policy cannot
        #: tell such nodes apart.
        self.place: dict[int, int] = {}
        firsts: dict[tuple[str, str], int] = {}
        for host in hosts.values():
            self.place[host.id] = firsts.setdefault((host.region, host.zone), host.id)
        self._rank = cache(lambda places: policy.crowding(places, hosts))
        self.placements: dict[int, Placement] = {}
        self.shards = [placement.group for placement in placements if placement.is_shard]
        #: The weight and the number of leaderships by node.
        self.load: Counter[int] = Counter()
        self.leads: Counter[int] = Counter()
        #: The number of copies and of leaderships by family and node.
        self.held: Counter[tuple[int, int]] = Counter()
        self.led: Counter[tuple[int, int]] = Counter()
        self.measured = NodeLoads(hosts, placements, loads)
        #: The groups that balancing leaves alone, since sessions hold advisory locks there.
        self.locked = {group for group, load in loads.items() if load.has_locks}
        self._sizes = sizes
        self._before = {placement.group: placement for placement in placements}
        #: By group, in the order of planning: why each node gains or loses its copy.
        self._reasons: dict[int, dict[int, str]] = {}
        #: The groups by family and by size, in units of `BASE_BYTES`.
        self._by_family_and_size: dict[tuple[int, int], set[int]] = {}
        for placement in placements:
            self.put(placement)
            kind = placement.family, sizes.get(placement.group, 0) // BASE_BYTES
            self._by_family_and_size.setdefault(kind, set()).add(placement.group)

    def weight(self, group: int) -> int:
        return BASE_BYTES + self._sizes.get(group, 0)

    def crowding(self, nodes: Iterable[int]) -> tuple[int, ...]:
        """Rank a set of nodes by the policy."""
        return self._rank(tuple(sorted(map(self.place.__getitem__, nodes))))

    def put(self, placement: Placement) -> None:
        """Replace a group's placement."""
        if old := self.placements.get(placement.group):
            self.measured.change(old, placement)
        for counted, sign in ((old, -1), (placement, 1)):
            if counted is None or not counted.is_shard:
                continue
            for node in counted.nodes:
                self.load[node] += sign * self.weight(counted.group)
                self.held[counted.family, node] += sign
            self.leads[counted.leader] += sign
            self.led[counted.family, counted.leader] += sign
        self.placements[placement.group] = placement

    def targets(self, group: int, source: int = 0) -> list[int]:
        """Return the nodes that may take a new copy of a group or that of `source`, best first."""
        placement = self.placements[group]
        nodes = placement.nodes
        free = [host.id for host in self.hosts.values() if host.is_up and host.id not in nodes]
        if placement.is_shard:
            free.sort(key=lambda node: (self.held[placement.family, node], self.load[node]))
        else:
            free.sort(key=lambda node: (not self.hosts[node].may_lead, node))
        return self.least_crowded(nodes - {source}, free)

    def sources(self, group: int) -> list[int]:
        """Return the nodes of a group, those that should give up their copy first."""
        placement = self.placements[group]

        def rank(node: int) -> tuple[int, ...]:
            held = self.held[placement.family, node]
            crowding = self.crowding(placement.nodes - {node})
            return *crowding, self.hosts[node].is_up, -held, -self.load[node], -node

        return sorted(placement.nodes, key=rank)

    def least_crowded(self, nodes: frozenset[int], candidates: Sequence[int]) -> list[int]:
        """Sort the candidates that could join `nodes` by the policy. The sort is stable."""
        others = (node for node in candidates if node not in nodes)
        return sorted(others, key=lambda node: self.crowding(nodes | {node}))

    def _may_move(self, group: int, source: int, target: int) -> bool:
        """Whether moving a copy neither ranks worse with the policy nor overloads a node."""
        old = self.placements[group]
        if self.crowding(old.nodes - {source} | {target}) > self.crowding(old.nodes):
            return False
        is_busy = self.measured.is_busy(group)
        return not (is_busy and self.measured.overloads(old, self._shifted(group, source, target)))

    def choose(self, groups: set[int], source: int, target: int, weight_max: float) -> int:
        """Return the group that should move between two nodes, or 0 if none may.

        It is of the family that is most uneven between them, and among the largest there.
        """

        def rank(kind: tuple[int, int]) -> tuple[int, int]:
            family, units = kind
            return self.held[family, target] - self.held[family, source], -units

        for kind in sorted(self._by_family_and_size, key=rank):
            for group in sorted(self._by_family_and_size[kind] & groups):
                if self.weight(group) <= weight_max and self._may_move(group, source, target):
                    return group
        return 0

    def by_leaderships(self, placement: Placement) -> list[int]:
        """Sort a group's voters: preferred ones first, then by how many groups they lead."""
        order = succession(placement.group, placement.voters)
        order.sort(key=lambda node: (self.led[placement.family, node], self.leads[node]))
        return sorted(order, key=lambda node: node not in self.preferred)

    def least_leading(self, placement: Placement) -> int:
        """Return the voter that should take over a group."""
        return max(self.by_leaderships(placement), key=lambda node: self.hosts[node].can_lead)

    def _shifted(self, group: int, source: int, target: int) -> Placement:
        old = self.placements[group]
        nodes = (old.nodes - {source}) | ({target} - {0})
        # Roles follow from the final nodes alone, as in `apply`.
        new = replace(self._before[group], leader=old.leader).on(nodes)
        if new.leader != old.leader and new.is_shard:
            new = replace(new, leader=self.least_leading(new))
        return new

    def shift(self, group: int, source: int, target: int, reason: str) -> None:
        """Move a copy. A `source` of 0 adds one, and a `target` of 0 drops one."""
        self.put(self._shifted(group, source, target))
        reasons = self._reasons.setdefault(group, {})
        reasons.setdefault(source, reason)
        reasons.setdefault(target, reason)

    def moves(self) -> list[Move]:
        """Return the difference from the first placements, so that no copy moves twice."""
        groups = [*self._reasons, *(shard for shard in self.shards if shard not in self._reasons)]
        return [move for group in groups for move in self._moves_of(group)]

    def _moves_of(self, group: int) -> list[Move]:
        before, after = self._before[group], self.placements[group]
        sources = sorted(before.nodes - after.nodes, reverse=True)
        targets = sorted(after.nodes - before.nodes, reverse=True)
        moves = []
        while sources or targets:
            source, target = sources.pop() if sources else 0, targets.pop() if targets else 0
            kind = MoveKind.MOVE if source and target else MoveKind.ADD if target else MoveKind.DROP
            size_bytes = self._sizes.get(group, 0) if target else 0
            reason = self._reasons[group][source or target]
            moves.append(Move(group, kind, source, target, reason, size_bytes))
        if after.is_shard and after.leader != before.leader:
            old = self.hosts[before.leader]
            reason = f"{old.name} leads more than its share"
            if old.id not in after.voters:
                reason = f"{old.name} gives up its vote"
            elif after.leader in self.preferred and old.id not in self.preferred:
                reason = f"leaders belong in {self.policy.prefer}"
            moves.append(Move(group, MoveKind.LEAD, old.id, after.leader, reason))
        return moves


def _restore(board: _Board, group: int) -> None:
    """Replace the copies of lost and removed nodes, and add those that the group lacks."""
    for node in sorted(board.placements[group].nodes):
        host = board.hosts[node]
        is_gone = host.condition in (Condition.LOST, Condition.REMOVED)
        if is_gone and (targets := board.targets(group, node)):
            board.shift(group, node, targets[0], f"{host.name} is {host.condition}")
    placement = board.placements[group]
    usable = (host for host in members(board.hosts) if host.is_up or host.id in placement.nodes)
    copies = board.policy.copies(placement.copies, usable)
    reason = f"the group has {len(placement.nodes)} of {copies} copies"
    # A copy that leaves needs a target more urgently.
    reserved = sum(board.hosts[node].is_leaving for node in placement.nodes)
    for _ in range(copies - len(placement.nodes)):
        if len(targets := board.targets(group)) > reserved:
            board.shift(group, 0, targets[0], reason)


def _evacuate(board: _Board, group: int) -> None:
    """Move a group off its leaving nodes. Drop a copy only if no node could ever take it."""
    hosts = board.hosts
    leaving = [hosts[node] for node in board.placements[group].nodes if hosts[node].is_leaving]
    for host in sorted(leaving, key=lambda host: (host.is_reachable, host.id)):
        nodes, reason = board.placements[group].nodes, f"{host.name} is {host.condition}"
        if targets := board.targets(group, host.id):
            board.shift(group, host.id, targets[0], reason)
        elif (
            not awaited_hosts(nodes, hosts)
            and has_quorum(nodes - {host.id}, hosts)
            and any(not hosts[node].is_leaving for node in nodes)
        ):
            board.shift(group, host.id, 0, f"{reason}, and no other node is free")


def _drop_surplus(board: _Board, group: int) -> None:
    """Drop the copies that the policy no longer asks for, once all of a group's nodes are up."""
    placement = board.placements[group]
    copies = board.policy.copies(placement.copies, members(board.hosts))
    if len(placement.nodes) > copies and _intact(board, [group]):
        for _ in range(len(placement.nodes) - copies):
            board.shift(group, board.sources(group)[0], 0, f"the group needs only {copies} copies")


def _spread(board: _Board, group: int) -> None:
    """Move a group's copies apart, and its leader into the preferred region."""
    while move := _less_crowded(board, group):
        source, target = move
        old, new = board.hosts[source], board.hosts[target]
        reason = f"copies are spread over {'zones' if old.region == new.region else 'regions'}"
        if target in board.preferred and not board.preferred & board.placements[group].nodes:
            reason = f"leaders belong in {board.policy.prefer}"
        board.shift(group, source, target, reason)
    placement = board.placements[group]
    if placement.is_shard and board.preferred and placement.leader not in board.preferred:
        best = board.least_leading(placement)
        if best in board.preferred and board.hosts[best].can_lead:
            board.put(replace(placement, leader=best))


def _less_crowded(board: _Board, group: int) -> tuple[int, int] | None:
    """Return the source and target of a move that the policy ranks as an improvement."""
    nodes = board.placements[group].nodes
    places = {
        board.place[host.id] for host in board.hosts.values() if host.is_up and host.id not in nodes
    }
    now = board.crowding(nodes)
    for source in board.sources(group):
        rest = nodes - {source}
        if board.hosts[source].is_up and any(
            board.crowding([*rest, place]) < now for place in places
        ):
            return source, board.targets(group, source)[0]
    return None


def awaited_hosts(nodes: frozenset[int], hosts: Hosts) -> list[Host]:
    """Return the hosts beyond `nodes` that cannot take a copy now, but soon may."""
    soon = (Condition.JOINING, Condition.UNAVAILABLE)
    return [host for host in hosts.values() if host.condition in soon and host.id not in nodes]


def _intact(board: _Board, groups: Sequence[int]) -> list[int]:
    """Return the groups whose copies are all on nodes that are up."""
    up = {host.id for host in board.hosts.values() if host.is_up}
    return [group for group in groups if board.placements[group].nodes <= up]


def _balance_copies(board: _Board, groups: Sequence[int], rules: Rules) -> None:
    """Move copies from heavy to light nodes. Each move lowers the variance, so this ends."""
    load = {host.id: 0 for host in board.hosts.values() if host.is_up}
    movable: dict[int, set[int]] = {node: set() for node in load}
    for group in groups:
        for node in board.placements[group].nodes & load.keys():
            load[node] += board.weight(group)
    for group in set(_intact(board, groups)) - board.locked:
        for node in board.placements[group].nodes:
            movable[node].add(group)
    mean = sum(load.values()) / max(len(load), 1)
    begins_at = rules.threshold / 2 if rules.is_under_way else rules.threshold
    if all(abs(amount - mean) <= begins_at * mean for amount in load.values()):
        return
    initial_load = dict(load)
    for group, source, target in _copy_moves(board, load, movable, mean, rules.threshold / 2):
        node = max(source, target, key=lambda node: abs(initial_load[node] - mean))
        share = abs(initial_load[node] / mean - 1)
        side = "above" if initial_load[node] > mean else "below"
        reason = f"{board.hosts[node].name} is {share:.0%} {side} the mean"
        board.shift(group, source, target, reason)
        movable[source].remove(group)
        movable[target].add(group)
        load[source] -= board.weight(group)
        load[target] += board.weight(group)


def _copy_moves(
    board: _Board,
    load: dict[int, int],
    movable: dict[int, set[int]],
    mean: float,
    margin: float,
) -> Iterator[tuple[int, int, int]]:
    """Yield the group, source and target of the most useful move, while any is needed."""
    place = board.place
    # Where the policy keeps a node heavy, searching its groups after each move would take minutes.
    blocked: set[tuple[int, int]] = set()

    def next_move() -> tuple[int, int, int] | None:
        order = sorted(load, key=lambda node: (load[node], node))
        for source in reversed(order):
            for target in order[: order.index(source)]:
                is_even = load[source] <= mean * (1 + margin) and load[target] >= mean * (
                    1 - margin
                )
                if is_even or (source, place[target]) in blocked:
                    continue
                weight_max = (load[source] - load[target]) * _GAP_SHARE
                if group := board.choose(
                    movable[source] - movable[target], source, target, weight_max
                ):
                    return group, source, target
                if place[source] != place[target]:
                    blocked.add((source, place[target]))
        return None

    while move := next_move():
        while move:
            yield move
            move = next_move()
        blocked.clear()


def _balance_leaders(board: _Board, groups: Sequence[int]) -> None:
    """Even out the leaders within each family, and then over all groups."""
    intact = [group for group in _intact(board, groups) if group not in board.locked]
    has_moved = True
    while has_moved:
        has_moved = False
        for group in intact:
            placement = board.placements[group]
            best = board.least_leading(placement)
            if _is_better_leader(board, placement, best):
                board.put(replace(placement, leader=best))
                has_moved = True


def _is_better_leader(board: _Board, placement: Placement, node: int) -> bool:
    leader = placement.leader
    if not board.hosts[node].can_lead:
        return False
    if (node in board.preferred) != (leader in board.preferred):
        return node in board.preferred
    gap = board.led[placement.family, leader] - board.led[placement.family, node]
    is_more_even = gap > 1 or (gap == 1 and board.leads[leader] - board.leads[node] > 1)
    return is_more_even and not board.measured.overloads(placement, replace(placement, leader=node))
