"""Comparisons begin and end disputes, among replicas that are strings with a row in each letter."""

from unittest.mock import AsyncMock, Mock

import pytest

from phantomdb.base.errors import Refused
from phantomdb.control.repair import compare
from phantomdb.control.repair.faults import Faults
from phantomdb.control.repair.peers import Peers
from phantomdb.control.repair.record import Record, RecordFile
from phantomdb.core.changes import KeyRange

PREFIX = KeyRange.of_group(2).start
PROCEDURES = {"verdict": "on_verdict", "spans": "spans_of", "settled": "on_settled"}


@pytest.fixture(autouse=True)
def _without_cores(monkeypatch):
    core = AsyncMock(**{"now.return_value": (1, 1), "damaged.return_value": []})
    monkeypatch.setattr(compare, "Changes", lambda _: core)
    monkeypatch.setattr("phantomdb.control.repair.faults.Integrity", lambda _: core)


class Replicas(Peers):
    """A replica `-` is unreachable, and a row `?` is in a damaged block."""

    def __init__(self):
        super().__init__(Mock(id=1, incarnation=1, members={}), self._running)
        self.rows = {}
        self.records = {}
        self.rejected = []
        self.leader = 1
        self.failing = None

    def _running(self):
        return [node for node, rows in self.rows.items() if rows != "-"]

    async def compare(self, replicas):
        self.rows = dict(enumerate(replicas.split(), 1))
        await compare.Comparison(self, 2, lambda: list(self.rows)).run(AsyncMock())
        self.records = {node: Record.decode(it.encode()) for node, it in self.records.items()}

    async def end_dispute(self):
        return await compare.Comparison(self, 2, lambda: list(self.rows)).end_dispute()

    async def call(self, node, name, *arguments):
        if not self.reaches(node) or (node, name) == self.failing:
            raise Refused("unreachable")
        if name == "digest":
            return self._digest(node, *arguments)
        if name == "tables":
            return []
        if name == "reject":
            self.rejected += arguments[1] if node == self.leader else []
            return [node == self.leader]
        stored = RecordFile(AsyncMock(), self.records.setdefault(node, Record()))
        faults = Faults(Mock(id=node, hlc=lambda: 1), None, stored)
        return await getattr(faults, PROCEDURES[name])(*arguments)

    def _digest(self, node, span, _at, bytes_max):
        _, start, end = span
        rows = {PREFIX + bytes([at]): row for at, row in enumerate(self.rows[node])}
        keys = [it for it in rows if start <= it < end]
        count = (bytes_max >> 16) or len(keys)
        read = [rows[it] for it in keys[:count]]
        return [] if "?" in read else [next(iter(keys[count:]), None), 1, {1: read}]


@pytest.mark.parametrize(
    ("before", "after", "ends"),
    [
        ("abc aXc", "abc ab?", True),
        ("abc aXc", "abc a?c", False),
        ("abc aXc", "abc aX?", False),
        ("abc aXc", "abc -", False),
        ("abc XbX", "abc ab?", False),
        ("abc aXc -", "abc abc -", True),
        ("abc aXc -", "abc aXc -", False),
        ("abc aXc aYc", "abc abc -", True),
        ("abc aXc aYc", "abc ?bc ab?", True),
        ("abc aXc aYc", "abc a?c -", False),
        ("a X ? - -", "a a ? - -", True),
        ("a a X - -", "a a ? - -", False),
    ],
)
async def test_a_dispute_ends_once_its_witnesses_or_a_majority_agree(before, after, ends):
    replicas = Replicas()
    await replicas.compare(before)
    assert replicas.records[1].disputed
    await replicas.compare(after)
    assert bool(replicas.records[1].disputed) != ends


@pytest.mark.parametrize(("after", "rejected"), [("abc abc -", [3]), ("abc ab? -", [])])
async def test_absent_replicas_are_rejected_once_all_of_a_dispute_is_settled(after, rejected):
    replicas = Replicas()
    await replicas.compare("abc XbX YbY")
    await replicas.compare(after)
    assert replicas.rejected == rejected


async def test_an_absent_replica_that_was_no_witness_is_not_rejected():
    replicas = Replicas()
    await replicas.compare("a X -")
    await replicas.compare("a a -")
    assert (replicas.records[1].disputed, replicas.rejected) == ({}, [])


async def test_the_absent_witness_of_a_span_that_is_settled_early_is_rejected_at_the_end():
    replicas = Replicas()
    for rows in ("abc Xbc Ybc", "abc abX -", "abc ab? -", "abc abc -"):
        await replicas.compare(rows)
    assert replicas.rejected == [3]


async def test_a_failed_call_rejects_no_replica():
    replicas = Replicas()
    await replicas.compare("a a X Y -")
    replicas.failing = 4, "spans"
    await replicas.compare("a a a a -")
    assert replicas.records[1].disputed
    assert not replicas.rejected


async def test_a_dispute_stays_until_a_leader_has_rejected_the_absent_replicas():
    replicas = Replicas()
    await replicas.compare("a X Y")
    replicas.leader = 0
    await replicas.compare("a a -")
    with pytest.raises(Refused, match="no leader"):
        await replicas.end_dispute()
    assert replicas.records[1].disputed


async def test_a_replica_that_still_differs_is_outvoted_when_the_dispute_ends():
    replicas = Replicas()
    await replicas.compare("a a X - -")
    await replicas.compare("a a X a -")
    assert replicas.records[3].diverged
    assert not replicas.records[3].disputed


@pytest.mark.parametrize(("last", "ends"), [("a", True), ("?", False)])
async def test_many_disputed_rows_take_bounded_space_and_all_count(last, ends):
    replicas = Replicas()
    await replicas.compare(f"{'a' * 70} {'X' * 70} -")
    assert len(replicas.records[1].spans["2"]) == 1
    await replicas.compare(f"{'a' * 70} {'a' * 69}{last} -")
    assert bool(replicas.records[1].disputed) != ends


@pytest.mark.parametrize(("after", "kept"), [("abc a?c", [1]), ("a?c aXc", [2]), ("abc -", [1])])
async def test_an_operator_ends_a_dispute_whose_other_witness_is_lost(after, kept):
    replicas = Replicas()
    await replicas.compare("abc aXc")
    await replicas.compare(after)
    assert await replicas.end_dispute() == kept
    outvoted = [node for node, record in replicas.records.items() if record.diverged]
    assert sorted(kept + outvoted + replicas.rejected) == [1, 2]
    assert not replicas.records[1].disputed
    with pytest.raises(Refused, match="no reachable replica"):
        await replicas.end_dispute()


@pytest.mark.parametrize(
    ("after", "why"),
    [
        ("abc ?bX", "no majority agrees"),
        ("?bc ?bc", "cannot be compared"),
        ("?bc -", "are damaged"),
        ("ab? -", "are damaged"),
    ],
)
async def test_an_operator_ends_no_dispute_unless_the_readable_copies_agree(
    autojump_clock, after, why
):
    del autojump_clock
    replicas = Replicas()
    await replicas.compare("abc XbX")
    await replicas.compare(after)
    with pytest.raises(Refused, match=why):
        await replicas.end_dispute()
    assert replicas.records[1].disputed
