"""The store of prepared transactions has the compare and set that the model assumes."""

from dataclasses import replace
from itertools import count

import trio

from phantomdb.base.errors import Conflict
from phantomdb.control.transactions.prepared.protocol import RESERVE, Stage, Swap
from phantomdb.control.transactions.prepared.store import Entry, Store
from phantomdb.core.rows import Row

ENTRY = Entry(Stage.PREPARING, "a", b"t", [2, 3], 7, 10, 5, 9)


class OneRow:
    """A node on which all names share a row, and on which concurrent reads precede all writes."""

    def __init__(self):
        self.rows, self.key, self._versions = [], None, count(1)

    async def read_rows(self, _group, _spans):
        return [self.rows]

    async def write_rows(self, _group, writes):
        await trio.lowlevel.checkpoint()
        [write] = writes
        if write.seen != (self.rows[0].version if self.rows else 0):
            raise Conflict("a system row was changed concurrently")
        self.key = write.relation, write.key
        self.rows = [Row(write.value, next(self._versions))] if write.value else []


async def test_an_entry_keeps_its_key_and_its_bytes():
    node = OneRow()
    await Store(node).swap(ENTRY, RESERVE)
    assert node.key == (47, [579])
    assert node.rows[0].value == b"\x81\x88ipreparingaaAt\x82\x02\x03\x07\x0a\x05\x09"


async def test_a_swap_compares_the_stage_and_the_transaction():
    store = Store(OneRow())
    confirm = Swap(Stage.PREPARING, Stage.WAITING)
    assert not await store.swap(ENTRY, confirm)
    assert await store.swap(ENTRY, RESERVE)
    assert not await store.swap(replace(ENTRY, transaction=b"u"), confirm)
    assert await store.swap(ENTRY, confirm)
    assert not await store.swap(ENTRY, Swap(Stage.PREPARING, Stage.ABORTING))


async def test_each_name_of_a_row_is_reserved_once_by_concurrent_statements():
    store, reserved = Store(OneRow()), []

    async def reserve(name):
        if await store.swap(replace(ENTRY, name=name), RESERVE):
            reserved.append(name)

    async with trio.open_nursery() as nursery:
        for name in "abcabc":
            nursery.start_soon(reserve, name)
    assert sorted(reserved) == sorted(it.name for it in await store.entries()) == ["a", "b", "c"]
