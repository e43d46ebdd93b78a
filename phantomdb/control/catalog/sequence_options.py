"""The part of a descriptor that only a sequence has."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class SequenceOptions:
    """A sequence's options. `owner` is the table and column that own it."""

    type_oid: int
    start: int
    increment: int
    minimum: int
    maximum: int
    cycles: bool
    cache: int
    owner: tuple[int, int] | None = None
    #: The value of RESTART WITH, which overrides `start`.
    restart: int | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "SequenceOptions":
        """Decode the stored form."""
        type_oid, start, increment, minimum, maximum, cycles, cache, owner, *restart = fields[:9]
        owned_by = None if owner is None else tuple(owner)
        options = (type_oid, start, increment, minimum, maximum, cycles, cache, owned_by)
        return cls(*options, *restart)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        fields = [getattr(self, name) for name in self.__slots__]
        return fields if self.restart is not None else fields[:-1]
