"""Pub/sub across the cluster: at most once, and in order for each publisher.

A message goes to every node, which passes it to its own subscribers. The core disconnects a
subscriber that falls too far behind. Shard channels are a second namespace, without patterns.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.limits import KEYS_MAX
from phantomdb.server.redis.patterns import Matcher, cost_of, matcher
from phantomdb.server.redis.peers import Peers, Values, integers, strings
from phantomdb.server.redis.replies import RESP2, RESP3, Push, ReplyError, encode

#: Control messages share a stream with Raft, so a larger message travels in pieces.
PIECE_BYTES = 256 << 10
_PIECES_MAX = 16
#: The channels that are matched against a pattern before other tasks run.
_MATCHED_AT_ONCE = 16
#: The comparisons that a peer's PUBSUB CHANNELS may cost, since its answer cannot be paced.
_COMPARISONS_MAX = 50_000_000
#: The core closes a subscriber that is this far behind, so it is sent no more of one message.
_UNSENT_BYTES_MAX = 64 << 20


class Subscriber(Protocol):
    """A connection."""

    number: int
    protocol: int


@dataclass(slots=True)
class Topics:
    """The subscribers of channels, or of patterns."""

    subscribers: dict[bytes, dict[int, Subscriber]] = field(default_factory=dict)
    matchers: dict[bytes, Matcher] = field(default_factory=dict)
    #: The result of `cost_of` for each pattern.
    costs: dict[bytes, int] = field(default_factory=dict)

    def add(self, name: bytes, subscriber: Subscriber, pattern: tuple[Matcher, int] | None) -> None:
        """Subscribe. For a pattern, its matcher and its cost are given."""
        self.subscribers.setdefault(name, {})[subscriber.number] = subscriber
        if pattern is not None:
            self.matchers[name], self.costs[name] = pattern

    def remove(self, name: bytes, subscriber: Subscriber) -> None:
        """End a subscription that exists."""
        del self.subscribers[name][subscriber.number]
        if not self.subscribers[name]:
            del self.subscribers[name]
            self.matchers.pop(name, None)
            self.costs.pop(name, None)


class Broker:
    """The subscriptions on this node, to ordinary channels or to shard channels."""

    def __init__(
        self, peers: Peers, push: Callable[[Sequence[int], bytes], None], prefix: str = ""
    ) -> None:
        """`prefix` starts the type of each message, and the topics between nodes."""
        self._peers = peers
        self._push = push
        self._prefix = prefix
        self.channels = Topics()
        self.patterns = Topics()
        #: By peer, the first pieces of a message.
        self._pieces: dict[int, list[bytes]] = {}
        peers.handlers |= {
            f"{prefix}publish": self._on_piece,
            f"{prefix}channels": lambda _, values: self._own_channels(strings(values)[:1]),
            f"{prefix}patterns": lambda _, _values: _fitting(list(self.patterns.subscribers)),
            f"{prefix}subscribers": lambda _, values: self._own_counts(strings(values)),
        }

    async def publish(self, channel: bytes, message: bytes) -> int:
        """Deliver a message, and return the number of subscriptions that it reached."""
        count = self.deliver(channel, message)
        answers = await self._peers.ask(
            f"{self._prefix}publish", self._send_all_but_last(channel, message)
        )
        return count + sum(sum(integers(answer)) for answer in answers)

    def publish_without_waiting(self, channel: bytes, message: bytes) -> None:
        """Deliver a message."""
        self.deliver(channel, message)
        self._peers.notify(f"{self._prefix}publish", self._send_all_but_last(channel, message))

    def own_receivers(self, channel: bytes) -> int:
        """Return the number of subscriptions on this node that a message would reach."""
        return sum(len(subscribers) for _, subscribers in self._matching(channel))

    async def active_channels(self, pattern: bytes) -> list[bytes]:
        """Return the channels that have subscribers on any node."""
        matches, slices = (
            matcher(pattern),
            Slices(list(self.channels.subscribers), _MATCHED_AT_ONCE),
        )
        own = _fitting([name async for some in slices for name in some if matches(name)])
        answers = [own, *await self._peers.ask(f"{self._prefix}channels", [pattern])]
        return sorted({name for answer in answers for name in strings(answer)})

    async def pattern_count(self) -> int:
        """Return the number of distinct patterns on all nodes."""
        answers = await self._peers.ask(f"{self._prefix}patterns", [])
        return len(self.patterns.subscribers.keys() | {name for one in answers for name in one})

    async def subscriber_counts(self, channels: list[bytes]) -> list[int]:
        """Return the number of subscribers of each channel, on all nodes."""
        answers = [
            self._own_counts(channels),
            *await self._peers.ask(f"{self._prefix}subscribers", channels),
        ]
        whole = [integers(answer) for answer in answers if len(integers(answer)) == len(channels)]
        return [sum(counts) for counts in zip(*whole, strict=True)]

    def _send_all_but_last(self, channel: bytes, message: bytes) -> Values:
        starts = range(0, len(message) or 1, PIECE_BYTES)
        pieces: list[Values] = [
            [at, len(starts), channel, message[start : start + PIECE_BYTES]]
            for at, start in enumerate(starts)
        ]
        for values in pieces[:-1]:
            self._peers.notify(f"{self._prefix}publish", values)
        return pieces[-1]

    def _on_piece(self, peer: int, values: Values) -> Values:
        (at, count), (channel, piece) = integers(values), strings(values)
        pieces = self._pieces.pop(peer, [])
        pieces = [*pieces, piece] if at else [piece]
        if len(pieces) != at + 1 or count > _PIECES_MAX:
            return []  # A piece was lost, and with it the message.
        if len(pieces) < count:
            self._pieces[peer] = pieces
            return []
        return [self.deliver(channel, b"".join(pieces))]

    def _matching(self, channel: bytes) -> list[tuple[list[bytes], dict[int, Subscriber]]]:
        """Return the first words of each message, with its receivers."""
        found = [
            ([b"%bmessage" % self._prefix.encode()], self.channels.subscribers.get(channel, {}))
        ]
        for pattern, matches in self.patterns.matchers.items():
            if matches(channel):
                found.append(([b"pmessage", pattern], self.patterns.subscribers[pattern]))
        return found

    def deliver(self, channel: bytes, message: bytes) -> int:
        """Pass a message to the subscribers on this node, and return their number."""
        matching = self._matching(channel)
        pushed: Counter[int] = Counter()
        for head, subscribers in matching:
            due = list(subscribers.values())
            if len(matching) * len(message) > _UNSENT_BYTES_MAX:
                due = [
                    subscriber
                    for subscriber in due
                    if pushed[subscriber.number] * len(message) <= _UNSENT_BYTES_MAX
                ]
                pushed.update(subscribers.keys())
            for protocol in (RESP2, RESP3):
                if numbers := [
                    subscriber.number for subscriber in due if subscriber.protocol == protocol
                ]:
                    self._push(numbers, encode(Push([*head, channel, message]), protocol))
        return sum(len(subscribers) for _, subscribers in matching)

    def _own_channels(self, patterns: list[bytes]) -> Values:
        [pattern] = patterns
        try:
            matches = matcher(pattern)
        except ReplyError as error:
            raise ValueError(error) from error
        found, left, cost = [], _COMPARISONS_MAX, cost_of(pattern)
        for name in self.channels.subscribers:
            if (left := left - cost * len(name)) < 0:
                break
            if matches(name):
                found.append(name)
        return _fitting(found)

    def _own_counts(self, channels: list[bytes]) -> Values:
        return [len(self.channels.subscribers.get(channel, ())) for channel in channels]


def _fitting(names: list[bytes]) -> Values:
    """Return as many names as fit one control message."""
    kept: Values = []
    left_bytes = 3 * PIECE_BYTES
    for name in names[:KEYS_MAX]:
        left_bytes -= len(name) + 3
        if left_bytes < 0:
            break
        kept.append(name)
    return kept
