"""Splits long loops, because the node's one Python thread also schedules elections."""

from collections.abc import Iterable
from itertools import islice
from typing import Generic, Self, TypeVar

import trio

_T = TypeVar("_T")

#: The elements that a loop handles before other tasks run: a few milliseconds of work.
SLICE = 1_024


class Slices(Generic[_T]):
    """An async iterator over lists of elements. Other tasks run between two lists."""

    def __init__(self, elements: Iterable[_T], size: int = SLICE) -> None:
        self._elements = iter(elements)
        self._size = size
        self._is_first = True

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> list[_T]:
        elements = list(islice(self._elements, self._size))
        if not elements:
            raise StopAsyncIteration
        if not self._is_first:
            await trio.lowlevel.checkpoint()
        self._is_first = False
        return elements
