"""Sizes, counts and durations as short texts. An unknown value is a dash."""

UNKNOWN = "\N{EN DASH}"
_SIZES = ("B", "KiB", "MiB", "GiB", "TiB", "PiB")
#: Each unit of time with its length, and the number of seconds from which it is used.
_TIMES = (
    ("d", 86_400.0, 172_800.0),
    ("h", 3_600.0, 7_200.0),
    ("min", 60.0, 120.0),
    ("s", 1.0, 1.0),
    ("ms", 0.001, 0.0),
)
_PRECISE_BELOW = 10


def number(value: float | None) -> str:
    """Return a number with separators. Only small ones keep a fraction."""
    if value is None:
        return UNKNOWN
    if abs(value) >= _PRECISE_BELOW:
        return f"{value:,.0f}"
    return f"{value:.{2 if abs(value) < 1 else 1}f}".rstrip("0").rstrip(".")


def percent(value: float | None) -> str:
    """Return a percentage with its sign."""
    return UNKNOWN if value is None else f"{number(value)} %"


def size(size_bytes: float | None) -> str:
    """Return bytes in binary units."""
    if size_bytes is None:
        return UNKNOWN
    power = min(max(int(size_bytes).bit_length() - 1, 0) // 10, len(_SIZES) - 1)
    return f"{number(size_bytes / (1 << 10 * power))} {_SIZES[power]}"


def duration(seconds: float | None) -> str:
    """Return seconds in the largest unit that suits them."""
    if seconds is None:
        return UNKNOWN
    seconds = max(seconds, 0)
    unit, length_s, _ = next(time for time in _TIMES if seconds >= time[2])
    return f"{number(seconds / length_s)} {unit}"


def counted(count: int, noun: str, plural: str = "") -> str:
    """Return a count with its noun."""
    return f"{count:,} {noun if count == 1 else plural or noun + 's'}"
