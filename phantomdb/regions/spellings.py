"""Normal forms of values that have several texts, such as 1.0 and 1.00, or Ann and ann. Pure.

The link identifies a row by the normal form of its key. That is itself a text of the value, so
statements can search by it. Rows keep the texts that the application wrote.

The input is the server's output. A text of another type, as from before a rewrite, raises nothing.
"""

import json
import re
from collections.abc import Callable, Iterable

from phantomdb.regions.datatypes import DataType, Spelling
from phantomdb.regions.resolution import Encoded

_QUOTED = r'"(?:[^"\\]|\\.|"")*"'
#: The items of an array after its optional bounds, and the fields of a row.
_ELEMENT = re.compile(rf"(?<=[{{,])(?:{_QUOTED}|[^{{}},]+)", re.DOTALL)
_FIELD = re.compile(rf"(?<=[(,])(?:{_QUOTED}|[^(),]*)(?=[,)])", re.DOTALL)
_ESCAPE = re.compile(r'[\\"](.)', re.DOTALL)
#: Strings are matched only in order to skip the digits within them.
_NUMBER = re.compile(rf"{_QUOTED}|(-?\d+(?:\.\d+)?)(e[-+]?\d+)?")
_INTERVAL_UNITS = re.compile(r"([-+]?\d+) (year|mon|day)")
_INTERVAL_TIME = re.compile(r"(-?)(\d+):(\d+):(\d+)(?:\.(\d+))?")
_HOUR_US = 3_600_000_000
#: The lengths by which intervals compare.
_UNIT_US = {"year": 360 * 24 * _HOUR_US, "mon": 30 * 24 * _HOUR_US, "day": 24 * _HOUR_US}
_INT_LIMIT = 2**31


def encode(types: Iterable[DataType], texts: Iterable[str | None]) -> Encoded:
    """Encode the values of a key, so that equal keys give equal strings."""
    return json.dumps(
        [text and normalize(datatype, text) for datatype, text in zip(types, texts, strict=True)]
    )


def normalize(datatype: DataType, text: str) -> str:
    """Return the one text that stands for all values equal to this one."""
    return text if datatype.has_fixed_text else map_scalars(datatype, text, _normalize_scalar)


def map_scalars(datatype: DataType, text: str, change: Callable[[DataType, str], str]) -> str:
    """Apply `change` to each scalar in a value, at any depth of arrays and rows, except NULLs."""
    if element := datatype.element:
        return _ELEMENT.sub(
            lambda match: match[0] if match[0] == "NULL" else _map_item(element, match[0], change),
            text,
        )
    if not datatype.parts:
        return change(datatype, text)
    fields = zip(datatype.parts, _FIELD.findall(text), strict=False)
    return "(" + ",".join(item and _map_item(part, item, change) for part, item in fields) + ")"


def _map_item(datatype: DataType, item: str, change: Callable[[DataType, str], str]) -> str:
    text = _ESCAPE.sub(r"\1", item[1:-1]) if item.startswith('"') else item
    return '"' + re.sub(r'["\\]', r"\\\g<0>", map_scalars(datatype, text, change)) + '"'


def _normalize_scalar(datatype: DataType, text: str) -> str:
    match datatype.spelling:
        case Spelling.CASE:
            return text.translate(datatype.lower_case)
        case Spelling.PADDING:
            return text.rstrip(" ")
        case Spelling.ZEROS:
            return _NUMBER.sub(_normalize_number, text)
        case Spelling.UNITS:
            return _normalize_interval(text)
        case _:
            return text


def _normalize_number(found: re.Match[str]) -> str:
    digits, exponent = found.groups()
    if digits is None or exponent:
        return found[0]
    if "." in digits:
        digits = digits.rstrip("0").removesuffix(".")
    return "0" if digits == "-0" else digits


def _normalize_interval(text: str) -> str:
    total_us = sum(int(count) * _UNIT_US[unit] for count, unit in _INTERVAL_UNITS.findall(text))
    for minus, hours, minutes, seconds, fraction in _INTERVAL_TIME.findall(text):
        whole_s = (int(hours) * 60 + int(minutes)) * 60 + int(seconds)
        total_us += int(f"{minus}{whole_s}{fraction:0<6}")

    # The largest units take all that they can hold, since a type's modifier cuts off small ones.
    sign = "-" if total_us < 0 else ""
    most = _INT_LIMIT if sign else _INT_LIMIT - 1
    rest_us, parts = abs(total_us), []
    for unit in ("mon", "day"):
        count = min(rest_us // _UNIT_US[unit], most)
        rest_us -= count * _UNIT_US[unit]
        parts.append(f"{sign}{count} {unit}")
    hours, rest_us = divmod(rest_us, _HOUR_US)
    return f"{' '.join(parts)} {sign}{hours} hour {sign}{rest_us} microsecond"
