"""Numbers, dates and truth values as people spell them, and the form that COPY takes.

Some spellings depend on a *convention*: the decimal mark, or the order of day and month. A reader
takes a value and a convention, and returns the value for COPY, or `None` if it cannot be one.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date
from functools import lru_cache

#: Texts that mean NULL in a column of numbers, dates or truth values.
MISSING = frozenset(("", "null", "\\n", "na", "n/a", "#n/a", "none", "-"))
TEXTS = frozenset(("text", "varchar", "bpchar"))
INTEGERS = frozenset(("int2", "int4", "int8"))
_TRUTH = dict.fromkeys(("true", "t", "yes", "y", "on", "1"), "t") | dict.fromkeys(
    ("false", "f", "no", "n", "off", "0"), "f"
)
_NOT_FINITE = frozenset(("nan", "inf", "-inf", "infinity", "-infinity"))
_MONTHS = (
    "january", "february", "march", "april", "may", "june",
    "july", "august", "september", "october", "november", "december",
)  # fmt: skip
#: Two-digit years below this are of the 21st century, as in PostgreSQL.
_CENTURY_TURN = 70
_SHORT_YEAR_DIGITS = 2


def _number_pattern(mark: str, group: str) -> re.Pattern[str]:
    thousands = (
        rf"[1-9]\d{{0,2}}(?P<group>[{group}' \u2019\u00a0\u202f])(?:\d{{2,3}}(?P=group))*\d{{3}}"
    )
    return re.compile(
        rf"(?P<sign>[-+]?)(?P<whole>\d*|{thousands})(?:[{mark}](?P<fraction>\d*))?"
        r"(?P<exponent>[eE][-+]?\d+)?",
        re.ASCII,
    )


_PLAIN_DECIMAL = re.compile(r"-?\d+\.\d+", re.ASCII)
_NUMBERS = {".": _number_pattern(".", ","), ",": _number_pattern(",", ".")}
_TIME = (
    r"(?:(?:T|,?\s+)(?P<time>\d{1,2}:\d\d(?::\d\d(?:[.,]\d+)?)?(?:\s*[AP]M)?)"
    r"\s*(?P<zone>Z|UTC|[-+]\d\d(?::?\d\d)?)?)?"
)
_DATES = [
    re.compile(form + _TIME, re.IGNORECASE)
    for form in (
        r"(?P<y>\d{4})[-/.](?P<m>\d\d?)[-/.](?P<d>\d\d?)",
        r"(?P<a>\d\d?)[-/.](?P<b>\d\d?)[-/.](?P<c>\d{4}|\d\d)",
        r"(?P<d>\d\d?)(?:st|nd|rd|th|\.)?[- ](?P<m>[a-z]{3,9})\.?,?[- ](?P<y>\d{4}|\d\d)",
        r"(?P<m>[a-z]{3,9})\.? (?P<d>\d\d?)(?:st|nd|rd|th)?,? (?P<y>\d{4})",
        r"(?P<y>\d{4})(?P<m>\d\d)(?P<d>\d\d)",
    )
]


def read_number(text: str, mark: str) -> str | None:
    """Read a number whose decimal mark is `mark`. Thousands may be grouped."""
    if (text.isdigit() and text.isascii()) or text.lower() in _NOT_FINITE:
        return text
    if mark == "." and _PLAIN_DECIMAL.fullmatch(text):
        return text
    text = text.replace("\u2212", "-")
    if text.startswith("(") and text.endswith(")"):  # An accountant's negative number.
        text = "-" + text[1:-1]
    elif text.endswith("-"):
        text = "-" + text[:-1]
    found = _NUMBERS[mark].fullmatch(text)
    if found is None or not (found["whole"] or found["fraction"]):
        return None
    whole = found["whole"].replace(found["group"], "") if found["group"] else found["whole"]
    fraction = f".{found['fraction']}" if found["fraction"] else ""
    return f"{found['sign']}{whole or 0}{fraction}{found['exponent'] or ''}"


@lru_cache(maxsize=1 << 14)
def read_moment(text: str, order: str) -> str | None:
    """Read a date with an optional time and zone, which the result has after blanks."""
    found = next(filter(None, (form.fullmatch(text) for form in _DATES)), None)
    if found is None:
        return text if text.lower() in ("infinity", "-infinity") else None
    parts = found.groupdict()
    if "a" in parts:
        parts |= dict(zip(order, (parts["a"], parts["b"], parts["c"]), strict=True))
    year, month = int(parts["y"]), parts["m"].lower()
    if len(parts["y"]) <= _SHORT_YEAR_DIGITS:
        year += 2000 if year < _CENTURY_TURN else 1900
    numbers = (number for number, name in enumerate(_MONTHS, start=1) if name.startswith(month))
    try:
        day = date(year, int(month) if month.isdigit() else next(numbers, 0), int(parts["d"]))
    except ValueError:
        return None
    time = parts["time"] and "".join(parts["time"].replace(",", ".").split())
    return " ".join(filter(None, (day.isoformat(), time, parts["zone"])))


def read_date(text: str, order: str) -> str | None:
    """Read a date. A time other than midnight would be lost, so it makes the text no date."""
    day, *time = (read_moment(text, order) or "").split(" ")
    is_midnight = not time or re.fullmatch(r"[0:.]+|12[0:.]+AM", time[0], re.IGNORECASE)
    return day if day and is_midnight else None


def read_truth(text: str, _: str) -> str | None:
    """Read a truth value."""
    return _TRUTH.get(text.lower())


@dataclass(frozen=True, slots=True)
class ValueKind:
    """A kind of value whose spelling varies. `option` chooses among its conventions."""

    name: str
    read: Callable[[str, str], str | None]
    conventions: tuple[str, ...]
    option: str


_ORDERS = ("dmy", "mdy", "ymd")
NUMBER = ValueKind("number", read_number, (".", ","), "--decimal")
DATE = ValueKind("date", read_date, _ORDERS, "--date-order")
MOMENT = ValueKind("timestamp", read_moment, _ORDERS, "--date-order")
TRUTH = ValueKind("truth value", read_truth, ("",), "")
#: The kinds of PostgreSQL's types. Values of other types are sent as they are.
KINDS = {
    **dict.fromkeys(("int2", "int4", "int8", "numeric", "float4", "float8"), NUMBER),
    **dict.fromkeys(("timestamp", "timestamptz"), MOMENT),
    "date": DATE,
    "bool": TRUTH,
}


def is_value(text: str) -> bool:
    """Return whether a text is a number or a date in some convention, and so hardly a name."""
    text = text.strip()
    readings = (
        kind.read(text, convention) for kind in (NUMBER, MOMENT) for convention in kind.conventions
    )
    return any(character.isdigit() for character in text) and any(readings)
