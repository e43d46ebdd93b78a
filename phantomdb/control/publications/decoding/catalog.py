"""The published tables of some databases, as of a timestamp that moves forward.

`rust_core/sql/catalog/src/objects/publication.rs` applies the same rules to the present catalog.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cache, partial

from phantomdb.base.oids import FIRST_USER_OID, shown_type_oid
from phantomdb.control.catalog.descriptors import (
    DOMAIN,
    Column,
    Descriptor,
    Namespace,
    Table,
    UserType,
    decode_any,
)
from phantomdb.control.catalog.keys import FORMER_TABLES, TABLES
from phantomdb.control.catalog.namespaces import PUBLIC, PUBLIC_OID
from phantomdb.control.catalog.publishing import UNLOGGED
from phantomdb.control.catalog.roles.descriptor import Database, Publication
from phantomdb.control.catalog.statements.publications import is_publishable
from phantomdb.control.publications.decoding.source import Source
from phantomdb.control.publications.decoding.tables import Published, Target

_FIRST_DATABASE = 5
_NAME_BYTES = 63


def _split_schema(stored: str) -> tuple[int, str]:
    """Split a stored schema name into its database and its own name."""
    name, _, database = stored.partition("\x01")
    return int(database or _FIRST_DATABASE), name


class Catalog:
    """The published tables as of `at`. The owner applies the result of `advance` to `published`."""

    def __init__(self, source: Source, databases: Collection[int], at: int) -> None:
        self.databases = databases
        self.at = at
        self._type_names = cache(source.type_names)
        self._oids: dict[bytes, int] = {}
        self._objects: dict[int, Descriptor] = {}
        self._encoded: dict[int, bytes] = {}
        self._schemas: dict[tuple[int, str], int] = {}
        #: Each database's publications, with the OIDs of their tables and schemas.
        self._publications: dict[int, list[tuple[Publication, set[int]]]] = {}
        #: The former descriptor of each table that the last commit has altered.
        self.altered: dict[int, Table] = {}

        rows = (
            row
            for relation in (FORMER_TABLES, TABLES)
            for row in source.system_rows(relation, None, at)
        )
        tables = self.advance({key: row for _, key, row in rows})
        self.published = {oid: table for oid, table in tables.items() if table}

    def publication_names(self) -> set[tuple[int, str]]:
        """Return the database and the name of each publication."""
        return {
            (oid, publication.name)
            for oid, publications in self._publications.items()
            for publication, _ in publications
        }

    def advance(self, rows: Mapping[bytes, bytes]) -> dict[int, Published | None]:
        """Apply one commit's descriptors. Returns the state of each table that it may concern."""
        changed: list[Descriptor] = []
        self.altered = {}
        for key, row in rows.items():
            if old := self._objects.pop(self._oids.pop(key, 0), None):
                del self._encoded[old.oid]
                changed.append(old)
                if isinstance(old, Table):
                    self.altered[old.oid] = old
            if row and self._is_relevant(new := decode_any(row)):
                self._oids[key] = new.oid
                self._objects[new.oid] = new
                self._encoded[new.oid] = row
                changed.append(new)

        if not all(isinstance(descriptor, Table) for descriptor in changed):
            self._index()
            changed += self._objects.values()
        oids = {
            oid
            for descriptor in changed
            if isinstance(descriptor, Table)
            for oid in self._tree(descriptor.oid)
        }
        return {oid: self._describe(oid) for oid in sorted(oids)}

    def _is_relevant(self, descriptor: Descriptor) -> bool:
        match descriptor:
            case Database(oid=oid):
                return oid in self.databases
            case Table(kind="table", schema=name) | UserType(schema=name) | Namespace(name=name):
                database, schema = _split_schema(name)
                return database in self.databases and is_publishable(schema)
        return False

    def _index(self) -> None:
        objects = self._objects.values()
        self._schemas = {
            _split_schema(namespace.name): namespace.oid
            for namespace in objects
            if isinstance(namespace, Namespace)
        }
        self._schemas |= {(database, PUBLIC): PUBLIC_OID for database in self.databases}
        self._publications = {
            database.oid: [
                (publication, {*dict(publication.tables), *dict(publication.schemas)})
                for publication in database.publications
            ]
            for database in objects
            if isinstance(database, Database)
        }

    def _tree(self, oid: int) -> Iterator[int]:
        yield oid
        if isinstance(table := self._objects.get(oid), Table):
            for partition in table.partitions:
                yield from self._tree(partition)

    def _lineage(self, oid: int) -> Iterator[Table]:
        while isinstance(table := self._objects.get(oid), Table):
            yield replace(table, schema=_split_schema(table.schema)[1])
            oid = table.partition[0] if table.partition else 0

    def _describe(self, oid: int) -> Published | None:
        table = self._objects.get(oid)
        if not isinstance(table, Table) or table.partitioning:
            return None
        database, _ = _split_schema(table.schema)
        lineage = list(self._lineage(oid))
        oids_by_level = [
            {level.oid, self._schemas.get((database, level.schema))} for level in lineage
        ]

        routes = []
        for publication, members in self._publications.get(database, ()):
            if levels := [
                at
                for at, level_oids in enumerate(oids_by_level)
                if publication.has_all_tables or level_oids & members
            ]:
                level = levels[-1] if publication.is_via_root else 0
                if UNLOGGED not in table.hints or oid in members:
                    routes.append((publication.name, level, publication.actions))
                elif level and "T" in publication.actions:
                    routes.append(
                        (publication.name, level, "T")
                    )  # Its root's TRUNCATE is still sent.
        if not routes:
            return None

        type_name = partial(self._type_name, database)
        levels = sorted({level for _, level, _ in routes})
        targets = tuple(Target.of(lineage, level, routes, type_name) for level in levels)
        types = tuple(
            self._encoded[type_oid] for type_oid in sorted(set(self._types_in(table.columns)))
        )
        return Published(database, table, self._encoded[oid], types, targets)

    def _user_type(self, oid: int) -> UserType | None:
        # The OID of an array type is that of its elements with the lowest bit set.
        descriptor = self._objects.get(oid & ~1) if oid >= FIRST_USER_OID else None
        return descriptor if isinstance(descriptor, UserType) else None

    def _types_in(self, columns: Iterable[Column]) -> Iterator[int]:
        for column in columns:
            if user_type := self._user_type(column.type_oid):
                yield user_type.oid
                yield from self._types_in(user_type.columns)

    def _type_name(self, database: int, oid: int) -> tuple[str, str]:
        """Return a type's schema and name. A domain has those of its base type."""
        if user_type := self._user_type(oid):
            if user_type.kind == DOMAIN and user_type.oid == oid:
                return self._type_name(database, shown_type_oid(user_type.columns[0].type_oid))
            array_name = f"_{user_type.name}".encode()[:_NAME_BYTES].decode(errors="ignore")
            return _split_schema(user_type.schema)[
                1
            ], user_type.name if user_type.oid == oid else array_name
        if oid not in self._type_names(database):
            self._type_names.cache_clear()  # Its extension may be new.
        return self._type_names(database).get(oid, ("pg_catalog", "unknown"))
