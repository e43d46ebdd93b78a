"""CREATE VIEW, and the lookup of views that depend on a table or column.

A view records its tables as they were, so they may be renamed or gain columns. A table or column
that a view reads can be dropped only together with the view.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from phantomdb.base.errors import AbsentFeature, Notice
from phantomdb.control.catalog.decisions import SUCCESS, Decision, DuplicateTable, WrongObjectType
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.keys import FIRST_SET
from phantomdb.control.catalog.parameters import with_checked_hints
from phantomdb.control.catalog.stored_queries import RETURNED


@dataclass(frozen=True, slots=True)
class CreateView:
    """CREATE VIEW. `view` has no OID yet, and `existing` is any relation with its name."""

    oids_needed: ClassVar[int] = 1

    view: Table
    replaces: bool
    #: The view was not declared temporary, but reads a temporary relation.
    becomes_temporary: bool
    existing: Table | None
    if_not_exists: bool = False

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `DuplicateTable`, `WrongObjectType`."""
        [oid] = numbers
        view = with_checked_hints(self.view)
        name, existing = view.name, self.existing
        notice = Notice(SUCCESS, f'view "{name}" will be a temporary view')
        notices = (notice,) if self.becomes_temporary else ()
        if existing is None:
            descriptor = replace(view, oid=oid, version=1, storage_id=oid, colocation=FIRST_SET)
            return Decision({oid: descriptor}, notices)
        if self.if_not_exists:
            message = f'relation "{name}" already exists, skipping'
            return Decision(notices=(Notice(DuplicateTable.sqlstate, message),))
        if not self.replaces:
            raise DuplicateTable(f'relation "{name}" already exists')
        if existing.kind != "view" or existing.name != name:
            raise WrongObjectType(f'"{name}" is not a view')
        defaults = {column.name: column.default for column in existing.columns}
        columns = tuple(
            replace(column, default=defaults.get(column.name)) for column in view.columns
        )
        descriptor = replace(existing, columns=columns, view=view.view, hints=view.hints)
        return Decision(
            {descriptor.oid: replace(descriptor, version=existing.version + 1)}, notices
        )


def dependent_views(
    tables: Iterable[Table | None], dropped: Collection[Table]
) -> list[tuple[Table, Table]]:
    """Return the views that depend on `dropped`, transitively, each with the relation it reads."""
    views = [table for table in tables if table is not None and table.view is not None]
    seen_oids = {table.oid for table in dropped}
    dependents: list[tuple[Table, Table]] = []
    queue = list(dropped)
    for read in queue:  # The list grows during the loop.
        for view in views:
            assert view.view is not None
            if view.oid not in seen_oids and any(
                table.oid == read.oid for table in view.view.tables
            ):
                seen_oids.add(view.oid)
                dependents.append((view, read))
                queue.append(view)
    return dependents


def views_using_column(tables: Iterable[Table | None], table: Table, column: int) -> list[Table]:
    """Return the views that read a column, by its number."""
    return [
        reader
        for reader in tables
        if reader is not None
        and reader.view is not None
        and any(seen.oid == table.oid and column in seen.used for seen in reader.view.tables)
    ]


def check_column_renamable(tables: Iterable[Table], table: Table, column: int) -> None:
    """Refuse a new name for a column that a stored query reads from a function's result."""
    for reader in tables:
        queries = [query for policy in reader.security.policies for query in policy.queries]
        for seen in (read for query in (reader.view, *queries) if query for read in query.tables):
            if (seen.schema, seen.oid) == (RETURNED, table.oid) and column in seen.used:
                raise AbsentFeature(
                    "renaming a column that a view or policy reads through a function"
                    " is not supported",
                    detail=f"{reader.kind} {reader.name} depends on the column",
                    hint="Drop the view or policy, and create it again afterwards.",
                )
