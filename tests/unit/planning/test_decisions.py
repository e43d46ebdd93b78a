"""Requests of sessions: plans are answered at once, and schema changes once ids are allocated."""

from typing import Any
from unittest.mock import AsyncMock, Mock

import cbor2
import pytest
import trio
from kit.unit.fake_core import FakeCore
from kit.unit.fake_world import FakeWorld
from kit.unit.schema_messages import encoded, message
from trio.testing import wait_all_tasks_blocked

from phantomdb.control.catalog.descriptors import Column, Table
from phantomdb.control.planning.plan import FORMAT
from phantomdb.control.planning.session.decisions import Decisions
from phantomdb.core.events import Ended, SessionRequest
from phantomdb.core.session_events import PlanWanted, SchemaWanted

SESSION = 4
BIRDS = Table(
    0, 0, 0, 1, "public", "birds", (Column("n", 20, -1, not_null=True),), (1,), "birds_pkey"
)
CREATE = message("create_table", table=BIRDS, sequences=[], indexes=[], if_not_exists=False)
DROP = message("drop", kind="table", names=["birds"], if_exists=False, cascades=False, owned=[])


def request(change):
    return encoded({"change": change, "existing": [None]})


class Fixture:
    """A node's decisions, over a fake core that the test drives."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self.core = FakeCore(FakeWorld())
        self.reactor = self.core.reactor()
        nursery.start_soon(self.reactor.run)
        node = self.core.node(self.reactor)
        self.decisions = Decisions(
            node,
            nursery,
            AsyncMock(side_effect=lambda change: change),
            AsyncMock(),
            AsyncMock(),
            decide=lambda it, oids: it.decide(oids),
            prepared=AsyncMock(),
            check_droppable=AsyncMock(),
            drop_slots=AsyncMock(),
            sessions=AsyncMock(),
            replicate=Mock(),
        )

    def want(self, wanted: Any) -> None:
        """Submit a session's request."""
        self.decisions.wanted(SessionRequest(SESSION, wanted))

    def answers(self) -> list[tuple[int, Any]]:
        """Return (event, outcome) of what was answered since the last time."""
        resumed = self.core.take("resume")
        assert all(session == SESSION for session, _, _ in resumed)
        return [(event, cbor2.loads(outcome)) for _, event, outcome in resumed]

    async def answer(self, command: str, value: object) -> None:
        """Complete the pending command with a value."""
        await self._end(command, [True, value])

    async def fail(self, command: str, sqlstate: str) -> None:
        """Fail the pending command with a SQLSTATE."""
        await self._end(command, [False, [sqlstate, "it is refused"]])

    async def _end(self, command: str, outcome: list[object]) -> None:
        await wait_all_tasks_blocked()
        [(token, *_)] = self.core.take(command)
        self.core.emit(Ended(token, cbor2.dumps(outcome)))
        await wait_all_tasks_blocked()


@pytest.fixture
async def fixture(nursery: trio.Nursery) -> Fixture:
    return Fixture(nursery)


async def test_a_plan_is_answered_at_once(fixture: Fixture) -> None:
    fixture.want(PlanWanted(7, cbor2.dumps([FORMAT, 5, 1, []])))
    [(event, outcome)] = fixture.answers()
    assert (event, outcome[0]) == (7, 0)


async def test_a_query_is_planned_with_the_placement_that_the_core_tells(fixture: Fixture) -> None:
    for colocation, group in ((1, 2), (2, 3)):
        relation = [16_384, 1, colocation, 16_385]
        fixture.want(PlanWanted(7, cbor2.dumps([FORMAT, 5, 0, [relation]])))
        [(_, [_, plan])] = fixture.answers()
        assert cbor2.loads(plan) == [FORMAT, 5, [[group, 0]]]


async def test_a_new_table_gets_unique_ids(fixture: Fixture) -> None:
    fixture.want(SchemaWanted(9, request(CREATE)))
    fixture.want(SchemaWanted(10, request(CREATE)))
    await fixture.answer("read_rows", [[[(20_000).to_bytes(8, "big"), 7]]])
    # Another node was faster.
    await fixture.fail("write_rows", "40001")
    await fixture.answer("read_rows", [[[(20_064).to_bytes(8, "big"), 8]]])
    await fixture.answer("write_rows", 9)
    answers = sorted(fixture.answers(), key=lambda answer: answer[1][1])
    assert sorted(event for event, _ in answers) == [9, 10]
    oids = [20_064, 20_066]
    assert [[oid for oid, _ in changed] for _, (_, changed, *_) in answers] == [
        [oid] for oid in oids
    ]


async def test_a_change_that_is_refused_is_answered_with_its_error(fixture: Fixture) -> None:
    fixture.want(SchemaWanted(9, request(DROP)))
    await wait_all_tasks_blocked()
    assert fixture.answers() == [(9, [2, ["42P01", 'table "birds" does not exist', ""]])]


async def test_a_change_whose_ids_cannot_be_allocated_is_answered_with_the_reason(
    fixture: Fixture,
) -> None:
    fixture.want(SchemaWanted(9, request(CREATE)))
    await fixture.fail("read_rows", "57P03")
    assert fixture.answers() == [(9, [2, ["57P03", "it is refused", ""]])]


async def test_a_bug_fails_only_its_statement(
    fixture: Fixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    def mistaken(_: bytes) -> None:
        raise KeyError("a mistake")

    with monkeypatch.context() as patched:
        patched.setattr("phantomdb.control.planning.session.decisions.changes.decode", mistaken)
        fixture.want(SchemaWanted(9, request(CREATE)))
        await wait_all_tasks_blocked()
    assert fixture.answers() == [(9, [2, ["XX000", "the schema change failed", ""]])]
    fixture.want(SchemaWanted(10, request(DROP)))
    await wait_all_tasks_blocked()
    [(event, _)] = fixture.answers()
    assert event == 10
