"""`nested` and `reverse_nested`: one bucket of nested objects, or of the documents above them."""

from collections.abc import Sequence
from typing import Any

from phantomdb.server.search import values
from phantomdb.server.search.aggregations.base import Aggregation, PartialResult, Round
from phantomdb.server.search.aggregations.listed import by_position
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.leaves import NONE
from phantomdb.server.search.values import Json


class Nested(Aggregation):
    """Both kinds."""

    options = ("path",)
    has_buckets = has_one_bucket = True

    def read(self, body: Json) -> None:
        """Validate and store its options."""
        given = (
            values.required(body, "path", "nested") if self.kind == "nested" else body.get("path")
        )
        self._path = values.text(given or "", "path")

    def compile(self, compiler: Compiler, round_: Round) -> Json:
        """Return the core's form for one index."""
        if self.kind == "reverse_nested" and not compiler.path:
            raise illegal(
                f"[reverse_nested] aggregation [{self.name}] must be within a [nested] one"
            )
        with compiler.within(self._path):
            children = self.compile_children(compiler, round_)
        level = compiler.definition.levels.get(self._path) if self._path else 0
        if level is None or (compiler.path and compiler.path not in compiler.definition.levels):
            return {"type": "filters", "filters": [NONE], "aggs": []}
        return {"type": "level", "level": level, "aggs": children}

    def query_of(self, _key: Any, _compiler: Compiler) -> Json:
        """Refuse the further search of a `top_hits`, which finds only whole documents."""
        raise unsupported(f"[top_hits] within [{self.kind}]")

    async def reduce(self, parts: Sequence[PartialResult], round_: Round) -> Json:
        """Merge the states into its reply."""
        return (await by_position(self, parts, 1, round_))[0]
