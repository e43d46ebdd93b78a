"""Journals: concurrent appends, retention, and the detection of tampering."""

from datetime import UTC, datetime
from typing import Any

import pytest
import trio

from phantomdb.base.errors import Conflict, Corrupted
from phantomdb.control.cluster import journal
from phantomdb.control.cluster.journal import Journal
from phantomdb.core.rows import Row, RowSpan, RowWrite


class Rows:
    """One relation of a system group, with delayed answers."""

    def __init__(self) -> None:
        self.rows: dict[str, Row] = {}
        self.version = 0

    def now(self) -> datetime:
        return datetime.fromtimestamp(0, UTC)

    async def read_rows(self, _group: int, spans: list[RowSpan]) -> list[list[Row]]:
        await trio.lowlevel.checkpoint()
        return [[row] if (row := self.rows.get(str(span.key))) else [] for span in spans]

    async def write_rows(self, _group: int, writes: list[RowWrite]) -> None:
        await trio.lowlevel.checkpoint()
        if any(
            it.seen not in (None, self.rows.get(str(it.key), Row(b"", 0)).version) for it in writes
        ):
            raise Conflict("somebody was first")
        self.version += 1
        for write in writes:
            self.rows.pop(str(write.key), None)
            if write.value is not None:
                self.rows[str(write.key)] = Row(write.value, self.version)


async def filled(node: Any) -> Journal:
    made = Journal(node, 1)
    async with trio.open_nursery() as nursery:
        for who in "abcde":
            nursery.start_soon(made.append, {"who": who})
    return made


async def test_concurrent_appends_get_distinct_numbers() -> None:
    made = await filled(Rows())
    assert sorted(str(it["who"]) for it in await made.read(9)) == list("abcde")
    assert [it["id"] for it in await made.read(2, upto=4)] == [3, 4]


async def test_a_refused_write_appends_no_entry() -> None:
    made = await filled(Rows())
    with pytest.raises(Conflict):
        await made.append({}, [RowWrite(2, ["other"], b"", seen=99)])
    assert len(await made.read(9)) == 5


async def test_the_oldest_entries_are_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal, "KEPT", 3)
    assert [it["id"] for it in await (await filled(Rows())).read(9)] == [3, 4, 5]


async def test_an_entry_that_was_changed_or_taken_out_is_named() -> None:
    node = Rows()
    made = await filled(node)
    node.rows["[3]"] = Row(node.rows["[3]"].value.replace(b"who", b"how"), 1)
    with pytest.raises(Corrupted, match="entry 4"):
        await made.read(9)
    del node.rows["[3]"]
    with pytest.raises(Corrupted, match="entry 4"):
        await made.read(9)


async def test_tampering_with_the_newest_entry_is_detected() -> None:
    node = Rows()
    made = await filled(node)
    node.rows["[5]"] = Row(node.rows["[5]"].value.replace(b"who", b"how"), 1)
    with pytest.raises(Corrupted, match="entry 5"):
        await made.read(9)
    del node.rows["[5]"]
    with pytest.raises(Corrupted, match="entry 5"):
        await made.read(1)
