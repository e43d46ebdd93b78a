"""The options of an import, and the error for a file that cannot be imported."""

from dataclasses import dataclass
from typing import Literal

from phantomdb.base.errors import PhantomError

#: `text` is the text format of COPY, and `jsonl` is JSON Lines.
type Format = Literal["csv", "text", "jsonl"]


class BadFile(PhantomError, sqlstate="22P04"):
    """A file is malformed or ambiguous, or does not fit its table."""


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """The options of `phantomdb import`. `None` means that the value is detected."""

    encoding: str = "utf-8"
    format: Format | None = None
    delimiter: str | None = None
    #: The line of the header; 0 if there is none.
    header_line: int | None = None
    #: Names for the file's columns, in place of the header's.
    columns: tuple[str, ...] = ()
    ignored_columns: tuple[str, ...] = ()
    #: The names of some new columns, each with its type as `pg_type` names it.
    types: tuple[tuple[str, str], ...] = ()
    date_order: str | None = None
    decimal: str | None = None
    #: Texts that mean NULL in every column.
    nulls: tuple[str, ...] = ()
    #: The number of trailing rows to skip.
    skip_last: int | None = None
    fills_short_rows: bool = False
    keeps_empty_rows: bool = False
