"""The result of a schema change, and the errors that all changes share.

Each change has `oids_needed`, the count of fresh OIDs that it needs, and `decide(numbers)`,
which takes those OIDs and returns a `Decision`.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar, NamedTuple, Protocol

from phantomdb.base.errors import AbsentFeature, Notice, PhantomError
from phantomdb.control.catalog.descriptors import Descriptor

#: The SQLSTATE of a plain notice.
SUCCESS = "00000"
#: The SQLSTATE of a warning.
WARNING = "01000"


class DuplicateTable(PhantomError, sqlstate="42P07"):
    """A relation with that name already exists."""


class UndefinedTable(PhantomError, sqlstate="42P01"):
    """No relation has that name."""


class UndefinedObject(PhantomError, sqlstate="42704"):
    """No object of that kind has that name."""


class UndefinedColumn(PhantomError, sqlstate="42703"):
    """The table has no column of that name."""


class WrongObjectType(PhantomError, sqlstate="42809"):
    """The name belongs to another kind of object."""


class DuplicateColumn(PhantomError, sqlstate="42701"):
    """The table has a column of that name."""


class DuplicateObject(PhantomError, sqlstate="42710"):
    """The table has a constraint of that name."""


class InvalidSyntax(PhantomError, sqlstate="42601"):
    """The action does not apply to this kind of column."""


class InvalidDefinition(PhantomError, sqlstate="42P16"):
    """The table definition is invalid."""


class InvalidObjectDefinition(PhantomError, sqlstate="42P17"):
    """The definition of an object other than a table is invalid."""


class DependentObjectsExist(PhantomError, sqlstate="2BP01"):
    """Other objects depend on the one being dropped."""


class TemplateCopy(NamedTuple):
    """The data that the new database with this OID takes from its template."""

    database: int
    #: The OID of each table that stores rows, and that of its copy.
    tables: Sequence[tuple[int, int]]
    #: The OID of each new sequence, its `last_value` and its `is_called`.
    sequences: Sequence[tuple[int, int, bool]]


@dataclass(frozen=True, slots=True)
class Decision:
    """New descriptors by OID (`None` for a dropped object), and notices for the client.

    It is itself a change that needs no OIDs.
    """

    oids_needed: ClassVar[int] = 0

    objects: dict[int, Descriptor | None] = field(default_factory=dict)
    notices: tuple[Notice, ...] = ()
    #: The statements that then run in the same transaction, after those that the binder wrote.
    steps: tuple[str, ...] = ()
    #: The OID and name of a database that must have no sessions or prepared transactions.
    unused_database: tuple[int, str] | None = None
    #: The role in whose name the sessions of `unused_database` are terminated, if they are.
    terminating_role: str | None = None
    template: TemplateCopy | None = None

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return itself."""
        assert not numbers
        return self


class Change(Protocol):
    """A schema change."""

    @property
    def oids_needed(self) -> int:
        """The number of fresh OIDs needed."""

    def decide(self, numbers: Sequence[int], /) -> Decision:
        """Return the new descriptors."""


def updated(*changed: Descriptor) -> Decision:
    """Return the decision to write descriptors as the next versions of their objects."""
    return Decision(
        {
            descriptor.oid: replace(descriptor, version=descriptor.version + 1)
            for descriptor in changed
        }
    )


def unsupported(what: str, *, hint: str = "") -> AbsentFeature:
    """Return the error for an absent feature."""
    return AbsentFeature(f"{what} is not supported", hint=hint)


def skipped(message: str) -> Notice:
    """Return the notice for an IF EXISTS that found nothing."""
    return Notice(SUCCESS, f"{message}, skipping")


@dataclass(frozen=True, slots=True)
class CascadeNotice(Notice):
    """The notice that lists the objects dropped by CASCADE."""

    dropped: tuple[str, ...] = ()


def cascaded(dropped: Sequence[str]) -> list[Notice]:
    """Return the notice that lists the objects dropped by CASCADE."""
    named = [f"drop cascades to {description}" for description in dropped]
    if len(named) <= 1:
        return [CascadeNotice(SUCCESS, message, dropped=tuple(dropped)) for message in named]
    message = f"drop cascades to {len(named)} other objects"
    return [CascadeNotice(SUCCESS, message, detail="\n".join(named), dropped=tuple(dropped))]
