"""Describes where replicas differ without a majority, and decides when that is settled. Pure."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

#: The most spans that are kept for one group. More are merged into one.
SPANS_MAX = 64
#: A `Span` in a record or a message.
type SpanFields = tuple[str, str, Sequence[int]]


class Span(NamedTuple):
    """Disputed keys, in hexadecimal, and their witnesses: the nodes that were compared there."""

    start: str
    end: str
    witnesses: tuple[int, ...]

    def is_settled_by(self, agreeing: set[int], copies: int) -> bool:
        """Whether the replicas with equal rows are all its witnesses, or a majority."""
        return agreeing >= set(self.witnesses) or 2 * len(agreeing) > copies


def read_spans(stored: Iterable[SpanFields]) -> list[Span]:
    """Return the distinct spans of a record or a message, in order."""
    return sorted({Span(start, end, tuple(witnesses)) for start, end, witnesses in stored})


def witnesses_of(spans: Iterable[Span]) -> set[int]:
    """Return the nodes that were compared in any of some spans."""
    return {node for span in spans for node in span.witnesses}


def bounded(spans: list[Span]) -> list[Span]:
    """Return at most `SPANS_MAX` spans that cover these."""
    if len(spans) <= SPANS_MAX:
        return spans
    witnesses = tuple(sorted(witnesses_of(spans)))
    return [Span(min(span.start for span in spans), max(span.end for span in spans), witnesses)]
