"""An object's access control list, as its descriptor stores it: an owner and grants.

`rust_core/sql/catalog/src/objects/roles/access.rs` reads the same data, and checks privileges.
"""

from collections.abc import Iterator, Sequence
from dataclasses import astuple, dataclass, replace
from typing import Any

#: The first role, which every cluster has.
FIRST_ROLE = 10
#: The pseudo-role PUBLIC.
PUBLIC = 0


class DependentGrants(Exception):
    """The grantee has passed on a privilege that is being revoked."""


@dataclass(frozen=True, slots=True)
class Grant:
    """One role's grant to another: bit masks of privileges, and of grant options."""

    grantee: int
    grantor: int
    rights: int
    options: int


@dataclass(frozen=True, slots=True)
class Access:
    """An owner and grants. `grants` is `None` until the first GRANT or REVOKE."""

    owner: int
    grants: tuple[Grant, ...] | None = None
    #: The grants on single columns of a table, each with its column's number.
    columns: tuple[tuple[int, Grant], ...] = ()

    @classmethod
    def read(cls, fields: Sequence[Any]) -> Access:
        """Decode the fields of a descriptor."""
        owner, grants = fields[:2]
        columns = (
            tuple((at, Grant(*grant[:4])) for at, grant in fields[2]) if any(fields[2:3]) else ()
        )
        return cls(
            owner, None if grants is None else tuple(Grant(*grant[:4]) for grant in grants), columns
        )

    def write(self) -> list[Any]:
        """Return the stored form."""
        grants = None if self.grants is None else [list(astuple(grant)) for grant in self.grants]
        columns = [[number, astuple(grant)] for number, grant in self.columns]
        return [self.owner, grants, columns] if columns else [self.owner, grants]

    def of_column(self, number: int) -> Access:
        """Return the access of a column, without the grants on its table."""
        return Access(
            self.owner, tuple(grant for column, grant in self.columns if column == number)
        )

    def with_column(self, number: int, grants: Sequence[Grant] | None) -> Access:
        """Return a copy with other grants on a column."""
        others = (column for column in self.columns if column[0] != number)
        return replace(self, columns=(*others, *((number, grant) for grant in grants or ())))

    def all_grants(self, all_rights: int) -> tuple[Grant, ...]:
        """Return all grants, including the owner's default. `all_rights` masks all privileges."""
        own = Grant(self.owner, self.owner, all_rights, 0)
        return (own,) if self.grants is None else self.grants

    def granted(self, new: Grant, all_rights: int) -> Access:
        """Return a copy with a grant added."""
        grants = list(self.all_grants(all_rights))
        for at, old in enumerate(grants):
            if (old.grantee, old.grantor) == (new.grantee, new.grantor):
                rights, options = old.rights | new.rights, old.options | new.options
                grants[at] = replace(old, rights=rights, options=options)
                break
        else:
            grants.append(new)
        return replace(self, grants=tuple(grants))

    def is_circular(self, new: Grant, all_rights: int) -> bool:
        """Return whether `new` gives a grant option back to the grantor's only source of it.

        Such a cycle would survive any revocation by the owner.
        """
        remaining = self
        for old in self.all_grants(all_rights):
            if old.grantee == new.grantee and old.options:
                remaining = remaining.revoked(replace(old, rights=0), all_rights, cascades=True)
        missing = new.options
        for grant in remaining.all_grants(all_rights):
            if grant.grantee == new.grantor:
                missing &= ~grant.options
        return new.grantor != self.owner and missing != 0

    def revoked(self, revoked: Grant, all_rights: int, *, cascades: bool) -> Access:
        """Return a copy with a grant removed, and with its dependent grants if `cascades`.

        Raises `DependentGrants` if there are dependent grants and `cascades` is not set.
        """
        grants = []
        lost_options = 0
        for old in self.all_grants(all_rights):
            if (old.grantee, old.grantor) == (revoked.grantee, revoked.grantor):
                left = replace(
                    old, rights=old.rights & ~revoked.rights, options=old.options & ~revoked.options
                )
                lost_options = old.options & ~left.options
                grants += [left] if left.rights else []
            else:
                grants.append(old)
        access = replace(self, grants=tuple(grants))
        # Another grantor may have given the same grant option.
        held_options = (grant.options for grant in grants if grant.grantee == revoked.grantee)
        for options in held_options:
            lost_options &= ~options
        for other in access.granted_by(revoked.grantee, lost_options):
            if not cascades:
                raise DependentGrants
            access = access.revoked(other, all_rights, cascades=True)
        return access

    def granted_by(self, role: int, rights: int) -> Iterator[Grant]:
        """Yield the grants of these privileges that `role` has passed on."""
        for grant in self.grants or ():
            if grant.grantor == role != self.owner and grant.rights & rights:
                passed_on = grant.rights & rights
                yield replace(grant, rights=passed_on, options=grant.options & passed_on)

    def with_owner(self, owner: int) -> Access:
        """Return a copy with a new owner, who takes the old one's place in all grants."""
        grants: dict[tuple[int, int], Grant] = {}
        for old in self.grants or ():
            renaming = {self.owner: owner}
            new = replace(
                old,
                grantee=renaming.get(old.grantee, old.grantee),
                grantor=renaming.get(old.grantor, old.grantor),
            )
            key = (new.grantee, new.grantor)
            same = grants.get(key, replace(new, rights=0, options=0))
            rights, options = same.rights | new.rights, same.options | new.options
            grants[key] = replace(new, rights=rights, options=options)
        access = Access(owner, None if self.grants is None else tuple(grants.values()))
        for number in dict(self.columns):
            access = access.with_column(number, self.of_column(number).with_owner(owner).grants)
        return access
