"""Where a file's header and data are, and which column of the table each cell belongs to."""

import re
import unicodedata
from collections import Counter, deque
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from difflib import get_close_matches

from phantomdb.tools.importing.options import BadFile, ImportOptions
from phantomdb.tools.importing.source import EMPTY, NULL, R_NULL, Row, SourceFile
from phantomdb.tools.importing.values import KINDS, is_value

#: PostgreSQL's bound of a name, in bytes.
_NAME_BYTES_MAX = 63
_TOTAL = re.compile(r"\s*(grand total|totals?|sum|summe|gesamt)\s*:?\s*", re.IGNORECASE)
#: Texts that stand for a missing number or date.
_NO_VALUE = re.compile(r"\s*([-?.]*|#?n/?a|nan|null|none|unknown|\\N|\0)\s*", re.IGNORECASE)
#: The name of a first column that has none, in which pandas and R write their labels of rows.
_ROW_NAME = "row_name"
#: No table can have columns with these names.
_SYSTEM_COLUMNS = ("tableoid", "xmin", "cmin", "xmax", "cmax", "ctid")
_HEADER_HINT = (
    "Name the header's line with --header-line, which is 0 if there is no header. "
    "--columns gives the file's columns other names."
)


@dataclass(frozen=True, slots=True)
class Column:
    """A column of the table. A column that is yet to be created has no `type_name`."""

    name: str
    type_name: str = ""
    is_nullable: bool = True


def plain_name(text: str) -> str:
    """Return a name in lower case, with one underscore for whatever stands between its words."""
    kept = ""
    # The lower case of a Turkish capital I has a second dot.
    for character in unicodedata.normalize("NFKC", text).lower().replace("i\u0307", "i"):
        is_mark = unicodedata.category(character).startswith("M") and kept[-1:].strip()
        kept += character if character.isalnum() or is_mark else " "
    return "_".join(kept.split())


def _key(name: str) -> str:
    """Return a key under which `Order ID`, `orderId` and `order_id` are equal."""
    return plain_name(name).replace("_", "").casefold() or name.strip()


def known_names(row: Row, table: Sequence[Column]) -> int:
    """Count the columns of a table that a row names."""
    return len({_key(cell) for cell in row.cells} & {_key(column.name) for column in table})


@dataclass(frozen=True, slots=True)
class FileLayout:
    """A file with the line where its data begin. `columns` has `None` for a cell that is unused."""

    source: SourceFile
    options: ImportOptions
    header: Row | None
    first_line: int
    columns: tuple[Column | None, ...]
    #: The places of cells that have no name, and so must be blank.
    unnamed: tuple[int, ...]
    #: The lines of the rows above the header and the data, which are not imported.
    title_lines: tuple[int, ...] = ()
    #: Whether the first column has the labels of rows, and the table has none for them.
    drops_row_names: bool = False
    #: The decimal mark of the program that wrote the file, if that is COPY, pandas or R.
    usual_mark: str | None = None

    def rows(self, on_empty: Callable[[], None] = lambda: None) -> Iterator[Row]:
        """Yield the rows of data, each with a cell for every column. Raises `BadFile`.

        `on_empty` is called for each row that is left out because all its cells are empty.
        """
        rows = self._rows(on_empty)
        return _only_numbered(rows) if self.drops_row_names else rows

    def _below_header(self) -> Iterator[Row]:
        rows = self.source.rows()
        return (
            row for row in rows if row.line >= self.first_line and not self._repeats_header(row)
        )

    def _without_layout(self, on_empty: Callable[[], None]) -> Iterator[Row]:
        """Leave out blank rows, unless a `""` shows that the file's writer tells it from NULL."""
        keeps_empty: bool | None = self.options.keeps_empty_rows or None
        for row in self._below_header():
            if not self.source.is_blank(row):
                yield row
            elif len(row.cells) == len(self.columns):
                if keeps_empty is None:
                    cells = (cell for row in self._below_header() for cell in row.cells)
                    keeps_empty = any(cell is EMPTY for cell in cells)
                if keeps_empty:
                    yield row
                else:
                    on_empty()

    def _rows(self, on_empty: Callable[[], None]) -> Iterator[Row]:
        held: deque[Row] = deque()
        # COPY writes no sums.
        skipped = (
            self.options.skip_last or 0 if self.source.format == "text" else self.options.skip_last
        )
        for row in self._without_layout(on_empty):
            held.append(row)
            if len(held) > (1 if skipped is None else skipped):
                yield self._checked(held.popleft())
        if held and skipped is None:
            label = next((cell for cell in held[0].cells if cell.strip()), "")
            if _TOTAL.fullmatch(label):
                raise BadFile(
                    f"line {held[0].line} begins with {label!r}, and may be a sum instead of data",
                    hint="Leave it out with --skip-last 1, or import it with --skip-last 0.",
                )
            yield self._checked(held[0])

    def _repeats_header(self, row: Row) -> bool:
        """Joined files and printed reports repeat their header. A single name may be a value."""
        if self.header is None or row.cells != self.header.cells:
            return False
        if row.filled == 1 and self.options.header_line is None:
            raise BadFile(
                f"line {row.line} equals the header, and may repeat it or be data",
                hint=f"Import it with --header-line {self.header.line}, or delete the line.",
            )
        return row.filled > 1

    def _checked(self, row: Row) -> Row:
        width, count = len(self.columns), len(row.cells)
        if count == width and not self.unnamed:
            return row
        for at in (*self.unnamed, *range(width, count)):
            if at < count and row.cells[at].strip():
                raise BadFile(
                    f"line {row.line} has {row.cells[at]!r} in field {at + 1}, which has no name",
                    hint="Put quotes around values that contain the separator, or name all "
                    "fields with --columns.",
                )
        if any(self.columns[count:]) and not self.options.fills_short_rows:
            raise BadFile(
                f"line {row.line} has only {count} of {width} fields",
                hint="--fill-short-rows reads the missing ones as empty. "
                "--skip-last leaves out notes below the data.",
            )
        return Row(row.line, (row.cells + [""] * (width - count))[:width])


def _only_numbered(rows: Iterator[Row]) -> Iterator[Row]:
    """Yield rows whose first cells only count them, from 0 or 1. Other labels may be data."""
    number = None
    for row in rows:
        label = row.cells[0].strip()
        number = int(label != "0") if number is None else number + 1
        if label != str(number):
            raise BadFile(
                f"line {row.line} has {label!r} in field 1, which has no name",
                hint=f"Leave it out with --ignore-column {_ROW_NAME}, or name all fields with "
                "--columns.",
            )
        yield row


def find_layout(
    source: SourceFile, table: Sequence[Column] | None, options: ImportOptions
) -> FileLayout:
    """Find a file's header, and match it to a table or, with `None`, make columns of it.

    Raises `BadFile` if the header is in doubt or does not fit.
    """
    sample = source.sample()
    if not sample:
        raise BadFile("the file has no rows")
    is_copy = source.format == "text"
    header = _header(sample, table, options, is_copy=is_copy)
    if header is not None and options.header_line is None:
        _check_titles(sample, header)
        if table is None:
            _check_short_header(sample, header)
    first = header or _first_of_data(sample)
    if (
        not is_copy
        and len(first.cells) > 1
        and all(cell != cell.strip() for cell in first.cells[1:] if cell)
    ):
        source = replace(source, is_padded=any(first.cells[1:]))
        first = next(row for row in source.sample() if row.line == first.line)
        header = header and first

    names = _names(header, first, table, options)
    ignored = ignored_names([*names, _ROW_NAME], options)
    unnamed = {at for at, name in enumerate(names) if not name and "" not in ignored}

    # The labels of rows get a column, unless the table has none for them.
    has_row_names = header is not None and _has_row_names(header, sample)
    drops_row_names = False
    if has_row_names and 0 in unnamed:
        unnamed.remove(0)
        if table is None or _is_in(_ROW_NAME, table) or _ROW_NAME in ignored:
            names[0] = _ROW_NAME
        else:
            drops_row_names = True

    # Match each name to a different column.
    columns = tuple(
        column_for(name, table, options, first.line) if name and name not in ignored else None
        for name in names
    )
    used = [column for column in columns if column]
    check_distinct(used, first.line)
    if not used:
        raise BadFile("no column of the file is left to import")
    if table is None:
        check_typed(used, options)

    first_line = header.line + 1 if header else _first_line_of_data(sample, first, options)
    titles = tuple(row.line for row in sample if row.line < min(first.line, first_line))
    return FileLayout(
        source,
        options,
        header,
        first_line,
        columns,
        tuple(sorted(unnamed)),
        titles,
        drops_row_names=drops_row_names,
        usual_mark=_usual_mark(source, sample, first_line, has_row_names=has_row_names),
    )


def _usual_mark(
    source: SourceFile, sample: Sequence[Row], first_line: int, *, has_row_names: bool
) -> str | None:
    """Return the decimal mark of the program that wrote a file, or `None` if a person may have.

    Spreadsheets have empty corners too. But R quotes its names, only pandas counts from 0, and
    commas separate cells only where they are no decimal marks.
    """
    if source.format == "text":
        return "."
    if not has_row_names:
        return None
    if R_NULL in source.bare_nulls:
        return "," if source.delimiter == ";" else "."
    label = next(row.cells[0] for row in sample if row.line >= first_line)
    return "." if source.delimiter == "," or (source.delimiter, label) == ("\t", "0") else None


def _names(
    header: Row | None, first: Row, table: Sequence[Column] | None, options: ImportOptions
) -> list[str]:
    """Return the names of the fields, from the first source that has them."""
    if options.columns:
        return list(options.columns)
    if header is not None:
        return [cell.strip() for cell in header.cells]
    if table is not None:
        return [column.name for column in table]
    return [f"column_{at + 1}" for at in range(len(first.cells))]


def _has_row_names(header: Row, sample: Sequence[Row]) -> bool:
    """Whether a header lacks a name above a first column that has a value in each row."""
    below = [row for row in sample if row.line > header.line and row.cells != header.cells]
    return (
        not header.cells[0].strip() and bool(below) and all(row.cells[0].strip() for row in below)
    )


def ignored_names(names: Collection[str], options: ImportOptions) -> set[str]:
    """Return the names that `--ignore-column` means: an exact one, or else all similar ones."""
    loose = {_key(column) for column in options.ignored_columns if column not in names}
    return {name for name in names if name in options.ignored_columns or _key(name) in loose}


def column_for(
    name: str, table: Sequence[Column] | None, options: ImportOptions, line: int
) -> Column:
    """Return the column for a name in a file. Raises `BadFile`."""
    column = _column(name, table, line)
    types = {_key(typed): type_name for typed, type_name in options.types if table is None}
    return replace(column, type_name=types.get(_key(column.name), column.type_name))


def check_distinct(columns: Sequence[Column], line: int) -> None:
    """Raise `BadFile` if two fields are for the same column."""
    for name, count in Counter(column.name for column in columns).items():
        if count > 1:
            raise BadFile(
                f'line {line} has {count} fields for column "{name}"',
                hint="Rename one in the file, or pass its exact name to --ignore-column. "
                "For CSV, --columns gives the fields other names.",
            )


def check_typed(columns: Sequence[Column], options: ImportOptions) -> None:
    """Raise `BadFile` if `--type` names none of the new columns."""
    for name, _ in options.types:
        if not _is_in(name, columns):
            names = ", ".join(column.name for column in columns)
            message = f'--type names a column "{name}", which the file does not have'
            raise BadFile(message, hint=f"Its columns are: {names}.")


def _column(name: str, table: Sequence[Column] | None, line: int) -> Column:
    if table is None:
        cut = (plain_name(name) or name).encode()[:_NAME_BYTES_MAX].decode(errors="ignore")
        return Column(f"{cut}_" if cut in _SYSTEM_COLUMNS else cut)
    found = [column for column in table if column.name == name] or [
        column for column in table if _key(column.name) == _key(name)
    ]
    if len(found) == 1:
        return found[0]
    close = [column.name for column in found] or get_close_matches(
        name, [column.name for column in table], n=1
    )
    suggestion = f'Is it "{close[0]}"? ' if close else ""
    raise BadFile(
        f'line {line} names a column "{name}", which the table does not have',
        hint=f"{suggestion}Leave it out with --ignore-column, or name all fields with --columns.",
    )


def _first_of_data(sample: Sequence[Row]) -> Row:
    """Return the first row of a file without a header. A title has one cell; data have more."""
    [(width, _)] = Counter(len(row.cells) for row in reversed(sample)).most_common(1)
    return next(row for row in sample if len(row.cells) > 1 or width == 1)


def _first_line_of_data(sample: Sequence[Row], first: Row, options: ImportOptions) -> int:
    """Return where a file without a header begins. A short row of data is no title."""
    above = (row for row in sample if row.line < first.line)
    short = (row for row in above if options.fills_short_rows or is_value(row.cells[0]))
    return next(short, first).line


def _check_titles(sample: Sequence[Row], header: Row) -> None:
    """Raise `BadFile` if a row above the header, which would be left out, looks like data."""
    for row in sample[: sample.index(header)]:
        is_full = 2 * row.filled > header.filled
        has_only_values = all(is_value(cell) for cell in row.cells if cell.strip())
        if len(row.cells) >= header.filled and (is_full or has_only_values):
            raise BadFile(
                f"line {header.line} may be the header, but line {row.line} above it may be data",
                hint=f"--header-line {header.line} leaves out the lines above it, and "
                "--header-line 0 imports all lines.",
            )


def _check_short_header(sample: Sequence[Row], header: Row) -> None:
    """Raise `BadFile` if a title may be a header that lacks names, and `header` its first data.

    A header is certain below an empty row, or with a text above a column of numbers or dates.
    """
    at = sample.index(header)
    if at == 0:
        return
    above, below = sample[at - 1], [row for row in sample[at + 1 :] if row.cells != header.cells]
    # An empty row proves nothing in a file that has one below every row.
    spacing = below[0].line - header.line if below else 1
    if header.line - above.line - "".join(above.cells).count("\n") > spacing:
        return
    if _names_values(header, below):
        return
    raise BadFile(
        f"line {header.line} may be the header, or data below a short header in line {above.line}",
        hint=f"--header-line {header.line} leaves out the lines above it. Otherwise put quotes "
        "around values that contain the separator, or name another one with --delimiter.",
    )


def _names_values(header: Row, below: Sequence[Row]) -> bool:
    """Whether a row has a text above a column of numbers or dates."""
    for column, name in enumerate(header.cells):
        cells = [row.cells[column] for row in below if column < len(row.cells)]
        filled = [cell for cell in cells if not _NO_VALUE.fullmatch(cell)]
        if filled and all(map(is_value, filled)) and not _NO_VALUE.fullmatch(name):
            return True
    return False


def _header(
    sample: Sequence[Row], table: Sequence[Column] | None, options: ImportOptions, *, is_copy: bool
) -> Row | None:
    if options.header_line == 0:
        return None
    if options.header_line is not None:
        header = next((row for row in sample if row.line == options.header_line), None)
        if header is None:
            message = f"line {options.header_line} is empty, or not among the first rows"
            raise BadFile(message, hint=_HEADER_HINT)
        return header
    if table is None:
        return _header_of_copy(sample) if is_copy else _header_by_shape(sample)
    best = max(sample, key=lambda row: known_names(row, table))
    known = known_names(best, table)
    # A single column name among numbers or dates is more likely a value than a header.
    if known > 1 or (2 * known >= best.filled and not any(map(is_value, best.cells))):
        return best
    first = _first_of_data(sample)
    named = [
        _column(column, table, first.line) for column in options.columns if _is_in(column, table)
    ]
    pairs = zip(first.cells, named or table, strict=False)
    if any(column.type_name in KINDS and is_value(cell) for cell, column in pairs):
        return None
    message = f"line {first.line} names no column of the table, and may be a header or data"
    raise BadFile(message, hint=_HEADER_HINT)


def _is_in(name: str, table: Sequence[Column]) -> bool:
    return any(_key(name) == _key(column.name) for column in table)


def _header_of_copy(sample: Sequence[Row]) -> Row | None:
    """Return the header of a file in COPY's format, which by default has none."""
    first = _first_of_data(sample)
    if NULL in first.cells or is_value(first.cells[0]):
        return None
    full = next((row for row in sample if row.filled == len(first.cells)), first)
    has_values = NULL in full.cells or any(map(is_value, full.cells))
    if not has_values and _names_values(full, sample[sample.index(full) + 1 :]):
        return full
    raise BadFile(f"line {first.line} may or may not be the header", hint=_HEADER_HINT)


def _header_by_shape(sample: Sequence[Row]) -> Row:
    """Return the first row with a name for each column. Rows above it are titles."""
    [(width, _)] = Counter(len(row.cells) for row in reversed(sample)).most_common(1)
    used = {at for row in sample for at, cell in enumerate(row.cells[:width]) if cell.strip()}
    for row, following in zip(sample, [*sample[1:], None], strict=True):
        has_values, named = any(map(is_value, row.cells)), row.filled
        if _has_row_names(row, sample):
            named += 1
            # pandas numbers the columns that have no names.
            has_values &= row.cells[1:] != [str(at) for at in range(width - 1)]
        is_apart = following is not None and following.line > row.line + 1
        may_be_title = len(used) == 1 and (is_apart or row.cells[0].startswith(("# ", "```")))
        if named >= len(used) and not has_values and not may_be_title:
            return row
        if row.filled >= len(used) or (2 * row.filled > len(used) and not has_values):
            break
    raise BadFile(f"line {row.line} may or may not be the header", hint=_HEADER_HINT)
