"""Append-only logs in the system group: the audit log, decisions, and the history of primaries.

- An entry commits atomically with the rows that it describes.
- Each entry has the hash of the previous one, which reveals a changed or removed entry.
- The oldest entries are deleted as new ones arrive.

    key 0   a copy of the newest entry; an append is conditional on its version
    key n   JSON {"id": n, "time": .., .., "previous": SHA-256 of the bytes of entry n - 1}
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise

from phantomdb.base.errors import Conflict, Corrupted
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.retries import retrying
from phantomdb.core import Node
from phantomdb.core.rows import RowSpan, RowWrite

#: Entries kept per journal: years of operators' actions, in some tens of megabytes.
KEPT = 100_000
#: The most entries in one read.
PAGE_MAX = 1_000
#: Attempts at an append that conflicts with others.
_TRIES = 16

type Entry = dict[str, object]


@dataclass(frozen=True, slots=True)
class Journal:
    """One journal, identified by its relation."""

    node: Node
    relation: int

    async def append(self, entry: Mapping[str, object], beside: Sequence[RowWrite] = ()) -> None:
        """Write an entry atomically with the rows `beside`. If cancelled, it may still commit.

        Raises as `Node.write_rows` does, including `Conflict` if a row `beside` has changed.
        """
        async for attempt in retrying(Conflict, attempts=_TRIES, pause_s=0):
            with attempt:
                await self.node.write_rows(SYSTEM_GROUP, [*await self.writes(entry), *beside])

    async def writes(self, entry: Mapping[str, object]) -> list[RowWrite]:
        """Return the writes that append an entry. They conflict with a concurrent append."""
        [heads] = await self.node.read_rows(SYSTEM_GROUP, [RowSpan(self.relation, [0])])
        number = json.loads(heads[0].value)["id"] + 1 if heads else 1
        previous = _digest(heads[0].value) if heads else ""
        time = self.node.now().isoformat(timespec="milliseconds")
        value = json.dumps({"id": number, "time": time, **entry, "previous": previous}).encode()
        expired = [RowWrite(self.relation, [number - KEPT], None, None)] if number > KEPT else []
        return [
            RowWrite(self.relation, [0], value, seen=heads[0].version if heads else 0),
            RowWrite(self.relation, [number], value, seen=0),
            *expired,
        ]

    async def read(self, count: int, *, upto: int | None = None) -> list[Entry]:
        """Return the latest `count` entries, or those ending at `upto`, oldest first.

        Raises as `Node.read_rows` does, and `Corrupted` if the hash chain is broken.
        """
        assert 0 < count <= PAGE_MAX, f"page size {count} is out of range"
        [heads] = await self.node.read_rows(SYSTEM_GROUP, [RowSpan(self.relation, [0])])
        newest = json.loads(heads[0].value)["id"] if heads else 0
        last = newest if upto is None else min(upto, newest)
        spans = [RowSpan(self.relation, [n]) for n in range(max(last - count, 0) + 1, last + 1)]
        found = await self.node.read_rows(SYSTEM_GROUP, spans) if spans else []
        values = [row.value for rows in found for row in rows]
        for before, value in pairwise(values):
            if (entry := json.loads(value))["previous"] != _digest(before):
                raise Corrupted(f"the hash chain is broken before entry {entry['id']}")
        if heads and last == newest and values[-1:] != [heads[0].value]:
            raise Corrupted(f"the hash chain is broken at entry {newest}")
        return [json.loads(value) for value in values]


def _digest(value: bytes) -> str:
    return hashlib.sha256(value).hexdigest()
