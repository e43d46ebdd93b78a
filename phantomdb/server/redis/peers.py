"""Requests between the Redis services of a cluster's nodes. Each is delivered at most once.

A request goes to every linked node. Nodes without a Redis listener ignore it, so a caller waits
only for nodes that have sent something recently. A node that misses a deadline is not waited for
again until it sends.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field

import trio

from phantomdb.core import messages
from phantomdb.core.messages.cache import CacheAnswer, CacheRequest

Values = list[int | bytes]
#: Takes the sender and its values. Raises `TypeError` or `ValueError` for invalid ones.
Handler = Callable[[int, Values], Values | None]

#: A node that is silent for longer is assumed to have no listener. Each sends once a second.
SILENT_S = 3.5
ANSWER_S = 1.0


@dataclass(slots=True)
class _Question:
    missing: set[int]
    answers: list[Values] = field(default_factory=list)
    answered: trio.Event = field(default_factory=trio.Event)


class Peers:
    """The other nodes that serve Redis clients."""

    def __init__(
        self, own: int, linked: Callable[[], Collection[int]], send: Callable[[int, bytes], None]
    ) -> None:
        self._own = own
        self._linked = linked
        self._send = send
        self._heard_at: dict[int, float] = {}
        self._questions: dict[int, _Question] = {}
        self._token = 0
        self.handlers: dict[str, Handler] = {}

    def serving(self) -> set[int]:
        """Return the linked nodes that are known to have a listener."""
        since = trio.current_time() - SILENT_S
        return {peer for peer in self._linked() if self._heard_at.get(peer, since) > since}

    def is_first(self) -> bool:
        """Whether this node has the lowest ID of those with a listener."""
        return all(peer > self._own for peer in self.serving())

    def tell(self, topic: str, values: Sequence[int | bytes], token: int = 0) -> None:
        """Send a request to all linked nodes, without waiting."""
        if linked := self._linked():
            message = messages.encode(CacheRequest(token, topic, list(values)))
            for peer in sorted(linked):
                self._send(peer, message)

    async def ask(self, topic: str, values: Sequence[int | bytes]) -> list[Values]:
        """Send a request to all linked nodes, and return the answers that arrive in time."""
        if not self._linked():
            return []
        self._token += 1
        token = self._token
        question = self._questions[token] = _Question(self.serving())
        try:
            self.tell(topic, values, token)
            if question.missing:
                with trio.move_on_after(ANSWER_S):
                    await question.answered.wait()
        finally:
            del self._questions[token]
        for peer in sorted(question.missing):
            self._heard_at.pop(peer, None)
        return question.answers

    def on_message(self, peer: int, message: CacheRequest | CacheAnswer) -> None:
        """Handle a peer's message. Topics of newer releases get an empty answer."""
        self._heard_at[peer] = trio.current_time()
        if isinstance(message, CacheRequest):
            handler = self.handlers.get(message.topic)
            answer = handler(peer, message.values) if handler else None
            if message.token:
                self._send(peer, messages.encode(CacheAnswer(message.token, answer or [])))
        elif question := self._questions.get(message.token):
            question.answers.append(message.values)
            question.missing.discard(peer)
            if not question.missing:
                question.answered.set()


def integers(values: Values) -> list[int]:
    """Return the integers of a message."""
    return [value for value in values if isinstance(value, int)]


def strings(values: Values) -> list[bytes]:
    """Return the strings of a message."""
    return [value for value in values if isinstance(value, bytes)]
