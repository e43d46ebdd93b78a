"""Compiles queries of single fields into the core's tree, and counts them against the limits.

Field names become positions, and values get their field's type. A query on an unmapped field
matches nothing, but is validated like any other. `rust_core/search/index/src/search/request.rs`
defines the tree.
"""

import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC

from phantomdb.server.search import values
from phantomdb.server.search.analysis.analyzers import Analyzer
from phantomdb.server.search.dates import date_format, zone_of
from phantomdb.server.search.errors import (
    MappingMismatch,
    SearchError,
    illegal,
    misfit,
    unsupported,
)
from phantomdb.server.search.indexes import routing
from phantomdb.server.search.indexes.mapping import FIELDS_MAX, Definition, Field, address_span
from phantomdb.server.search.query import metadata, patterns
from phantomdb.server.search.query.blending import Blends
from phantomdb.server.search.values import LONG_MAX, LONG_MIN, Json

DEPTH_MAX = 20
CLAUSES_MAX = 1_024
#: The values of all `terms` and `ids` queries of a request.
TERMS_MAX = 65_536
TEXT_LENGTH_MAX = 65_536
_BOOST_MAX = 1e30

ALL: Json = {"type": "all"}
NONE: Json = {"type": "none"}
#: The analyzer of a text that is one term already.
_AS_GIVEN = {"tokenizer": {"type": "keyword"}}
_MINIMUM = re.compile(r"(-?)([0-9]{1,6})(%?)")
#: Literal text with escapes, and the stars that end it.
_PREFIX_PATTERN = re.compile(r"((?:[^*?\\]|\\.)*+)(\**)", re.DOTALL)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_FUZZINESS = re.compile(r"([012])(?:\.0)?|auto(?::([0-9]{1,3}),([0-9]{1,3}))?")
#: A pattern is compiled to a table, which costs as much as this many further clauses.
_PATTERN_CLAUSES = 3


class Leaves:
    """The fields of one index, as the queries of one request use them."""

    def __init__(self, index: str, definition: Definition, now_ms: Callable[[], int]) -> None:
        self._index = index
        #: Whether a result so far may depend on the index's name or aliases.
        self.has_used_name = False
        self.definition = definition
        self.fields = definition.fields
        self.now_ms = now_ms
        #: The compiled filters of the aliases by which the request names the index.
        self.alias_filters: list[Json] = []
        #: Whether the matching documents will be deleted.
        self.is_delete = False
        self.blends = Blends()
        self._depth = self._clauses = self._terms = 0

    @property
    def index(self) -> str:
        """The index's name. Code that reads its aliases must read this too."""
        self.has_used_name = True
        return self._index

    def count(self, clauses: int) -> None:
        """Count clauses; raises a 400 beyond the limit."""
        self._clauses += clauses
        if self._clauses > CLAUSES_MAX:
            reason = f"a request has at most {CLAUSES_MAX} query clauses"
            raise SearchError(400, "too_many_clauses", reason)

    @contextmanager
    def nested(self) -> Iterator[None]:
        """Count one clause, which lies one level deeper."""
        self.count(1)
        if self._depth == DEPTH_MAX:
            raise illegal(f"queries are nested more than {DEPTH_MAX} deep")
        self._depth += 1
        try:
            yield
        finally:
            self._depth -= 1

    def searched(self, name: str) -> Field | None:
        """Return the field that a query names; raises a 400 if its mapping allows no queries."""
        if name == routing.FIELD:
            return self.definition.routing_fields.get(name)
        field = self.fields.get(name)
        if field and not field.is_searchable:
            reason = f"Cannot search on field [{name}] since it is not indexed"
            raise misfit(reason, "query_shard_exception")
        return field

    def matching(self, pattern: str) -> list[Field]:
        """Return the fields that a name or a pattern selects, each once."""
        if "*" not in pattern:
            field = self.searched(pattern) if pattern == routing.FIELD else self.fields.get(pattern)
            return [field] if field else []
        self.count(len(self.fields) // 64)  # Matching is work, even if it finds nothing.
        found = (field for name, field in self.fields.items() if values.is_match(pattern, name))
        return list({field.position: field for field in found}.values())

    def boosts(self, given: object) -> tuple[dict[str, float], bool]:
        """Read `fields`: the boost of each field, and whether all fields are searched.

        The boosts of several patterns that select one field are multiplied.
        """
        listed = values.one_or_many(
            given or [*self.definition.default_fields], "fields", FIELDS_MAX
        )
        patterns = dict(values.text(item, "fields").partition("^")[::2] for item in listed)
        boosts: dict[str, float] = {}
        for pattern, boost in patterns.items():
            names = [field.name for field in self.matching(pattern)]
            for name in [pattern] if pattern in metadata.FIELDS else names:
                boosts[name] = boosts.get(name, 1) * values.number(boost or 1, "boost")
        return boosts, "*" in patterns

    def exists(self, pattern: str) -> Json:
        """Match the documents with a value in a field, or in any field of an object."""
        if pattern in metadata.ALWAYS_PRESENT:
            return ALL
        self._refuse_binary(pattern)
        fields = self.matching(pattern) or self.matching(f"{pattern}.*")
        if not fields:
            is_ignored = pattern == metadata.IGNORED
            return self._malformed(lambda _: True) if is_ignored else _unmapped(pattern, "exists")
        self.count(max(len(fields) - 1, 0))
        tests = [
            {"type": "exists", "field": field.position} for field in fields if field.is_searchable
        ]
        return tests[0] if len(tests) == 1 else constant(either(tests))

    def _refuse_binary(self, pattern: str) -> None:
        """Raise a 400 for a `binary` field whose presence Elasticsearch would have indexed."""
        binary = self.definition.binary_fields
        self.count(len(binary) // 64)
        for name in values.select([pattern, f"{pattern}.*"], binary):
            if binary[name].mapping.get("doc_values") or binary[name].mapping.get("store"):
                raise unsupported(f"[exists] on the binary field [{name}]")

    def _malformed(self, is_wanted: Callable[[str], bool]) -> Json:
        """Match the documents whose `_ignored` has a wanted name."""
        tests = metadata.malformed(self.definition, is_wanted)
        self.count(len(tests))
        return constant(either(tests))

    def _in_index(self, names: Sequence[str]) -> Json:
        """Match all documents or none, by the names and patterns of a query on `_index`."""
        self.count(len(names) // 64)  # Resolving a name costs as much as many other values.
        if metadata.names_index(self.index, self.definition, names):
            return ALL
        if self.is_delete:
            metadata.refuse_hidden(self.index, self.definition, names)
        return NONE

    def _with_terms(self, name: str, query: str) -> Field | None:
        field = self.searched(name)
        if field is None:
            _unmapped(name, query)
        elif not field.has_terms:
            reason = f"[{query}] needs text, but [{name}] is [{field.mapping['type']}]"
            raise misfit(reason, "query_shard_exception")
        return field

    def prefix(self, name: str, prefix: str) -> Json:
        """Match the terms that begin with a text."""
        if name == metadata.INDEX:
            return self._in_index([f"{prefix}*"])
        if name == metadata.IGNORED and name not in self.fields:
            return self._malformed(lambda text: text.startswith(prefix))
        if (field := self._with_terms(name, "prefix")) is None:
            return NONE
        return {"type": "prefix", "field": field.position, "value": field.convert(prefix, int)}

    def wildcard(self, name: str, pattern: str, *, ignores_case: bool = False) -> Json:
        """Match the terms of a pattern with `*` and `?`."""
        if name == metadata.INDEX:
            return self._in_index([unescaped(pattern.lower() if ignores_case else pattern)])
        if not ignores_case and (found := _PREFIX_PATTERN.fullmatch(pattern)):
            text = unescaped(found[1])
            if not found[2]:
                return constant(self.equal(name, text))
            return self.prefix(name, text) if text else self.exists(name)
        if (field := self.fields.get(name)) and field.normalizer:
            pattern = patterns.normalized(pattern, field.normalizer.normalize)
        return self.pattern(name, patterns.translate_wildcard(pattern, ignores_case=ignores_case))

    def pattern(self, name: str, pattern: str) -> Json:
        """Match the terms of a regular expression in the core's syntax."""
        self.count(_PATTERN_CLAUSES)
        field = self._with_terms(name, "wildcard or regexp")
        return {"type": "pattern", "field": field.position, "pattern": pattern} if field else NONE

    def fuzzy(self, name: str, word: str, options: Json) -> Json:
        """Match the terms that are spelled like a word, which is not analyzed."""
        fuzziness = _read_fuzziness({"fuzziness": "auto"} | options)
        if (field := self._with_terms(name, "fuzzy")) is None:
            return NONE
        own = {"field": field.position, "text": field.convert(word, int), "fuzziness": fuzziness}
        return _scored(field, {"type": "fuzzy", "analyzer": _AS_GIVEN, **own})

    def equal(self, name: str, value: object) -> Json:
        """Match one value. A date stands for all instants that begin with it."""
        field = self.searched(name)
        if field and field.has_terms:
            term = {"type": "term", "field": field.position, "value": field.convert(value, int)}
            return _scored(field, term)
        if field and field.type == "date":
            return self.between(name, {"gte": value, "lte": value}, {})
        return self.any_of(name, [value])

    def any_of(self, name: str, given: Sequence[object]) -> Json:
        """Match any of some values, with a constant score."""
        self._terms += len(given)
        if self._terms > TERMS_MAX:
            raise illegal(f"a request has at most {TERMS_MAX} values in [terms] and [ids] queries")
        field = self.searched(name)
        if field and field.is_address:
            return self._any_address(field, given)
        if field is None or field.is_string:
            texts = [value if type(value) is str else values.text(value, name) for value in given]
            if name == "_id":
                # No id has a NUL, and the core cannot make a key of one.
                return self._any_id([text for text in texts if "\0" not in text])
            if field is None:
                return self._any_name(name, texts)
            if field.normalizer:
                self.count(len(texts) // 256)  # Normalizing is work.
                texts = [field.normalizer.normalize(text) for text in texts]
            return {"type": "terms", "field": field.position, "values": texts}
        if field.type == "date":
            return self._any_date(field, given)
        is_plain = field.type == "long"
        numbers = [
            value if is_plain and type(value) is int else field.convert(value, self.now_ms)
            for value in given
        ]
        if not field.is_real:
            numbers = [
                number
                for number in numbers
                if type(number) is int and LONG_MIN <= number <= LONG_MAX
            ]
        return {
            "type": "terms",
            "field": field.position,
            "values": [*map(field.rounded, numbers)] if field.is_real else numbers,
        }

    def _any_name(self, name: str, texts: list[str]) -> Json:
        """Match the values of a field that the mapping lacks."""
        if name == metadata.INDEX:
            return self._in_index(texts)
        if name == metadata.IGNORED:
            return self._malformed(set(texts).__contains__)
        return _unmapped(name, "term")

    def _any_id(self, ids: list[str]) -> Json:
        """Match documents by their keys, and those whose keys have a suffix by a field."""
        by_key = {
            "type": "ids",
            "ids": [
                document_id for document_id in ids if routing.id_of(document_id) == document_id
            ],
        }
        if (field := self.definition.routing_fields.get(routing.ID_FIELD)) is None:
            return by_key
        return constant(either([by_key, {"type": "terms", "field": field.position, "values": ids}]))

    def _any_address(self, field: Field, given: Sequence[object]) -> Json:
        self.count(len(given) // 64)  # Parsing an address costs as much as many other values.
        spans = [
            address_span(values.text(value, field.name), takes_network=True) for value in given
        ]
        own: Json = {"field": field.position}
        networks = [
            {"type": "range", "gte": low, "lte": high, **own} for low, high in spans if low != high
        ]
        self.count(len(networks))
        exact = {"type": "terms", "values": [low for low, high in spans if low == high], **own}
        return constant(either([exact, *networks]))

    def _any_date(self, field: Field, given: Sequence[object]) -> Json:
        self.count(len(given) // 16)  # Parsing a date costs as much as many other values.
        spans = [self.equal(field.name, values.scalar(value, field.name)) for value in given]
        spans = [span for span in spans if span is not NONE]
        instants = [span["gte"] for span in spans if span["gte"] == span["lte"]]
        longer = [span for span in spans if span["gte"] != span["lte"]]
        self.count(len(longer))
        exact = {"type": "terms", "field": field.position, "values": instants}
        return constant(either([exact, *longer])) if longer else exact

    def between(self, name: str, bounds: Json, options: Json) -> Json:
        """Match the values within `gt`, `gte`, `lt` and `lte`. `options` say how to read dates."""
        zone, format_ = options.get("time_zone"), options.get("format")
        zone = UTC if zone is None else zone_of(values.text(zone, "time_zone"))
        format_ = None if format_ is None else date_format(values.text(format_, "format"))
        field = self.searched(name)
        if field is None:
            return _unmapped(name, "range")
        compiled: Json = {"type": "range" if bounds else "exists", "field": field.position}
        for key, given in bounds.items():
            rounds_up = key in ("gt", "lte")
            value = field.operand(given, self.now_ms, zone, format_, rounds_up=rounds_up)
            if isinstance(value, str) or field.is_real:
                compiled[key] = value
                continue
            whole = math.floor(value) if rounds_up else math.ceil(value)
            if LONG_MIN <= whole <= LONG_MAX:
                compiled[key] = whole
            elif (whole > 0) == key.startswith("g"):
                return NONE
            else:
                compiled[f"{key[:2]}e"] = LONG_MAX if whole > 0 else LONG_MIN
        return compiled

    def analyzer_of(self, name: str, options: Json) -> Analyzer | None:
        """Return the analyzer of a query's text for a field; `None` if the text is one value."""
        field, given, analysis = (
            self.fields.get(name),
            options.get("analyzer"),
            self.definition.analysis,
        )
        # Without an index, the request is only validated, and any analyzer may exist.
        chosen = (
            None
            if given is None or not self._index
            else analysis.analyzer(values.text(given, "analyzer"))
        )
        if field is None or not field.has_terms:
            return None
        if field.type == "keyword" or chosen:
            return chosen
        default = "default_search" if analysis.defines("default_search") else "default"
        own = field.mapping.get("search_analyzer") or field.mapping.get("analyzer") or default
        return analysis.analyzer(own)

    def has_terms(self, name: str, options: Json) -> bool:
        """Whether the `query` of `options` is more than punctuation and stop words in a field."""
        analyzer = self.analyzer_of(name, options)
        return not analyzer or bool(analyzer.tokens(checked_text(options["query"]), 1))

    def text(self, kind: str, name: str, options: Json) -> Json:
        """Match the `query` of `options` by `match`, `phrase`, `phrase_prefix` or `bool_prefix`."""
        text = checked_text(options["query"])
        operator = values.choice(options.get("operator", "or"), "operator", ("or", "and"))
        slop = values.integer(options.get("slop", 0), "slop")
        compiled = {"type": kind, "text": text, "all": operator == "and", "slop": slop}
        if options.get("minimum_should_match") is not None:
            compiled["minimum"] = _read_minimum(options["minimum_should_match"])[0]
        if not values.flag(options, "auto_generate_synonyms_phrase_query", default=True):
            compiled["splits_synonyms"] = True
        if kind == "phrase_prefix":
            compiled["expansions"] = _expansions(options)
        fuzziness, analyzer = _read_fuzziness(options), self.analyzer_of(name, options)
        if fuzziness and kind.startswith("phrase"):
            raise illegal("[fuzziness] cannot be used with a phrase")
        if analyzer and self.fields[name].is_searchable:
            if fuzziness:
                self.count(len(analyzer.tokens(text, CLAUSES_MAX)))
                compiled |= {"type": kind.replace("match", "fuzzy"), "fuzziness": fuzziness}
            field = self.fields[name]
            compiled |= {"field": field.position, "analyzer": analyzer.for_core}
            if analyzer.name in self.definition.stored_analyzers:
                compiled["analyzer"] = analyzer.name
            if field.has_scores or kind.startswith("phrase"):
                return _scored(field, compiled)
            words = analyzer.words(text, CLAUSES_MAX + 1, field.mapping["type"])
            return self._count_words(words, compiled)
        return leniently(options, self._one_value, kind, name, options)

    def _count_words(self, words: list[list[str]], whole: Json) -> Json:
        """Match as the core's query of a `whole` text does, but score 1 for each word."""
        self.count(sum(map(len, words)))
        queries = []
        for number, terms in enumerate(words, 1):
            one = whole | {"analyzer": _AS_GIVEN}
            if number < len(words):  # Only the last word can be a prefix.
                one["type"] = "fuzzy" if "fuzziness" in whole else "match"
            queries.append(constant(either([one | {"text": term} for term in terms])))
        if len(queries) <= 1:
            return queries[0] if queries else NONE
        if whole["all"]:
            return boolean({"must": queries})
        return boolean({"should": queries}, whole.get("minimum"))

    def _one_value(self, kind: str, name: str, options: Json) -> Json:
        """Match a text in a field without an analyzer."""
        field, text = self.searched(name), checked_text(options["query"])
        if kind == "phrase_prefix" and field is None:
            return _unmapped(name, "match_phrase_prefix")
        if kind == "phrase_prefix" and field:
            reason = (
                f"a phrase prefix needs a text field, but [{name}] is [{field.mapping['type']}]"
            )
            raise misfit(reason, "query_shard_exception")
        if kind == "bool_prefix":
            return self.prefix(name, text)
        if _read_fuzziness(options):
            return self.fuzzy(name, text, options)
        if options.get("time_zone") and field and field.type == "date":
            return self.between(name, {"gte": text, "lte": text}, options)
        return self.equal(name, options["query"])


def _scored(field: Field, query: Json) -> Json:
    return query if field.has_scores else constant(query)


def _expansions(options: Json) -> int:
    return values.integer(options.get("max_expansions", 50), "max_expansions", 1, CLAUSES_MAX)


def _read_fuzziness(options: Json) -> Json | None:
    """Return the core's form of `fuzziness` and its companions; `None` if it allows no edit."""
    given = values.text(options.get("fuzziness") or 0, "fuzziness").lower()
    if not (found := _FUZZINESS.fullmatch(given)):
        raise illegal(f"[fuzziness] must be 0, 1, 2 or AUTO, but is [{values.shown(given)}]")
    if found[1] == "0":
        return None
    fixed = {"1": [0, values.INT_MAX], "2": [0, 0]}.get(found[1])
    transposes = options.get("transpositions", options.get("fuzzy_transpositions", True))
    return {
        "lengths": fixed or [int(found[2] or 3), int(found[3] or 6)],
        "prefix_length": values.integer(options.get("prefix_length", 0), "prefix_length"),
        "transposes": values.boolean(transposes, "transpositions"),
        "expansions": _expansions(options),
    }


def leniently(options: Json, compile_: Callable[..., Json], *arguments: object) -> Json:
    """Compile a query. With `lenient`, one whose value does not fit its field matches nothing."""
    is_lenient = values.boolean(options.get("lenient") or False, "lenient")
    try:
        return compile_(*arguments)
    except MappingMismatch:
        if is_lenient:
            return NONE
        raise


def checked_text(given: object) -> str:
    """Return the text of a query, within the limit."""
    text = values.text(given, "query")
    if len(text) > TEXT_LENGTH_MAX:
        raise illegal(f"the text of a query has at most {TEXT_LENGTH_MAX} characters")
    return text


def unescaped(text: str) -> str:
    """Remove the backslash before each escaped character."""
    return _ESCAPE.sub(r"\1", text)


def _unmapped(name: str, query: str) -> Json:
    metadata.refuse(name, query)
    return NONE


def _read_minimum(given: object) -> tuple[str, ...]:
    """Return the text of `minimum_should_match`, then its sign, digits and percent sign."""
    if found := _MINIMUM.fullmatch(values.text(given, "minimum_should_match").strip()):
        return found[0], *found.groups()
    raise illegal(f"[minimum_should_match] must be a count or a share, not [{values.shown(given)}]")


def boolean(clauses: Mapping[str, Sequence[Json]], minimum_should_match: object = None) -> Json:
    """Combine `must`, `filter`, `should` and `must_not` clauses."""
    count, minimum = len(clauses.get("should", ())), 0
    if minimum_should_match:
        _, is_negative, digits, is_share = _read_minimum(minimum_should_match)
        given = count * int(digits) // 100 if is_share else int(digits)
        minimum = max(count - given, 0) if is_negative else given
    if not any(clauses.values()):
        return ALL
    if count and not clauses.get("must") and not clauses.get("filter"):
        minimum = max(minimum, 1)
    return NONE if minimum > count else {"type": "bool", "minimum": minimum, **clauses}


def either(queries: Sequence[Json]) -> Json:
    """Match any of some queries, with the sum of their scores."""
    return boolean({"should": queries}) if queries else NONE


def negated(query: Json) -> Json:
    """Match the documents that a query does not."""
    return boolean({"must_not": [query]})


def constant(query: Json) -> Json:
    """Give all matches of a query the score 1."""
    return {"type": "constant", "query": query}


def best(queries: list[Json], tie_breaker: object) -> Json:
    """Match any of some queries, with the best score plus a share of the others."""
    tie = values.number(tie_breaker, "tie_breaker")
    if not 0 <= tie <= 1:
        raise illegal(f"[tie_breaker] must be from 0 to 1, but is [{tie}]")
    return {"type": "best", "queries": queries, "tie": tie} if queries else NONE


def boosted(query: Json, given: object) -> Json:
    """Multiply a query's scores."""
    boost = values.number(given, "boost")
    if not 0 <= boost <= _BOOST_MAX:
        raise illegal(f"[boost] must be from 0 to {_BOOST_MAX}, but is [{boost}]")
    return query if boost == 1 else {"type": "boost", "query": query, "boost": float(boost)}
