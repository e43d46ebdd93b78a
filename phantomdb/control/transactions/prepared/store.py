"""The entries of prepared transactions, in rows of the system group.

Names are hashed to a fixed number of rows. With a row for each name, a listing would pass the
tombstones of all recent transactions.
"""

import zlib
from dataclasses import astuple, dataclass, replace

import cbor2

from phantomdb.base.errors import Conflict
from phantomdb.base.groups import SYSTEM_GROUP
from phantomdb.base.retries import retrying
from phantomdb.control.transactions.prepared.protocol import Stage, Swap
from phantomdb.core import Node
from phantomdb.core.rows import Key, RowSpan, RowWrite

#: The relation of the rows, and their number. Both are part of the stored format.
RELATION = 47
_ROWS = 1024


@dataclass(frozen=True, slots=True)
class Entry:
    """A prepared transaction. The order of the fields is stored."""

    stage: Stage
    name: str
    transaction: bytes
    participants: list[int]
    #: The value of `txid_current()` in it.
    number: int
    #: The OIDs of its role and its database.
    owner: int
    database: int
    #: The time of its PREPARE TRANSACTION, in Unix milliseconds.
    prepared_ms: int

    @property
    def is_listed(self) -> bool:
        """Whether clients see it. A transaction manager must find a commit until it is visible."""
        return self.stage in (Stage.WAITING, Stage.COMMITTING)


def decode(row: bytes) -> list[Entry]:
    """Return the entries of a row."""
    return [Entry(Stage(stage), *fields) for stage, *fields in cbor2.loads(row)]


def key_of(name: str) -> Key:
    """Return the key of the row that has a transaction's entry."""
    return [zlib.crc32(name.encode()) % _ROWS]


class Store:
    """Reads and changes entries. Its methods raise as `Node.read_rows` and `write_rows` do."""

    def __init__(self, node: Node) -> None:
        self._node = node

    async def entries(self) -> list[Entry]:
        """Return all entries, oldest first."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(RELATION)])
        found = (entry for row in rows for entry in decode(row.value))
        return sorted(found, key=lambda entry: entry.prepared_ms)

    async def find(self, name: str) -> Entry | None:
        """Return the entry with a name, if there is one."""
        entries, _ = await self._read_row(name)
        return entries.get(name)

    async def swap(self, entry: Entry, swap: Swap) -> bool:
        """Change the stage of a transaction, and return whether it had the expected one."""
        expected = None if swap.old is Stage.ABSENT else (entry.transaction, swap.old)
        async for attempt in retrying(Conflict, pause_s=0):
            entries, version = await self._read_row(entry.name)
            stored = entries.pop(entry.name, None)
            if (stored and (stored.transaction, stored.stage)) != expected:
                return False
            if swap.new is not Stage.ABSENT:
                entries[entry.name] = replace(entry, stage=swap.new)
            value = cbor2.dumps([astuple(kept) for kept in entries.values()]) if entries else None
            write = RowWrite(RELATION, key_of(entry.name), value, version)
            # The concurrent write may be that of another name.
            with attempt:
                await self._node.write_rows(SYSTEM_GROUP, [write])
        return True

    async def _read_row(self, name: str) -> tuple[dict[str, Entry], int]:
        """Return the entries that share a name's row, and the row's version."""
        [rows] = await self._node.read_rows(SYSTEM_GROUP, [RowSpan(RELATION, key_of(name))])
        if not rows:
            return {}, 0
        return {entry.name: entry for entry in decode(rows[0].value)}, rows[0].version
