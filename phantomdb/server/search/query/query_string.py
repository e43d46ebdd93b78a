"""`query_string`: Lucene's classic syntax.

    query   (AND | OR)? (+ | - | NOT)? clause ..
    clause  (field :)? (term~edits | /regexp/ | "phrase"~slop | [low TO high] | (query)) ^boost?

As in Lucene, operators have no precedence: each only changes the role of the clauses beside it.
Words without an operator between them are analyzed together.
"""

import re
from typing import NamedTuple

from phantomdb.server.search import values
from phantomdb.server.search.errors import SearchError, illegal
from phantomdb.server.search.query import words
from phantomdb.server.search.query.leaves import (
    ALL,
    NONE,
    Leaves,
    boolean,
    boosted,
    checked_text,
    unescaped,
)
from phantomdb.server.search.query.words import Words
from phantomdb.server.search.values import Json

OPTIONS = (
    *words.OPTIONS,
    *("default_field", "type", "tie_breaker", "phrase_slop", "quote_analyzer", "time_zone"),
    *("allow_leading_wildcard", "fuzziness", "max_determinized_states"),
)
_END = r'(?:"(?:[^"\\]|\\.)*+"|[^\s\]}]++)'
_TOKEN = re.compile(
    rf"""\s*+(?:
        "(?P<phrase>(?:[^"\\]|\\.)*+)"
        | (?P<range>[\[{{]\s*+(?P<low>{_END})\s++TO\s++(?P<high>{_END})\s*+[\]}}])
        | \^(?P<boost>[0-9]++(?:\.[0-9]++)?)
        | ~(?P<slop>[0-9.]*+)
        | /(?P<regexp>(?:[^/\\]|\\.)*+)/
        | (?P<bare>[-+!])(?=\s)
        | (?P<sign>[-+!():])
        | (?P<term>(?:[^\s!():^\[\]"{{}}~\\/]|\\.)++)
    )""",
    re.VERBOSE | re.DOTALL,
)
_OPERATORS = {"AND": "AND", "&&": "AND", "OR": "OR", "||": "OR", "NOT": "-", "!": "-"}
_HAS_WILDCARD = re.compile(r"(?:[^*?\\]|\\.)*+[*?]", re.DOTALL)
_COMPARISON = re.compile(r"([<>]=?)(.+)", re.DOTALL)
_BOUNDS = {
    ">": "gt",
    ">=": "gte",
    "<": "lt",
    "<=": "lte",
    "{": "gt",
    "[": "gte",
    "}": "lt",
    "]": "lte",
}
#: A word before one of these is a clause of its own.
_BINDING = (":", "boost", "slop", "AND", "OR")


class _Token(NamedTuple):
    """`kind` is an operator or sign, `word`, `pattern`, `end`, or a group's name in `_TOKEN`."""

    kind: str
    text: str = ""
    ends: tuple[str, ...] = ()


def compile_text(leaves: Leaves, options: Json) -> Json:
    """Return the core's form of a `query_string` query."""
    text = checked_text(values.required(options, "query", "query_string"))
    if "default_field" in options and options.get("fields"):
        raise illegal("[query_string] takes either [fields] or [default_field]")
    kind = values.choice(options.get("type", "best_fields"), "type", words.KINDS)
    fields = options.get("fields") or options.get("default_field")
    scope = Words.read(leaves, options | {"type": kind}, fields)
    parser = _Parser(text)
    compiled = parser.query(scope, options.get("minimum_should_match")) if text.strip() else None
    parser.expect("end")
    return compiled or NONE


class _Parser:
    """Compiles a text by recursive descent."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._tokens: list[_Token] = []
        self._at = offset = 0
        while found := _TOKEN.match(text, offset):
            self._tokens.append(_token(found))
            offset = found.end()
        if text[offset:].strip():
            raise self._error(f"cannot read [{values.shown(text[offset:].strip())}]")
        self._tokens += [_Token("end")] * 3

    def _error(self, why: str) -> SearchError:
        reason = f"Failed to parse query [{values.shown(self._text)}]: {why}"
        return SearchError(400, "query_shard_exception", reason)

    def _peek(self, ahead: int = 0) -> str:
        return self._tokens[self._at + ahead].kind

    def _take(self, *kinds: str) -> _Token | None:
        if self._peek() not in kinds:
            return None
        self._at += 1
        return self._tokens[self._at - 1]

    def expect(self, *kinds: str) -> _Token:
        if token := self._take(*kinds):
            return token
        found = self._tokens[self._at]
        raise self._error(f"unexpected [{values.shown(found.text or found.kind)}]")

    def query(self, scope: Words, minimum: object = None) -> Json | None:
        """Compile the clauses up to a closing parenthesis or the end."""
        occurs: list[str] = []
        queries: list[Json] = []
        start = self._at
        while self._at == start or self._peek() not in (")", "end"):
            if run := self._take_run():
                is_alone = self._at - len(run) == start and self._peek() == "end"
                if is_alone:
                    return scope.match(" ".join(run), minimum if len(scope.boosts) == 1 else None)
                texts = run if minimum and scope.is_one_text else [" ".join(run)]
                found = [query for query in map(scope.match, texts) if query]
                occurs += [scope.default_occur] * len(found)
                queries += found
                continue
            joint = self._take("AND", "OR") if self._at > start else None
            sign = self._take("+", "-")
            if joint and occurs and occurs[-1] != "must_not":
                is_and = joint.kind == "AND"
                if is_and or scope.default_occur == "must":
                    occurs[-1] = "must" if is_and else "should"
            if compiled := self._clause(scope):
                occurs.append(_occur(scope.default_occur, joint, sign))
                queries.append(compiled)
        if len(queries) < 2 and occurs != ["must_not"]:  # noqa: PLR2004
            return queries[0] if queries else None
        clauses: dict[str, list[Json]] = {}
        for occur, compiled in zip(occurs, queries, strict=True):
            clauses.setdefault(occur, []).append(compiled)
        return boolean(clauses, minimum)

    def _take_run(self) -> list[str]:
        """Take two or more words that no operator binds."""
        count = 0
        while self._peek(count) == "word" and self._peek(count + 1) not in _BINDING:
            count += 1
        run = self._tokens[self._at : self._at + count] if count > 1 else []
        self._at += len(run)
        return [unescaped(token.text) for token in run]

    def _clause(self, scope: Words) -> Json | None:
        name = None
        if self._peek(1) == ":":
            name = unescaped(self.expect("word", "pattern").text)
            self.expect(":")
        if name == "_exists_":
            compiled: Json | None = scope.leaves.exists(unescaped(self.expect("word").text))
        else:
            compiled = self._operand(scope if name is None else scope.within(name))
        boost = self._take("boost")
        return compiled and boosted(compiled, boost.text if boost else 1)

    def _operand(self, scope: Words) -> Json | None:
        token = self.expect("(", "word", "bare", "pattern", "phrase", "range", "regexp")
        slop = self._take("slop")
        if token.kind == "regexp":
            return scope.regexp(token.text)
        if token.kind == "phrase":
            given = slop.text if slop and slop.text else scope.options.get("phrase_slop", 0)
            return scope.phrase(unescaped(token.text), int(values.number(given, "slop")))
        if slop and token.kind in ("(", "range"):
            raise self._error("unexpected [~]")
        if slop and token.kind != "pattern":
            return scope.fuzzy(
                unescaped(token.text), slop.text or scope.options.get("fuzziness", "auto")
            )
        if token.kind == "(":
            with scope.leaves.nested():
                compiled = self.query(scope)
            self.expect(")")
            return compiled
        if token.kind == "range":
            ends = zip((token.text[0], token.text[-1]), token.ends, strict=True)
            return scope.between(
                {_BOUNDS[sign]: _unquoted(bound) for sign, bound in ends if bound != "*"}
            )
        return _term(scope, token)


def _term(scope: Words, token: _Token) -> Json | None:
    if token.kind == "pattern":
        return ALL if token.text == "*" and scope.is_all else scope.pattern(token.text)
    if len(scope.boosts) == 1 and (found := _COMPARISON.fullmatch(token.text)):
        return scope.between({_BOUNDS[found[1]]: unescaped(found[2])})
    return scope.match(unescaped(token.text))


def _token(found: re.Match[str]) -> _Token:
    kind = found.lastgroup or ""
    text = found[kind]
    if kind == "sign" or (kind == "term" and text in _OPERATORS):
        return _Token(_OPERATORS.get(text, text), text)
    if kind == "term":
        return _Token("pattern" if _HAS_WILDCARD.match(text) else "word", text)
    return _Token(kind, text, (found["low"], found["high"]) if kind == "range" else ())


def _occur(default: str, joint: _Token | None, sign: _Token | None) -> str:
    if sign and sign.kind == "-":
        return "must_not"
    if joint and (joint.kind == "AND" or default == "must"):
        return "must" if joint.kind == "AND" else "should"
    return "must" if sign else default


def _unquoted(text: str) -> str:
    return unescaped(text[1:-1] if len(text) > 1 and text[0] == text[-1] == '"' else text)
