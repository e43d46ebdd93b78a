"""Settles the convention in which a column's values are spelled.

A column keeps the conventions in which all of its values can be read. If two of them remain and
differ in some value, the other columns decide; if they cannot, the file is ambiguous.
"""

import re
from collections.abc import Collection, Sequence

from phantomdb.tools.importing.layout import Column
from phantomdb.tools.importing.options import BadFile, ImportOptions
from phantomdb.tools.importing.values import INTEGERS, NUMBER, ValueKind

#: A date whose order is a convention. Its separator and the length of its last part are its form.
_ORDERED = re.compile(r"\d\d?([-/.])\d\d?[-/.](\d{4}|\d\d)(?!\d)")


class Survey:
    """The conventions in which the values of one column can be of one kind."""

    def __init__(self, column: Column, kind: ValueKind, options: ImportOptions) -> None:
        self.column = column
        self.kind = kind
        given = options.decimal if kind is NUMBER else options.date_order
        #: Whether an option has named the convention.
        self.is_decided = given in kind.conventions
        self.conventions = [
            convention
            for convention in kind.conventions
            if convention == given or not self.is_decided
        ]
        #: The first line and value of each form of dates.
        self.forms: dict[tuple[str, int], tuple[int, str]] = {}
        #: For each pair of conventions, the first line and value that they read differently.
        self._doubts: dict[tuple[str, str], tuple[int, str]] = {}

    def accepts(self, line: int, text: str) -> bool:
        """Take a value. Returns false, and changes nothing, if no remaining convention reads it."""
        is_digits = self.kind is NUMBER and text.isdigit() and text.isascii()
        return is_digits or bool(self._readings(line, text))

    def _readings(self, line: int, text: str) -> dict[str, str]:
        """Take a value, and return its reading in each convention that remains."""
        readings = {
            convention: read
            for convention in self.conventions
            if (read := self.kind.read(text, convention))
        }
        if readings and self.kind is not NUMBER and (found := _ORDERED.match(text)):
            self.forms.setdefault((found[1], len(found[2])), (line, text))
        if 0 < len(readings) < len(self.conventions):
            self.conventions = list(readings)
        if len(readings) > 1 and len(set(readings.values())) > 1:
            for one, read in readings.items():
                for other, other_read in readings.items():
                    if read != other_read:
                        self._doubts.setdefault((one, other), (line, text))
        return readings

    def unreadable(self, line: int, text: str) -> BadFile:
        """Return the error for a value that `accepts` has refused."""
        kind, place = self.kind, f'line {line}: {text!r} in column "{self.column.name}"'
        if not any(kind.read(text, convention) for convention in kind.conventions):
            hint = "If it means NULL, pass it to --null."
            return BadFile(f"{place} is not a {kind.name}", hint=hint)
        against = kind.option if self.is_decided else "the lines before it"
        return BadFile(f"{place} is a {kind.name} whose spelling contradicts {against}")

    def convention(self, surveys: Collection[Survey], usual_mark: str | None = None) -> str:
        """Return the column's convention. Raises `BadFile` if the file leaves it open.

        `usual_mark` is the decimal mark of the program that wrote the file, if that is known.
        """
        peers = [survey.conventions for survey in surveys if self._is_peer(survey)]
        if usual_mark and self.kind is NUMBER:
            peers.append([usual_mark])
        agreed = [
            convention for convention in self.conventions if all(convention in own for own in peers)
        ]
        left = agreed if agreed and not self._would_group(agreed) else self.conventions
        for (one, other), (line, text) in self._doubts.items():
            if one in left and other in left:
                readings = " or ".join(
                    f"{self.kind.read(text, convention)}" for convention in (one, other)
                )
                hint = f"Decide with {self.kind.option} '{one}' or {self.kind.option} '{other}'."
                if not self.column.type_name:
                    hint += f" --type {self.column.name}=text keeps the values as they are."
                message = f'line {line}: {text!r} in column "{self.column.name}" can be {readings}'
                raise BadFile(message, hint=hint)
        return left[0]

    def _is_peer(self, other: Survey) -> bool:
        """Whether another column's convention says something about this one's."""
        return other.kind.option == self.kind.option and other.forms.keys() == self.forms.keys()

    def _would_group(self, marks: Sequence[str]) -> bool:
        """Whether other columns would make 52520 of 52.520.

        They must not, since files with decimal commas often have points in their coordinates.
        """
        if self.kind is not NUMBER or self.column.type_name in INTEGERS:
            return False
        return any(marks[0] not in text for _, text in self._doubts.values())
