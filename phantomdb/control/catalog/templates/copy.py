"""Decides the descriptors of a database's copy, and names the data that the core adds."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from phantomdb.control.catalog.decisions import Decision, TemplateCopy
from phantomdb.control.catalog.descriptors import Descriptor, Namespace, Table
from phantomdb.control.catalog.roles.databases import CreateDatabase
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.control.catalog.sharding import Sharding
from phantomdb.control.catalog.templates.renumbering import Content, Renumbering


@dataclass(frozen=True, slots=True)
class CopyDatabase:
    """CREATE DATABASE with the `objects` of a template. It needs `positions` before `decide`.

    Tables stay in the groups of their originals, except those in the template's own home.
    """

    creation: CreateDatabase
    template: Database
    objects: tuple[Content, ...]
    #: Whether the statement's own session is connected to the template.
    is_from_inside: bool
    #: `last_value` and `is_called` of the template's sequences, by OID.
    positions: Mapping[int, tuple[int, bool]] = field(default_factory=dict)
    #: The set that takes the place of the template's home.
    home: int | None = None

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one for the database, and those of its contents."""
        return 1 + Renumbering.oids_needed(self.objects)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors."""
        new = Renumbering(self.objects, numbers[1:])
        database = self._database(numbers[0], new)
        objects: dict[int, Descriptor | None] = {database.oid: database}
        objects |= {
            new.oid(original.oid): self._in_new_home(new.copy(original))
            for original in self.objects
        }

        tables = [
            (table.oid, new.oid(table.oid))
            for table in self.objects
            if isinstance(table, Table) and table.kind in {"table", "materialized view"}
        ]
        sequences = [(new.oid(oid), *position) for oid, position in self.positions.items()]
        return Decision(objects, template=TemplateCopy(database.oid, tables, sequences))

    def _database(self, oid: int, new: Renumbering) -> Database:
        """Return the new database. As in PostgreSQL, it has its own grants and settings."""

        def members(old: Sequence[tuple[int, int]]) -> tuple[tuple[int, int], ...]:
            return tuple(sorted((new.oid(member), membership) for member, membership in old))

        template = self.template
        defaults = (
            replace(default, schema=new.oid(default.schema)) for default in template.default_access
        )
        publications = (
            replace(
                publication,
                tables=members(publication.tables),
                schemas=members(publication.schemas),
            )
            for publication in template.publications
        )
        return replace(
            self.creation.database(oid),
            default_access=tuple(defaults),
            publications=tuple(publications),
            collations=template.collations,
            home=self.home or template.home,
            first_home=self.home or template.home,
        )

    def _in_new_home(self, copy: Content) -> Content:
        if self.home and isinstance(copy, Table) and copy.home == self.template.home:
            return replace(copy, distribution=Sharding(0, self.home, 1))
        if self.home and isinstance(copy, Namespace) and copy.home == self.template.home:
            return replace(copy, home=self.home)
        return copy
