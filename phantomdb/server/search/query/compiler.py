"""Compiles the query language into the core's tree (`rust_core/index/src/search/request.rs`).

Field names become positions, and values get their field's type. A query on an unmapped field
matches nothing, but is validated like any other.
"""

import math
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC
from typing import ClassVar

from phantomdb.server.search import values
from phantomdb.server.search.dates import date_format, zone_of
from phantomdb.server.search.errors import SearchError, illegal, malformed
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
_OCCURS = ("must", "filter", "should", "must_not")
_OF_MATCH = ("query", "boost", "analyzer", "lenient", "operator", "minimum_should_match")
_OF_PHRASE = ("query", "boost", "analyzer", "slop")
_OF_RANGE = ("gt", "gte", "lt", "lte", "from", "to", "include_lower", "include_upper")
_MINIMUM = re.compile(r"(-?)([0-9]{1,6})(%?)")


class Compiler:
    """Compiles the queries of one request for one index, and counts them against the limits."""

    def __init__(self, index: str, fields: Mapping[str, Field], now_ms: Callable[[], int]) -> None:
        self.index = index
        self.fields = fields
        self.now_ms = now_ms
        self._depth = self._clauses = self._terms = 0

    def compile(self, query: object) -> Json:
        """Return the core's form of a query; raises a 400."""
        name, body = values.only_member(query, "query")
        if name not in self._QUERIES:
            raise malformed(f"unknown query [{values.shown(name)}]")
        self._count(1)
        if self._depth == DEPTH_MAX:
            raise illegal(f"queries are nested more than {DEPTH_MAX} deep")
        self._depth += 1
        compiled = self._QUERIES[name](self, body)
        self._depth -= 1
        return compiled

    def _count(self, clauses: int) -> None:
        self._clauses += clauses
        if self._clauses > CLAUSES_MAX:
            reason = f"a request has at most {CLAUSES_MAX} query clauses"
            raise SearchError(400, "too_many_clauses", reason)

    def _all(self, body: object) -> Json:
        return _boosted(ALL, values.members(body, "match_all", ("boost",)))

    def _none(self, body: object) -> Json:
        return _boosted(NONE, values.members(body, "match_none", ("boost",)))

    def _ids(self, body: object) -> Json:
        options = values.members(body, "ids", ("values", "boost"))
        given = values.one_or_many(options.get("values", []), "values", TERMS_MAX)
        return _boosted(self._any_of("_id", given), options)

    def _exists(self, body: object) -> Json:
        options = values.members(body, "exists", ("field", "boost"))
        pattern = values.text(values.required(options, "field", "exists"), "field")
        if pattern in ("_id", "_index"):
            return _boosted(ALL, options)
        fields = self._matching(pattern) or self._matching(f"{pattern}.*")
        self._count(max(len(fields) - 1, 0))
        tests = [{"type": "exists", "field": it.position} for it in fields]
        either = tests[0] if len(tests) == 1 else {"type": "constant", "query": _either(tests)}
        return _boosted(either, options)

    def _matching(self, pattern: str) -> list[Field]:
        if "*" not in pattern:
            return [self.fields[pattern]] if pattern in self.fields else []
        self._count(len(self.fields) // 64)  # Matching is work, even if it finds nothing.
        return [it for it in self.fields.values() if values.is_match(pattern, it.name)]

    def _prefix(self, body: object) -> Json:
        name, options = _of_field(body, "prefix", "value", ("value", "boost"))
        field, prefix = self.fields.get(name), values.text(options["value"], "value")
        if field is None:
            return _unmapped(name, "prefix")
        if not field.is_string:
            raise illegal(f"[prefix] needs a keyword or text field, but [{name}] is [{field.type}]")
        return _boosted({"type": "prefix", "field": field.position, "value": prefix}, options)

    def _term(self, body: object) -> Json:
        name, options = _of_field(body, "term", "value", ("value", "boost"))
        return _boosted(self._equal(name, options["value"]), options)

    def _equal(self, name: str, value: object) -> Json:
        field = self.fields.get(name)
        if field and field.is_string:
            return {"type": "term", "field": field.position, "value": values.text(value, name)}
        if field and field.type == "date":
            return self._between(field, {"gte": value, "lte": value}, {})
        return self._any_of(name, [value])

    def _terms_query(self, body: object) -> Json:
        options = values.members(body, "terms")
        name, given = values.only_member({k: options[k] for k in options if k != "boost"}, "terms")
        return _boosted(self._any_of(name, values.array(given, name, TERMS_MAX)), options)

    def _any_of(self, name: str, given: Sequence[object]) -> Json:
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
            self._count(len(given) // 16)  # Parsing a date costs as much as many other values.
        is_plain = field.type == "long"
        numbers = [
            it if is_plain and type(it) is int else field.convert(it, self.now_ms) for it in given
        ]
        if not field.is_real:
            numbers = [it for it in numbers if type(it) is int and LONG_MIN <= it <= LONG_MAX]
        return {"type": "terms", "field": field.position, "values": numbers}

    def _range(self, body: object) -> Json:
        name, given = values.only_member(body, "range")
        options = values.members(given, "range", (*_OF_RANGE, "boost", "format", "time_zone"))
        bounds: Json = {}
        for end, old, flag in (("gt", "from", "include_lower"), ("lt", "to", "include_upper")):
            included = f"{end}e" if values.boolean(options.get(flag, True), flag) else end
            # The last bound that the request gives for an end counts.
            for key in [it for it in options if it in (end, f"{end}e", old)][-1:]:
                if options[key] is not None:
                    bounds[included if key == old else key] = values.scalar(options[key], key)
        field = self.fields.get(name)
        compiled = self._between(field, bounds, options) if field else _unmapped(name, "range")
        return _boosted(compiled, options)

    def _between(self, field: Field, bounds: Json, options: Json) -> Json:
        zone, format_ = options.get("time_zone"), options.get("format")
        zone = UTC if zone is None else zone_of(values.text(zone, "time_zone"))
        format_ = None if format_ is None else date_format(values.text(format_, "format"))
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

    def _match(self, body: object) -> Json:
        name, options = _of_field(body, "match", "query", _OF_MATCH)
        return _boosted(self._text("match", name, options), options)

    def _phrase(self, body: object) -> Json:
        name, options = _of_field(body, "match_phrase", "query", _OF_PHRASE)
        return _boosted(self._text("phrase", name, options), options)

    def _text(self, kind: str, name: str, options: Json) -> Json:
        text = values.text(options["query"], "query")
        if len(text) > TEXT_LENGTH_MAX:
            raise illegal(f"the text of a query has at most {TEXT_LENGTH_MAX} characters")
        operator = values.choice(options.get("operator", "or"), "operator", ("or", "and"))
        slop = values.integer(options.get("slop", 0), "slop")
        compiled = {"type": kind, "text": text, "all": operator == "and", "slop": slop}
        if "minimum_should_match" in options:
            compiled["minimum"] = _minimum(options["minimum_should_match"])[0]
        if "analyzer" in options:
            compiled["analyzer"] = values.choice(options["analyzer"], "analyzer", ANALYZERS)
        field = self.fields.get(name)
        if field and field.type == "text":
            return compiled | {"field": field.position}
        if not values.boolean(options.get("lenient", False), "lenient"):
            return self._equal(name, options["query"])
        with suppress(SearchError):
            return self._equal(name, options["query"])
        return NONE

    def _multi_match(self, body: object) -> Json:
        known = (*_OF_MATCH, "slop", "fields", "type", "tie_breaker")
        options = values.members(body, "multi_match", known)
        values.required(options, "query", "multi_match")
        kinds = ("best_fields", "most_fields", "phrase")
        kind = values.choice(options.get("type", "best_fields"), "type", kinds)
        boosts: Json = {}
        for given in values.one_or_many(options.get("fields") or "*", "fields", FIELDS_MAX):
            pattern, _, boost = values.text(given, "fields").partition("^")
            boosts |= {it.name: boost or 1 for it in self._matching(pattern)}
            options = {"lenient": True} | options if pattern == "*" else options
        self._count(len(boosts))
        each = "phrase" if kind == "phrase" else "match"
        self._text(each, "", options)  # Validates the options even if no field matches.
        queries = [_boosted(self._text(each, n, options), {"boost": b}) for n, b in boosts.items()]
        return _best(queries, {"tie_breaker": int(kind == "most_fields")} | options)

    def _dis_max(self, body: object) -> Json:
        options = values.members(body, "dis_max", ("queries", "tie_breaker", "boost"))
        return _best(self._each(values.required(options, "queries", "dis_max")), options)

    def _constant_score(self, body: object) -> Json:
        options = values.members(body, "constant_score", ("filter", "boost"))
        inner = self.compile(values.required(options, "filter", "constant_score"))
        return _boosted({"type": "constant", "query": inner}, options)

    def _bool(self, body: object) -> Json:
        known = (*_OCCURS, "minimum_should_match", "boost", "adjust_pure_negative")
        options = values.members(body, "bool", known)
        values.choice(options.get("adjust_pure_negative", True), "adjust_pure_negative", ["true"])
        clauses = {occur: self._each(options.get(occur)) for occur in _OCCURS}
        count = len(clauses["should"])
        _, is_negative, digits, is_share = _minimum(options.get("minimum_should_match", 0))
        given = count * int(digits) // 100 if is_share else int(digits)
        minimum = max(count - given, 0) if is_negative else given
        if not any(clauses.values()):
            return _boosted(ALL, options)
        if count and not clauses["must"] and not clauses["filter"]:
            minimum = max(minimum, 1)
        compiled = NONE if minimum > count else {"type": "bool", "minimum": minimum, **clauses}
        return _boosted(compiled, options)

    def _each(self, given: object) -> list[Json]:
        queries = [] if given is None else values.one_or_many(given, "clauses", CLAUSES_MAX)
        return [self.compile(it) for it in queries]

    _QUERIES: ClassVar[dict[str, Callable[["Compiler", object], Json]]] = {
        "match_all": _all,
        "match_none": _none,
        "ids": _ids,
        "exists": _exists,
        "prefix": _prefix,
        "term": _term,
        "terms": _terms_query,
        "range": _range,
        "match": _match,
        "match_phrase": _phrase,
        "multi_match": _multi_match,
        "dis_max": _dis_max,
        "constant_score": _constant_score,
        "bool": _bool,
    }


def _of_field(body: object, query: str, main: str, known: Sequence[str]) -> tuple[str, Json]:
    """Read `{field: value}` or `{field: {main: value, ..}}`."""
    name, given = values.only_member(body, query)
    options = values.members(given if isinstance(given, dict) else {main: given}, query, known)
    values.scalar(values.required(options, main, query), main)
    return name, options


def _unmapped(name: str, query: str) -> Json:
    if name in ("_id", "_index", "_seq_no", "_version"):
        raise illegal(f"[{query}] queries on [{name}] are not supported")
    return NONE


def _minimum(given: object) -> tuple[str, ...]:
    """Return the text of `minimum_should_match`, then its sign, digits and percent sign."""
    if found := _MINIMUM.fullmatch(values.text(given, "minimum_should_match").strip()):
        return found[0], *found.groups()
    raise illegal(f"[minimum_should_match] must be a count or a share, not [{values.shown(given)}]")


def _either(queries: list[Json]) -> Json:
    return {"type": "bool", "should": queries, "minimum": 1} if queries else NONE


def _best(queries: list[Json], options: Json) -> Json:
    tie = values.number(options.get("tie_breaker", 0), "tie_breaker")
    if not 0 <= tie <= 1:
        raise illegal(f"[tie_breaker] must be from 0 to 1, but is [{tie}]")
    return _boosted({"type": "best", "queries": queries, "tie": tie} if queries else NONE, options)


def _boosted(query: Json, options: Json) -> Json:
    if "boost" not in options:
        return query
    boost = values.number(options["boost"], "boost")
    if not 0 <= boost <= _BOOST_MAX:
        raise illegal(f"[boost] must be from 0 to {_BOOST_MAX}, but is [{boost}]")
    return query if boost == 1 else {"type": "boost", "query": query, "boost": float(boost)}
