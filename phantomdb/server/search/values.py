"""JSON, and strict readers for the values in a request."""

import re
import struct
import sys
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from typing import Any

import msgspec

from phantomdb.base.nesting import is_nested_deeper
from phantomdb.server.search.errors import SearchError, illegal, malformed

Json = dict[str, Any]
Scalar = str | int | float | bool
LONG_MIN, LONG_MAX = -(1 << 63), (1 << 63) - 1
HALF_MAX = 65_504
INT_MAX = (1 << 31) - 1
#: The nesting of a client's JSON. It leaves room for callers below Python's recursion limit.
DEPTH_MAX = 900

_UNITS_MS = {"nanos": 1e-6, "micros": 1e-3, "ms": 1, "s": 1e3, "m": 6e4, "h": 3.6e6, "d": 8.64e7}
_DURATION = re.compile(r"([0-9]{1,12})(nanos|micros|ms|s|m|h|d)")
#: How much of a bad value an error message repeats.
_SHOWN_MAX = 100
_REAL_MAX = sys.float_info.max


def loads(text: bytes | str) -> Any:
    """Parse JSON; raises a 400."""
    try:
        return msgspec.json.decode(text)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise SearchError(400, "json_parse_exception", f"invalid JSON: {error}") from None


def loads_untrusted(text: bytes) -> Any:
    """Parse a client's JSON; raises a 400, also if it has more than `DEPTH_MAX` levels."""
    if is_nested_deeper(text, DEPTH_MAX):
        message = f"invalid JSON: it is nested more than {DEPTH_MAX} deep"
        raise SearchError(400, "json_parse_exception", message)
    return loads(text)


def typed[T](value: object, kind: type[T]) -> T:
    """Return JSON of our own, as text or parsed, as a dataclass."""
    if isinstance(value, bytes):
        return msgspec.json.decode(value, type=kind)
    return msgspec.convert(value, kind)


def dumps(value: object, *, is_pretty: bool = False) -> bytes:
    """Encode JSON; raises a 400 for a value of the caller's that is nested too deeply."""
    try:
        encoded = msgspec.json.encode(value)
    except (ValueError, RecursionError) as error:
        raise illegal(f"the value cannot be written as JSON: {error}") from None
    return indented(encoded) if is_pretty else encoded


def indented(encoded: bytes) -> bytes:
    """Indent JSON for a reader, without changing its values."""
    return msgspec.json.format(encoded, indent=2) + b"\n"


def raw(text: bytes | str) -> object:
    """Wrap text that is JSON already, so that `dumps` copies it unchanged."""
    return msgspec.Raw(text)


def raw_text(value: object) -> memoryview | None:
    """Return the JSON in a value that `raw` has made; `None` for any other."""
    return memoryview(value) if isinstance(value, msgspec.Raw) else None


def split(text: memoryview) -> object:
    """Parse only the outermost level of valid JSON. Its members or elements stay `raw`."""
    outermost = dict[str, msgspec.Raw] | list[msgspec.Raw] | Scalar | None
    return msgspec.json.decode(text, type=outermost)


def shown(value: object) -> str:
    """Return a short form of a value, for an error message."""
    if isinstance(value, dict | list):
        return "an object" if isinstance(value, dict) else "an array"
    return (value if isinstance(value, str) else dumps(value).decode())[:_SHOWN_MAX]


def members(value: object, what: str, known: Collection[str] | None = None) -> Json:
    """Return an object, which may have only `known` keys if those are given."""
    if not isinstance(value, dict):
        raise malformed(f"[{what}] must be an object, but is [{shown(value)}]")
    if known is not None:
        for key in value:
            if key not in known:
                raise malformed(f"[{what}] unknown or unsupported key [{shown(key)}]")
    return value


def only_member(value: object, what: str) -> tuple[str, Any]:
    """Return the key and value of an object with one member."""
    found = members(value, what)
    if len(found) != 1:
        raise malformed(f"[{what}] must have exactly one key, but has {len(found)}")
    return next(iter(found.items()))


def required(body: Json, key: str, what: str) -> Any:
    """Return a member that must be present."""
    if body.get(key) is None:
        raise illegal(f"[{what}] requires [{key}]")
    return body[key]


def array(value: object, what: str, most: int) -> list[Any]:
    """Return an array of at most `most` elements."""
    if not isinstance(value, list):
        raise malformed(f"[{what}] must be an array, but is [{shown(value)}]")
    if len(value) > most:
        raise illegal(f"[{what}] has {len(value)} elements, but at most {most} are allowed")
    return value


def one_or_many(value: object, what: str, most: int) -> list[Any]:
    """Like `array`, but a single value counts as an array of one."""
    return array(value if isinstance(value, list) else [value], what, most)


def scalar(value: object, what: str) -> Scalar:
    """Return a string, number or boolean."""
    if not isinstance(value, Scalar):
        raise malformed(f"[{what}] must be a string, number or boolean, but is [{shown(value)}]")
    return value


def text(value: object, what: str) -> str:
    """Return a scalar as text."""
    if isinstance(value, bool):
        return "true" if value else "false"
    return value if isinstance(value, str) else dumps(scalar(value, what)).decode()


def choice(value: object, what: str, known: Collection[str]) -> str:
    """Return one of some lower-case words."""
    word = text(value, what).lower()
    if word not in known:
        raise illegal(f"[{what}] must be one of [{', '.join(known)}], but is [{shown(value)}]")
    return word


def boolean(value: object, what: str) -> bool:
    """Return a boolean. An empty string is true, as a URL parameter without a value is."""
    return value == "" or choice(value, what, ("true", "false")) == "true"


def flag(body: Json, key: str, *, default: bool = False) -> bool:
    """Return a boolean member."""
    return boolean(body[key], key) if key in body else default


def number(value: object, what: str) -> int | float:
    """Return a finite number, which may be given as a string. Long integers stay exact."""
    if type(value) is int and LONG_MIN <= value <= LONG_MAX:
        return value
    found = value
    if isinstance(value, str) and len(value) < _SHOWN_MAX and "_" not in value:
        with suppress(ValueError):
            found = float(value)
            found = int(value)
    if isinstance(found, bool) or not isinstance(found, int | float) or not abs(found) <= _REAL_MAX:
        raise illegal(f"[{what}] must be a number, but is [{shown(value)}]")
    return found


def integer(value: object, what: str, least: int = 0, most: int = INT_MAX) -> int:
    """Return a whole number within bounds."""
    found = number(value, what)
    if found != int(found) or not least <= found <= most:
        raise illegal(f"[{what}] must be an integer from {least} to {most}, but is [{found}]")
    return int(found)


def duration_ms(value: object, what: str) -> float:
    """Return a duration such as `30s`."""
    if found := _DURATION.fullmatch(text(value, what)):
        return int(found[1]) * _UNITS_MS[found[2]]
    raise illegal(f"[{what}] must be a number with a unit (ms, s, m, h, d), not [{shown(value)}]")


def single_precision(value: float) -> float:
    """Round to the nearest 32-bit float. Larger values stay as they are."""
    try:
        return float(struct.unpack("<f", struct.pack("<f", value))[0])
    except OverflowError:
        return value


def half_precision(value: float) -> float:
    """Round to the nearest 16-bit float. Larger values stay as they are."""
    try:
        return float(struct.unpack("<e", struct.pack("<e", value))[0])
    except OverflowError:
        return value


def shortest_single(value: float) -> float:
    """Return the number with the fewest digits that rounds to a 32-bit float."""
    numbers = (float(f"{value:.{digits}g}") for digits in range(6, 18))
    return next((number for number in numbers if single_precision(number) == value), value)


def java_double(value: float) -> str:
    """Format a number as Java does, for keys: `1.0`, `1.0E10`."""
    if value == 0 or 1e-3 <= abs(value) < 1e7:  # noqa: PLR2004
        return repr(float(value))
    texts = (f"{value:.{digits}e}" for digits in range(1, 17))
    mantissa, exponent = next(text for text in texts if float(text) == value).split("e")
    return f"{mantissa}E{int(exponent)}"


def is_match(pattern: str, name: str) -> bool:
    """Whether a name matches a pattern in which `*` stands for any text. Takes linear time."""
    return has_parts(name, pattern.split("*")) if "*" in pattern else pattern == name


def select(patterns: Iterable[str], names: Collection[str]) -> list[str]:
    """Return the names that patterns select, sorted. `_all` is `*`, and `-pattern` removes some."""
    found: set[str] = set()
    for given in patterns:
        pattern = "*" if given == "_all" else given.removeprefix("-")
        candidates = names if "*" in pattern else [pattern] * (pattern in names)
        matches = {candidate for candidate in candidates if is_match(pattern, candidate)}
        found = found - matches if given.startswith("-") else found | matches
    return sorted(found)


def has_parts(name: str, parts: Sequence[str]) -> bool:
    """Whether a name matches a pattern that was split at its one or more stars."""
    first, last = parts[0], parts[-1]
    at, end = len(first), len(name) - len(last)
    if at > end or not name.startswith(first) or not name.endswith(last):
        return False
    for part in parts[1:-1]:
        at = name.find(part, at, end)
        if at < 0:
            return False
        at += len(part)
    return True
