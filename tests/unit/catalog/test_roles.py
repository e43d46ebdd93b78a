"""Who may change roles, and what becomes of them."""

from dataclasses import replace
from pathlib import Path

import pytest

from phantomdb.base.errors import InUse
from phantomdb.control.catalog.decisions import Decision, DependentObjectsExist, DuplicateObject
from phantomdb.control.catalog.roles.changes import (
    AlterRole,
    CreateRole,
    Denied,
    DropRole,
    GrantRole,
    InvalidGrant,
    Options,
    Roles,
)
from phantomdb.control.catalog.roles.descriptor import Attribute, Membership, Role

POSTGRES = Role(10, 0, "postgres", Attribute(127))
MAKER = Role(20_000, 1, "maker", Attribute.INHERIT | Attribute.CREATEROLE)
ADA = Role(
    20_001,
    3,
    "ada",
    Attribute.INHERIT | Attribute.LOGIN,
    connection_limit=7,
    valid_until=2**40,
    password="SCRAM-SHA-256$..",
    comment="the first",
    member_of=(Membership(20_002, is_admin=True, grantor=10),),
    settings=(("work_mem", "4MB"),),
)
TEAM = Role(20_002, 1, "team")
ALL = (POSTGRES, MAKER, ADA, TEAM)
#: Role options with nothing specified.
SILENT = Options(Attribute(0), Attribute(0), None, None, None)


def decide(caller: Role, wanted: list[object], numbers: tuple[int, ...] = ()) -> Decision:
    """Decide a change for a role. `wanted` has the class of the change, and its arguments."""
    kind, *arguments = wanted
    change = kind(Roles([*ALL, caller], caller.name, caller.name), *arguments)
    assert change.oids_needed == len(numbers)
    return change.decide(numbers)


def test_the_bytes_are_those_of_the_core() -> None:
    assert Role.decode(ADA.encode()) == ADA
    golden = Path(__file__).with_name("role.hex").read_text().strip()
    assert ADA.encode().hex() == golden


def test_a_role_is_made_with_its_memberships() -> None:
    options = replace(SILENT, enabled=Attribute.LOGIN, connection_limit=3, password="kept")
    words = ["eve", options, ["team"], ["ada"], []]
    objects = decide(MAKER, [CreateRole, *words], (20_009,)).objects
    eve = objects[20_009]
    assert isinstance(eve, Role)
    assert (eve.version, eve.password, eve.connection_limit) == (1, "kept", 3)
    assert eve.member_of == (Membership(20_002, is_admin=False, grantor=20_000),)
    # Both roles of a membership are written, so that concurrent changes conflict.
    assert {20_001, 20_002, 20_009} == set(objects)
    with pytest.raises(DuplicateObject):
        decide(MAKER, [CreateRole, "ada", SILENT, [], [], []], (20_009,))


@pytest.mark.parametrize("attribute", ["SUPERUSER", "REPLICATION", "BYPASSRLS"])
def test_only_a_superuser_gives_privileged_attributes(attribute: str) -> None:
    options = replace(SILENT, enabled=Attribute[attribute])
    with pytest.raises(Denied):
        decide(MAKER, [CreateRole, "eve", options, [], [], []], (20_009,))
    with pytest.raises(Denied):
        decide(MAKER, [AlterRole, "ada", options])
    assert decide(POSTGRES, [AlterRole, "ada", options]).objects


def test_a_role_without_createrole_changes_only_its_own_password() -> None:
    changed = decide(ADA, [AlterRole, "ada", replace(SILENT, password="new")]).objects[ADA.oid]
    assert isinstance(changed, Role)
    assert (changed.password, changed.version) == ("new", 4)
    with pytest.raises(Denied):
        decide(ADA, [AlterRole, "ada", replace(SILENT, enabled=Attribute.CREATEDB, password="new")])
    with pytest.raises(Denied):
        decide(ADA, [AlterRole, "team", replace(SILENT, password="new")])
    with pytest.raises(Denied):
        decide(ADA, [CreateRole, "eve", SILENT, [], [], []], (20_009,))
    with pytest.raises(Denied):
        decide(ADA, [DropRole, ["team"], False, [[]]])


def test_no_role_is_a_member_of_itself_at_any_distance() -> None:
    for role, member in [("ada", "team"), ("ada", "ada")]:
        with pytest.raises(InvalidGrant, match="is a member of role"):
            decide(POSTGRES, [GrantRole, [role], [member], {}, False])


def test_the_admin_option_allows_managing_members() -> None:
    assert decide(ADA, [GrantRole, ["team"], ["maker"], {}, False]).objects
    with pytest.raises(Denied, match="must have admin option"):
        decide(TEAM, [GrantRole, ["ada"], ["maker"], {}, False])
    with pytest.raises(Denied, match="must be superuser"):
        decide(MAKER, [GrantRole, ["postgres"], ["ada"], {}, False])


def test_dropping_a_role_removes_its_memberships() -> None:
    objects = decide(MAKER, [DropRole, ["team"], False, [[]]]).objects
    ada = objects[ADA.oid]
    assert isinstance(ada, Role)
    assert (objects[TEAM.oid], ada.member_of) == (None, ())


def test_no_role_drops_itself_or_the_first_role() -> None:
    with pytest.raises(InUse):
        decide(POSTGRES, [DropRole, ["postgres"], False, [[]]])
    with pytest.raises(Denied):
        decide(MAKER, [DropRole, ["postgres"], False, [[]]])
    with pytest.raises(InUse):
        decide(MAKER, [DropRole, ["maker"], False, [[]]])
    other = Role(20_005, 1, "other", Attribute.SUPERUSER)
    with pytest.raises(DependentObjectsExist, match="required by the database system"):
        decide(other, [DropRole, ["postgres"], False, [[]]])


def test_somebody_is_always_a_superuser() -> None:
    superuser = Attribute.SUPERUSER
    with pytest.raises(Denied, match="bootstrap user must be superuser"):
        decide(POSTGRES, [AlterRole, "postgres", replace(SILENT, disabled=superuser)])
