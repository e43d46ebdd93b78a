"""Reads the query language, and compiles it for one index."""

import base64
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import ClassVar, NamedTuple, Self

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, malformed, misfit, unsupported
from phantomdb.server.search.indexes.mapping import Definition
from phantomdb.server.search.query import (
    cross_fields,
    functions,
    patterns,
    query_string,
    simple_query_string,
    spatial,
    words,
)
from phantomdb.server.search.query.leaves import (
    ALL,
    CLAUSES_MAX,
    NONE,
    TERMS_MAX,
    Leaves,
    best,
    boolean,
    boosted,
    checked_text,
    constant,
    either,
)
from phantomdb.server.search.values import Json

_OCCURS = ("must", "filter", "should", "must_not")
_OF_PHRASE = ("query", "boost", "analyzer", "slop", "zero_terms_query")
_OF_FUZZY = ("fuzziness", "prefix_length", "max_expansions")
_OF_MATCH = (
    *("query", "boost", "analyzer", "lenient", "operator", "minimum_should_match"),
    *(
        "zero_terms_query",
        "fuzzy_transpositions",
        "auto_generate_synonyms_phrase_query",
        *_OF_FUZZY,
    ),
)
_OF_RANGE = ("gt", "gte", "lt", "lte", "from", "to", "include_lower", "include_upper")
_OF_PATTERNS = ("value", "boost", "case_insensitive", "rewrite")


class InnerHits(NamedTuple):
    """A `nested` query whose matching objects the hits show. `query` is in the core's form."""

    path: str
    level: int
    query: Json
    options: object


@dataclass(frozen=True, slots=True)
class RankedDocuments:
    """A query for given documents: for each index, their keys and scores."""

    hits: dict[str, list[tuple[str, float]]]

    @classmethod
    def of(cls, scores: Mapping[tuple[str, str], float]) -> Self:
        """Take the score for each index and key."""
        hits: dict[str, list[tuple[str, float]]] = {}
        for (index, key), score in scores.items():
            hits.setdefault(index, []).append((key, score))
        return cls(hits)


class Compiler(Leaves):
    """Compiles the queries of one request for one index."""

    def __init__(self, index: str, definition: Definition, now_ms: Callable[[], int]) -> None:
        super().__init__(index, definition, now_ms)
        #: The nested object whose documents the current query matches.
        self.path = ""
        self._is_in_sort = False
        self.inner_hits: list[InnerHits] = []
        #: The `k` of a `knn` query that has none: enough for the requested page.
        self.nearest_count = 10

    @contextmanager
    def within(self, path: str, *, is_sort: bool = False) -> Iterator[None]:
        """Compile for the documents of a nested object."""
        outer = self.path, self._is_in_sort
        self.path = path
        self._is_in_sort |= is_sort
        try:
            yield
        finally:
            self.path, self._is_in_sort = outer

    def compile(self, query: object) -> Json:
        """Return the core's form of a query; raises a 400."""
        if isinstance(query, RankedDocuments):
            return {"type": "scored", "hits": query.hits.get(self.index, [])}
        name, body = values.only_member(query, "query")
        if name == "hybrid":
            raise illegal("[hybrid] must be the outermost query of a search")
        if name not in self._QUERIES:
            raise malformed(f"unknown or unsupported query [{values.shown(name)}]")
        with self.nested():
            compiled, options = self._QUERIES[name](self, body)
        return boosted(compiled, options.get("boost", 1))

    def _all(self, body: object) -> tuple[Json, Json]:
        return ALL, values.members(body, "match_all", ("boost",))

    def _none(self, body: object) -> tuple[Json, Json]:
        return NONE, values.members(body, "match_none", ("boost",))

    def _ids(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "ids", ("values", "boost"))
        given = values.one_or_many(options.get("values", []), "values", TERMS_MAX)
        return self.any_of("_id", given), options

    def _exists(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "exists", ("field", "boost"))
        pattern = values.text(values.required(options, "field", "exists"), "field")
        return self.exists(pattern), options

    def _prefix(self, body: object) -> tuple[Json, Json]:
        name, options = _of_field(body, "prefix", "value", _OF_PATTERNS)
        text = values.text(options["value"], "value")
        if values.flag(options, "case_insensitive"):
            return self.wildcard(name, patterns.escaped(text) + "*", ignores_case=True), options
        return self.prefix(name, text), options

    def _wildcard(self, body: object) -> tuple[Json, Json]:
        name, given = values.only_member(body, "wildcard")
        main = "wildcard" if isinstance(given, dict) and "wildcard" in given else "value"
        name, options = _of_field(body, "wildcard", main, (*_OF_PATTERNS, main))
        ignores_case = values.flag(options, "case_insensitive")
        return self.wildcard(name, checked_text(options[main]), ignores_case=ignores_case), options

    def _regexp(self, body: object) -> tuple[Json, Json]:
        known = (*_OF_PATTERNS, "flags", "max_determinized_states")
        name, options = _of_field(body, "regexp", "value", known)
        text, flags = checked_text(options["value"]), options.get("flags")
        pattern = patterns.translate_regexp(
            text, flags, ignores_case=values.flag(options, "case_insensitive")
        )
        return self.pattern(name, pattern), options

    def _fuzzy(self, body: object) -> tuple[Json, Json]:
        name, options = _of_field(
            body, "fuzzy", "value", ("value", "boost", "transpositions", *_OF_FUZZY)
        )
        return self.fuzzy(name, checked_text(options["value"]), options), options

    def _term(self, body: object) -> tuple[Json, Json]:
        name, options = _of_field(body, "term", "value", ("value", "boost", "case_insensitive"))
        if values.flag(options, "case_insensitive"):
            pattern = patterns.escaped(checked_text(options["value"]))
            return self.wildcard(name, pattern, ignores_case=True), options
        return self.equal(name, options["value"]), options

    def _terms_query(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "terms")
        name, given = values.only_member({k: options[k] for k in options if k != "boost"}, "terms")
        return self.any_of(name, values.array(given, name, TERMS_MAX)), options

    def _range(self, body: object) -> tuple[Json, Json]:
        name, given = values.only_member(body, "range")
        options = values.members(given, "range", (*_OF_RANGE, "boost", "format", "time_zone"))
        bounds: Json = {}
        for end, old, flag in (("gt", "from", "include_lower"), ("lt", "to", "include_upper")):
            included = f"{end}e" if values.boolean(options.get(flag, True), flag) else end
            # The last bound that the request gives for an end counts.
            for key in [option for option in options if option in (end, f"{end}e", old)][-1:]:
                if options[key] is not None:
                    bounds[included if key == old else key] = values.scalar(options[key], key)
        return self.between(name, bounds, options), options

    def _match(self, body: object) -> tuple[Json, Json]:
        name, options = _of_field(body, "match", "query", _OF_MATCH)
        return self._words("match", name, options), options

    def _phrase(self, body: object) -> tuple[Json, Json]:
        name, options = _of_field(body, "match_phrase", "query", _OF_PHRASE)
        return self._words("phrase", name, options), options

    def _phrase_prefix(self, body: object) -> tuple[Json, Json]:
        name, options = _of_field(
            body, "match_phrase_prefix", "query", (*_OF_PHRASE, "max_expansions")
        )
        return self._words("phrase_prefix", name, options), options

    def _bool_prefix(self, body: object) -> tuple[Json, Json]:
        name, options = _of_field(body, "match_bool_prefix", "query", _OF_MATCH)
        return self._words("bool_prefix", name, options), options

    def _words(self, kind: str, name: str, options: Json) -> Json:
        compiled, given = self.text(kind, name, options), options.get("zero_terms_query", "none")
        takes_all = values.choice(given, "zero_terms_query", ("none", "all")) == "all"
        return ALL if takes_all and not self.has_terms(name, options) else compiled

    def _multi_match(self, body: object) -> tuple[Json, Json]:
        known = (*_OF_MATCH, "slop", "fields", "type", "tie_breaker")
        options = values.members(body, "multi_match", known)
        values.required(options, "query", "multi_match")
        kind = values.choice(
            options.get("type", "best_fields"),
            "type",
            (*words.KINDS, "phrase_prefix", "bool_prefix", "cross_fields"),
        )
        if kind == "bool_prefix" and values.integer(options.get("slop", 0), "slop"):
            raise illegal("[slop] not allowed for type [bool_prefix]")
        boosts, is_all = self.boosts(options.get("fields"))
        options = {"lenient": is_all} | options
        self.count(len(boosts))
        each = "match" if kind.endswith("_fields") else kind
        self._words(each, "", options)  # Validates the options even if no field matches.
        if kind == "cross_fields":
            groups = cross_fields.groups_of(self, boosts, options)
            queries = [self._across(group, options) for group in groups]
        else:
            queries = [
                boosted(self._words(each, name, options), boost) for name, boost in boosts.items()
            ]
        return best(
            queries, options.get("tie_breaker", int(kind in ("most_fields", "bool_prefix")))
        ), options

    def _across(self, boosts: dict[str, float], options: Json) -> Json:
        # The core's `match` takes all synonyms, but ignores a minimum if all words are required.
        if len(boosts) == 1 and not {"operator", "minimum_should_match"} <= options.keys():
            [(name, boost)] = boosts.items()
            return boosted(self._words("match", name, options), boost)
        for name, boost in boosts.items():
            if not self.has_terms(name, options):
                empty = self._words("match", name, options)
                return boosted(empty, boost) if len(boosts) == 1 else empty
        return cross_fields.compile_group(self, boosts, options)

    def _query_string(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "query_string", query_string.OPTIONS)
        return query_string.compile_text(self, options), options

    def _simple_query_string(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "simple_query_string", simple_query_string.OPTIONS)
        return simple_query_string.compile_text(self, options), options

    def _dis_max(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "dis_max", ("queries", "tie_breaker", "boost"))
        queries = self._each(values.required(options, "queries", "dis_max"))
        return best(queries, options.get("tie_breaker", 0)), options

    def _constant_score(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "constant_score", ("filter", "boost"))
        inner = self.compile(values.required(options, "filter", "constant_score"))
        return constant(inner), options

    def _boosting(self, body: object) -> tuple[Json, Json]:
        names = ("positive", "negative", "negative_boost")
        options = values.members(body, "boosting", (*names, "boost"))
        positive, negative, factor = (values.required(options, name, "boosting") for name in names)
        plain, demoted = (
            boolean({"must": [self.compile(positive)], occur: [self.compile(negative)]})
            for occur in ("must_not", "filter")
        )
        return either([plain, boosted(demoted, factor)]), options

    def _wrapper(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "wrapper", ("query",))
        try:
            text = base64.b64decode(checked_text(values.required(options, "query", "wrapper")))
        except ValueError:
            raise illegal("the [query] of [wrapper] must be Base64") from None
        return self.compile(values.loads_untrusted(text)), options

    def _bool(self, body: object) -> tuple[Json, Json]:
        known = (*_OCCURS, "minimum_should_match", "boost", "adjust_pure_negative")
        options = values.members(body, "bool", known)
        values.choice(options.get("adjust_pure_negative", True), "adjust_pure_negative", ["true"])
        clauses = {occur: self._each(options.get(occur)) for occur in _OCCURS}
        return boolean(clauses, options.get("minimum_should_match")), options

    def _nested(self, body: object) -> tuple[Json, Json]:
        known = ("path", "query", "score_mode", "ignore_unmapped", "inner_hits", "boost")
        options = values.members(body, "nested", known)
        path = values.text(values.required(options, "path", "nested"), "path")
        modes = ("avg", "sum", "max", "min", "none")
        mode = values.choice(options.get("score_mode", "avg"), "score_mode", modes)
        # OpenSearch would apply such a filter to each object's neighbour.
        if self._is_in_sort and path == self.path:
            raise unsupported(
                f"a [nested] query that repeats the path [{path}] in the filter of a sort",
                "use its inner query as the filter",
            )
        with self.within(path):
            query = self.compile(values.required(options, "query", "nested"))
        if (level := self.definition.levels.get(path)) is None:
            if values.flag(options, "ignore_unmapped"):
                return NONE, options
            raise misfit(
                f"failed to find nested object under path [{path}]", "query_shard_exception"
            )
        if "inner_hits" in options:
            if self.path:
                raise unsupported(
                    "[inner_hits] within a nested query", "name the whole path instead"
                )
            self.inner_hits.append(InnerHits(path, level, query, options["inner_hits"]))
        own = {"level": level, "query": query, "mode": None if mode == "none" else mode}
        return {"type": "nested", **own}, options

    def _function_score(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "function_score", functions.OPTIONS)
        return functions.compile_query(self, options, self.compile), {}

    def _geo_distance(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "geo_distance")
        return spatial.in_circle(self, options), options

    def _geo_bounding_box(self, body: object) -> tuple[Json, Json]:
        options = values.members(body, "geo_bounding_box")
        return spatial.in_box(self, options), options

    def _knn(self, body: object) -> tuple[Json, Json]:
        options = spatial.read_knn(body)
        return spatial.nearest(self, options, self.compile, self.nearest_count), options

    def _each(self, given: object) -> list[Json]:
        queries = [] if given is None else values.one_or_many(given, "clauses", CLAUSES_MAX)
        return [self.compile(query) for query in queries]

    #: Each returns the compiled query, and the options that hold its `boost`.
    _QUERIES: ClassVar[dict[str, Callable[[Compiler, object], tuple[Json, Json]]]] = {
        "match_all": _all,
        "match_none": _none,
        "ids": _ids,
        "exists": _exists,
        "prefix": _prefix,
        "wildcard": _wildcard,
        "term": _term,
        "terms": _terms_query,
        "range": _range,
        "match": _match,
        "match_phrase": _phrase,
        "multi_match": _multi_match,
        "query_string": _query_string,
        "simple_query_string": _simple_query_string,
        "dis_max": _dis_max,
        "constant_score": _constant_score,
        "boosting": _boosting,
        "wrapper": _wrapper,
        "bool": _bool,
        "regexp": _regexp,
        "fuzzy": _fuzzy,
        "match_phrase_prefix": _phrase_prefix,
        "match_bool_prefix": _bool_prefix,
        "nested": _nested,
        "function_score": _function_score,
        "geo_distance": _geo_distance,
        "geo_bounding_box": _geo_bounding_box,
        "knn": _knn,
    }


#: Returns a query in the core's form, for one index.
type Condition = Callable[[Compiler], Json]


def _of_field(body: object, query: str, main: str, known: Sequence[str]) -> tuple[str, Json]:
    """Read `{field: value}` or `{field: {main: value, ..}}`."""
    name, given = values.only_member(body, query)
    options = values.members(given if isinstance(given, dict) else {main: given}, query, known)
    values.scalar(values.required(options, main, query), main)
    values.choice(options.get("rewrite", "constant_score"), "rewrite", ["constant_score"])
    return name, options
