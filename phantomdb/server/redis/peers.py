"""Requests between the Redis services of a cluster's nodes. Each is delivered at most once.

A request goes to every linked node. Nodes without a Redis listener ignore it, so a caller waits
only for nodes that have sent something recently. A node that misses a deadline is not waited for
again until it sends.
"""

from collections.abc import Callable, Collection, Sequence

import trio

from phantomdb.core import messages
from phantomdb.core.messages.cache import CacheAnswer, CacheRequest
from phantomdb.core.rpc import Calls

type Values = list[int | bytes]
#: Takes the sender and its values. Raises `TypeError` or `ValueError` for invalid ones.
type Handler = Callable[[int, Values], Values | None]

#: A node that is silent for longer is assumed to have no listener. Each sends once a second.
SILENT_S = 3.5
ANSWER_S = 1.0


class Peers:
    """The other nodes that serve Redis clients."""

    def __init__(
        self, own: int, linked: Callable[[], Collection[int]], send: Callable[[int, bytes], None]
    ) -> None:
        self._own = own
        self._linked = linked
        self._send = send
        self._heard_at: dict[int, float] = {}
        self._calls = Calls[Values](first_token=1)  # Token 0 requests no answer.
        self.handlers: dict[str, Handler] = {}

    def serving(self) -> set[int]:
        """Return the linked nodes that are known to have a listener."""
        since = trio.current_time() - SILENT_S
        return {peer for peer in self._linked() if self._heard_at.get(peer, since) > since}

    def is_first(self) -> bool:
        """Whether this node has the lowest ID among the nodes with a Redis listener."""
        return all(peer > self._own for peer in self.serving())

    def notify(self, topic: str, values: Sequence[int | bytes], token: int = 0) -> None:
        """Send a request to all linked nodes, without waiting."""
        if linked := self._linked():
            message = messages.encode(CacheRequest(token, topic, list(values)))
            for peer in sorted(linked):
                self._send(peer, message)

    async def ask(self, topic: str, values: Sequence[int | bytes]) -> list[Values]:
        """Send a request to all linked nodes, and return the answers that arrive in time."""
        if not self._linked():
            return []
        with self._calls.start(self.serving()) as call, trio.move_on_after(ANSWER_S):
            self.notify(topic, values, call.token)
            await call.wait()
        for peer in sorted(call.missing):
            self._heard_at.pop(peer, None)
        return list(call.answers.values())

    def on_message(self, peer: int, message: CacheRequest | CacheAnswer) -> None:
        """Handle a peer's message. Topics of newer releases get an empty answer."""
        self._heard_at[peer] = trio.current_time()
        if isinstance(message, CacheRequest):
            handler = self.handlers.get(message.topic)
            answer = handler(peer, message.values) if handler else None
            if message.token:
                self._send(peer, messages.encode(CacheAnswer(message.token, answer or [])))
        else:
            self._calls.on_answer(peer, message.token, message.values)


def integers(values: Values) -> list[int]:
    """Return the integers of a message."""
    return [value for value in values if isinstance(value, int)]


def strings(values: Values) -> list[bytes]:
    """Return the strings of a message."""
    return [value for value in values if isinstance(value, bytes)]
