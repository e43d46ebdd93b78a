"""CREATE and ALTER of domains and composite types.

Both kinds are made of columns. They are renamed, moved and dropped like enum types.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from phantomdb.base.errors import AbsentFeature, Conflict
from phantomdb.control.catalog.decisions import Decision, DuplicateObject, UndefinedObject, skipped
from phantomdb.control.catalog.descriptors import (
    COMPOSITE_BITS,
    DOMAIN_BITS,
    Check,
    Column,
    Descriptor,
    Table,
    UserType,
)
from phantomdb.control.catalog.enumerations import check_name_free, user_type_of


@dataclass(frozen=True, slots=True)
class CreateOfColumns:
    """CREATE DOMAIN or CREATE TYPE .. AS (..). The OID of `made` has only the bits of its kind.

    `taken` has the objects that already use the name.
    """

    made: UserType
    taken: tuple[Descriptor | None, ...]

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one per constraint, and three to find an even-odd pair for the type."""
        return 3 + len(self.made.checks)

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptor. Raises `DuplicateObject`."""
        check_name_free(self.made.name, self.taken)
        oid = self.made.oid | (numbers[0] + numbers[0] % 2)
        numbered = zip(self.made.checks, numbers[3:], strict=True)
        checks = tuple(replace(check, oid=number) for check, number in numbered)
        return Decision({oid: replace(self.made, oid=oid, checks=checks)})


def create_composite(
    schema: str, name: str, columns: tuple[Column, ...], taken: tuple[Descriptor | None, ...]
) -> CreateOfColumns:
    """CREATE TYPE .. AS (..)."""
    return CreateOfColumns(UserType(COMPOSITE_BITS, 1, schema, name, (), columns=columns), taken)


def create_domain(
    schema: str,
    name: str,
    base: Column,
    checks: tuple[Check, ...],
    taken: tuple[Descriptor | None, ...],
) -> CreateOfColumns:
    """CREATE DOMAIN."""
    made = UserType(DOMAIN_BITS, 1, schema, name, (), columns=(base,), checks=checks)
    return CreateOfColumns(made, taken)


@dataclass(frozen=True, slots=True)
class SetDefault:
    """SET DEFAULT, or DROP DEFAULT."""

    text: str | None


@dataclass(frozen=True, slots=True)
class SetNotNull:
    """SET NOT NULL, or DROP NOT NULL."""

    is_set: bool


@dataclass(frozen=True, slots=True)
class AddCheck:
    """ADD CONSTRAINT. The constraint has no OID yet."""

    check: Check


@dataclass(frozen=True, slots=True)
class DropCheck:
    """DROP CONSTRAINT."""

    name: str
    if_exists: bool


@dataclass(frozen=True, slots=True)
class ValidateCheck:
    """VALIDATE CONSTRAINT."""

    name: str


@dataclass(frozen=True, slots=True)
class RenameCheck:
    """RENAME CONSTRAINT."""

    name: str
    new: str


@dataclass(frozen=True, slots=True)
class CommentCheck:
    """COMMENT ON CONSTRAINT. An empty text removes the comment."""

    name: str
    text: str


@dataclass(frozen=True, slots=True)
class AlterDomain:
    """ALTER DOMAIN.

    The tables in `related` that use the domain get new versions, so that their writers see the
    new rules. The core then checks their rows.
    """

    name: str
    action: (
        SetDefault | SetNotNull | AddCheck | DropCheck | ValidateCheck | RenameCheck | CommentCheck
    )
    existing: UserType
    related: tuple[Table, ...]
    #: The types that are made of the domain.
    types: tuple[UserType, ...] = ()

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one for a new constraint."""
        return int(isinstance(self.action, AddCheck))

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedObject`."""
        domain, action = self.existing, self.action
        names = {check.name for check in domain.checks}
        if isinstance(action, DropCheck | ValidateCheck) and action.name not in names:
            message = f'constraint "{action.name}" of domain "{self.name}" does not exist'
            if not (isinstance(action, DropCheck) and action.if_exists):
                raise UndefinedObject(message)
            return Decision(notices=(skipped(message),))
        if isinstance(action, RenameCheck | CommentCheck) and action.name not in names:
            message = f'constraint "{action.name}" for domain {self.name} does not exist'
            raise UndefinedObject(message)
        if isinstance(action, RenameCheck) and action.new in names:
            message = f'constraint "{action.new}" for domain {self.name} already exists'
            raise DuplicateObject(message)
        holders = {domain.oid, *(user_type.oid for user_type in self.types)}
        using_tables = (
            table
            for table in self.related
            if any(user_type_of(column) in holders for column in table.columns)
        )
        changed: list[Table | UserType] = [self._altered_domain(numbers), *using_tables]
        return Decision(
            {
                descriptor.oid: replace(descriptor, version=descriptor.version + 1)
                for descriptor in changed
            }
        )

    def _altered_domain(self, numbers: Sequence[int]) -> UserType:
        [base], checks = self.existing.columns, self.existing.checks
        match self.action:
            case SetDefault(text):
                base = replace(base, default=text)
            case SetNotNull(is_set):
                base = replace(base, not_null=is_set)
            case AddCheck(check):
                checks = (*checks, replace(check, oid=numbers[0]))
            case DropCheck(name):
                checks = tuple(check for check in checks if check.name != name)
            case RenameCheck(name, new):
                checks = tuple(
                    replace(check, name=new) if check.name == name else check for check in checks
                )
            case CommentCheck(name, text):
                checks = tuple(
                    replace(check, comment=text or None) if check.name == name else check
                    for check in checks
                )
            case ValidateCheck(name):
                checks = tuple(
                    replace(check, is_not_valid=False) if check.name == name else check
                    for check in checks
                )
        return replace(self.existing, columns=(base,), checks=checks)


@dataclass(frozen=True, slots=True)
class SetAttributes:
    """ALTER TYPE of a composite type's attributes. The core made `new` from `old`."""

    existing: UserType
    old: tuple[Column, ...]
    new: tuple[Column, ...]
    related: tuple[Table, ...]
    oids_needed = 0

    def decide(self, _numbers: Sequence[int]) -> Decision:
        """Return the new descriptor. Raises `Conflict` and `NotSupported`."""
        composite = self.existing
        if composite.columns != self.old:
            raise Conflict(f'type "{composite.name}" was altered concurrently')
        if self.related:
            user = self.related[0].name
            raise AbsentFeature(f'cannot alter type "{composite.name}" because "{user}" uses it')
        return Decision(
            {composite.oid: replace(composite, columns=self.new, version=composite.version + 1)}
        )
