"""A node's periodic tasks, whose failures are logged only once."""

import math
from itertools import pairwise
from typing import Any, ClassVar

import cbor2
import pytest
import trio
import trio.testing

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.base.world import Address
from phantomdb.control.cluster.formation import Self
from phantomdb.control.cluster.membership import Membership
from phantomdb.control.cluster.orphaned_schemas import OrphanedSchemas
from phantomdb.core.rows import Row, RowSpan
from phantomdb.server.node.housekeeping import HOUSEKEEPING_S, Housekeeper


class Core:
    """A core that has the rows of nodes, and fails when it is told to."""

    id = 1
    members: ClassVar = {1: ("n1", "p:1"), 2: ("n2", "p:2")}
    stored_nodes = bootstrap_record = b""

    def __init__(self) -> None:
        self.error: PhantomError | None = None
        self.written: list[Any] = []

    async def read_rows(self, _group: int, _spans: list[RowSpan]) -> list[list[Row]]:
        await trio.lowlevel.checkpoint()
        if self.error is not None:
            raise self.error
        return [[], [Row(cbor2.dumps([2, "n2", "peer:1", "pg:2", "admin:3"]), 1)]]

    async def write_rows(self, _group: int, writes: list[Any]) -> int:
        await trio.lowlevel.checkpoint()
        if self.error is not None:
            raise self.error
        self.written.append(writes)
        return 1


@pytest.fixture
def core() -> Core:
    return Core()


def keeper(core: Core) -> Housekeeper:
    node: Any = core
    own = Self(b"", "n1", Address("p", 1), Address("q", 2), Address("r", 3))
    return Housekeeper(Membership(node, own), OrphanedSchemas(node, frozenset, bool))


async def keep(house: Housekeeper, turns: float) -> None:
    with trio.move_on_after(turns * HOUSEKEEPING_S):
        await house.run()


async def test_a_failure_and_its_end_are_each_logged_once(
    core: Core, autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    del autojump_clock
    house = keeper(core)
    core.error = NoLeader("group 1 has no leader")
    with caplog.at_level("INFO"):
        await keep(house, 10)
        said = [record.getMessage() for record in caplog.records]
        assert len(said) == 1, "however often it was tried"
        assert all("57P03: group 1 has no leader" in line for line in said)
        core.error = None
        await keep(house, 2)
    over = [record.getMessage() for record in caplog.records][1:]
    assert [line.startswith("can ") for line in over] == [True]


@pytest.mark.parametrize("every_s", [0.1, 0.25, 0.3, 0.5, 60])
async def test_a_task_pauses_no_longer_than_its_interval(
    core: Core, autojump_clock: trio.testing.MockClock, every_s: float
) -> None:
    del autojump_clock
    times = []

    async def act() -> None:
        times.append(trio.current_time())

    await trio.sleep(0.123)
    with trio.move_on_after(20 * every_s):
        await keeper(core).keep("count", act, every_s)
    assert 20 <= len(times) <= 25
    assert all(0 < after - before < every_s + 1e-9 for before, after in pairwise(times))


async def test_its_own_row_is_written_as_soon_as_that_is_possible(
    core: Core, autojump_clock: trio.testing.MockClock
) -> None:
    del autojump_clock
    house = keeper(core)
    core.error = NoLeader("group 1 has no leader")
    with trio.move_on_after(10):
        await house.announce()
    assert core.written == []
    core.error = None
    with trio.fail_after(math.inf):
        await house.announce()
    assert len(core.written) == 1
