"""Databases: names are unique, and dropping a database drops its objects."""

import cbor2
import pytest

from phantomdb.control.catalog.changes import decode
from phantomdb.control.catalog.decisions import Decision
from phantomdb.control.catalog.roles.access import Access
from phantomdb.control.catalog.roles.databases import DuplicateDatabase, UndefinedDatabase
from phantomdb.control.catalog.roles.descriptor import Database

SHOP = Database(20_002, 3, "shop", "all", Access(20_001))


def decided(change: list[object], *existing: Database | None, numbers: list[int]) -> Decision:
    """Decide a change in the core's encoding, given the existing objects that it names."""
    found = [None if it is None else it.encode() for it in existing]
    read = decode(cbor2.dumps([change, found, [], [], None]))
    assert read.oids_needed == len(numbers)
    return read.decide(numbers)


def test_a_database_descriptor_round_trips() -> None:
    assert Database.decode(SHOP.encode()) == SHOP


def test_a_database_is_created_with_its_owner_and_a_unique_name() -> None:
    made = decided(["create_database", "shop", 20_001], None, numbers=[20_002])
    assert made.objects == {20_002: Database(20_002, 1, "shop", None, Access(20_001))}
    with pytest.raises(DuplicateDatabase):
        decided(["create_database", "shop", 20_001], SHOP, numbers=[20_003])
    with pytest.raises(DuplicateDatabase):
        decided(["rename_database", "shop", "other"], SHOP, SHOP, numbers=[])


def test_altering_a_database_changes_only_the_given_field() -> None:
    renamed = decided(["rename_database", "shop", "other"], SHOP, None, numbers=[])
    assert renamed.objects == {20_002: Database(20_002, 4, "other", "all", Access(20_001))}
    owned = decided(["own_database", "shop", 10], SHOP, numbers=[])
    assert owned.objects == {20_002: Database(20_002, 4, "shop", "all", Access(10))}
    silent = decided(["comment_database", "shop", None], SHOP, numbers=[])
    assert silent.objects == {20_002: Database(20_002, 4, "shop", None, Access(20_001))}


def test_dropping_a_database_drops_its_objects() -> None:
    dropped = decided(["drop_database", "shop", False, [7, 8]], SHOP, numbers=[])
    assert dropped.objects == {7: None, 8: None, 20_002: None}
    with pytest.raises(UndefinedDatabase):
        decided(["drop_database", "shop", False, []], None, numbers=[])
    skipped = decided(["drop_database", "shop", True, []], None, numbers=[])
    assert (skipped.objects, len(skipped.notices)) == ({}, 1)
