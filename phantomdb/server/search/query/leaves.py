"""Compiles queries of single fields into the core's tree, and counts them against the limits.

Field names become positions, and values get their field's type. A query on an unmapped field
matches nothing, but is validated like any other. `rust_core/index/src/search/request.rs` defines
the tree.
"""

import math
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC

from phantomdb.server.search import values
from phantomdb.server.search.dates import date_format, zone_of
from phantomdb.server.search.errors import Misfit, SearchError, illegal, misfit, unsupported
from phantomdb.server.search.indexes.mapping import ANALYZERS, FIELDS_MAX, Field
from phantomdb.server.search.values import LONG_MAX, LONG_MIN, Json

DEPTH_MAX = 20
CLAUSES_MAX = 1_024
#: The values of all `terms` and `ids` queries of a request.
TERMS_MAX = 65_536
TEXT_LENGTH_MAX = 65_536
_BOOST_MAX = 1e30

ALL: Json = {"type": "all"}
NONE: Json = {"type": "none"}
_MINIMUM = re.compile(r"(-?)([0-9]{1,6})(%?)")
#: Literal text with escapes, and the stars that end it.
_PREFIX_PATTERN = re.compile(r"((?:[^*?\\]|\\.)*+)(\**)", re.DOTALL)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
#: For each analyzer, what a text must contain to give a term.
_TERM = {
    "standard": re.compile(r"[^\W_]"),
    "simple": re.compile(r"[^\W\d_]"),
    "whitespace": re.compile(r"\S"),
    "keyword": re.compile(""),
    "english": re.compile(
        r"(?<![^\W_])(?!(?:a|an|and|are|as|at|be|but|by|for|if|in|into|is|it|no|not|of|on|or|such"
        r"|that|the|their|then|there|these|they|this|to|was|will|with)(?![^\W_]))[^\W_]",
        re.IGNORECASE,
    ),
}


class Leaves:
    """The fields of one index, as the queries of one request use them."""

    def __init__(
        self,
        index: str,
        fields: Mapping[str, Field],
        now_ms: Callable[[], int],
        default_fields: Sequence[str] = ("*",),
    ) -> None:
        self.index = index
        self.fields = fields
        self.now_ms = now_ms
        self.default_fields = default_fields
        self._depth = self._clauses = self._terms = 0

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

    def matching(self, pattern: str) -> list[Field]:
        """Return the fields that a name or a pattern selects, each once."""
        if "*" not in pattern:
            return [self.fields[pattern]] if pattern in self.fields else []
        self.count(len(self.fields) // 64)  # Matching is work, even if it finds nothing.
        found = (it for name, it in self.fields.items() if values.is_match(pattern, name))
        return list({it.position: it for it in found}.values())

    def boosts(self, given: object) -> tuple[dict[str, float], bool]:
        """Read `fields`: the boost of each field, and whether all fields are searched.

        The boosts of several patterns that select one field are multiplied.
        """
        listed = values.one_or_many(given or [*self.default_fields], "fields", FIELDS_MAX)
        patterns = dict(values.text(it, "fields").partition("^")[::2] for it in listed)
        boosts: dict[str, float] = {}
        for pattern, boost in patterns.items():
            for name in ["_id"] if pattern == "_id" else [it.name for it in self.matching(pattern)]:
                boosts[name] = boosts.get(name, 1) * values.number(boost or 1, "boost")
        return boosts, "*" in patterns

    def exists(self, pattern: str) -> Json:
        """Match the documents with a value in a field, or in any field of an object."""
        if pattern in ("_id", "_index"):
            return ALL
        fields = self.matching(pattern) or self.matching(f"{pattern}.*")
        self.count(max(len(fields) - 1, 0))
        tests = [{"type": "exists", "field": it.position} for it in fields]
        return tests[0] if len(tests) == 1 else constant(either(tests))

    def prefix(self, name: str, prefix: str) -> Json:
        """Match the terms that begin with a text."""
        if name == "_index":
            return ALL if self.index.startswith(prefix) else NONE
        field = self.fields.get(name)
        if field is None:
            return _unmapped(name, "prefix")
        if not field.is_string:
            reason = f"a prefix needs a keyword or text field, but [{name}] is [{field.type}]"
            raise misfit(reason, "query_shard_exception")
        return {"type": "prefix", "field": field.position, "value": prefix}

    def wildcard(self, name: str, pattern: str) -> Json:
        """Match the terms of a pattern. The core can only find those with a common prefix."""
        found = _PREFIX_PATTERN.fullmatch(pattern)
        if found is None:
            shown = values.shown(pattern)
            raise unsupported(f"the wildcard pattern [{shown}]", "only a final * is")
        text = unescaped(found[1])
        if not found[2]:
            return constant(self.equal(name, text))
        return self.prefix(name, text) if text else self.exists(name)

    def equal(self, name: str, value: object) -> Json:
        """Match one value. A date stands for all instants that begin with it."""
        field = self.fields.get(name)
        if field and field.is_string:
            return {"type": "term", "field": field.position, "value": values.text(value, name)}
        if field and field.type == "date":
            return self.between(name, {"gte": value, "lte": value}, {})
        return self.any_of(name, [value])

    def any_of(self, name: str, given: Sequence[object]) -> Json:
        """Match any of some values, with a constant score."""
        self._terms += len(given)
        if self._terms > TERMS_MAX:
            raise illegal(f"a request has at most {TERMS_MAX} values in [terms] and [ids] queries")
        field = self.fields.get(name)
        if field is None or field.is_string:
            texts = [it if type(it) is str else values.text(it, name) for it in given]
            if name == "_id":
                return {"type": "ids", "ids": texts}
            if field is None:
                return ALL if name == "_index" and self.index in texts else NONE
            return {"type": "terms", "field": field.position, "values": texts}
        if field.type == "date":
            return self._any_date(field, given)
        is_plain = field.type == "long"
        numbers = [
            it if is_plain and type(it) is int else field.convert(it, self.now_ms) for it in given
        ]
        if not field.is_real:
            numbers = [it for it in numbers if type(it) is int and LONG_MIN <= it <= LONG_MAX]
        return {"type": "terms", "field": field.position, "values": numbers}

    def _any_date(self, field: Field, given: Sequence[object]) -> Json:
        self.count(len(given) // 16)  # Parsing a date costs as much as many other values.
        spans = [self.equal(field.name, values.scalar(it, field.name)) for it in given]
        spans = [it for it in spans if it is not NONE]
        instants = [it["gte"] for it in spans if it["gte"] == it["lte"]]
        longer = [it for it in spans if it["gte"] != it["lte"]]
        self.count(len(longer))
        exact = {"type": "terms", "field": field.position, "values": instants}
        return constant(either([exact, *longer])) if longer else exact

    def between(self, name: str, bounds: Json, options: Json) -> Json:
        """Match the values within `gt`, `gte`, `lt` and `lte`. `options` say how to read dates."""
        zone, format_ = options.get("time_zone"), options.get("format")
        zone = UTC if zone is None else zone_of(values.text(zone, "time_zone"))
        format_ = None if format_ is None else date_format(values.text(format_, "format"))
        field = self.fields.get(name)
        if field is None:
            return _unmapped(name, "range")
        compiled: Json = {"type": "range" if bounds else "exists", "field": field.position}
        for key, given in bounds.items():
            rounds_up = key in ("gt", "lte")
            value = field.convert(given, self.now_ms, zone, format_, rounds_up=rounds_up)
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

    def analyzer_of(self, name: str, options: Json) -> str | None:
        """Return the analyzer of a query's text for a field; `None` if the text is one value."""
        field, given = self.fields.get(name), options.get("analyzer")
        chosen = None if given is None else values.choice(given, "analyzer", ANALYZERS)
        if field is None or not field.is_string:
            return None
        if field.type == "keyword":
            return chosen
        return chosen or field.mapping.get(
            "search_analyzer", field.mapping.get("analyzer", "standard")
        )

    def has_terms(self, name: str, options: Json) -> bool:
        """Whether the `query` of `options` is more than punctuation and stop words in a field."""
        analyzer = self.analyzer_of(name, options)
        return not analyzer or bool(_TERM[analyzer].search(values.text(options["query"], "query")))

    def text(self, kind: str, name: str, options: Json) -> Json:
        """Match the `query` of `options` as words or, if `kind` is `phrase`, as a phrase."""
        text = checked_text(options["query"])
        operator = values.choice(options.get("operator", "or"), "operator", ("or", "and"))
        slop = values.integer(options.get("slop", 0), "slop")
        compiled = {"type": kind, "text": text, "all": operator == "and", "slop": slop}
        if options.get("minimum_should_match") is not None:
            compiled["minimum"] = _read_minimum(options["minimum_should_match"])[0]
        if analyzer := self.analyzer_of(name, options):
            return compiled | {"field": self.fields[name].position, "analyzer": analyzer}
        if options.get("time_zone") and name in self.fields and self.fields[name].type == "date":
            return leniently(options, self.between, name, {"gte": text, "lte": text}, options)
        return leniently(options, self.equal, name, options["query"])


def leniently(options: Json, compile_: Callable[..., Json], *arguments: object) -> Json:
    """Compile a query. With `lenient`, one whose value does not fit its field matches nothing."""
    is_lenient = values.boolean(options.get("lenient") or False, "lenient")
    try:
        return compile_(*arguments)
    except Misfit:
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
    if name in ("_id", "_index", "_seq_no", "_version"):
        raise illegal(f"[{query}] queries on [{name}] are not supported")
    return NONE


def _read_minimum(given: object) -> tuple[str, ...]:
    """Return the text of `minimum_should_match`, then its sign, digits and percent sign."""
    if found := _MINIMUM.fullmatch(values.text(given, "minimum_should_match").strip()):
        return found[0], *found.groups()
    raise illegal(f"[minimum_should_match] must be a count or a share, not [{values.shown(given)}]")


def boolean(clauses: Mapping[str, Sequence[Json]], minimum_should_match: object = None) -> Json:
    """Combine `must`, `filter`, `should` and `must_not` clauses."""
    count = len(clauses.get("should", ()))
    _, is_negative, digits, is_share = _read_minimum(minimum_should_match or 0)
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
