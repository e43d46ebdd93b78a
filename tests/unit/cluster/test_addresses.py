"""A node publishes its addresses and reads those of the others, across outages."""

import math
from typing import Any, ClassVar

import cbor2
import pytest
import trio
import trio.testing

from phantomdb.base.errors import NoLeader, PhantomError
from phantomdb.base.world import Address
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.membership import LEARN_S, Membership
from phantomdb.core.rows import Row, RowSpan
from phantomdb.server.node.arrival import Arrival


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


def membership_of(core: Core) -> Membership:
    node: Any = core
    return Membership(
        node, LocalIdentity(b"", "n1", Address("p", 1), Address("q", 2), Address("r", 3))
    )


async def test_a_failure_and_its_end_are_each_logged_once(
    core: Core, autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture, nursery
) -> None:
    del autojump_clock
    core.error = NoLeader("group 1 has no leader")
    with caplog.at_level("INFO"):
        nursery.start_soon(membership_of(core).keep_learning)
        await trio.sleep(10 * LEARN_S)
        said = [record.getMessage() for record in caplog.records]
        assert len(said) == 1, "however often it was tried"
        assert all("57P03: group 1 has no leader" in line for line in said)
        core.error = None
        await trio.sleep(2 * LEARN_S)
    over = [record.getMessage() for record in caplog.records][1:]
    assert [line.startswith("can ") for line in over] == [True]


async def test_its_own_row_is_written_as_soon_as_that_is_possible(
    core: Core, autojump_clock: trio.testing.MockClock
) -> None:
    del autojump_clock
    arrival = Arrival(core, membership_of(core), None, None)
    core.error = NoLeader("group 1 has no leader")
    with trio.move_on_after(10):
        await arrival._announce()
    assert core.written == []
    core.error = None
    with trio.fail_after(math.inf):
        await arrival._announce()
    assert len(core.written) == 1
