"""The types of linked columns, with the definitions of those that users have created.

Values travel as text. A text means the same in both clusters only if their types agree all the way
down. It identifies a row only if the link knows which other texts an equal value can have.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum
from functools import cached_property, lru_cache
from string.templatelib import Template

from phantomdb.base.errors import Conflict
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.base.quoting import quote_identifier
from phantomdb.regions.session import Session

#: The code points that can have a case: the first two planes, without NUL and the surrogates.
_CASED = range(1, 0xD800), range(0xE000, 0x20000)
_TYPE = """
    SELECT typtype::text, typrelid, typelem, format_type(typelem, -1), typnotnull,
        format_type(typbasetype, typtypmod), typbasetype, typtypmod
    FROM pg_type WHERE oid = $1
"""
_FIELDS = """
    SELECT attname, format_type(atttypid, atttypmod), atttypid, atttypmod FROM pg_attribute
    WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped ORDER BY attnum
"""
_CHECKS = "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contypid = $1"
_LABELS = "SELECT oid, enumlabel::text FROM pg_enum WHERE enumtypid = ANY($1::oid[]) ORDER BY oid"

#: The OID and the text of a label. A rename keeps the OID.
type Label = tuple[int, str]


class Spelling(Enum):
    """How the texts of equal scalars can differ, with a pattern for the built-in types' names.

    The first match counts. A type without one, such as a new one, cannot identify a row.
    """

    FIXED = r"""
        boolean | smallint | integer | bigint | numeric\(.*\) | oid | pg_lsn | uuid | bytea
        | text | name | "char" | character\ varying(\(\d+\))? | character\(\d+\)
        | date | time(stamp)?(\(\d\))?\ with(out)?\ time\ zone | (int4|int8|date|ts|tstz)range
        | inet | cidr | macaddr | "?bit"?(\ varying)?(\(\d+\))? | tsvector | tsquery | regconfig
        | hstore | sparsevec(\(\d+\))? | int2vector | oidvector
        | (int4|int8|date|ts|tstz)multirange | money | macaddr8 | tid | xid8 | ltree
    """
    CASE = "citext"
    PADDING = "bpchar"
    #: 1.0 and 1.00, or 0 and -0.
    ZEROS = r"""
        numeric | num(multi)?range | real | double\ precision | jsonb | (vector|halfvec)(\(\d+\))?
    """
    #: 1 day and 24 hours.
    UNITS = "interval.*"
    #: One text at a time, which a rename changes. Enumerated types belong here too.
    NAME = "reg(class|namespace|proc|procedure|role|type)"


@dataclass(frozen=True)
class DataType:
    """A type in one cluster. For a domain, all but `domain` and `rules` describe its base type."""

    #: As `format_type` shows it.
    name: str
    oid: int
    typmod: int
    #: The types of a composite type's fields, or of the elements of an array of a user's type.
    parts: tuple[DataType, ...] = ()
    #: `None` unless it is an enumerated type.
    labels: tuple[Label, ...] | None = None
    domain: str = ""
    #: Its definition, in phrases that the other cluster's type must have too.
    rules: frozenset[str] = frozenset()
    #: For `citext`, the server's mapping to lower case. Python's has other rules and letters.
    lower_case: Mapping[int, int] = field(default_factory=dict, compare=False, repr=False)

    @property
    def sql(self) -> Template:
        """Its name, as a fragment of a statement."""
        return Template(self.name)

    def walk(self) -> Iterator[DataType]:
        """Yield the type, and all types within it."""
        yield self
        for part in self.parts:
            yield from part.walk()

    @cached_property
    def element(self) -> DataType | None:
        """The type of an array's elements. A built-in one keeps the array's OID."""
        if not self.name.endswith("[]"):
            return None
        return self.parts[0] if self.parts else replace(self, name=self.name.removesuffix("[]"))

    def scalars(self) -> Iterator[DataType]:
        """Yield the types that remain when all arrays and rows are taken apart."""
        return (datatype.element or datatype for datatype in self.walk() if not datatype.parts)

    @cached_property
    def spelling(self) -> Spelling | None:
        """How the texts of this scalar type vary; `None` if that is unknown."""
        if self.oid >= FIRST_USER_OID:
            return Spelling.FIXED if self.labels is None else Spelling.NAME
        name = self.name.removeprefix("public.")
        return next(
            (spelling for spelling in Spelling if re.fullmatch(spelling.value, name, re.VERBOSE)),
            None,
        )

    @cached_property
    def has_fixed_text(self) -> bool:
        """Whether equal values have equal texts, at all times."""
        return all(scalar.spelling is Spelling.FIXED for scalar in self.scalars())

    @property
    def is_comparable(self) -> bool:
        """Whether the link can tell from their texts that two values are equal."""
        return all(scalar.spelling for scalar in self.scalars())

    @property
    def is_scalar(self) -> bool:
        """Whether it is neither an array nor a composite type."""
        return not self.parts and not self.name.endswith(("[]", "int2vector", "oidvector"))


def describe(sql: Session, name: str, oid: int, typmod: int) -> DataType:
    """Return a type with its definition. Raises `Conflict` if it has just been dropped."""
    plain = DataType(name, oid, typmod)
    if oid < FIRST_USER_OID:
        has_case = (plain.element or plain).spelling is Spelling.CASE
        return replace(plain, lower_case=_lower_case(sql)) if has_case else plain
    if not (found := sql.run(_TYPE, oid)):
        raise Conflict(f"type {name} was dropped while the link inspected it")
    [(kind, relation, element, element_name, is_required, *base_type)] = found
    if kind == "e":
        labels = tuple(read_labels(sql, [oid]))
        rules = {f"the label {name} {text!r}" for _, text in labels}
        return replace(plain, labels=labels, rules=frozenset(rules))
    if kind == "c":
        fields = {
            field: describe(sql, *field_type) for field, *field_type in sql.run(_FIELDS, relation)
        }
        listed = ", ".join(
            f"{quote_identifier(field)} {datatype.name}" for field, datatype in fields.items()
        )
        rules = {f"the type {name} AS ({listed})"}
        return replace(plain, parts=tuple(fields.values()), rules=frozenset(rules))
    if kind == "d":
        base = describe(sql, *base_type)
        rules = {f"the domain {name} AS {base.name}" + " NOT NULL" * is_required}
        rules |= {f"the domain {name} with {check}" for (check,) in sql.run(_CHECKS, oid)}
        return replace(base, domain=name, rules=base.rules | rules)
    return replace(plain, parts=(describe(sql, element_name, element, -1),))


@lru_cache(maxsize=2)  # A link has two sessions.
def _lower_case(sql: Session) -> dict[int, int]:
    letters = "".join(chr(code) for codes in _CASED for code in codes)
    [(lowered,)] = sql.run(t"SELECT pg_catalog.lower({letters}::text)")
    return {ord(old): ord(new) for old, new in zip(letters, lowered, strict=True) if old != new}


def read_labels(sql: Session, types: Iterable[int]) -> list[Label]:
    """Return the present labels of some enumerated types, ordered by OID."""
    return sql.run(_LABELS, "{" + ",".join(map(str, types)) + "}")
