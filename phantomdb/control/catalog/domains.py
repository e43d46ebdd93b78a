"""CREATE and ALTER of domains and composite types.

Both kinds are made of columns. They are renamed, moved and dropped like enum types.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from phantomdb.base.errors import Conflict, NotSupported
from phantomdb.control.catalog.decisions import Decision, UndefinedObject, skipped
from phantomdb.control.catalog.descriptors import (
    COMPOSITE_BITS,
    DOMAIN_BITS,
    Check,
    Column,
    Descriptor,
    Enumeration,
    Table,
)
from phantomdb.control.catalog.enumerations import check_name_free


@dataclass(frozen=True, slots=True)
class CreateOfColumns:
    """CREATE DOMAIN or CREATE TYPE .. AS (..). The OID of `made` has only the bits of its kind.

    `taken` has the objects that already use the name.
    """

    made: Enumeration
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


@dataclass(frozen=True, slots=True)
class AlterDomain:
    """ALTER DOMAIN. `action` is as `rust_core/statements/src/schema/domain.rs` writes it.

    The tables in `related` that use the domain get new versions, so that their writers see the
    new rules. The core then checks their rows.
    """

    name: str
    action: Sequence[Any]
    domain: Enumeration
    related: tuple[Table, ...]

    @property
    def oids_needed(self) -> int:
        """The OIDs needed: one for a new constraint."""
        return int(self.action[0] == "add")

    def decide(self, numbers: Sequence[int]) -> Decision:
        """Return the new descriptors. Raises `UndefinedObject`."""
        domain, (kind, name, *if_exists) = self.domain, self.action
        if kind in ("drop", "validate") and all(it.name != name for it in domain.checks):
            message = f'constraint "{name}" of domain "{self.name}" does not exist'
            if not any(if_exists):
                raise UndefinedObject(message)
            return Decision(notices=(skipped(message),))
        users = (it for it in self.related if any(of.domain == domain.oid for of in it.columns))
        changed: list[Table | Enumeration] = [self._changed(numbers), *users]
        return Decision({it.oid: replace(it, version=it.version + 1) for it in changed})

    def _changed(self, numbers: Sequence[int]) -> Enumeration:
        [base], checks = self.domain.columns, self.domain.checks
        match self.action:
            case "default", text:
                base = replace(base, default=text)
            case "not_null", is_set:
                base = replace(base, not_null=is_set)
            case "add", fields:
                checks = (*checks, replace(Check.read(fields), oid=numbers[0]))
            case "drop", name, _:
                checks = tuple(it for it in checks if it.name != name)
            case _, name:
                checks = tuple(
                    replace(it, is_not_valid=False) if it.name == name else it for it in checks
                )
        return replace(self.domain, columns=(base,), checks=checks)


@dataclass(frozen=True, slots=True)
class SetAttributes:
    """ALTER TYPE of a composite type's attributes. The core made `new` from `old`."""

    composite: Enumeration
    old: tuple[Column, ...]
    new: tuple[Column, ...]
    related: tuple[Table, ...]
    oids_needed = 0

    def decide(self, _numbers: Sequence[int]) -> Decision:
        """Return the new descriptor. Raises `Conflict` and `NotSupported`."""
        it = self.composite
        if it.columns != self.old:
            raise Conflict(f'type "{it.name}" was altered concurrently')
        if self.related:
            user = self.related[0].name
            raise NotSupported(f'cannot alter type "{it.name}" because "{user}" uses it')
        return Decision({it.oid: replace(it, columns=self.new, version=it.version + 1)})


def decode(
    kind: str,
    fields: Sequence[Any],
    existing: tuple[Descriptor | None, ...],
    related: tuple[Table, ...],
) -> CreateOfColumns | AlterDomain | SetAttributes | None:
    """Decode a change from `rust_core/statements/src/schema/user_type.rs`, or return `None`."""
    match kind, *fields:
        case "create_composite", schema, name, columns:
            made = Enumeration(COMPOSITE_BITS, 1, schema, name, ())
            made = replace(made, columns=tuple(map(Column.read, columns)))
            return CreateOfColumns(made, existing[1:])
        case "create_domain", schema, name, base, checks:
            made = Enumeration(DOMAIN_BITS, 1, schema, name, (), columns=(Column.read(base),))
            made = replace(made, checks=tuple(map(Check.read, checks)))
            return CreateOfColumns(made, existing[1:])
        case "set_attributes", old, new:
            assert isinstance(existing[0], Enumeration), "the core has found the type"
            before, after = (tuple(map(Column.read, it)) for it in (old, new))
            return SetAttributes(existing[0], before, after, related)
        case "alter_domain", name, action:
            assert isinstance(existing[0], Enumeration), "the core has found the domain"
            return AlterDomain(name, action, existing[0], related)
    return None
