"""Scores a word as equally rare in all fields of a `cross_fields` query. No I/O.

A surname that is rare as a first name must not rank best there. The core scores a term by its own
field's frequency, so each term gets a boost that turns that rarity into the blended one. The
frequencies come from a further request to the index's shards.
"""

import math
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from phantomdb.server.search.values import Json


class Term(NamedTuple):
    """A term of a field, whose documents are of a nested `level`. `None` stands for any term."""

    level: int
    field: int
    text: str | None

    def query(self) -> Json:
        """Return the core's query for its documents."""
        if self.text is None:
            return {"type": "exists", "field": self.field}
        return {"type": "term", "field": self.field, "value": self.text}


class Blends:
    """The blended words of one compiled search."""

    def __init__(self) -> None:
        #: For each word, its terms with their queries.
        self._words: list[dict[Term, Json]] = []

    def __bool__(self) -> bool:
        return bool(self._words)

    def add(self, terms: Iterable[Term]) -> dict[Term, Json]:
        """Return a query for each term of a word. `apply` sets their boosts later."""
        queries: dict[Term, Json] = {
            term: {"type": "boost", "query": term.query(), "boost": 1.0} for term in terms
        }
        if len(queries) > 1:
            self._words.append(queries)
        return queries

    def request(self) -> Json:
        """Return the core's request that counts the documents of the terms and of their fields."""
        aggregations = []
        for level, terms in self._counted().items():
            counts = {"type": "filters", "filters": [term.query() for term in terms]}
            aggregations.append(
                {"type": "level", "level": level, "aggs": [counts]} if level else counts
            )
        return {"size": 0, "aggs": aggregations}

    def apply(self, replies: Iterable[list[Json]]) -> None:
        """Set the boosts by the states in each shard's reply to that request."""
        counted = self._counted()
        counts: Counter[Term] = Counter()
        for states in replies:
            for (level, terms), state in zip(counted.items(), states, strict=True):
                for own in [below for _, _, [below] in state["buckets"]] if level else [state]:
                    counts.update({terms[at]: count for at, count, _ in own["buckets"]})

        for word in self._words:
            # Each rarer term counts as one document more, so that the likeliest field wins a tie.
            ranked = sorted({counts[term] for term in word}, reverse=True)
            for term, query in word.items():
                total = counts[term._replace(text=None)]
                blended = min(ranked[0] + ranked.index(counts[term]), total)
                query["boost"] = _rarity(blended, total) / _rarity(counts[term], total)

    def _counted(self) -> dict[int, list[Term]]:
        """Return the terms to count, by level."""
        levels: dict[int, dict[Term, None]] = {}
        for term in (term for word in self._words for term in word):
            levels.setdefault(term.level, {}).update({term: None, term._replace(text=None): None})
        return {level: list(terms) for level, terms in levels.items()}


def _rarity(count: int, total: int) -> float:
    """Return BM25's inverse document frequency."""
    return math.log1p((total - count + 0.5) / (count + 0.5))
