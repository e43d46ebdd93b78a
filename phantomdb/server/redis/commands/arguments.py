"""Parses arguments as strictly as Redis does, and raises its errors."""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from fractions import Fraction

from phantomdb.server.redis.limits import (
    DATABASES,
    INT_MAX,
    INT_MIN,
    KEY_BYTES_MAX,
    STRING_BYTES_MAX,
    VALUE_BYTES_MAX,
)
from phantomdb.server.redis.patterns import Matcher, matcher
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.store.tables import PAGE_ROWS

NOT_INTEGER = "value is not an integer or out of range"
NOT_FLOAT = "value is not a valid float"
NOT_POSITIVE = "value is out of range, must be positive"
#: A cursor is this many leading bytes of a hash, so that clients can hold it in a double.
CURSOR_BYTES = 6

_INTEGER = re.compile(rb"0|-?[1-9][0-9]{0,18}").fullmatch
_DECIMAL = re.compile(rb"[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]{1,4})?").fullmatch
_INFINITY = re.compile(rb"[+-]?inf(inity)?", re.IGNORECASE).fullmatch
_CURSOR = re.compile(rb"[+-]?[0-9]{1,20}").fullmatch
_NUMBER_BYTES_MAX = 4_000
#: INCRBYFLOAT computes in x86's long double: 64 bits of mantissa, and 17 decimals are shown.
_MANTISSA_BITS = 64
_DECIMALS = 17
#: Smaller than the type's range, so that each result is short enough to be read again.
_LONG_DOUBLE_MAX = 10**3_900


def syntax_error() -> ReplyError:
    """Return the error for an unknown or misplaced option."""
    return ReplyError("ERR syntax error")


def integer(text: bytes, message: str = NOT_INTEGER, *, least: int = INT_MIN) -> int:
    """Parse a 64-bit integer in its shortest form."""
    if _INTEGER(text) and least <= (number := int(text)) <= INT_MAX:
        return number
    raise ReplyError(f"ERR {message}")


def checked_sum(number: int, increment: int) -> int:
    """Add 64-bit integers."""
    if not INT_MIN <= number + increment <= INT_MAX:
        raise ReplyError("ERR increment or decrement would overflow")
    return number + increment


def double(text: bytes, message: str = NOT_FLOAT) -> float:
    """Parse a double, which may be infinite."""
    if len(text) <= _NUMBER_BYTES_MAX and (
        _INFINITY(text) or (_DECIMAL(text) and math.isfinite(float(text)))
    ):
        return float(text)
    raise ReplyError(f"ERR {message}")


def long_double(text: bytes, message: str = NOT_FLOAT) -> Fraction | None:
    """Parse a long double; `None` is infinite."""
    if _INFINITY(text):
        return None
    if len(text) > _NUMBER_BYTES_MAX or not _DECIMAL(text):
        raise ReplyError(f"ERR {message}")
    return _rounded(Fraction(text.decode()))


def long_double_sum(first: Fraction | None, second: Fraction | None) -> bytes:
    """Add long doubles, and format the sum without an exponent or trailing zeros."""
    if first is None or second is None or abs(first + second) > _LONG_DOUBLE_MAX:
        raise ReplyError("ERR increment would produce NaN or Infinity")
    scaled = round(_rounded(first + second) * 10**_DECIMALS)
    whole, decimals = divmod(abs(scaled), 10**_DECIMALS)
    text = b"%b%d.%017d" % (b"-" if scaled < 0 else b"", whole, decimals)
    return text.rstrip(b"0").removesuffix(b".")


def _rounded(number: Fraction) -> Fraction:
    bits = number.numerator.bit_length() - number.denominator.bit_length()
    bits += abs(number) >= Fraction(2) ** bits
    unit = Fraction(2) ** (bits - _MANTISSA_BITS)
    return round(number / unit) * unit


def timeout_s(text: bytes) -> float:
    """Parse the timeout of a blocking command; 0 is infinite."""
    seconds = double(text, "timeout is not a float or out of range")
    if seconds < 0:
        raise ReplyError("ERR timeout is negative")
    if seconds * 1_000 > INT_MAX:
        raise ReplyError("ERR timeout is out of range")
    return seconds or math.inf


def database(text: bytes) -> int:
    """Parse a database's number."""
    if not 0 <= (number := integer(text)) < DATABASES:
        raise ReplyError("ERR DB index is out of range")
    return number


def index_range(start: int, stop: int, length: int) -> range:
    """Return the indexes from `start` to `stop` inclusive; negative ones count from the end."""
    start = max(start + length, 0) if start < 0 else start
    stop = stop + length if stop < 0 else min(stop, length - 1)
    return range(start, stop + 1) if start <= stop else range(0)


def check_values(values: Sequence[bytes]) -> None:
    """Refuse values that do not fit a row."""
    check_length(max(map(len, values), default=0))


def check_length(length: int, most: int = VALUE_BYTES_MAX) -> None:
    """Refuse a value's length if it does not fit a row."""
    if length > most:
        raise ReplyError(f"ERR string exceeds maximum allowed size ({most} bytes)")


def check_string(length: int) -> None:
    """Refuse the length of a key's string if it does not fit a row."""
    check_length(length, STRING_BYTES_MAX)


def check_fields(fields: Sequence[bytes]) -> None:
    """Refuse fields or members that do not fit a row."""
    check_length(max(map(len, fields), default=0))


def check_names(names: Sequence[bytes]) -> None:
    """Refuse names of channels, consumer groups or consumers that are longer than a key may be."""
    if max(map(len, names), default=0) > KEY_BYTES_MAX:
        raise ReplyError(f"ERR name is longer than {KEY_BYTES_MAX} bytes")


def multi_pop(args: list[bytes], ends: tuple[bytes, bytes]) -> tuple[list[bytes], bytes, int]:
    """Parse `numkeys key.. END [COUNT count]` into the keys, the end and the count."""
    keys = integer(args[0], "numkeys should be greater than 0", least=1)
    match [word.lower() for word in args[1 + keys :]]:
        case [end] if end in ends:
            return args[1 : 1 + keys], end, 1
        case [end, b"count", text, *rest] if end in ends:
            count = integer(text, "count should be greater than 0", least=1)
            if not rest:
                return args[1 : 1 + keys], end, count
    raise syntax_error()


def cursor(text: bytes) -> bytes:
    """Parse a cursor into the start of a hash."""
    if not _CURSOR(text) or abs(int(text)) >> 64:
        raise ReplyError("ERR invalid cursor")
    return (int(text) % (1 << 8 * CURSOR_BYTES)).to_bytes(CURSOR_BYTES)


@dataclass(slots=True)
class ScanOptions:
    """The options of SCAN and its relatives."""

    count: int = 10
    matches: Matcher = lambda _: True
    type_name: bytes | None = None

    @classmethod
    def parse(cls, words: list[bytes], *, has_type: bool = False) -> ScanOptions:
        """Parse the words after the cursor."""
        options = cls()
        for at in range(0, len(words), 2):
            match [words[at].lower(), *words[at + 1 : at + 2]]:
                case [b"count", count]:
                    options.count = min(integer(count), PAGE_ROWS)
                    if options.count < 1:
                        raise syntax_error()
                case [b"match", pattern]:
                    options.matches = matcher(pattern)
                case [b"type", name] if has_type:
                    options.type_name = name.lower()
                case _:
                    raise syntax_error()
        return options
