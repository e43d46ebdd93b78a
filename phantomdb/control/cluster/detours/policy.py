"""Chooses the route of a link: direct, or a detour through a relay. Pure.

Replacing a link aborts the transactions that are open across it. So a link is replaced only when
another member or a probe shows that the peer is alive, and a working detour ends only after the
direct path has worked for a while. Both ends decide, because a fault may show at only one. The end
with the higher ID waits longer, so that they seldom dial at once.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from phantomdb.core.messages.detours import DIRECT

#: How long a link must stay broken while a relay is available.
BROKEN_S = 1.0
#: How long ordinary redialling gets to restore a closed link whose peer answers probes.
REDIAL_S = 6.0
#: How long probes must succeed before a detour ends. Each relapse doubles it, up to the maximum.
RETURN_S, RETURN_MAX_S = 10, 600


@dataclass(frozen=True, slots=True)
class LinkState:
    """A link that is broken or routed, as one end sees it."""

    is_lower_end: bool
    #: Whether its sockets are open, whether or not anything arrives.
    is_open: bool
    #: For how long nothing has arrived although a relay is available; `None` if it works.
    broken_s: float | None
    #: For how long all probes of the direct path have succeeded; `None` if the last one failed.
    reachable_s: float | None
    #: The failed attempts to replace it.
    attempts: int = 0
    #: How often it broke again soon after it was restored.
    relapses: int = 0


def relays_between(own: int, peer: int, routes: Mapping[int, Mapping[int, int]]) -> list[int]:
    """Return the members with direct links to both ends, given each node's working links.

    The order differs between pairs, which spreads the detours over the members.
    """
    relays = [
        node
        for node, node_routes in sorted(routes.items())
        if routes[own].get(node) == node_routes.get(own) == node_routes.get(peer) == DIRECT
    ]
    first = (own + peer) % max(1, len(relays))
    return relays[first:] + relays[:first]


def choose(link: LinkState, relays: Sequence[int]) -> int | None:
    """Return the relay to dial through, `DIRECT`, or `None` to leave the link as it is."""
    factor = 1 if link.is_lower_end else 2
    if link.broken_s is None:
        wanted_s = factor * min(RETURN_S * (1 << link.relapses), RETURN_MAX_S)
        return DIRECT if (link.reachable_s or 0) >= wanted_s else None
    if not relays:
        # An open link is never redialled otherwise, even if its relay hangs.
        is_dead = link.is_open and (link.reachable_s or 0) >= factor * BROKEN_S
        return DIRECT if is_dead else None
    if link.broken_s < factor * BROKEN_S:
        return None
    if link.reachable_s is not None and not link.is_open and link.broken_s < REDIAL_S:
        return None
    if link.reachable_s is not None and link.is_open and not (link.attempts or link.relapses):
        # Only the old connection is dead, as after a firewall has lost its state.
        return DIRECT if link.reachable_s >= BROKEN_S else None
    return relays[link.attempts % len(relays)]
