"""The functions of Lua's libraries that Python computes within the script's own process."""

import math
import operator
from collections.abc import Callable
from functools import reduce

from phantomdb.server.redis.scripts import cmsgpack, structs
from phantomdb.server.redis.scripts.interpreter import ScriptError, Value
from phantomdb.server.redis.scripts.messages import sha1_of
from phantomdb.server.redis.scripts.values import as_number, as_string, decode_json, encode_json

_BITS = 32
_MASK = (1 << _BITS) - 1
_FOLDS = {b"band": operator.and_, b"bor": operator.or_, b"bxor": operator.xor}


def _signed(number: int) -> int:
    return (number & _MASK) - ((number >> _BITS - 1 & 1) << _BITS)


def _rotated(number: int, by: int) -> int:
    return number << by | number >> _BITS - by


_SHIFTS: dict[bytes, Callable[[int, int], int]] = {
    b"lshift": operator.lshift,
    b"rshift": operator.rshift,
    b"arshift": lambda number, by: _signed(number) >> by,
    b"rol": _rotated,
    b"ror": lambda number, by: _rotated(number, _BITS - by),
}


def _integer(value: Value) -> int:
    number = as_number(value)
    return round(number) if math.isfinite(number) else 0


def _bit(name: bytes, numbers: list[int]) -> Value:
    """Run a function of LuaBitOp, on numbers of 32 bits."""
    match name, numbers:
        case b"tobit", [number, *_]:
            return _signed(number)
        case b"bnot", [number, *_]:
            return _signed(~number)
        case b"bswap", [number, *_]:
            return int.from_bytes(number.to_bytes(4), "little", signed=True)
        case b"tohex", [number, *rest]:
            digits = _signed(rest[0]) if rest else 8
            text = (b"%08X" if digits < 0 else b"%08x") % number
            return text[max(0, 8 - abs(digits)) :]
        case _, [_, *_] if name in _FOLDS:
            return _signed(reduce(_FOLDS[name], numbers))
        case _, [number, by, *_] if name in _SHIFTS:
            return _signed(_SHIFTS[name](number, by % _BITS))
        case _:
            raise ScriptError(f"too few arguments for bit.{name.decode()}")


def compute(library: bytes, name: bytes, arguments: list[Value]) -> list[Value]:
    """Return the results of a function. Raises `ScriptError`."""
    if library == b"bit":
        return [_bit(name, [_integer(it) & _MASK for it in arguments])]
    match library, name, arguments:
        case b"cjson", b"encode", [value]:
            return [encode_json(value)]
        case b"cjson", b"decode", [text]:
            return [decode_json(as_string(text))]
        case b"redis", b"sha1hex", [text]:
            return [sha1_of(as_string(text)).encode()]
        case b"cmsgpack", b"pack", [_, *_]:
            return [cmsgpack.pack(arguments)]
        case b"cmsgpack", b"unpack", [data, *_]:
            return cmsgpack.unpack(as_string(data))[1]
        case b"cmsgpack", b"unpack_one", [data, *rest]:
            return compute(library, b"unpack_limit", [data, 1, *rest])
        case b"cmsgpack", b"unpack_limit", [data, limit, *rest]:
            offset = _integer(rest[0]) if rest else 0
            following, values = cmsgpack.unpack(as_string(data), offset, _integer(limit))
            return [following, *values]
        case b"struct", b"pack", [layout, *values]:
            return [structs.pack(layout, values)]
        case b"struct", b"unpack", [layout, data, *rest]:
            return structs.unpack(layout, as_string(data), _integer(rest[0]) if rest else 1)
        case b"struct", b"size", [layout, *_]:
            return [structs.size_of(layout)]
        case _:
            raise ScriptError("wrong number or type of arguments")
