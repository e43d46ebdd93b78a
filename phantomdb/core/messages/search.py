"""The control message between the search services of nodes (`server.search.shards.peers`)."""

from phantomdb.core.messages import Message, message


@message(tag=60)
class SearchPart(Message):
    """The bytes from `offset` on of a JSON text of `size` bytes. Parts are sent in order.

    A request is `[topic, body]`. The reply has the same token, and is `[null, result]` or
    `[SQLSTATE, message]`.
    """

    token: int
    is_reply: bool
    size: int
    offset: int
    data: bytes
