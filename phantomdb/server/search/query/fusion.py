"""Combines the rankings of several queries into one: by ranks, or by normalized scores. Pure.

OpenSearch names the method in a *search pipeline*, which here may have no other processor.
"""

import math
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.values import Json

#: The queries of a `hybrid` query.
QUERIES_MAX = 5
RANK_CONSTANT = 60
_MEANS = ("arithmetic_mean", "geometric_mean", "harmonic_mean")
_PROCESSORS = "phase_results_processors"
_ABSENT = ("request_processors", "response_processors")
#: The normalized score of a query's last hit, so that it still counts as a match.
_LEAST_SCORE = 0.001
_WEIGHTS_TOLERANCE = 0.01


@dataclass(frozen=True, slots=True)
class Fusion:
    """A method. The default is reciprocal rank fusion."""

    #: `min_max` or `l2`; `None` uses ranks.
    normalization: str | None = None
    mean: str = _MEANS[0]
    #: One for each query, or none.
    weights: tuple[float, ...] = ()
    rank_constant: int = RANK_CONSTANT

    @classmethod
    def of_pipeline(cls, given: object) -> Self | None:
        """Read a search pipeline; `None` if it has no processor. Raises a 400."""
        body = values.members(given, "pipeline", ("description", "version", _PROCESSORS, *_ABSENT))
        for key in _ABSENT:
            if body.get(key):
                raise unsupported(f"[{key}]", "a search pipeline can only combine scores")
        if not (listed := values.array(body.get(_PROCESSORS, []), _PROCESSORS, 1)):
            return None
        match values.only_member(listed[0], _PROCESSORS):
            case "normalization-processor" as kind, options:
                known = ("normalization", "combination", "description", "tag")
                return cls._of_scores(values.members(options, kind, known))
            case "score-ranker-processor" as kind, options:
                own = values.members(options, kind, ("combination", "description", "tag"))
                return cls._of_ranks(own.get("combination", {}))
            case kind, _:
                raise unsupported(f"the processor [{values.shown(kind)}]")

    @classmethod
    def _of_scores(cls, options: Json) -> Self:
        scaling = values.members(options.get("normalization", {}), "normalization", ("technique",))
        known = ("technique", "parameters")
        combination = values.members(options.get("combination", {}), "combination", known)
        parameters = values.members(combination.get("parameters", {}), "parameters", ("weights",))
        listed = values.array(parameters.get("weights", []), "weights", QUERIES_MAX)
        weights = tuple(float(values.number(weight, "weights")) for weight in listed)
        if weights and (min(weights) < 0 or abs(sum(weights) - 1) > _WEIGHTS_TOLERANCE):
            raise illegal("[weights] cannot be negative, and their sum must be 1")
        return cls(
            values.choice(scaling.get("technique", "min_max"), "technique", ("min_max", "l2")),
            values.choice(combination.get("technique", _MEANS[0]), "technique", _MEANS),
            weights,
        )

    @classmethod
    def _of_ranks(cls, given: object) -> Self:
        own = values.members(given, "combination", ("technique", "rank_constant", "parameters"))
        values.choice(own.get("technique", "rrf"), "technique", ["rrf"])
        # OpenSearch 2.19 reads it among the parameters.
        parameters = values.members(own.get("parameters", {}), "parameters", ("rank_constant",))
        constant = (own | parameters).get("rank_constant", RANK_CONSTANT)
        return cls(rank_constant=values.integer(constant, "rank_constant", 1))

    def combine[Hit: Hashable](self, rankings: Sequence[Mapping[Hit, float]]) -> dict[Hit, float]:
        """Return the score of each hit of any ranking. A ranking has its best hit first."""
        if self.weights and len(self.weights) != len(rankings):
            raise illegal(f"there are {len(self.weights)} [weights] for {len(rankings)} queries")
        weights = self.weights or [1.0] * len(rankings)
        parts: dict[Hit, list[tuple[float, float]]] = {}
        for ranking, weight in zip(rankings, weights, strict=True):
            for hit, score in zip(ranking, self._normalized([*ranking.values()]), strict=True):
                parts.setdefault(hit, []).append((score, weight))
        total = sum(weights) if self.normalization else 1
        return {hit: self._mean(scores, total) for hit, scores in parts.items()}

    def _normalized(self, scores: list[float]) -> list[float]:
        if self.normalization is None:
            return [1 / (self.rank_constant + rank) for rank in range(1, len(scores) + 1)]
        if self.normalization == "l2":
            length = math.hypot(*scores) or 1
            return [score / length for score in scores]
        least, most = min(scores, default=0), max(scores, default=0)
        if least == most:
            return [1.0] * len(scores)
        return [(score - least) / (most - least) or _LEAST_SCORE for score in scores]

    def _mean(self, parts: list[tuple[float, float]], total_weight: float) -> float:
        """Only the arithmetic mean counts a query that lacks the hit, with the score 0."""
        if self.mean == "arithmetic_mean":
            return sum(score * weight for score, weight in parts) / total_weight
        parts = [(score, weight) for score, weight in parts if score > 0 and weight > 0]
        if not (own_weight := sum(weight for _, weight in parts)):
            return 0.0
        if self.mean == "harmonic_mean":
            return own_weight / sum(weight / score for score, weight in parts)
        return math.exp(sum(weight * math.log(score) for score, weight in parts) / own_weight)
