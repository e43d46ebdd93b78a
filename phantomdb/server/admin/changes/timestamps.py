"""Timestamps in requests. JSON has them as strings, since many parsers round 64-bit numbers."""

import re
from collections.abc import Mapping

import trio

from phantomdb.base.errors import UsageError
from phantomdb.core import Node
from phantomdb.core.changes import COUNTER_BITS, Changes

#: How long a request waits for a timestamp that a node with a faster clock has issued.
_AHEAD_MS = 1_000


def timestamp(fields: Mapping[str, object], name: str) -> int | None:
    """Return an optional field that is a timestamp. Raises `UsageError`."""
    value = fields.get(name)
    if value is None:
        return None
    if not re.fullmatch(r"[0-9]{1,18}", str(value)):
        raise UsageError(f'"{name}" must be a timestamp of the cluster: up to 18 digits')
    return int(str(value))


async def now_from(node: Node, at: int | None) -> tuple[int, int]:
    """Like `Changes.now`, but not below `at`. Raises `UsageError` if that is in the future."""
    while True:
        now, wall_us = await Changes(node.reactor).now()
        if at is None or at <= now:
            return now, wall_us
        ahead_ms = (at - now) >> COUNTER_BITS
        if ahead_ms > _AHEAD_MS:
            raise UsageError(f"the timestamp {at} is in the future: the cluster is at {now}")
        await trio.sleep((ahead_ms + 1) / 1_000)


async def window(node: Node, fields: Mapping[str, object]) -> tuple[int | None, int]:
    """Return the fields `from` and `to`; the default of `to` is now. Raises `UsageError`."""
    after, upto = timestamp(fields, "from"), timestamp(fields, "to")
    if upto is None:
        upto, _ = await now_from(node, after)
    elif upto > node.hlc():
        await now_from(node, upto)
    if after is not None and after > upto:
        raise UsageError(f'"from" ({after}) is later than "to" ({upto})')
    return after, upto
