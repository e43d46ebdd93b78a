"""Loads tables so that default privileges never open them to other roles.

A dump only grants, so a private table would be open to the readers of all new tables. The tables
are therefore loaded into schemas that no other role can use. One transaction then revokes the added
rights, and moves the tables to their places.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from phantomdb.base.quoting import quote_identifier
from phantomdb.tools.extraction import grants
from phantomdb.tools.extraction.transfer import Connection, Server, Transfer, discarded_on_failure

_DEFAULTS = """
    SELECT 1 FROM pg_default_acl
    WHERE pg_get_userbyid(defaclrole) = current_user AND defaclobjtype IN ('r', 'S')"""
_SCHEMA_ITEMS = """
    SELECT item::text, pg_get_userbyid(nspowner)::text
    FROM pg_namespace, unnest(nspacl) item WHERE nspname = $1"""
_OWNER = "SELECT pg_get_userbyid(relowner)::text FROM pg_class WHERE oid = to_regclass($1)"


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
    #: A random name that needs no quotes.
    prefix: str
    #: The private schema that stands in for each real one.
    _schemas: dict[str, str] = field(default_factory=dict)
    #: The rights that each table and sequence has in the backup.
    _granted: dict[Relation, grants.Grants] = field(default_factory=dict)
    _owners: set[str] = field(default_factory=set)

    def prepare(self, source: Connection, relations: Sequence[Relation]) -> None:
        """Move the tables of the temporary node into the private schemas, before their dump."""
        for number, schema in enumerate(sorted({it.schema for it in relations})):
            self._schemas[schema] = f"{self.prefix}_{number}"
            source.execute(f"CREATE SCHEMA {self._schemas[schema]}")
        for table in (it for it in relations if it.kind == "TABLE"):
            name = quote_identifier(table.schema, table.name)
            self._owners.update(owner for (owner,) in source.execute(_OWNER, [name]))
            source.execute(f"ALTER TABLE {name} SET SCHEMA {self._schemas[table.schema]}")
        for relation in (it for it in relations if it.kind != "INDEX"):
            self._granted[relation] = grants.read(source, self._staged_name(relation))

    def load(self, transfer: Transfer, moves: Sequence[str]) -> None:
        """Load the dump, and publish its tables with the rights of the backup.

        The statements `moves` run in the same transaction, once the tables have their names.
        """
        drop = f"DROP SCHEMA IF EXISTS {', '.join(self._schemas.values())} CASCADE"
        with discarded_on_failure(self.target, drop):
            self._create_schemas()
            transfer.load(self.target, "--single-transaction")
            with self.target.session() as db:
                db.execute("; ".join([*self._publishing(db), *moves, drop]))

    def _staged_name(self, relation: Relation) -> str:
        return quote_identifier(self._schemas[relation.schema], relation.name)

    def _create_schemas(self) -> None:
        with self.target.session() as db, db.transaction():
            db.execute("SET LOCAL citus.enable_schema_based_sharding = off")
            for schema in self._schemas.values():
                db.execute(f"CREATE SCHEMA {schema}")
                added = grants.of_others(db.execute(_SCHEMA_ITEMS, [schema]))
                for revoke in grants.revoking(added, f"SCHEMA {schema}"):
                    db.execute(revoke)
                # Only a superuser can give a table to a role that lacks this right.
                owners = ", ".join(map(quote_identifier, self._owners))
                db.execute(f"GRANT CREATE ON SCHEMA {schema} TO {owners}")

    def _publishing(self, db: Connection) -> list[str]:
        revokes = []
        moves = []
        for relation, kept in self._granted.items():
            name = self._staged_name(relation)
            revokes += grants.revoking(grants.read(db, name) - kept, f"{relation.kind} {name}")
            if relation.kind == "TABLE":  # Its indexes and sequences move with it.
                moves.append(f"ALTER TABLE {name} SET SCHEMA {quote_identifier(relation.schema)}")
        return revokes + moves
