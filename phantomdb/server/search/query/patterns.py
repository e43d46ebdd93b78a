"""Translates wildcards and Lucene's regular expressions into the core's, for whole terms."""

import re
from collections.abc import Callable

from phantomdb.server.search import values
from phantomdb.server.search.analysis.analyzers import Analyzer
from phantomdb.server.search.analysis.options import literal
from phantomdb.server.search.errors import SearchError, illegal, unsupported

LENGTH_MAX = 1_000
#: The limit on the characters of an expression whose repetitions are written out.
_SIZE_MAX = 2_000
_ANY = "(?s:.)"
_ANY_TEXT = f"{_ANY}*"
_WILDCARD = re.compile(r"(\*+|\?)|((?:[^*?\\]|\\.?)++)", re.DOTALL)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_TOKEN = re.compile(
    r"""\[(?P<set>\^?(?:\\.|[^\\])(?:[^\]\\]|\\.)*+)\] | "(?P<quoted>[^"]*+)"
    | (?P<repeat>[?*+]|\{(?P<least>[0-9]{1,9})(?:,(?P<most>[0-9]{0,9}))?\})
    | (?P<plain>\\.|[^\\\["{])""",
    re.VERBOSE | re.DOTALL,
)
_MEMBER = re.compile(r"(\\.|.)(?:-(\\.|.))?", re.DOTALL)
_CLASSES = {"d": "digit", "w": "word", "s": "space"}
#: The operator that each of `flags` enables.
_FLAGS = {"complement": "~", "intersection": "&", "interval": "<", "empty": "#", "anystring": "@"}
_FLAGS |= {"all": "".join(_FLAGS.values()), "none": ""}


def _exactly(text: str, *, ignores_case: bool) -> str:
    """As in Lucene, only ASCII letters have two cases."""
    return "".join(
        f"[{character}{character.swapcase()}]"
        if ignores_case and character.isascii() and character.isalpha()
        else literal(character)
        for character in text
    )


def _check_length(pattern: str) -> None:
    if len(pattern) > LENGTH_MAX:
        raise illegal(f"a pattern has at most {LENGTH_MAX} characters")


def escaped(text: str) -> str:
    """Return the wildcard pattern that matches just a text."""
    return re.sub(r"([*?\\])", r"\\\1", text)


def normalized(pattern: str, normalize: Callable[[str], str]) -> str:
    """Change the texts between the wildcards of a pattern."""
    return _WILDCARD.sub(
        lambda match: match[1] or escaped(normalize(_ESCAPE.sub(r"\1", match[2]))), pattern
    )


def translate_wildcard(pattern: str, *, ignores_case: bool) -> str:
    """Translate a pattern with `*` and `?`."""
    _check_length(pattern)
    return "".join(
        (_ANY if sign == "?" else _ANY_TEXT)
        if sign
        else _exactly(_ESCAPE.sub(r"\1", text), ignores_case=ignores_case)
        for sign, text in _WILDCARD.findall(pattern)
    )


def _class_of(token: str) -> str | None:
    name = _CLASSES.get(token[1:].lower())
    return name and f"[[:{'^' * token[1].isupper()}{name}:]]"


def _set_of(text: str, *, ignores_case: bool) -> str:
    is_negated = text.startswith("^") and len(text) > 1
    members = (
        f"{literal(low[-1])}-{literal(high[-1])}"
        if high
        else _class_of(low) or _exactly(low[-1], ignores_case=ignores_case)
        for low, high in _MEMBER.findall(text[is_negated:])
    )
    return f"[{'^' * is_negated}{''.join(members)}]"


def _atom(found: re.Match[str], operators: str, *, ignores_case: bool) -> str:
    if found["set"]:
        return _set_of(found["set"], ignores_case=ignores_case)
    if (token := found["plain"]) is None:
        return f"(?:{_exactly(found['quoted'], ignores_case=ignores_case)})"
    if token in operators and token != "@":  # noqa: S105 - it is no password
        raise unsupported(
            f"the operator [{token}] of regular expressions", "escape it, or set [flags]"
        )
    if token == "." or token in operators:  # noqa: S105 - as above
        return _ANY if token == "." else _ANY_TEXT  # noqa: S105 - as above
    return _class_of(token) or _exactly(token[-1], ignores_case=ignores_case)


def translate_regexp(pattern: str, flags: object = "all", *, ignores_case: bool = False) -> str:
    """Translate one of Lucene's regular expressions."""
    _check_length(pattern)
    names = values.text(flags, "flags").split("|") if flags else ["all"]
    operators = "".join(_FLAGS[values.choice(name, "flags", _FLAGS)] for name in names)
    reason = f"invalid regular expression [{values.shown(pattern)}]"
    error = SearchError(400, "query_shard_exception", reason)
    # For each open group, its parts with their sizes.
    groups: list[list[tuple[str, int]]] = [[]]
    at = 0
    while at < len(pattern):
        if not (found := _TOKEN.match(pattern, at)):
            raise error
        at, parts = found.end(), groups[-1]
        if found["repeat"] and parts and parts[-1][0] != "|":
            count = max(int(found["least"] or 1), int(found["most"] or 1))
            parts[-1] = f"(?:{parts[-1][0]}){found[0]}", parts[-1][1] * count
        elif found[0] == "(":
            groups.append([])
        elif found[0] == ")" and len(groups) > 1:
            groups.pop()
            groups[-1].append(
                (f"(?:{''.join(part for part, _ in parts)})", sum(n for _, n in parts))
            )
        elif found["repeat"]:
            parts.append((literal(found[0]), 1))
        else:
            own = "|" if found[0] == "|" else _atom(found, operators, ignores_case=ignores_case)
            parts.append((own, len(found["quoted"] or ".")))
    if len(groups) > 1:
        raise error
    if sum(size for _, size in groups[0]) > _SIZE_MAX:
        raise illegal(f"a regular expression repeats to more than {_SIZE_MAX} characters")
    return "".join(part for part, _ in groups[0])


def matcher(pattern: str) -> Callable[[str], bool]:
    """Return a test of terms against one of Lucene's expressions, in the core's linear time."""
    # A tokenizer drops an empty match, so a mark precedes both the expression and the term.
    tokenizer = {
        "type": "pattern",
        "pattern": rf"\A(=)(?:{translate_regexp(pattern)})\z",
        "group": 1,
    }
    analyzer = Analyzer({"char_filters": [], "tokenizer": tokenizer, "filters": []}, None)
    analyzer.tokens("", 0)
    return lambda term: bool(analyzer.tokens(f"={term}", 1))
