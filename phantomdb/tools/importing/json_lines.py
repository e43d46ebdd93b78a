"""Reads JSON Lines: an object on each line, whose keys name columns.

JSON's values have kinds, so nothing is read into a string: `"007"` and `"7"` are texts. Only dates
and times, for which JSON has no kind, give a new column their type.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from phantomdb.tools.importing.layout import (
    Column,
    check_distinct,
    check_typed,
    column_for,
    ignored_names,
)
from phantomdb.tools.importing.new_types import TimeGuess
from phantomdb.tools.importing.options import BadFile, ImportOptions
from phantomdb.tools.importing.plan import Convert, ImportPlan, converter
from phantomdb.tools.importing.source import NULL, Row, SourceFile
from phantomdb.tools.importing.surveys import Survey
from phantomdb.tools.importing.values import INTEGERS, KINDS, MISSING, NUMBER

type _Json = str | bool | list[_Json] | dict[str, _Json] | None

_JSON_TYPES = ("json", "jsonb")
_BIGINT = re.compile(r"-?\d{1,18}")
#: The escapes of a zero byte or of half a character, neither of which SQL's texts can hold.
_SUSPECT = re.compile(r"\\u(?:0000|[dD][89a-fA-F])")
_UNSTORABLE = re.compile("[\0\ud800-\udfff]")


class _Number(str):
    """A number as it is written, so that no digit is lost."""

    __slots__ = ()


def _members(pairs: list[tuple[str, _Json]]) -> dict[str, _Json]:
    members = dict(pairs)
    if len(members) < len(pairs):
        [(key, _)] = Counter(key for key, _ in pairs).most_common(1)
        raise ValueError(f"the key {key!r} occurs twice")
    return members


_DECODER = json.JSONDecoder(
    parse_int=_Number, parse_float=_Number, parse_constant=_Number, object_pairs_hook=_members
)


def _objects(source: SourceFile) -> Iterator[tuple[int, dict[str, _Json]]]:
    """Yield each line's number and its object. Raises `BadFile`."""
    hint = "JSON Lines has one whole object on each line. `jq -c '.[]'` makes that of an array."
    for number, line in enumerate(source.lines(), start=1):
        if not line.strip():
            continue
        try:
            found = _DECODER.decode(line)
        except json.JSONDecodeError as error:
            message = f"line {number} is not JSON at character {error.pos + 1}: {error.msg}"
            raise BadFile(message, hint=hint) from None
        except (ValueError, RecursionError) as error:
            raise BadFile(f"line {number}: {error}") from None
        if not isinstance(found, dict):
            raise BadFile(f"line {number} is not a JSON object", hint=hint)
        if _SUSPECT.search(line) and (bad := next(filter(_UNSTORABLE.search, _texts(found)), None)):
            raise BadFile(f"line {number}: {bad!r} has a character that no text can hold")
        yield number, found


def _texts(value: _Json) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict):
        yield from _texts([*value, *value.values()])
    elif isinstance(value, list):
        for element in value:
            yield from _texts(element)


def _json_text(value: _Json) -> str:
    match value:
        case _Number():
            return str(value)
        case list():
            return "[" + ", ".join(map(_json_text, value)) + "]"
        case dict():
            members = (f"{_json_text(key)}: {_json_text(member)}" for key, member in value.items())
            return "{" + ", ".join(members) + "}"
        case _:
            return json.dumps(value, ensure_ascii=False)


def _array_text(value: _Json, *, holds_json: bool) -> str:
    """Return an element of an array as SQL writes it."""
    if value is None:
        return "NULL"
    if isinstance(value, list) and not holds_json:
        return "{" + ",".join(_array_text(element, holds_json=False) for element in value) + "}"
    text = value if isinstance(value, str) and not holds_json else _json_text(value)
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


class _Field:
    """The values of one key."""

    def __init__(self, column: Column, options: ImportOptions) -> None:
        self.column = column
        self._nulls = frozenset((NULL, *options.nulls))
        self._kinds: set[type] = set()
        self._is_wide = False
        #: Settles the spelling of the strings in a column of numbers, dates or truth values.
        self.survey: Survey | None = None
        if not column.type_name:
            self.survey = TimeGuess(column, options)
        elif kind := KINDS.get(column.type_name):
            self.survey = Survey(column, kind, options)

    def take(self, line: int, value: _Json) -> None:
        """Take a value. Raises `BadFile` if the column's type cannot have it."""
        if value is None or (isinstance(value, str) and value in self._nulls):
            return
        survey = self.survey
        if not self.column.type_name:
            self._kinds.add(type(value))
            if isinstance(value, _Number):
                self._is_wide |= not _BIGINT.fullmatch(value)
            if survey and not (type(value) is str and survey.accepts(line, value)):
                self.survey = None
        elif survey and not (survey.kind is NUMBER and isinstance(value, _Number)):
            text = value.strip() if isinstance(value, str) else _json_text(value)
            if text.lower() not in MISSING and not survey.accepts(line, text):
                raise survey.unreadable(line, text)

    def settle(self, surveys: Sequence[Survey]) -> Convert:
        """Give a new column its type, and return the reader of the cells."""
        if isinstance(self.survey, TimeGuess):
            if not self.survey.fits:
                self.survey = None
            elif doubt := self.survey.doubt():
                raise doubt
        convention = self.survey.convention(surveys) if self.survey else ""
        if not self.column.type_name:
            self.column = replace(self.column, type_name=self._new_type(convention))
        type_name = self.column.type_name
        of_text = converter(self.column, convention, self._nulls, keeps_empty=True)
        of_number = converter(self.column, ".", self._nulls, keeps_empty=True)
        is_exact = type_name in KINDS and KINDS[type_name] is NUMBER

        def convert(cell: str) -> str | None:
            if is_exact and isinstance(cell, _Number):
                return of_number(cell) if type_name in INTEGERS else str(cell)
            return of_text(str(cell))

        return convert

    def _new_type(self, convention: str) -> str:
        if self._kinds == {_Number}:
            return "numeric" if self._is_wide else "int8"
        if self._kinds == {bool}:
            return "bool"
        if not self._kinds <= {str}:
            return "jsonb"  # It also keeps 7 and "7" apart.
        return self.survey.type_name(convention) if isinstance(self.survey, TimeGuess) else "text"

    def cell(self, value: _Json) -> str:
        """Return a value as the text that its settled column takes."""
        type_name = self.column.type_name
        if value is None or (isinstance(value, str) and value in self._nulls):
            return NULL
        if isinstance(value, list) and type_name.startswith("_"):
            holds_json = type_name[1:] in _JSON_TYPES
            return (
                "{"
                + ",".join(_array_text(element, holds_json=holds_json) for element in value)
                + "}"
            )
        return (
            value if isinstance(value, str) and type_name not in _JSON_TYPES else _json_text(value)
        )


def make_plan(
    source: SourceFile,
    table: Sequence[Column] | None,
    options: ImportOptions,
    on_row: Callable[[], None],
) -> ImportPlan:
    """Read all objects. A key that an object lacks is NULL. Raises `BadFile`."""
    if options.columns or options.header_line or options.skip_last:
        raise BadFile("--columns, --header-line and --skip-last do not apply to JSON Lines")
    by_key: dict[str, _Field | None] = {}
    keys = (key for _, members in _objects(source) for key in members)
    ignored = ignored_names(set(keys), options) if options.ignored_columns else set()
    count = 0
    for line, members in _objects(source):
        count += 1
        on_row()
        for key, value in members.items():
            if key not in by_key:
                column = None if key in ignored else column_for(key, table, options, line)
                by_key[key] = _Field(column, options) if column else None
                check_distinct([field.column for field in by_key.values() if field], line)
            if field := by_key[key]:
                field.take(line, value)

    fields = {key: field for key, field in by_key.items() if field}
    if not fields:
        raise BadFile("no column of the file is left to import")
    if table is None:
        check_typed([field.column for field in fields.values()], options)
    surveys = [field.survey for field in fields.values() if field.survey]
    readers = [field.settle(surveys) for field in fields.values()]

    def read() -> Iterator[Row]:
        for line, members in _objects(source):
            yield Row(line, [field.cell(members.get(key)) for key, field in fields.items()])

    columns = (field.column for field in fields.values())
    return ImportPlan(
        source, read, tuple(zip(range(len(fields)), columns, readers, strict=True)), count
    )
