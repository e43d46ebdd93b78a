"""Measures a reply before it is encoded, since it may name one large value many times."""

from phantomdb.base.budget import current
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.replies import Reply, split, string_lengths

#: The most bytes that the protocol adds to a string. A number has about this size.
_FRAMING_BYTES = 12
_NUMBER_BYTES = 24


async def size_of(reply: Reply) -> int:
    """Return about the bytes of a reply's encoding."""
    if type(reply) is bytes:
        return len(reply) + _FRAMING_BYTES
    if reply is None or isinstance(reply, (int, float)):
        return _NUMBER_BYTES
    head, children = split(reply, is_resp3=False)
    size_bytes = len(head)
    if children is not None:
        async for some in Slices(children):
            if lengths := string_lengths(some):
                size_bytes += sum(lengths) + _FRAMING_BYTES * len(some)
                continue
            for element in some:
                size_bytes += (
                    len(element) + _FRAMING_BYTES
                    if type(element) is bytes
                    else await size_of(element)
                )
    return size_bytes


async def charged(reply: Reply) -> Reply:
    """Charge a reply to the running request, and return it. Raises `OverBudget`."""
    if (budget := current()) is not None:
        budget.charge_reply(_NUMBER_BYTES if type(reply) is int else await size_of(reply))
    return reply
