"""Handles the first message of each connection to the peer listener.

Formation messages are answered at any time, so that a member that missed the formation can learn of
it later. Links are accepted only once this node has joined its cluster.
"""

import logging
from collections.abc import Callable

from phantomdb.cluster.links import Links
from phantomdb.core import Reactor
from phantomdb.core.events import FirstHeard
from phantomdb.wire import messages
from phantomdb.wire.messages import Hello, MalformedMessage, Message

logger = logging.getLogger(__name__)

#: Responds to a formation message. Raises `MalformedMessage` for any other.
Answer = Callable[[Message], Message]


class Greetings:
    """Answers connections of other nodes, before and after this one is formed."""

    def __init__(self, reactor: Reactor, answer: Answer) -> None:
        self._reactor = reactor
        self._answer = answer
        self._links: Links | None = None

    def open_links(self, links: Links) -> None:
        """Accept peer links from now on."""
        self._links = links

    def heard(self, first: FirstHeard) -> None:
        """Handle the first message of a connection."""
        try:
            self._take(first)
        except MalformedMessage as error:
            logger.warning("%s: %s", first.whence, error)
            self._reactor.close(first.connection)

    def _take(self, first: FirstHeard) -> None:
        message = messages.decode(first.message)
        if not isinstance(message, Hello):
            answer = messages.encode(self._answer(message))
            self._reactor.say_last(first.connection, answer)
        elif self._links is None:
            self._reactor.close(first.connection)  # Not formed yet: the peer dials again.
        else:
            self._links.greeted(first.connection, message, first.certified)
