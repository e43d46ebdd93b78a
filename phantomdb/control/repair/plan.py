"""Decides how a node responds to its damage, and which replicas a comparison outvotes.

Pure. A copy of a group is *whole* if it has no damage.
"""

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from phantomdb.base.groups import ROWS_GROUP

#: A node that has been repaired this often within the window has a bad disk.
REPAIRS_MAX = 5
REPAIRS_WINDOW_S = 7 * 86_400

BAD_DISK = f"the node was repaired {REPAIRS_MAX} times within a week, so its disk is failing"
NO_ROOM = "the disk has no room for a second copy of the node's data"


@dataclass(frozen=True, slots=True)
class Fault:
    """A damaged file, or a replica that differs from the majority."""

    message: str
    #: The local replicas whose rows it affects.
    groups: frozenset[int] = frozenset()
    #: The number of the table file that snapshots must replace, if there is one.
    table: int | None = None
    #: Whether votes or member lists are affected, so that the node must rejoin under a new id.
    is_of_node: bool = False
    #: Whether the table is set aside, so that each group can be repaired without the others.
    is_set_aside: bool = False
    #: Whether some of `groups` are repaired, so that the file has already counted against the disk.
    is_partly_repaired: bool = False

    def parts(self) -> list[Fault]:
        """Return the parts that are repaired independently."""
        if not self.is_set_aside:
            return [self]
        return [replace(self, groups=frozenset([group])) for group in sorted(self.groups)]


@dataclass(frozen=True, slots=True)
class Replica:
    """A local replica."""

    leader: int
    voters: tuple[int, ...]
    is_installing: bool = False
    #: The learners that have caught up, if this node leads.
    learners: Collection[int] = ()


@dataclass(frozen=True, slots=True)
class Peer:
    """Another node that is reachable, and not stopping."""

    #: The groups of which it reports a damaged copy.
    damaged: frozenset[int] = frozenset()
    #: Whether it is healthy, and willing to lead.
    is_eligible: bool = True
    #: Whether its disk is neither full nor stalled.
    can_append: bool = True
    #: Whether its report has arrived. Until then it gets no vote and no leadership.
    has_reported: bool = True
    #: The groups in which its replica may be rejected, and then acknowledges no writes.
    suspect: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True)
class Situation:
    """A node's view of its damage and its cluster."""

    node: int
    faults: Sequence[Fault]
    replicas: Mapping[int, Replica]
    peers: Mapping[int, Peer]
    #: Why no new repair may begin; empty if one may. `BAD_DISK` only if nothing else applies.
    hindrance: str = ""
    #: The groups whose replicas differ without a majority.
    disputed: Collection[int] = ()
    #: Whether the disk can hold the node's data twice, as it must after a rejoin.
    has_room: bool = True
    #: Whether writes are about to slow down for lack of compactions.
    is_compaction_behind: bool = False
    #: Whether the damage was still there when it was read again after a pause.
    has_lasted: bool = False

    def is_whole(self, node: int, group: int) -> bool:
        """Whether another node is reachable, and reports no damage in a group."""
        return node in self.peers and group not in self.peers[node].damaged

    def successors(self, nodes: Iterable[int], group: int) -> list[int]:
        """Return those of some nodes whose reports allow them to take over a group."""
        return [
            node for node in nodes if self.is_whole(node, group) and self.peers[node].has_reported
        ]

    def whole_voters(self, group: int) -> list[int]:
        """Return the other voters that may have a whole copy of a group."""
        return [voter for voter in self.replicas[group].voters if self.is_whole(voter, group)]

    def has_whole_learner(self, group: int) -> bool:
        """Whether a learner may have a whole copy of a group."""
        return any(self.is_whole(learner, group) for learner in self.replicas[group].learners)

    def after_promotions(self, withheld: Collection[int] = ()) -> Situation:
        """Return the situation once `sharding.stand_ins` has promoted learners in other groups."""
        replicas = dict(self.replicas)
        for group, replica in self.replicas.items():
            whole = self.successors(replica.learners, group)
            eligible = [peer for peer in whole if self.peers[peer].is_eligible]
            if eligible and len(replica.voters) == 1 and group not in withheld:
                replicas[group] = replace(replica, voters=(*replica.voters, min(eligible)))
        return replace(self, replicas=replicas)

    def has_whole_copy(self, group: int) -> bool:
        """Whether another node can serve a group, with rows that no replica contradicts."""
        return bool(self.whole_voters(group)) and group not in self.disputed

    def can_append(self, node: int, group: int) -> bool:
        """Whether another node can acknowledge the writes of a group."""
        peer = self.peers.get(node)
        return peer is not None and peer.can_append and group not in peer.suspect

    def can_spare(self, group: int) -> bool:
        """Whether a group has a majority without this node."""
        voters = self.replicas[group].voters
        return 2 * sum(self.can_append(voter, group) for voter in voters) > len(voters)


@dataclass(slots=True)
class Plan:
    """The node's next steps."""

    #: The groups whose reads go to other nodes.
    quarantine: set[int] = field(default_factory=set)
    #: The damaged tables with rows that no other node can serve.
    last_copies: set[int] = field(default_factory=set)
    #: The leaderships to give up, with their targets.
    transfers: dict[int, int] = field(default_factory=dict)
    #: The replicas to replace, each with the leader that must verify its own copy first.
    sources: dict[int, int] = field(default_factory=dict)
    #: Whether they are replaced by a rejoin of the whole node, instead of being emptied.
    rejoins: bool = False
    #: The damaged tables whose replicas have all been emptied.
    discards: list[int] = field(default_factory=list)
    #: The damaged tables that must stay for now, and would hold up the rest of the node.
    to_set_aside: list[int] = field(default_factory=list)
    #: Why parts of faults cannot be repaired now.
    obstacles: dict[Fault, str] = field(default_factory=dict)
    #: The groups whose stand-ins get no vote, since no repair could follow.
    withheld: set[int] = field(default_factory=set)


def blames_disk(repairs: Iterable[int], now_s: float) -> bool:
    """Whether a node has had so many recent repairs, at these times, that it gets no more."""
    return sum(now_s - at < REPAIRS_WINDOW_S for at in repairs) >= REPAIRS_MAX


def plan(situation: Situation) -> Plan:
    """Return the next steps of a node."""
    split = replace(
        situation, faults=[part for fault in situation.faults for part in fault.parts()]
    )
    steps = Plan(obstacles=_obstacles(split), withheld=_withheld(split))
    promoted = situation.after_promotions(steps.withheld)

    # Leave the affected groups to whole copies, whether or not a repair is possible.
    steps.transfers = _transfers(situation)
    for fault in situation.faults:
        if fault.table is None:
            steps.quarantine |= fault.groups
            continue
        served = {group for group in fault.groups if promoted.has_whole_copy(group)}
        steps.quarantine |= served
        # Until a leadership has moved, a failed read may be of rows that have another copy.
        if served != fault.groups and served.isdisjoint(steps.transfers):
            steps.last_copies.add(fault.table)
        if all(situation.replicas[group].is_installing for group in fault.groups):
            steps.discards.append(fault.table)
        elif _must_set_aside(
            situation, fault, is_last_copy=served != fault.groups, waits=fault in steps.obstacles
        ):
            steps.to_set_aside.append(fault.table)
    steps.quarantine -= {
        group for group, replica in situation.replicas.items() if replica.leader == situation.node
    }

    # Replace the replicas once whole copies lead them all.
    repairable = [fault for fault in split.faults if fault not in steps.obstacles]
    groups = {group for fault in repairable for group in _to_replace(situation, fault)}
    leaders = {group: situation.replicas[group].leader for group in groups}
    if all(leader in situation.whole_voters(group) for group, leader in leaders.items()):
        steps.sources = leaders
        steps.rejoins = any(fault.is_of_node for fault in repairable)
    return steps


def status_line(fault: Fault, steps: Plan, has_two_voters: Callable[[int], bool]) -> str:
    """Describe a fault and its repair."""
    reasons = [steps.obstacles[part] for part in fault.parts() if part in steps.obstacles]
    if not reasons:
        return f"{fault.message}; under repair"
    line = f"{fault.message}; not repaired: {reasons[0]}"
    if pairs := list(filter(has_two_voters, fault.groups)):
        line += f"; group {min(pairs)} needs both its voters running"
    return line


def _must_set_aside(situation: Situation, fault: Fault, *, is_last_copy: bool, waits: bool) -> bool:
    """Whether a damaged table blocks enough work to be taken out of its LSM level.

    That cannot be undone.
    """
    if fault.is_set_aside or situation.hindrance not in ("", BAD_DISK):
        return False
    if waits and situation.is_compaction_behind:
        return True
    # A last copy holds up the repair of its other groups, and the removal of dropped rows.
    return is_last_copy and (
        situation.has_lasted or bool(situation.peers and len(fault.groups) > 1)
    )


def _withheld(situation: Situation) -> set[int]:
    """Return the groups that a second voter would only make depend on a second node."""
    stuck = _obstacles(situation.after_promotions())
    repairable = {
        group for fault in situation.faults if fault not in stuck for group in fault.groups
    }
    groups = {group for fault in stuck for group in fault.groups}
    # A damaged catalog calls for stand-ins in the node's other groups too.
    if any(group <= ROWS_GROUP for group in groups) and all(
        number > ROWS_GROUP for number in repairable
    ):
        groups = situation.replicas.keys() - repairable
    return {group for group in groups if len(situation.replicas[group].voters) == 1}


def _to_replace(situation: Situation, fault: Fault) -> list[int]:
    if fault.is_of_node:
        return sorted(situation.replicas)
    return sorted(group for group in fault.groups if not situation.replicas[group].is_installing)


def _transfers(situation: Situation) -> dict[int, int]:
    """Choose leaders for the affected groups. The catalog and the node's own files affect all."""
    affected = {group for fault in situation.faults for group in fault.groups}
    leaves_all = any(fault.is_of_node for fault in situation.faults) or any(
        g <= ROWS_GROUP for g in affected
    )
    # A failed read is better than a disputed row. Groups 1 and 2 keep one leader.
    kept_groups = {max(group, ROWS_GROUP) for group in affected if group in situation.disputed}
    transfers = {}
    for group, replica in situation.replicas.items():
        if max(group, ROWS_GROUP) in kept_groups:
            continue
        if replica.leader == situation.node and (leaves_all or group in affected):
            whole = situation.successors(replica.voters, group)
            eligible = [peer for peer in whole if situation.peers[peer].is_eligible]
            # Two damaged nodes must not pass an unaffected group back and forth.
            if targets := eligible or (whole if group in affected else []):
                transfers[group] = targets[max(group, ROWS_GROUP) % len(targets)]
    return transfers


def _obstacles(situation: Situation) -> dict[Fault, str]:
    obstacles = {fault: why for fault in situation.faults if (why := _obstacle(situation, fault))}
    # A replica cannot be purged while one of its damaged files must stay.
    pending = list(obstacles)
    while pending:
        stuck = pending.pop()
        for fault in situation.faults:
            if fault not in obstacles and fault.groups & stuck.groups:
                obstacles[fault] = obstacles[stuck]
                pending.append(fault)
    return obstacles


def _obstacle(situation: Situation, fault: Fault) -> str:
    groups = _to_replace(situation, fault)
    is_exempt = situation.hindrance == BAD_DISK and fault.is_partly_repaired
    hindrance = "" if is_exempt else situation.hindrance
    if disputed := [group for group in groups if group in situation.disputed]:
        return f"the replicas of group {disputed[0]} differ, and no majority agrees"
    if lost := [group for group in groups if not situation.whole_voters(group)]:
        group = min(reversed(lost), key=situation.has_whole_learner)
        if situation.has_whole_learner(group):
            return hindrance or f"only a learner has a whole copy of group {group}"
        return f"no other node has a whole copy of group {group}"
    if len(groups) < len(fault.groups):
        return ""  # An emptied replica is waiting for the end of this repair.
    for group in groups:
        voters = situation.replicas[group].voters
        # A group of two voters can never spare one, so its writes pause during the repair.
        awaits_voter = any(
            voter != situation.node and not situation.can_append(voter, group) for voter in voters
        )
        if (fault.is_of_node or awaits_voter) and not situation.can_spare(group):
            return f"group {group} would have no majority without this node"
    if fault.is_of_node and not situation.has_room:
        return NO_ROOM
    return hindrance


def outvoted(digests: Mapping[int, Hashable], copies: int) -> set[int] | None:
    """Return the nodes whose digests differ from those of a majority of all `copies`.

    Returns `None` if the digests differ and there is no such majority.
    """
    [(common, count)] = Counter(digests.values()).most_common(1)
    others = {node for node, digest in digests.items() if digest != common}
    return others if 2 * count > copies or not others else None
