"""`top_hits` and `global`, whose results are filled in by further searches (`follow_ups`)."""

from collections.abc import Sequence

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Aggregation, FollowUp, PartialResult, Round
from phantomdb.server.search.query import pages
from phantomdb.server.search.values import Json


class TopHits(Aggregation):
    """`top_hits`: the best hits of a bucket."""

    options = pages.KEYS
    is_collected = False

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        self._page = pages.read_page(body, {}, 3, pages.INNER_WINDOW_MAX)
        values.integer(self._page.size, "size", 1)

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Return a result without hits, and ask for the hits unless the bucket is empty."""
        total = 0 if round_.has_plain_total else {"value": 0, "relation": "eq"}
        result: Json = {"hits": {"total": total, "max_score": None, "hits": []}}
        if parts:
            round_.follow_ups.append(FollowUp(result, round_.scope(), page=self._page))
        return result


class Global(Aggregation):
    """`global`: a single bucket of all documents, whatever the query."""

    options = ()
    has_buckets = has_one_bucket = True
    is_collected = False

    def read(self, body: Json) -> None:
        """It has no options."""

    async def reduce(self, _parts: Sequence[PartialResult], round_: Round) -> Json:
        """Return an empty bucket, and ask for the real one."""
        result = {"doc_count": 0}
        round_.follow_ups.append(FollowUp(result, aggregations=tuple(self.children)))
        return result
