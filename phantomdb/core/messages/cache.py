"""Control messages between the Redis services of nodes (`phantomdb/server/redis/peers.py`)."""

from collections.abc import Sequence

from phantomdb.core.messages import Message, message


def _check_values(values: Sequence[object]) -> None:
    if not all(type(value) in (int, bytes) for value in values):
        raise TypeError("a cache message must contain only integers and bytes")


@message(tag=50)
class CacheRequest(Message):
    """Runs the handler of `topic`. A `token` other than 0 requests a `CacheAnswer`."""

    token: int
    topic: str
    values: list[int | bytes]

    def __post_init__(self) -> None:
        """Reject values of other types."""
        _check_values(self.values)


@message(tag=51)
class CacheAnswer(Message):
    """The result of the `CacheRequest` with the same token."""

    token: int
    values: list[int | bytes]

    def __post_init__(self) -> None:
        """Reject values of other types."""
        _check_values(self.values)
