"""The core's commands that find and repair damage.

The encoding is in `rust_core/server/node/src/core/integrity/mod.rs`.
"""

from collections.abc import Collection, Sequence
from typing import Any

import cbor2
import msgspec

from phantomdb.core.changes import KeyRange
from phantomdb.core.reactor import Reactor


class File(msgspec.Struct, frozen=True, array_like=True):
    """A file of the kind `index`, `log`, `manifest` or `table`. Only a table names groups."""

    kind: str
    number: int
    size_bytes: int = 0
    first_group: int = 0
    last_group: int = 0
    #: Whether compactions and purges pass it by.
    is_set_aside: bool = False
    #: The ranges of groups that were purged since, each without its end.
    purged_groups: Sequence[Sequence[int]] = ()

    def holds(self, group: int) -> bool:
        """Whether a group lies within the file's key bounds, and still reads it."""
        is_purged = any(start <= group < end for start, end in self.purged_groups)
        return self.first_group <= group <= self.last_group and not is_purged


class DamagedTable(msgspec.Struct, frozen=True, array_like=True):
    """A table file of which a read has failed."""

    file: File
    message: str
    #: Whether snapshots can replace it. Otherwise it holds the replicas' own state.
    is_replaceable: bool
    #: Its first and last relation, if it holds rows.
    relations: list[int] | None


class Integrity:
    """The commands of one node's core."""

    def __init__(self, reactor: Reactor) -> None:
        self._reactor = reactor

    async def take_incidents(self) -> list[tuple[str | None, str]]:
        """Return the errors since the last call, each with its job; `None` is a damaged file."""
        return msgspec.convert(await self._ask("incidents"), list[tuple[str | None, str]])

    async def damaged(self) -> list[DamagedTable]:
        """Return the tables that are marked as damaged."""
        return msgspec.convert(await self._ask("damaged"), list[DamagedTable])

    async def files(self) -> list[File]:
        """Return all files."""
        return msgspec.convert(await self._ask("files"), list[File])

    async def verify(self, file: File) -> str:
        """Read a file from the disk, and return its damage. A file that is gone has none.

        The core marks a damaged table, and itself replaces a manifest or the file of an index.
        """
        return str(await self._ask("verify", kind=file.kind, number=file.number) or "")

    async def tables(self, first: int, last: int) -> dict[int, str]:
        """Return the table of each named relation in a range, by the relation's number."""
        found = await self._ask("tables", first=first, last=last)
        return {number: f"{database}.{table}" for number, database, table in found}

    async def digest(self, keys: KeyRange, at: int, bytes_max: int) -> list[Any]:
        """Return the fields of a `Digest` of the local replica. A `bytes_max` of 0 is no limit."""
        return list(
            await self._ask(
                "digest",
                group=keys.group,
                at=at,
                start=keys.start,
                end=keys.end,
                bytes_max=bytes_max,
            )
        )

    async def indexes(self) -> list[Any]:
        """Return the relation, the storage id and the name of each search or vector index."""
        return list(await self._ask("indexes"))

    async def audit(self, relation: int, storage_id: int, *, is_new: bool) -> list[int]:
        """Start or poll the comparison of such an index with its rows.

        Returns nothing while it runs, and then the rows, the unmatched rows and the wrong segments.
        """
        return list(
            await self._ask("audit", relation=relation, storage_id=storage_id, is_new=is_new) or ()
        )

    async def flush(self) -> None:
        """Write the memtables to tables, so that the log can release its older segments."""
        await self._ask("flush")

    async def quarantine(
        self, groups: Collection[int], last_copies: Collection[int] | None
    ) -> None:
        """Send the reads of some groups to other nodes.

        A read of a damaged table fails with XX001 if it is one of `last_copies`, or if that is
        `None`. Otherwise the read is repeated elsewhere, or fails with 40001.
        """
        files = None if last_copies is None else sorted(last_copies)
        await self._ask("quarantine", groups=sorted(groups), last_copies=files)

    async def empty(self, group: int) -> None:
        """Make a replica install a snapshot. Raises `Refused` unless it follows a leader."""
        await self._ask("empty", group=group)

    async def discard(self, table: int) -> None:
        """Start to delete a damaged table. Raises `Refused` until all its replicas are emptied."""
        await self._ask("discard", table=table)

    async def set_aside(self, table: int) -> None:
        """Start to take a table out of its level, so that compactions and purges pass it by."""
        await self._ask("set_aside", table=table)

    async def save(self, record: bytes) -> None:
        """Durably replace the file `integrity` in the data directory."""
        await self._ask("save", record=record)

    async def _ask(self, command: str, **arguments: object) -> Any:
        encoded = cbor2.dumps({"integrity": {command: arguments} if arguments else command})
        return await self._reactor.ask(lambda token: self._reactor.core.replica(token, encoded))
