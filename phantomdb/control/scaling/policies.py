"""A scaling policy: a metric's target, high and low marks, the bounds of the size, and timing."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from phantomdb.base.errors import UsageError
from phantomdb.base.settings import NODES_MAX, NodeSettings
from phantomdb.control.cluster.usage import HISTORY_S, Metric

#: Scaling never shrinks a cluster below this size, the smallest that survives the loss of a node.
NODES_MIN = 3
POLICIES_MAX = 16
#: The default marks, as multiples of the target.
HIGH_FACTOR, LOW_FACTOR = 1.25, 0.6
MAX_NODES_DEFAULT = 8
FOR_S_DEFAULT = 60
COOLDOWN_S_DEFAULT = 300
_COOLDOWN_S_MAX = 7 * 86_400
_VALUE_MAX = 1e9
_FULL_PERCENT = 100
#: The default high mark of a percentage that 1.25 times the target would put out of reach.
_HIGH_PERCENT = 95


class Mode(StrEnum):
    """Whether a policy's decisions are carried out."""

    RECOMMEND = "recommend"
    AUTO = "auto"


@dataclass(frozen=True, slots=True)
class Policy:
    """One policy. The target and the marks are means for each node."""

    name: str
    metric: Metric
    target: float
    #: The cluster grows above `high`, and shrinks below `low`.
    high: float
    low: float
    min_nodes: int = NODES_MIN
    max_nodes: int = MAX_NODES_DEFAULT
    #: How long the metric must stay beyond a mark.
    for_s: float = FOR_S_DEFAULT
    #: The least time between the end of one change and the next decision.
    cooldown_s: float = COOLDOWN_S_DEFAULT
    mode: Mode = Mode.RECOMMEND
    #: Why the policy is paused, if it is. It takes no decisions until an operator resumes it.
    paused: str | None = None


def default_marks(metric: Metric, target: float) -> tuple[float, float]:
    """Return the high and the low mark for a target."""
    high = HIGH_FACTOR * target
    if metric.is_percent and high >= _FULL_PERCENT:
        high = max(_HIGH_PERCENT, (target + _FULL_PERCENT) / 2)
    return float(f"{high:.12g}"), float(f"{LOW_FACTOR * target:.12g}")


def check(policy: Policy, existing: Iterable[Policy] = ()) -> None:
    """Raise `UsageError` unless a policy makes sense, alone and beside the existing ones."""
    if not NodeSettings.is_name(policy.name):
        hint = f"Use 1 to {NodeSettings.NAME_MAX} letters, digits, dots, underscores and hyphens."
        name = policy.name[: NodeSettings.NAME_MAX]
        raise UsageError(f"{name!r} is not a valid policy name", hint=hint)
    _check_marks(policy)
    _check_bounds(policy)
    if not 1 <= policy.for_s <= HISTORY_S:
        raise UsageError(f"the duration must be 1 to {HISTORY_S} seconds, not {policy.for_s:g}")
    if not 0 <= policy.cooldown_s <= _COOLDOWN_S_MAX:
        seconds = f"0 to {_COOLDOWN_S_MAX} seconds"
        raise UsageError(f"the cooldown must be {seconds}, not {policy.cooldown_s:g}")
    others = [other for other in existing if other.name != policy.name]
    if len(others) >= POLICIES_MAX:
        raise UsageError(f"a cluster has at most {POLICIES_MAX} policies", hint="Drop one first.")
    for other in others:
        overlaps = policy.min_nodes <= other.max_nodes and other.min_nodes <= policy.max_nodes
        if policy.mode is other.mode is Mode.AUTO and not overlaps:
            raise UsageError(
                f"policy {other.name} keeps {other.min_nodes} to {other.max_nodes} nodes, "
                f"which contradicts {policy.min_nodes} to {policy.max_nodes}",
                hint="The bounds of all automatic policies hold together.",
            )


def _check_marks(policy: Policy) -> None:
    most = _FULL_PERCENT if policy.metric.is_percent else _VALUE_MAX
    unit = " percent" * policy.metric.is_percent
    for what, value in (("target", policy.target), ("high mark", policy.high)):
        if not 0 < value < most:
            raise UsageError(
                f"the {what} for {policy.metric} must be above 0 and below {most:,.0f}{unit}, "
                f"not {value:g}"
            )
    if not 0 <= policy.low < policy.target < policy.high:
        raise UsageError(
            f"the target {policy.target:g} must lie between the low mark {policy.low:g} and the "
            f"high mark {policy.high:g}, and no mark may be negative"
        )


def _check_bounds(policy: Policy) -> None:
    least, most = policy.min_nodes, policy.max_nodes
    if least > most:
        raise UsageError(f"the minimum of {least} nodes is above the maximum of {most}")
    if least < 1:
        raise UsageError(f"the minimum must be at least 1 node, not {least}")
    if not NODES_MIN <= most <= NODES_MAX:
        raise UsageError(
            f"the maximum must be {NODES_MIN} to {NODES_MAX} nodes, not {most}",
            hint=f"Scaling never shrinks a cluster below {NODES_MIN} nodes." * (most < NODES_MIN),
        )
