"""Reads the parts of table files, using only `docs/internals/formats.md`."""

import struct
from collections.abc import Iterator


def _crc_table() -> list[int]:
    table = []
    for byte in range(256):
        crc = byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
        table.append(crc)
    return table


_TABLE = _crc_table()


def crc32c(data: bytes, seed: int = 0) -> int:
    """Return the CRC-32C of `data`, going on from `seed`."""
    crc = ~seed & 0xFFFFFFFF
    for byte in data:
        crc = _TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return ~crc & 0xFFFFFFFF


def take(data: bytes, form: str) -> tuple[tuple[int, ...], bytes]:
    """Return little-endian numbers from the beginning, and the rest."""
    size = struct.calcsize(f"<{form}")
    return struct.unpack_from(f"<{form}", data), data[size:]


def unpacked(data: bytes, offset: int, length: int, file: int) -> bytes:
    """Return the content of a part of a table."""
    stored = data[offset : offset + length]
    (codec, raw, checksum), _ = take(stored[-9:], "BII")
    assert checksum == crc32c(stored[:-4], crc32c(struct.pack("<QQ", file, offset)))
    content = stored[:-9] if codec == 0 else lz4(stored[:-9])
    assert codec in (0, 1)
    assert len(content) == raw
    return content


def lz4(packed: bytes) -> bytes:
    """Unpack a block of LZ4: literals, then a copy of what was before, again and again."""
    out, at = bytearray(), 0
    while at < len(packed):
        token, at = packed[at], at + 1
        literals, at = _more(packed, at, token >> 4)
        out += packed[at : at + literals]
        at += literals
        if at == len(packed):
            break
        back, at = int.from_bytes(packed[at : at + 2], "little"), at + 2
        copied, at = _more(packed, at, token & 15)
        for _ in range(copied + 4):
            out.append(out[-back])
    return bytes(out)


def _more(packed: bytes, at: int, length: int) -> tuple[int, int]:
    if length == 15:
        while True:
            byte, at = packed[at], at + 1
            length += byte
            if byte < 255:
                break
    return length, at


def indexed(index: bytes) -> Iterator[tuple[bytes, int, int, int]]:
    """Yield the key, tag, offset and length of each entry of an index."""
    while index:
        (length,), index = take(index, "I")
        key, index = index[:length], index[length:]
        (tag, offset, size), index = take(index, "QQI")
        yield key, tag, offset, size
