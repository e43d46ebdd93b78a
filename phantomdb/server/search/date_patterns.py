"""Compiles a date format to regular expressions, whose named groups are the parts of a date. Pure.

Requests and documents are read by the same expressions, so these use only the syntax that Python
and `rust_core/search/index/src/search/mapping/dates.rs` share.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from phantomdb.server.search.errors import illegal

#: The ways in which a pattern can have or omit its optional sections.
VARIANTS_MAX = 32
MONTHS = (
    *("January", "February", "March", "April", "May", "June", "July", "August", "September"),
    *("October", "November", "December"),
)
_WEEKDAYS = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_SYMBOL = re.compile(r"'(?:[^']|'')*'|([A-Za-z])\1*|.")
_GROUP = re.compile(r"\(\?P<(?:short_)?([a-z]+)")
_PARTS = ("year", "month", "day", "hour", "minute", "second", "fraction")


class Alternative(NamedTuple):
    """One way to write a date."""

    #: Directives of `strftime`, or one of the names `iso`, `epoch_millis` and `epoch_second`.
    directives: str
    #: The texts that OpenSearch accepts; `None` if the parts do not make a date.
    exact: str | None
    #: The texts that are accepted if no alternative fits exactly, such as a month without its zero.
    loose: str | None


def _digits(name: str, width: str) -> str:
    return f"(?P<{name}>[0-9]{{{width}}})"


_HOURS, _MINUTES = "[+-](?:0[0-9]|1[0-8])", "[0-5][0-9]"
_OFFSET = f"(?P<offset>Z|{_HOURS}(?:{_MINUTES}|(?::{_MINUTES}){{0,2}}))"
_ZONE = f"(?:{_OFFSET}|(?P<zone>[A-Z][A-Za-z_/]+))"
_FRACTION = _digits("fraction", "1,9")
_YEAR = r"(?P<year>[0-9]{4}|\+[0-9]{5,8})"
#: For Java's pattern letters: the directive, the exact expression, and a looser one.
_LETTERS: dict[str, tuple[str, ...]] = {
    "yyyy": ("%Y", _YEAR),
    "uuuu": ("%Y", _YEAR.replace(">", ">-?")),
    "yy": ("%y", _digits("short_year", "2")),
    **{
        letters: (f"%{directive}", _digits(name, "2"), _digits(name, "1,2"))
        for letters, directive, name in zip(
            ("MM", "dd", "HH", "mm", "ss"), "mdHMS", _PARTS[1:6], strict=True
        )
    },
    "MMM": ("%b", f"(?P<month_name>{'|'.join(month[:3] for month in MONTHS)})"),
    "MMMM": ("%B", f"(?P<month_name>{'|'.join(MONTHS)})"),
    "EEE": ("%a", f"(?:{'|'.join(weekday[:3] for weekday in _WEEKDAYS)})"),
    "EEEE": ("%A", f"(?:{'|'.join(_WEEKDAYS)})"),
    "SSS": ("%f", _digits("fraction", "3"), _FRACTION),
    **dict.fromkeys(("Z", "ZZ"), ("%z", f"(?P<offset>{_HOURS}{_MINUTES})", _OFFSET)),
    "XX": ("%z", f"(?P<offset>Z|{_HOURS}{_MINUTES})", _OFFSET),
    **dict.fromkeys(("X" * 3, "ZZZZZ"), ("%:z", f"(?P<offset>Z|{_HOURS}:{_MINUTES})", _OFFSET)),
    **{
        "S" * width: (f"%{width}f", _digits("fraction", str(width)), _FRACTION)
        for width in (1, 2, 4, 5, 6, 7, 8, 9)
    },
}


def _named(*, is_strict: bool) -> dict[str, tuple[str, str]]:
    """Return the named formats: how each one prints, and its exact expression."""
    year = f"(?P<year>-?[0-9]{{{'4' if is_strict else '1,5'}}})"
    any_year = year if is_strict else "(?P<year>-?[0-9]{1,9})"
    month, day, hour, minute, second = (
        _digits(part, "2" if is_strict else "1,2") for part in _PARTS[1:6]
    )
    date, time = f"{year}(?:-{month}(?:-{day})?)?", f"{hour}:{minute}:{second}"
    fraction = f"(?:[.,]{_FRACTION})?"
    if is_strict:
        optional = f"{hour}(?::{minute}(?::{second}{fraction})?)?{_ZONE}?"
        with_millis, no_millis = rf"{time}(?:\.{_FRACTION})?{_ZONE}", time + _ZONE
    else:
        optional = f"{hour}(?::{minute}(?::{second}{fraction})?{_ZONE}?)?"
        with_millis = rf"{hour}:{minute}(?::{second}\.{_FRACTION})?{_OFFSET}"
        no_millis = f"{hour}:{minute}(?::{second})?{_ZONE}?"
    return {
        "date_optional_time": ("iso", f"{date}(?:T(?:{optional})?)?"),
        "date_optional_time_nanos": ("iso", f"{date}(?:T{time}{fraction}{_ZONE}?)?"),
        "date_time": ("iso", f"{date}T{with_millis}"),
        "date_time_no_millis": ("yyyy-MM-dd'T'HH:mm:ssXXX", f"{date}T{no_millis}"),
        "date_hour_minute_second": ("yyyy-MM-dd'T'HH:mm:ss", f"{date}T{time}"),
        "date": ("yyyy-MM-dd", f"{year}-{month}-{day}" if is_strict else date),
        "year_month_day": ("yyyy-MM-dd", date if is_strict else f"{any_year}-{month}-{day}"),
        "year_month": ("yyyy-MM", f"{any_year}-{month}"),
        "year": ("yyyy", any_year),
        "basic_date": ("yyyyMMdd", _digits("year", "4") + _digits("month", "2") + day),
        "epoch_millis": ("epoch_millis", r"(?P<epoch_millis>-?[0-9]+(?:\.[0-9]{0,6})?)"),
        "epoch_second": ("epoch_second", r"(?P<epoch_second>-?[0-9]+(?:\.[0-9]{0,9})?)"),
    }


_NAMED = _named(is_strict=False) | {
    f"strict_{k}": pattern for k, pattern in _named(is_strict=True).items()
}
_REAL = r"[+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:e[+-]?[0-9]{1,2})?"
#: The loose expressions of the formats that have no directives.
_BUILT_IN = {
    "iso": _NAMED["strict_date_optional_time"][1],
    **{name: f"(?P<{name}>{_REAL})" for name in ("epoch_millis", "epoch_second")},
}


def alternatives(source: str) -> Iterator[Alternative]:
    """Yield the alternatives of names or Java patterns with `||` between them. Raises a 400."""
    # A leading 8 once selected Java 8's syntax.
    for part in source.removeprefix("8").split("||"):
        if (name := part.strip()) not in _NAMED:
            if not part or not part.isprintable():
                raise illegal(f"Invalid format: [{part}]")
            yield from (_compile(part, variant) for variant in _variants(_symbols(name)))
        elif (printed := _NAMED[name][0]) in _BUILT_IN:
            yield Alternative(printed, _NAMED[name][1], _BUILT_IN[printed])
        else:
            yield _compile(printed, [*_symbols(printed)])._replace(exact=_NAMED[name][1])


def check_readable(source: str) -> None:
    """Raise a 400 unless a format can read dates. Stored mappings may predate this check."""
    for part in source.split("||"):
        depth = 0
        for symbol in _symbols(part):
            depth += (symbol == "[") - (symbol == "]")
            if depth < 0 or symbol in ("'", "#", "{", "}"):
                raise illegal(f"Invalid format: [{part}]: [{symbol}] is reserved or unmatched")
        found = list(alternatives(part))
        if len(found) > VARIANTS_MAX:
            raise illegal(f"Invalid format: [{part}]: over {VARIANTS_MAX} ways to omit sections")
        if not any(alternative.exact for alternative in found):
            raise illegal(f"Invalid format: [{part}]: it repeats or skips a part of the date")


def _symbols(java: str) -> Iterator[str]:
    return (match[0] for match in _SYMBOL.finditer(java))


def _variants(symbols: Iterator[str]) -> list[list[str]]:
    """Return the symbols up to a `]`, first with each optional section and then without it."""
    variants: list[list[str]] = [[]]
    for symbol in symbols:
        if symbol == "]":
            break
        endings = [*_variants(symbols), []] if symbol == "[" else [[symbol]]
        variants = [[*variant, *ending] for variant in variants for ending in endings][
            : VARIANTS_MAX + 1
        ]
    return variants


def _compile(java: str, symbols: Sequence[str]) -> Alternative:
    directives = exact = loose = ""
    for symbol in symbols:
        if symbol not in _LETTERS and symbol.isascii() and symbol.isalpha():
            raise illegal(f"Invalid format: [{java}]: unknown or unsupported letters [{symbol}]")
        forms = _LETTERS.get(symbol) or _literal(symbol)
        directives, exact, loose = directives + forms[0], exact + forms[1], loose + forms[-1]
    if not _is_date(_GROUP.findall(exact)):
        return Alternative(directives, None, None)
    # Without separators, a short part would be ambiguous.
    has_only_digits = re.fullmatch("(%[1-9]?[YymdHMSf])+", directives)
    return Alternative(directives, exact, None if has_only_digits else loose)


def _literal(symbol: str) -> tuple[str, ...]:
    text = (symbol[1:-1].replace("''", "'") or "'") if symbol[0] == "'" else symbol
    escaped = re.sub(r"[\\.+*?()|\[\]{}^$]", r"\\\g<0>", text)
    return text.replace("%", "%%"), escaped, escaped.replace(" ", r"\s*+")


def _is_date(groups: Sequence[str]) -> bool:
    """Whether each part occurs once, and has the next larger one. A year or a day may be absent."""
    needs = {"day": "month", "minute": "hour", "second": "minute", "fraction": "second"}
    if "year" in groups:
        needs["hour"] = "month"
    is_whole = all(needs.get(group, group) in groups for group in groups)
    return is_whole and len(set(groups)) == len(groups) and any(group in _PARTS for group in groups)
