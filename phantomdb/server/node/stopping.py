"""Graceful shutdown of a node.

The node first transfers its leaderships, so that the others wait for one vote instead of an
election timeout. It then finishes the statements that run here, and flushes and closes its links.
Open transactions get the grace period, whichever node holds their session. A second signal skips
the rest of it, and a second request can shorten it.

If a load balancer has recently routed clients here, the node fails its health checks first and
keeps listening for a *notice* period, so that no client is sent to a closed port.
"""

import logging
import math
from collections.abc import Awaitable, Callable

import trio

from phantomdb.base.settings import Limits
from phantomdb.control.cluster.links import Links
from phantomdb.core import Node, Reactor
from phantomdb.server.node.handover import HAND_OVER_S, LOOK_AGAIN_S, Handover, Targets

logger = logging.getLogger("phantomdb.node.stopping")

#: How long peers may take to close their links.
FINISH_S = 0.5
#: How long a node that has not joined yet keeps its connections open after a stop request.
REPLY_S = 0.2
#: The minimum time allowed for the final sync, even if the grace period is used up.
CLOSE_S = 1.0
#: A load balancer counts as present if it has checked this recently.
WATCHED_S = 10.0


class Stopping:
    """The state and steps of a graceful shutdown."""

    def __init__(self, limits: Limits) -> None:
        self._grace_s = limits.grace_s
        self._notice_s = limits.notice_s
        #: The count of successful health checks, and when it last grew.
        self._invitations, self._invited_at = 0, -math.inf
        self.transfer_targets: Targets = lambda groups: dict.fromkeys(groups, 0)
        #: Set once the shutdown has begun.
        self.begun = trio.Event()
        #: Set once the client listeners are closed and the last session has ended.
        self.clients_gone = trio.Event()
        #: Infinite until the shutdown begins.
        self._end_of_grace = math.inf
        #: Cancelled to start the steps again with a shorter grace period.
        self._attempt = trio.CancelScope()

    def begin(self, grace_s: float | None) -> None:
        """Begin the shutdown, optionally with another grace period. 0 also skips the notice.

        A later call can only shorten the grace period.
        """
        if grace_s is not None and not self.begun.is_set():
            self._grace_s, self._notice_s = grace_s, min(grace_s, self._notice_s)
        elif grace_s is not None and grace_s < self._grace_left_s():
            self._grace_s, self._notice_s = grace_s, 0.0
            self._attempt.cancel()
        self.begun.set()

    def watch(self, node: Node) -> None:
        """Note whether a load balancer has checked this node since the last call."""
        if (invitations := node.stats()["invitations"]) != self._invitations:
            self._invitations, self._invited_at = invitations, trio.current_time()

    def patience_s(self) -> float:
        """Return the time allowed for the final sync: the rest of the grace, or `CLOSE_S`."""
        return max(CLOSE_S, self._grace_left_s())

    def _grace_left_s(self) -> float:
        return min(self._grace_s, self._end_of_grace - trio.current_time())

    async def run(
        self,
        reactor: Reactor,
        node: Node | None,
        links: Links | None,
        *,
        skip: Callable[[], Awaitable[None]],
    ) -> None:
        """Shut down in order, until the grace period ends or `skip` returns."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_cancel_on, skip, nursery.cancel_scope)
            while True:
                with trio.CancelScope() as self._attempt:
                    await self._run_steps(reactor, node, links)
                    break
            nursery.cancel_scope.cancel()

    async def _run_steps(self, reactor: Reactor, node: Node | None, links: Links | None) -> None:
        now = trio.current_time()
        notice_s = self._notice_s if now < self._invited_at + WATCHED_S else 0.0
        self._end_of_grace = now + notice_s + self._grace_s
        with trio.move_on_at(self._end_of_grace + HAND_OVER_S):
            if node is not None and links is not None:
                handover = Handover(node, links, self.transfer_targets, notice_s + self._grace_s)
                if notice_s:
                    with trio.move_on_after(notice_s):
                        await handover.run()
                reactor.drain(self._grace_s)
                await _stop_in_order(node, links, self.clients_gone, handover)
            else:
                reactor.drain(self._grace_s)
                # The reactor may still have to write the reply to the stop request.
                await trio.sleep(REPLY_S)


async def _cancel_on(skip: Callable[[], Awaitable[None]], scope: trio.CancelScope) -> None:
    await skip()
    scope.cancel()


async def _stop_in_order(
    node: Node, links: Links, clients_gone: trio.Event, handover: Handover
) -> None:
    """Transfer leaderships, finish requests and close links. Safe to cancel at any point."""
    if await handover.finish():
        logger.info("leadership transfer is complete")
    async with trio.open_nursery() as nursery:
        # A leadership may return to this node if no other can hold it.
        nursery.start_soon(handover.run)
        await clients_gone.wait()
        while await _serves(node):
            await trio.sleep(LOOK_AGAIN_S)
        nursery.cancel_scope.cancel()
    with trio.move_on_after(FINISH_S):
        await links.finish()


async def _serves(node: Node) -> bool:
    """Whether any gateway's statements are still running on this node."""
    await node.look()
    return node.stats()["requests"] > 0
