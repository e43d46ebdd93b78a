"""Decides the wanted size of a cluster from its recent usage. Pure.

- Nothing changes during a job, a join or an outage, and samples from before one do not count.
- Growth goes at once to the size that brings the mean to the target.
- Shrinking goes one node at a time, only if the rest would still meet the target, and never while
  a quorum is at risk. So a constant load comes to rest, and no change is undone.
- Of several automatic policies the one that wants the most nodes wins, within the bounds of all. A
  node is released only if every other policy would still meet its target.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

from phantomdb.control.cluster.usage import Sample
from phantomdb.control.scaling.policies import NODES_MIN, Mode, Policy

#: A longer gap between samples means that this node was stalled, and starts a new window.
GAP_S = 5.0
#: One sample in this many may be on the wrong side of a mark, since real load is noisy.
_OUTLIERS = 10


@dataclass(frozen=True, slots=True)
class Situation:
    """The state of the cluster, apart from its usage."""

    #: The nodes that take shards.
    nodes: int
    #: Why the size must not change now, such as a running job.
    obstacle: str = ""
    #: Why no node may leave now, such as a group without a leader.
    risk: str = ""
    #: The most copies that any data should have.
    copies: int = NODES_MIN
    #: The time since the last change of size ended.
    rested_s: float = math.inf


@dataclass(frozen=True, slots=True)
class Advice:
    """The size that one policy asks for, and why."""

    policy: Policy
    wanted: int
    why: str
    #: The metric's mean for each node over the window so far.
    value: float | None = None
    #: Whether the policy's target would be met with one node less.
    can_spare_node: bool = False


@dataclass(frozen=True, slots=True)
class Plan:
    """The size that the automatic policies ask for together, and each policy's own advice."""

    wanted: int
    why: str
    #: The name of the policy that asks for a change, if there is one.
    policy: str | None = None
    advice: tuple[Advice, ...] = ()


def decide(samples: Sequence[Sample], policies: Sequence[Policy], situation: Situation) -> Plan:
    """Return the wanted size. `samples` are in the order of time, and end with the present."""
    nodes, steady = situation.nodes, _steady_run(samples, situation.nodes)
    advice = tuple(_advise(policy, steady, situation) for policy in policies)
    automatic = [item for item in advice if item.policy.mode is Mode.AUTO]
    if not automatic:
        return Plan(
            nodes, "no policy is automatic" if advice else "there is no policy", None, advice
        )
    tightest = min((item.policy for item in automatic), key=lambda policy: policy.max_nodes)
    largest = max(automatic, key=lambda item: item.wanted)
    smallest = min(automatic, key=lambda item: (item.wanted, item.policy is not tightest))
    if largest.wanted > nodes and nodes <= tightest.max_nodes:
        wanted, why = min(largest.wanted, tightest.max_nodes), largest.why
        if wanted < largest.wanted:
            why += f"; policy {tightest.name} allows at most {tightest.max_nodes} nodes"
        return Plan(wanted, why, largest.policy.name if wanted > nodes else None, advice)
    if smallest.wanted >= nodes:
        return Plan(nodes, smallest.why, None, advice)
    needing = [
        item.policy.name for item in automatic if item.wanted >= nodes and not item.can_spare_node
    ]
    if needing and nodes <= smallest.policy.max_nodes:
        why = f"{smallest.why}, but policy {needing[0]} cannot spare a node"
        return Plan(nodes, why, None, advice)
    return Plan(smallest.wanted, smallest.why, smallest.policy.name, advice)


def _steady_run(samples: Sequence[Sample], nodes: int) -> list[Sample]:
    """Return the samples since the cluster last changed, newest first."""
    run: list[Sample] = []
    for sample in reversed(samples):
        is_gap = bool(run) and run[-1].at_s - sample.at_s > GAP_S
        if is_gap or not sample.is_steady or sample.nodes != nodes:
            break
        run.append(sample)
    return run


def _advise(policy: Policy, steady: Sequence[Sample], situation: Situation) -> Advice:
    nodes = situation.nodes
    values = [
        sample.mean(policy.metric)
        for sample in steady
        if steady[0].at_s - sample.at_s <= policy.for_s
    ]
    value = sum(values) / len(values) if values else None
    seen_s = steady[0].at_s - steady[-1].at_s if steady else 0.0
    if policy.paused:
        return Advice(policy, nodes, f"it is paused: {policy.paused}", value)
    if situation.obstacle:
        return Advice(policy, nodes, situation.obstacle, value)
    if nodes < policy.min_nodes:
        why = f"the cluster is below the minimum of {policy.min_nodes} nodes"
        return Advice(policy, policy.min_nodes, why, value)
    if nodes > policy.max_nodes:
        why = f"the cluster is above the maximum of {policy.max_nodes} nodes"
        wanted, why = _one_less(why, policy, situation)
        return Advice(policy, wanted, why, value)
    if seen_s < policy.for_s:
        why = f"measuring {policy.metric}: {seen_s:.0f} of {policy.for_s:g} s"
        return Advice(policy, nodes, why, value)
    wanted, why = _size_for(policy, values, situation)
    if wanted != nodes and situation.rested_s < policy.cooldown_s:
        left_s = math.ceil(policy.cooldown_s - situation.rested_s)
        wanted, why = nodes, f"{why}, but the cooldown lasts another {left_s} s"
    can_spare = nodes > policy.min_nodes and _range_without_outliers(values)[
        1
    ] * nodes <= policy.target * (nodes - 1)
    return Advice(policy, wanted, why, value, can_spare)


def _range_without_outliers(values: Sequence[float]) -> tuple[float, float]:
    """Return the lowest and highest value without outliers. The newest value always counts."""
    ordered, skipped = sorted(values), len(values) // _OUTLIERS
    return min(ordered[skipped], values[0]), max(ordered[-1 - skipped], values[0])


def _size_for(policy: Policy, values: Sequence[float], situation: Situation) -> tuple[int, str]:
    """Return the size that a full window of values calls for, and why."""
    nodes, show = situation.nodes, policy.metric.describe
    (lowest, highest), mean = _range_without_outliers(values), sum(values) / len(values)
    measured = f"{policy.metric}: {show(mean)} per node for {policy.for_s:g} s"
    if lowest > policy.high:
        why = f"{measured}, above the high mark of {show(policy.high)}"
        if nodes == policy.max_nodes:
            return nodes, f"{why}, but the cluster has its maximum of {nodes} nodes"
        # A rounding error must not add a node that the next decision would remove.
        needed = max(math.ceil(round(mean * nodes / policy.target, 9)), nodes + 1)
        why += f"; the target of {show(policy.target)} needs {needed} nodes"
        if needed > policy.max_nodes:
            return policy.max_nodes, f"{why}, and the maximum is {policy.max_nodes}"
        return needed, why
    if highest < policy.low:
        why = f"{measured}, below the low mark of {show(policy.low)}"
        if nodes > max(policy.min_nodes, 1) and highest * nodes > policy.target * (nodes - 1):
            return nodes, f"{why}, but {nodes - 1} nodes would miss the target"
        return _one_less(why, policy, situation)
    marks = f"{show(policy.low)} and {show(policy.high)}"
    where = "between" if policy.low <= mean <= policy.high else "at times between"
    return nodes, f"{measured}, {where} the marks of {marks}"


def _one_less(why: str, policy: Policy, situation: Situation) -> tuple[int, str]:
    """Return the size without one node, unless the cluster needs it."""
    nodes = situation.nodes
    if nodes <= policy.min_nodes:
        return nodes, f"{why}, but the cluster has its minimum of {policy.min_nodes} nodes"
    if nodes <= NODES_MIN:
        return nodes, f"{why}, but scaling never goes below {NODES_MIN} nodes"
    if nodes <= situation.copies:
        return nodes, f"{why}, but some shards keep {situation.copies} copies"
    if situation.risk:
        return nodes, f"{why}, but {situation.risk}"
    return nodes - 1, why
