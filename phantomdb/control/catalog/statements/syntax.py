"""The nodes of PostgreSQL's syntax tree that handlers read.

Names and numbers are those of `protobuf.rs` in the crate `pg_query`. Only the fields and the enum
members in use are declared. An omitted name is an empty string.
"""

from dataclasses import dataclass
from enum import Enum

from phantomdb.control.catalog.messages import SyntaxNode

#: The words of a Boolean option.
BOOLEANS = {"true": True, "on": True, "1": True, "false": False, "off": False, "0": False}


class ObjectType(Enum):
    """The kind of object that a statement names."""

    COLUMN = 7
    DATABASE = 10
    DOMAIN = 13
    EXTENSION = 16
    FUNCTION = 20
    INDEX = 21
    MATVIEW = 24
    PROCEDURE = 30
    PUBLICATION = 31
    ROLE = 34
    ROUTINE = 35
    SCHEMA = 37
    SEQUENCE = 38
    STATISTIC_EXT = 40
    TABCONSTRAINT = 41
    TABLE = 42
    TYPE = 50
    VIEW = 52

    @property
    def word(self) -> str:
        """Its name in messages."""
        return "materialized view" if self is ObjectType.MATVIEW else self.name.lower()


class DropBehavior(Enum):
    """RESTRICT or CASCADE."""

    RESTRICT = 1
    CASCADE = 2


class VariableSetKind(Enum):
    """The forms of SET and RESET that the binder accepts for roles and databases."""

    SET_VALUE = 1
    SET_DEFAULT = 2
    RESET = 5
    RESET_ALL = 6


class GrantTargetType(Enum):
    """The way in which a GRANT selects its objects."""

    OBJECT = 1
    ALL_IN_SCHEMA = 2
    DEFAULTS = 3


class RoleSpecType(Enum):
    """The keyword that specifies a role, or `CSTRING` for a name."""

    CSTRING = 1
    CURRENT_ROLE = 2
    CURRENT_USER = 3
    SESSION_USER = 4
    PUBLIC = 5


class RoleStmtType(Enum):
    """The second word of CREATE ROLE."""

    ROLE = 1
    USER = 2
    GROUP = 3


class AlterPublicationAction(Enum):
    """The change of a publication's objects. The statement that sets options has none."""

    UNDEFINED = 0
    ADD = 1
    DROP = 2
    SET = 3


class PublicationObjSpecType(Enum):
    """The kind of a published object."""

    TABLE = 1
    SCHEMA = 2


@dataclass(frozen=True, slots=True)
class PublicationObjSpec(SyntaxNode):
    """A published schema, or the place of a table, which the binder resolves."""

    pubobjtype: PublicationObjSpecType
    name: str


@dataclass(frozen=True, slots=True)
class String(SyntaxNode):
    """A name or a string literal."""

    sval: str


@dataclass(frozen=True, slots=True)
class Integer(SyntaxNode):
    """An integer of 32 bits."""

    ival: int


@dataclass(frozen=True, slots=True)
class Float(SyntaxNode):
    """Any other number, as written."""

    fval: str


@dataclass(frozen=True, slots=True)
class Boolean(SyntaxNode):
    """The value of an option such as LOGIN or NOLOGIN."""

    boolval: bool


@dataclass(frozen=True, slots=True)
class TypeName(SyntaxNode):
    """A bare word in WITH, which the grammar reads as a type."""

    names: tuple[String, ...]


@dataclass(frozen=True, slots=True)
class RoleSpec(SyntaxNode):
    """A role, by name or by keyword."""

    roletype: RoleSpecType
    rolename: str


@dataclass(frozen=True, slots=True)
class List(SyntaxNode):
    """A list of names or roles, or the parts of a qualified name."""

    items: tuple[String | RoleSpec, ...]

    @property
    def names(self) -> list[str]:
        """The items that are names."""
        return [item.sval for item in self.items if isinstance(item, String)]


@dataclass(frozen=True, slots=True)
class DefElem(SyntaxNode):
    """An option. `location` is its byte offset in the statement."""

    defname: str
    arg: String | Integer | Float | Boolean | List | TypeName | None
    location: int

    @property
    def word(self) -> str:
        """Its single value as text, whatever the syntax; empty for DEFAULT."""
        match self.arg:
            case String(text) | Float(text):
                return text
            case Integer(value) | Boolean(value):
                return str(value).lower()
            case TypeName(names):
                return ".".join(name.sval for name in names)
        return ""

    @property
    def names(self) -> list[str]:
        """The names that it lists."""
        return self.arg.names if isinstance(self.arg, List) else []

    @property
    def roles(self) -> list[RoleSpec]:
        """The roles that it lists."""
        items = self.arg.items if isinstance(self.arg, List) else ()
        return [spec for spec in items if isinstance(spec, RoleSpec)]


@dataclass(frozen=True, slots=True)
class AccessPriv(SyntaxNode):
    """A granted privilege or role."""

    priv_name: str
    cols: tuple[String, ...]


@dataclass(frozen=True, slots=True)
class GrantStmt(SyntaxNode):
    """GRANT or REVOKE. `objects` has only schemas and databases: the binder resolves the others."""

    is_grant: bool
    targtype: GrantTargetType
    objtype: ObjectType
    objects: tuple[String, ...]
    privileges: tuple[AccessPriv, ...]
    grantees: tuple[RoleSpec, ...]
    grant_option: bool
    grantor: RoleSpec | None
    behavior: DropBehavior


@dataclass(frozen=True, slots=True)
class VariableSetStmt(SyntaxNode):
    """A SET or RESET clause. The binder reads its value."""

    name: str
    kind: VariableSetKind

    @property
    def setting(self) -> str:
        """The name with its ASCII letters in lower case; empty for RESET ALL."""
        return self.name.encode().lower().decode()
