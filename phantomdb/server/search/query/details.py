"""The parts of a hit that depend on the query: `highlight`, and the `inner_hits` of `nested`."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from phantomdb.base.budget import charge
from phantomdb.base.nesting import is_nested_deeper
from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Mapping
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal
from phantomdb.server.search.query import pages
from phantomdb.server.search.query.compiler import Compiler, InnerHits
from phantomdb.server.search.query.highlighting import Highlights
from phantomdb.server.search.query.pages import Page
from phantomdb.server.search.query.sorting import Hit
from phantomdb.server.search.values import Json

_OF_INNER = ("name", "from", "size", "_source", "highlight")


@dataclass(frozen=True, slots=True)
class _Inner:
    name: str
    #: The nested objects from the outermost, each by its path within the one before.
    steps: list[str]
    page: Page
    highlights: Highlights


class HitDetails:
    """Completes the hits of one index."""

    def __init__(self, page: Page, compiler: Compiler, mapping: Mapping, query: Json) -> None:
        """`compiler` has just compiled `query`. Raises a 400."""
        wanted = list(compiler.inner_hits) if page.size else []
        #: The `inner` of a shard's request.
        self.for_core = [[inner.level, inner.query] for inner in wanted]
        self._inner = [_read_inner(inner, compiler, mapping) for inner in wanted]
        if len({inner.name for inner in self._inner}) < len(wanted):
            raise illegal("each of [inner_hits] needs a [name] of its own")
        self._highlights = page.highlight and Highlights(page.highlight, compiler, mapping, query)

    @property
    def is_wanted(self) -> bool:
        """Whether it adds anything, and so needs the documents."""
        return bool(self._highlights or self._inner)

    async def of(self, hit: Hit, pacer: Pacer, *, has_plain_total: bool) -> Json:
        """Return the further members of a hit."""
        # Only SQL can store a document that is too deep or invalid.
        text = hit.source or "{}"
        if is_nested_deeper(text.encode(), values.DEPTH_MAX):
            return {}
        try:
            source = json.loads(text)
        except ValueError:
            return {}
        shown: Json = {}
        if self._highlights and (found := await self._highlights.of(source, pacer)):
            shown["highlight"] = found
        for inner, matches in zip(self._inner, hit.inner, strict=True):
            page, matches = inner.page, sorted(matches, key=lambda match: -match[1])  # noqa: PLW2901
            own = [
                await _inner_hit(hit, source, inner, match, pacer)
                for match in matches[page.skip : page.skip + page.size]
            ]
            total = len(matches) if has_plain_total else {"value": len(matches), "relation": "eq"}
            best = matches[0][1] if matches else None
            shown.setdefault("inner_hits", {})[inner.name] = {
                "hits": {"total": total, "max_score": best, "hits": own}
            }
        return shown


def _read_inner(wanted: InnerHits, compiler: Compiler, mapping: Mapping) -> _Inner:
    body = values.members(wanted.options, "inner_hits", _OF_INNER)
    page = pages.read_page(body, {}, 3, pages.INNER_WINDOW_MAX)
    paths = sorted(
        level for level in compiler.definition.levels if f"{wanted.path}.".startswith(f"{level}.")
    )
    steps = [
        path.removeprefix(f"{above}.") for above, path in zip(["", *paths], paths, strict=False)
    ]
    name = values.text(body.get("name", wanted.path), "name")
    return _Inner(name, steps, page, Highlights(page.highlight, compiler, mapping, wanted.query))


def _objects(value: object, path: str) -> Iterator[object]:
    """Yield the objects at a dotted path, in the order in which the core numbers them."""
    if isinstance(value, list):
        for element in value:
            yield from _objects(element, path)
    elif isinstance(value, dict) and not path:
        yield value
    elif isinstance(value, dict):
        for name in sorted(value):
            if f"{path}.".startswith(f"{name}."):
                yield from _objects(value[name], path[len(name) + 1 :])
            elif name.startswith(f"{path}."):
                yield {name[len(path) + 1 :]: value[name]}


async def _inner_hit(
    hit: Hit, source: Any, inner: _Inner, match: Sequence[Any], pacer: Pacer
) -> Json:
    offsets, score = match
    identity: Json = {}
    place = identity
    for step, offset in zip(inner.steps, offsets, strict=True):
        source = list(_objects(source, step))[offset]
        place = place.setdefault("_nested", {"field": step, "offset": offset})
        await pacer.pause()
    shown = {"_index": hit.index_name, "_id": hit.id, **identity, "_score": score}
    path = ".".join(inner.steps)
    if inner.page.source.is_wanted:
        kept: Any = await inner.page.source.select({path: source})
        text = json.dumps(kept.get(path, {}))
        charge(len(text))
        shown["_source"] = values.raw(text)
    if found := await inner.highlights.of({path: source}, pacer):
        shown["highlight"] = found
    return shown
