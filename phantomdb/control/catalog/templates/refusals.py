"""Refuses a template whose copy would still point at the original's objects."""

import re
from collections.abc import Iterator, Sequence

from phantomdb.base.errors import AbsentFeature, NotSupported
from phantomdb.base.oids import FIRST_USER_OID
from phantomdb.control.catalog.descriptors import COMPOSITE, Table, UserType
from phantomdb.control.catalog.foreign_keys import shown
from phantomdb.control.catalog.routines.descriptor import Routine
from phantomdb.control.catalog.templates.renumbering import Content

#: The types whose values name the objects of a database, by their OIDs and those of their arrays.
_ALIASES = {
    (24, 1008): "regproc",
    (2202, 2207): "regprocedure",
    (2205, 2210): "regclass",
    (2206, 2211): "regtype",
    (4089, 4090): "regnamespace",
}
#: Matches the constants of a stored query that are numbers or lists of numbers, and have no cast.
_UNCAST = re.compile(r"""'([\d{},]+)'(?!::|')|'(?:[^']|'')*'|"[^"]*\"""")
_NAMES_OID = re.compile(r"""pg_(proc|type)\."|::reg""")


def check_copyable(objects: Sequence[Content]) -> None:
    """Raise `NotSupported` for the first object that cannot be copied."""
    for feature, holder in _Template(objects).obstacles():
        raise refusal(feature, holder)


def refusal(feature: str, holder: str) -> NotSupported:
    """Return the error for a feature that cannot be copied, and the object that has it."""
    return AbsentFeature(
        f"a template with {feature} is not supported",
        detail=f"The template has {holder}.",
        hint="Copy the database with pg_dump and pg_restore.",
    )


class _Template:
    def __init__(self, objects: Sequence[Content]) -> None:
        self._objects = {descriptor.oid: descriptor for descriptor in objects}
        #: A description of each type whose stored values contain OIDs. A stored row value lists the
        #: types of its fields.
        self._with_oids = {oid: f"type {name}" for oids, name in _ALIASES.items() for oid in oids}
        for user_type in objects:
            if isinstance(user_type, UserType) and user_type.kind == COMPOSITE:
                fields = (column.type_oid for column in user_type.columns)
                if any(field >= FIRST_USER_OID or field in self._with_oids for field in fields):
                    words = "a composite type over a user's type or an OID alias"
                    self._with_oids |= dict.fromkeys((user_type.oid, user_type.oid + 1), words)

    def obstacles(self) -> Iterator[tuple[str, str]]:
        """Yield each feature that cannot be copied, and the object that has it."""
        for descriptor in self._objects.values():
            if isinstance(descriptor, Table):
                yield from (
                    (what, f"{descriptor.kind} {shown(descriptor)}")
                    for what in self._in_table(descriptor)
                )
            elif isinstance(descriptor, Routine):
                yield from (
                    (what, f"{descriptor.kind} {descriptor.name}")
                    for what in self._in_routine(descriptor)
                )

    def _in_table(self, table: Table) -> Iterator[str]:
        if any(table.prefixes):
            yield "a key prefix"
        if table.search_mapping:
            yield "a search mapping"

        partition_key_types = (
            [key.type_oid for key in table.partitioning.keys] if table.partitioning else []
        )
        stored = [
            column.type_oid
            for column in table.columns
            if not column.is_dropped and table.kind != "view"
        ]
        stored += [
            expression.type_oid for index in table.indexes for expression in index.expressions
        ]
        for type_oid in self._with_oids.keys() & {*stored, *partition_key_types}:
            yield f"stored values of {self._with_oids[type_oid]}"
        if any(type_oid >= FIRST_USER_OID and type_oid % 2 for type_oid in partition_key_types):
            yield "a partition key that is an array of a user's type"

        # A `regtype` constant cannot be told from a text with the same digits.
        queries = [query for policy in table.security.policies for query in policy.queries]
        for query in filter(None, [table.view, *queries]):
            numbers = map(int, re.findall(r"\b\d{5,10}\b", " ".join(_UNCAST.findall(query.text))))
            if any(number in self._objects or self._is_type(number - 1) for number in numbers):
                yield "an object's OID as a constant without a cast in a view or policy"

    def _is_type(self, oid: int) -> bool:
        return isinstance(self._objects.get(oid), UserType)

    def _in_routine(self, routine: Routine) -> Iterator[str]:
        # A standard body keeps hashes of these definitions, which have OIDs.
        for oid, part, marked_hash in routine.bound_names():
            named = self._objects.get(int(oid))
            if int(oid) in self._with_oids and int(part):
                yield f"a standard body that uses {self._with_oids[int(oid)]}"
            if isinstance(named, Table) and marked_hash.endswith("i"):
                formulas = (formula.text for index in named.indexes for formula in index.formulas)
                if any(map(_NAMES_OID.search, formulas)):
                    yield "a standard body that names an index over a user's function or type"
