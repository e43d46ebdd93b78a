"""Answers other nodes' probes, and splices their connections to a third node.

The peer listener must not become an open proxy. So a request names a member, never an address, and
must come from a process that is linked to this node. Both links must be direct, which limits a
route to one hop.
"""

import logging

import trio

from phantomdb.base.world import Address
from phantomdb.control.cluster.detours.service import Detours
from phantomdb.control.cluster.dialling import Dialler, LinkRefused
from phantomdb.control.cluster.links import Links
from phantomdb.core import Node, messages
from phantomdb.core.events import FirstMessage
from phantomdb.core.messages import Message, Refusal
from phantomdb.core.messages.detours import DIRECT, LinkProbe, Splice, Spliced

logger = logging.getLogger("phantomdb.cluster.links")

#: The time limit for finding the target's numeric address.
_LOCATE_S = 3.0


class Relay:
    """Relays the links of other nodes whose direct path is broken. Such a route is a detour."""

    def __init__(self, node: Node, links: Links, detours: Detours, dialler: Dialler) -> None:
        self._node = node
        self._links = links
        self._detours = detours
        self._dialler = dialler

    def answer(self, probe: LinkProbe) -> Message:
        """Echo a probe that is meant for this node."""
        is_meant = (probe.cluster, probe.target) == (self._node.cluster, self._node.id)
        return probe if is_meant else Refusal("NOT_MEMBER", "another node has this address")

    async def splice(self, first: FirstMessage, request: Splice) -> None:
        """Splice a connection to the requested member, or refuse and close it."""
        reactor = self._node.reactor
        try:
            with trio.fail_after(_LOCATE_S):
                address = await self._target_of(request, first.certified)
        except (LinkRefused, OSError, trio.TooSlowError) as error:
            why = str(error) or f"node {request.target} does not answer"
            logger.warning("refused to relay for %s: %s", first.whence, why)
            reactor.send_and_close(first.connection, messages.encode(Refusal("NO_ROUTE", why)))
        else:
            logger.info("relaying a stream from peer %d to peer %d", request.node, request.target)
            reactor.splice(first.connection, address, messages.encode(Spliced()))

    async def _target_of(self, request: Splice, certified: str | None) -> Address:
        # `life` is the random value that identifies the sender's process. `certified` is the node
        # name in the sender's certificate, if links use TLS.
        if not self._links.is_linked_process(request.node, request.life, certified):
            raise LinkRefused("the sender is not a linked member")
        routes, addresses = self._detours.routes(), self._links.addresses
        for node in (request.node, request.target):
            if routes.get(node) != DIRECT or not addresses(node):
                raise LinkRefused(f"there is no direct link to node {node}")
        if request.node == request.target:
            raise LinkRefused("the target is the sender")
        probe = self._detours.probe_of(request.target)
        return await self._dialler.locate(addresses(request.target)[0], probe)
