"""Checks storage parameters as PostgreSQL does.

They are kept for the catalogs and for dumps. Only those of views and those of the automatic
ANALYZE have an effect, since there are no heap pages or TOAST tables.
"""

import math
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from phantomdb.base.errors import UsageError
from phantomdb.control.catalog.descriptors import (
    FIRST_INVERTED_METHOD,
    PRIMARY_KEY,
    TABLE_ITSELF,
    Hint,
    Table,
)

_INT_MAX = 2**31 - 1


def _boolean(text: str) -> bool | None:
    """Read a Boolean value, which may be abbreviated."""
    spellings = {True: ("true", "yes", "on", "1"), False: ("false", "no", "off", "0")}
    found = [
        meaning
        for meaning, words in spellings.items()
        for word in words
        if word.startswith(text.lower())
    ]
    return found[0] if len(found) == 1 else None


@dataclass(frozen=True, slots=True)
class _Flag:
    allows_auto: bool = False

    def check(self, name: str, text: str) -> None:
        if _boolean(text) is None and not (self.allows_auto and text.lower() == "auto"):
            kind = "enum" if self.allows_auto else "boolean"
            raise UsageError(f'invalid value for {kind} option "{name}": {text}')


@dataclass(frozen=True, slots=True)
class _Choice:
    words: tuple[str, ...]

    def check(self, name: str, text: str) -> None:
        if text.lower() not in self.words:
            valid = " and ".join(f'"{word}"' for word in self.words)
            raise UsageError(
                f'invalid value for enum option "{name}": {text}',
                detail=f"Valid values are {valid}.",
            )


@dataclass(frozen=True, slots=True)
class _Number:
    """A range of integers if its bounds are integers, and otherwise of real numbers."""

    low: float
    high: float

    def check(self, name: str, text: str) -> None:
        is_integer = isinstance(self.low, int)
        try:
            number = float(text) if text.isascii() and "_" not in text else math.nan
        except ValueError:
            number = math.nan
        if not math.isfinite(number):
            kind = "integer" if is_integer else "floating point"
            raise UsageError(f'invalid value for {kind} option "{name}": {text}')

        if not self.low <= (round(number) if is_integer else number) <= self.high:
            form = "d" if is_integer else "f"
            raise UsageError(
                f'value {text} out of bounds for option "{name}"',
                detail=f'Valid values are between "{self.low:{form}}" and "{self.high:{form}}".',
            )


#: The valid values of each parameter of one kind of object, by the parameter's name.
ParameterSpecs = Mapping[str, _Flag | _Choice | _Number]

_COUNT = _Number(0, _INT_MAX)
_FACTOR = _Number(0.0, 100.0)
_FILLFACTOR = _Number(10, 100)
_MIN_AGE = _Number(0, 1_000_000_000)
_TABLE_AGE = _Number(0, 2_000_000_000)
_DISTINCT = _Number(-1.0, sys.float_info.max)

_TABLE_PARAMETERS: ParameterSpecs = {
    "autovacuum_analyze_scale_factor": _FACTOR,
    "autovacuum_analyze_threshold": _COUNT,
    "autovacuum_enabled": _Flag(),
    "autovacuum_freeze_max_age": _Number(100_000, 2_000_000_000),
    "autovacuum_freeze_min_age": _MIN_AGE,
    "autovacuum_freeze_table_age": _TABLE_AGE,
    "autovacuum_multixact_freeze_max_age": _Number(10_000, 2_000_000_000),
    "autovacuum_multixact_freeze_min_age": _MIN_AGE,
    "autovacuum_multixact_freeze_table_age": _TABLE_AGE,
    "autovacuum_vacuum_cost_delay": _FACTOR,
    "autovacuum_vacuum_cost_limit": _Number(1, 10_000),
    "autovacuum_vacuum_insert_scale_factor": _FACTOR,
    "autovacuum_vacuum_insert_threshold": _Number(-1, _INT_MAX),
    "autovacuum_vacuum_scale_factor": _FACTOR,
    "autovacuum_vacuum_threshold": _COUNT,
    "fillfactor": _FILLFACTOR,
    "log_autovacuum_min_duration": _Number(-1, _INT_MAX),
    "parallel_workers": _Number(0, 1024),
    "toast_tuple_target": _Number(128, 8160),
    "user_catalog_table": _Flag(),
    "vacuum_index_cleanup": _Flag(allows_auto=True),
    "vacuum_truncate": _Flag(),
}
_VIEW_PARAMETERS: ParameterSpecs = {
    "check_option": _Choice(("local", "cascaded")),
    "security_barrier": _Flag(),
    "security_invoker": _Flag(),
}
_BTREE_PARAMETERS: ParameterSpecs = {
    "deduplicate_items": _Flag(),
    "fillfactor": _FILLFACTOR,
    "vacuum_cleanup_index_scale_factor": _Number(0.0, 1e10),
}
#: The parameters of gin, gist, hash, brin and bloom, in the order of their method numbers.
_OTHER_METHOD_PARAMETERS: tuple[ParameterSpecs, ...] = (
    {"fastupdate": _Flag(), "gin_pending_list_limit": _Number(64, _INT_MAX)},
    {"buffering": _Flag(allows_auto=True), "fillfactor": _FILLFACTOR},
    {"fillfactor": _FILLFACTOR},
    {"autosummarize": _Flag(), "pages_per_range": _Number(1, 131_072)},
    {"length": _Number(1, 4096), **{f"col{number}": _Number(1, 4095) for number in range(1, 33)}},
)
COLUMN_PARAMETERS: ParameterSpecs = {"n_distinct": _DISTINCT, "n_distinct_inherited": _DISTINCT}


def relation_parameters(table: Table) -> ParameterSpecs:
    """Return the parameters of a table or a view."""
    return _VIEW_PARAMETERS if table.kind == "view" else _TABLE_PARAMETERS


def index_parameters(method: tuple[int | None, ...] | None) -> ParameterSpecs:
    """Return the parameters of an index.

    `method` is as in `Index.method`: the access method's number and its options, or `None` for a
    B-tree.
    """
    number = (method and method[0]) or 0
    is_other_method = number >= FIRST_INVERTED_METHOD
    return (
        _OTHER_METHOD_PARAMETERS[number - FIRST_INVERTED_METHOD]
        if is_other_method
        else _BTREE_PARAMETERS
    )


def checked(parameters: Iterable[tuple[str, str]], specs: ParameterSpecs) -> dict[str, str]:
    """Return the parameters to store. Raises `UsageError`.

    The parameters of the TOAST table are checked and left out, as PostgreSQL does for a table
    without one.
    """
    stored = {}
    for qualified, value in parameters:
        namespace, _, name = qualified.rpartition(".")
        if namespace and not (specs is _TABLE_PARAMETERS and namespace == "toast"):
            raise UsageError(f'unrecognized parameter namespace "{namespace}"')
        if name == "oids" and specs is _TABLE_PARAMETERS and _boolean(value) is False:
            continue
        if name not in specs:
            raise UsageError(f'unrecognized parameter "{name}"')
        specs[name].check(name, value)

        if qualified in stored:
            raise UsageError(f'parameter "{name}" specified more than once')
        if not namespace:
            stored[name] = value
    return stored


def with_checked_hints(table: Table) -> Table:
    """Check the storage parameters among the hints of a new table or view and its primary key."""
    # Two kinds of hints need no check: the options of columns, which LIKE has copied, and those
    # with names in capitals, such as UNLOGGED, which record other properties.
    hints = [hint for hint in table.hints if hint.column or hint.name.isupper()]
    parameters = [hint for hint in table.hints if not hint.column and not hint.name.isupper()]
    for owner, specs in (
        (TABLE_ITSELF, relation_parameters(table)),
        (PRIMARY_KEY, _BTREE_PARAMETERS),
    ):
        written = (
            (parameter.name, parameter.value) for parameter in parameters if parameter.of == owner
        )
        # The column number is 0, since these options belong to a whole object.
        hints += [Hint(owner, 0, name, value) for name, value in checked(written, specs).items()]
    return replace(table, hints=tuple(hints))
