"""Writes a new data directory from the pages of a backup, while no node runs."""

from collections.abc import Sequence
from typing import Self

import cbor2

from phantomdb import _core  # noqa: TID251 - only this package may import it
from phantomdb.core.answers import answers
from phantomdb.core.rows import RowWrite

#: How the name of a restored directory begins. Such a directory founds a cluster of its own.
RESTORED = b"restored"


class Restorer:
    """A directory that is being restored. All methods raise `PhantomError`."""

    def __init__(self, directory: str, name: bytes, kept: Sequence[int]) -> None:
        """`name` is 16 random bytes. Of the system group, only the relations `kept` are written."""
        with answers():
            self._core = _core.Restorer.create(directory, name, list(kept))
        self._nodes = 1

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._core.close()

    def set_part(self, node: int, nodes: int, founders: int) -> None:
        """Before any write: keep only groups 1 and 2, and the shards of one of several nodes.

        The first `founders` nodes vote in groups 1 and 2, and the others are learners there.
        """
        with answers():
            self._core.set_part(node, nodes, founders)
        self._nodes = nodes

    def node_of(self, group: int) -> int:
        """Return the id of the node that gets a shard."""
        return (group - 1) % self._nodes + 1

    def write(self, page: bytes, after: int, upto: int) -> None:
        """Write a page's versions that were committed in `(after, upto]`."""
        with answers():
            self._core.write(page, after, upto)

    def rows(self, relation: int) -> list[bytes]:
        """Return the rows of a system relation that have been written so far."""
        with answers():
            return self._core.rows(relation)

    def finish(self, groups: int, writes: Sequence[RowWrite], at: int, now: int) -> None:
        """Add system rows, and make groups 1 to `groups` durable as of `at`.

        The node's clock and its history will start above both `at` and `now`.
        """
        encoded = cbor2.dumps([[it.relation, it.key, it.value, None] for it in writes])
        with answers():
            self._core.finish(groups, encoded, at, now)
