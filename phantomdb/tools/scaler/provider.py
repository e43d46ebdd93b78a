"""The interface between the runner and a source of machines."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from phantomdb.base.errors import PhantomError


class ProviderFailed(PhantomError):
    """A provider has failed, or has not answered in time. The call may have had its effect."""


@dataclass(frozen=True, slots=True)
class Members:
    """The cluster as a provider needs to know it."""

    #: The cluster's id.
    cluster: str
    #: The peer address of each member, by name.
    peers: Mapping[str, str]


class Provider(Protocol):
    """A source of machines, each of which runs one node and goes by that node's name.

    Every method is safe to repeat, has a time limit, and raises `ProviderFailed`.
    """

    def restore(self, members: Members) -> None:
        """Restart its stopped members, unless another system does that."""
        ...

    def nodes(self, members: Members) -> Sequence[str]:
        """Return the names of its machines, whether or not they have joined."""
        ...

    def grow(self, count: int, members: Members) -> None:
        """Add machines until it has at least `count`. They may join later."""
        ...

    def victim(self, candidates: Sequence[str], members: Members) -> str | None:
        """Return the candidate that it would release next, if it can release one."""
        ...

    def release(self, name: str, members: Members) -> None:
        """Give up the machine of a node that was removed, with its data."""
        ...
