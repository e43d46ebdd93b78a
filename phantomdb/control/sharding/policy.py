"""The cluster's placement policy: the failure that it must survive, and its preferred region. Pure.

A node's location is its labels `region` and `zone`. The policy ranks sets of nodes by how crowded
they are, and the planner picks the least crowded. So a repair still happens when a whole zone is
gone, and its copies return when the zone does.
"""

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from enum import StrEnum

from phantomdb.control.sharding.placement import COPIES, Condition, Host, Hosts, Placement

#: The copies of each group that survives two nodes or a region. Two may share a region, so
#: the leader's region can lose one without giving up the leadership.
COPIES_MAX = 5
#: A majority survives the loss of a zone or region only if there are this many.
DOMAINS_MIN = 3
_PAIR = 2


class Survive(StrEnum):
    """The largest failure after which every group must still have a quorum."""

    NODE = "node"
    TWO_NODES = "two-nodes"
    ZONE = "zone"
    REGION = "region"


@dataclass(frozen=True, slots=True)
class Policy:
    """What `phantomdb region survive` and `prefer` have set. An empty `prefer` is no preference."""

    survive: Survive = Survive.NODE
    prefer: str = ""

    @property
    def ignores_location(self) -> bool:
        """Whether it names no location, so that labels only guide new copies and balancing."""
        return not (self.needs_labels or self.prefer)

    @property
    def needs_labels(self) -> bool:
        """Whether the failure to survive is that of a zone or region."""
        return self.survive in (Survive.ZONE, Survive.REGION)

    def domain(self, host: Host) -> str:
        """Return the zone or region that fails together with a node; "" if it has no such label."""
        return host.zone if self.survive is Survive.ZONE else host.region

    def is_preferred(self, host: Host) -> bool:
        """Whether a node is in the preferred region."""
        return bool(self.prefer) and host.region == self.prefer

    def copies(self, requested: int, hosts: Iterable[Host]) -> int:
        """Return how many copies a group should have on `hosts`, if its table has `requested`."""
        if self.survive is Survive.NODE:
            return requested
        if self.survive is Survive.TWO_NODES:
            return COPIES_MAX
        sizes = Counter(filter(None, map(self.domain, hosts)))
        has_room = sum(min(size, COPIES_MAX // 2) for size in sizes.values()) >= COPIES_MAX
        wants_more = self.survive is Survive.REGION or requested > COPIES
        return COPIES_MAX if has_room and wants_more else COPIES

    def crowding(self, nodes: Iterable[int], hosts: Hosts) -> tuple[int, ...]:
        """Rank a group's nodes. Lower is better, and all sets of unlabelled nodes rank alike."""
        group_hosts = [hosts[node] for node in nodes]
        first, second = (
            _pairs(host.region for host in group_hosts),
            _pairs(host.zone for host in group_hosts),
        )
        if self.survive is Survive.ZONE:
            first, second = second, first
        unlabelled = sum(not self.domain(host) for host in group_hosts) if self.needs_labels else 0
        return unlabelled, first, not any(map(self.is_preferred, group_hosts)), second

    def survives(self, voters: Collection[int], hosts: Hosts) -> bool:
        """Whether a group keeps a quorum after the failure that it must survive."""
        if self.survive is Survive.NODE:
            return True
        if self.survive is Survive.TWO_NODES:
            return len(voters) >= COPIES_MAX
        sizes = Counter(self.domain(hosts[node]) for node in voters)
        # A node without the label could be anywhere.
        unlabelled = sizes.pop("", 0)
        return 2 * (max(sizes.values(), default=0) + unlabelled) < len(voters)

    def is_met(self, placement: Placement, hosts: Hosts) -> bool:
        """Whether a group survives, and has a voter in the preferred region if there is one."""
        can_prefer = any(self.is_preferred(hosts[node]) for node in placement.voters)
        return self.survives(placement.voters, hosts) and (can_prefer or not self.prefer)

    def obstacles(self, hosts: Hosts) -> list[str]:
        """Return why the members cannot meet the policy, even if all of them are running."""
        staying, reasons = members(hosts), []
        if self.survive is Survive.TWO_NODES and len(staying) < COPIES_MAX:
            reasons.append(f"surviving the loss of two nodes takes five nodes, not {len(staying)}")
        if self.needs_labels:
            if unlabelled := [host.name for host in staying if not self.domain(host)]:
                reasons.append(f"the label {self.survive} is missing on {', '.join(unlabelled)}")
            domains = sorted(filter(None, {self.domain(host) for host in staying}))
            if len(domains) < DOMAINS_MIN:
                listed = f" ({', '.join(domains)})" if domains else ""
                reasons.append(
                    f"surviving the loss of a {self.survive} takes nodes in {DOMAINS_MIN} "
                    f"{self.survive}s, not {len(domains)}{listed}"
                )
        preferred = [host for host in staying if self.is_preferred(host)]
        if self.prefer and not preferred:
            reasons.append(f"no node has the label region={self.prefer}")
        elif self.prefer and not any(host.may_lead for host in preferred):
            reasons.append(f"all nodes in {self.prefer} are tagged nofailover")
        elif self.prefer and len(preferred) < len(staying) == _PAIR:
            reasons.append("in a cluster of two nodes only one votes, so leaders cannot move")
        return reasons


#: The policy of a cluster that has set none.
DEFAULT_POLICY = Policy()


def members(hosts: Hosts) -> list[Host]:
    """Return the nodes that have joined and are not leaving, whether or not they are reachable."""
    return [
        host
        for host in hosts.values()
        if not (host.is_leaving or host.condition is Condition.JOINING)
    ]


def catalog_copies(used: Iterable[Placement], hosts: Hosts) -> int:
    """Return how many voters groups 1 and 2 need to survive as many failures as any `used` shard.

    More would slow down local commits for nothing, and four survive no more than three.
    """
    is_needed = any(placement.copies >= COPIES_MAX for placement in used)
    return COPIES_MAX if is_needed and len(members(hosts)) >= COPIES_MAX else COPIES


def spare_voters(voters: Collection[int], working: Collection[int]) -> int:
    """Return how many more of its voters a group can lose; negative if it has no quorum."""
    return sum(node in working for node in voters) - (len(voters) // 2 + 1)


def _pairs(labels: Iterable[str]) -> int:
    """Count the pairs of nodes that share a label's value."""
    values = [label for label in labels if label]
    return (sum(map(values.count, values)) - len(values)) // 2
