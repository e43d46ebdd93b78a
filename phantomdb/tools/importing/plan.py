"""Reads a whole file once, to settle its conventions and the types of new columns."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from phantomdb.tools.importing.layout import Column, FileLayout, find_layout
from phantomdb.tools.importing.new_types import BooleanGuess, NumberGuess, TimeGuess, TypeGuess
from phantomdb.tools.importing.options import ImportOptions
from phantomdb.tools.importing.source import EMPTY, NULL, Row, SourceFile
from phantomdb.tools.importing.surveys import Survey
from phantomdb.tools.importing.values import INTEGERS, KINDS, MISSING, TEXTS

type Convert = Callable[[str], str | None]


@dataclass(frozen=True, slots=True)
class ImportPlan:
    """A file that has one reading. Each field has its place in a row, its column and its reader."""

    source: SourceFile
    #: Reads the file's rows of data again.
    read: Callable[[], Iterator[Row]]
    fields: tuple[tuple[int, Column, Convert], ...]
    row_count: int
    #: The line of the header; 0 if there is none.
    header_line: int = 0
    #: The lines of the rows above the header and the data, which are not imported.
    title_lines: tuple[int, ...] = ()
    #: How many rows of data are not imported because all their cells are empty.
    empty_row_count: int = 0

    @property
    def columns(self) -> list[Column]:
        """The columns that get values, all with their types."""
        return [column for _, column, _ in self.fields]

    def rows(self) -> Iterator[list[str | None]]:
        """Yield the rows for COPY."""
        for _, cells in self.read():
            yield [convert(cells[at]) for at, _, convert in self.fields]


def make_plan(
    source: SourceFile,
    table: Sequence[Column] | None,
    options: ImportOptions,
    on_row: Callable[[], None],
) -> ImportPlan:
    """Read all rows. Raises `BadFile` for the first value that is unreadable or ambiguous."""
    layout = find_layout(source, table, options)
    columns = {at: column for at, column in enumerate(layout.columns) if column is not None}
    surveys = {at: _candidates(column, layout) for at, column in columns.items()}
    nulls, count = frozenset((NULL, *layout.options.nulls)), 0
    # COPY's format has its own NULL, so `NA` or an empty text makes a new column one of texts.
    missing = {
        at: MISSING if column.type_name or layout.source.format == "csv" else frozenset()
        for at, column in columns.items()
    }

    empty_count = 0

    def count_empty() -> None:
        nonlocal empty_count
        empty_count += 1

    # Narrow each column's candidates by its values.
    for line, cells in layout.rows(count_empty):
        count += 1
        on_row()
        for at, candidates in surveys.items():
            if not candidates or (text := cells[at].strip()) in nulls:
                continue
            if text.lower() in missing[at]:
                continue
            if len(candidates) > 1 or not text:
                candidates[:] = [
                    candidate for candidate in candidates if text and candidate.accepts(line, text)
                ]
            elif not candidates[0].accepts(line, text):
                if columns[at].type_name:
                    raise candidates[0].unreadable(line, text)
                candidates.clear()

    # Settle each column's kind, then its convention, and then its type.
    chosen = {at: survey for at in surveys if (survey := _choose(surveys[at], layout))}
    fields = []
    for at, column in columns.items():
        survey = chosen.get(at)
        convention = survey.convention(chosen.values(), layout.usual_mark) if survey else ""
        new_type = survey.type_name(convention) if isinstance(survey, TypeGuess) else "text"
        typed = replace(column, type_name=column.type_name or new_type)
        keeps_empty = layout.source.format == "text" or not column.is_nullable
        fields.append((at, typed, converter(typed, convention, nulls, keeps_empty=keeps_empty)))
    header_line = layout.header.line if layout.header else 0
    return ImportPlan(
        layout.source,
        layout.rows,
        tuple(fields),
        count,
        header_line,
        layout.title_lines,
        empty_count,
    )


def _candidates(column: Column, layout: FileLayout) -> list[Survey]:
    options = layout.options
    if column.type_name:
        kind = KINDS.get(column.type_name)
        return [Survey(column, kind, options)] if kind else []
    numbers = NumberGuess(column, options, layout.source.delimiter)
    return [numbers, TimeGuess(column, options), BooleanGuess(column, options)]


def _choose(candidates: list[Survey], layout: FileLayout) -> Survey | None:
    """Return the survey of a column's kind, or `None` for texts. Raises `BadFile` for a doubt."""
    for survey in candidates:
        if not isinstance(survey, TypeGuess):
            return survey
        if not survey.fits:
            continue
        if (doubt := survey.doubt()) is None:
            return survey
        # A program would have written a number or a date plainly.
        if layout.usual_mark is None:
            raise doubt
    return None


def converter(
    column: Column, convention: str, nulls: frozenset[str], *, keeps_empty: bool
) -> Convert:
    """Return the function from a cell to its value for COPY."""
    kind, empty = KINDS.get(column.type_name), "" if keeps_empty else None
    is_integer = column.type_name in INTEGERS

    def text(cell: str) -> str | None:
        if cell.strip() in nulls:
            return None
        return "" if cell is EMPTY else cell or empty

    def other(cell: str) -> str | None:
        cell = cell.strip()
        if not cell or cell in nulls or (kind and cell.lower() in MISSING):
            return None
        value = (kind and kind.read(cell, convention)) or cell
        if is_integer and "." in value:
            return re.sub(r"\.0+$", "", value)  # Spreadsheets and pandas write 5 as 5.0.
        return value

    return text if column.type_name in TEXTS else other
