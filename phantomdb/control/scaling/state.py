"""The cluster's one row about scaling: the policies, and the change of size that is under way.

    DECIDED -> GROWING                 -> (ended)    the new nodes are up
    DECIDED -> DRAINING -> REMOVED     -> (ended)    the machine is released

The row holds all that `phantomdb scale run` needs to continue, so that program stores nothing.
"""

import json
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Self

from phantomdb.base.decoding import from_json
from phantomdb.control.scaling.policies import Policy


class Stage(StrEnum):
    """How far an action has come."""

    #: No provider has begun, so it can still be withdrawn.
    DECIDED = "decided"
    GROWING = "growing"
    DRAINING = "draining"
    #: The victim has left the cluster, and its machine may be released.
    REMOVED = "removed"


@dataclass(frozen=True, slots=True)
class Action:
    """A change of size that an automatic policy has decided. `time` is in ISO 8601."""

    id: int
    policy: str
    before: int
    after: int
    why: str
    time: str
    stage: Stage = Stage.DECIDED
    #: The name of the node that leaves.
    victim: str | None = None
    #: Why the provider cannot begin.
    waiting: str | None = None
    #: Why the victim's machine was not released. It is tried again once the policy is resumed.
    error: str | None = None

    @property
    def is_growth(self) -> bool:
        """Whether it adds nodes."""
        return self.after > self.before

    def __str__(self) -> str:
        return describe_change(self.before, self.after)


def describe_change(before: int, after: int) -> str:
    """Return a change of size in words."""
    return f"{'grow' if after > before else 'shrink'} from {before} to {after} nodes"


@dataclass(frozen=True, slots=True)
class Scaling:
    """The policies and the current action, as the row stores them."""

    policies: dict[str, Policy] = field(default_factory=dict)
    action: Action | None = None
    #: The number of actions so far, which gives each its id.
    actions: int = 0
    #: When the last action ended, in seconds since the epoch. Cooldowns count from here.
    ended_s: float | None = None

    @property
    def paused_count(self) -> int:
        """The number of paused policies."""
        return sum(policy.paused is not None for policy in self.policies.values())

    def with_pause(self, name: str, why: str | None) -> Self:
        """Return the state with a policy paused, or resumed if `why` is `None`."""
        if name not in self.policies:
            return self
        changed = replace(self.policies[name], paused=why)
        return replace(self, policies=self.policies | {name: changed})

    def encode(self) -> bytes:
        """Return the row's value, which is JSON."""
        return json.dumps(asdict(self)).encode()

    @classmethod
    def decode(cls, value: bytes) -> Self:
        """Read a row's value, ignoring fields that a newer release has added."""
        return from_json(value, cls)
