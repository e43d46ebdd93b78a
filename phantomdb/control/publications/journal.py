"""The journal: the published changes of all databases, in commit order. An LSN is an offset in it.

It is stored as numbered chunks in system rows, which no SQL reaches. Chunks count only once the
head includes them, so a transaction of any size appears whole.
"""

import json
import struct
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace

import trio

from phantomdb.base.decoding import from_json
from phantomdb.base.errors import NoLeader, Refused, UnknownOutcome
from phantomdb.base.groups import ROWS_GROUP
from phantomdb.control.catalog.holds import encode_hold
from phantomdb.control.catalog.keys import HOLDS, JOURNAL_CHUNKS, JOURNAL_HEAD
from phantomdb.core import Node
from phantomdb.core.changes import COUNTER_BITS, Changes
from phantomdb.core.rows import RowSpan, RowWrite

#: The interval at which a waiting task looks for a new head.
POLL_S = 0.02
#: The first LSN. It leaves room to show the lag of other nodes on the same scale.
_FIRST_LSN = 1 << 40
#: The keys of the head, and of the row by which a waiter requests a new one.
_HEAD, _REQUEST = 0, 1
#: The last key column of a chunk's bytes, and of its small entry for searches.
_DATA, _ENTRY = 0, 1
#: A chunk's LSN, and the number and LSN of the last chunk up to it that begins a transaction.
_ENTRY_FIELDS = struct.Struct(">QQQ")
#: The start of the names of the holds that the core takes for exported snapshots.
SNAPSHOT_HOLD = "snapshot "
SNAPSHOT_TTL_S = 120


@dataclass(frozen=True, slots=True)
class Head:
    """The extent of the journal."""

    #: The journal has all commits up to this timestamp. It is 0 while no slot needs any.
    mark: int = 0
    end_lsn: int = _FIRST_LSN
    first_chunk: int = 0
    end_chunk: int = 0
    #: The end of the stored chunks, including those of an unfinished round.
    written_chunk: int = 0
    transactions: int = 0
    #: The keys of the new slots that start at `end_lsn`.
    starting: list[str] = field(default_factory=list)
    #: The timestamp of its row.
    version: int = 0


def hold(name: str, at: int, now: int, ttl_s: int) -> RowWrite:
    """Return the write that takes or renews a retention hold."""
    fields = {"name": name, "kind": "feed", "detail": "logical replication", "role": ""}
    expiry = now + (ttl_s * 1_000 << COUNTER_BITS)
    return RowWrite(HOLDS, [name], encode_hold(fields, at, expiry), None)


def chunk_writes(number: int, data: bytes, lsn: int, restart: tuple[int, int]) -> list[RowWrite]:
    """Return the writes that store a chunk."""
    return [
        RowWrite(JOURNAL_CHUNKS, [number, _DATA], data, None),
        RowWrite(JOURNAL_CHUNKS, [number, _ENTRY], _ENTRY_FIELDS.pack(lsn, *restart), None),
    ]


def chunk_deletions(numbers: range) -> list[RowWrite]:
    """Return the writes that delete chunks."""
    return [
        RowWrite(JOURNAL_CHUNKS, [number, part], None, None)
        for number in numbers
        for part in (_DATA, _ENTRY)
    ]


class Journal:
    """Reads and writes the journal's rows.

    Its methods raise as `Node.read_rows` and `write_rows` do.
    """

    def __init__(self, node: Node) -> None:
        self._node = node
        self._applied: int | None = None
        #: The newest head that this node has read.
        self.head = Head()
        #: The timestamp at which a waiter last requested a new mark.
        self.requested = 0

    async def read(self) -> Head:
        """Return the newest head."""
        spans = [RowSpan(JOURNAL_HEAD, [_HEAD]), RowSpan(JOURNAL_HEAD, [_REQUEST])]
        heads, requests = await self._node.read_rows(ROWS_GROUP, spans)
        self.requested = max([self.requested, *(request.version for request in requests)])
        if heads and heads[0].version > self.head.version:
            self.head = replace(from_json(heads[0].value, Head), version=heads[0].version)
        return self.head

    async def follow(self) -> Head:
        """Return the head, which is read only if its group has changed."""
        group = self._node.find_group(ROWS_GROUP)
        if group is None or group.applied != self._applied:
            await self.read()
            self._applied = group.applied if group else None
        return self.head

    async def write(self, head: Head, others: list[RowWrite]) -> Head:
        """Store a head with other rows. Raises `Conflict` if another decoder has written since."""
        write = RowWrite(JOURNAL_HEAD, [_HEAD], json.dumps(asdict(head)).encode(), head.version)
        return replace(head, version=await self._node.write_rows(ROWS_GROUP, [write, *others]))

    async def catch_up(self, patience_s: float) -> Head:
        """Return a head that covers all acknowledged commits."""
        now, _ = await Changes(self._node.reactor).now()
        with suppress(UnknownOutcome):  # The request only shortens the wait.
            await self._node.write_rows(
                ROWS_GROUP, [RowWrite(JOURNAL_HEAD, [_REQUEST], b"\0", None)]
            )
        head = await self.read()
        with trio.move_on_after(patience_s):
            while 0 < head.mark < now:
                await trio.sleep(POLL_S)
                head = await self.follow()
            return head
        raise behind(patience_s)

    async def chunk(self, number: int) -> bytes:
        """Return a chunk's bytes. Raises `Refused` if it has been trimmed."""
        return await self._row(number, _DATA)

    async def restart_for(self, lsn: int, oldest: int) -> tuple[int, int]:
        """Return the chunk and the LSN from which a stream at `lsn` is read, from `oldest` on."""
        if lsn >= self.head.end_lsn:
            return self.head.end_chunk, self.head.end_lsn
        low, high = oldest, self.head.end_chunk
        while True:
            middle = (low + high) // 2
            start, chunk, restart_lsn = _ENTRY_FIELDS.unpack(await self._row(middle, _ENTRY))
            if middle == low:
                return chunk, restart_lsn
            low, high = (middle, high) if start <= lsn else (low, middle)

    async def _row(self, number: int, part: int) -> bytes:
        [rows] = await self._node.read_rows(ROWS_GROUP, [RowSpan(JOURNAL_CHUNKS, [number, part])])
        if not rows:
            raise Refused("the requested changes have already been removed")
        return rows[0].value


def behind(patience_s: float) -> NoLeader:
    """Return the error of a wait for the decoder."""
    message = f"logical decoding has not reached the last commit within {patience_s:g} s"
    return NoLeader(message, hint="Try again. If it is stuck, the primary's log has the reason.")
