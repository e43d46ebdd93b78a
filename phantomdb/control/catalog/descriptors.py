"""Descriptors of tables, schemas and types: as dataclasses and as CBOR, the form of their rows.

The same bytes are read in `rust_core/sql/catalog/src/objects`: an array led by a format number; a
newer node may append fields. `object.rs` has the fields that all descriptors share.
"""

from collections.abc import Sequence
from dataclasses import astuple, dataclass, field, replace
from typing import Any, NamedTuple

import cbor2

from phantomdb.control.catalog.formulas import Formula, KeyExpression, StatisticsObject, columns_in
from phantomdb.control.catalog.keys import FIRST_SET, SHARD_ID_FACTOR
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access
from phantomdb.control.catalog.roles.descriptor import DATABASE, Database, Role
from phantomdb.control.catalog.roles.descriptor import KIND as ROLE
from phantomdb.control.catalog.routines.descriptor import ROUTINE, Routine, Trigger, named_in
from phantomdb.control.catalog.sequence_options import SequenceOptions
from phantomdb.control.catalog.sharding import Reference, Sharding, read_distribution
from phantomdb.control.catalog.stored_queries import RowSecurity, View

#: The formats that add a table's distribution, its key prefixes, and its search mapping.
FORMAT_DISTRIBUTED, FORMAT_WITH_PREFIXES, FORMAT_WITH_MAPPING = 4, 5, 6
#: The first format that may have hints, and the one that adds triggers.
FORMAT_WITH_GENERATED, FORMAT_WITH_ROUTINES = 7, 8
#: The formats that add row security, partitions, and whether a materialized view is populated.
FORMAT_WITH_POLICIES, FORMAT_WITH_PARTITIONS, FORMAT_MATERIALIZED = 10, 11, 12
#: The formats that add parents and children, and statistics objects.
FORMAT_WITH_INHERITANCE, FORMAT_WITH_STATISTICS = 13, 14
#: The format in which tables are written. It is also the newest that the previous release reads.
TABLE_FORMAT = FORMAT_WITH_STATISTICS
#: The format of schemas and types.
FORMAT = 1
#: The number of the first access method that builds an inverted index.
FIRST_INVERTED_METHOD = 64
#: The minimum number of fields in a descriptor that lists indexes and constraints.
_FIELDS_WITH_CONSTRAINTS = 16
#: The OID of `pg_class`.
PG_CLASS = 1259
#: Makes the OID of a constraint from that of its table, index or trigger.
CONSTRAINT_BIT = 1 << 29
#: Makes the OID of a primary key's index.
INDEX_BIT = 1 << 30
#: The kinds of objects in descriptors.
TABLE = 0
SEQUENCE = 2
NAMESPACE = 3
VIEW = 4
ENUMERATION = 9
DOMAIN = 12
COMPOSITE = 13
#: The high bits of the OIDs of domains and composite types.
DOMAIN_BITS, COMPOSITE_BITS = 2 << 29, 3 << 29
_TYPE_KINDS = {0: ENUMERATION, DOMAIN_BITS: DOMAIN, COMPOSITE_BITS: COMPOSITE}

_KINDS = {"table": TABLE, "sequence": SEQUENCE, "view": VIEW, "materialized view": VIEW}

#: How a column uses its sequence: as a `serial`, or as an identity column.
SERIAL, BY_DEFAULT, ALWAYS = 0, 1, 2

#: Masks for a foreign key's flags: the deferral mode, MATCH FULL, and NOT VALID.
DEFERRAL, MATCH_FULL, NOT_VALID = 3, 4, 8
#: The flags that DISABLE TRIGGER ALL sets, of the referencing and of the referenced table.
CHILD_DISABLED, PARENT_DISABLED = 16, 32

#: The referential actions of a foreign key.
NO_ACTION, RESTRICT, CASCADE, SET_NULL, SET_DEFAULT = range(5)


@dataclass(frozen=True, slots=True)
class Column:
    """A column: name, type OID, type modifier, NOT NULL, collation, default.

    The default is an expression, or the OID of the column's own sequence with the kind of use.
    """

    name: str
    type_oid: int
    typmod: int
    not_null: bool
    collation: str = "default"
    default: str | tuple[int, int] | None = None
    #: The value in rows that predate the column, in PostgreSQL's binary format.
    missing: bytes | None = None
    is_dropped: bool = False
    #: The expression of a stored generated column.
    generated: Formula | None = None
    #: The OID of its domain, whose base type is `type_oid`.
    domain: int | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Column:
        """Decode the stored form, ignoring fields that a newer release has appended."""
        name, type_oid, typmod, not_null, *more = fields[:8]
        defaults: list[Any] = ["default", None, None, False]
        collation, default, missing, is_dropped = [*more, *defaults[len(more) :]]
        default = tuple(default) if isinstance(default, list) else default
        optional = (collation, default, missing, is_dropped)
        generated = Formula.read(fields[8]) if fields[8:] and fields[8] else None
        return cls(name, type_oid, typmod, not_null, *optional, generated, *fields[9:10])

    def fields(self) -> list[Any]:
        """Return the stored form, without trailing fields that have their default value."""
        optional: list[Any] = [self.collation, self.default, self.missing, self.is_dropped]
        optional.append(self.generated and [self.generated.text, self.generated.shown])
        optional.append(self.domain)
        for omitted in (None, None, False, None, None, "default"):
            if optional[-1] != omitted:
                break
            optional.pop()
        return [self.name, self.type_oid, self.typmod, self.not_null, *optional]


@dataclass(frozen=True, slots=True)
class DeferrableKey:
    """A deferrable UNIQUE or PRIMARY KEY constraint. `deferral` is as in a foreign key's flags."""

    deferral: int
    is_primary: bool

    @classmethod
    def read(cls, fields: Sequence[Any]) -> DeferrableKey:
        """Decode the stored form."""
        return cls(*fields[:2])


@dataclass(frozen=True, slots=True)
class Index:
    """An index, which may back a UNIQUE constraint.

    Each key is a column number (0 for an expression) and flags: 1 is DESC, 2 is NULLS FIRST,
    and 4 and 8 name an operator class for patterns.
    """

    oid: int
    storage_id: int
    name: str
    keys: tuple[tuple[int, int], ...]
    is_unique: bool
    is_constraint: bool
    nulls_are_equal: bool = False
    expressions: tuple[KeyExpression, ...] = ()
    #: The predicate of a partial index.
    condition: Formula | None = None
    #: The access method and its options, which the core interprets. `None` is a B-tree.
    method: tuple[int | None, ...] | None = None
    #: The columns of INCLUDE.
    included: tuple[int, ...] = ()
    #: Set for a deferrable constraint. Values may repeat until it is checked, so such an index is
    #: not `is_unique`.
    deferrable: DeferrableKey | None = None
    #: The COLLATE of each key, if any has one.
    collations: tuple[str | None, ...] = ()
    #: For EXCLUDE: the declared method, the operator of each key, and their declared positions.
    exclusion: tuple[int, ...] | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Index:
        """Decode the stored form."""
        oid, storage_id, name, keys, *flags = fields[:7]
        plain = cls(oid, storage_id, name, tuple((key[0], key[1]) for key in keys), *flags)
        expressions, condition = _read_formulas(fields[7:9])
        method = tuple(fields[9]) if fields[9:] and fields[9] else None
        plain = replace(plain, included=tuple(fields[10]) if fields[10:] else ())
        deferrable = DeferrableKey.read(fields[11]) if any(fields[11:12]) else None
        collations = tuple(fields[12]) if fields[12:] else ()
        exclusion = tuple(fields[13]) if fields[13:] else None
        plain = replace(plain, deferrable=deferrable, collations=collations, exclusion=exclusion)
        return replace(plain, expressions=expressions, condition=condition, method=method)

    @property
    def is_primary(self) -> bool:
        """Whether the index backs a deferrable primary key."""
        return self.deferrable is not None and self.deferrable.is_primary

    @property
    def equal_columns(self) -> list[int]:
        """The columns in which conflicting rows are equal. Operator 0 is `=`."""
        operators = self.exclusion[1:] if self.exclusion else [0] * len(self.keys)
        return [column for at, (column, _) in enumerate(self.keys) if operators[at] == 0]

    @property
    def is_inverted(self) -> bool:
        """Whether the index is `gin`, `gist`, `hash` or `brin`."""
        return self.method is not None and (self.method[0] or 0) >= FIRST_INVERTED_METHOD

    @property
    def is_plain(self) -> bool:
        """Whether the index has neither expressions nor a predicate."""
        return not self.expressions and self.condition is None

    @property
    def formulas(self) -> tuple[Formula, ...]:
        """The key expressions and the predicate."""
        key_formulas = tuple(expression.formula for expression in self.expressions)
        return key_formulas if self.condition is None else (*key_formulas, self.condition)

    @property
    def columns(self) -> frozenset[int]:
        """The numbers of all columns that the keys or the predicate read."""
        key_columns = (column for column, _ in self.keys if column)
        return frozenset(key_columns).union(
            *(columns_in(formula.text) for formula in self.formulas)
        )

    def fields(self) -> list[Any]:
        """Return the stored form."""
        flags = [self.is_unique, self.is_constraint, self.nulls_are_equal]
        plain = [self.oid, self.storage_id, self.name, self.keys, *flags]
        more: list[Any] = [self.method, self.included, self.deferrable and astuple(self.deferrable)]
        more += [self.collations, self.exclusion]
        while more and not more[-1]:
            more.pop()
        if self.is_plain and not more:
            return plain
        condition = self.condition and [self.condition.text, self.condition.shown]
        return [*plain, [expression.fields() for expression in self.expressions], condition, *more]


def _read_formulas(fields: Sequence[Any]) -> tuple[tuple[KeyExpression, ...], Formula | None]:
    """Decode an index's key expressions and predicate, if the descriptor has them."""
    if not fields:
        return (), None
    expressions, condition = fields
    return tuple(map(KeyExpression.read, expressions)), condition and Formula.read(condition)


@dataclass(frozen=True, slots=True)
class Check:
    """A CHECK constraint, with its condition as SQL text.

    `$3` stands for the third column, whatever its name. `shown` omits redundant parentheses.
    """

    oid: int
    name: str
    condition: str
    shown: str
    #: NOT VALID: rows that predate the constraint may violate it.
    is_not_valid: bool = False
    #: NO INHERIT: children do not get it.
    is_no_inherit: bool = False
    #: The comment on a domain's constraint.
    comment: str | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Check:
        """Decode the stored form."""
        return cls(*fields[:7])

    def fields(self) -> list[Any]:
        """Return the stored form."""
        more = [self.is_not_valid, self.is_no_inherit, self.comment]
        while more and not more[-1]:
            more.pop()
        return [self.oid, self.name, self.condition, self.shown, *more]

    @property
    def columns(self) -> frozenset[int]:
        """The numbers of the columns that the condition references."""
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
    #: The columns that ON DELETE SET NULL or SET DEFAULT changes; empty means all.
    set_columns: tuple[int, ...] = ()
    #: 1: DEFERRABLE, 2: INITIALLY DEFERRED, 4: MATCH FULL, 8: NOT VALID, 16 and 32: disabled.
    flags: int = 0
    #: For a copy that references one partition (see `branches`): the copy's own OID. Its `oid` is
    #: that of the declared key.
    branch: int | None = None

    @classmethod
    def read(cls, fields: Sequence[Any]) -> ForeignKey:
        """Decode the stored form."""
        values: list[Any] = [
            tuple(value) if isinstance(value, list) else value for value in fields[:10]
        ]
        return cls(*values)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        plain = [self.oid, self.name, self.columns, self.parent, self.parent_columns]
        more = [self.set_columns, self.flags, self.branch]
        while more and not more[-1]:
            more.pop()
        return [*plain, self.on_delete, self.on_update, *more]


@dataclass(frozen=True, slots=True)
class Comment:
    """A comment on a table or a part of one. `class_oid` is the catalog that lists the object."""

    class_oid: int
    oid: int
    column: int
    text: str

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Comment:
        """Decode the stored form."""
        return cls(*fields[:4])


@dataclass(frozen=True, slots=True)
class Partitioning:
    """The key of a partitioned table, and the OIDs of its direct partitions."""

    strategy: str
    keys: tuple[KeyExpression, ...]
    partitions: tuple[int, ...]

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Partitioning:
        """Decode the stored form."""
        return cls(fields[0], tuple(map(KeyExpression.read, fields[1])), tuple(fields[2]))

    def fields(self) -> list[Any]:
        """Return the stored form."""
        return [self.strategy, [key.fields() for key in self.keys], self.partitions]


class Inheritance(NamedTuple):
    """The OIDs of a table's parents and children, and the parts that only its parents define."""

    parents: tuple[int, ...] = ()
    children: tuple[int, ...] = ()
    columns: tuple[str, ...] = ()
    checks: tuple[str, ...] = ()


class Hint(NamedTuple):
    """A stored option of a table, index or column, such as a storage parameter. Not a planner hint.

    `of` is `TABLE_ITSELF`, `PRIMARY_KEY` or an index's OID. `column` is a column number, or 0 for
    an option of the whole object.
    """

    of: int
    column: int
    name: str
    value: str


#: The values of `Hint.of` for the table itself and for its primary key.
TABLE_ITSELF, PRIMARY_KEY = 0, 1
#: The position of the hints in a descriptor.
_HINTS_POSITION = 22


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
    #: `None` means that the first role owns it, and nothing was granted.
    access: Access | None = None
    #: `None` is a local table.
    distribution: Reference | Sharding | None = None
    #: The options `phantom.key_prefix` and `phantom.follow_prefix`.
    prefixes: tuple[str | None, str | None] = (None, None)
    #: The option `phantom.search_mapping`.
    search_mapping: str | None = None
    hints: tuple[Hint, ...] = ()
    triggers: tuple[Trigger, ...] = ()
    security: RowSecurity = field(default_factory=RowSecurity)
    partitioning: Partitioning | None = None
    #: For a partition: its parent's OID, the kind of its bound, and values that the core
    #: interprets.
    partition: tuple[Any, ...] | None = None
    #: For a materialized view: whether it has been filled.
    is_populated: bool | None = None
    inheritance: Inheritance = field(default_factory=Inheritance)
    statistics: tuple[StatisticsObject, ...] = ()

    @property
    def granted(self) -> Access:
        """Its owner and grants, even if they are not stored."""
        return self.access or Access(FIRST_ROLE)

    @property
    def partitions(self) -> tuple[int, ...]:
        """The OIDs of its direct partitions."""
        return self.partitioning.partitions if self.partitioning else ()

    @property
    def is_default_partition(self) -> bool:
        """Whether it takes the rows that fit none of its parent's other partitions."""
        return self.partition is not None and self.partition[1] == "default"

    @property
    def routines(self) -> frozenset[int]:
        """The OIDs of the routines that its triggers, stored expressions or view call."""
        formulas = [formula for index in self.indexes for formula in index.formulas]
        formulas += [key.formula for extended in self.statistics for key in extended.expressions]
        texts = [
            source.text
            for source in (*formulas, *(c.generated for c in self.columns), self.view)
            if source
        ]
        texts += [column.default for column in self.columns if isinstance(column.default, str)]
        texts += [check.condition for check in self.checks] + [
            trigger.condition for trigger in self.triggers
        ]
        texts += [query.text for policy in self.security.policies for query in policy.queries]
        return frozenset(trigger.function for trigger in self.triggers).union(*map(named_in, texts))

    @property
    def sharding(self) -> Sharding | None:
        """The table's shards, or `None` unless it is distributed."""
        return self.distribution if isinstance(self.distribution, Sharding) else None

    @property
    def home(self) -> int | None:
        """The colocation set of the table's home, if the table is in one."""
        return self.sharding.first_set if self.sharding and self.sharding.is_home else None

    @property
    def groups(self) -> Sequence[int]:
        """The groups that store its rows."""
        return self.sharding.groups if self.sharding else [self.colocation + 1]

    def shard_ids(self) -> dict[int, int]:
        """Return the id of its shard in each of its groups."""
        numbers = [shard.number for shard in self.sharding.shards] if self.sharding else [0]
        ids = (self.oid * SHARD_ID_FACTOR + number for number in numbers)
        return dict(zip(self.groups, ids, strict=True))

    @property
    def kind(self) -> str:
        """The SQL word for this kind of relation."""
        if self.view is not None:
            return "view" if self.is_populated is None else "materialized view"
        return "table" if self.sequence is None else "sequence"

    @property
    def schema_key_value(self) -> bytes:
        """The value of its schema key, against which each of its groups checks statements."""
        return self.version.to_bytes(4, "big") + self.oid.to_bytes(4, "big")

    @property
    def key_columns(self) -> frozenset[int]:
        """The columns of its primary key, which may be deferrable."""
        deferrable = (index.columns for index in self.indexes if index.is_primary)
        return frozenset(self.primary_key).union(*deferrable)

    def has_constraint(self, name: str) -> bool:
        """Return whether any of its constraints has that name."""
        names = [check.name for check in self.checks] + [key.name for key in self.foreign_keys]
        names += [index.name for index in self.indexes if index.is_constraint]
        return name in (self.primary_key_name, *names) or self.constraint_trigger(name) is not None

    def constraint_trigger(self, name: str) -> Trigger | None:
        """Return the trigger whose constraint has that name."""
        found = (
            trigger
            for trigger in self.triggers
            if trigger.constraint and trigger.constraint.name == name
        )
        return next(found, None)

    def is_placed_by_its_key(self, index: Index) -> bool:
        """Whether an index's entries may lie in other shards than their rows."""
        column = self.sharding and self.sharding.column
        return index.is_unique and bool(column and column not in dict(index.keys))

    def find(self, name: str) -> int | None:
        """Return the index of the column with this name, ignoring dropped columns."""
        positions = (at for at, column in enumerate(self.columns) if not column.is_dropped)
        return next((at for at in positions if self.columns[at].name == name), None)

    def generated_from(self, at: int) -> list[int]:
        """Return the indexes of the generated columns that read the column at index `at`."""
        formulas = enumerate(column.generated for column in self.columns)
        return [
            place for place, formula in formulas if formula and at + 1 in columns_in(formula.text)
        ]

    def encode(self) -> bytes:
        """Return the descriptor as CBOR."""
        return cbor2.dumps(
            [
                TABLE_FORMAT,
                self.oid,
                self.version,
                self.storage_id,
                self.colocation,
                _KINDS[self.kind],
                self.schema,
                self.name,
                [column.fields() for column in self.columns],
                self.primary_key,
                self.primary_key_name,
                self.sequence and self.sequence.fields(),
                [index.fields() for index in self.indexes],
                [check.fields() for check in self.checks],
                [key.fields() for key in self.foreign_keys],
                self.referenced_by,
                [astuple(comment) for comment in self.comments],
                self.view and self.view.fields(),
                self.access and self.access.write(),
                self.distribution and self.distribution.fields(),
                self.prefixes,
                self.search_mapping,
                self.hints,
                [trigger.fields() for trigger in self.triggers],
                self.security.fields(),
                self.partitioning and self.partitioning.fields(),
                self.partition,
                self.is_populated,
                self.inheritance,
                [statistics.fields() for statistics in self.statistics],
            ]
        )

    @classmethod
    def decode(cls, encoded: bytes) -> Table:
        """Decode a descriptor, ignoring fields that a newer release has appended."""
        values = cbor2.loads(encoded)
        assert values[0] <= TABLE_FORMAT, f"unknown descriptor format {values[0]}"
        _, oid, version, storage_id, colocation, kind, schema, name, columns, key, key_name = (
            values[:11]
        )

        # Older formats lack the later fields, which get defaults.
        defaults: list[Any] = [[], [], [], [], [], None, None]
        stored: list[Any] = values[12:19] if len(values) >= _FIELDS_WITH_CONSTRAINTS else []
        padded = [*stored, *defaults[len(stored) :]]
        indexes, checks, foreign_keys, referenced_by, comments, view, access = padded
        has_hints = values[0] >= FORMAT_WITH_GENERATED and len(values) > _HINTS_POSITION
        has_partitions = values[0] >= FORMAT_WITH_PARTITIONS
        partitioning, partition = values[25:27] if has_partitions else (None, None)
        statistics = values[29] if values[0] >= FORMAT_WITH_STATISTICS else ()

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
            read_distribution(values[19]) if values[0] >= FORMAT_DISTRIBUTED else None,
            tuple(values[20]) if values[0] >= FORMAT_WITH_PREFIXES else (None, None),
            values[21] if values[0] >= FORMAT_WITH_MAPPING else None,
            tuple(Hint(*hint) for hint in values[_HINTS_POSITION]) if has_hints else (),
            tuple(map(Trigger.read, values[_HINTS_POSITION + 1]))
            if values[0] >= FORMAT_WITH_ROUTINES
            else (),
            RowSecurity.read(values[24]) if values[0] >= FORMAT_WITH_POLICIES else RowSecurity(),
            Partitioning.read(partitioning) if partitioning else None,
            tuple(partition) if partition else None,
            values[27] if values[0] >= FORMAT_MATERIALIZED else None,
            Inheritance(
                *map(tuple, values[28][:4] if values[0] >= FORMAT_WITH_INHERITANCE else ())
            ),
            tuple(map(StatisticsObject.read, statistics)),
        )


@dataclass(frozen=True, slots=True)
class Namespace:
    """A schema's descriptor. `public` can exist without one, and needs one to be dropped."""

    oid: int
    version: int
    name: str
    comment: str | None = None
    is_dropped: bool = False
    #: `None` means the default owner and privileges.
    access: Access | None = None
    #: The set that holds its new tables.
    home: int | None = None

    @classmethod
    def first(cls, oid: int, version: int, name: str) -> Namespace:
        """Return a schema's first row. The row of `public` gets PostgreSQL's default comment."""
        return cls(oid, version, name, "standard public schema" if name == "public" else None)

    def encode(self) -> bytes:
        """Return the descriptor as CBOR."""
        head = [FORMAT, self.oid, self.version, 0, FIRST_SET, NAMESPACE, "", self.name]
        access = self.access and self.access.write()
        more = [None, self.home] if self.home else []
        return cbor2.dumps([*head, self.comment, self.is_dropped, access, *more])

    @classmethod
    def decode(cls, encoded: bytes) -> Namespace:
        """Decode a descriptor, ignoring fields that a newer release has appended."""
        _, oid, version, _, _, _, _, name, *rest = cbor2.loads(encoded)
        padded: list[Any] = [*rest, None, None]
        comment, is_dropped, access, _, home = padded[:5]
        return cls(oid, version, name, comment, is_dropped, access and Access.read(access), home)


@dataclass(frozen=True, slots=True)
class Label:
    """A label of an enumerated type; rows hold its position."""

    oid: int
    position: int
    text: str


@dataclass(frozen=True, slots=True)
class UserType:
    """A user's type. Its OID is even and tells its kind, and that of its array type is the next."""

    oid: int
    version: int
    schema: str
    name: str
    labels: tuple[Label, ...]
    comment: str | None = None
    access: Access = field(default_factory=lambda: Access(FIRST_ROLE))
    #: The attributes of a composite type. A domain has one, with its base type and default.
    columns: tuple[Column, ...] = ()
    #: The constraints of a domain.
    checks: tuple[Check, ...] = ()

    @property
    def kind(self) -> int:
        """`ENUMERATION`, `DOMAIN` or `COMPOSITE`."""
        return _TYPE_KINDS[self.oid & COMPOSITE_BITS]

    @property
    def stored_name(self) -> str:
        """The type's name in stored expressions."""
        return f'pg_type."{self.oid}"'

    def with_owner(self, owner: int) -> UserType:
        """Return a copy with a new owner."""
        return replace(self, access=self.access.with_owner(owner))

    def encode(self) -> bytes:
        """Return the descriptor as CBOR."""
        head = [FORMAT, self.oid, self.version, 0, FIRST_SET, self.kind, self.schema, self.name]
        parts = [
            [column.fields() for column in self.columns],
            [check.fields() for check in self.checks],
        ]
        more = [] if self.kind == ENUMERATION else parts
        labels = [[label.oid, label.position, label.text] for label in self.labels]
        return cbor2.dumps([*head, labels, self.comment, self.access.write(), *more])

    @classmethod
    def decode(cls, encoded: bytes) -> UserType:
        """Decode a descriptor, ignoring fields that a newer release has appended."""
        values = cbor2.loads(encoded)
        _, oid, version, _, _, kind, schema, name, labels, comment, access = values[:11]
        columns, checks = ((), ()) if kind == ENUMERATION else values[11:13]
        parts = (tuple(map(Column.read, columns)), tuple(map(Check.read, checks)))
        decoded_labels = tuple(Label(*label[:3]) for label in labels)
        return cls(oid, version, schema, name, decoded_labels, comment, Access.read(access), *parts)


#: Any catalog descriptor.
Descriptor = Table | Namespace | Role | UserType | Database | Routine


_CLASSES: dict[int, type[Descriptor]] = {
    NAMESPACE: Namespace,
    ROLE: Role,
    DATABASE: Database,
    ROUTINE: Routine,
    **dict.fromkeys(_TYPE_KINDS.values(), UserType),
}


def decode_any(encoded: bytes) -> Descriptor:
    """Decode a descriptor of any kind."""
    return _CLASSES.get(cbor2.loads(encoded)[5], Table).decode(encoded)
