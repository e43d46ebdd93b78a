"""Cuts a text into the passages around its matches, and ranks them. Pure.

A passage is one or more whole sentences. A longer sentence is cut between words. The sizes and the
scores are those of Elasticsearch's unified highlighter.
"""

import bisect
import math
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from phantomdb.core.search import Mark

#: A full stop ends a sentence only before a space and something other than a small letter or digit.
_SENTENCE_END = re.compile(
    r"""[!?\u3002\uff01\uff1f][!?.)\]"']*+\s*+ | \.[)\]"']*+\s++(?=([^\d])|\Z) | \u2029""",
    re.VERBOSE,
)
_WORD = re.compile(r"\w++(?:[-'.\u2019]\w++|(?<=\d),\d++)*+|[^\S\n]++|.", re.DOTALL)
#: How far from an offset the search for a word's boundary begins.
_WORD_LENGTH_MAX = 64
#: BM25's parameters, and the length of a usual passage.
_K1, _B, _PIVOT = 1.2, 0.75, 87


@dataclass(slots=True)
class Passage:
    """A range of a text, and the matches that begin in it."""

    start: int
    end: int
    marks: list[Mark] = field(default_factory=list)

    def score(self, offset: int, length: int, totals: Counter[str]) -> float:
        """Rank it, if its text is at `offset` of all `length` characters with `totals` matches."""
        norm = _K1 * (1 - _B + _B * (self.end - self.start) / _PIVOT)
        weights = (
            count / (count + norm) * math.log1p((1.5 + length / _PIVOT) / (totals[term] + 0.5))
            for term, count in Counter(mark.term for mark in self.marks).items()
        )
        return sum(weights) * (1 + 1 / math.log(_PIVOT + offset + self.start))


def _word_ends(text: str, near: int) -> Iterator[int]:
    start = max(near - _WORD_LENGTH_MAX, 0)
    yield start
    yield from (match.end() for match in _WORD.finditer(text, start, near + 4 * _WORD_LENGTH_MAX))


def word_end(text: str, offset: int) -> int:
    """Return the first boundary of a word behind an offset."""
    return next((end for end in _word_ends(text, offset) if end > offset), len(text))


def passages(text: str, marks: Sequence[Mark], size: int) -> Iterator[Passage]:
    """Yield the passages with matches, of about `size` characters; 0 gives single sentences."""
    ends = (match for match in _SENTENCE_END.finditer(text) if not (match[1] or "").islower())
    bounds = [0, *(end.end() for end in ends), len(text)]
    passage, window_end = Passage(0, 0), 0
    for mark in marks:
        if mark.start >= passage.end and mark.start < len(text):
            if passage.marks:
                yield passage
            offset, start = mark.start + 1, passage.end
            if offset >= window_end:
                at = bisect.bisect_left(bounds, offset)
                start = max(bounds[at - 1], start)
                window_end = max(bounds[at], bounds[bisect.bisect(bounds, start + size) - 1])
            passage = Passage(start, window_end)
            if size and window_end - start > size:
                if offset - size > start:
                    before = (end for end in _word_ends(text, offset - size) if end < offset - size)
                    passage.start = max(start, *before)
                reach = max(offset, passage.start + size)
                passage.end = min(window_end, word_end(text, reach))
        passage.marks.append(mark)
        passage.end = max(passage.end, mark.end)
    if passage.marks:
        yield passage
