"""The record of a node that rejoins."""

import random
import time
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from phantomdb.base.errors import Corrupted, UsageError
from phantomdb.base.world import Address
from phantomdb.control.cluster.formation import Self
from phantomdb.control.repair.plan import REPAIRS_MAX
from phantomdb.control.repair.record import Record
from phantomdb.server.node import replacement

OWN = Self(b"", "n3", *[Address("h", 3)] * 3)
DAMAGE = Corrupted("a bad frame")


@pytest.fixture
def joiner(monkeypatch):
    """Stands in for the class `Joiner`, and admits the node as node 4."""
    joiner = Mock(return_value=Mock(run=AsyncMock(return_value=(Mock(node=4), None))))
    monkeypatch.setattr(replacement, "Joiner", joiner)
    monkeypatch.setattr(replacement, "store_welcome", Mock())
    return joiner


def started(directory, **record):
    if record:
        (directory / "integrity").write_bytes(Record(7, "n3", peers=["h:1"], **record).encode())
    settings = SimpleNamespace(directory=str(directory), join=(), discovery=())
    return replacement.Replacement(settings, SimpleNamespace(random=random, network=None))


async def test_a_rejoin_whose_answer_was_lost_repeats_its_request(tmp_path, joiner):
    joiner.return_value.run.side_effect = [UsageError("the process ends"), (Mock(node=4), None)]
    with pytest.raises(UsageError):
        await started(tmp_path, node=3).rejoin(DAMAGE, OWN, None)
    for _ in range(2):
        await started(tmp_path).rejoin(DAMAGE, OWN, None)
        joiner.return_value.run.side_effect = None
    first, repeated, later = (it.args[0] for it in joiner.call_args_list)
    assert first == repeated
    assert (first.former_id, later.former_id) == (3, 4)
    assert later.uuid != first.uuid


@pytest.mark.usefixtures("joiner")
@pytest.mark.parametrize("earlier", [0, REPAIRS_MAX - 1])
async def test_a_restart_and_its_rejoin_count_as_one_repair(tmp_path, earlier):
    assert started(tmp_path, node=3, repairs=[int(time.time())] * earlier).allows_restart()
    await started(tmp_path).rejoin(DAMAGE, OWN, None)
    assert len(started(tmp_path).record.repairs) == earlier + 1


async def test_members_that_would_ignore_the_former_id_are_not_asked(tmp_path, joiner):
    with pytest.raises(Corrupted) as raised:
        await started(tmp_path, node=0).rejoin(DAMAGE, OWN, None)
    assert "older release" in raised.value.hint
    joiner.assert_not_called()


async def test_a_node_without_room_for_a_second_copy_keeps_its_id(tmp_path, joiner, monkeypatch):
    (tmp_path / "tables").mkdir()
    (tmp_path / "tables" / "1.tbl").write_bytes(bytes(100))
    monkeypatch.setattr("shutil.disk_usage", lambda _: Mock(free=99))
    with pytest.raises(Corrupted) as raised:
        await started(tmp_path, node=3).rejoin(DAMAGE, OWN, None)
    assert "no room" in raised.value.hint
    joiner.assert_not_called()
