"""Dates in requests and replies: Java's patterns, time zones, and date math such as `now-1d/d`.

An instant is Unix milliseconds. The core parses the dates of documents, by `DateFormat.for_core`.
"""

import calendar
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import lru_cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, illegal

DAY_MS = 86_400_000
#: The length of each unit; for months and more, a length that reaches into the next one.
UNIT_MS = {
    "second": 1_000,
    "minute": 60_000,
    "hour": 3_600_000,
    "day": DAY_MS,
    "week": 7 * DAY_MS,
    "month": 32 * DAY_MS,
    "quarter": 93 * DAY_MS,
    "year": 367 * DAY_MS,
}
_MATH_UNITS = {unit[0]: unit for unit in UNIT_MS} | {"m": "minute", "M": "month", "H": "hour"}
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MS = timedelta(milliseconds=1)
_TEXT_MAX = 200
_NAMED = {
    "epoch_millis": "epoch_millis",
    "epoch_second": "epoch_second",
    "date_optional_time": "iso",
    "date_optional_time_nanos": "iso",
    "date_time": "iso",
    "date_time_no_millis": "yyyy-MM-dd'T'HH:mm:ssXXX",
    "date_hour_minute_second": "yyyy-MM-dd'T'HH:mm:ss",
    "date": "yyyy-MM-dd",
    "year_month_day": "yyyy-MM-dd",
    "year_month": "yyyy-MM",
    "year": "yyyy",
    "basic_date": "yyyyMMdd",
}
#: Java's pattern letters, as `strptime` directives.
_LETTERS = {
    "yyyy": "%Y",
    "uuuu": "%Y",
    "yy": "%y",
    "MM": "%m",
    "MMM": "%b",
    "MMMM": "%B",
    "dd": "%d",
    "EEE": "%a",
    "EEEE": "%A",
    "HH": "%H",
    "mm": "%M",
    "ss": "%S",
    "SSS": "%f",
    "Z": "%z",
    "XX": "%z",
    "X" * 3: "%:z",
    "ZZ": "%z",
}
_TOKEN = re.compile(r"'([^']*)'|([A-Za-z])\2*|[^']")
_ISO = re.compile(
    r"(\d{4})(?:-(\d\d)(?:-(\d\d)(?:T(\d\d)(?::(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?)?"
    r"(Z|[+-]\d\d(?::?\d\d)?)?)?)?)?",
    re.ASCII,
)
_DIGITS = re.compile(r"(%[YymdHMS])+")
_OFFSET = re.compile(r"([+-])(0\d|1[0-8])(?::?([0-5]\d))?", re.ASCII)
_MATH = re.compile(r"([+-])(\d{0,9})([smhHdwMy])|/([smhHdwMy])", re.ASCII)


@lru_cache(maxsize=256)
def zone_of(name: str) -> tzinfo:
    """Return the time zone with a name, or with an offset such as `+05:45`."""
    if name in ("UTC", "Z"):
        return UTC
    if found := _OFFSET.fullmatch(name):
        offset = timedelta(hours=int(found[2]), minutes=int(found[3] or 0))
        return timezone(offset if found[1] == "+" else -offset)
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        raise illegal(f"unknown time zone [{values.shown(name)}]") from None


def _local(ms: int, zone: tzinfo) -> datetime:
    return (_EPOCH + ms * _MS).astimezone(zone)


def _ms(moment: datetime) -> int:
    return (moment - _EPOCH) // _MS


def floor(ms: int, unit: str | int, zone: tzinfo) -> int:
    """Return the start of an instant's calendar unit, or of its interval of `unit` ms.

    This must agree with `rust_core/index/src/search/aggregate/dates.rs`.
    """
    local = _local(ms, zone)
    offset = local.utcoffset() or timedelta()
    if unit in ("week", "month", "quarter", "year"):
        start = local.replace(hour=0, minute=0, second=0, microsecond=0, fold=0)
        if unit == "week":
            start -= timedelta(days=start.weekday())
        else:
            months = {"month": 1, "quarter": 3, "year": 12}[str(unit)]
            start = start.replace(month=(start.month - 1) // months * months + 1, day=1)
        return _ms(start)
    length_ms = UNIT_MS[unit] if isinstance(unit, str) else unit
    plain = ms - (ms + offset // _MS) % length_ms
    if length_ms < DAY_MS and _local(plain, zone).utcoffset() == offset:
        return plain
    first = _ms(_local(plain, timezone(offset)).replace(tzinfo=zone))
    # If the clock skipped that start, the interval begins where the gap ends.
    wall = _local(plain, timezone(offset)).replace(tzinfo=None)
    low, high = first - 2 * UNIT_MS["hour"], first
    if _local(first, zone).replace(tzinfo=None) == wall:
        return first
    while high - low > 1:
        middle = (low + high) // 2
        is_after = _local(middle, zone).replace(tzinfo=None) >= wall
        low, high = (low, middle) if is_after else (middle, high)
    return high


def following(start: int, unit: str | int, zone: tzinfo) -> int:
    """Return the start of the interval after the one that begins at `start`."""
    length_ms = UNIT_MS[unit] if isinstance(unit, str) else unit
    probe = start + length_ms
    while (found := floor(probe, unit, zone)) <= start:
        probe += min(length_ms, UNIT_MS["hour"] // 2)
    # A change of the offset can make an interval so short that the probe passes it.
    while start < (earlier := floor(found - 1, unit, zone)) < found:
        found = earlier
    return found


@dataclass(frozen=True, slots=True)
class DateFormat:
    """Alternatives for parsing, as `strptime` patterns or the core's names. The first prints."""

    source: str
    patterns: tuple[str, ...]

    @property
    def reads_numbers(self) -> bool:
        """Whether a JSON number can be a date in one of its patterns, such as `yyyyMMdd`."""
        return any(it.startswith("epoch_") or _DIGITS.fullmatch(it) for it in self.patterns)

    def for_core(self) -> list[str]:
        """Return the `formats` of a field."""
        zoned = [it for it in self.patterns if "%:z" in it]
        return [*self.patterns, *(it.replace("%:z", "Z") for it in zoned)]

    def show(self, ms: int, zone: tzinfo = UTC) -> str:
        """Format an instant. One outside the years 1 to 9999 is shown as its milliseconds."""
        pattern = self.patterns[0]
        if pattern == "epoch_second":
            return f"{ms / 1_000:.3f}".rstrip("0").rstrip(".")
        if pattern != "epoch_millis":
            with suppress(OverflowError):
                return _format(_local(ms, zone), pattern)
        return str(ms)

    def parse(self, value: values.Scalar, zone: tzinfo = UTC, *, rounds_up: bool = False) -> int:
        """Parse a date. With `rounds_up`, the parts of the time that it omits are the last."""
        text = values.text(value, "date")
        for pattern in self.patterns if len(text) < _TEXT_MAX else ():
            if pattern == "iso" and not isinstance(value, str):
                continue
            with suppress(ValueError, OverflowError, SearchError, re.error):
                return _parse(text, pattern, zone, rounds_up=rounds_up)
        reason = f"failed to parse date field [{values.shown(text)}] with format [{self.source}]"
        raise SearchError(400, "parse_exception", reason)

    def evaluate(
        self,
        value: values.Scalar,
        now_ms: Callable[[], int],
        zone: tzinfo = UTC,
        *,
        rounds_up: bool = False,
    ) -> int:
        """Like `parse`, with date math."""
        if isinstance(value, str) and value.startswith("now"):
            ms, steps = now_ms(), value[3:]
        elif isinstance(value, str) and "||" in value:
            anchor, _, steps = value.partition("||")
            ms = self.parse(anchor, zone)
        else:
            return self.parse(value, zone, rounds_up=rounds_up)
        if len(steps) < _TEXT_MAX and not _MATH.sub("", steps):
            with suppress(ValueError, OverflowError):
                for sign, count, added, rounded in _MATH.findall(steps):
                    if added:
                        ms = _add(ms, int(sign + (count or "1")), _MATH_UNITS[added], zone)
                    else:
                        ms = floor(ms, _MATH_UNITS[rounded], zone)
                        ms = following(ms, _MATH_UNITS[rounded], zone) - 1 if rounds_up else ms
                return ms
        raise SearchError(400, "parse_exception", f"invalid date math [{values.shown(value)}]")


@lru_cache(maxsize=256)
def date_format(source: str) -> DateFormat:
    """Read a `format`: names or Java patterns, separated by `||`."""
    if not 0 < len(source) < _TEXT_MAX:
        raise illegal(f"a date format has 1 to {_TEXT_MAX} characters")
    patterns = []
    for part in source.split("||"):
        java = _NAMED.get(part.removeprefix("strict_"), part)
        is_builtin = java in ("iso", "epoch_millis", "epoch_second") and part != "iso"
        patterns.append(java if is_builtin else _directives(java))
    return DateFormat(source, tuple(patterns))


def _directives(java: str) -> str:
    parts = []
    for token in _TOKEN.finditer(java):
        if token[2] and token[0] not in _LETTERS:
            raise illegal(f"Invalid format: [{java}]: unknown or unsupported letters [{token[0]}]")
        parts.append(_LETTERS[token[0]] if token[2] else (token[1] or token[0]).replace("%", "%%"))
    if not java or not java.isprintable():
        raise illegal(f"Invalid format: [{java}]")
    return "".join(parts)


def _format(local: datetime, pattern: str) -> str:
    text = local.isoformat(timespec="milliseconds")
    if pattern == "iso":
        return text.replace("+00:00", "Z")
    own = {"%Y": text[:4], "%f": text[20:23], "%:z": text[23:].replace("+00:00", "Z")}
    return re.sub("%:?.", lambda it: own.get(it[0]) or local.strftime(it[0]), pattern)


def _parse(text: str, pattern: str, zone: tzinfo, *, rounds_up: bool) -> int:
    if pattern.startswith("epoch_"):
        found = values.number(text, "date")
        if pattern == "epoch_millis":
            return int(found)
        return round(found * 1_000) + (999 if rounds_up and isinstance(found, int) else 0)
    last = {"hour": 23, "minute": 59, "second": 59, "microsecond": 999_000}
    if pattern == "iso":
        parts = _ISO.fullmatch(text)
        if parts is None:
            raise ValueError(text)
        year, month, day, *given, fraction, offset = parts.groups()
        given.append(fraction and fraction[:3].ljust(3, "0") + "000")
        hour, minute, second, microsecond = (int(it or 0) for it in given)
        zone = zone_of(offset) if offset else zone
        date = int(year), int(month or 1), int(day or 1)
        moment = datetime(*date, hour, minute, second, microsecond, tzinfo=zone)
    else:
        moment = datetime.strptime(text, pattern.replace("%:z", "%z"))  # noqa: DTZ007
        moment = moment if moment.tzinfo else moment.replace(tzinfo=zone)
        given = [it in pattern for it in ("%H", "%M", "%S", "%f")]
    if rounds_up:
        omitted = {name: last[name] for name, it in zip(last, given, strict=True) if not it}
        moment = moment.replace(**omitted)  # type: ignore[arg-type]
    return _ms(moment)


def _add(ms: int, count: int, unit: str, zone: tzinfo) -> int:
    if UNIT_MS[unit] < DAY_MS:
        return ms + count * UNIT_MS[unit]
    local = _local(ms, zone)
    if unit in ("day", "week"):
        return _ms(local + count * UNIT_MS[unit] * _MS)
    year, month = divmod(local.year * 12 + local.month - 1 + count * (unit == "month" or 12), 12)
    day = min(local.day, calendar.monthrange(year, month + 1)[1])
    return _ms(local.replace(year=year, month=month + 1, day=day))


#: The format of a date field that names none.
DEFAULT_FORMAT = date_format("strict_date_optional_time||epoch_millis")
