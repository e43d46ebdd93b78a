"""Reads the copy of a stopped node's directory, for recovery from the loss of a quorum."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Self

import cbor2
import msgspec

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.answers import answers

#: The timestamp at which a replica is read with all that it has.
NEWEST = (1 << 64) - 1


class Part(msgspec.Struct, frozen=True, array_like=True):
    """One group's record of a commit across groups."""

    transaction: bytes
    #: Its vote while it is prepared, and its commit timestamp afterwards.
    ts: int
    participants: tuple[int, ...]
    is_prepared: bool
    #: Whether it is prepared without a vote, and waits for COMMIT PREPARED.
    is_held: bool = False


@dataclass(frozen=True, slots=True)
class Replica:
    """A survivor's replica of a group, with its whole log applied."""

    node: int
    group: int
    #: The term and the index of its last entry.
    last: tuple[int, int]
    #: It holds every commit up to this timestamp; 0 if none is known.
    frontier: int
    #: Below this timestamp, versions may have been collected.
    floor: int
    #: Its newest commit; 0 if that is unknown.
    newest: int
    parts: tuple[Part, ...] = ()

    def has_versions_at(self, ts: int) -> bool:
        """Whether nothing that a read at this timestamp sees has been collected."""
        return ts >= min(self.floor, self.newest or self.floor)


class Survivor:
    """An open copy. Opening it changes its files. All methods raise `PhantomError`."""

    def __init__(self, directory: str) -> None:
        with answers():
            self._core = _core.Survivor.open(directory)
            cluster, node, bound, replicas = cbor2.loads(self._core.describe())
        self.cluster: int = cluster
        self.node: int = node
        #: The node has issued no later timestamp.
        self.bound: int = bound
        self.replicas = [
            Replica(
                node,
                group,
                (term, index),
                frontier,
                floor,
                newest,
                msgspec.convert(parts, tuple[Part, ...]),
            )
            for group, term, index, frontier, floor, newest, parts in replicas
        ]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._core.close()

    def commit(self, group: int, transaction: bytes, at: int) -> None:
        """Write the rows of a prepared part."""
        with answers():
            self._core.commit(group, transaction, at)

    def rows(self, relation: int, at: int = NEWEST) -> list[tuple[int | None, bytes, int]]:
        """Return the key, if it is a number, the value and the version of a relation's rows."""
        with answers():
            return self._core.rows(relation, at)

    def pages(self, group: int, at: int) -> Iterator[bytes]:
        """Yield a group's rows at a timestamp, as pages for a `Restorer`."""
        start = None
        while True:
            with answers():
                page, start = self._core.page(group, at, start)
            yield page
            if start is None:
                return

    def count_after(self, group: int, after: int) -> dict[int, int]:
        """Return how many rows were written after a timestamp, by storage id."""
        with answers():
            return self._core.count_after(group, after)
