"""The records of the journal, and their selection for one consumer. This module has no I/O.

```text
record  kind u8 | table u32 | level u8 | length u32 | body              big endian

B  a transaction  database u32 | commit LSN u64 | time i64 | id u32, or 0 around a lone message
C  its end
R  a route        CBOR: [published OID, [description..], [[publication, level, actions]..]]
I, U, D           a message of pgoutput. Both halves of a split update have the kind U
T  a TRUNCATE     options u8
M  a message      CBOR: [prefix, content]
P  a publication has been dropped or renamed
```

A partition's change is recorded once for each table under whose name it is published: level 0 is
the partition, and level 1 its parent. A record's LSN is the offset of its body, so no two are
adjacent. A commit's LSN is the offset of its record, and the transaction ends after that.
"""

import struct
from collections.abc import Collection
from dataclasses import dataclass
from functools import reduce
from operator import and_

import cbor2

from phantomdb.logical import pgoutput

HEAD = struct.Struct(">cIBI")
BEGIN = struct.Struct(">IQqI")


def record(kind: bytes, body: bytes = b"", table: int = 0, level: int = 0) -> bytes:
    """Encode a record."""
    return HEAD.pack(kind, table, level, len(body)) + body


@dataclass(frozen=True, slots=True)
class _Route:
    """A table and level, as they apply to one consumer."""

    oid: int
    description: list[bytes]
    actions: bytes


class Selector:
    """Turns the journal's bytes into one consumer's messages."""

    def __init__(
        self,
        database: int,
        publications: Collection[str],
        *,
        offset: int,
        start: int,
        has_messages: bool,
    ) -> None:
        """The input begins at the LSN `offset`. Commits below `start` are skipped."""
        self._database = database
        self._publications = publications
        self._has_messages = has_messages
        self._offset = offset
        self._input = bytearray()
        self._output: list[tuple[int, bytes]] = []
        self._routes: dict[tuple[int, int], _Route] = {}
        self._described: dict[int, list[bytes]] = {}
        #: The current transaction, unless it is skipped.
        self._begin: pgoutput.Begin | None = None
        self._has_begun = False
        #: The tables of a TRUNCATE, which must arrive in one message because of foreign keys.
        self._truncated: dict[int, int] = {}
        #: All transactions that commit below this LSN have been returned or skipped.
        self.position = start
        self.transactions = 0
        #: Set once some publication of the database has lost its name.
        self.may_lack_publication = False

    def feed(self, data: bytes) -> list[tuple[int, bytes]]:
        """Return the messages that the next bytes complete, each after its LSN."""
        held = self._input
        held += data
        at = 0
        while (start := at + HEAD.size) <= len(held):
            kind, table, level, length = HEAD.unpack_from(held, at)
            if start + length > len(held):
                break
            if self._truncated and kind not in b"TR":
                self._send_truncate(self._offset + at - 1)
            at = start + length
            self._on_record(kind, (table, level), bytes(held[start:at]), self._offset + start)
        del held[:at]
        self._offset += at
        output, self._output = self._output, []
        return output

    def _on_record(self, kind: bytes, table: tuple[int, int], body: bytes, lsn: int) -> None:
        begin = self._begin
        if kind == b"B":
            database, commit_lsn, time_us, xid = BEGIN.unpack(body)
            if database == self._database and commit_lsn >= self.position:
                self._begin = pgoutput.Begin(commit_lsn, time_us, xid)
        elif kind == b"C":
            if begin and self._has_begun:
                commit = pgoutput.Commit(begin.commit_lsn, lsn, begin.time_us)
                self._output.append((lsn, pgoutput.encode_commit(commit)))
                self.transactions += 1
            self._begin = None
            self._has_begun = False
            self.position = max(self.position, lsn)
        elif kind == b"R":
            self._routes[table] = self._route(body, table[1])
        elif begin is None:
            return
        elif kind == b"P":
            self.may_lack_publication = True
        elif kind == b"M":
            self._send_message(begin, body, lsn)
        elif kind in (route := self._routes[table]).actions:
            self._open(begin, lsn)
            if self._described.get(route.oid) != route.description:
                self._described[route.oid] = route.description
                self._output += ((0, message) for message in route.description)
            if kind == b"T":
                self._truncated[route.oid] = body[0]
            else:
                self._output.append((lsn, body))

    def _route(self, body: bytes, level: int) -> _Route:
        """Choose the highest ancestor that any of the consumer's publications names."""
        oid, description, publications = cbor2.loads(body)
        own = [(at, actions) for name, at, actions in publications if name in self._publications]
        is_chosen = own and max(at for at, _ in own) == level
        return _Route(
            oid, description, "".join(message for _, message in own if is_chosen).encode()
        )

    def _open(self, begin: pgoutput.Begin, lsn: int) -> None:
        """Begin a transaction at its first selected change, so that empty ones are left out."""
        if not self._has_begun:
            self._has_begun = True
            self._output.append((lsn, pgoutput.encode_begin(begin)))

    def _send_truncate(self, lsn: int) -> None:
        # Of several statements in one transaction, only their common options are safe.
        options = reduce(and_, self._truncated.values())
        self._output.append((lsn, pgoutput.encode_truncate(list(self._truncated), options)))
        self._truncated.clear()

    def _send_message(self, begin: pgoutput.Begin, body: bytes, lsn: int) -> None:
        if not self._has_messages:
            return
        if begin.xid:
            self._open(begin, lsn)
        else:
            # No commit follows, so confirming the message itself must pass it.
            lsn = begin.commit_lsn + HEAD.size
        prefix, content = cbor2.loads(body)
        message = pgoutput.encode_message(lsn, prefix, content, is_transactional=bool(begin.xid))
        self._output.append((lsn, message))
