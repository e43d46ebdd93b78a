"""Lets only one node at a time repair its replica of a group. Pure.

A node claims its groups on itself and on all members that it reaches, which include the leaders.
It renews the claim until its snapshots are installed.
"""

from collections.abc import Collection

#: A claim that is not renewed ends after this long.
CLAIM_S = 10.0


class Claims:
    """The claims that one node has granted."""

    def __init__(self) -> None:
        #: The groups and the expiry, by claimant.
        self._granted: dict[int, tuple[frozenset[int], float]] = {}

    def grant(self, node: int, groups: Collection[int], now: float) -> bool:
        """Replace a node's claim, unless another holds one of the groups.

        An empty `groups` releases the claim.
        """
        self._granted = {n: grant for n, grant in self._granted.items() if now < grant[1]}
        if any(n != node and not held.isdisjoint(groups) for n, (held, _) in self._granted.items()):
            return False
        self._granted[node] = frozenset(groups), now + CLAIM_S
        return True
