r"""Keeps control characters in users' names, statements and errors from acting on a terminal.

The program's stdout and stderr escape all that is written to them, so no command has to. Only
`TerminalOutput` writes past that, for its colours and progress bars, and escapes its own texts.

An escape has the form `\u001b`, so a line of JSON keeps its meaning.
"""

import re
import sys
from collections.abc import Iterable
from typing import TextIO, cast

#: C0 and C1 without tab and newline, Unicode's line breaks, and the codes that reorder text.
_CONTROLS = r"\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069"
_IN_TEXT = re.compile(f"[{_CONTROLS}]")
_IN_LINE = re.compile(rf"[{_CONTROLS}\t\n]")


def escaped(text: str) -> str:
    """Return a text whose only control characters are tabs and newlines."""
    return _IN_TEXT.sub(_escape, text)


def escaped_line(text: str) -> str:
    """Return a text without any control character, which cannot pose as further rows of a table."""
    return _IN_LINE.sub(_escape, text)


def _escape(found: re.Match[str]) -> str:
    return {"\n": r"\n", "\t": r"\t"}.get(found[0]) or f"\\u{ord(found[0]):04x}"


class _EscapingStream:
    """A text stream that escapes what it writes to another."""

    def __init__(self, stream: TextIO) -> None:
        self.stream = stream

    def write(self, text: str) -> int:
        self.stream.write(escaped(text))
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.stream.writelines(map(escaped, lines))

    def __getattr__(self, name: str) -> object:
        return getattr(self.stream, name)


def escape_standard_streams() -> None:
    """Make `sys.stdout` and `sys.stderr` escape from now on. A closed one stays `None`."""
    sys.stdout, sys.stderr = (
        stream and cast("TextIO", _EscapingStream(unescaped(stream)))
        for stream in (sys.stdout, sys.stderr)
    )


def unescaped(stream: TextIO) -> TextIO:
    """Return the stream below an escaping one, for a writer of its own control sequences."""
    return stream.stream if isinstance(stream, _EscapingStream) else stream
