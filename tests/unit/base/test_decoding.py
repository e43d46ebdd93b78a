"""Stored JSON is read across releases, and a value of another type is refused."""

import json
from dataclasses import asdict

import pytest

from phantomdb.base.decoding import convert, from_json
from phantomdb.control.repair.record import Record
from phantomdb.logical.jobs import Failure, Subscription


def test_a_row_keeps_all_that_json_can_store():
    failure = Failure("a lone \udc80", lsn=2**64 - 1)
    stored = Subscription(1, "s", 2, 3, "", "", ["p"], None, 2**64 - 1, failure=failure)
    assert from_json(json.dumps(asdict(stored)).encode(), Subscription) == stored


def test_fields_may_be_added_between_releases():
    text = b'{"name": "n1", "spans": {"3": [["00", "ff", [1]]]}, "newer": 1}'
    assert from_json(text, Record) == Record(name="n1", spans={"3": [("00", "ff", [1])]})


@pytest.mark.parametrize(("value", "kind"), [(True, int), (1.0, int), ("1", int), ("YQ==", bytes)])
def test_no_value_changes_its_type(value, kind):
    with pytest.raises(ValueError, match="Expected"):
        convert(value, kind)
