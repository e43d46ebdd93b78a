"""Control messages between the Redis services of nodes (`phantomdb/server/redis/peers.py`)."""

from phantomdb.core.messages import Message, message


@message(tag=50)
class CacheRequest(Message):
    """Runs the handler of `topic`. A `token` other than 0 requests a `CacheAnswer`."""

    token: int
    topic: str
    values: list[int | bytes]


@message(tag=51)
class CacheAnswer(Message):
    """The result of the `CacheRequest` with the same token."""

    token: int
    values: list[int | bytes]
