"""Chooses the next pod to replace, so that several StatefulSets are updated one pod at a time.

Kubernetes rolls each StatefulSet on its own, so one for each zone would lose a pod in all zones at
once. They have the strategy `OnDelete` instead. This module is pure, and keeps no state.
"""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod that a StatefulSet should have. The defaults describe an absent or terminating one."""

    name: str
    uid: str = ""
    #: Whether its StatefulSet has a newer template.
    is_outdated: bool = False
    #: Whether its node runs. It may then vote, even if it is not ready.
    is_running: bool = False
    #: Whether it has been ready for the StatefulSet's `minReadySeconds`.
    is_available: bool = False


def next_to_replace(pods: Sequence[Pod]) -> Pod | None:
    """Return an outdated pod that can be deleted now, if there is one."""
    outdated = [pod for pod in reversed(pods) if pod.is_outdated]
    # This costs no vote, and lets a rollback replace a pod whose template was broken.
    if stopped := [pod for pod in outdated if not pod.is_running]:
        return stopped[0]
    unavailable = {pod.name for pod in pods if not pod.is_available}
    return next((pod for pod in outdated if unavailable <= {pod.name}), None)


def describe(pods: Sequence[Pod]) -> str:
    """Return the state of a rollout that can replace no pod now."""
    outdated = sum(pod.is_outdated for pod in pods)
    if unavailable := [pod.name for pod in pods if not pod.is_available]:
        return f"waiting for {', '.join(unavailable)}; outdated pods: {outdated}"
    return "all pods are up to date"
