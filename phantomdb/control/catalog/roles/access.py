"""An object's access control list, as its descriptor stores it: an owner and grants.

`rust_core/query/src/catalog/roles/access.rs` reads the same data, and checks privileges.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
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

    @classmethod
    def read(cls, fields: Sequence[Any]) -> "Access":
        """Decode the fields of a descriptor."""
        owner, grants = fields[:2]
        return cls(owner, None if grants is None else tuple(Grant(*it[:4]) for it in grants))

    def write(self) -> list[Any]:
        """Return the stored form."""
        grants = self.grants
        if grants is None:
            return [self.owner, None]
        return [self.owner, [[it.grantee, it.grantor, it.rights, it.options] for it in grants]]

    def all_grants(self, all_rights: int) -> tuple[Grant, ...]:
        """Return all grants, including the owner's default. `all_rights` masks all privileges."""
        own = Grant(self.owner, self.owner, all_rights, 0)
        return (own,) if self.grants is None else self.grants

    def granted(self, new: Grant, all_rights: int) -> "Access":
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
        left = self
        for old in self.all_grants(all_rights):
            if old.grantee == new.grantee and old.options:
                left = left.revoked(replace(old, rights=0), all_rights, cascades=True)
        missing = new.options
        for held in left.all_grants(all_rights):
            if held.grantee == new.grantor:
                missing &= ~held.options
        return new.grantor != self.owner and missing != 0

    def revoked(self, revoked: Grant, all_rights: int, *, cascades: bool) -> "Access":
        """Return a copy with a grant removed, and with its dependent grants if `cascades`.

        Raises `DependentGrants` if there are dependent grants and `cascades` is not set.
        """
        grants = []
        lost = 0
        for old in self.all_grants(all_rights):
            if (old.grantee, old.grantor) == (revoked.grantee, revoked.grantor):
                left = replace(
                    old, rights=old.rights & ~revoked.rights, options=old.options & ~revoked.options
                )
                lost = old.options & ~left.options
                grants += [left] if left.rights else []
            else:
                grants.append(old)
        access = replace(self, grants=tuple(grants))
        # Another grantor may have given the same grant option.
        held = (it.options for it in grants if it.grantee == revoked.grantee)
        for options in held:
            lost &= ~options
        for other in access.granted_by(revoked.grantee, lost):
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

    def with_owner(self, owner: int) -> "Access":
        """Return a copy with a new owner, who takes the old one's place in all grants."""
        grants: dict[tuple[int, int], Grant] = {}
        for old in self.grants or ():
            of = {self.owner: owner}
            new = replace(
                old,
                grantee=of.get(old.grantee, old.grantee),
                grantor=of.get(old.grantor, old.grantor),
            )
            key = (new.grantee, new.grantor)
            same = grants.get(key, replace(new, rights=0, options=0))
            rights, options = same.rights | new.rights, same.options | new.options
            grants[key] = replace(new, rights=rights, options=options)
        return Access(owner, None if self.grants is None else tuple(grants.values()))
