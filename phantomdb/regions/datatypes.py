"""The types of linked columns, with the definitions of those that users have created.

Values travel as text. A text means the same in both clusters only if their types agree all the way
down, and identifies a row only if no equal value has another text.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from phantomdb.base.errors import Conflict
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.base.quoting import quote_identifier
from phantomdb.regions.session import Session

#: The built-in types whose equal values have equal texts, unlike 1.0 and 1.00, or the `citext`
#: values ann and Ann. A type that is not listed, such as a new one, cannot identify a row.
_ONE_SPELLING = re.compile(
    r"""(public\.)?(
        boolean | smallint | integer | bigint | numeric\(.*\) | oid | pg_lsn | uuid | bytea
        | text | name | "char" | character\ varying(\(\d+\))? | character\(\d+\)
        | date | time(stamp)?(\(\d\))?\ with(out)?\ time\ zone | (int4|int8|date|ts|tstz)range
        | inet | cidr | macaddr | "?bit"?(\ varying)?(\(\d+\))? | tsvector | regconfig | hstore
        | sparsevec(\(\d+\))? | int2vector | oidvector
    )(\[\])?""",
    re.VERBOSE,
)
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
Label = tuple[int, str]


@dataclass(frozen=True, slots=True)
class DataType:
    """A type in one cluster. For a domain, all but `domain` and `rules` describe its base type."""

    #: As `format_type` shows it.
    name: str
    oid: int
    typmod: int
    #: The types of a composite type's fields, or of the elements of an array of a user's type.
    parts: tuple["DataType", ...] = ()
    #: `None` unless it is an enumerated type.
    labels: tuple[Label, ...] | None = None
    domain: str = ""
    #: Its definition, in phrases that the other cluster's type must have too.
    rules: frozenset[str] = frozenset()

    def walk(self) -> Iterator["DataType"]:
        """Yield the type, and all types within it."""
        yield self
        for part in self.parts:
            yield from part.walk()

    @property
    def has_one_spelling(self) -> bool:
        """Whether equal values have equal texts."""
        if self.oid < FIRST_USER_OID:
            return _ONE_SPELLING.fullmatch(self.name) is not None
        return all(it.has_one_spelling for it in self.parts)

    @property
    def is_scalar(self) -> bool:
        """Whether it is neither an array nor a composite type."""
        return not self.parts and not self.name.endswith(("[]", "int2vector", "oidvector"))


def describe(sql: Session, name: str, oid: int, typmod: int) -> DataType:
    """Return a type with its definition. Raises `Conflict` if it has just been dropped."""
    plain = DataType(name, oid, typmod)
    if oid < FIRST_USER_OID:
        return plain
    if not (found := sql.run(_TYPE, oid)):
        raise Conflict(f"type {name} was dropped while the link inspected it")
    [(kind, relation, element, element_name, is_required, *base_type)] = found
    if kind == "e":
        labels = tuple(read_labels(sql, [oid]))
        rules = {f"the label {name} {text!r}" for _, text in labels}
        return replace(plain, labels=labels, rules=frozenset(rules))
    if kind == "c":
        fields = {field: describe(sql, *of) for field, *of in sql.run(_FIELDS, relation)}
        listed = ", ".join(f"{quote_identifier(field)} {it.name}" for field, it in fields.items())
        rules = {f"the type {name} AS ({listed})"}
        return replace(plain, parts=tuple(fields.values()), rules=frozenset(rules))
    if kind == "d":
        base = describe(sql, *base_type)
        rules = {f"the domain {name} AS {base.name}" + " NOT NULL" * is_required}
        rules |= {f"the domain {name} with {check}" for (check,) in sql.run(_CHECKS, oid)}
        return replace(base, domain=name, rules=base.rules | rules)
    return replace(plain, parts=(describe(sql, element_name, element, -1),))


def read_labels(sql: Session, types: Iterable[int]) -> list[Label]:
    """Return the present labels of some enumerated types, ordered by OID."""
    return sql.run(_LABELS, "{" + ",".join(map(str, types)) + "}")
