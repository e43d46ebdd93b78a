"""The descriptors of a table whose distribution changes."""

from dataclasses import replace

from kit.unit.schema_messages import decoded, message

from phantomdb.control.catalog.descriptors import Column, Index, Reference, Sharding, Table
from phantomdb.control.catalog.distribution.tables import Colocation, ShardRequest

COLUMNS = (
    Column("k", 23, -1, not_null=True),
    Column("v", 23, -1, not_null=False, missing=bytes(4)),
)
INDEX = Index(102, 103, "t_v", ((2, 0),), is_unique=True, is_constraint=False)
TABLE = Table(100, 5, 101, 1, "public", "t", COLUMNS, (1,), "t_pkey", indexes=(INDEX,))


def change(table, target, column=0, hidden=None):
    moves = [{"column": column, "hidden": hidden}]
    return decoded(message("distribute", moves=moves, target=target), table)


def test_old_rows_stay_readable_under_their_old_distribution():
    old = replace(TABLE, distribution=Sharding(1, 2, 4))
    in_use = [{"first_set": 2, "count": 4, "type_oid": 23}]
    request = {"count": 8, "type_oid": 23, "colocate_with": "none", "in_use": in_use, "copies": 3}
    wanted = change(old, {"ShardRequest": request}, 1, "rows")
    assert wanted.target == ShardRequest(8, 23, "none", (Colocation(2, 4, 23),))
    assert wanted.oids_needed == 3
    objects = replace(wanted, first_set=6).decide([200, 201, 202]).objects
    hidden, new = objects[200], objects[100]
    assert (hidden.name, hidden.storage_id, hidden.columns) == ("rows", 101, COLUMNS)
    assert (hidden.distribution, hidden.indexes) == (Sharding(1, 2, 4), ())
    assert (new.version, new.storage_id, new.indexes[0].storage_id) == (6, 201, 202)
    assert (new.distribution, new.columns[1].missing) == (Sharding(1, 6, 8), None)
    assert Table.decode(new.encode()) == new


def test_a_reference_table_only_gets_a_mark():
    marked = change(TABLE, "Reference").decide([]).objects
    assert marked == {100: replace(TABLE, version=6, distribution=Reference())}
    assert Table.decode(marked[100].encode()) == marked[100]
    local = change(marked[100], None).decide([]).objects
    assert local == {100: replace(TABLE, version=7)}
