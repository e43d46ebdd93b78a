"""A scrub covers all files and groups at its pace, across restarts and absences."""

from dataclasses import astuple
from unittest.mock import Mock

import pytest
import trio

from phantomdb.base.errors import Refused
from phantomdb.control.repair import scrub
from phantomdb.control.repair.files import Step
from phantomdb.control.repair.record import Record

INTERVAL_S = 1_000
FILES = ["file 1", "file 2", "file 3"]
GROUPS = ["group 3", "group 4", "group 5"]


class Scrubbed:
    """Node 1, whose scrub is due. At the lowest rate, each file and group takes a second."""

    def __init__(self):
        self.record = Record(scrubbed_at=1)
        self.now_s = 1 + INTERVAL_S
        self.stats = {"bulk_pause_ms": 0, "table_bytes": 0}
        self.absent = set()
        self.read = []
        self.dies_at = None
        # The first member is the only voter, so node 2 compares group 6.
        members = {3: (1, 2), 4: (1, 3), 5: (1, 2), 6: (2, 1)}
        groups = [Mock(id=n, voters=it[:1], committed=Mock(nodes=it)) for n, it in members.items()]
        self.node = Mock(id=1, status=lambda: groups, stats=lambda: self.stats)
        self.node.now().timestamp = lambda: self.now_s

    def start(self, interval_s=INTERVAL_S):
        self.record = Record.decode(self.record.encode())
        return scrub.Scrub(self, self.record, interval_s)

    def reaches(self, node):
        return node not in self.absent

    def _read(self, name):
        if name == self.dies_at:
            self.dies_at = None
            raise EOFError
        self.read.append(name)

    async def call(self, _node, _name, after, _groups):
        number = after[1] + 1 if after else 1
        self._read(f"file {number}")
        position = ["table", number] if number < len(FILES) else []
        return astuple(Step(position, read_bytes=scrub.BYTES_PER_S_MIN))

    def comparison(self, group, _members):
        async def run(pause):
            self._read(f"group {group}")
            await pause(scrub.BYTES_PER_S_MIN)

        return Mock(run=run, failures=[])


@pytest.fixture
def scrubbed(monkeypatch):
    monkeypatch.setattr(scrub, "Comparison", Scrubbed.comparison)
    return Scrubbed()


async def test_a_scrub_runs_once_in_each_interval_unless_it_is_off(scrubbed, autojump_clock):
    del autojump_clock
    await scrubbed.start(interval_s=0).step()
    assert scrubbed.read == []
    job = scrubbed.start()
    for passed_s, count in [(0, 1), (INTERVAL_S - 1, 1), (1, 2)]:
        scrubbed.now_s += passed_s
        await job.step()
        assert scrubbed.read == (FILES + GROUPS) * count


@pytest.mark.parametrize("place", FILES + GROUPS)
async def test_a_restart_neither_repeats_nor_skips_a_step(scrubbed, place, autojump_clock):
    del autojump_clock
    scrubbed.dies_at = place
    with pytest.raises(EOFError):
        await scrubbed.start().step()
    await scrubbed.start().step()
    assert scrubbed.read == FILES + GROUPS


@pytest.mark.parametrize("end", ["return", "restart", "next interval"])
async def test_an_absent_replica_delays_only_its_own_group(scrubbed, end, autojump_clock):
    del autojump_clock
    scrubbed.absent = {3}
    job = scrubbed.start()
    for _ in range(2):
        with pytest.raises(Refused, match="group 4 is unreachable"):
            await job.step()
    assert scrubbed.read == [*FILES, "group 3", "group 5"]
    assert job.age_s() == INTERVAL_S

    if end == "next interval":
        scrubbed.now_s += INTERVAL_S
    else:
        scrubbed.absent.clear()
    if end == "restart":
        job = scrubbed.start()
    scrubbed.read.clear()
    await job.step()
    assert scrubbed.read == (["group 4", "group 5"] if end == "restart" else ["group 4"])
    assert job.age_s() == 0


@pytest.mark.parametrize(
    ("stats", "pause_s"),
    [
        ({}, 1),
        ({"bulk_pause_ms": 500}, 1.5),
        ({"table_bytes": scrub.BYTES_PER_S_MIN * INTERVAL_S}, 1 / scrub.INTERVAL_PART),
    ],
    ids=["small node", "slow log", "large node"],
)
async def test_a_scrub_pauses_after_each_step(scrubbed, stats, pause_s, autojump_clock):
    del autojump_clock
    scrubbed.stats |= stats
    await scrubbed.start().step()
    assert trio.current_time() == pytest.approx(pause_s * len(FILES + GROUPS))
