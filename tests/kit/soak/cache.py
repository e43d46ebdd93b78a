"""The soak test's client of the cache, and the base of all its clients of the Redis protocol."""

from contextlib import ExitStack

import redis
from kit.redis.resp import client
from kit.soak.loads import Load

#: The errors with which the Redis listener reports a fault.
_UNAVAILABLE = ("UNKNOWN", "CLUSTERDOWN", "READONLY", "TRYAGAIN", "LOADING")
_FAULTS = (
    redis.ConnectionError,
    redis.TimeoutError,
    redis.ReadOnlyError,
    redis.exceptions.ClusterDownError,
    redis.exceptions.TryAgainError,
)


class RedisLoad(Load):
    """A load whose steps get Redis clients instead of nodes."""

    def run(self, nodes, draw, stop):
        with ExitStack() as stack:
            clients = [stack.enter_context(client(it, decode_responses=True)) for it in nodes]
            super().run(clients, draw, stop)

    def is_fault(self, error):
        is_reply = isinstance(error, redis.ResponseError)
        return isinstance(error, _FAULTS) or (
            is_reply and any(code in str(error) for code in _UNAVAILABLE)
        )


class CacheLoad(RedisLoad):
    """Each MULTI adds its number to a set, and increments two counters."""

    name = "cache"
    _COUNTERS = ("soak:left", "soak:right")

    def step(self, number, writer, reader):
        left, right = self._COUNTERS
        replies = writer.pipeline().sadd("soak:set", number).incr(left).incr(right).execute()
        self.acknowledged.add(number)
        assert replies == [1, replies[1], replies[1]], f"MULTI {number} gave {replies}"
        counts = [int(it) for it in reader.mget(left, right)]
        assert counts[0] == counts[1], f"MGET shows half of a MULTI: {counts}"
        assert len(self.acknowledged) <= replies[1] <= counts[0] <= number, (replies, counts)

    def audit(self, nodes):
        for node in nodes:
            with client(node) as cache:
                members, counts = (
                    cache.pipeline().smembers("soak:set").mget(self._COUNTERS).execute()
                )
            numbers = set(map(int, members))
            assert not self.acknowledged - numbers, f"{node.name} has lost acknowledged commands"
            assert [int(it) for it in counts] == [len(numbers)] * 2, "a MULTI ran twice, or in part"
