"""Lua's `cmsgpack`, which gives the same bytes as Redis's. Only this module imports msgpack.

Lua's strings are any bytes, and travel as MessagePack's `str`. The library takes that for UTF-8, so
other bytes pass through it as surrogates. Redis refuses `bin` and `ext`.
"""

import math
from collections.abc import Iterator

from msgpack import OutOfData, Packer, Unpacker, unpackb

from phantomdb.server.redis.limits import INT_MAX, INT_MIN, SCRIPT_VALUES_MAX
from phantomdb.server.redis.scripts.interpreter import Key, ScriptError, Value

#: Tables that are nested deeper are packed as nil.
_PACKED_DEPTH_MAX = 16
_DEPTH_MAX = 100
_ANY_BYTES = "surrogateescape"
_BAD_FORMAT = "Bad data format in input."
#: The largest finite float of 32 bits.
_SINGLE_MAX = (2 - 2**-23) * 2**127
_PACKER, _SINGLE_PACKER = Packer(unicode_errors=_ANY_BYTES), Packer(use_single_float=True)


def _pack_number(number: float) -> bytes:
    """Encode a number in the shortest form that holds it exactly."""
    if INT_MIN <= number <= INT_MAX and number == int(number):
        return bytes(_PACKER.pack(int(number)))
    number = float(number)
    if abs(number) <= _SINGLE_MAX or math.isinf(number):
        single: bytes = _SINGLE_PACKER.pack(number)
        if unpackb(single) == number:
            return single
    return bytes(_PACKER.pack(number))


def _parts(value: Value, depth: int) -> Iterator[bytes]:
    match value:
        case bool():
            yield _PACKER.pack(value)
        case bytes():
            yield _PACKER.pack(value.decode(errors=_ANY_BYTES))
        case int() | float():
            yield _pack_number(value)
        case dict() if depth < _PACKED_DEPTH_MAX:
            if all(at + 1 in value for at in range(len(value))):
                yield _PACKER.pack_array_header(len(value))
                inner = [value[at + 1] for at in range(len(value))]
            else:
                yield _PACKER.pack_map_header(len(value))
                inner = [it for pair in value.items() for it in pair]
            for element in inner:
                yield from _parts(element, depth + 1)
        case _:
            yield _PACKER.pack(None)


def _as_value(decoded: object, depth: int) -> Value:
    if depth > _DEPTH_MAX:
        raise ScriptError(f"MessagePack is nested deeper than {_DEPTH_MAX} levels.")
    match decoded:
        case None | bool():
            return decoded
        case int() | float():
            return float(decoded)
        case str():
            return decoded.encode(errors=_ANY_BYTES)
        case list():
            return [_as_value(it, depth + 1) for it in decoded]
        case dict():
            return {_as_key(key): _as_value(it, depth + 1) for key, it in decoded.items()}
        case _:
            raise ScriptError(_BAD_FORMAT)


def _as_key(decoded: object) -> Key:
    key = _as_value(decoded, 0)
    if not isinstance(key, bytes | int | float) or key != key:  # noqa: PLR0124 - NaN
        raise ScriptError("A key of a map must be a string or a number.")
    return key


def pack(values: list[Value]) -> bytes:
    """Encode values, one after the other."""
    return b"".join(part for value in values for part in _parts(value, 0))


def unpack(data: bytes, offset: int = 0, limit: int | None = None) -> tuple[int, list[Value]]:
    """Decode values. Return the offset after them, which is -1 at the end, and the values."""
    if not 0 <= offset <= len(data) or (limit or 0) < 0:
        raise ScriptError(
            f"Invalid request to unpack with offset of {offset} and limit of {limit}."
        )
    rest, values = memoryview(data)[offset:], list[Value]()
    reader = Unpacker(
        unicode_errors=_ANY_BYTES, strict_map_key=False, max_array_len=SCRIPT_VALUES_MAX
    )
    reader.feed(rest)
    try:
        while reader.tell() < len(rest) and len(values) != limit:
            values.append(_as_value(reader.unpack(), 0))
    except OutOfData as error:
        raise ScriptError("Missing bytes in input.") from error
    except (ValueError, TypeError) as error:
        raise ScriptError(_BAD_FORMAT) from error
    return offset + reader.tell() if reader.tell() < len(rest) else -1, values
