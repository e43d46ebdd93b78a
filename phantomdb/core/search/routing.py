"""The shard of a document, by the hash that SQL routes its row by."""

from phantomdb import _core  # noqa: TID251 - only this package may import it


def shard_of_text(text: str, count: int) -> int:
    """Return which of `count` shards holds a text in the distribution column, from 0."""
    return _core.shard_of_text(text, count)
