"""Makes a normalized statement valid again, so that it can be explained.

Normalizing replaces constants with parameters, which have no type and are never equal to each
other. So `count($1)` and `GROUP BY k % $2` do not bind. The binder's error shows which guess to
try. A wrong guess costs nothing, since the statement is never run.
"""

import re
from collections.abc import Iterator, Sequence

_TOKEN = re.compile(r'"[^"]*"|[\w$]+|::|[-+*/%<>=~!@#^&|?]+|\S')
_PARAMETER = re.compile(r"\$\d{1,5}")
_TYPES = ("interval", "date", "time", "timestamp", "timestamptz")
_ARITHMETIC = ("+", "-", "*", "/", "%")
_INDETERMINATE, _AMBIGUOUS, _UNDEFINED, _UNGROUPED = "42P18", "42725", "42883", "42803"


class NormalizedStatement:
    """A statement's text as tokens, each with the blanks before it."""

    def __init__(self, text: str) -> None:
        found = list(_TOKEN.finditer(text))
        ends = [0, *(match.end() for match in found)]
        self._blanks = [text[end : match.start()] for end, match in zip(ends, found, strict=False)]
        self._tokens = [match[0] for match in found]
        self._parameters = [
            at for at, token in enumerate(self._tokens) if _PARAMETER.fullmatch(token)
        ]
        #: The type that each parameter is cast to, by its position.
        self._casts: dict[int, str] = {}
        for at in self._parameters:
            # The form `interval '1 day'` takes no parameter.
            if self._word(at - 1) in _TYPES:
                self._casts[at], self._tokens[at - 1] = self._word(at - 1), ""

    @property
    def text(self) -> str:
        """The statement, with the guesses so far."""
        casts = (
            f"::{cast}" if (cast := self._casts.get(at)) else "" for at in range(len(self._tokens))
        )
        return "".join(map("".join, zip(self._blanks, self._tokens, casts, strict=True)))

    @property
    def count(self) -> int:
        """The number of values that the statement takes."""
        return max((int(self._tokens[at][1:]) for at in self._parameters), default=0)

    def adapt(self, sqlstate: str, message: str) -> bool:
        """Guess what would cure an error. Returns whether the text has changed."""
        before, function = self.text, re.match(r"function (?:\w+\.)?(\w+)\(", message)
        if sqlstate == _UNGROUPED:
            self._unite()
        elif sqlstate == _INDETERMINATE:
            named = _PARAMETER.findall(message)
            self._cast([at for at in self._parameters if self._tokens[at] in named], "text")
        elif sqlstate in (_AMBIGUOUS, _UNDEFINED) and function:
            starts = ("(", ",") if sqlstate == _AMBIGUOUS else ("then", "else")
            inside = self._arguments(function[1])
            self._cast([at for at in inside if self._word(at - 1) in starts], "int4")
        elif sqlstate == _AMBIGUOUS:
            self._cast([at for at in self._parameters if self._is_among_constants(at)], "int4")
        return self.text != before

    def _word(self, at: int) -> str:
        return self._tokens[at].lower() if 0 <= at < len(self._tokens) else ""

    def _cast(self, positions: Sequence[int], name: str) -> None:
        for at in positions:
            if _PARAMETER.fullmatch(self._tokens[at]) and self._word(at + 1) != "::":
                self._casts.setdefault(at, name)

    def _arguments(self, function: str) -> Iterator[int]:
        """Yield the positions inside the brackets of a function's calls."""
        depth = 0
        for at, word in enumerate(self._tokens):
            if depth or (word == "(" and self._word(at - 1) == function):
                depth += (word == "(") - (word == ")")
                yield at

    def _is_among_constants(self, at: int) -> bool:
        """Whether a parameter is negated, or its arithmetic operator has another on its left."""
        operator, left = self._word(at - 1), self._word(at - 2)
        is_negated = operator.endswith("-") and (operator != "-" or not re.match(r'[\w")\]]', left))
        return is_negated or (operator in _ARITHMETIC and bool(_PARAMETER.fullmatch(left)))

    def _unite(self) -> None:
        """Give one number to the parameters that follow the same two tokens."""
        numbers: dict[tuple[str, str], int] = {}
        for at in self._parameters:
            number = numbers.setdefault((self._word(at - 2), self._word(at - 1)), len(numbers) + 1)
            self._tokens[at] = f"${number}"
