"""The route `_analyze`, which shows the terms of a text."""

from collections.abc import Iterator

from phantomdb.core.pacing import Pacer
from phantomdb.core.search import Token
from phantomdb.server.search import values
from phantomdb.server.search.analysis.analyzers import Analyzer
from phantomdb.server.search.errors import illegal, invalid
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.rest.calls import Call, Router
from phantomdb.server.search.values import Json

TOKENS_MAX = 10_000
_TEXTS_MAX = 1_000
_TEXT_LENGTH_MAX = 1_000_000
_OF_PARTS = ("tokenizer", "filter", "char_filter")


def add_routes(router: Router) -> None:
    """Add this module's routes."""
    router.add("GET POST", "/_analyze /{index}/_analyze", _analyze)


def _analyzer_of(body: Json, definition: Definition) -> Analyzer:
    analysis = definition.analysis
    if "analyzer" in body or "normalizer" in body:
        if body.keys() & _OF_PARTS:
            raise invalid("a named analyzer takes no [tokenizer], [filter] or [char_filter]")
        if "normalizer" in body:
            return analysis.normalizer(values.text(body["normalizer"], "normalizer"))
        return analysis.analyzer(values.text(body["analyzer"], "analyzer"))
    if body.keys() & _OF_PARTS:
        return analysis.composed(body)
    field = definition.fields.get(values.text(body.get("field", ""), "field"))
    if field is None or field.type == "text":
        return analysis.analyzer(field.mapping.get("analyzer", "default") if field else "default")
    if not field.has_terms:
        raise illegal(f"cannot analyze [{field.name}]: not a text or keyword field")
    return field.normalizer or analysis.composed({})


def _units(text: bytes) -> int:
    """Offsets count UTF-16 units, as in Java."""
    return len(text) if text.isascii() else len(text.decode().encode("utf-16-le")) // 2


def _tokens(analyzer: Analyzer, text: str, most: int = TOKENS_MAX) -> list[Token]:
    tokens = analyzer.tokens(text, most + 1)
    if len(tokens) > most:
        raise illegal(f"[_analyze] returns at most {TOKENS_MAX} tokens")
    return tokens


class _Types:
    """Derives the `type` of tokens, which the core does not keep."""

    def __init__(self, spec: Json) -> None:
        self._is_standard = spec["tokenizer"]["type"] == "standard"
        filters = list(spec["filters"])
        while filters and filters[-1]["type"] != "shingles":
            filters.pop()
        #: The steps up to the last shingle filter, with two separators. Only shingles differ.
        self._variants = [
            Analyzer(
                spec | {"filters": [*filters[:-1], filters[-1] | {"separator": separator}]}, None
            )
            for separator in (("", " ") if filters else ())
        ]

    def of(self, text: str, tokens: list[Token]) -> Iterator[str]:
        """Yield the type of each token of a text."""
        # Later filters keep offsets and positions. A word precedes a shingle that shares them.
        marks: dict[tuple[int, int, int], list[bool]] = {}
        for joined, spaced in zip(
            *(_tokens(variant, text) for variant in self._variants), strict=True
        ):
            marks.setdefault(joined[1:], []).append(joined.term != spaced.term)

        encoded = text.encode()
        for token in tokens:
            own = marks.get(token[1:], [False])
            is_shingle = own.pop(0) if len(own) > 1 else own[0]
            if is_shingle:
                yield "shingle"
            elif self._is_standard:
                word = encoded[token.start : token.end].decode()
                yield "<ALPHANUM>" if any(map(str.isalpha, word)) else "<NUM>"
            else:
                yield "word"


async def _analyze(call: Call) -> Json:
    body = call.json(("text", "analyzer", "normalizer", "field", "explain", *_OF_PARTS))
    values.choice(body.get("explain", False), "explain", ["false"])
    definition = Definition.empty({})
    if call.index:
        await call.services.catalog.refresh()
        definition = call.services.catalog.only_member(call.index)[0].definition
    if not body.get("text"):
        raise invalid("text is missing")
    analyzer, pacer, shown = _analyzer_of(body, definition), Pacer(), list[Json]()
    types = _Types(analyzer.spec)
    first_offset = first_position = 0
    for given in values.one_or_many(body["text"], "text", _TEXTS_MAX):
        if len(text := values.text(given, "text")) > _TEXT_LENGTH_MAX:
            raise illegal(f"a text has at most {_TEXT_LENGTH_MAX} characters")
        tokens, encoded = _tokens(analyzer, text, TOKENS_MAX - len(shown)), text.encode()
        offsets, before = {0: first_offset}, 0
        for at in sorted({end for token in tokens for end in (token.start, token.end)}):
            offsets[at], before = offsets[before] + _units(encoded[before:at]), at
        for (term, start, end, position), kind in zip(tokens, types.of(text, tokens), strict=True):
            own = {"token": term, "start_offset": offsets[start], "end_offset": offsets[end]}
            shown.append(own | {"type": kind, "position": first_position + position})
        first_offset += _units(encoded) + 1
        first_position = (shown[-1]["position"] + 1 if tokens else first_position) + 100
        await pacer.pause()
    return {"tokens": shown}
