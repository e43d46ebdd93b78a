"""Graceful shutdown of a node.

The node first transfers its leaderships, so that the others wait for one vote instead of an
election timeout. It then finishes the statements that run here, and flushes and closes its links.
All of this shares the grace period, and a second signal skips the rest of it.

If a load balancer has recently routed clients here, the node fails its health checks first and
keeps listening for a *notice* period, so that no client is sent to a closed port.
"""

import logging
import math
from collections.abc import Awaitable, Callable

import trio

from phantomdb.base.settings import Limits
from phantomdb.cluster.links import Links
from phantomdb.core import Node, Reactor

logger = logging.getLogger(__name__)

#: How long leaderships are offered to others before the node stops with them, in seconds: an
#: election timeout, in which a target catches up or is no target.
HAND_OVER_S = 1.0
#: Between two looks at what is led or runs here, in seconds.
LOOK_AGAIN_S = 0.01
#: How long peers may take to hang up, in seconds.
FINISH_S = 0.5
#: What the last sync has at least, in seconds, when serving has used up the grace.
CLOSE_S = 1.0
#: A balancer that has not asked for so long is none, in seconds.
WATCHED_S = 10.0


class Stopping:
    """Whether a node stops, how long it may take, and how it goes."""

    def __init__(self, limits: Limits) -> None:
        self._grace_s = limits.grace_s
        self._notice_s = limits.notice_s
        #: How often balancers were told to send clients, and when that was seen to grow.
        self._invitations, self._invited_at = 0, -math.inf
        #: Gives the member that groups should go to; 0 is any.
        self.transfer_target: Callable[[], int] = lambda: 0
        #: Set once the node stops: nobody new is served.
        self.begun = trio.Event()
        #: Set once the listeners of clients are closed and none is left.
        self.clients_gone = trio.Event()
        #: When a node that stops should be gone; never while it does not.
        self._end_of_grace = math.inf

    def begin(self, grace_s: float | None) -> None:
        """Stop, with another grace if one is given; one of 0 has no notice either."""
        if grace_s is not None and not self.begun.is_set():
            self._grace_s, self._notice_s = grace_s, min(grace_s, self._notice_s)
        self.begun.set()

    def watch(self, node: Node) -> None:
        """Look whether balancers ask."""
        if (invitations := node.stats()["invitations"]) != self._invitations:
            self._invitations, self._invited_at = invitations, trio.current_time()

    def patience_s(self) -> float:
        """Return how long the last sync may take: what is left of the grace, or a little."""
        left_s = self._end_of_grace - trio.current_time()
        return max(CLOSE_S, min(self._grace_s, left_s))

    async def run(
        self,
        reactor: Reactor,
        node: Node | None,
        links: Links | None,
        *,
        skip: Callable[[], Awaitable[None]],
    ) -> None:
        """Stop what there is in order, for as long as the grace lasts and `skip` has not come."""
        now = trio.current_time()
        notice_s = self._notice_s if now < self._invited_at + WATCHED_S else 0.0
        self._end_of_grace = now + notice_s + max(self._grace_s, HAND_OVER_S)
        async with trio.open_nursery() as nursery:
            nursery.cancel_scope.deadline = self._end_of_grace
            nursery.start_soon(_cancel_on, skip, nursery.cancel_scope)
            if node is not None and notice_s:
                with trio.move_on_after(notice_s):
                    await _keep_handing_over(node, self.transfer_target)
            reactor.drain(self._grace_s)
            if node is not None and links is not None:
                await _stop_in_order(node, links, self.clients_gone, self.transfer_target)
            nursery.cancel_scope.cancel()


async def _cancel_on(skip: Callable[[], Awaitable[None]], scope: trio.CancelScope) -> None:
    await skip()
    scope.cancel()


async def _stop_in_order(
    node: Node, links: Links, clients_gone: trio.Event, target: Callable[[], int]
) -> None:
    """Hand over, let everything be answered, hang up; cancelled, it stops where it stands."""
    with trio.move_on_after(HAND_OVER_S):
        await _hand_over(node, target)
    async with trio.open_nursery() as nursery:
        # What comes back to this node meanwhile, nobody else can lead now.
        nursery.start_soon(_keep_handing_over, node, target)
        await clients_gone.wait()
        while await _serves(node):
            await trio.sleep(LOOK_AGAIN_S)
        nursery.cancel_scope.cancel()
    with trio.move_on_after(FINISH_S):
        await links.finish()


async def _serves(node: Node) -> bool:
    """Whether statements run here, of whatever gateway."""
    await node.look()
    return node.stats()["requests"] > 0


async def _leave_all(node: Node, target: int) -> bool:
    """Leave every group that is led here; whether some could be led by another node."""
    await node.look()
    return any([await node.leave(it, target) or await node.leave(it) for it in node.led()])


async def _hand_over(node: Node, target: Callable[[], int]) -> None:
    """Return once no group is led here that another node could lead."""
    while await _leave_all(node, target()):
        await trio.sleep(LOOK_AGAIN_S)
    logger.info("leads no group that another node could lead")


async def _keep_handing_over(node: Node, target: Callable[[], int]) -> None:
    while True:
        await _leave_all(node, target())
        await trio.sleep(LOOK_AGAIN_S)
