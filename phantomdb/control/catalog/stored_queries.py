"""The parts of a table's descriptor that hold queries: its view, and its policies."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

#: The `schema` of a `ViewTable` that the query does not name: a function returns its rows.
RETURNED = "()"


@dataclass(frozen=True, slots=True)
class ViewTable:
    """A table that a view reads, with its name and columns as of the view's creation.

    `used` has the numbers of the columns that the query reads.
    """

    schema: str
    name: str
    oid: int
    columns: tuple[tuple[int, str], ...]
    used: tuple[int, ...]

    @classmethod
    def read(cls, fields: Sequence[Any]) -> ViewTable:
        """Decode the stored form."""
        schema, name, oid, columns, used = fields[:5]
        return cls(
            schema, name, oid, tuple((column[0], column[1]) for column in columns), tuple(used)
        )


@dataclass(frozen=True, slots=True)
class ViewType:
    """An enum type that a view uses, with its name and labels as of the view's creation."""

    schema: str
    name: str
    oid: int
    labels: tuple[tuple[int, str], ...]

    @classmethod
    def read(cls, fields: Sequence[Any]) -> ViewType:
        """Decode the stored form."""
        schema, name, oid, labels = fields[:4]
        return cls(schema, name, oid, tuple((label[0], label[1]) for label in labels))


@dataclass(frozen=True, slots=True)
class View:
    """A view's definition: its query, and the tables and types that the query names."""

    text: str
    tables: tuple[ViewTable, ...]
    types: tuple[ViewType, ...] = ()

    @classmethod
    def read(cls, fields: Sequence[Any]) -> View:
        """Decode the stored form."""
        text, tables, *types = fields[:3]
        view_types = tuple(map(ViewType.read, types[0])) if types else ()
        return cls(text, tuple(map(ViewTable.read, tables)), view_types)

    def fields(self) -> list[Any]:
        """Return the stored form."""
        tables = (
            [table.schema, table.name, table.oid, table.columns, table.used]
            for table in self.tables
        )
        types = [
            [used_type.schema, used_type.name, used_type.oid, used_type.labels]
            for used_type in self.types
        ]
        return [self.text, list(tables), *([types] if types else [])]


@dataclass(frozen=True, slots=True)
class Policy:
    """A policy. `definition` has its command, kind, roles, USING and WITH CHECK, as stored."""

    oid: int
    name: str
    definition: tuple[Any, ...]

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Policy:
        """Decode the stored form."""
        return cls(fields[0], fields[1], tuple(fields[2:]))

    @property
    def queries(self) -> list[View]:
        """The queries that hold its conditions."""
        return [View.read(condition[0]) for condition in self.definition[3:5] if condition]

    def reads(self, oid: int, column: int | None = None) -> bool:
        """Whether a condition reads a relation, or one of its columns."""
        tables = (table for query in self.queries for table in query.tables if table.oid == oid)
        return any(column is None or column in table.used for table in tables)

    def names(self, stored_name: str) -> bool:
        """Whether a condition uses the type or routine that has this name in stored expressions."""
        types = (
            f'pg_type."{used_type.oid}"' for query in self.queries for used_type in query.types
        )
        return stored_name in types or any(stored_name in query.text for query in self.queries)


@dataclass(frozen=True, slots=True)
class RowSecurity:
    """A table's row security: ENABLE, FORCE, and its policies in the order of their names."""

    is_enabled: bool = False
    is_forced: bool = False
    policies: tuple[Policy, ...] = ()

    @classmethod
    def read(cls, fields: Sequence[Any]) -> RowSecurity:
        """Decode the stored form."""
        return cls(fields[0], fields[1], tuple(map(Policy.read, fields[2])))

    def fields(self) -> list[Any]:
        """Return the stored form."""
        policies = [[policy.oid, policy.name, *policy.definition] for policy in self.policies]
        return [self.is_enabled, self.is_forced, policies]
