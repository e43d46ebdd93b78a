"""The route `_analyze`, which shows the terms of a text."""

from phantomdb.core.pacing import Pacer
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
    first_offset = first_position = 0
    for given in values.one_or_many(body["text"], "text", _TEXTS_MAX):
        if len(text := values.text(given, "text")) > _TEXT_LENGTH_MAX:
            raise illegal(f"a text has at most {_TEXT_LENGTH_MAX} characters")
        tokens, encoded = analyzer.tokens(text, TOKENS_MAX + 1), text.encode()
        if len(shown) + len(tokens) > TOKENS_MAX:
            raise illegal(f"[_analyze] returns at most {TOKENS_MAX} tokens")
        offsets, before = {0: first_offset}, 0
        for at in sorted({end for it in tokens for end in (it.start, it.end)}):
            offsets[at], before = offsets[before] + _units(encoded[before:at]), at
        for term, start, end, position in tokens:
            kind = "<ALPHANUM>" if any(map(str.isalpha, encoded[start:end].decode())) else "<NUM>"
            own = {"token": term, "start_offset": offsets[start], "end_offset": offsets[end]}
            own["type"] = kind if analyzer.spec["tokenizer"]["type"] == "standard" else "word"
            shown.append(own | {"position": first_position + position})
        first_offset += _units(encoded) + 1
        first_position = (shown[-1]["position"] + 1 if tokens else first_position) + 100
        await pacer.pause()
    return {"tokens": shown}
