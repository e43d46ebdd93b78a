"""Finds the stored expressions that can reach a corrected function, and damaged indexes. Pure.

The search reads texts, since a routine's body records no dependencies. It errs towards a match,
which only costs a rebuild.
"""

import re
from collections.abc import Iterable, Mapping

from phantomdb.control.catalog.descriptors import Hint, Index, Table
from phantomdb.control.catalog.formulas import Formula, columns_in
from phantomdb.control.catalog.routines.descriptor import Routine, named_in

_NAME_OID = 19
_TSVECTOR_OID = 3614
#: Matches a call that stems words, unless it names a language other than French and Finnish.
_STEMMING = r"""
    (to_tsvector|to_tsquery|ts_headline)\b
    (?!"?\s*\(\s*'(pg_catalog\.)?(?!french|finnish)[a-z]+'(::regconfig)?\s*,)"""
#: Matches a call of any corrected function. An IMMUTABLE routine can call the stable ones too.
#: `substring` takes no pattern if its second argument is a number.
_CORRECTED = rf"""
    {_STEMMING}
    | \bregexp_\w+ | (?<!~)~\* | \(\?[a-z]*i
    | \bsubstring\b(?!"?\s*\(\s*[$\w]+(\s*,|\s+from)\s*\d+\s*([,)]|for\b))
    | \[:(alpha|graph|print|punct):\]
    | \bkeyvalue\b
    | \bsimilar(\s+to|_to_escape)\b
    | \b(at\s+time\s+zone|timezone"?\s*\()(?!\s*'(utc|\w+/[^']+)')
    | "char"
    | \bto_(char|date|timestamp)\b"""
#: Matches the operations that may have ignored the character classes of the collation C.
_CLASSES = r"~ | \b(regexp_\w+|ilike|initcap|lower|upper)\b"


def current_mark(index_oid: int) -> Hint:
    """Return the hint of an index whose entries were all computed at release level 1."""
    return Hint(index_oid, 0, "LEVEL", "1")


def stale_indexes(table: Table, routines: Mapping[int, Routine]) -> list[Index]:
    """Return the indexes whose entries may differ from those that their rows have today."""
    older = (index for index in table.indexes if current_mark(index.oid) not in table.hints)
    return [index for index in older if _is_stale(table, list(index.formulas), routines)]


def indexes_of_moved_rows(table: Table, tables: Mapping[int, Table]) -> list[Index]:
    """Return the indexes in which an earlier release may have kept the entries of moved rows.

    That release removed all such entries only if the update assigned a column of the partition's
    primary key.
    """
    routing: set[str] = set()
    parent = table
    while parent.partition:
        parent = tables[parent.partition[0]]
        keys = parent.partitioning.keys if parent.partitioning else ()
        numbers = (number for key in keys for number in columns_in(key.formula.text))
        routing |= {parent.columns[number - 1].name for number in numbers}
    if routing <= {table.columns[number - 1].name for number in table.primary_key}:
        return []
    older = (index for index in table.indexes if current_mark(index.oid) not in table.hints)
    return [index for index in older if index.method is None or index.is_inverted]


def stale_columns(table: Table, routines: Mapping[int, Routine]) -> list[int]:
    """Return the numbers of the generated `tsvector` columns that may hold outdated stems."""
    return [
        number
        for number, column in enumerate(table.columns, 1)
        if column.generated and column.type_oid == _TSVECTOR_OID and not column.is_dropped
        if _reaches(_STEMMING, [column.generated], routines)
    ]


def has_stale_partition_key(table: Table, routines: Mapping[int, Routine]) -> bool:
    """Whether a table's rows may belong in other partitions today."""
    keys = table.partitioning.keys if table.partitioning else ()
    return _is_stale(table, [key.formula for key in keys], routines)


def _is_stale(table: Table, formulas: list[Formula], routines: Mapping[int, Routine]) -> bool:
    """Whether one of a table's formulas may have another value than in an earlier release."""
    may_use_c = _reaches(r"\bcollate\b|::name\b", formulas, routines) or any(
        column.collation != "default" or column.type_oid == _NAME_OID for column in table.columns
    )
    return _reaches(f"{_CORRECTED} | {_CLASSES}" if may_use_c else _CORRECTED, formulas, routines)


def _reaches(pattern: str, formulas: Iterable[Formula], routines: Mapping[int, Routine]) -> bool:
    """Whether a pattern matches one of the formulas, or a routine that they call."""
    texts = [formula.text for formula in formulas]
    # The binder lets such a routine call only built-in functions.
    texts += [routines[oid].source for text in texts for oid in named_in(text) if oid in routines]
    return any(re.search(pattern, text, re.IGNORECASE | re.VERBOSE) for text in texts)
