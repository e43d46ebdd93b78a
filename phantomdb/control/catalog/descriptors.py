"""Descriptors of tables, schemas and types: as dataclasses and as CBOR, the form of their rows.

The same bytes are read in `rust_core/sql/src/catalog`: an array led by a format number; a newer
node may append fields. `object.rs` has the fields that all begin with.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import cbor2

from phantomdb.control.catalog.keys import FIRST_SET
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access
from phantomdb.control.catalog.roles.descriptor import Database, Role

#: The format of a table whose rows are written by themselves alone, of one with indexes or
#: constraints, and of one whose indexes are over expressions or have conditions.
FORMAT, FORMAT_WITH_RULES, FORMAT_WITH_FORMULAS = 1, 2, 3
#: The format of a distributed or reference table.
FORMAT_DISTRIBUTED = 4
#: The format of a table with key prefixes.
FORMAT_WITH_PREFIXES = 5
#: The format of a table with a search mapping.
FORMAT_WITH_MAPPING = 6
#: The format of a table with generated columns. Its mapping may be null.
FORMAT_WITH_GENERATED = 7
#: So many fields has one that says all.
_FIELDS_WITH_RULES = 16
#: What a descriptor says it is of.
TABLE = 0
SEQUENCE = 2
NAMESPACE = 3
VIEW = 4
ENUMERATION = 9

_KINDS = {"table": TABLE, "sequence": SEQUENCE, "view": VIEW}

#: How a column came to its sequence: as a `serial`, or as an identity.
SERIAL, BY_DEFAULT, ALWAYS = 0, 1, 2

#: Texts and names inside a condition, and what stands for a column there.
_QUOTED, _COLUMN = re.compile("'[^']*'" + '|"[^"]*"'), re.compile(r"\$(\d+)")

#: What the flags of a foreign key say of when it is checked, and that older rows may be against it.
DEFERRAL, UNPROVEN = 3, 8

#: What a foreign key does to rows whose parent goes.
NO_ACTION, RESTRICT, CASCADE, SET_NULL, SET_DEFAULT = range(5)


@dataclass(frozen=True, slots=True)
class Formula:
    """Something over the columns of a table, as `Check` has its condition."""

    text: str
    shown: str


@dataclass(frozen=True, slots=True)
class Column:
    """A column: name, type OID, type modifier, whether NULL is refused, collation, default.

    The default is an expression, or the OID of the sequence that goes with the column and how.
    """

    name: str
    type_oid: int
    typmod: int
    not_null: bool
    collation: str = "default"
    default: str | tuple[int, int] | None = None
    #: What older rows have in it, in PostgreSQL's binary.
    missing: bytes | None = None
    is_dropped: bool = False
    #: The expression of a stored generated column.
    generated: Formula | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "Column":
        """Read one; fields that a newer node appended are passed over."""
        name, type_oid, typmod, not_null, *more = fields[:8]
        unsaid: list[Any] = ["default", None, None, False]
        collation, default, missing, is_dropped = [*more, *unsaid[len(more) :]]
        default = tuple(default) if isinstance(default, list) else default
        own = (collation, default, missing, is_dropped)
        generated = Formula(*fields[8][:2]) if fields[8:] and fields[8] else None
        return cls(name, type_oid, typmod, not_null, *own, generated)

    def fields(self) -> list[Any]:
        """Return what is written of it: what says nothing is left out at the end."""
        own: list[Any] = [self.collation, self.default, self.missing, self.is_dropped]
        own.append(self.generated and [self.generated.text, self.generated.shown])
        for nothing in (None, False, None, None, "default"):
            if own[-1] != nothing:
                break
            own.pop()
        return [self.name, self.type_oid, self.typmod, self.not_null, *own]


@dataclass(frozen=True, slots=True)
class SequenceOptions:
    """What a sequence is like; `owner` is the table and the column that it goes with."""

    type_oid: int
    start: int
    increment: int
    minimum: int
    maximum: int
    cycles: bool
    cache: int
    owner: tuple[int, int] | None = None
    #: What it begins with instead of `start`, since RESTART WITH.
    restart: int | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "SequenceOptions":
        """Read them."""
        type_oid, start, increment, minimum, maximum, cycles, cache, owner, *restart = fields[:9]
        goes_with = None if owner is None else tuple(owner)
        options = (type_oid, start, increment, minimum, maximum, cycles, cache, goes_with)
        return cls(*options, *restart)

    def fields(self) -> list[Any]:
        """Return what is written of them."""
        fields = [getattr(self, name) for name in self.__slots__]
        return fields if self.restart is not None else fields[:-1]


def columns_in(text: str) -> frozenset[int]:
    """Return the numbers of the columns in an expression; what is in quotes names none."""
    return frozenset(map(int, _COLUMN.findall(_QUOTED.sub("", text))))


@dataclass(frozen=True, slots=True)
class KeyExpression:
    """What stands in an index in place of a column."""

    name: str
    type_oid: int
    collation: str
    formula: Formula
    is_call: bool

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "KeyExpression":
        """Read one."""
        name, type_oid, collation, formula, is_call = fields[:5]
        return cls(name, type_oid, collation, Formula(*formula[:2]), is_call)

    def fields(self) -> list[Any]:
        """Return what is written of it."""
        formula = [self.formula.text, self.formula.shown]
        return [self.name, self.type_oid, self.collation, formula, self.is_call]


@dataclass(frozen=True, slots=True)
class Index:
    """An index, or what keeps a UNIQUE constraint.

    `keys` are a column's number each, 0 for an expression, and flags: 1 is DESC, 2 is NULLS FIRST.
    """

    oid: int
    storage_id: int
    name: str
    keys: tuple[tuple[int, int], ...]
    is_unique: bool
    is_constraint: bool
    nulls_are_equal: bool = False
    expressions: tuple[KeyExpression, ...] = ()
    #: Rows of which it is not true have no entries.
    condition: Formula | None = None
    #: The options of `USING hnsw`, which only the core reads.
    hnsw: tuple[int | None, ...] | None = None
    #: The columns of INCLUDE.
    included: tuple[int, ...] = ()

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "Index":
        """Read one."""
        oid, storage_id, name, keys, *flags = fields[:7]
        plain = cls(oid, storage_id, name, tuple((key[0], key[1]) for key in keys), *flags)
        expressions, condition = read_formulas(fields[7:9])
        hnsw = tuple(fields[9]) if fields[9:] and fields[9] else None
        plain = replace(plain, included=tuple(fields[10]) if fields[10:] else ())
        return replace(plain, expressions=expressions, condition=condition, hnsw=hnsw)

    @property
    def is_plain(self) -> bool:
        """Whether it is over columns alone, and has an entry of each row."""
        return not self.expressions and self.condition is None

    @property
    def formulas(self) -> tuple[Formula, ...]:
        """What it keeps of expressions: those that it is over, and its condition."""
        over = tuple(expression.formula for expression in self.expressions)
        return over if self.condition is None else (*over, self.condition)

    @property
    def columns(self) -> frozenset[int]:
        """The numbers of all columns that decide on the entry of a row."""
        own = (column for column, _ in self.keys if column)
        return frozenset(own).union(*(columns_in(formula.text) for formula in self.formulas))

    def fields(self) -> list[Any]:
        """Return what is written of it."""
        flags = [self.is_unique, self.is_constraint, self.nulls_are_equal]
        plain = [self.oid, self.storage_id, self.name, self.keys, *flags]
        if self.is_plain and self.hnsw is None and not self.included:
            return plain
        condition = self.condition and [self.condition.text, self.condition.shown]
        more: list[Any] = [self.hnsw] if self.hnsw or self.included else []
        more += [self.included] if self.included else []
        return [*plain, [expression.fields() for expression in self.expressions], condition, *more]


def read_formulas(fields: Sequence[Any]) -> tuple[tuple[KeyExpression, ...], Formula | None]:
    """Read what an index is over that is no column, if that is said."""
    if not fields:
        return (), None
    expressions, condition = fields
    return tuple(map(KeyExpression.read, expressions)), condition and Formula(*condition[:2])


@dataclass(frozen=True, slots=True)
class Check:
    """A CHECK constraint: what is not false of any row, as it stands in a statement.

    `$3` in it is the third column, whatever it is called. `shown` is the same with few brackets.
    """

    oid: int
    name: str
    condition: str
    shown: str
    #: NOT VALID: it may be false of rows that are older than it.
    is_unproven: bool = False

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "Check":
        """Read one."""
        return cls(*fields[:5])

    def fields(self) -> list[Any]:
        """Return what is written of it."""
        more = [True] if self.is_unproven else []
        return [self.oid, self.name, self.condition, self.shown, *more]

    @property
    def columns(self) -> frozenset[int]:
        """The numbers of its columns; what is in quotes names none."""
        return columns_in(self.condition)


@dataclass(frozen=True, slots=True)
class ForeignKey:
    """A FOREIGN KEY constraint; `parent` is the OID of the table that it refers to."""

    oid: int
    name: str
    columns: tuple[int, ...]
    parent: int
    parent_columns: tuple[int, ...]
    on_delete: int = NO_ACTION
    on_update: int = NO_ACTION
    #: Of its columns those that SET NULL and SET DEFAULT of ON DELETE are about; none are all.
    set_columns: tuple[int, ...] = ()
    #: 1: it can be deferred, 2: it is at first, 4: MATCH FULL, 8: NOT VALID.
    flags: int = 0

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "ForeignKey":
        """Read one."""
        oid, name, columns, parent, parent_columns, on_delete, on_update, *more = fields[:9]
        key = cls(oid, name, tuple(columns), parent, tuple(parent_columns), on_delete, on_update)
        set_columns, flags = [*more, (), 0][:2] if more else ((), 0)
        return replace(key, set_columns=tuple(set_columns), flags=flags)

    def fields(self) -> list[Any]:
        """Return what is written of it."""
        plain = [self.oid, self.name, self.columns, self.parent, self.parent_columns]
        more = [self.set_columns] if self.set_columns or self.flags else []
        return [
            *plain,
            self.on_delete,
            self.on_update,
            *more,
            *([self.flags] if self.flags else []),
        ]


@dataclass(frozen=True, slots=True)
class Comment:
    """What COMMENT ON says of a table or of a part of it, by the catalog that lists that."""

    class_oid: int
    oid: int
    column: int
    text: str

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "Comment":
        """Read one."""
        return cls(*fields[:4])


@dataclass(frozen=True, slots=True)
class ViewTable:
    """A table as a view sees it: as it stands in the text, and with the columns of then.

    `used` are the numbers of those that the query reads.
    """

    schema: str
    name: str
    oid: int
    columns: tuple[tuple[int, str], ...]
    used: tuple[int, ...]

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "ViewTable":
        """Read one."""
        schema, name, oid, columns, used = fields[:5]
        return cls(schema, name, oid, tuple((it[0], it[1]) for it in columns), tuple(used))


@dataclass(frozen=True, slots=True)
class ViewType:
    """An enumerated type as a view sees it: with its name and the labels of then."""

    schema: str
    name: str
    oid: int
    labels: tuple[tuple[int, str], ...]

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "ViewType":
        """Read one."""
        schema, name, oid, labels = fields[:4]
        return cls(schema, name, oid, tuple((it[0], it[1]) for it in labels))


@dataclass(frozen=True, slots=True)
class View:
    """What makes a relation a view: its query, and the tables and types that this names."""

    text: str
    tables: tuple[ViewTable, ...]
    types: tuple[ViewType, ...] = ()

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "View":
        """Read one."""
        text, tables, *types = fields[:3]
        of_types = tuple(map(ViewType.read, types[0])) if types else ()
        return cls(text, tuple(map(ViewTable.read, tables)), of_types)

    def fields(self) -> list[Any]:
        """Return what is written of it."""
        tables = ([it.schema, it.name, it.oid, it.columns, it.used] for it in self.tables)
        types = [[it.schema, it.name, it.oid, it.labels] for it in self.types]
        return [self.text, list(tables), *([types] if types else [])]


@dataclass(frozen=True, slots=True)
class Reference:
    """The mark of a reference table, whose rows lie where those of a local table do."""

    def fields(self) -> list[Any]:
        """Return its stored form."""
        return [1]


@dataclass(frozen=True, slots=True)
class Sharding:
    """The shards of a distributed table: shard `i` is set `first_set + i`."""

    column: int
    first_set: int
    count: int

    def fields(self) -> list[Any]:
        """Return its stored form."""
        return [2, self.column, self.first_set, self.count]


def _read_distribution(fields: Sequence[Any] | None) -> Reference | Sharding | None:
    if fields is None:
        return None
    return Reference() if fields[0] == 1 else Sharding(*fields[1:4])


def _fields(rule: Index | Check | ForeignKey | Comment) -> list[Any]:
    if isinstance(rule, Comment):
        return [getattr(rule, name) for name in rule.__slots__]
    return rule.fields()


@dataclass(frozen=True, slots=True)
class Table:
    """A table, or a sequence, which has no columns; column numbers are 1-based."""

    oid: int
    version: int
    storage_id: int
    colocation: int
    schema: str
    name: str
    columns: tuple[Column, ...]
    primary_key: tuple[int, ...]
    primary_key_name: str
    sequence: SequenceOptions | None = None
    indexes: tuple[Index, ...] = ()
    checks: tuple[Check, ...] = ()
    foreign_keys: tuple[ForeignKey, ...] = ()
    #: The OIDs of tables with foreign keys to this one.
    referenced_by: tuple[int, ...] = ()
    comments: tuple[Comment, ...] = ()
    view: View | None = None
    #: `None` is the first role's, and nobody else's.
    access: Access | None = None
    #: `None` is a local table.
    distribution: Reference | Sharding | None = None
    #: The options `phantom.key_prefix` and `phantom.follow_prefix`.
    prefixes: tuple[str | None, str | None] = (None, None)
    #: The option `phantom.search_mapping`.
    search_mapping: str | None = None

    @property
    def sharding(self) -> Sharding | None:
        """Its shards, if it is distributed."""
        return self.distribution if isinstance(self.distribution, Sharding) else None

    @property
    def kind(self) -> str:
        """What it is, in a word of SQL."""
        if self.view is not None:
            return "view"
        return "table" if self.sequence is None else "sequence"

    def find(self, name: str) -> int | None:
        """Return the place of a column that is there."""
        places = (at for at, column in enumerate(self.columns) if not column.is_dropped)
        return next((at for at in places if self.columns[at].name == name), None)

    def generated_from(self, at: int) -> list[int]:
        """Return the places of the generated columns that read the column at a place."""
        formulas = enumerate(column.generated for column in self.columns)
        return [place for place, it in formulas if it and at + 1 in columns_in(it.text)]

    def encode(self) -> bytes:
        """Write it."""
        columns = [column.fields() for column in self.columns]
        sequence = None if self.sequence is None else self.sequence.fields()
        rules: list[Any] = [
            [_fields(rule) for rule in of] for of in (self.indexes, self.checks, self.foreign_keys)
        ]
        rules.append(self.referenced_by)
        has_rules = any(rules)
        has_generated = any(column.generated for column in self.columns)
        has_mapping = self.search_mapping is not None or has_generated
        has_prefixes = self.prefixes != (None, None) or has_mapping
        says_distribution = self.distribution is not None or has_prefixes
        says_access = self.access is not None or says_distribution
        says_view = self.view is not None or says_access
        if self.comments or says_view:
            rules.append([_fields(comment) for comment in self.comments])
        says_all = any(rules) or says_view
        format_number = FORMAT_WITH_RULES if has_rules else FORMAT
        if not all(index.is_plain for index in self.indexes):
            format_number = FORMAT_WITH_FORMULAS
        if says_distribution:
            format_number = FORMAT_WITH_PREFIXES if has_prefixes else FORMAT_DISTRIBUTED
        if has_mapping:
            format_number = FORMAT_WITH_GENERATED if has_generated else FORMAT_WITH_MAPPING
        return cbor2.dumps(
            [
                format_number,
                self.oid,
                self.version,
                self.storage_id,
                self.colocation,
                _KINDS[self.kind],
                self.schema,
                self.name,
                columns,
                list(self.primary_key),
                self.primary_key_name,
                *([sequence] if says_all or sequence else []),
                *(rules if says_all else []),
                *([self.view and self.view.fields()] if says_view else []),
                *([self.access and self.access.write()] if says_access else []),
                *([self.distribution and self.distribution.fields()] if says_distribution else []),
                *([self.prefixes] if has_prefixes else []),
                *([self.search_mapping] if has_mapping else []),
            ]
        )

    @classmethod
    def decode(cls, encoded: bytes) -> "Table":
        """Read one; fields that a newer node appended are passed over."""
        values = cbor2.loads(encoded)
        assert values[0] <= FORMAT_WITH_GENERATED, f"a descriptor of format {values[0]}"
        _, oid, version, storage_id, colocation, kind, schema, name, columns, key, key_name = (
            values[:11]
        )
        unsaid: list[Any] = [[], [], [], [], [], None, None]
        said: list[Any] = values[12:19] if len(values) >= _FIELDS_WITH_RULES else []
        of_rules = [*said, *unsaid[len(said) :]]
        indexes, checks, foreign_keys, referenced_by, comments, view, access = of_rules
        return cls(
            oid,
            version,
            storage_id,
            colocation,
            schema,
            name,
            tuple(Column.read(column) for column in columns),
            tuple(key),
            key_name,
            SequenceOptions.read(values[11]) if kind == SEQUENCE else None,
            tuple(Index.read(index) for index in indexes),
            tuple(Check.read(check) for check in checks),
            tuple(ForeignKey.read(key) for key in foreign_keys),
            tuple(referenced_by),
            tuple(Comment.read(comment) for comment in comments),
            View.read(view) if kind == VIEW else None,
            access and Access.read(access),
            _read_distribution(values[19]) if values[0] >= FORMAT_DISTRIBUTED else None,
            tuple(values[20]) if values[0] >= FORMAT_WITH_PREFIXES else (None, None),
            values[21] if values[0] >= FORMAT_WITH_MAPPING else None,
        )


@dataclass(frozen=True, slots=True)
class Namespace:
    """What is said of a schema; `public` may be there without one, and dropped with one."""

    oid: int
    version: int
    name: str
    comment: str | None = None
    is_dropped: bool = False
    #: `None` is as every database has it.
    access: Access | None = None

    @classmethod
    def first(cls, oid: int, version: int, name: str) -> "Namespace":
        """Return a schema's first row. That of `public` keeps the comment it had without a row."""
        return cls(oid, version, name, "standard public schema" if name == "public" else None)

    def encode(self) -> bytes:
        """Write it."""
        head = [FORMAT, self.oid, self.version, 0, FIRST_SET, NAMESPACE, "", self.name]
        access = self.access and self.access.write()
        return cbor2.dumps([*head, self.comment, self.is_dropped, access])

    @classmethod
    def decode(cls, encoded: bytes) -> "Namespace":
        """Read one; fields that a newer node appended are passed over."""
        _, oid, version, _, _, _, _, name, *own = cbor2.loads(encoded)[:11]
        comment, is_dropped, access = own
        return cls(oid, version, name, comment, is_dropped, access and Access.read(access))


@dataclass(frozen=True, slots=True)
class Label:
    """A label of an enumerated type; rows hold its position."""

    oid: int
    position: int
    text: str


@dataclass(frozen=True, slots=True)
class Enumeration:
    """An enumerated type: its OID is even, and that of its array type is the next one."""

    oid: int
    version: int
    schema: str
    name: str
    labels: tuple[Label, ...]
    comment: str | None = None
    access: Access = field(default_factory=lambda: Access(FIRST_ROLE))

    @property
    def kept_name(self) -> str:
        """What it is called in expressions that tables keep."""
        return f'pg_type."{self.oid}"'

    def given_to(self, owner: int) -> "Enumeration":
        """Return it as another role has it."""
        return replace(self, access=self.access.given_to(owner))

    def encode(self) -> bytes:
        """Write it."""
        head = [FORMAT, self.oid, self.version, 0, FIRST_SET, ENUMERATION, self.schema, self.name]
        labels = [[label.oid, label.position, label.text] for label in self.labels]
        return cbor2.dumps([*head, labels, self.comment, self.access.write()])

    @classmethod
    def decode(cls, encoded: bytes) -> "Enumeration":
        """Read one; fields that a newer node appended are passed over."""
        _, oid, version, _, _, _, schema, name, labels, comment, access = cbor2.loads(encoded)[:11]
        read = tuple(Label(*label[:3]) for label in labels)
        return cls(oid, version, schema, name, read, comment, Access.read(access))


#: Whatever the catalog describes.
Descriptor = Table | Namespace | Role | Enumeration | Database


def decode_any(encoded: bytes) -> Table | Namespace | Enumeration:
    """Read a descriptor of whatever has a name among tables, schemas or types."""
    kind = cbor2.loads(encoded)[5]
    if kind == ENUMERATION:
        return Enumeration.decode(encoded)
    return Namespace.decode(encoded) if kind == NAMESPACE else Table.decode(encoded)
