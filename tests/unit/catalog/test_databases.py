"""Databases: names are taken once, and all that is in one goes with it."""

import cbor2
import pytest

from phantomdb.control.catalog.changes import decode
from phantomdb.control.catalog.decisions import Decision
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.databases import DuplicateDatabase, UndefinedDatabase
from phantomdb.control.catalog.roles.descriptor import Database

SHOP = Database(20_002, 3, "shop", "all", Access(20_001))


def decided(change: list[object], *existing: Database | None, numbers: list[int]) -> Decision:
    """Decide a change as the core writes it, with what has the names in question."""
    found = [None if it is None else it.encode() for it in existing]
    read = decode(cbor2.dumps([change, found, [], [], None]))
    assert read.oids_needed == len(numbers)
    return read.decide(numbers)


def test_it_comes_back() -> None:
    assert Database.decode(SHOP.encode()) == SHOP


def test_one_is_made_for_its_owner_and_a_name_is_taken_once() -> None:
    made = decided(["create_database", "shop", 20_001], None, numbers=[20_002])
    assert made.objects == {20_002: Database(20_002, 1, "shop", None, Access(20_001))}
    with pytest.raises(DuplicateDatabase):
        decided(["create_database", "shop", 20_001], SHOP, numbers=[20_003])
    with pytest.raises(DuplicateDatabase):
        decided(["rename_database", "shop", "other"], SHOP, SHOP, numbers=[])


def test_what_is_said_of_one_changes_and_the_rest_stays() -> None:
    renamed = decided(["rename_database", "shop", "other"], SHOP, None, numbers=[])
    assert renamed.objects == {20_002: Database(20_002, 4, "other", "all", Access(20_001))}
    owned = decided(["own_database", "shop", 10], SHOP, numbers=[])
    assert owned.objects == {20_002: Database(20_002, 4, "shop", "all", Access(10))}
    silent = decided(["comment_database", "shop", None], SHOP, numbers=[])
    assert silent.objects == {20_002: Database(20_002, 4, "shop", None, Access(20_001))}


def test_all_that_is_in_one_goes_with_it() -> None:
    dropped = decided(["drop_database", "shop", False, [7, 8]], SHOP, numbers=[])
    assert dropped.objects == {7: None, 8: None, 20_002: None}
    with pytest.raises(UndefinedDatabase):
        decided(["drop_database", "shop", False, []], None, numbers=[])
    skipped = decided(["drop_database", "shop", True, []], None, numbers=[])
    assert (skipped.objects, len(skipped.remarks)) == ({}, 1)
