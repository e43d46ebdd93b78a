"""Dates in requests and replies: their formats, time zones, and date math such as `now-1d/d`.

An instant is Unix milliseconds. The core reads documents by the same `date_patterns`.
"""

import calendar
import math
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import MAXYEAR, MINYEAR, UTC, datetime, timedelta, timezone, tzinfo
from decimal import Decimal
from functools import cached_property, lru_cache
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from phantomdb.server.search import date_patterns, values
from phantomdb.server.search.date_patterns import MONTHS, Alternative
from phantomdb.server.search.errors import SearchError, illegal

NS_PER_MS = 1_000_000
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
#: The units that are not counted from the epoch in steps of one length.
LONG_UNITS = ("week", "month", "quarter", "year")
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MS = timedelta(milliseconds=1)
_TEXT_MAX = 200
#: Histograms repeat their keys in each parent bucket and each refresh, so this many stay formatted.
_SHOWN_MAX = 2_048
#: The calendar repeats every 400 years.
_CYCLE_MS = 146_097 * DAY_MS
#: The parts of a time, and their values at the end of a day.
_LAST = {"hour": "23", "minute": "59", "second": "59", "fraction": "999"}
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
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise illegal(f"unknown time zone [{values.shown(name)}]") from None


def _local(ms: int, zone: tzinfo) -> datetime:
    return (_EPOCH + ms * _MS).astimezone(zone)


def _ms(moment: datetime) -> int:
    return (moment - _EPOCH) // _MS


def floor(ms: int, unit: str | int, zone: tzinfo) -> int:
    """Return the start of an instant's calendar unit, or of its interval of `unit` ms.

    This must agree with `rust_core/search/index/src/search/aggregate/dates.rs`.
    """
    local = _local(ms, zone)
    offset = local.utcoffset() or timedelta()
    if unit in LONG_UNITS:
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


@dataclass(frozen=True)
class DateFormat:
    """Alternatives for parsing. The first prints."""

    source: str
    alternatives: tuple[Alternative, ...]

    @cached_property
    def _directives(self) -> list[str]:
        return [alternative.directives for alternative in self.alternatives]

    @cached_property
    def _exact(self) -> list[re.Pattern[str]]:
        return [
            re.compile(alternative.exact) for alternative in self.alternatives if alternative.exact
        ]

    @cached_property
    def _loose(self) -> list[re.Pattern[str]]:
        return [
            re.compile(alternative.loose, re.IGNORECASE | re.ASCII)
            for alternative in self.alternatives
            if alternative.loose
        ]

    @property
    def reads_numbers(self) -> bool:
        """Whether a JSON number can be a date in one of its patterns, such as `yyyyMMdd`."""
        return any(
            directive.startswith("epoch_") or _DIGITS.fullmatch(directive)
            for directive in self._directives
        )

    def for_core(self) -> values.Json:
        """Return the `patterns` of a field, and its `formats`, which earlier releases read too."""
        in_utc = [
            directive.replace("%:z", "Z") for directive in self._directives if "%:z" in directive
        ]
        patterns = [alternative.exact for alternative in self.alternatives if alternative.exact]
        return {"formats": self._directives + in_utc, "patterns": patterns}

    def show(self, ms: int, zone: tzinfo = UTC, finer_ns: int = 0) -> str:
        """Format an instant. One outside the years 1 to 9999 is shown as its milliseconds."""
        pattern, finer = self._directives[0], f"{finer_ns:06}".rstrip("0") if finer_ns else ""
        if pattern == "epoch_second":
            return f"{ms / 1_000:.3f}{finer}".rstrip("0").rstrip(".")
        if pattern == "iso" and finer and "_nanos" not in self.source.partition("||")[0]:
            finer = ""
        return _show(ms, zone, pattern, finer)

    def finer_ns(self, value: values.Scalar, *, rounds_up: bool = False) -> int:
        """Return the nanoseconds of a valid date that `evaluate` leaves out."""
        text, has_math, steps = values.text(value, "date").partition("||")
        matches = (pattern.fullmatch(text) for pattern in self._exact + self._loose)
        if "/" in steps or (found := next(filter(None, matches), None)) is None:
            return 0
        parts = found.groupdict("")
        number = parts.get("epoch_millis") or parts.get("epoch_second", "")
        digits = parts.get("fraction") or number.partition(".")[2]
        if not digits.isdecimal():
            return NS_PER_MS - 1 if rounds_up and not has_math else 0
        return int(digits[0 if "epoch_millis" in parts else 3 :][:6].ljust(6, "0"))

    def parse(
        self,
        value: values.Scalar,
        zone: tzinfo = UTC,
        *,
        rounds_up: bool = False,
        is_exact: bool = False,
    ) -> int:
        """Parse a date. With `rounds_up`, the parts of the time that it omits are the last.

        A number counts as its text. With `is_exact`, loose spellings are refused.
        """
        text = values.text(value, "date")
        patterns = self._exact if is_exact else self._exact + self._loose
        for pattern in patterns if len(text) < _TEXT_MAX else ():
            if found := pattern.fullmatch(text):
                parts = {name: text for name, text in found.groupdict().items() if text}
                with suppress(ValueError, OverflowError, SearchError):
                    return _instant(parts, zone, rounds_up=rounds_up)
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
    return DateFormat(source, tuple(date_patterns.alternatives(source)))


@lru_cache(_SHOWN_MAX, typed=True)
def _show(ms: int, zone: tzinfo, pattern: str, finer: str) -> str:
    if pattern != "epoch_millis":
        with suppress(OverflowError):
            return _format(_local(ms, zone), pattern, finer)
    return f"{ms}.{finer}".rstrip(".")


def _format(local: datetime, pattern: str, finer: str) -> str:
    """`finer` has the digits behind the milliseconds."""
    text = local.isoformat(timespec="milliseconds")
    if pattern == "iso":
        return text[:23] + finer + text[23:].replace("+00:00", "Z")
    own = {"%Y": text[:4], "%f": text[20:23], "%:z": text[23:].replace("+00:00", "Z")}

    def expand(directive: re.Match[str]) -> str:
        if width := directive[1]:
            return (own["%f"] + finer).ljust(9, "0")[: int(width)]
        return own.get(directive[0]) or local.strftime(directive[0])

    return re.sub("%([1-9])f|%:?.", expand, pattern)


def _instant(parts: dict[str, str], zone: tzinfo, *, rounds_up: bool) -> int:
    """Return the instant of a pattern's groups. Raises `ValueError` if there is no such date."""
    if text := parts.get("epoch_millis"):
        return math.floor(Decimal(text))
    if text := parts.get("epoch_second"):
        return int(Decimal(text) * 1_000) + (999 if rounds_up and "." not in text else 0)

    # A year that `datetime` lacks is moved by whole cycles.
    year = (
        2000 + int(parts["short_year"]) if "short_year" in parts else int(parts.get("year", 1970))
    )
    cycles = 0 if MINYEAR <= year <= MAXYEAR else year // 400 - 1
    month = int(parts.get("month", 1))
    if name := parts.get("month_name"):
        month = [month[:3] for month in MONTHS].index(name[:3].title()) + 1
    hour, minute, second, fraction = (
        parts.get(name, last if rounds_up else "0") for name, last in _LAST.items()
    )

    if offset := parts.get("offset"):
        pairs = zip(re.findall("[0-9]{2}", offset), (3_600, 60, 1), strict=False)
        ahead = timedelta(seconds=sum(int(digits) * unit for digits, unit in pairs))
        zone = timezone(-ahead if offset[0] == "-" else ahead)
    elif "zone" in parts:
        zone = zone_of(parts["zone"])
    date = year - 400 * cycles, month, int(parts.get("day", 1))
    moment = datetime(*date, int(hour), int(minute), int(second), tzinfo=zone)
    ms = _ms(moment) + int(fraction[:3].ljust(3, "0")) + cycles * _CYCLE_MS
    return values.integer(ms, "date", values.LONG_MIN, values.LONG_MAX)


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
