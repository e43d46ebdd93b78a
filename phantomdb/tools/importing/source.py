"""A file as rows of text: its encoding, its separator and its line ends."""

import codecs
import csv
import re
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from phantomdb.tools.importing.codepages import WESTERN, check_western
from phantomdb.tools.importing.options import BadFile, Options

#: How many rows decide the separator and the header.
SAMPLE_ROWS = 200
#: The longest value, in characters. It bounds the memory that an unclosed quote takes.
VALUE_CHARS_MAX = 1 << 24
_DELIMITERS = ",;\t|"
_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_OTHER_FORMATS = {
    b"PK\x03\x04": "a workbook or a ZIP archive",
    b"\xd0\xcf\x11\xe0": "an Excel workbook",
    b"\x1f\x8b": "compressed",
}
#: Excel's first line that names the separator.
_SEPARATOR_LINE = re.compile(r'"?sep=(.)"?\s*', re.IGNORECASE)
#: What `surrogateescape` makes of undecodable bytes.
_UNREADABLE = re.compile("[\udc80-\udcff]")
_BEYOND_ASCII = re.compile("[^\0-\x7f\udc80-\udcff]")
#: ISO 2022 writes Japanese and Korean in ASCII bytes, after such an escape sequence.
_ISO_2022 = re.compile(r"\x1b\$[@B()]")
_ENCODING_HINT = "Name the file's encoding with --encoding, such as utf-8, cp1252 or cp1250."


class Row(NamedTuple):
    """The cells of a row, and the line on which it begins."""

    line: int
    cells: list[str]

    @property
    def filled(self) -> int:
        """How many cells are not blank."""
        return sum(1 for cell in self.cells if cell.strip())


@dataclass(frozen=True, slots=True)
class Source:
    """A file, and how it is cut into rows."""

    path: Path
    encoding: str
    delimiter: str = ","
    #: Whether blanks around cells are layout, as in `id, name`.
    is_padded: bool = False

    def lines(self) -> Iterator[str]:
        """Yield the lines with their ends. Raises `BadFile` for bytes outside the encoding."""
        number = 0
        with self.path.open(encoding=self.encoding, errors="surrogateescape", newline="") as file:
            try:
                for number, line in enumerate(file, start=1):
                    if "\0" in line:
                        message = f"line {number} has a zero byte, which no text can hold"
                        raise BadFile(message, hint=_ENCODING_HINT)
                    if _UNREADABLE.search(line):
                        message = f"line {number} is not {self.encoding} text"
                        raise BadFile(message, hint=_ENCODING_HINT)
                    # Joined files have a byte-order mark in each part, and DOS ends files with ^Z.
                    yield line.lstrip("\ufeff").removesuffix("\x1a")
            except UnicodeError:
                message = f"the file is not {self.encoding} text after line {number}"
                raise BadFile(message, hint=_ENCODING_HINT) from None

    def rows(self, *, is_strict: bool = True) -> Iterator[Row]:
        """Yield the rows that are not blank. Raises `BadFile` for misplaced quotes."""
        csv.field_size_limit(VALUE_CHARS_MAX)
        reader = csv.reader(
            self.lines(),
            delimiter=self.delimiter,
            skipinitialspace=self.is_padded,
            strict=is_strict,
        )
        line = 1
        try:
            for cells in reader:
                if "".join(cells).strip():
                    yield Row(line, [it.strip() for it in cells] if self.is_padded else cells)
                line = reader.line_num + 1
        except csv.Error as error:
            raise BadFile(
                f"line {line} has a quote that is misplaced or never closed ({error})",
                hint='Inside a quoted value, a quote is written twice: "a ""b"" c".',
            ) from None

    def sample(self) -> list[Row]:
        """Return the first rows, tolerating misplaced quotes."""
        rows = islice(self.rows(is_strict=False), SAMPLE_ROWS)
        return [row for row in rows if row.line > 1 or not self._is_separator_line(row)]

    def _is_separator_line(self, row: Row) -> bool:
        return bool(_SEPARATOR_LINE.fullmatch(self.delimiter.join(row.cells)))


def open_source(path: Path, options: Options, known: Callable[[Row], int]) -> Source:
    """Find how a file is cut. `known` counts a row's cells that name columns of the table.

    Raises `BadFile` if the file is empty, is no text, or has two readings.
    """
    source = Source(path, options.encoding or _encoding(path))
    named = _SEPARATOR_LINE.fullmatch(next(source.lines(), ""))
    delimiter = options.delimiter or (named and named[1]) or _delimiter(source, known)
    source = replace(source, delimiter=delimiter)
    if not source.sample():
        raise BadFile("the file has no rows")
    return source


def _encoding(path: Path) -> str:
    with path.open("rb") as file:
        start = file.read(4096)
    for mark, kind in _OTHER_FORMATS.items():
        if start.startswith(mark):
            raise BadFile(f"the file is {kind}, not CSV", hint="Save or unpack it as CSV first.")
    for mark, encoding in _MARKS:
        if start.startswith(mark):
            return encoding
    # In UTF-16, every separator and line end has a zero byte on the same side.
    even, odd = start[::2].count(0), start[1::2].count(0)
    if max(even, odd) > len(start) // 8:
        return "utf-16-be" if even > odd else "utf-16-le"
    return _encoding_of_lines(path)


def _encoding_of_lines(path: Path) -> str:
    """Choose between UTF-8 and cp1252. Raises `BadFile` for a mixture or another code page."""
    unicode = unreadable = mixed = 0
    with path.open(encoding="utf-8", errors="surrogateescape", newline="") as file:
        for number, line in enumerate(file, start=1):
            if "\x1b" in line and _ISO_2022.search(line):
                message = f"line {number} has an escape sequence of ISO 2022, such as iso2022_jp"
                raise BadFile(message, hint=_ENCODING_HINT)
            if line.isascii():
                continue
            if _UNREADABLE.search(line):
                unreadable = unreadable or number
                mixed = mixed or (number if _BEYOND_ASCII.search(line) else 0)
            else:
                unicode = unicode or number
    if not unreadable:
        return "utf-8"
    if unicode:
        message = f"line {unicode} is UTF-8, but line {unreadable} is not"
        raise BadFile(message, hint=_ENCODING_HINT)
    check_western(path)
    if mixed:
        raise BadFile(f"line {mixed} is only partly UTF-8", hint=_ENCODING_HINT)
    return WESTERN


def _delimiter(source: Source, known: Callable[[Row], int]) -> str:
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
        whole = [it for it in winners if all(len(row.cells) == 1 for row in samples[it])]
        is_split = [it for it in winners if it not in whole and not best[0]]
        return next(iter(is_split + whole), ",")
    if len(winners) > 1:
        line = next(row.line for row in samples[winners[0]] if len(row.cells) > 1)
        raise BadFile(
            f"line {line} can be split at {winners[0]!r} or at {winners[1]!r}",
            hint="Name the separator with --delimiter.",
        )
    return winners[0]
