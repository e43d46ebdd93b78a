"""Splits a body into tokens, and reads them in order.

The SQL inside a body stays text, so the lexer needs only its boundaries: it knows quotes and
comments exactly, but splits operators into characters. Every pattern is possessive, which keeps
the time linear.
"""

import re
import string
from collections.abc import Container
from typing import Literal, NamedTuple

from phantomdb.control.routines.errors import SYNTAX, CompileError

#: PostgreSQL truncates identifiers to this length.
NAME_BYTES_MAX = 63
#: The keywords that cannot name a variable unless they are quoted.
RESERVED = frozenset(
    {"all", "begin", "by", "case", "declare", "else", "end", "execute", "for", "foreach", "from"}
    | {"if", "in", "into", "loop", "not", "null", "or", "strict", "then", "to", "using", "when"}
    | {"while"}
)

_LETTER = r"A-Za-z_\x80-\U0010ffff"
_TOKEN = re.compile(
    rf"""(?P<blank>[ \t\n\r\f]++|--[^\n\r]*+)
    |(?P<comment>/\*)
    |(?P<string>[eE]?')
    |(?P<word>[{_LETTER}][{_LETTER}0-9$]*+)
    |(?P<quoted>")
    |(?P<dollars>\$(?:[{_LETTER}][{_LETTER}0-9]*+)?\$)
    |(?P<parameter>\$[0-9]++)
    |(?P<number>(?:[0-9]++(?:\.(?!\.)[0-9]*+)?|\.[0-9]++)(?:[eE][-+]?[0-9]++)?)
    |(?P<symbol><<|>>|::|:=|=>|\.\.|.)""",
    re.VERBOSE | re.DOTALL,
)
_COMMENT_MARK = re.compile(r"/\*|\*/")
_QUOTED_REST = re.compile(r'((?:[^"]++|"")*+)"')
_STRING_REST = re.compile(r"((?:[^']++|'')*+)'")
_ESCAPED_REST = re.compile(r"((?:[^'\\]++|''|\\.)*+)'", re.DOTALL)
#: Two string constants are one if a line break is between them.
_CONTINUATION = re.compile(r"[ \t\f]*+(?:--[^\n\r]*+)?[\n\r](?:[ \t\n\r\f]++|--[^\n\r]*+)*+'")
_ESCAPE = re.compile(
    rb"''|\\(?:([0-7]{1,3})|x([0-9a-fA-F]{1,2})|((?:u[dD][89abAB][0-9a-fA-F]{2}\\)?u[0-9a-fA-F]{4})"
    rb"|U([0-9a-fA-F]{8})|(.))",
    re.DOTALL,
)
_CONTROLS = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t"}
_LOWER = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)

type Kind = Literal["word", "name", "parameter", "string", "number", "symbol", "end"]


class Token(NamedTuple):
    """A token. A `name` is an identifier that cannot be a keyword: quoted, or after a dot."""

    kind: Kind
    #: An identifier as PostgreSQL folds it, or a string's content.
    value: str
    #: The value of a word or a symbol, and empty otherwise. The grammar compares this.
    key: str
    start: int
    end: int
    line: int

    @property
    def is_identifier(self) -> bool:
        """Whether the token can name a variable or a label."""
        return self.kind in {"word", "name", "parameter"} and self.key not in RESERVED


def tokenize(source: str) -> list[Token]:
    """Return the tokens of `source`. The last one has the kind `end`."""
    tokens: list[Token] = []
    at, line = 0, 1
    while lexeme := _TOKEN.match(source, at):
        end = lexeme.end()
        if lexeme.lastgroup == "comment":
            end = _comment_end(source, at)
        elif lexeme.lastgroup != "blank":
            kind, value, end = _token(source, lexeme)
            if kind == "word" and tokens and tokens[-1].key == ".":
                kind = "name"
            key = value if kind in {"word", "symbol"} else ""
            tokens.append(Token(kind, value, key, at, end, line))
        line += source.count("\n", at, end)
        at = end
    return [*tokens, Token("end", "", "", at, at, line)]


def _token(source: str, lexeme: re.Match[str]) -> tuple[Kind, str, int]:
    """Return the kind, the value and the end of the token that begins with `lexeme`."""
    text, start, end = lexeme[0], lexeme.start(), lexeme.end()
    match lexeme.lastgroup:
        case "word":
            return "word", _truncated(text.translate(_LOWER)), end
        case "quoted":
            rest = _QUOTED_REST.match(source, end)
            if rest is None:
                raise _near("unterminated quoted identifier", source, start, len(source))
            if not rest[1]:
                raise _near("zero-length delimited identifier", source, start, rest.end())
            return "name", _truncated(rest[1].replace('""', '"')), rest.end()
        case "dollars":
            closing = source.find(text, end)
            if closing < 0:
                raise _near("unterminated dollar-quoted string", source, start, len(source))
            return "string", source[end:closing], closing + len(text)
        case "string":
            return "string", *_string(source, start, end)
        case "parameter":
            return "parameter", text, end
        case "number":
            return "number", text, end
        case _:
            return "symbol", text, end


def _truncated(name: str) -> str:
    return name.encode()[:NAME_BYTES_MAX].decode(errors="ignore")


def _comment_end(source: str, start: int) -> int:
    depth = 0
    for mark in _COMMENT_MARK.finditer(source, start):
        depth += 1 if mark[0] == "/*" else -1
        if depth == 0:
            return mark.end()
    raise _near("unterminated /* comment", source, start, len(source))


def _string(source: str, start: int, at: int) -> tuple[str, int]:
    """Return the content and the end of a string whose opening quote ends at `at`."""
    has_escapes = source[start] != "'"
    parts = []
    while True:
        rest = (_ESCAPED_REST if has_escapes else _STRING_REST).match(source, at)
        if rest is None:
            raise _near("unterminated quoted string", source, start, len(source))
        parts.append(rest[1])
        continuation = _CONTINUATION.match(source, rest.end())
        if continuation is None:
            break
        at = continuation.end()
    if not has_escapes:
        return "".join(parts).replace("''", "'"), rest.end()
    try:
        data = b"".join(_ESCAPE.sub(_unescaped, part.encode()) for part in parts)
    except ValueError, OverflowError:
        raise _near("invalid Unicode escape value", source, start, rest.end()) from None
    if b"\0" in data or (value := data.decode(errors="replace")).encode() != data:
        raise CompileError("22021", 'invalid byte sequence for encoding "UTF8"', start)
    return value, rest.end()


def _unescaped(escape: re.Match[bytes]) -> bytes:
    octal, hexadecimal, units, point, other = escape.groups()
    if octal or hexadecimal:
        return bytes([int(octal, 8) & 0xFF if octal else int(hexadecimal, 16)])
    if units:
        return bytes.fromhex(units[1:].decode().replace("\\u", "")).decode("utf-16-be").encode()
    if point:
        return chr(int(point, 16)).encode()
    return _CONTROLS.get(other, other) if other else b"'"


def _near(message: str, source: str, start: int, end: int) -> CompileError:
    place = f'at or near "{source[start:end]}"' if start < end else "at end of input"
    return CompileError(SYNTAX, f"{message} {place}", start)


class Reader:
    """A position in the tokens of a body. It never moves past the `end` token."""

    def __init__(self, source: str) -> None:
        self.source = source
        self.tokens = tokenize(source)
        self.at = 0

    def peek(self, ahead: int = 0) -> Token:
        """Return the next token, or a later one, without consuming it."""
        return self.tokens[min(self.at + ahead, len(self.tokens) - 1)]

    def take(self) -> Token:
        """Consume the next token."""
        token = self.tokens[self.at]
        self.at += token.kind != "end"
        return token

    def accept(self, *keys: str) -> str:
        """Consume the next token if it is one of `keys`. Return its key, or the empty string."""
        return self.take().key if self.tokens[self.at].key in keys else ""

    def expect(self, *keys: str, message: str = "syntax error") -> str:
        """Consume one of `keys`, or raise a syntax error."""
        key = self.accept(*keys)
        if not key:
            raise self.error(message)
        return key

    def identifier(self) -> Token:
        """Consume an identifier, or raise a syntax error."""
        if not self.peek().is_identifier:
            raise self.error()
        return self.take()

    def dotted_name(self) -> list[str]:
        """Consume identifiers that are joined by dots."""
        names = [self.identifier().value]
        while self.accept("."):
            names.append(self.identifier().value)
        return names

    def text_until(self, ends: Container[str], expected: str, noun: str = "expression") -> str:
        """Consume SQL up to one of `ends` outside parentheses, which stays the next token."""
        first, depth = self.peek(), 0
        while depth or self.peek().key not in ends:
            token = self.peek()
            depth += (token.key in {"(", "["}) - (token.key in {")", "]"})
            is_last = token.kind == "end" or token.key == ";"
            if depth < 0 or (depth and is_last):
                raise self.error("mismatched parentheses")
            if is_last:
                message = f'missing "{expected}" at end of SQL {noun}'
                raise CompileError(SYNTAX, message, token.start)
            self.take()
        if self.peek() is first:
            raise self.error("missing SQL statement" if noun == "statement" else f"missing {noun}")
        return self.text_since(first)

    def text_since(self, first: Token) -> str:
        """Return the source from `first` to the last consumed token."""
        return self.source[first.start : self.tokens[self.at - 1].end]

    def error(self, message: str = "syntax error", token: Token | None = None) -> CompileError:
        """Return a syntax error at `token`, which is the next one by default."""
        token = token or self.peek()
        return _near(message, self.source, token.start, token.end)
