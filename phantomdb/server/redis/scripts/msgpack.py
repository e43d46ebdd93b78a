"""Lua's `cmsgpack`, which gives the same bytes as Redis's.

Lua's strings are any bytes, and travel as MessagePack's `str`. Libraries either validate those as
UTF-8 or leave out the form `str 8`, so the codec is here.
"""

import struct

from phantomdb.server.redis.limits import INT_MAX, INT_MIN
from phantomdb.server.redis.scripts.interpreter import Key, ScriptError, Value

#: Tables that are nested deeper are packed as nil.
_PACKED_DEPTH_MAX = 16
_DEPTH_MAX = 100
_NIL, _FALSE, _TRUE, _FLOAT, _DOUBLE = 0xC0, 0xC2, 0xC3, 0xCA, 0xCB
_CONSTANTS = {_NIL: None, _FALSE: False, _TRUE: True}
_UNSIGNED = {0xCC: ">B", 0xCD: ">H", 0xCE: ">I", 0xCF: ">Q"}
_SIGNED = {0xD0: ">b", 0xD1: ">h", 0xD2: ">i", 0xD3: ">q"}
_NUMBERS = _UNSIGNED | _SIGNED | {_FLOAT: ">f", _DOUBLE: ">d"}
#: For each container, the codes that include a length, and those that one follows.
_STRINGS = range(0xA0, 0xC0), {0xD9: ">B", 0xDA: ">H", 0xDB: ">I"}
_ARRAYS = range(0x90, 0xA0), {0xDC: ">H", 0xDD: ">I"}
_MAPS = range(0x80, 0x90), {0xDE: ">H", 0xDF: ">I"}
#: The integers that are their own code.
_SMALL = range(-32, 128)


def _shortest(number: float, formats: dict[int, str]) -> bytes:
    """Encode a number in the first format that holds it exactly, or else in the last."""
    for code, form in formats.items():
        try:
            packed = bytes([code]) + struct.pack(form, number)
        except (struct.error, OverflowError):
            continue
        if struct.unpack_from(form, packed, 1)[0] == number:
            break
    return packed


def _head(length: int, codes: tuple[range, dict[int, str]]) -> bytes:
    return bytes([codes[0][length]]) if length < len(codes[0]) else _shortest(length, codes[1])


def _pack(value: Value, depth: int) -> bytes:
    match value:
        case bool():
            return bytes([_TRUE if value else _FALSE])
        case bytes():
            return _head(len(value), _STRINGS) + value
        case int() | float() if INT_MIN <= value <= INT_MAX and value == int(value):
            if (number := int(value)) in _SMALL:
                return number.to_bytes(signed=True)
            return _shortest(number, _SIGNED if number < 0 else _UNSIGNED)
        case int() | float():
            return _shortest(float(value), {_FLOAT: ">f", _DOUBLE: ">d"})
        case dict() if depth < _PACKED_DEPTH_MAX:
            if all(at + 1 in value for at in range(len(value))):
                elements = (_pack(value[at + 1], depth + 1) for at in range(len(value)))
                return _head(len(value), _ARRAYS) + b"".join(elements)
            pairs = (_pack(key, depth + 1) + _pack(it, depth + 1) for key, it in value.items())
            return _head(len(value), _MAPS) + b"".join(pairs)
        case _:
            return bytes([_NIL])


class _Reader:
    def __init__(self, data: bytes, at: int) -> None:
        self._data = data
        self.at = at

    def value(self, depth: int = 0) -> Value:
        if depth > _DEPTH_MAX:
            raise ScriptError(f"MessagePack is nested deeper than {_DEPTH_MAX} levels.")
        [code] = self._take(1)
        if (small := code - 256 * (code >> 7)) in _SMALL:
            return small
        if code in _CONSTANTS:
            return _CONSTANTS[code]
        if code in _NUMBERS:
            return self._number(_NUMBERS[code])
        if (length := self._length(code, _STRINGS)) is not None:
            return self._take(length)
        if (length := self._length(code, _ARRAYS)) is not None:
            return [self.value(depth + 1) for _ in range(length)]
        if (length := self._length(code, _MAPS)) is not None:
            return {self._key(depth + 1): self.value(depth + 1) for _ in range(length)}
        raise ScriptError("Bad data format in input.")

    def _key(self, depth: int) -> Key:
        key = self.value(depth)
        if not isinstance(key, bytes | int | float) or key != key:  # noqa: PLR0124 - NaN
            raise ScriptError("A key of a map must be a string or a number.")
        return key

    def _length(self, code: int, codes: tuple[range, dict[int, str]]) -> int | None:
        if code in codes[0]:
            return code - codes[0].start
        return int(self._number(codes[1][code])) if code in codes[1] else None

    def _number(self, form: str) -> float:
        return float(struct.unpack(form, self._take(struct.calcsize(form)))[0])

    def _take(self, size_bytes: int) -> bytes:
        self.at += size_bytes
        if self.at > len(self._data):
            raise ScriptError("Missing bytes in input.")
        return self._data[self.at - size_bytes : self.at]


def pack(values: list[Value]) -> bytes:
    """Encode values, one after the other."""
    return b"".join(_pack(value, 0) for value in values)


def unpack(data: bytes, offset: int = 0, limit: int | None = None) -> tuple[int, list[Value]]:
    """Decode values. Return the offset after them, which is -1 at the end, and the values."""
    if not 0 <= offset <= len(data) or (limit or 0) < 0:
        raise ScriptError(
            f"Invalid request to unpack with offset of {offset} and limit of {limit}."
        )
    reader, values = _Reader(data, offset), list[Value]()
    while reader.at < len(data) and len(values) != limit:
        values.append(reader.value())
    return reader.at if reader.at < len(data) else -1, values
