"""A recent copy of the control plane's view of the cluster: nodes, leaders and replicas."""

import math
from collections.abc import Callable, Sequence
from typing import NamedTuple

import trio

#: For how long a copy is used.
COPY_S = 0.1
#: The same for a copy that lacks a group, which may belong to a new index.
_INCOMPLETE_S = 0.002


class GroupLayout(NamedTuple):
    """The nodes of one group."""

    #: The nodes with a complete copy.
    holders: Sequence[int]
    #: Those that should have a copy.
    wanted: Sequence[int]
    #: Empty if they are not known yet.
    voters: Sequence[int]


class ClusterLayout(NamedTuple):
    """The view. `groups` is `None` if the reader already has this `version`."""

    #: Node id to (name, peer address).
    members: dict[int, tuple[str, str]]
    #: The names of the members, and of removed nodes.
    names: dict[int, str]
    leaders: dict[int, int]
    #: An upper bound of this node's replication lag; infinite if it is unknown.
    lag_ms: float
    version: list[int]
    groups: dict[int, GroupLayout] | None


class LayoutCopy:
    """Fetches the view when it is needed and the copy is old."""

    def __init__(self, fetch: Callable[[list[int]], ClusterLayout]) -> None:
        """`fetch` takes the version of the last view."""
        self._fetch = fetch
        self._layout = ClusterLayout({}, {}, {}, math.inf, [], None)
        self._groups: dict[int, GroupLayout] = {}
        self._fetched_at = -math.inf

    def get(self, age_s: float = COPY_S) -> ClusterLayout:
        """Return a view of at most this age."""
        if (now := trio.current_time()) >= self._fetched_at + age_s:
            self._layout, self._fetched_at = self._fetch(self._layout.version), now
            if self._layout.groups is not None:
                self._groups = {
                    n: GroupLayout(*fields) for n, fields in self._layout.groups.items()
                }
        return self._layout

    def invalidate(self) -> None:
        """Fetch the view again at its next use."""
        self._fetched_at = -math.inf

    def group(self, number: int) -> GroupLayout:
        """Return the nodes of a group. An unknown one is assumed to be on every member."""
        layout = self.get(COPY_S if number in self._groups else _INCOMPLETE_S)
        return self._groups.get(number) or GroupLayout([*layout.members], [*layout.members], ())

    def lag_ms(self) -> float:
        """Return an upper bound of this node's replication lag."""
        return self.get().lag_ms + 1_000 * (trio.current_time() - self._fetched_at)
