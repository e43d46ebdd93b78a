"""The leaves of both query string syntaxes: words, phrases, patterns and ranges in some fields.

A leaf is `None` if its text has no terms. Its parent then leaves it out, so that `cat AND the`
finds cats.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Self

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.query import metadata, patterns
from phantomdb.server.search.query.leaves import NONE, Leaves, best, boosted, leniently, unescaped
from phantomdb.server.search.values import Json

KINDS = ("best_fields", "most_fields", "phrase")
OPTIONS = (
    *("query", "fields", "default_operator", "analyzer", "lenient", "minimum_should_match"),
    *("analyze_wildcard", "quote_field_suffix", "boost", "auto_generate_synonyms_phrase_query"),
    *("fuzzy_transpositions", "fuzzy_prefix_length", "fuzzy_max_expansions"),
)
_PREFIX = re.compile(r"((?:[^*?\\]|\\.)++)\*", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Words:
    """Compiles leaves for the fields in `boosts`, by the `options` of the query."""

    leaves: Leaves
    options: Json
    boosts: dict[str, float]
    #: Whether the fields are all that the index has.
    is_all: bool

    @classmethod
    def read(cls, leaves: Leaves, options: Json, fields: object) -> Self:
        """Validate the options that both syntaxes share."""
        boosts, is_all = leaves.boosts(fields)
        given = options.get("default_operator", "or")
        operator = values.choice(given, "default_operator", ("or", "and"))
        leaves.analyzer_of("", options)
        own = {"lenient": is_all} | options | {"operator": operator, "minimum_should_match": None}
        return cls(leaves, own, boosts, is_all)

    @property
    def default_occur(self) -> str:
        """The role of a clause without an operator."""
        return "must" if self.options["operator"] == "and" else "should"

    @property
    def is_one_text(self) -> bool:
        """Whether there is one field, whose analyzer splits words."""
        names = list(self.boosts)
        analyzer = self.leaves.analyzer_of(names[0], self.options) if len(names) == 1 else None
        return bool(analyzer and analyzer.splits)

    def within(self, pattern: str) -> Self:
        """Return the same for the fields that the query's text names."""
        boosts, is_all = self.leaves.boosts([pattern])
        return replace(self, boosts=boosts, is_all=is_all)

    def match(self, text: str, minimum_should_match: object = None) -> Json | None:
        """Match words."""
        kind = "phrase" if self.options.get("type") == "phrase" else "match"
        return self._text(kind, {"query": text, "minimum_should_match": minimum_should_match})

    def phrase(self, text: str, slop: object) -> Json | None:
        """Match a quoted text."""
        suffix = values.text(self.options.get("quote_field_suffix", ""), "quote_field_suffix")
        boosts = {
            name + suffix * (name + suffix in self.leaves.fields): boost
            for name, boost in self.boosts.items()
        }
        analyzer = self.options.get("quote_analyzer", self.options.get("analyzer"))
        options = {"query": text, "slop": slop, "analyzer": analyzer}
        return replace(self, boosts=boosts)._text("phrase", options)  # noqa: SLF001

    def _text(self, kind: str, more: Json) -> Json | None:
        options, leaves = self.options | more | {"fuzziness": None}, self.leaves
        if self.boosts and not any(leaves.has_terms(name, options) for name in self.boosts):
            return None
        return self._each(lambda name: leaves.text(kind, name, options))

    def _normalized(self, name: str, text: str) -> str:
        analyzer = self.leaves.analyzer_of(name, self.options)
        return analyzer.normalize(text) if analyzer else text

    def pattern(self, pattern: str) -> Json:
        """Match a wildcard pattern, whose characters are normalized like the field's terms."""
        analyzes = values.boolean(self.options.get("analyze_wildcard", False), "analyze_wildcard")
        prefix = _PREFIX.fullmatch(pattern) if analyzes else None
        if (
            pattern != "*"
            and pattern[0] in "*?"
            and not values.flag(self.options, "allow_leading_wildcard", default=True)
        ):
            raise illegal(f"the pattern [{values.shown(pattern)}] cannot begin with a wildcard")

        def compile_(name: str) -> Json:
            if name == metadata.INDEX and pattern == "*":
                return self.leaves.exists(name)
            if name == metadata.INDEX and not _PREFIX.fullmatch(pattern):
                # In OpenSearch it matches nothing, so its negation would exclude nothing.
                raise unsupported(
                    f"the pattern [{values.shown(pattern)}] for [{name}] in a query string",
                    "use a prefix, or a [wildcard] query",
                )
            if prefix and self.leaves.analyzer_of(name, self.options):
                own = self.options | {"query": unescaped(prefix[1])}
                return self.leaves.text("bool_prefix", name, own)
            normalized = patterns.normalized(pattern, partial(self._normalized, name))
            return leniently(self.options, self.leaves.wildcard, name, normalized)

        return self._each(compile_)

    def regexp(self, text: str) -> Json:
        """Match a regular expression."""

        def compile_(name: str) -> Json:
            pattern = patterns.translate_regexp(self._normalized(name, text))
            return leniently(self.options, self.leaves.pattern, name, pattern)

        return self._each(compile_)

    def fuzzy(self, word: str, fuzziness: object) -> Json:
        """Match the terms that are spelled like a word."""
        names = ("transpositions", "prefix_length", "max_expansions")
        own = {
            name: self.options[f"fuzzy_{name}"] for name in names if f"fuzzy_{name}" in self.options
        }
        own["fuzziness"] = fuzziness
        return self._each(
            lambda name: leniently(
                self.options, self.leaves.fuzzy, name, self._normalized(name, word), own
            )
        )

    def between(self, bounds: dict[str, str]) -> Json:
        """Match a range."""

        def compile_(name: str) -> Json:
            own = {key: self._normalized(name, bound) for key, bound in bounds.items()}
            return leniently(self.options, self.leaves.between, name, own, self.options)

        return self._each(compile_)

    def _each(self, compile_: Callable[[str], Json]) -> Json:
        self.leaves.count(max(len(self.boosts), 1))
        compiled = ((compile_(name), boost) for name, boost in self.boosts.items())
        queries = [boosted(query, boost) for query, boost in compiled if query is not NONE]
        tie = self.options.get("tie_breaker", int(self.options.get("type") == "most_fields"))
        return queries[0] if len(queries) == 1 else best(queries, tie)
