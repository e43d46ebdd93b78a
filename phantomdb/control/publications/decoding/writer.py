"""Frames records as transactions, and cuts them into the journal's chunks.

A stream can start at any chunk that begins with a transaction, so routes are repeated there.
"""

from typing import IO

from phantomdb.control.publications.decoding.source import Call
from phantomdb.core.changes import COUNTER_BITS
from phantomdb.logical.pgoutput import EPOCH_S
from phantomdb.logical.records import BEGIN, HEAD, record

#: A sender selects from one chunk without yielding, which takes a few milliseconds.
CHUNK_BYTES = 64 << 10
#: PostgreSQL reserves the transaction ids below this one.
_FIRST_XID = 3


class Writer:
    """Appends the transactions of one window."""

    def __init__(
        self, call: Call, scratch: IO[bytes], *, lsn: int, transactions: int, clock_offset_us: int
    ) -> None:
        """`scratch` holds a transaction until its size is known, which its first record needs.

        `clock_offset_us` is the wall clock's lead over the cluster's.
        """
        self._call = call
        self._scratch = scratch
        self._clock_offset_us = clock_offset_us - EPOCH_S * 1_000_000
        self._lsn = self._restart_lsn = lsn
        self._chunk = bytearray()
        self._routes: dict[int, bytes] = {}
        self.transactions = transactions

    def add(self, records: bytes) -> None:
        """Add records to the open transaction."""
        self._scratch.write(records)

    def add_route(self, table: int, records: bytes) -> None:
        """Add a table's routes, unless a reader has them."""
        if self._routes.get(table) != records:
            self._routes[table] = records
            self.add(records)

    def commit(self, database: int, at: int, *, is_transaction: bool) -> None:
        """End the open transaction, if it has records."""
        scratch = self._scratch
        if not (size := scratch.tell()):
            return
        xid = _FIRST_XID + self.transactions % (2**32 - _FIRST_XID) if is_transaction else 0
        self.transactions += 1
        time_us = (at >> COUNTER_BITS) * 1_000 + self._clock_offset_us
        commit_lsn = self._lsn + HEAD.size + BEGIN.size + size

        self._append(record(b"B", BEGIN.pack(database, commit_lsn, time_us, xid)))
        scratch.seek(0)
        while data := scratch.read(CHUNK_BYTES):
            if len(self._chunk) >= CHUNK_BYTES:
                self._send()
            self._append(data)
        self._append(record(b"C"))
        scratch.seek(0)
        scratch.truncate()
        if self._lsn - self._restart_lsn >= CHUNK_BYTES:
            self.cut()

    def cut(self) -> None:
        """End the chunk between two transactions."""
        if self._chunk:
            self._send()
        self._restart_lsn = self._lsn
        self._routes.clear()

    def _append(self, data: bytes) -> None:
        self._chunk += data
        self._lsn += len(data)

    def _send(self) -> None:
        self._call("append", [(bytes(self._chunk), self._restart_lsn)])
        self._chunk.clear()
