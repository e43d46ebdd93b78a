"""The messages of PostgreSQL's protocol with which a server answers replication commands."""

import struct
from collections.abc import Mapping

_INT4, _TEXT = 23, 25
_LOG_DATA = struct.Struct(">cIcQQq")


def frame(tag: bytes, body: bytes = b"") -> bytes:
    """Return a message with its length."""
    return tag + (len(body) + 4).to_bytes(4) + body


COPY_BOTH = frame(b"W", bytes(3))
COPY_DONE = frame(b"c")


def log_data(lsn: int, time_us: int, message: bytes) -> bytes:
    """Return the CopyData that carries a message of the plugin."""
    length = _LOG_DATA.size - 1 + len(message)
    return _LOG_DATA.pack(b"d", length, b"w", lsn, lsn, time_us) + message


def completion(tag: str) -> bytes:
    """Return CommandComplete."""
    return frame(b"C", tag.encode() + b"\0")


def one_row(values: Mapping[str, str | int | None]) -> bytes:
    """Return a result with one row."""
    description = row = len(values).to_bytes(2)
    for name, value in values.items():
        oid, size = (_INT4, 4) if isinstance(value, int) else (_TEXT, -1)
        description += name.encode() + struct.pack(">xIhIhih", 0, 0, oid, size, -1, 0)
        text = b"" if value is None else str(value).encode()
        row += struct.pack(">i", -1 if value is None else len(text)) + text
    return frame(b"T", description) + frame(b"D", row)
