"""The options of one tokenizer, filter or analyzer. Settings store numbers and flags as strings."""

import re
from collections.abc import Iterable

from phantomdb.server.search import values
from phantomdb.server.search.errors import illegal, unsupported
from phantomdb.server.search.values import Json

WORDS_MAX = 10_000
_PATTERN_LENGTH_MAX = 1_000
#: Java's classes have only ASCII characters.
_CLASSES = {"w": "word", "d": "digit", "s": "space"}
_POSIX = "Alnum|Alpha|Blank|Cntrl|Digit|Graph|Lower|Print|Punct|Space|Upper|XDigit"
_JAVA_ESCAPE = re.compile(rf"\\(?:([pP])\{{({_POSIX})\}}|(.))", re.DOTALL)
_FLAGS = {"case_insensitive": "i", "multiline": "m", "dotall": "s", "comments": "x"}


class AnalysisOptions:
    """Reads options, and remembers which were read, so that the others can be refused."""

    def __init__(self, name: str, given: Json) -> None:
        self.name = name
        self._given = given
        self._unread = set(given) - {"type"}
        #: The patterns read so far, as the client wrote them, by their translations.
        self.patterns: dict[str, str] = {}

    def get(self, key: str, default: object = None) -> object:
        """Return an option as it was given."""
        self._unread.discard(key)
        return self._given.get(key, default)

    def text(self, key: str, default: str | None = None) -> str:
        """Return a string, which is required unless it has a default."""
        if (given := self.get(key, default)) is None:
            raise illegal(f"[{self.name}] requires [{key}]")
        return values.text(given, key)

    def integer(self, key: str, default: int, least: int = 0, most: int = values.INT_MAX) -> int:
        """Return a whole number."""
        return values.integer(self.get(key, default), key, least, most)

    def flag(self, key: str, *, default: bool = False) -> bool:
        """Return a boolean."""
        return values.boolean(self.get(key, default), key)

    def texts(self, key: str, default: Iterable[str] = ()) -> list[str]:
        """Return a list of strings. One string is split at its commas."""
        given = self.get(key, list(default))
        if isinstance(given, str):
            return [word.strip() for word in given.split(",") if word.strip()]
        return [values.text(word, key) for word in values.array(given, key, WORDS_MAX)]

    def pattern(self, default: str | None = None) -> str:
        """Return `pattern` with its `flags`, translated from Java's syntax."""
        if len(text := self.text("pattern", default)) > _PATTERN_LENGTH_MAX:
            raise illegal(f"a [pattern] has at most {_PATTERN_LENGTH_MAX} characters")
        names = filter(None, self.text("flags", "").split("|"))
        flags = "".join({_FLAGS[values.choice(name, "flags", _FLAGS)]: 0 for name in names})
        translation = f"(?{flags})" * bool(flags) + _JAVA_ESCAPE.sub(_translated, text)
        self.patterns[translation] = text
        return translation

    def check_all_read(self) -> None:
        """Raise a 400 for an option that has not been read."""
        for key in sorted(self._unread):
            hint = "list the words in the settings" if key.endswith("_path") else ""
            raise unsupported(f"the option [{values.shown(key)}] of [{self.name}]", hint)


def _translated(found: re.Match[str]) -> str:
    letter = found[1] or found[3]
    if name := found[2] or _CLASSES.get(letter.lower()):
        return f"[[:{'^' * letter.isupper()}{name.lower()}:]]"
    return found[0] if letter.isalnum() else literal(letter)


def literal(text: str) -> str:
    """Return the core's regular expression for a text."""
    return "".join(
        character if character.isalnum() else f"\\x{{{ord(character):X}}}" for character in text
    )
