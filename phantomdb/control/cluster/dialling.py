"""Sends one message to a node without a link, and receives one response."""

from contextlib import suppress

from phantomdb.base.world import Address, Network
from phantomdb.core import NobodyAnswers, Reactor, messages
from phantomdb.core.events import Answered
from phantomdb.core.messages import Candidate, MalformedMessage, Message, Refusal
from phantomdb.core.messages.detours import Splice, Spliced


class LinkRefused(Exception):
    """The peer rejected the link, or is not the expected peer."""


class Dialler:
    """Dials by host name. The reactor takes only IP addresses, because resolving blocks."""

    def __init__(self, reactor: Reactor, network: Network) -> None:
        self._reactor = reactor
        self._network = network

    async def dial(self, address: Address, message: Message) -> Answered:
        """Send a message and return the response. The caller owns its connection.

        Raises `OSError` if none of the host's addresses responds.
        """
        encoded = messages.encode(message)
        failed: OSError = NobodyAnswers(f"{address} has no address")
        for numeric in await self._network.resolve(address):
            try:
                return await self._reactor.dial(numeric, encoded)
            except NobodyAnswers as error:
                failed = error
        raise failed

    async def dial_through(self, relay: Address, request: Splice, message: Message) -> Answered:
        """Like `dial`, to the node behind a relay. Raises `LinkRefused` if the relay refuses."""
        first = await self.dial(relay, request)
        try:
            _expect_spliced(messages.decode(first.message))
            return await self._reactor.dial_through(first.connection, messages.encode(message))
        except BaseException:
            self._reactor.close(first.connection)
            raise

    async def locate(self, address: Address, probe: Message) -> Address:
        """Return a host's only IP address, or else one that echoes a probe. Raises `OSError`."""
        resolved = await self._network.resolve(address)
        for numeric in resolved:
            with suppress(OSError, MalformedMessage):
                if len(resolved) == 1 or await self.ask(numeric, probe) == probe:
                    return numeric
        raise NobodyAnswers(f"{address} does not answer")

    async def ask(self, address: Address, message: Message) -> Message:
        """Send a message, close the connection, and return the decoded response.

        Raises `OSError` if there is no response, and `MalformedMessage` for an invalid one.
        """
        answered = await self.dial(address, message)
        self._reactor.close(answered.connection)
        answer = messages.decode(answered.message)
        certified = answered.certified
        if isinstance(answer, Candidate) and certified not in (None, answer.name):
            raise MalformedMessage(f"{answer.name} presents the certificate of {certified}")
        return answer


def _expect_spliced(answer: Message) -> None:
    if not isinstance(answer, Spliced):
        why = answer.detail if isinstance(answer, Refusal) else type(answer).__name__
        raise LinkRefused(f"the relay answers: {why}")
