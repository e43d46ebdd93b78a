"""`highlight`: the passages of a hit's fields that match the query, with tags around the terms."""

import heapq
import html
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Self

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Highlighter, Mapping, Mark
from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, malformed
from phantomdb.server.search.indexes.mapping import FIELDS_MAX, Field
from phantomdb.server.search.query.compiler import Compiler
from phantomdb.server.search.query.fetching import leaves_of
from phantomdb.server.search.query.passages import Passage, passages, word_end
from phantomdb.server.search.values import Json

#: The limit on the characters of one value.
TEXT_LENGTH_MAX = 1_000_000
_TAGS_MAX = 100
_MARK_BYTES = 150
_OPTIONS = (
    *("pre_tags", "post_tags", "fragment_size", "number_of_fragments", "no_match_size", "order"),
    *("require_field_match", "highlight_query", "type", "boundary_scanner", "force_source"),
)


@dataclass(frozen=True, slots=True)
class HighlightStyle:
    """How the fields of one pattern are highlighted."""

    pattern: str
    tags: tuple[str, str]
    size: int
    #: The most passages. With 0, values are shown whole.
    count: int
    unmatched_size: int
    is_by_score: bool
    escapes_html: bool
    takes_any_field: bool
    query: object

    @classmethod
    def read(cls, pattern: str, body: Json) -> Self:
        """Read the options of a field, on top of the common ones."""
        values.choice(body.get("type", "unified"), "type", ["unified"])
        values.choice(body.get("boundary_scanner", "sentence"), "boundary_scanner", ["sentence"])
        if "pre_tags" in body and "post_tags" not in body:
            raise malformed("[pre_tags] are set but [post_tags] are not")
        schema = values.choice(
            body.get("tags_schema", "default"), "tags_schema", ("default", "styled")
        )
        tags = []
        for key, tag in (
            ("pre_tags", '<em class="hlt1">' if schema == "styled" else "<em>"),
            ("post_tags", "</em>"),
        ):
            given = values.one_or_many(body.get(key, tag), key, _TAGS_MAX)
            tags.append(values.text(next(iter(given), None), key))
        encoder = values.choice(body.get("encoder", "default"), "encoder", ("default", "html"))
        return cls(
            pattern,
            (tags[0], tags[1]),
            size=values.integer(body.get("fragment_size", 100), "fragment_size"),
            count=values.integer(body.get("number_of_fragments", 5), "number_of_fragments"),
            unmatched_size=values.integer(body.get("no_match_size", 0), "no_match_size"),
            is_by_score=values.choice(body.get("order", "none"), "order", ("none", "score"))
            == "score",
            escapes_html=encoder == "html",
            takes_any_field=not values.flag(body, "require_field_match", default=True),
            query=body.get("highlight_query"),
        )

    def show(self, text: str, passage: Passage) -> str:
        """Return a passage with its tags. Terms that overlap share a pair of them."""
        cuts = [passage.start]
        for mark in passage.marks:
            if len(cuts) > 1 and mark.start < cuts[-1]:
                cuts[-1] = max(cuts[-1], mark.end)
            else:
                cuts += [mark.start, mark.end]
        charge(passage.end - passage.start + len(cuts) * max(map(len, self.tags)))
        pieces = [
            text[start:end] for start, end in zip(cuts, [*cuts[1:], passage.end], strict=True)
        ]
        if self.escapes_html:
            pieces = [html.escape(piece).replace("/", "&#x2F;") for piece in pieces]
        pieces[1::2] = [piece.join(self.tags) for piece in pieces[1::2]]
        return "".join(pieces).strip()


def read_highlight(given: object) -> tuple[HighlightStyle, ...]:
    """Read `highlight`."""
    body = values.members(given, "highlight", ("fields", "encoder", "tags_schema", *_OPTIONS))
    fields = body.get("fields", {})
    pairs = (
        [values.only_member(item, "fields") for item in values.array(fields, "fields", FIELDS_MAX)]
        if isinstance(fields, list)
        else values.array([*values.members(fields, "fields").items()], "fields", FIELDS_MAX)
    )
    return tuple(
        HighlightStyle.read(name, body | values.members(options, name, _OPTIONS))
        for name, options in pairs
    )


class Highlights:
    """Highlights the hits of one index."""

    def __init__(
        self, styles: Sequence[HighlightStyle], compiler: Compiler, mapping: Mapping, query: Json
    ) -> None:
        """`query` is in the core's form. Raises a 400."""
        self._mapping = mapping
        self._highlighters: dict[bytes, Highlighter] = {}
        self._fields: dict[str, tuple[Field, HighlightStyle, bytes]] = {}
        common = values.dumps(query) if styles else b""
        for style in styles:
            own = common if style.query is None else values.dumps(compiler.compile(style.query))
            for name in values.select([style.pattern], compiler.fields):
                if compiler.fields[name].has_terms:
                    self._fields[name] = compiler.fields[name], style, own

    async def of(self, source: object, pacer: Pacer) -> dict[str, list[str]]:
        """Return the `highlight` of a parsed document."""
        texts: dict[str, list[str]] = {
            path: [] for field, _, _ in self._fields.values() for path in field.sources
        }
        for path, value in leaves_of(source):
            if path in texts and value is not None:
                texts[path].append(values.text(value, path))
            await pacer.pause()
        shown = {}
        for name, (field, style, query) in self._fields.items():
            marked = []
            for text in (text for path in field.sources for text in texts[path]):
                if len(text) <= field.mapping.get("ignore_above", len(text)):
                    marked.append((text, self._marks(field, text, style, query)))
                await pacer.pause()
            if found := await _best(marked, style, pacer, is_whole=field.type == "keyword"):
                shown[name] = found
        return shown

    def _marks(self, field: Field, text: str, style: HighlightStyle, query: bytes) -> list[Mark]:
        if len(text) > TEXT_LENGTH_MAX:
            raise illegal(
                f"cannot highlight [{field.name}]: it has over {TEXT_LENGTH_MAX} characters"
            )
        try:
            if query not in self._highlighters:
                self._highlighters[query] = Highlighter(self._mapping, query)
            own = self._highlighters[query]
            marks = own.marks(field.position, text, takes_any_field=style.takes_any_field)
        except ValueError as error:
            raise illegal(str(error)) from None
        charge(_MARK_BYTES * len(marks))
        return marks


def _cut(
    text: str, marks: list[Mark], style: HighlightStyle, *, is_whole: bool
) -> Iterator[Passage]:
    if marks and (is_whole or not style.count):
        yield Passage(0, len(text), marks)
    elif marks:
        yield from passages(text, marks, style.size)


async def _best(
    marked: Sequence[tuple[str, list[Mark]]], style: HighlightStyle, pacer: Pacer, *, is_whole: bool
) -> list[str]:
    """Return the best passages of a field's values."""
    totals = Counter(mark.term for _, marks in marked for mark in marks)
    length, offset = sum(len(text) + 1 for text, _ in marked) - 1, 0
    ranked = []
    for text, marks in marked:
        for passage in _cut(text, marks, style, is_whole=is_whole):
            score = passage.score(offset, length, totals)
            ranked.append((-score, offset + passage.start, text, passage))
            await pacer.pause()
        offset += len(text) + 1
    if not ranked and style.unmatched_size:
        first = next((text for text, _ in marked if text), "")
        return [style.show(first, Passage(0, word_end(first, style.unmatched_size)))] * bool(first)
    best = heapq.nsmallest(style.count or len(ranked), ranked, key=lambda row: row[:2])
    best = best if style.is_by_score else sorted(best, key=lambda row: row[1])
    return [style.show(text, passage) for _, _, text, passage in best]
