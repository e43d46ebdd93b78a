"""Finds the places where a template may store the OID of one of its objects as a plain `oid`.

Such a value does not say what it names, so it is copied as it is, and would name nothing in the
copy. This module finds the constants, and writes the queries that search the rows. The caller runs
those, and ignores the OIDs of large objects.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from string.templatelib import Template

from phantomdb.base.errors import NotSupported
from phantomdb.base.sql_templates import render_text
from phantomdb.control.catalog.descriptors import COMPOSITE, Column, Table, UserType
from phantomdb.control.catalog.foreign_keys import shown
from phantomdb.control.catalog.formulas import columns_in
from phantomdb.control.catalog.routines.descriptor import Routine, named_in
from phantomdb.control.catalog.stored_queries import View
from phantomdb.control.catalog.templates.refusals import refusal
from phantomdb.control.catalog.templates.renumbering import Content, replaced_in, shown_oids

#: The expression for the elements of an array `o`.
_UNNEST = t"unnest(o)"
#: For each built-in type that holds OIDs, the expressions that, applied in turn to a value `o`,
#: yield its OIDs.
_ELEMENTS = {
    26: (),  # oid
    1028: (_UNNEST,),  # oid[]
    30: (t"o::oid[]", _UNNEST),  # oidvector
}
#: Matches a type of OIDs, or the name of a system relation or function.
_ABOUT_OIDS = re.compile(
    r"oid(vector)?\b|reg(class|type|proc|procedure|namespace)\b|\bpg_(?!(catalog|proc|type)\.)",
    re.IGNORECASE,
)
#: Matches a quoted name or a list of bound names, or else a number that may be a user's OID.
_NUMBER = re.compile(r'\bpg_(?:proc|type)\."\d+"|/\* names [^*]*\*/|(?<![\w.])(\d{5,10})(?![\w.])')
_LARGE_OBJECTS_SCHEMA = "pg_large_objects"
_OID_BYTES = 4


def _search(table: Table, column: str, path: Sequence[Template] = ()) -> Template:
    """Return a query for the OIDs in the array `$1` that `path` extracts from a column."""
    # A superuser runs this. TABLESAMPLE fails if a view has meanwhile taken the table's name.
    rows = t"ONLY {table.schema:i}.{table.name:i} TABLESAMPLE SYSTEM (100)"
    for expression in (t"{column:i}", *path):
        rows = t"(SELECT {expression:q} AS o FROM {rows:q}) stored"
    return t"SELECT o::int8 FROM {rows:q} WHERE o IN (SELECT unnest($1::oid[]))"


class StoredOids:
    """The places in a template that may hold the OID of an object that the copy renumbers."""

    def __init__(self, objects: Sequence[Content]) -> None:
        self._objects = {descriptor.oid: descriptor for descriptor in objects}
        self._tables = [table for table in objects if isinstance(table, Table)]
        #: The OIDs that change in the copy.
        self.renumbered = frozenset(oid for descriptor in objects for oid in shown_oids(descriptor))

    def large_objects_query(self) -> str | None:
        """Return a query for the large objects whose OIDs are in `$1`, if there may be any."""
        name = (_LARGE_OBJECTS_SCHEMA, "objects")
        tables = (table for table in self._tables if (table.schema, table.name) == name)
        return next((render_text(_search(table, "oid")) for table in tables), None)

    def probes(self) -> Iterator[tuple[str, NotSupported]]:
        """Yield each query that finds a stored OID of `$1`, with the error if it returns a row."""
        for table in self._tables:
            has_rows = (table.kind == "table" and not table.partitioning) or table.is_populated
            if not has_rows or table.schema == _LARGE_OBJECTS_SCHEMA:
                continue
            for column in (column for column in table.columns if not column.is_dropped):
                holder = f"column {column.name} of {table.kind} {shown(table)}"
                for path in self._paths(column.type_oid):
                    error = refusal("an object's OID in a column of type oid", holder)
                    yield render_text(t"{_search(table, column.name, path):q} LIMIT 1"), error

    def check_constants(self, oids: frozenset[int]) -> None:
        """Raise `NotSupported` if a definition has one of these OIDs as a constant."""
        for descriptor in self._objects.values():
            if isinstance(descriptor, Table):
                numbers, holder = (
                    self._in_table(descriptor),
                    f"{descriptor.kind} {shown(descriptor)}",
                )
            elif isinstance(descriptor, UserType):
                numbers, holder = self._in_columns_and_checks(descriptor), f"type {descriptor.name}"
            elif isinstance(descriptor, Routine):
                numbers, holder = (
                    self._in_routine(descriptor),
                    f"{descriptor.kind} {descriptor.name}",
                )
            else:
                continue
            if not oids.isdisjoint(numbers):
                raise refusal("an object's OID as a constant of type oid", holder)

    def _paths(self, type_oid: int) -> Iterator[tuple[Template, ...]]:
        """Yield each series of expressions that leads from a value `o` of a type to its OIDs."""
        if type_oid in _ELEMENTS:
            yield _ELEMENTS[type_oid]
        user_type = self._objects.get(type_oid & ~1)
        if isinstance(user_type, UserType) and user_type.kind == COMPOSITE:
            to_row = () if type_oid == user_type.oid else (_UNNEST,)
            for column in (column for column in user_type.columns if not column.is_dropped):
                to_field = (*to_row, t"(o).{column.name:i}")
                yield from ((*to_field, *path) for path in self._paths(column.type_oid))

    def _has_oids(self, type_oid: int) -> bool:
        user_type = self._objects.get(type_oid & ~1)
        parts = user_type.columns if isinstance(user_type, UserType) else ()
        return type_oid in _ELEMENTS or any(self._has_oids(part.type_oid) for part in parts)

    def _routine_types(self, oid: int) -> list[int]:
        routine = self._objects.get(oid)
        if not isinstance(routine, Routine):
            return []
        return [routine.result.oid, *(parameter.declared.oid for parameter in routine.parameters)]

    def _numbers(self, text: str, types: Iterable[int], *, is_bound: bool = True) -> Iterator[int]:
        """Yield the numbers that the copy of a text keeps, if the text deals with OIDs.

        A text does not show the type of each constant, so all count. `types` are those of its
        result and of the columns that it reads.
        """
        called = (type_oid for oid in named_in(text) for type_oid in self._routine_types(oid))
        involved = [*types, *called, *named_in(text, "pg_type")]
        if _ABOUT_OIDS.search(text) or any(map(self._has_oids, involved)):
            for replaced in replaced_in(text) if is_bound else ():
                text = text.replace(replaced, " ")
            yield from map(int, filter(None, _NUMBER.findall(text)))

    def _in_formula(self, text: str, columns: Sequence[Column], *types: int) -> Iterator[int]:
        read = columns_in(text)
        inputs = (column.type_oid for number, column in enumerate(columns, 1) if number in read)
        return self._numbers(text, [*types, *inputs])

    def _in_columns_and_checks(self, owner: Table | UserType) -> Iterator[int]:
        """Yield the numbers in defaults, generated columns and CHECK constraints."""
        for column in (column for column in owner.columns if not column.is_dropped):
            text = column.generated.text if column.generated else column.default
            if isinstance(text, str):
                yield from self._in_formula(text, owner.columns, column.type_oid)
        for check in owner.checks:
            yield from self._in_formula(check.condition, owner.columns)

    def _in_table(self, table: Table) -> Iterator[int]:
        yield from self._in_columns_and_checks(table)
        keys = [expression for index in table.indexes for expression in index.expressions]
        keys += table.partitioning.keys if table.partitioning else ()
        texts = [key.formula.text for key in keys] + [
            trigger.condition for trigger in table.triggers
        ]
        texts += [index.condition.text for index in table.indexes if index.condition]
        for text in texts:
            yield from self._in_formula(text, table.columns)

        # Even a constant that is renumbered may have left its old value in the stored keys.
        for key in (key for key in keys if self._has_oids(key.type_oid)):
            yield from map(int, filter(None, _NUMBER.findall(key.formula.text)))

        if table.view:
            yield from self._in_query(table.view, [column.type_oid for column in table.columns])
        for policy in table.security.policies:
            for query in policy.queries:
                yield from self._in_query(query, [])
        yield from self._in_bounds(table)

    def _in_query(self, query: View, results: list[int]) -> Iterator[int]:
        types = [*results, *(used_type.oid for used_type in query.types)]
        for read in query.tables:
            if isinstance(table := self._objects.get(read.oid), Table):
                types += [
                    column.type_oid for n, column in enumerate(table.columns, 1) if n in read.used
                ]
        return self._numbers(query.text, types)

    def _in_bounds(self, table: Table) -> Iterator[int]:
        parent = self._objects.get(table.partition[0]) if table.partition else None
        if not (table.partition and isinstance(parent, Table) and parent.partitioning):
            return
        keys = parent.partitioning.keys
        for values in (bound for bound in table.partition[2:] if isinstance(bound, Sequence)):
            for at, value in enumerate(values):
                # A list has one key. In an array or a row, an OID may begin at any byte.
                if isinstance(value, bytes) and self._has_oids(keys[at % len(keys)].type_oid):
                    starts = range(len(value) - _OID_BYTES + 1)
                    yield from (
                        int.from_bytes(value[start : start + _OID_BYTES]) for start in starts
                    )

    def _in_routine(self, routine: Routine) -> Iterator[int]:
        for parameter in routine.parameters:
            yield from self._numbers(parameter.default or "", [parameter.declared.oid])
        types = self._routine_types(routine.oid)
        for oid, number in routine.used_columns:
            if isinstance(table := self._objects.get(oid), Table):
                types += [column.type_oid for column in table.columns[number - 1 : number]]
        is_bound = bool(routine.standard_body or routine.aggregate)
        yield from self._numbers(routine.source, types, is_bound=is_bound)
