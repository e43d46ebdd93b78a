"""The choice of the next pod in a rollout across zones."""

import pytest

from phantomdb.tools.scaler.rollout import Pod, next_to_replace

STATES = {
    "old": {"is_outdated": True, "is_running": True, "is_available": True},
    "old-unready": {"is_outdated": True, "is_running": True},
    "old-stopped": {"is_outdated": True},
    "new": {"is_running": True, "is_available": True},
    "new-unready": {"is_running": True},
    "absent": {},
}


@pytest.mark.parametrize(
    ("states", "chosen"),
    [
        ("new new new", None),
        ("old old old", "c"),
        ("old old absent", None),
        ("old old new-unready", None),
        ("old old new", "b"),
        ("old-unready old old", "a"),
        # A node that is not ready may still be needed for the quorum.
        ("old-unready old new-unready", None),
        ("old-unready old-unready old", None),
        ("old-stopped old new-unready", "a"),
    ],
)
def test_a_running_pod_is_replaced_only_while_all_others_are_available(states, chosen):
    pods = [Pod(name, **STATES[it]) for name, it in zip("abc", states.split(), strict=True)]
    assert getattr(next_to_replace(pods), "name", None) == chosen
