"""The frame of a dumped value, and the lengths and strings of Redis's RDB format within it.

A payload is a body, a version of two bytes, and a CRC-64 of both. It comes from a client, so each
length is checked before it is used.
"""

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Pacer, Slices
from phantomdb.server.redis.limits import ELEMENT_BYTES
from phantomdb.server.redis.replies import ReplyError

#: The RDB version of Redis 7.0.
_VERSION = 10
_FOOTER_BYTES = 10
_CHECKED_AT_ONCE = 16 << 10
#: The polynomial of CRC-64/Jones, with its bits reversed.
_POLYNOMIAL = 0x95AC9329AC4BC9B5
#: The first bytes of lengths, and of strings that are not stored as they are.
_14_BITS, _32_BITS, _64_BITS, _INTEGER, _LZF = 0x40, 0x80, 0x81, 0xC0, 0xC3
_LZF_LONG_MATCH = 7
_LZF_GROWTH_MAX = 88


def bad_format() -> ReplyError:
    """Return the error for a body that is malformed."""
    return ReplyError("ERR Bad data format")


def _remainder(byte: int) -> int:
    for _ in range(8):
        byte = byte >> 1 ^ _POLYNOMIAL * (byte & 1)
    return byte


_REMAINDERS = [_remainder(byte) for byte in range(256)]


async def _checksum(data: bytes) -> bytes:
    crc = 0
    async for some in Slices(data, _CHECKED_AT_ONCE):
        for byte in some:
            crc = _REMAINDERS[crc & 0xFF ^ byte] ^ crc >> 8
    return crc.to_bytes(8, "little")


async def sealed(body: bytes) -> bytes:
    """Return the payload with a body."""
    data = body + _VERSION.to_bytes(2, "little")
    return data + await _checksum(data)


def length(number: int) -> bytes:
    """Encode a length, or any other number of 64 bits."""
    if number < 1 << 6:
        return bytes([number])
    if number < 1 << 14:
        return (_14_BITS << 8 | number).to_bytes(2)
    if number < 1 << 32:
        return bytes([_32_BITS]) + number.to_bytes(4)
    return bytes([_64_BITS]) + number.to_bytes(8)


def string(text: bytes) -> bytes:
    """Encode a string."""
    return length(len(text)) + text


class Cursor:
    """A position in some bytes. Reading past their end raises `ReplyError`."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self.at = 0

    @property
    def is_at_end(self) -> bool:
        """Whether all bytes were read."""
        return self.at == len(self._data)

    def take(self, size_bytes: int) -> bytes:
        """Read some bytes."""
        start, self.at = self.at, self.at + size_bytes
        if self.at > len(self._data):
            raise bad_format()
        return self._data[start : self.at]

    def number(self, size_bytes: int = 1, *, is_signed: bool = False) -> int:
        """Read a little-endian integer."""
        return int.from_bytes(self.take(size_bytes), "little", signed=is_signed)


class Body(Cursor):
    """Reads the body of a payload."""

    def __init__(self, data: bytes) -> None:
        super().__init__(data)
        self._pacer = Pacer()

    @classmethod
    async def of(cls, payload: bytes) -> Body:
        """Check a payload's version and checksum."""
        version = int.from_bytes(payload[-_FOOTER_BYTES:-8], "little")
        is_known = len(payload) >= _FOOTER_BYTES and version <= _VERSION
        if not is_known or await _checksum(payload[:-8]) != payload[-8:]:
            raise ReplyError("ERR DUMP payload version or checksum are wrong")
        return cls(payload[:-_FOOTER_BYTES])

    def length(self) -> int:
        """Read a length."""
        first = self.number()
        if first < _14_BITS:
            return first
        if first < _32_BITS:
            return (first - _14_BITS) << 8 | self.number()
        if first > _64_BITS:
            raise bad_format()
        return int.from_bytes(self.take(4 if first == _32_BITS else 8))

    async def string(self) -> bytes:
        """Read a string."""
        await self._pacer.pause()
        charge(ELEMENT_BYTES)
        first = self.number()
        if _INTEGER <= first < _LZF:
            return b"%d" % self.number(1 << first - _INTEGER, is_signed=True)
        if first == _LZF:
            return await self._decompressed()
        self.at -= 1
        return self.take(self.length())

    async def _decompressed(self) -> bytes:
        """Read LZF: runs of literal bytes, and references to earlier output."""
        packed_bytes, size_bytes = self.length(), self.length()
        packed, out = Cursor(self.take(packed_bytes)), bytearray()
        if size_bytes > _LZF_GROWTH_MAX * packed_bytes:
            raise bad_format()
        charge(size_bytes)
        while not packed.is_at_end and len(out) <= size_bytes:
            await self._pacer.pause()
            size, low = divmod(packed.number(), 32)
            if not size:
                out += packed.take(low + 1)
                continue
            size += 2 + (packed.number() if size == _LZF_LONG_MATCH else 0)
            distance = (low << 8 | packed.number()) + 1
            if distance > len(out):
                raise bad_format()
            start = len(out) - distance
            out += (out[start : start + size] * (size // distance + 1))[:size]
        if len(out) != size_bytes:
            raise bad_format()
        return bytes(out)
