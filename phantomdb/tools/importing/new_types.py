"""Chooses the type of a new column: one by which no value changes, or else text.

Each guess takes all values of a column, and ends at the first that its type would change. Some
spellings are those of numbers or dates, but of other things too, as `612 345 678` is a telephone
number. Unless the column itself settles that, it is a doubt for the user.
"""

import re
from typing import override

from phantomdb.tools.importing.layout import Column
from phantomdb.tools.importing.options import BadFile, ImportOptions
from phantomdb.tools.importing.surveys import Survey
from phantomdb.tools.importing.values import MOMENT, NUMBER, TRUTH, ValueKind

_BIGINT_DIGITS = 18
_NUMERIC_CHARS_MAX = 1_000
_OCTET = r"(?:25[0-5]|2[0-4]\d|1?\d?\d)"
#: Texts that can be read as numbers, but would lose their meaning by it.
_NO_NUMBER = re.compile(
    rf"""[-+(\u2212]?0\d.*        # a code with leading zeros
    | -0
    | \+\d+                       # a telephone number
    | .*[.,]                      # an ordinal
    | -?\d+[eE]\d+                # a hexadecimal code; programs give exponents a sign
    | .*[eE][-+]?\d{{4,}}
    | {_OCTET}(?:\.{_OCTET}){{3}} # an IP address
    """,
    re.VERBOSE | re.ASCII,
)
_DECIMAL = re.compile(r"-?(?:0|[1-9]\d*)\.\d+", re.ASCII)
#: Groups of digits, and an accountant's signs. Lists, references and footnotes have them too.
_DRESSED = {".": re.compile(r"[,\s(]|-$"), ",": re.compile(r"[.\s(]|-$")}
_VERSION = re.compile(r"(\d{1,4})\.(\d|[1-9]\d{1,2})", re.ASCII)
#: Releases such as 1.2.10 and 2024.1.2. Dates with points have two digits or end in a full year.
_RELEASE = re.compile(r"(?!\d\d\.\d\d\.\d\d$|\d{4}\.\d\d\.\d\d$)\d+\.\d+\.\d\d?")
#: Dates without a century, and those that may be versions. `--date-order` vouches for them.
_UNSURE = re.compile(r"\d\d?[-/.]\d\d?[-/.]\d\d(?!\d)|\d{4}\.\d\d\.\d\d$")
_MONTH_AND_SHORT_YEAR = re.compile(r"\d\d?\D*[a-z]{3}\D*\d\d(?!\d)", re.IGNORECASE)
#: The times and zones that a timestamp keeps as they are.
_EXACT_TIME = re.compile(
    r"(?:(?:[01]?\d|2[0-3])(?!.*M)|(?:0?[1-9]|1[0-2])):[0-5]\d(?::[0-5]\d(?:\.\d{1,6}0*)?)?(?:[AP]M)?"
    r"(?: (?:Z|UTC|[-+](?:0\d|1[0-5])(?::?[0-5]\d)?))?",
    re.IGNORECASE | re.ASCII,
)


class TypeGuess(Survey):
    """A kind that a new column may get."""

    KIND: ValueKind

    def __init__(self, column: Column, options: ImportOptions) -> None:
        super().__init__(column, self.KIND, options)

    @property
    def fits(self) -> bool:
        """Whether the accepted values together are of this kind."""
        raise NotImplementedError

    def doubt(self) -> BadFile | None:
        """Return the error for a value that may as well be a text."""
        return None

    def type_name(self, convention: str) -> str:
        """Return the narrowest type for all values."""
        raise NotImplementedError

    def _or_text(self, line: int, text: str, type_name: str) -> BadFile:
        name = self.column.name
        read = " or ".join(
            dict.fromkeys(f"{self.kind.read(text, convention)}" for convention in self.conventions)
        )
        return BadFile(
            f'line {line}: {text!r} in column "{name}" can be {read}, or a text',
            hint=f"Decide with --type {name}={type_name} or --type {name}=text.",
        )


class NumberGuess(TypeGuess):
    """`bigint` or `numeric`, which keeps all digits."""

    KIND = NUMBER

    def __init__(self, column: Column, options: ImportOptions, delimiter: str) -> None:
        super().__init__(column, options)
        #: Where commas separate no cells, they usually are decimal marks, and otherwise lists.
        self._expects_comma = self.is_decided or delimiter == ";"
        self._has_commas_between_cells = delimiter == ","
        self._has_digits = self._has_plus = self._has_minus = False
        #: The conventions in which some value is no `bigint`.
        self._wide: set[str] = set()
        #: By convention, the first value that may be a text.
        self._dressed: dict[str, tuple[int, str]] = {}
        #: The conventions that a value such as `1,234.5` proves.
        self._proved: set[str] = set()
        #: While all values may be versions: the majors with a minor such as 9, and such as 10.
        self._majors: tuple[set[str], set[str]] | None = (set(), set())

    @override
    def accepts(self, line: int, text: str) -> bool:
        """Take a value, unless it is no number or would lose its meaning as one."""
        if len(text) > _NUMERIC_CHARS_MAX:
            return False
        if text.isdigit():
            self._has_digits = True
            if len(text) > _BIGINT_DIGITS:
                self._wide.update(self.conventions)
            return text.isascii() and (text[0] != "0" or text == "0")
        if self._majors is not None:
            self._take_version(text, *self._majors)
        self._has_minus |= text[0] in "-\u2212"
        if "." in self._wide and self.conventions == ["."] and _DECIMAL.fullmatch(text):
            self._has_digits = True
            return True
        if _NO_NUMBER.fullmatch(text):
            return False

        readings = self._readings(line, text)
        self._has_plus |= text[0] == "+"
        self._has_digits |= not text[-1].isalpha()  # Nan is also a name.
        for mark, read in readings.items():
            digits = read.lstrip("+-")
            if not digits.isdigit() or len(digits) > _BIGINT_DIGITS:
                self._wide.add(mark)
            self._take_dress(line, text, mark)
        return bool(readings)

    @override
    def _is_peer(self, other: Survey) -> bool:
        """Among decimal commas, a column of values such as `2.1` may number sections."""
        is_proof = self._has_commas_between_cells or other.conventions != ["."]
        return super()._is_peer(other) and is_proof

    def _take_version(self, text: str, short: set[str], tens: set[str]) -> None:
        if not (found := _VERSION.fullmatch(text)):
            self._majors = None
        elif len(found[2]) == 1:
            short.add(found[1])
        elif found[2].endswith("0"):
            tens.add(found[1])

    def _take_dress(self, line: int, text: str, mark: str) -> None:
        if dress := _DRESSED[mark].search(text):
            if mark in text:
                self._proved.add(mark)
            elif not (self.is_decided and dress[0] in ".,"):
                self._dressed.setdefault(mark, (line, text))
        elif mark == "," and mark in text and not self._expects_comma:
            self._dressed.setdefault(mark, (line, text))

    @property
    @override
    def fits(self) -> bool:
        """Whether the column has digits, and is not one of versions or dialling codes."""
        # Programs write no zeros at the end, or equally many digits. 1.9 and 1.10 are neither.
        are_versions = self._majors is not None and not self._majors[0].isdisjoint(self._majors[1])
        are_dialled = self._has_plus and not self._has_minus
        return self._has_digits and not are_versions and not are_dialled

    @override
    def doubt(self) -> BadFile | None:
        """Return the error for groups of digits or signs that no other value explains."""
        if not (self._dressed.keys() - self._proved).issuperset(self.conventions):
            return None
        return self._or_text(*self._dressed[self.conventions[0]], "numeric")

    @override
    def type_name(self, convention: str) -> str:
        """Return `int8` if it holds all values, or else `numeric`."""
        return "numeric" if convention in self._wide else "int8"


class TimeGuess(TypeGuess):
    """`date`, `timestamp` or `timestamptz`."""

    KIND = MOMENT

    def __init__(self, column: Column, options: ImportOptions) -> None:
        super().__init__(column, options)
        self._types: set[str] = set()
        self._unsure: tuple[int, str] | None = None

    @override
    def accepts(self, line: int, text: str) -> bool:
        """Take a value, unless it is no date, or a timestamp would change its time."""
        if text.isdigit() or _RELEASE.fullmatch(text):
            return False
        if not (readings := self._readings(line, text)):
            return False
        read = readings[self.conventions[0]]
        day, _, time = read.partition(" ")
        if day[-1].isdigit():  # Infinity fits each type.
            self._types.add(("date", "timestamp", "timestamptz")[read.count(" ")])
        is_unsure = not self.is_decided and _UNSURE.match(text)
        if not self._unsure and (is_unsure or _MONTH_AND_SHORT_YEAR.match(text)):
            self._unsure = line, text
        return not time or bool(_EXACT_TIME.fullmatch(time))

    @property
    @override
    def fits(self) -> bool:
        """Whether the column has dates, and either all or none of them have zones."""
        # Among times with zones, a time without a zone would get the session's.
        return len(self._types) == 1 or self._types == {"date", "timestamp"}

    @override
    def doubt(self) -> BadFile | None:
        """Return the error for a value that need not be a date, or for a mix of forms."""
        is_mixed = len(self.forms) > 1 and not self.is_decided
        unsure = self._unsure or (min(self.forms.values()) if is_mixed else None)
        return self._or_text(*unsure, self.type_name("")) if unsure else None

    @override
    def type_name(self, convention: str) -> str:
        """Return the type that has all parts of the values."""
        return max(self._types, key=len)


class BooleanGuess(TypeGuess):
    """`boolean`. `N` and `on` are texts."""

    KIND = TRUTH
    _has_values = False

    @override
    def accepts(self, line: int, text: str) -> bool:
        """Take a value if it is `true` or `false`."""
        self._has_values = True
        return text.lower() in ("true", "false")

    @property
    @override
    def fits(self) -> bool:
        """Whether the column has a value."""
        return self._has_values

    @override
    def type_name(self, convention: str) -> str:
        """Return `bool`."""
        return "bool"
