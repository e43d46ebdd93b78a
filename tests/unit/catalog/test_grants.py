"""How GRANT and REVOKE change existing privileges."""

import pytest

from phantomdb.control.catalog.decisions import Decision, DependentObjectsExist
from phantomdb.control.catalog.descriptors import Namespace, Table
from phantomdb.control.catalog.roles.access import Access, Grant
from phantomdb.control.catalog.roles.changes import Denied, InvalidGrant
from phantomdb.control.catalog.roles.grants import GrantRights

SELECT, INSERT, USAGE = 2, 1, 256
OWNER, ADA, BOB, EVE = 10, 20_001, 20_002, 20_003
BIRDS = Table(20_100, 4, 20_100, 1, "public", "birds", (), (), "")


def decide(
    caller: int,
    rights: int,
    grantee: int,
    *flags: str,
    access: Access | None = None,
    kind: str = "table",
) -> Decision:
    """Decide a GRANT or a REVOKE."""
    said = [name in flags for name in ("option", "revoke", "cascade")]
    access = access or Access(OWNER)
    acts_for = [OWNER, caller] if caller == access.owner else [caller]
    existing = BIRDS if kind == "table" else None
    change = GrantRights(
        kind, ("birds",), rights, (grantee,), *said, caller, acts_for, (access,), (existing,)
    )
    return change.decide(range(30_000, 30_000 + change.oids_needed))


def access_after(*of: int, access: Access | None = None, flags: tuple[str, ...] = ()) -> Access:
    caller, rights, grantee = of
    [changed] = decide(caller, rights, grantee, *flags, access=access).objects.values()
    assert isinstance(changed, Table)
    assert changed.version == BIRDS.version + 1
    assert changed.access is not None
    return changed.access


def test_an_owner_keeps_all_privileges_after_a_grant() -> None:
    access = access_after(OWNER, SELECT, ADA)
    assert access.grants == (Grant(OWNER, OWNER, 127, 0), Grant(ADA, OWNER, SELECT, 0))
    more = access_after(OWNER, INSERT, ADA, access=access, flags=("option",))
    assert more.grants is not None
    assert more.grants[1] == Grant(ADA, OWNER, SELECT | INSERT, INSERT)


def test_a_grant_option_passes_on_only_its_privileges_in_its_holders_name() -> None:
    access = access_after(OWNER, SELECT, ADA, flags=("option",))
    given = access_after(ADA, SELECT | INSERT, BOB, access=access)
    assert given.grants is not None
    assert given.grants[2] == Grant(BOB, ADA, SELECT, 0)
    [notice] = decide(ADA, SELECT | INSERT, BOB, access=access).notices
    assert notice.message == 'not all privileges were granted for "birds"'
    with pytest.raises(Denied, match="permission denied for table birds"):
        decide(EVE, SELECT, BOB, access=access)


def test_revoking_dependent_grants_needs_cascade_at_any_depth() -> None:
    access = access_after(OWNER, SELECT, ADA, flags=("option",))
    access = access_after(ADA, SELECT, BOB, access=access, flags=("option",))
    access = access_after(BOB, SELECT, EVE, access=access)
    with pytest.raises(DependentObjectsExist, match="dependent privileges exist"):
        decide(OWNER, SELECT, ADA, "revoke", access=access)
    left = access_after(OWNER, SELECT, ADA, access=access, flags=("revoke", "cascade"))
    assert left.grants == (Grant(OWNER, OWNER, 127, 0),)


def test_a_grant_option_cannot_be_granted_back_to_its_grantor() -> None:
    access = access_after(OWNER, SELECT, ADA, flags=("option",))
    access = access_after(ADA, SELECT, BOB, access=access, flags=("option",))
    with pytest.raises(InvalidGrant, match="granted back to your own grantor"):
        decide(BOB, SELECT, ADA, "option", access=access)
    # Granting back the plain privilege is allowed, but does not protect it from a revoke.
    access = access_after(BOB, SELECT, ADA, access=access)
    left = access_after(OWNER, SELECT, ADA, access=access, flags=("revoke", "cascade"))
    assert left.grants == (Grant(OWNER, OWNER, 127, 0),)


def test_a_new_owner_has_what_the_old_one_had() -> None:
    access = access_after(OWNER, SELECT, ADA, flags=("option",)).with_owner(ADA)
    assert access == Access(ADA, (Grant(ADA, ADA, 127, SELECT),))


def test_the_first_grant_on_a_schema_creates_its_row() -> None:
    [schema] = decide(OWNER, USAGE, ADA, kind="schema").objects.values()
    assert isinstance(schema, Namespace)
    assert (schema.oid, schema.version, schema.name) == (30_000, 1, "birds")


def test_a_privilege_that_tables_lack_is_refused() -> None:
    with pytest.raises(InvalidGrant, match="invalid privilege type USAGE for table"):
        decide(OWNER, USAGE, ADA)
    with pytest.raises(InvalidGrant, match="can only be granted to roles"):
        decide(OWNER, SELECT, 0, "option")
