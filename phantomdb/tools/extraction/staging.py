"""Loads tables so that default privileges never open them to other roles.

A dump only grants, so a private table would be open to the readers of all new tables. The tables
are therefore loaded into schemas that no other role can use. One transaction then revokes the added
rights, and moves the tables to their places.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from string.templatelib import Template
from typing import NamedTuple

from phantomdb.base.quoting import quote_identifier
from phantomdb.base.sql_templates import identifiers, join
from phantomdb.tools.extraction import grants
from phantomdb.tools.extraction.transfer import Connection, Server, Transfer, discarded_on_failure

_DEFAULTS = """
    SELECT 1 FROM pg_default_acl
    WHERE pg_get_userbyid(defaclrole) = current_user AND defaclobjtype IN ('r', 'S')"""


class Relation(NamedTuple):
    """A `TABLE`, `INDEX` or `SEQUENCE`."""

    oid: int
    schema: str
    name: str
    kind: str


def has_default_privileges(target: Server) -> bool:
    """Whether new tables or sequences of the restoring role may get grants."""
    with target.session() as db:
        return bool(db.execute(_DEFAULTS).fetchall())


@dataclass(slots=True)
class Staging:
    """The private schemas of one restore. Methods raise `PhantomError`."""

    target: Server
    #: The random start of the private schemas' names.
    prefix: str
    #: The private schema that stands in for each real one.
    _schemas: dict[str, str] = field(default_factory=dict)
    #: The rights that each table and sequence has in the backup.
    _granted: dict[Relation, grants.Grants] = field(default_factory=dict)
    _owners: set[str] = field(default_factory=set)

    def prepare(self, source: Connection, relations: Sequence[Relation]) -> None:
        """Move the tables of the temporary node into the private schemas, before their dump."""
        for number, schema in enumerate(sorted({relation.schema for relation in relations})):
            self._schemas[schema] = f"{self.prefix}_{number}"
            source.execute(t"CREATE SCHEMA {self._schemas[schema]:i}")
        for table in (relation for relation in relations if relation.kind == "TABLE"):
            [(owner,)] = source.execute(
                t"SELECT pg_get_userbyid(relowner)::text FROM pg_class WHERE oid = {table.oid}::oid"
            )
            self._owners.add(owner)
            staged = self._schemas[table.schema]
            source.execute(t"ALTER TABLE {table.schema:i}.{table.name:i} SET SCHEMA {staged:i}")
        for relation in (relation for relation in relations if relation.kind != "INDEX"):
            self._granted[relation] = grants.read(source, self._staged_name(relation))

    def load(self, transfer: Transfer, moves: Sequence[Template]) -> None:
        """Load the dump, and publish its tables with the rights of the backup.

        The statements `moves` run in the same transaction, once the tables have their names.
        """
        drop = t"DROP SCHEMA IF EXISTS {identifiers(self._schemas.values()):q} CASCADE"
        with discarded_on_failure(self.target, drop):
            self._create_schemas()
            transfer.load(self.target, "--single-transaction")
            with self.target.session() as db:
                db.execute(join("; ", [*self._publishing(db), *moves, drop]))

    def _staged_name(self, relation: Relation) -> str:
        return quote_identifier(self._schemas[relation.schema], relation.name)

    def _create_schemas(self) -> None:
        with self.target.session() as db, db.transaction():
            db.execute("SET LOCAL citus.enable_schema_based_sharding = off")
            for schema in self._schemas.values():
                db.execute(t"CREATE SCHEMA {schema:i}")
                items = db.execute(t"""
                    SELECT item::text, pg_get_userbyid(nspowner)::text
                    FROM pg_namespace, unnest(nspacl) item WHERE nspname = {schema}""")
                for revoke in grants.revoke_statements(
                    grants.parse_without_owner(items), t"SCHEMA {schema:i}"
                ):
                    db.execute(revoke)
                # Only a superuser can give a table to a role that lacks this right.
                db.execute(t"GRANT CREATE ON SCHEMA {schema:i} TO {identifiers(self._owners):q}")

    def _publishing(self, db: Connection) -> list[Template]:
        revokes = []
        moves = []
        for relation, granted in self._granted.items():
            name = self._staged_name(relation)
            subject = t"{Template(relation.kind):q} {Template(name):q}"
            revokes += grants.revoke_statements(grants.read(db, name) - granted, subject)
            if relation.kind == "TABLE":  # Its indexes and sequences move with it.
                moves.append(t"ALTER {subject:q} SET SCHEMA {relation.schema:i}")
        return revokes + moves
