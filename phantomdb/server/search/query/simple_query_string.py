"""`simple_query_string`: a syntax for search boxes, in which no text is malformed.

`+` and `|` join from left to right, `-` negates, and there are "phrases"~slop, prefixes*,
words~edits and parentheses. A sign that has no partner is skipped. `flags` turns signs into
ordinary characters.
"""

import re

from phantomdb.server.search import values
from phantomdb.server.search.query import patterns, words
from phantomdb.server.search.query.leaves import ALL, NONE, Leaves, boolean, checked_text
from phantomdb.server.search.query.words import Words
from phantomdb.server.search.values import Json

OPTIONS = (*words.OPTIONS, "flags")
#: The characters that each flag makes special.
_SIGNS = {
    "and": "+",
    "or": "|",
    "not": "-",
    "prefix": "*",
    "phrase": '"',
    "precedence": "()",
    "escape": "\\",
    "whitespace": " \t\n\r",
    "fuzzy": "~",
    "near": "^",  # It stands for the tilde behind a phrase.
    "slop": "^",
    "none": "",
}
_SIGNS["all"] = "".join(_SIGNS.values())
_SEPARATORS = frozenset('+|"() \t\n\r')
_SLOP = re.compile(r"[0-9]{1,9}")

#: A character, and whether it is a sign.
type _Character = tuple[str, bool]


def compile_text(leaves: Leaves, options: Json) -> Json:
    """Return the core's form of a `simple_query_string` query."""
    text = checked_text(values.required(options, "query", "simple_query_string"))
    scope = Words.read(leaves, options | {"type": "most_fields"}, options.get("fields"))
    given = options.get("flags", "all")
    flags = ["all"] if given == -1 else values.text(given, "flags").split("|")
    signs = "".join(_SIGNS[values.choice(flag.strip(), "flags", _SIGNS)] for flag in flags)
    if text.strip() == "*":
        return ALL
    parser = _Parser(scope, _characters(text, signs), has_slop="^" in signs)
    return parser.query(0, len(parser.text), options.get("minimum_should_match")) or NONE


def _characters(text: str, signs: str) -> list[_Character]:
    found, rest = [], iter(text)
    for character in rest:
        if character == "\\" and character in signs:
            found.append((next(rest, ""), False))
        else:
            found.append((character, character in signs and character != "^"))
    return found


class _Parser:
    """Compiles parts of a text."""

    def __init__(self, scope: Words, text: list[_Character], *, has_slop: bool) -> None:
        self._scope = scope
        self._has_slop = has_slop
        self.text = text
        #: The position of the parenthesis that closes each opening one.
        self._closing: dict[int, int] = {}
        opened = []
        for at, character in enumerate(text):
            if character == ("(", True):
                opened.append(at)
            elif character == (")", True) and opened:
                self._closing[opened.pop()] = at

    def query(self, at: int, end: int, minimum: object = None) -> Json | None:
        """Compile the characters from `at` to `end`."""
        queries: list[Json] = []
        joined_by = wanted = None
        is_negated = False
        while at < end:
            character, is_sign = self.text[at]
            if is_sign and character == "-":
                at, is_negated = at + 1, not is_negated
                continue
            if is_sign and character in "+|" and queries:
                wanted = wanted or ("must" if character == "+" else "should")
            compiled, at = self._operand(at, end)
            if compiled and is_negated:
                compiled = boolean({"must_not": [compiled], "should": [ALL]})
            if compiled and queries:
                wanted = wanted or self._scope.default_occur
                if joined_by not in (None, wanted):
                    queries = [boolean({joined_by or "": queries})]
                joined_by, wanted = wanted, None
            queries += [compiled] if compiled else []
            is_negated = False
        return boolean({joined_by: queries}, minimum) if joined_by else next(iter(queries), None)

    def _operand(self, at: int, end: int) -> tuple[Json | None, int]:
        """Compile what begins at a position, and return the position behind it."""
        if self.text[at] == ("(", True) and self._closing.get(at, end) < end:
            with self._scope.leaves.nested():
                return self.query(at + 1, self._closing[at]), self._closing[at] + 1
        if self.text[at] == ('"', True) and ('"', True) in self.text[at + 1 : end]:
            return self._phrase(at + 1, self.text.index(('"', True), at + 1), end)
        stop = self._end_of_word(at, end)
        return (self._word(self.text[at:stop]), stop) if stop > at else (None, at + 1)

    def _end_of_word(self, at: int, end: int) -> int:
        while at < end and not (self.text[at][1] and self.text[at][0] in _SEPARATORS):
            at += 1
        return at

    def _phrase(self, start: int, stop: int, end: int) -> tuple[Json | None, int]:
        slop, after = 0, stop + 1
        if self._has_slop and after < end and self.text[after][0] == "~":
            after = self._end_of_word(after, end)
            digits = _plain(self.text[stop + 2 : after])
            slop = int(digits) if _SLOP.fullmatch(digits) else 0 if digits else 2
        text = _plain(self.text[start:stop])
        return (self._scope.phrase(text, slop) if text else None), after

    def _word(self, word: list[_Character]) -> Json | None:
        if ("~", True) in word[1:]:
            tilde = word.index(("~", True), 1)
            distance, word = _plain(word[tilde + 1 :]), word[:tilde]
            if not distance or (_SLOP.fullmatch(distance) and int(distance)):
                return self._scope.fuzzy(_plain(word), min(int(distance or 2), 2))
        if len(word) > 1 and word[-1] == ("*", True):
            return self._scope.pattern(patterns.escaped(_plain(word[:-1])) + "*")
        return self._scope.match(_plain(word))


def _plain(characters: list[_Character]) -> str:
    return "".join(character for character, _ in characters)
