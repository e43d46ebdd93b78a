"""Databases: names are unique, and dropping a database drops its objects."""

from dataclasses import replace

import pytest
from kit.unit.schema_messages import encoded

from phantomdb.control.catalog.changes import decode
from phantomdb.control.catalog.decisions import Decision
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.databases import DuplicateDatabase, UndefinedDatabase
from phantomdb.control.catalog.roles.descriptor import Database, Role
from phantomdb.control.catalog.statements.context import LookupsNeeded
from phantomdb.control.catalog.statements.syntax import ObjectType, RoleSpecType

SHOP = Database(20_002, 3, "shop", "all", Access(20_001))
ROLES = [Role(10, 0, "postgres"), Role(20_001, 1, "ada")]
SESSION = {"role": "ada", "session_role": "ada", "database": "postgres", "temporary_schema": ""}
CALLER = {"oid": 20_001, "is_superuser": False, "inherited": [20_001]}
NAME = {"node": {"String": {"sval": "shop"}}}
CREATE = {"CreatedbStmt": {"dbname": "shop", "options": []}}
RENAME = {
    "RenameStmt": {
        "rename_type": ObjectType.DATABASE.value,
        "object": None,
        "subname": "shop",
        "newname": "other",
    }
}


def result(lookup, databases):
    """Answer a look-up in place of the core."""
    [(kind, argument)] = lookup.items()
    if kind == "databases":
        return [it for it in databases if it.name in argument]
    return {"roles": ROLES, "require": True, "database_contents": [7, 8]}[kind]


def decided(tree, *databases, numbers=()) -> Decision:
    """Decide a statement, repeating it until all its look-ups have results."""
    statement = {"tree": encoded(tree), "session": SESSION, "caller": CALLER}
    while True:
        try:
            return decode(encoded(statement)).decide(numbers)
        except LookupsNeeded as needed:
            statement["results"] = [result(it, databases) for it in needed.lookups]


def test_a_database_descriptor_round_trips() -> None:
    assert Database.decode(SHOP.encode()) == SHOP


def test_a_database_is_created_with_its_owner_and_a_unique_name() -> None:
    made = decided(CREATE, numbers=[20_002])
    assert made.objects == {20_002: Database(20_002, 1, "shop", None, Access(20_001))}
    with pytest.raises(DuplicateDatabase):
        decided(CREATE, SHOP, numbers=[20_003])
    with pytest.raises(DuplicateDatabase):
        decided(RENAME, SHOP, replace(SHOP, name="other"))


def test_altering_a_database_changes_only_the_given_field() -> None:
    renamed = decided(RENAME, SHOP)
    assert renamed.objects == {20_002: Database(20_002, 4, "other", "all", Access(20_001))}
    owner = {"roletype": RoleSpecType.CSTRING.value, "rolename": "postgres"}
    node = {"object_type": ObjectType.DATABASE.value, "object": NAME, "newowner": owner}
    owned = decided({"AlterOwnerStmt": node}, SHOP)
    assert owned.objects == {20_002: Database(20_002, 4, "shop", "all", Access(10))}
    comment = {"objtype": ObjectType.DATABASE.value, "object": NAME, "comment": ""}
    silent = decided({"CommentStmt": comment}, SHOP)
    assert silent.objects == {20_002: Database(20_002, 4, "shop", None, Access(20_001))}


def test_dropping_a_database_drops_its_objects() -> None:
    dropped = decided({"DropdbStmt": {"dbname": "shop", "missing_ok": False, "options": []}}, SHOP)
    assert dropped.objects == {7: None, 8: None, 20_002: None}
    with pytest.raises(UndefinedDatabase):
        decided({"DropdbStmt": {"dbname": "shop", "missing_ok": False, "options": []}})
    skipped = decided({"DropdbStmt": {"dbname": "shop", "missing_ok": True, "options": []}})
    assert (skipped.objects, len(skipped.notices)) == ({}, 1)
