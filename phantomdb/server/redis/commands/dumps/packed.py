"""Redis's compact lists within a payload: listpacks, the older ziplists, and sets of integers."""

from collections.abc import Iterator, Sequence

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.dumps.payload import Cursor, bad_format
from phantomdb.server.redis.limits import ELEMENT_BYTES

_END = 0xFF
#: The first bytes of a listpack's elements. Lower ones are small integers.
_SHORT_STRING, _INTEGER_13, _STRING_12, _STRING_32, _INTEGER_64 = 0x80, 0xC0, 0xE0, 0xF0, 0xF4
_LISTPACK_INTEGER_BYTES = {0xF1: 2, 0xF2: 3, 0xF3: 4, _INTEGER_64: 8}
#: The same for a ziplist. Lower ones are short strings.
_ZIP_STRING_14, _ZIP_STRING_32, _ZIP_ZERO, _ZIP_LONG_PREVIOUS = 0x40, 0x80, 0xF1, 0xFE
_ZIPLIST_INTEGER_BYTES = {0xFE: 1, 0xC0: 2, 0xF0: 3, 0xD0: 4, 0xE0: 8}
#: From each of these sizes on, an element's trailing length takes one more byte.
_TRAILER_STEPS = (128, 16_383, 2_097_151, 268_435_455)


async def collected(elements: Iterator[bytes]) -> list[bytes]:
    """Return the elements of a compact list, within the request's budget."""
    found: list[bytes] = []
    async for some in Slices(elements):
        charge(ELEMENT_BYTES * len(some))
        found += some
    return found


def _trailer_bytes(size_bytes: int) -> int:
    return 1 + sum(size_bytes >= step for step in _TRAILER_STEPS)


def _after_header(data: bytes, header_bytes: int) -> Cursor:
    cursor = Cursor(data)
    if cursor.number(4) != len(data):
        raise bad_format()
    cursor.take(header_bytes - 4)
    return cursor


def read_listpack(data: bytes) -> Iterator[bytes]:
    """Yield elements, with integers as text."""
    cursor = _after_header(data, 6)
    while (first := cursor.number()) != _END:
        start = cursor.at - 1
        if first < _SHORT_STRING:
            yield b"%d" % first
        elif first < _INTEGER_13:
            yield cursor.take(first - _SHORT_STRING)
        elif first < _STRING_12:
            number = (first - _INTEGER_13) << 8 | cursor.number()
            yield b"%d" % (number - (number >> 12 << 13))
        elif first < _STRING_32:
            yield cursor.take((first - _STRING_12) << 8 | cursor.number())
        elif first == _STRING_32:
            yield cursor.take(cursor.number(4))
        elif first in _LISTPACK_INTEGER_BYTES:
            yield b"%d" % cursor.number(_LISTPACK_INTEGER_BYTES[first], is_signed=True)
        else:
            raise bad_format()
        cursor.take(_trailer_bytes(cursor.at - start))


def read_ziplist(data: bytes) -> Iterator[bytes]:
    """Yield elements, with integers as text."""
    cursor = _after_header(data, 10)
    while (previous := cursor.number()) != _END:
        cursor.take(4 if previous == _ZIP_LONG_PREVIOUS else 0)
        first = cursor.number()
        if first < _ZIP_STRING_14:
            yield cursor.take(first)
        elif first < _ZIP_STRING_32:
            yield cursor.take((first - _ZIP_STRING_14) << 8 | cursor.number())
        elif first == _ZIP_STRING_32:
            yield cursor.take(int.from_bytes(cursor.take(4)))
        elif first in _ZIPLIST_INTEGER_BYTES:
            yield b"%d" % cursor.number(_ZIPLIST_INTEGER_BYTES[first], is_signed=True)
        elif _ZIP_ZERO <= first < _END:
            yield b"%d" % (first - _ZIP_ZERO)
        else:
            raise bad_format()


def read_intset(data: bytes) -> Iterator[bytes]:
    """Yield integers as text."""
    cursor = Cursor(data)
    width, count = cursor.number(4), cursor.number(4)
    if width not in (2, 4, 8) or len(data) != 8 + width * count:
        raise bad_format()
    for _ in range(count):
        yield b"%d" % cursor.number(width, is_signed=True)


def _element(value: bytes | int) -> bytes:
    if isinstance(value, int):
        long = bytes([_INTEGER_64]) + (value % (1 << 64)).to_bytes(8, "little")
        encoded = bytes([value]) if 0 <= value < _SHORT_STRING else long
    elif len(value) < _INTEGER_13 - _SHORT_STRING:
        encoded = bytes([_SHORT_STRING + len(value)]) + value
    else:
        encoded = bytes([_STRING_32]) + len(value).to_bytes(4, "little") + value
    # The length is read backwards, seven bits at a time, until a byte without its highest bit.
    places = reversed(range(_trailer_bytes(len(encoded))))
    first, *rest = (len(encoded) >> 7 * place & 0x7F for place in places)
    return encoded + bytes([first, *(byte | 0x80 for byte in rest)])


async def listpack(values: Sequence[bytes | int]) -> bytes:
    """Encode a listpack."""
    body = b"".join([_element(value) async for some in Slices(values) for value in some]) + bytes(
        [_END]
    )
    count = min(len(values), 0xFFFF)  # The highest number stands for an unknown one.
    return (6 + len(body)).to_bytes(4, "little") + count.to_bytes(2, "little") + body
