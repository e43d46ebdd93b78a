"""The transitions of a saga, as pure functions from one `SagaProgress` to the next.

    running ──> done
       └──────> compensating ──> compensated

Either open state can become `stuck`, which only an operator leaves. This module knows neither SQL
nor the code of steps.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Literal

SagaState = Literal["running", "compensating", "done", "compensated", "stuck"]
#: The states in which a worker has something to do.
OPEN: tuple[SagaState, ...] = ("running", "compensating")


@dataclass(frozen=True, slots=True)
class StepShape:
    """The properties of a step that the transitions depend on."""

    name: str
    external: bool
    pivot: bool
    has_compensation: bool


@dataclass(frozen=True, slots=True)
class SagaProgress:
    """Where a saga stands."""

    state: SagaState = "running"
    #: The index of the step to run or to compensate next.
    position: int = 0
    #: Failed attempts at this position.
    failures: int = 0
    #: Whether the step at `position` has begun, so that an external one may have had its effect.
    begun: bool = False
    #: The open state that a stuck saga came from.
    stuck_in: SagaState | None = None
    #: Why the saga is retrying, compensating or stuck.
    error: str | None = None


def can_go_back(steps: Sequence[StepShape], progress: SagaProgress) -> bool:
    """Whether the saga is moving forward and its pivot has not begun."""
    reached = progress.position + progress.begun
    is_forward = (progress.stuck_in or progress.state) == "running"
    return is_forward and not any(step.pivot for step in steps[:reached])


def begin(progress: SagaProgress) -> SagaProgress:
    """Mark the current step as begun."""
    return replace(progress, begun=True)


def succeed(steps: Sequence[StepShape], progress: SagaProgress) -> SagaProgress:
    """Move past the current step or compensation."""
    if progress.state == "compensating":
        return _compensate_below(steps, progress.position, progress.error)
    position = progress.position + 1
    return SagaProgress("done" if position == len(steps) else "running", position)


def fail(
    steps: Sequence[StepShape], progress: SagaProgress, error: str, *, is_final: bool
) -> SagaProgress:
    """Count a failed attempt. After the final one, go back if that is allowed."""
    if progress.state == "compensating" and not is_final:
        # Keep the reason for compensating; the history has this error.
        return replace(progress, failures=progress.failures + 1)
    failed = replace(progress, failures=progress.failures + 1, begun=True, error=error)
    if not is_final:
        return failed
    return go_back(steps, failed, error) if can_go_back(steps, failed) else stick(failed, error)


def refuse(
    steps: Sequence[StepShape], progress: SagaProgress, error: str, *, is_first: bool
) -> SagaProgress:
    """Handle a definite refusal.

    Unless this attempt `is_first`, an earlier one may have had an effect, so an external step is
    compensated too. The pivot's refusal stands for all of its attempts.
    """
    if is_first or steps[progress.position].pivot:
        progress = replace(progress, begun=False)
    if can_go_back(steps, progress):
        return go_back(steps, progress, error)
    return fail(steps, progress, error, is_final=True)


def go_back(steps: Sequence[StepShape], progress: SagaProgress, error: str) -> SagaProgress:
    """Start compensating, with the current step if it is external and its outcome is unknown."""
    assert can_go_back(steps, progress), progress
    is_in_doubt = progress.begun and steps[progress.position].external
    return _compensate_below(steps, progress.position + is_in_doubt, error)


def stick(progress: SagaProgress, error: str) -> SagaProgress:
    """Stop until an operator decides."""
    assert progress.state in OPEN, progress
    return replace(progress, state="stuck", stuck_in=progress.state, error=error)


def resume(progress: SagaProgress) -> SagaProgress:
    """Give a stuck saga a fresh set of attempts."""
    assert progress.stuck_in is not None, progress
    return replace(progress, state=progress.stuck_in, stuck_in=None, failures=0)


def _compensate_below(steps: Sequence[StepShape], end: int, error: str | None) -> SagaProgress:
    for position in reversed(range(end)):
        if steps[position].has_compensation:
            return SagaProgress("compensating", position, error=error)
    return SagaProgress("compensated", error=error)
