"""ALTER TABLE actions on column defaults, identity, NOT NULL and keys."""

from dataclasses import replace

from phantomdb.base.errors import Notice, Refused
from phantomdb.control.catalog.alter import replica_identity
from phantomdb.control.catalog.decisions import (
    SUCCESS,
    DuplicateColumn,
    DuplicateObject,
    DuplicateTable,
    InvalidDefinition,
    InvalidSyntax,
    UndefinedColumn,
    UndefinedObject,
    skipped,
)
from phantomdb.control.catalog.descriptors import (
    PRIMARY_KEY,
    SERIAL,
    Column,
    Comment,
    Hint,
    Table,
)
from phantomdb.control.catalog.distribution import tables as distribution
from phantomdb.control.catalog.indexes import check_keyless, find_index, without_index
from phantomdb.control.catalog.sequence_options import SequenceOptions

#: New descriptors of other tables and sequences, by OID; `None` drops one.
Others = dict[int, Table | None]
#: The result of an action: the table, an optional notice, and any other changed relations.
Altered = tuple[Table, Notice | None] | tuple[Table, Notice | None, Others]
#: The first columns of a search index's table: name, type OID and NOT NULL.
_DOCUMENT_COLUMNS = [
    ("_id", 25, True),
    ("_source", 114, True),
    ("_version", 20, True),
    ("_seq_no", 20, True),
]


def column_index(table: Table, name: str) -> int:
    """Return the index of a column. Raises `UndefinedColumn`."""
    at = table.find(name)
    if at is None:
        raise UndefinedColumn(f"{_describe(table, name)} does not exist")
    return at


def with_column(table: Table, at: int, column: Column) -> Table:
    """Return `table` with the column at index `at` replaced."""
    return replace(table, columns=(*table.columns[:at], column, *table.columns[at + 1 :]))


def with_comment(table: Table, comment: Comment) -> Table:
    """Return `table` with a comment in place of its object's old one.

    An empty comment only removes the old one.
    """
    target = (comment.class_oid, comment.oid, comment.column)
    others = [
        other for other in table.comments if (other.class_oid, other.oid, other.column) != target
    ]
    return replace(table, comments=(*others, *([comment] if comment.text else [])))


def _describe(table: Table, name: str) -> str:
    return f'column "{name}" of relation "{table.name}"'


def _identity_sequence(column: Column) -> int | None:
    default = column.default
    return default[0] if isinstance(default, tuple) and default[1] != SERIAL else None


def set_default(table: Table, name: str, default: str | None) -> Altered:
    """SET DEFAULT, or DROP DEFAULT."""
    at = column_index(table, name)
    if table.columns[at].generated is not None:
        raise InvalidSyntax(f"{_describe(table, name)} is a generated column")
    if _identity_sequence(table.columns[at]) is not None:
        hint = "Use ALTER TABLE ... ALTER COLUMN ... DROP IDENTITY instead."
        raise InvalidSyntax(f"{_describe(table, name)} is an identity column", hint=hint)
    return with_column(table, at, replace(table.columns[at], default=default)), None


def set_sequence(table: Table, name: str, sequence: int) -> Altered:
    """SET DEFAULT `nextval(..)` of the column's own sequence."""
    set_default(table, name, None)  # Refuses an identity column.
    at = column_index(table, name)
    return with_column(table, at, replace(table.columns[at], default=(sequence, SERIAL))), None


def add_identity(
    table: Table, name: str, identity: int, sequence_name: str, options: SequenceOptions, oid: int
) -> Altered:
    """ADD GENERATED .. AS IDENTITY, with a new sequence."""
    at = column_index(table, name)
    column, description = table.columns[at], _describe(table, name)
    if not column.not_null:
        raise Refused(f"{description} must be declared NOT NULL before identity can be added")
    if _identity_sequence(column) is not None:
        raise Refused(f"{description} is already an identity column")
    if column.default is not None or column.generated is not None:
        raise Refused(f"{description} already has a default value")
    owned_options = replace(options, owner=(table.oid, at + 1))
    sequence = Table(
        oid, 1, oid, table.colocation, table.schema, sequence_name, (), (), "", owned_options
    )
    changed = with_column(table, at, replace(column, default=(oid, identity)))
    return changed, None, {oid: sequence}


def set_identity(table: Table, name: str, identity: int | None) -> Altered:
    """SET GENERATED. Without `identity`, only checks that the column is an identity column."""
    at = column_index(table, name)
    sequence = _identity_sequence(table.columns[at])
    if sequence is None:
        raise Refused(f"{_describe(table, name)} is not an identity column")
    if identity is None:
        return table, None
    return with_column(table, at, replace(table.columns[at], default=(sequence, identity))), None


def drop_identity(table: Table, name: str, *, if_exists: bool) -> Altered:
    """DROP IDENTITY, which drops the sequence too."""
    at = column_index(table, name)
    sequence = _identity_sequence(table.columns[at])
    if sequence is not None:
        changed = with_column(table, at, replace(table.columns[at], default=None))
        return changed, None, {sequence: None}
    message = f"{_describe(table, name)} is not an identity column"
    if not if_exists:
        raise Refused(message)
    return table, skipped(message)


def _include_hint(number: int) -> Hint:
    return Hint(PRIMARY_KEY, number, "INCLUDE", "")


def is_in_key(table: Table, number: int) -> bool:
    """Return whether a column is in the primary key, or in its INCLUDE."""
    return number in table.primary_key or _include_hint(number) in table.hints


def add_key(
    table: Table, name: str, columns: tuple[str, ...], included: tuple[str, ...] = ()
) -> Altered:
    """ADD PRIMARY KEY. An earlier action has given the table empty storage."""
    check_keyless(table)
    if table.has_constraint(name):
        message = f'constraint "{name}" for relation "{table.name}" already exists'
        raise DuplicateObject(message)
    if name == table.name or find_index(table, name):
        raise DuplicateTable(f'relation "{name}" already exists')
    key = []
    keyed = table
    for column in columns:
        at = keyed.find(column)
        if at is None:
            raise UndefinedColumn(f'column "{column}" named in key does not exist')
        if at + 1 in key:
            raise DuplicateColumn(f'column "{column}" appears twice in primary key constraint')
        key.append(at + 1)
        keyed = with_column(keyed, at, replace(keyed.columns[at], not_null=True))
    distribution.check_primary_key(table, key)
    for column in (column for column in included if table.find(column) is None):
        raise UndefinedColumn(f'column "{column}" named in key does not exist')
    hints = (*table.hints, *(_include_hint(column_index(table, column) + 1) for column in included))
    return replace(keyed, primary_key=tuple(key), primary_key_name=name, hints=hints), None


def without_key(table: Table) -> Table:
    """Return a table without its primary key. An earlier action has given it empty storage."""
    if table.prefixes != (None, None) or table.search_mapping is not None:
        raise InvalidDefinition(
            f'cannot drop the primary key of table "{table.name}"',
            detail="Redis keys or a search index find its rows by that key.",
            hint="RESET the table's phantom options first.",
        )
    hints = tuple(hint for hint in table.hints if hint.of != PRIMARY_KEY)
    return replace(table, primary_key=(), primary_key_name="", hints=hints)


def use_index(table: Table, index_name: str, name: str, *, is_primary: bool) -> Altered:
    """ADD CONSTRAINT .. USING INDEX. A primary key, which is added next, replaces its index."""
    index = find_index(table, index_name)
    if index is None:
        raise UndefinedObject(f'index "{index_name}" does not exist')
    notice = None
    if name != index_name:
        if name == table.primary_key_name or find_index(table, name):
            raise DuplicateTable(f'relation "{name}" already exists')
        renames = f'will rename index "{index_name}" to "{name}"'
        notice = Notice(SUCCESS, f"ALTER TABLE / ADD CONSTRAINT USING INDEX {renames}")
    if is_primary:
        hints = (
            hint._replace(of=PRIMARY_KEY) if hint.of == index.oid else hint for hint in table.hints
        )
        return without_index(replace(table, hints=tuple(hints)), index), notice
    if table.has_constraint(name):
        raise DuplicateObject(f'constraint "{name}" for relation "{table.name}" already exists')
    used = replace(index, name=name, is_constraint=True)
    indexes = tuple(used if other == index else other for other in table.indexes)
    return replace(table, indexes=indexes), notice


def drop_expression(table: Table, name: str, *, if_exists: bool) -> Altered:
    """DROP EXPRESSION. The column keeps its values."""
    at = column_index(table, name)
    if table.columns[at].generated is not None:
        return with_column(table, at, replace(table.columns[at], generated=None)), None
    message = f"{_describe(table, name)} is not a stored generated column"
    if not if_exists:
        raise Refused(message)
    return table, skipped(message)


def check_documents(table: Table, before: Table | None = None) -> None:
    """Refuse a change that leaves a search index without the columns of its documents."""

    def is_broken(version: Table) -> bool:
        first_columns = [
            (column.name, column.type_oid, column.not_null)
            for column in version.columns[: len(_DOCUMENT_COLUMNS)]
        ]
        return version.search_mapping is not None and first_columns != _DOCUMENT_COLUMNS

    # Earlier releases allowed such changes, and a repair may take several statements.
    if is_broken(table) and not (before and is_broken(before)):
        raise InvalidDefinition(
            f'table "{table.name}" would not have the columns of a search index',
            detail="It must begin with _id text, _source json, _version int8 and _seq_no int8, "
            "all NOT NULL.",
            hint="To make it an ordinary table, RESET (phantom.search_mapping) first.",
        )


def drop_not_null(table: Table, name: str) -> Altered:
    """DROP NOT NULL."""
    at = column_index(table, name)
    if _identity_sequence(table.columns[at]) is not None:
        raise InvalidSyntax(f"{_describe(table, name)} is an identity column")
    if at + 1 in table.key_columns:
        raise InvalidDefinition(f'column "{name}" is in a primary key')
    replica_identity.check_nullable(table, at + 1)
    return with_column(table, at, replace(table.columns[at], not_null=False)), None


def set_not_null(table: Table, name: str) -> Altered:
    """SET NOT NULL. A step of the statement checks the rows."""
    at = column_index(table, name)
    return with_column(table, at, replace(table.columns[at], not_null=True)), None
