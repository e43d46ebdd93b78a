"""Encodes replies as JSON within the running request's budget."""

import re

from phantomdb.base.budget import charge, current
from phantomdb.core.pacing import Pacer
from phantomdb.server.search import values

#: The reply of a request that has been charged less is encoded in one call.
_AT_ONCE_BYTES = 4 << 20
_ELEMENTS_AT_ONCE = 64
#: Even at the deepest nesting, indentation cannot take a text of this size past a budget.
_SHORT_BYTES = 32 << 10
_TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*"|([\[{])|([\]}])|(,)')
_OPENS, _CLOSES = 1, 2


async def encode(value: object) -> bytes:
    """Return a reply's JSON. Whoever has built a large one must have charged for it."""
    budget = current()
    if budget is None or budget.charged_bytes < _AT_ONCE_BYTES:
        return values.dumps(value)
    encoder = _Encoder()
    await encoder.add(value, depth=0)
    return b"".join(encoder.pieces)


class _Encoder:
    """Encodes a value piece by piece."""

    #: Deeper than any structure of a reply. Only a client's `meta` can reach it.
    _DEPTH_MAX = 40

    def __init__(self) -> None:
        self.pieces: list[bytes] = []
        self._pacer = Pacer()

    async def add(self, value: object, depth: int) -> None:
        if not isinstance(value, dict | list) or not value or depth == self._DEPTH_MAX:
            await self._put(values.dumps(value))
            return
        is_object = isinstance(value, dict)
        elements = list(value.items()) if isinstance(value, dict) else value
        step = _ELEMENTS_AT_ONCE if len(elements) > _ELEMENTS_AT_ONCE else 1
        for at in range(0, len(elements), step):
            self.pieces.append(b"," if at else b"{" if is_object else b"[")
            if step > 1:
                some = elements[at : at + step]
                await self._put(values.dumps(dict(some) if is_object else some)[1:-1])
            elif is_object:
                await self._put(values.dumps(elements[at][0]) + b":")
                await self.add(elements[at][1], depth + 1)
            else:
                await self.add(elements[at], depth + 1)
        self.pieces.append(b"}" if is_object else b"]")

    async def _put(self, piece: bytes) -> None:
        charge(len(piece))
        self.pieces.append(piece)
        await self._pacer.pause()


async def indent(text: bytes) -> bytes:
    """Indent JSON for a reader. Deep nesting multiplies its size, so that is charged first."""
    if len(text) > _SHORT_BYTES:
        charge(len(text))
        pacer, depth = Pacer(), 0
        for token in _TOKEN.finditer(text):
            if kind := token.lastindex:
                depth += (kind == _OPENS) - (kind == _CLOSES)
                charge(2 * depth + 2)
            await pacer.pause()
    return values.indented(text)
