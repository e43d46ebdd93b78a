"""The options of an import, and the error for a file that cannot be imported."""

from dataclasses import dataclass

from phantomdb.base.errors import PhantomError


class BadFile(PhantomError, sqlstate="22P04"):
    """A file is malformed or ambiguous, or does not fit its table."""


@dataclass(frozen=True, slots=True)
class Options:
    """The options of `phantomdb import`. `None` means that the value is detected."""

    encoding: str | None = None
    delimiter: str | None = None
    #: The line of the header; 0 if there is none.
    header_line: int | None = None
    #: Names for the file's columns, in place of the header's.
    columns: tuple[str, ...] = ()
    ignored_columns: tuple[str, ...] = ()
    date_order: str | None = None
    decimal: str | None = None
    #: Texts that mean NULL in every column.
    nulls: tuple[str, ...] = ()
    #: The number of trailing rows to skip.
    skip_last: int | None = None
    fills_short_rows: bool = False
