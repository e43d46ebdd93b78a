"""Descriptors of cluster-wide objects: roles and databases.

`rust_core/sql/catalog/src/objects/roles` reads the same bytes.
"""

from collections.abc import Sequence
from dataclasses import astuple, dataclass, replace
from enum import IntFlag
from typing import Any

import cbor2

from phantomdb.control.catalog.keys import FIRST_SET
from phantomdb.control.catalog.locales import Collation, UserCollation
from phantomdb.control.catalog.roles.access import Access

#: A role descriptor's format and kind, and the schema in which role names are stored.
FORMAT, KIND, SCHEMA = 1, 8, "pg_authid"
#: The kind of a database's descriptor.
DATABASE = 10


class Attribute(IntFlag):
    """A role's attributes, which are not inherited."""

    SUPERUSER = 1
    INHERIT = 2
    CREATEROLE = 4
    CREATEDB = 8
    LOGIN = 16
    REPLICATION = 32
    BYPASSRLS = 64


@dataclass(frozen=True, slots=True)
class Membership:
    """A membership in the role with this OID."""

    role: int
    is_admin: bool
    grantor: int
    #: WITH INHERIT. Without it, the member's attribute decides.
    inherits: bool | None = None
    #: WITH SET, which is true by default.
    may_set: bool | None = None

    def write(self) -> tuple[Any, ...]:
        """Return the stored form."""
        fields = astuple(self)
        while fields[-1] is None:
            fields = fields[:-1]
        return fields


@dataclass(frozen=True, slots=True)
class Role:
    """A role. Version 0 is a built-in role that has never been changed."""

    oid: int
    version: int
    name: str
    attributes: Attribute = Attribute.INHERIT
    connection_limit: int = -1
    #: Microseconds since 2000-01-01 UTC.
    valid_until: int | None = None
    password: str | None = None
    comment: str | None = None
    member_of: tuple[Membership, ...] = ()
    settings: tuple[tuple[str, str], ...] = ()

    def has(self, attribute: Attribute) -> bool:
        """Return whether the role itself has an attribute."""
        return attribute in self.attributes

    def encode(self) -> bytes:
        """Return the descriptor as CBOR."""
        head = [FORMAT, self.oid, self.version, 0, FIRST_SET, KIND, SCHEMA, self.name]
        options = [int(self.attributes), self.connection_limit, self.valid_until]
        members = [membership.write() for membership in self.member_of]
        settings = [list(setting) for setting in self.settings]
        return cbor2.dumps([*head, *options, self.password, self.comment, members, settings])

    @classmethod
    def decode(cls, encoded: bytes) -> Role:
        """Decode a descriptor, ignoring fields that a newer release has appended."""
        _, oid, version, _, _, _, _, name, *rest = cbor2.loads(encoded)[:15]
        attributes, connection_limit, valid_until, password, comment, members, settings = rest
        return cls(
            oid,
            version,
            name,
            Attribute(attributes),
            connection_limit,
            valid_until,
            password,
            comment,
            tuple(Membership(*member[:5]) for member in members),
            tuple((setting, value) for setting, value in settings),
        )


@dataclass(frozen=True, slots=True)
class DefaultAccess:
    """The grants on the objects of a `kind` that a role creates in a schema; 0 is any schema."""

    oid: int
    schema: int
    kind: str
    access: Access


@dataclass(frozen=True, slots=True)
class Publication:
    """A set of tables whose changes replication slots can send."""

    oid: int
    name: str
    owner: int
    has_all_tables: bool
    #: The initials of the published commands.
    actions: str = "IUDT"
    is_via_root: bool = False
    #: The OIDs of its tables and schemas, in order, each paired with the OID of its membership.
    #: Dropping an object leaves its entry, since OIDs are not reused.
    tables: tuple[tuple[int, int], ...] = ()
    schemas: tuple[tuple[int, int], ...] = ()

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Publication:
        """Decode the stored form."""
        tables, schemas = (tuple(map(tuple, field)) for field in fields[6:8])
        return replace(cls(*fields[:6]), tables=tables, schemas=schemas)


@dataclass(frozen=True, slots=True)
class Database:
    """A database."""

    oid: int
    version: int
    name: str
    comment: str | None
    access: Access
    #: The initial settings of sessions: the role, or 0 for all, then the name and the value.
    settings: tuple[tuple[int, str, str], ...] = ()
    default_access: tuple[DefaultAccess, ...] = ()
    #: The set that holds its new tables, unless their schemas have homes.
    home: int | None = None
    publications: tuple[Publication, ...] = ()
    #: The home that it was created with, which keeps its advisory locks and idempotency keys.
    first_home: int | None = None
    #: The stored form of its default collation.
    collation: str = "default"
    collations: tuple[UserCollation, ...] = ()
    is_template: bool = False
    allows_connections: bool = True

    def encode(self) -> bytes:
        """Return the descriptor as CBOR."""
        head = [FORMAT, self.oid, self.version, 0, FIRST_SET, DATABASE, "", self.name]
        defaults = [
            [default.oid, default.schema, default.kind, default.access.write()]
            for default in self.default_access
        ]
        publications = [astuple(publication) for publication in self.publications]
        later: list[object] = [self.home, publications, self.first_home]
        has_options = self.is_template or not self.allows_connections
        if has_options or self.collations or self.collation != "default":
            created = [
                (collation.collation.stored(), collation.owner, collation.comment)
                for collation in self.collations
            ]
            later.append([self.collation, created])
        if has_options:
            later.append([self.is_template, self.allows_connections])
        while later and not later[-1]:
            later.pop()
        more = [self.settings, defaults] if self.settings or defaults or later else []
        return cbor2.dumps([*head, self.comment, self.access.write(), *more, *later])

    @classmethod
    def decode(cls, encoded: bytes) -> Database:
        """Decode a descriptor, ignoring fields that a newer release has appended."""
        _, oid, version, _, _, _, _, name, comment, access, *more = cbor2.loads(encoded)[:17]
        settings, stored, *later = more or [(), ()]
        collation, created = later[3] if later[3:] else ("default", ())
        defaults = tuple(
            DefaultAccess(default[0], default[1], default[2], Access.read(default[3]))
            for default in stored
        )
        return cls(
            oid,
            version,
            name,
            comment,
            Access.read(access),
            tuple(map(tuple, settings)),
            defaults,
            later[0] if later else None,
            tuple(map(Publication.read, later[1])) if later[1:] else (),
            later[2] if later[2:] else None,
            collation,
            tuple(
                UserCollation(Collation.read(definition[0]), *definition[1:3])
                for definition in created
            ),
            *(later[4] if later[4:] else ()),
        )
