"""The messages of `pgoutput`, version 1 with values as text, and of the stream that carries them.

This module has no I/O. An LSN is a byte offset in the source's log, and a time is in microseconds
since 2000. Messages are not frozen, because that would double the cost of decoding them.
"""

import re
import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from phantomdb.base.errors import NotSupported, UsageError, by_sqlstate

#: A value for each column: its text in UTF-8, or one of these two, which are invalid in UTF-8.
type Row = list[bytes]
NULL = b"\xff"
#: A large value that an UPDATE has not changed, and that the source therefore does not send.
UNCHANGED = b"\xfe"
#: The Unix time of the protocol's epoch.
EPOCH_S = 946_684_800

_UINT32 = struct.Struct(">I").unpack_from
_BEGIN = struct.Struct(">QqI")
_COMMIT = struct.Struct(">xQQq")
_KEEPALIVE = struct.Struct(">xQq?")
_FEEDBACK = struct.Struct(">cQQQq?")
_TEXT_HEAD = struct.Struct(">cI").pack
#: The size of the header of XLogData, which precedes each message of the plugin.
_HEADER_BYTES = 25
_TEXT, _NEW, _KEEPALIVE_TAG = b"tNk"
_ABSENT = {ord("n"): NULL, ord("u"): UNCHANGED}


def format_lsn(lsn: int) -> str:
    """Return an LSN as PostgreSQL writes it."""
    return f"{lsn >> 32:X}/{lsn & 0xFFFF_FFFF:X}"


def parse_lsn(text: str) -> int:
    """Read an LSN. Raises `UsageError`."""
    if not (found := re.fullmatch(r"([0-9A-Fa-f]{1,8})/([0-9A-Fa-f]{1,8})", text)):
        raise UsageError(f"invalid WAL location (LSN): {text}")
    return int(found[1], 16) << 32 | int(found[2], 16)


@dataclass(slots=True)
class Begin:
    """The start of a transaction, whose commit record begins at `commit_lsn`."""

    commit_lsn: int
    time_us: int
    xid: int


@dataclass(slots=True)
class Commit:
    """The end of a transaction. A stream that starts at `end_lsn` does not repeat it."""

    commit_lsn: int
    end_lsn: int
    time_us: int


@dataclass(slots=True)
class Column:
    """A published column. `is_key` if it belongs to the replica identity."""

    name: str
    is_key: bool
    type_oid: int
    typmod: int


@dataclass(slots=True)
class Relation:
    """A table's description. It precedes the table's first change, and follows a schema change."""

    oid: int
    schema: str
    name: str
    #: The letter of `relreplident`.
    identity: str
    columns: list[Column]


@dataclass(slots=True)
class Change:
    """An INSERT, UPDATE or DELETE.

    `old` has the columns of the replica identity. An UPDATE may omit it if they are unchanged.
    """

    verb: str
    relation: int
    old: Row | None
    new: Row | None


@dataclass(slots=True)
class Truncate:
    """A TRUNCATE. `relations` includes the published tables that CASCADE has reached."""

    relations: list[int]
    cascades: bool
    restarts_identity: bool


@dataclass(slots=True)
class Annotation:
    """A type's name, a transaction's origin or an application's message. It changes no row."""

    tag: str
    body: bytes


@dataclass(slots=True)
class Keepalive:
    """The source has sent all transactions that committed below `end_lsn`."""

    end_lsn: int
    time_us: int
    needs_reply: bool


type Message = Begin | Commit | Relation | Change | Truncate | Annotation | Keepalive


def encode_feedback(lsn: int, time_us: int, *, needs_reply: bool) -> bytes:
    """Return the status update that lets the source discard its log below `lsn`."""
    return _FEEDBACK.pack(b"r", lsn, lsn, lsn, time_us, needs_reply)


def decode_feedback(data: bytes) -> tuple[int, bool]:
    """Return a status update's flushed LSN, and whether it requests a reply. Raises 08P01."""
    if data[:1] != b"r" or len(data) < _FEEDBACK.size:
        raise by_sqlstate("08P01", "invalid standby status update")
    _, _, flushed, _, _, needs_reply = _FEEDBACK.unpack_from(data)
    return flushed, needs_reply


def encode_keepalive(lsn: int, time_us: int, *, needs_reply: bool) -> bytes:
    """Encode a `Keepalive`."""
    return b"k" + _KEEPALIVE.pack(lsn, time_us, needs_reply)[1:]


def encode_begin(begin: Begin) -> bytes:
    """Encode the start of a transaction."""
    return b"B" + _BEGIN.pack(begin.commit_lsn, begin.time_us, begin.xid)


def encode_commit(commit: Commit) -> bytes:
    """Encode the end of a transaction."""
    return b"C" + _COMMIT.pack(commit.commit_lsn, commit.end_lsn, commit.time_us)


def encode_row(values: Sequence[str | None]) -> bytes:
    """Encode the values of a row, which follow its tag."""
    parts = [len(values).to_bytes(2)]
    for value in values:
        if value is None:
            parts.append(b"n")
        else:
            text = value.encode()
            parts += (_TEXT_HEAD(b"t", len(text)), text)
    return b"".join(parts)


def encode_relation(relation: Relation) -> bytes:
    """Encode a table's description."""
    names = f"{relation.schema}\0{relation.name}\0{relation.identity}".encode()
    parts = [b"R", relation.oid.to_bytes(4), names, len(relation.columns).to_bytes(2)]
    for column in relation.columns:
        parts += (
            bytes([column.is_key]),
            column.name.encode(),
            struct.pack(">xIi", column.type_oid, column.typmod),
        )
    return b"".join(parts)


def encode_type(oid: int, schema: str, name: str) -> bytes:
    """Encode the name of a type that is not built in."""
    shown = "" if schema == "pg_catalog" else schema
    return b"Y" + oid.to_bytes(4) + f"{shown}\0{name}\0".encode()


def encode_truncate(relations: Sequence[int], options: int) -> bytes:
    """Encode a TRUNCATE. The options are 1 for CASCADE, and 2 for RESTART IDENTITY."""
    return struct.pack(f">cIB{len(relations)}I", b"T", len(relations), options, *relations)


def encode_message(lsn: int, prefix: str, content: bytes, *, is_transactional: bool) -> bytes:
    """Encode an application's message."""
    head = struct.pack(">c?Q", b"M", is_transactional, lsn)
    return head + prefix.encode() + struct.pack(">xI", len(content)) + content


def decode(data: bytes) -> Message:
    """Decode the body of a CopyData message. Raises `NotSupported` for anything else."""
    try:
        if data[0] == _KEEPALIVE_TAG:
            return Keepalive(*_KEEPALIVE.unpack(data))
        return _DECODERS[data[_HEADER_BYTES]](data, _HEADER_BYTES + 1)
    except LookupError, ValueError, struct.error:
        raise NotSupported("the source sent a message that is not of pgoutput version 1") from None


def _row(data: bytes, at: int) -> tuple[Row, int]:
    """Decode the row whose tag is at `at`, and return it with its end."""
    row = []
    count = data[at + 1] << 8 | data[at + 2]
    at += 3
    for _ in range(count):
        if data[at] == _TEXT:
            start = at + 5
            at = start + _UINT32(data, at + 1)[0]
            row.append(data[start:at])
        else:
            row.append(_ABSENT[data[at]])
            at += 1
    if at > len(data):
        raise IndexError
    return row, at


def _string(data: bytes, at: int) -> tuple[str, int]:
    end = data.index(0, at)
    return data[at:end].decode(), end + 1


def _insert(data: bytes, at: int) -> Change:
    return Change("INSERT", _UINT32(data, at)[0], None, _row(data, at + 4)[0])


def _update(data: bytes, at: int) -> Change:
    first, end = _row(data, at + 4)
    if data[at + 4] == _NEW:
        return Change("UPDATE", _UINT32(data, at)[0], None, first)
    return Change("UPDATE", _UINT32(data, at)[0], first, _row(data, end)[0])


def _delete(data: bytes, at: int) -> Change:
    return Change("DELETE", _UINT32(data, at)[0], _row(data, at + 4)[0], None)


def _relation(data: bytes, at: int) -> Relation:
    [oid] = _UINT32(data, at)
    schema, at = _string(data, at + 4)
    name, at = _string(data, at)
    identity, count = struct.unpack_from(">cH", data, at)
    at += 3
    columns = []
    for _ in range(count):
        is_key = bool(data[at] & 1)
        column, at = _string(data, at + 1)
        columns.append(Column(column, is_key, *struct.unpack_from(">Ii", data, at)))
        at += 8
    return Relation(oid, schema or "pg_catalog", name, identity.decode(), columns)


def _truncate(data: bytes, at: int) -> Truncate:
    count, flags = struct.unpack_from(">IB", data, at)
    relations = struct.unpack_from(f">{count}I", data, at + 5)
    return Truncate(list(relations), bool(flags & 1), bool(flags & 2))


def _annotation(data: bytes, at: int) -> Annotation:
    return Annotation(chr(data[at - 1]), data[at:])


_DECODERS: dict[int, Callable[[bytes, int], Message]] = {
    ord("B"): lambda data, at: Begin(*_BEGIN.unpack_from(data, at)),
    ord("C"): lambda data, at: Commit(*_COMMIT.unpack_from(data, at)),
    ord("I"): _insert,
    ord("U"): _update,
    ord("D"): _delete,
    ord("R"): _relation,
    ord("T"): _truncate,
    **dict.fromkeys(b"YOM", _annotation),
}
