"""Which temporary tables are dropped: those of sessions that have ended, and of nobody else."""

from collections.abc import Iterable
from typing import Any, ClassVar

import pytest
import trio
import trio.testing

from phantomdb.base.errors import NoLeader
from phantomdb.control.cluster.availability.absences import Absences
from phantomdb.control.cluster.orphaned_schemas import GIVEN_UP_S, OrphanedSchemas, should_drop
from phantomdb.core.node import TemporarySchema


def schema(node: int, life: int, *, lives: bool = False) -> TemporarySchema:
    return TemporarySchema(f"pg_temp_{node}_{life}_7", node, life, lives)


def test_a_node_drops_the_schemas_of_its_ended_sessions_of_any_incarnation() -> None:
    assert should_drop(schema(1, 4), 1, ())
    assert should_drop(schema(1, 3), 1, ())
    assert not should_drop(schema(1, 4, lives=True), 1, ())


def test_schemas_of_other_nodes_are_orphaned_once_those_are_given_up() -> None:
    assert not should_drop(schema(2, 4), 1, ())
    assert not should_drop(schema(2, 4), 1, {3})
    assert should_drop(schema(2, 4), 1, {2, 3})


def test_an_absence_lasts_until_the_node_is_back() -> None:
    absences = Absences()
    for now in range(100, 131, 5):
        absences.look({3}, now)
    assert (absences.away_s(2), absences.away_s(3)) == (0, 30)
    absences.look((), 131)
    absences.look({3}, 132)
    assert absences.away_s(3) == 0, "it has just gone"


def test_unobserved_time_does_not_count_as_absence() -> None:
    absences = Absences()
    absences.look({2}, 100)
    absences.look({2}, 101 + GIVEN_UP_S)
    assert absences.away_s(2) == 0, "it may have been there"


def is_removed(node: int) -> bool:
    return node == 9


class Core:
    """Node 1 of three, which leads the rows, or not."""

    id = 1
    members: ClassVar = {1: ("n1", ""), 2: ("n2", ""), 3: ("n3", "")}

    def __init__(self, schemas: Iterable[TemporarySchema]) -> None:
        self.schemas = {it.name: it for it in schemas}
        self.leads: list[int] = [2]
        #: The schemas that cannot be dropped at the moment.
        self.held: set[str] = set()

    def led(self) -> list[int]:
        return self.leads

    async def temporary_schemas(self) -> list[TemporarySchema]:
        await trio.lowlevel.checkpoint()
        return list(self.schemas.values())

    async def run(self, statement: str) -> None:
        await trio.lowlevel.checkpoint()
        before, after = 'DROP SCHEMA IF EXISTS "', '" CASCADE'
        name = statement.removeprefix(before).removesuffix(after)
        if name in self.held:
            raise NoLeader("group 2 has no leader")
        del self.schemas[name]


async def test_the_leader_of_the_rows_clears_up_for_a_node_that_does_not_come_back(
    autojump_clock: trio.testing.MockClock,
) -> None:
    del autojump_clock
    core: Any = Core([schema(1, 1), schema(1, 2, lives=True), schema(2, 5), schema(3, 1)])
    orphaned_schemas = OrphanedSchemas(core, lambda: {3}, is_removed)
    await orphaned_schemas.drop()
    left = {"pg_temp_1_2_7", "pg_temp_2_5_7", "pg_temp_3_1_7"}
    assert core.schemas.keys() == left
    core.leads = []
    for _ in range(int(GIVEN_UP_S / 5)):
        await trio.sleep(5)
        await orphaned_schemas.drop()
    assert core.schemas.keys() == left, "another does it"
    core.leads = [2]
    core.held = {"pg_temp_2_5_7"}
    with pytest.raises(NoLeader):
        await orphaned_schemas.drop()
    core.held = set()
    await orphaned_schemas.drop()
    assert core.schemas.keys() == left - {"pg_temp_2_5_7"}


async def test_the_schemas_of_a_removed_node_go_at_once() -> None:
    core: Any = Core([schema(9, 1), schema(10, 1)])
    await OrphanedSchemas(core, lambda: {2, 3}, is_removed).drop()
    assert [it.node for it in core.schemas.values()] == [10], "node 10 is newer than the list"


async def test_a_failed_drop_does_not_hold_up_the_others() -> None:
    core: Any = Core([schema(1, life) for life in (1, 2, 3)])
    core.held = {"pg_temp_1_1_7"}
    with pytest.raises(NoLeader):
        await OrphanedSchemas(core, lambda: {2, 3}, is_removed).drop()
    assert core.schemas.keys() == core.held


async def test_a_schema_is_dropped_as_soon_as_its_session_ends(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    del autojump_clock
    core: Any = Core([])
    orphaned_schemas = OrphanedSchemas(core, frozenset, is_removed)
    nursery.start_soon(orphaned_schemas.run)
    await trio.sleep(1)
    ended = schema(1, 4)
    core.schemas[ended.name] = ended
    await trio.sleep(1)
    assert core.schemas
    orphaned_schemas.has_more()
    await trio.sleep(1)
    assert not core.schemas
