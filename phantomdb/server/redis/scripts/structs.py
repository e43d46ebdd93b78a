"""Lua's `struct`, which converts between values and C's layouts on a 64-bit little-endian machine.

< > !n   byte order and alignment       b h l in   signed integers; in upper case, unsigned
x        a byte of padding              T          a size
f d      floats                         cn s       a string of n bytes; one that ends in zero
"""

import math
import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal

from phantomdb.server.redis.scripts.interpreter import ScriptError, Value
from phantomdb.server.redis.scripts.values import as_number, as_string

_OPTION = re.compile(r"([!ciI])([0-9]{0,9})|(.)", re.DOTALL)
_SIZES = dict(zip("bBhHiIlLTfdxcs!", (1, 1, 2, 2, 4, 4, 8, 8, 8, 4, 8, 1, 1, 0, 8), strict=True))
_INTEGER_BYTES_MAX = 32


@dataclass(frozen=True, slots=True)
class _Field:
    letter: str
    size: int
    order: Literal["little", "big"]
    alignment: int

    def padding(self, at: int) -> int:
        return -at % min(self.size, self.alignment) if self.size and self.letter != "c" else 0

    @property
    def float_format(self) -> str:
        return ("<" if self.order == "little" else ">") + self.letter


def _fields(layout: Value) -> Iterator[_Field]:
    order: Literal["little", "big"] = "little"
    alignment = 1
    for sized, digits, plain in _OPTION.findall(as_string(layout).decode("latin-1")):
        letter = sized or plain
        if letter in "<>":
            order = "little" if letter == "<" else "big"
        elif letter in _SIZES:
            size = int(digits or _SIZES[letter])
            if letter == "!":
                if size.bit_count() != 1:
                    raise ScriptError(f"alignment {size} is not a power of 2")
                alignment = size
            elif letter in "iI" and size > _INTEGER_BYTES_MAX:
                raise ScriptError(f"integral size {size} is larger than limit of 32")
            else:
                yield _Field(letter, size, order, alignment)
        elif letter != " ":
            raise ScriptError(f"invalid format option '{letter}'")


def _packed(field: _Field, value: Value) -> bytes:
    if field.letter in "cs":
        text = as_string(value)
        if len(text) < field.size:
            raise ScriptError("string too short")
        return text[: field.size or None] + b"\0" * (field.letter == "s")
    number = as_number(value)
    if field.letter in "fd":
        try:
            return struct.pack(field.float_format, number)
        except OverflowError:
            return struct.pack(field.float_format, number * math.inf)
    whole = int(number) if math.isfinite(number) else 0
    return (whole % (1 << 8 * min(field.size, 8))).to_bytes(field.size, field.order)


def pack(layout: Value, values: list[Value]) -> bytes:
    """Encode values."""
    packed, rest = bytearray(), iter(values)
    for field in _fields(layout):
        packed += bytes(field.padding(len(packed)))
        packed += b"\0" if field.letter == "x" else _packed(field, next(rest, None))
    return bytes(packed)


def unpack(layout: Value, data: bytes, position: int) -> list[Value]:
    """Decode values from a position, which counts from 1. The next position follows them."""
    if position < 1:
        raise ScriptError("offset must be 1 or greater")
    values: list[Value] = []
    at = position - 1
    for field in _fields(layout):
        at, size = at + field.padding(at), field.size
        if field.letter == "s" and (size := data.find(b"\0", at) + 1 - at) <= 0:
            raise ScriptError("unfinished string in data")
        if field.letter == "c" and not size:
            if not values or not isinstance(length := values.pop(), float) or length % 1:
                raise ScriptError("format 'c0' needs a previous size")
            size = int(length)
        if not 0 <= size <= len(data) - at:
            raise ScriptError("data string too short")
        part, at = data[at : at + size], at + size
        if field.letter in "cs":
            values.append(part if field.letter == "c" else part[:-1])
        elif field.letter in "fd":
            values.append(struct.unpack(field.float_format, part)[0])
        elif field.letter != "x":
            values.append(float(int.from_bytes(part, field.order, signed=field.letter.islower())))
    return [*values, at + 1]


def size_of(layout: Value) -> int:
    """Return the bytes of a layout."""
    size_bytes = 0
    for field in _fields(layout):
        if field.letter in "cs" and not field.size:
            raise ScriptError("options 's' and 'c0' have no fixed size")
        size_bytes += field.padding(size_bytes) + field.size
    return size_bytes
