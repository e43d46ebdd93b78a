"""Handles the first message of each connection to the peer listener.

Formation messages are answered at any time, so that a member that missed the formation can learn of
it later. All others are accepted only once this node has opened its directory.
"""

import logging
from collections.abc import Callable
from dataclasses import dataclass

import trio

from phantomdb.control.cluster.detours.relay import Relay
from phantomdb.control.cluster.joining.admission import Admission
from phantomdb.control.cluster.links import Links
from phantomdb.control.cluster.membership import Membership
from phantomdb.core import Reactor, messages
from phantomdb.core.events import FirstMessage
from phantomdb.core.messages import Hello, MalformedMessage, Message
from phantomdb.core.messages.detours import LinkProbe, Splice
from phantomdb.core.messages.membership import Join, NodeListUpdate

logger = logging.getLogger("phantomdb.cluster.greetings")

#: Responds to a formation message. Raises `MalformedMessage` for any other.
type Answer = Callable[[Message], Message]


@dataclass(frozen=True, slots=True)
class MemberServices:
    """The services of an open node that answer other nodes. Slow answers run in `nursery`."""

    links: Links
    membership: Membership
    admission: Admission
    relay: Relay
    nursery: trio.Nursery


class Greetings:
    """Answers connections of other nodes, before and after this one is formed."""

    def __init__(self, reactor: Reactor, answer: Answer) -> None:
        self._reactor = reactor
        self._answer = answer
        #: None until the node's core is open.
        self.services: MemberServices | None = None

    def heard(self, first: FirstMessage) -> None:
        """Handle the first message of a connection."""
        try:
            self._dispatch(first)
        except MalformedMessage as error:
            logger.warning("%s: %s", first.whence, error)
            self._reactor.close(first.connection)

    def _dispatch(self, first: FirstMessage) -> None:
        message, services = messages.decode(first.message), self.services
        if not isinstance(message, Hello | Join | NodeListUpdate | LinkProbe | Splice):
            self._reply(first, self._answer(message))
        elif services is None:
            self._reactor.close(first.connection)  # Not formed yet: the peer dials again.
        elif isinstance(message, Hello):
            services.links.greeted(first.connection, message, first.certified)
        elif isinstance(message, LinkProbe):
            self._reply(first, services.relay.answer(message))
        elif isinstance(message, Splice):
            services.nursery.start_soon(services.relay.splice, first, message)
        elif isinstance(message, Join):
            services.nursery.start_soon(self._admit, services.admission, first, message)
        else:
            services.membership.on_update(message)
            self._reply(first, services.membership.message())

    async def _admit(self, admission: Admission, first: FirstMessage, join: Join) -> None:
        self._reply(first, await admission.answer(join, first.certified))

    def _reply(self, first: FirstMessage, answer: Message) -> None:
        self._reactor.send_and_close(first.connection, messages.encode(answer))
