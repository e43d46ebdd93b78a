"""The descriptors of routines and triggers.

`routine.rs` and `trigger.rs` in `rust_core/sql/catalog/src/objects` read the same bytes.
"""

import re
from collections.abc import Sequence
from dataclasses import astuple, dataclass, field
from typing import Any, NamedTuple

import cbor2

from phantomdb.control.catalog.keys import FIRST_SET
from phantomdb.control.catalog.roles.access import FIRST_ROLE, Access

#: The kind of a routine's descriptor.
ROUTINE = 11
#: The OIDs of pseudo-types.
RECORD, VOID, TRIGGER = 2249, 2278, 2279

#: Matches a quoted string, a routine or type that is named by its OID, or a quoted name.
_NAMED = re.compile(r"""'[^']*'|(pg_proc|pg_type)\."(\d+)"|"[^"]*\"""")
#: Matches a relation in a stored expression.
_RELATION = re.compile(r"'(\d+)'::regclass")
#: Matches a quoted string or name, or the comment that lists the objects of a standard body.
_BOUND_NAMES = re.compile(r"""'[^']*'|"[^"]*"|/\* names ([^*]*)\*/""")


def named_in(text: str, catalog: str = "pg_proc") -> frozenset[int]:
    """Return the OIDs of the routines, or the types, that a stored expression names."""
    if catalog not in text:
        return frozenset()
    return frozenset(
        int(oid) for named_catalog, oid in _NAMED.findall(text) if named_catalog == catalog
    )


class Declared(NamedTuple):
    """The type of a parameter or result. A row type has the OID of its relation."""

    oid: int
    is_row: bool = False


class Parameter(NamedTuple):
    """A parameter. Its mode is a letter of `pg_proc.proargmodes`."""

    name: str | None
    mode: str
    declared: Declared
    default: str | None = None

    @property
    def is_input(self) -> bool:
        """Whether a call supplies a value."""
        return self.mode in "ibv"

    @property
    def is_output(self) -> bool:
        """Whether it is a part of the result."""
        return self.mode in "obt"


class Hints(NamedTuple):
    """The attributes that are stored and shown, but change nothing."""

    is_leakproof: bool = False
    parallel: str | None = None
    cost: str | None = None
    rows: str | None = None


class Aggregate(NamedTuple):
    """The clauses of CREATE AGGREGATE. The type and the functions are OIDs."""

    state_type: int
    transition: int
    finish: int
    initial: str | None
    has_extra_arguments: bool


@dataclass(frozen=True, slots=True)
class Routine:
    """A function, a procedure or an aggregate."""

    oid: int
    version: int
    schema: str
    name: str
    is_procedure: bool = False
    language: str = "sql"
    parameters: tuple[Parameter, ...] = ()
    result: Declared = field(default=Declared(VOID))
    returns_set: bool = False
    #: A letter of `pg_proc.provolatile`.
    volatility: str = "v"
    is_strict: bool = False
    is_security_definer: bool = False
    settings: tuple[tuple[str, str], ...] = ()
    source: str = ""
    #: The compiled body in PL/pgSQL.
    program: str | None = None
    access: Access = field(default_factory=lambda: Access(FIRST_ROLE))
    comment: str | None = None
    hints: Hints = field(default=Hints())
    #: A body that was written as RETURN or BEGIN ATOMIC, in that form.
    standard_body: str | None = None
    aggregate: Aggregate | None = None
    #: The name with the input types, for messages. The core supplies it, and it is not stored.
    signature: str = field(default="", compare=False)

    @property
    def kind(self) -> str:
        """The SQL word for this kind of routine."""
        return "procedure" if self.is_procedure else "function"

    @property
    def inputs(self) -> list[Parameter]:
        """The parameters that a call supplies."""
        return [parameter for parameter in self.parameters if parameter.is_input]

    @property
    def outputs(self) -> list[Parameter]:
        """The parameters that form the result."""
        return [parameter for parameter in self.parameters if parameter.is_output]

    @property
    def dependencies(self) -> frozenset[int]:
        """The OIDs of the objects that its signature and defaults name, or a bound body calls."""
        types = [parameter.declared.oid for parameter in self.parameters]
        types += [self.aggregate.state_type] if self.aggregate else []
        defaults = [parameter.default for parameter in self.parameters if parameter.default]
        named = (named_in(text, catalog) for text in defaults for catalog in ("pg_proc", "pg_type"))
        called = named_in(self.source, "pg_proc") if self.standard_body or self.aggregate else ()
        return frozenset((*types, self.result.oid)).union(*named, called) - {self.oid}

    def bound_names(self) -> list[list[str]]:
        """Return the OID, the part and the marked hash of each name in a standard body."""
        lists = _BOUND_NAMES.findall(self.source) if self.standard_body else ()
        return [name.split(".") for names in lists for name in names.split()]

    @property
    def named_objects(self) -> frozenset[int]:
        """The OIDs of the relations in its defaults, and of the objects in `bound_names`."""
        oids = [
            oid
            for parameter in self.parameters
            for oid in _RELATION.findall(parameter.default or "")
        ]
        return frozenset(map(int, oids + [oid for oid, _, _ in self.bound_names()]))

    @property
    def used_columns(self) -> frozenset[tuple[int, int]]:
        """The relation and the number of each column that a standard body reads or assigns."""
        names = self.bound_names()
        return frozenset((int(oid), int(part)) for oid, part, end in names if end.endswith("!"))

    def encode(self) -> bytes:
        """Return the descriptor as CBOR."""
        head = [1, self.oid, self.version, 0, FIRST_SET, ROUTINE, self.schema, self.name]
        signature = [self.is_procedure, self.language, self.parameters, self.result]
        attributes = [self.returns_set, self.volatility, self.is_strict, self.is_security_definer]
        body = [self.settings, self.source, self.program]
        last = [self.access.write(), self.comment, self.hints, self.standard_body]
        aggregate = [self.aggregate] if self.aggregate else []
        return cbor2.dumps([*head, *signature, *attributes, *body, *last, *aggregate])

    @classmethod
    def decode(cls, encoded: bytes) -> Routine:
        """Decode a descriptor, ignoring fields that a newer release has appended."""
        padded: list[Any] = [*cbor2.loads(encoded), None]
        _, oid, version, _, _, _, *stored = padded[:24]
        fields: dict[str, Any] = dict(zip(cls.__slots__[2:], [*stored, ""], strict=True))
        fields["parameters"] = tuple(
            Parameter(name, mode, Declared(*declared), default)
            for name, mode, declared, default, *_ in fields["parameters"]
        )
        fields["result"], fields["hints"] = Declared(*fields["result"]), Hints(*fields["hints"])
        fields["settings"] = tuple(map(tuple, fields["settings"]))
        fields["aggregate"] = fields["aggregate"] and Aggregate(*fields["aggregate"][:5])
        fields["access"] = Access.read(fields["access"])
        return cls(oid, version, **fields)


@dataclass(frozen=True, slots=True)
class TriggerConstraint:
    """The constraint of a constraint trigger. `referenced` is the OID of FROM's table, or 0."""

    name: str
    deferral: int
    referenced: int


@dataclass(frozen=True, slots=True)
class Trigger:
    """A trigger. `type_bits` and `firing` are as `tgtype` and `tgenabled` in `pg_trigger`."""

    oid: int
    name: str
    function: int
    type_bits: int
    #: The numbers of the columns of UPDATE OF.
    columns: tuple[int, ...] = ()
    arguments: tuple[str, ...] = ()
    old_table: str | None = None
    new_table: str | None = None
    firing: str = "O"
    #: The WHEN condition in two forms: fully parenthesized, and without redundant parentheses.
    when: tuple[str, str] | None = None
    constraint: TriggerConstraint | None = None

    @property
    def is_for_each_row(self) -> bool:
        """Whether it fires for rows instead of statements."""
        return bool(self.type_bits & 1)

    @property
    def condition(self) -> str:
        """The stored text of WHEN, or an empty one."""
        return self.when[0] if self.when else ""

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Trigger:
        """Decode the stored form."""
        values: list[Any] = [
            tuple(value) if isinstance(value, list) else value for value in fields[:10]
        ]
        values += [TriggerConstraint(*constraint[:3]) for constraint in fields[10:11] if constraint]
        return cls(*values)

    def fields(self) -> tuple[Any, ...]:
        """Return the stored form."""
        return astuple(self) if self.constraint else astuple(self)[:-1]
