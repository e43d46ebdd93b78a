"""Finds a file's format and separator, and the habits of the program that wrote it."""

import re
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import dropwhile, islice
from pathlib import Path

from phantomdb.tools.importing.options import BadFile, ImportOptions
from phantomdb.tools.importing.source import (
    COPY_END,
    COPY_NULL,
    R_NULL,
    SAMPLE_ROWS,
    SEPARATOR_LINE,
    Row,
    SourceFile,
)

_DELIMITERS = ",;\t|"
_OTHER_FORMATS = {
    b"PK\x03\x04": "a workbook or a ZIP archive",
    b"\xd0\xcf\x11\xe0": "an Excel workbook",
    b"\x1f\x8b": "compressed",
}
#: The start of a JSON object, or of an array of them.
_JSON = re.compile(r'\s*(?:\[\s*)?\{\s*(?:"|\}|$)|\s*\[\s*$')
#: A field whose backslashes all begin escapes that PostgreSQL or MySQL writes.
_ESCAPED = re.compile(r"(?:[^\\]+|\\[\\bfnrtv]|\\$)*+")
#: The same without escapes such as `\t`, which paths and logins of Windows have by chance.
_DOUBLED = re.compile(r"(?:[^\\]+|\\\\|\\$)*+")
_QUOTED = r'"(?:[^"]|"")*"'
#: A line of `write.table`'s names, or the start of one of its rows.
_SPACED = re.compile(r'"[^"]*" ["\w-]')
#: A word that R would have put in quotes.
_BARE_WORD = re.compile(r"\b(?!(?:NA|NaN|Inf|TRUE|FALSE)\b)[^\W\d_]")

#: A line and a value in it.
type ValueAtLine = tuple[int, str]


def open_source(path: Path, options: ImportOptions, known: Callable[[Row], int]) -> SourceFile:
    """Find how a file is cut. `known` counts a row's cells that name columns of the table.

    Raises `BadFile` if the file is empty, is no text, or has two readings.
    """
    _check_is_text(path)
    source = SourceFile(path, options.encoding)
    start = list(islice(filter(str.strip, source.lines()), SAMPLE_ROWS))
    if not start:
        raise BadFile("the file has no rows")
    if options.format == "jsonl" or (options.format is None and _JSON.match(start[0])):
        return replace(source, format="jsonl")
    if options.format == "text":
        return replace(source, format="text", delimiter=options.delimiter or "\t")

    delimiter = options.delimiter or _evident_delimiter(start) or _delimiter(source, known)
    source = _with_habits_of_r(replace(source, delimiter=delimiter), start)
    if options.format is None:
        source = _with_habits_of_copy(source)
    if not source.sample():
        raise BadFile("the file has no rows")
    return source


def _check_is_text(path: Path) -> None:
    with path.open("rb") as file:
        start = file.read(max(map(len, _OTHER_FORMATS)))
    for mark, kind in _OTHER_FORMATS.items():
        if start.startswith(mark):
            raise BadFile(f"the file is {kind}, not CSV", hint="Save or unpack it as CSV first.")


def _evident_delimiter(start: list[str]) -> str | None:
    """Return the separator that Excel names, or that `write.table` or COPY has used."""
    if named := SEPARATOR_LINE.fullmatch(start[0]):
        return named[1]
    has_names = re.fullmatch(r'(?:"[^"]*" )*"[^"]*"\s*', start[0])
    if has_names and any(map(_SPACED.match, start[:2])):
        return " "
    if any("\t" in line and COPY_NULL in line.rstrip("\r\n").split("\t") for line in start):
        return "\t"
    return None


def _delimiter(source: SourceFile, known: Callable[[Row], int]) -> str:
    """Choose the separator that shows the table's column names, or else the most even rows."""
    scores: dict[str, tuple[int, int]] = {}
    samples: dict[str, list[Row]] = {}
    for delimiter in _DELIMITERS:
        with suppress(BadFile):  # A wrong separator may leave a quote open.
            samples[delimiter] = rows = replace(source, delimiter=delimiter).sample()
            widths = Counter(len(row.cells) for row in rows if len(row.cells) > 1)
            even = max(widths.values(), default=0)
            names = max(map(known, rows), default=0)
            # A separator that splits only a few rows is a character of their values.
            scores[delimiter] = (names, even if names > 1 or 2 * even > len(rows) else 0)
    best = max(scores.values(), default=(0, 0))
    winners = [delimiter for delimiter, score in scores.items() if score == best]
    if not best[1]:
        # One column: take a separator that splits nothing.
        whole = [
            winner for winner in winners if all(len(row.cells) == 1 for row in samples[winner])
        ]
        is_split = [winner for winner in winners if winner not in whole and not best[0]]
        return next(iter(is_split + whole), ",")
    if len(winners) > 1:
        line = next(row.line for row in samples[winners[0]] if len(row.cells) > 1)
        raise BadFile(
            f"line {line} can be split at {winners[0]!r} or at {winners[1]!r}",
            hint="Name the separator with --delimiter.",
        )
    return winners[0]


def _with_habits_of_r(source: SourceFile, start: list[str]) -> SourceFile:
    """R quotes all names and texts, so a bare NA is NULL. `write.table` has two more habits."""
    separator = re.escape(source.delimiter)
    all_quoted = re.compile(rf"(?:{_QUOTED}{separator})*{_QUOTED}\s*")
    header = next((line for line in start if source.delimiter in line), start[0])
    if not (all_quoted.fullmatch(start[0]) or all_quoted.fullmatch(header)):
        return source
    source = replace(source, has_escaped_quotes=source.delimiter == " ")

    # Each row has its name in one more cell than the header has. One name alone may be a title.
    table = replace(source, has_escaped_quotes=True)
    names, *rows = table.sample() or [Row(0, [])]
    has_row_names = (
        len(rows) > 0
        and start[1].startswith('"')
        and len({len(row.cells) for row in source.sample()}) > 1
        and all(len(row.cells) == len(names.cells) + 1 for row in rows)
        and len({row.cells[0] for row in rows}) == len(rows)
        and (names.filled > 1 or rows[0].cells[0] == "1")
    )
    if has_row_names:
        source = replace(table, has_short_header=True)
    return source if _has_bare_word(source) else replace(source, bare_nulls=frozenset([R_NULL]))


def _has_bare_word(source: SourceFile) -> bool:
    """Whether a text below the titles has no quotes, so that R has not written the file."""
    is_inside = False
    for line in dropwhile(lambda line: not line.startswith('"'), source.lines()):
        parts = (line.replace('\\"', "") if source.has_escaped_quotes else line).split('"')
        if _BARE_WORD.search(" ".join(parts[is_inside::2])):
            return True
        is_inside ^= len(parts) % 2 == 0
    return False


@dataclass(slots=True)
class _Backslashes:
    """The first fields of a file that speak for or against COPY's text format."""

    null: ValueAtLine | None = None
    #: A field with backslashes, and one whose backslashes cannot be COPY's.
    escape: ValueAtLine | None = None
    literal: ValueAtLine | None = None
    #: A field with a backslash that is not doubled, and so may be part of its value.
    single: ValueAtLine | None = None
    #: Whether a backslash inside a field is doubled. At its start, that may name a file server.
    has_doubled: bool = False

    def take(self, line: int, field: str) -> None:
        if field in (COPY_NULL, COPY_END):
            self.null = self.null or (line, field)
        elif "\\" in field:
            self.escape = self.escape or (line, field)
            if not (self.literal or _ESCAPED.fullmatch(field)):
                self.literal = line, field
            if not (self.single or _DOUBLED.fullmatch(field)):
                self.single = line, field
            self.has_doubled |= "\\\\" in field.lstrip('"\\')


def _with_habits_of_copy(source: SourceFile) -> SourceFile:
    r"""Decide from the whole file what `\N` and other backslashes mean. Raises `BadFile`."""
    found, has_tabs = _Backslashes(), source.delimiter == "\t"
    for number, line in enumerate(source.lines(), start=1):
        if "\\" in line:
            for field in line.rstrip("\r\n").split(source.delimiter):
                found.take(number, field)

    if found.null is None:
        doubt = found.escape if has_tabs and not found.literal else None
    elif has_tabs:
        doubt = (found.literal if found.has_doubled else found.single) or _first_quoted(source)
        source = replace(source, format="text")
    else:
        doubt = found.escape
        source = replace(source, bare_nulls=source.bare_nulls | {COPY_NULL})
    if doubt:
        raise BadFile(
            f"line {doubt[0]}: '{doubt[1]}' reads differently in CSV and in COPY's text format",
            hint="With --format csv, quotes enclose values and backslashes stay; add --null '\\N' "
            "if that means NULL. With --format text, quotes stay and backslashes begin escapes.",
        )
    return source


def _first_quoted(source: SourceFile) -> ValueAtLine | None:
    """Return the first field between tabs from which CSV would remove quotes."""
    quoted = re.compile(_QUOTED)
    for number, line in enumerate(source.lines(), start=1):
        for field in line.rstrip("\r\n").split("\t") if '"' in line else ():
            if quoted.fullmatch(field):
                return number, field
    return None
