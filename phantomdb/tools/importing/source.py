"""A file as rows of text, in CSV or in the text format of PostgreSQL's COPY."""

import csv
import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import filterfalse, islice
from pathlib import Path
from typing import NamedTuple

from phantomdb.tools.importing.options import BadFile, Format

#: How many rows decide the separator and the header.
SAMPLE_ROWS = 200
#: The longest value, in characters. It bounds the memory that an unclosed quote takes.
VALUE_CHARS_MAX = 1 << 24
#: The cell for a NULL that the format marks as one. No file's text has a zero byte.
NULL = "\0"
#: Excel's first line that names the separator.
SEPARATOR_LINE = re.compile(r'"?sep=(.)"?\s*', re.IGNORECASE)
#: COPY's NULL, and the line that ends its data.
COPY_NULL, COPY_END = r"\N", r"\."
R_NULL = "NA"
_ESCAPE = re.compile(rb"\\(?:([0-7]{1,3})|x([0-9a-fA-F]{1,2})|(.))", re.DOTALL)
_CONTROLS = {b"b": b"\b", b"f": b"\f", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"v": b"\v"}
_ENCODING_HINT = "Name the file's encoding with --encoding, such as cp1252, cp1250 or utf-16."


class _Empty(str):
    """An empty text that `is` tells from an empty cell."""

    __slots__ = ()


#: The cell for CSV's `""`, which is an empty text and not NULL.
EMPTY = _Empty()


class Row(NamedTuple):
    """The cells of a row, and the line on which it begins."""

    line: int
    cells: list[str]

    @property
    def filled(self) -> int:
        """How many cells are not blank."""
        return sum(1 for cell in self.cells if cell.strip())


@dataclass(frozen=True, slots=True)
class SourceFile:
    """A file, and how it is cut into rows."""

    path: Path
    encoding: str
    format: Format = "csv"
    delimiter: str = ","
    #: Whether blanks around cells are layout, as in `id, name`.
    is_padded: bool = False
    #: The cells of CSV that are NULL unless they have quotes, such as R's NA.
    bare_nulls: frozenset[str] = frozenset()
    #: Whether a quote inside quotes follows a backslash, as R's `write.table` has it.
    has_escaped_quotes: bool = False
    #: Whether the first row lacks the cell above the names of the rows, for the same reason.
    has_short_header: bool = False

    def lines(self, newline: str = "") -> Iterator[str]:
        """Yield the lines with their ends. Raises `BadFile` for bytes outside the encoding."""
        number = 0
        with self.path.open(encoding=self.encoding, newline=newline) as file:
            try:
                for number, line in enumerate(file, start=1):
                    if "\0" in line:
                        message = f"line {number} has a zero byte, which no text can hold"
                        raise BadFile(message, hint=_ENCODING_HINT)
                    # Joined files have a byte-order mark in each part, and DOS ends files with ^Z.
                    yield line.lstrip("\ufeff").removesuffix("\x1a")
            except UnicodeDecodeError as error:
                # The file is decoded in blocks, and the error is in the one after the last line.
                number += len(error.object[: error.start + 1].splitlines())
                message = f"line {number} is not {self.encoding} text"
                raise BadFile(message, hint=_ENCODING_HINT) from None

    def rows(self, *, is_strict: bool = True) -> Iterator[Row]:
        """Yield the rows, with CSV's blank ones. Raises `BadFile` for misplaced quotes."""
        return self._text_rows() if self.format == "text" else self._csv_rows(is_strict=is_strict)

    def is_blank(self, row: Row) -> bool:
        """Whether a row of CSV has only blank cells, so that it may be layout instead of data."""
        return self.format == "csv" and not "".join(row.cells).strip()

    def sample(self) -> list[Row]:
        """Return the first rows, tolerating misplaced quotes."""
        rows = islice(filterfalse(self.is_blank, self.rows(is_strict=False)), SAMPLE_ROWS)
        return [row for row in rows if row.line > 1 or not self._is_separator_line(row)]

    def _is_separator_line(self, row: Row) -> bool:
        return bool(SEPARATOR_LINE.fullmatch(self.delimiter.join(row.cells)))

    def _csv_rows(self, *, is_strict: bool) -> Iterator[Row]:
        lines, record = self.lines(), list[str]()
        if self.has_escaped_quotes:
            lines = (line.replace('\\"', '""') for line in lines)
        lines = _recorded(lines, record)
        csv.field_size_limit(VALUE_CHARS_MAX)
        reader = csv.reader(
            lines, delimiter=self.delimiter, skipinitialspace=self.is_padded, strict=is_strict
        )
        line, lacks_cell, first_end = 1, self.has_short_header, ""
        try:
            for read in reader:
                text = "".join(record)
                record.clear()
                first_end = first_end or text[-1:]
                if is_strict and text[-1:] + first_end in ("\r\n", "\n\r"):
                    raise _mixed_ends(line, "--format text reads a single CR as part of a value.")
                cells = self._marked(read or [""], text)
                if lacks_cell and "".join(cells).strip():
                    cells.insert(0, "")
                    lacks_cell = False
                yield Row(line, cells)
                line = reader.line_num + 1
        except csv.Error as error:
            raise BadFile(
                f"line {line} has a quote that is misplaced or never closed ({error})",
                hint='Inside a quoted value, a quote is written twice: "a ""b"" c". '
                "--format text reads quotes as ordinary characters.",
            ) from None

    def _marked(self, cells: list[str], record: str) -> list[str]:
        """Return the cells with `NULL` and `EMPTY`. Only their record shows which had quotes."""
        marked = [cell.strip() for cell in cells] if self.is_padded else cells
        has_nulls = self.bare_nulls and not self.bare_nulls.isdisjoint(map(str.strip, cells))
        if not (has_nulls or '""' in record):
            return marked
        start = 0
        for at, cell in enumerate(cells):
            while self.is_padded and record.startswith(" ", start):
                start += 1
            if record.startswith('"', start):
                start += cell.count('"') + len('""')
                marked[at] = marked[at] or EMPTY
            elif cell.strip() in self.bare_nulls:
                marked[at] = NULL
            start += len(cell) + len(self.delimiter)
        return marked

    def _text_rows(self) -> Iterator[Row]:
        separator = re.escape(self.delimiter)
        field = re.compile(rf"((?:[^\\{separator}]+|\\.?)*+){separator}", re.DOTALL)
        has_one_column = None
        for line, text in self._text_records():
            if text == COPY_END:
                continue
            if has_one_column is None and text:
                has_one_column = self.delimiter not in text
            if "\\" in text:
                cells = field.findall(text + self.delimiter)
                yield Row(
                    line, [self._unescaped(cell, line) if "\\" in cell else cell for cell in cells]
                )
            elif has_one_column or text.strip(" "):
                yield Row(line, text.split(self.delimiter))

    def _text_records(self) -> Iterator[tuple[int, str]]:
        """Yield each row's first line and its text. A backslash continues it on the next line.

        The first row shows how rows end. Any other CR is part of a value, as MySQL writes it.
        """
        newline = "\n" if any(line.endswith("\n") for line in self.lines()) else "\r"
        begun: list[str] = []
        number, end = 0, ""
        for number, line in enumerate(self.lines(newline), start=1):
            own_end = "\r\n" if end != "\n" and line.endswith("\r\n") else newline
            text = line.removesuffix(own_end)
            if text.endswith("\\") and (len(text) - len(text.rstrip("\\"))) % 2:
                begun.append(line)
                continue
            end = end or own_end
            if own_end != end and line.endswith(newline):
                raise _mixed_ends(number, "Inside a value, write a CR as \\r.")
            yield number - len(begun), "".join([*begun, text]) if begun else text
            begun.clear()
        if begun:
            raise BadFile(f"line {number} ends the file with a backslash")

    def _unescaped(self, cell: str, line: int) -> str:
        if cell == COPY_NULL:
            return NULL
        try:
            text = _ESCAPE.sub(_escaped_byte, cell.encode()).decode()
        except UnicodeDecodeError:
            text = NULL
        if NULL in text:
            raise BadFile(
                f"line {line}: {cell!r} has an escape for a byte that no text can hold",
                hint="--format csv reads backslashes as ordinary characters.",
            )
        return text


def _mixed_ends(line: int, hint: str) -> BadFile:
    message = f"line {line} ends differently than the first row, so a CR may be part of a value"
    return BadFile(message, hint=f"Give all rows the same line end. {hint}")


def _recorded(lines: Iterator[str], record: list[str]) -> Iterator[str]:
    for line in lines:
        record.append(line)
        yield line


def _escaped_byte(escape: re.Match[bytes]) -> bytes:
    octal, hexadecimal, other = escape.groups()
    if other:
        return _CONTROLS.get(other, other)
    return bytes([int(octal, 8) & 0xFF if octal else int(hexadecimal, 16)])
