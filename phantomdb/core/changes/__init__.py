"""The read of changes, which backups and change feeds share.

A read is served by the group's leader, once no commit at or below its timestamp is outstanding. It
fails with 72000 if versions may have been collected.
The encoding is in `rust_core/server/node/src/core/effects/changes.rs`.
"""

import struct
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Any, Self

import cbor2

from phantomdb.core.events import Payload
from phantomdb.core.reactor import Reactor

#: The head of a packed version: kind, flags, keyspace, and the lengths of key and value.
_HEAD = struct.Struct("<BBHII")
#: The keyspace that marks the row before a key's first change.
_BEFORE = 0
#: A timestamp is milliseconds, shifted by this many bits, plus a counter.
COUNTER_BITS = 16


def seconds(later: int, earlier: int) -> float:
    """Return the time between two timestamps."""
    return ((later >> COUNTER_BITS) - (earlier >> COUNTER_BITS)) / 1_000


@dataclass(frozen=True, slots=True)
class KeyRange:
    """Whole keys of one group. Earlier pages had the commits of `start` up to `resume`."""

    group: int
    start: bytes
    end: bytes
    resume: int = 0

    @classmethod
    def of_group(cls, group: int) -> Self:
        """Return all keys of a group."""
        return cls(group, struct.pack(">II", group - 1, 0), struct.pack(">II", group, 0))

    @classmethod
    def of_relation(cls, group: int, number: int) -> Self:
        """Return the keys of one relation in a group."""
        start = (group - 1) << 32 | number
        return cls(group, start.to_bytes(8, "big"), (start + 1).to_bytes(8, "big"))

    @classmethod
    def of_system(cls, relation: int) -> Self:
        """Return the keys of a system relation, whose ID includes its set."""
        return cls.of_relation((relation >> 32) + 1, relation & 0xFFFF_FFFF)


@dataclass(frozen=True, slots=True)
class Page:
    """Packed versions, and the keys that remain to be read, if any."""

    versions: Payload | bytes
    rest: KeyRange | None

    def rows(self) -> Iterator[bytes]:
        """Yield the rows of an uncompressed page. That of a deletion is empty."""
        for _, key, packed in self._split():
            yield packed[_HEAD.size + len(key) + 1 :]  # A value begins with a byte of flags.

    def commits(self) -> Iterator[tuple[int, bytes, bytes]]:
        """Yield the timestamp, key columns and row of each change in an uncompressed page."""
        for keyspace, key, packed in self._split():
            if keyspace != _BEFORE:
                at = 2**64 - 1 - int.from_bytes(key[-8:], "big")
                yield at, key[8:-8], packed[_HEAD.size + len(key) + 1 :]

    def by_relation(self) -> Iterator[tuple[int, bytes]]:
        """Yield the number and the packed versions of each relation in an uncompressed page."""
        for number, versions in groupby(self._split(), lambda it: it[1][4:8]):
            yield int.from_bytes(number, "big"), b"".join(it[2] for it in versions)

    def _split(self) -> Iterator[tuple[int, bytes, bytes]]:
        """Yield the keyspace, the key and all bytes of each version."""
        versions = bytes(self.versions)
        start = 0
        while start < len(versions):
            _, _, keyspace, key_bytes, value_bytes = _HEAD.unpack_from(versions, start)
            packed = versions[start : start + _HEAD.size + key_bytes + value_bytes]
            yield keyspace, packed[_HEAD.size : _HEAD.size + key_bytes], packed
            start += len(packed)


class Changes:
    """The commands of one node's core."""

    def __init__(self, reactor: Reactor) -> None:
        self._reactor = reactor

    async def now(self) -> tuple[int, int]:
        """Return a timestamp above the acknowledged commits, and the wall clock in microseconds."""
        at, wall_us = await self._ask("now")
        return at, wall_us

    async def read(
        self, keys: KeyRange, after: int | None, upto: int, size_bytes: int, *, for_text: bool
    ) -> Page:
        """Return the first page of the commits in `(after, upto]`, or of the rows at `upto`.

        A page is either for `text`, or compressed for a backup.
        """
        versions, following = await self._ask(
            "read",
            group=keys.group,
            start=keys.start,
            end=keys.end,
            after=after,
            upto=upto,
            resume=keys.resume,
            size_bytes=size_bytes,
            for_text=for_text,
        )
        return Page(
            versions, following and KeyRange(keys.group, following[0], keys.end, following[1])
        )

    async def text(
        self, database: int, descriptor: bytes, page: Page, types: Sequence[bytes] | None = None
    ) -> bytes:
        """Return a table's page as JSON, or nothing if it is empty. `database` is an OID.

        `types` are descriptors that replace the present ones. With them, names are qualified.
        """
        if not (versions := bytes(page.versions)):
            return b""
        text = await self._ask(
            "text", database=database, descriptor=descriptor, versions=versions, types=types
        )
        return bytes(text)

    async def entry_hashes(
        self, database: int | None, descriptor: bytes, indexes: Sequence[int], versions: bytes
    ) -> dict[int, Sequence[int]]:
        """Hash the index entries in an uncompressed page, by the storage id of their index.

        A row of the table stands for the entries that it should have in `indexes`, which are OIDs.
        """
        if not versions:
            return {}
        found = await self._ask(
            "entries", database=database, descriptor=descriptor, indexes=indexes, versions=versions
        )
        return {storage_id: memoryview(packed).cast("Q") for storage_id, packed in found.items()}

    async def row_at(self, relation: int, number: int, at: int) -> bytes | None:
        """Return the system row whose key is `number`, as of a timestamp."""
        found = await self.version_at(relation, number, at)
        return found[1] if found else None

    async def version_at(self, relation: int, number: int, at: int) -> tuple[int, bytes] | None:
        """Like `row_at`, but return the row's commit timestamp with it."""
        payload, _ = await self._ask("row", relation=relation, number=number, at=at)
        if not (versions := bytes(payload)):
            return None
        *_, key_bytes, _ = _HEAD.unpack_from(versions)
        # A key ends with its inverted timestamp, and a value begins with a byte of flags.
        end = _HEAD.size + int(key_bytes)
        return 2**64 - 1 - int.from_bytes(versions[end - 8 : end], "big"), versions[end + 1 :]

    async def size_bytes(self, group: int, at: int) -> int:
        """Estimate a group's stored bytes. `at` is a recent timestamp."""
        return int(await self._ask("size", group=group, at=at))

    async def split(self, group: int, at: int, pieces: int) -> list[bytes]:
        """Return keys that split a group into at most `pieces` ranges of about equal size."""
        return list(await self._ask("split", group=group, at=at, pieces=pieces))

    async def _ask(self, command: str, **arguments: object) -> Any:
        encoded = cbor2.dumps({command: arguments} if arguments else command)
        return await self._reactor.ask(lambda token: self._reactor.core.changes(token, encoded))
