"""Sends one message to a node without a link, and receives one response."""

from phantomdb.base.world import Address, Network
from phantomdb.core import NobodyAnswers, Reactor, messages
from phantomdb.core.events import Answered
from phantomdb.core.messages import Candidate, MalformedMessage, Message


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

    async def ask(self, address: Address, message: Message) -> Message:
        """Send a message, close the connection, and return the decoded response.

        Raises `OSError` if there is no response, and `MalformedMessage` for an invalid one.
        """
        answered = await self.dial(address, message)
        self._reactor.close(answered.connection)
        answer = messages.decode(answered.message)
        certified = answered.certified
        if isinstance(answer, Candidate) and certified not in (None, answer.name):
            raise MalformedMessage(f"{answer.name} shows the certificate of {certified}")
        return answer
