"""Puts new relations into homes, and marks the local tables that tables in homes reference."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from phantomdb.control.catalog.decisions import Change, Decision
from phantomdb.control.catalog.descriptors import Table
from phantomdb.control.catalog.foreign_keys import TEMPORARY
from phantomdb.control.catalog.sharding import Reference, Sharding


@dataclass(frozen=True, slots=True)
class WithResidents:
    """Wraps a change that may create tables, sequences or foreign keys in one schema."""

    change: Change
    related: tuple[Table, ...]
    #: The home of that schema, or else of its database.
    schema_home: int | None

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: those of the wrapped change."""
        return self.change.oids_needed

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises as the wrapped change does."""
        decision = self.change.decide(numbers)
        objects = dict(decision.objects)
        for table in map(objects.get, numbers):
            # The hidden table of a rewrite has a new OID, but names rows that exist.
            if not isinstance(table, Table) or table.storage_id not in numbers:
                continue
            # A search index gets shards of its own.
            if self.schema_home and table.view is None and table.search_mapping is None:
                objects[table.oid] = replace(table, distribution=Sharding(0, self.schema_home, 1))
        return with_marked_parents(replace(decision, objects=objects), self.related)


def with_marked_parents(decision: Decision, related: Iterable[Table]) -> Decision:
    """Extend a decision to the local tables that gain a referencing table in a home.

    The writers of the referencing table then lock proxies, stand-ins for the referenced rows, in
    their own group, and need no commit across groups. `related` has the tables as they were before
    the decision.
    """
    before = {table.oid: table for table in related}
    parents: set[int] = set()
    for oid, table in decision.objects.items():
        if not isinstance(table, Table):
            continue
        parents |= _parents_from_home(table) - _parents_from_home(before.get(oid))
        if oid in before and before[oid].sharding:
            # The table may become local while its children stay in their homes.
            children = (
                decision.objects.get(child_oid, before.get(child_oid))
                for child_oid in table.referenced_by
            )
            if any(isinstance(child, Table) and child.home for child in children):
                parents.add(oid)

    objects = dict(decision.objects)
    for oid in sorted(parents & before.keys()):
        old = before[oid]
        parent = objects.get(oid, replace(old, version=old.version + 1))
        if isinstance(parent, Table) and _may_mark(parent):
            objects[oid] = replace(parent, distribution=Reference(is_implied=True))
    return replace(decision, objects=objects)


def _parents_from_home(table: Table | None) -> set[int]:
    return {key.parent for key in table.foreign_keys} if table and table.home else set()


def _may_mark(table: Table) -> bool:
    has_inheritance = table.inheritance.parents or table.inheritance.children
    has_family = table.partitioning or table.partition or has_inheritance
    return table.distribution is None and not has_family and not table.schema.startswith(TEMPORARY)
