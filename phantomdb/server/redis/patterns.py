"""Redis's glob patterns: `*`, `?`, `[a-c]`, `[^a]` and backslash escapes."""

import re
from collections.abc import Callable

from phantomdb.server.redis.limits import PATTERN_BYTES_MAX
from phantomdb.server.redis.replies import ReplyError

type Matcher = Callable[[bytes], object]

_TOKEN = re.compile(rb"\\(.)|\[(\^?)((?:\\.|[^\]]-.|[^\]])*)\]?|(.)", re.DOTALL)
_CLASS_ITEM = re.compile(rb"\\(.)|(.)-(.)|(.)", re.DOTALL)


def matcher(pattern: bytes) -> Matcher:
    """Compile a pattern. Matching does not backtrack over stars, so it is never exponential."""
    first, *others = _runs(pattern)
    middle = b"".join(b"(?>.*?%b)" % b"".join(run) for run in others[:-1] if run)
    last = rb".{%d,}\Z(?<=%b)" % (len(others[-1]), b"".join(others[-1])) if others else b""
    return re.compile(b"".join(first) + middle + last, re.DOTALL).fullmatch


def cost_of(pattern: bytes) -> int:
    """Return the most comparisons for each byte of a name: the longest run between two stars."""
    return max(map(len, _runs(pattern)[1:-1]), default=0)


def _runs(pattern: bytes) -> list[list[bytes]]:
    """Split a pattern at its stars, into regular expressions that each match one byte."""
    if len(pattern) > PATTERN_BYTES_MAX:
        raise ReplyError(f"ERR pattern is longer than {PATTERN_BYTES_MAX} bytes")
    runs: list[list[bytes]] = [[]]
    for escaped, negation, items, plain in (match.groups() for match in _TOKEN.finditer(pattern)):
        if plain == b"*":
            runs.append([])
        elif plain == b"?":
            runs[-1].append(b".")
        elif items is not None:
            runs[-1].append(_class(items, is_negated=bool(negation)))
        else:
            runs[-1].append(re.escape(escaped or plain))
    return runs


def _class(items: bytes, *, is_negated: bool) -> bytes:
    ranges = b""
    for escaped, first, last, plain in _CLASS_ITEM.findall(items):
        low, high = sorted((first, last)) if first else [escaped or plain] * 2
        ranges += b"\\x%02x-\\x%02x" % (low[0], high[0])
    if not ranges:
        return b"." if is_negated else rb"[^\x00-\xff]"
    return b"[%b%b]" % (b"^" if is_negated else b"", ranges)
