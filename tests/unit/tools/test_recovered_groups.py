"""A recovered cluster has all groups that its catalog names, even if the system group lags."""

from types import SimpleNamespace

import cbor2
import pytest

from phantomdb.control.catalog import keys
from phantomdb.control.catalog.descriptors import Access, Namespace
from phantomdb.control.catalog.roles.descriptor import Database
from phantomdb.tools.recovery.catalog import Catalog
from phantomdb.tools.recovery.write import _missing_range


@pytest.mark.parametrize(
    "unit",
    [Namespace(20_000, 1, "shop", home=4), Database(20_000, 1, "shop", None, Access(10), home=4)],
)
@pytest.mark.parametrize(("allocated", "missing"), [([2, 1], [[3, 2]]), ([2, 3], [])])
def test_a_home_without_tables_gets_its_group(unit, allocated, missing):
    rows = {keys.TABLES: unit.encode(), keys.SHARD_RANGES: cbor2.dumps(allocated)}
    survivor = SimpleNamespace(rows=lambda relation, *_: [(0, rows[relation], 1)])
    plan = SimpleNamespace(catalog=Catalog.read(survivor, 1), survivor_of=lambda _: survivor)
    assert [cbor2.loads(it.value) for it in _missing_range(plan)] == missing
