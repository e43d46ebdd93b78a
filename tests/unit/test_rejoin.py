"""The record of a node that rejoins."""

import random
import time
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from phantomdb.base.errors import Corrupted, UsageError
from phantomdb.base.world import Address
from phantomdb.control.cluster.formation import LocalIdentity
from phantomdb.control.cluster.joining import admission
from phantomdb.control.repair.plan import REPAIRS_MAX
from phantomdb.control.repair.record import Record
from phantomdb.core.messages import Refusal
from phantomdb.server.node import replacement

OWN = LocalIdentity(b"", "n3", *[Address("h", 3)] * 3)
DAMAGE = Corrupted("a bad frame")
EIO = Corrupted("CURRENT is damaged at byte 0: input/output error")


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


async def test_a_node_whose_record_lacks_its_id_does_not_ask_to_rejoin(tmp_path, joiner):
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


@pytest.mark.parametrize(("errors", "node"), [([EIO] * 3, 3), ([EIO] * 4, 4), ([DAMAGE], 4)])
async def test_only_a_passing_read_error_leaves_a_node_its_id(
    autojump_clock, tmp_path, joiner, errors, node
):
    del autojump_clock
    open_node = AsyncMock(side_effect=[*errors, "open"])
    assert await started(tmp_path, node=3).open_or_rejoin(open_node, OWN, None) == "open"
    assert started(tmp_path).record.node == node
    assert joiner.called == (node == 4)


@pytest.mark.parametrize(
    ("first", "opens"),
    [(Refusal("NEEDED", ""), True), (Refusal("IN_DOUBT", ""), False), (OSError(), False)],
)
async def test_a_waiting_node_opens_again_unless_it_may_be_admitted(
    autojump_clock, tmp_path, monkeypatch, first, opens
):
    del autojump_clock
    member = Address("h", 1)
    found = Mock(addresses={member: ""}, problems={})
    monkeypatch.setattr(replacement.Discovery, "find", AsyncMock(return_value=found))
    probe_all = AsyncMock(return_value={member: 7})
    monkeypatch.setattr("phantomdb.control.cluster.joining.joiner.probe_all", probe_all)
    ask = AsyncMock(side_effect=[first, *[Refusal("NOT_READY", "")] * 10_000])
    open_node = AsyncMock(side_effect=[*[EIO] * 5, "open"])
    with trio.move_on_after(60):
        await started(tmp_path, node=3).open_or_rejoin(open_node, OWN, ask)
    assert open_node.call_count == (6 if opens else 4)
    assert not (tmp_path / "damaged").exists()


@pytest.mark.parametrize(
    ("hangs", "former_id", "code"),
    [("read", 3, "NOT_READY"), ("update", 3, "IN_DOUBT"), ("update", 0, "NOT_READY")],
)
async def test_a_member_says_whether_a_rejoin_may_still_commit(
    autojump_clock, monkeypatch, hangs, former_id, code
):
    del autojump_clock

    async def hang(*_):
        await trio.sleep_forever()

    monkeypatch.setattr(admission, "check_joiner", Mock())
    monkeypatch.setattr(admission, "decide", Mock())
    membership = Mock(read=AsyncMock(return_value=Mock(live={}, named=lambda _: None)))
    setattr(membership, hangs, hang)
    member = admission.Admission(Mock(), membership, Mock(), ())
    assert (await member.answer(Mock(lan="", former_id=former_id), None)).code == code


async def test_a_passing_read_error_does_not_erase_the_record(
    autojump_clock, tmp_path, monkeypatch
):
    del autojump_clock
    with monkeypatch.context() as outage:
        outage.setattr("pathlib.Path.read_bytes", Mock(side_effect=OSError))
        node = started(tmp_path, segments={"1": "a bad frame"})
    await node.open_or_rejoin(AsyncMock(), OWN, None)
    assert node.record.segments


def test_only_a_removal_by_its_own_rejoin_makes_a_node_rejoin(tmp_path):
    (tmp_path / "CURRENT").touch()
    node = started(tmp_path, node=3, next_uuid=b"own".hex())
    node.check_not_admitted(Mock(live={4: Mock(uuid=b"another")}))
    node.check_current()
    with pytest.raises(Corrupted):
        node.check_not_admitted(Mock(live={4: Mock(uuid=b"own")}))
    assert node.allows_restart()
    with pytest.raises(Corrupted, match="has taken effect"):
        started(tmp_path).check_current()


@pytest.mark.usefixtures("joiner")
@pytest.mark.parametrize("earlier", [1, REPAIRS_MAX])
async def test_an_admitted_rejoin_counts_once_and_is_not_refused(tmp_path, earlier):
    node = started(tmp_path, node=3, next_uuid="ab" * 16, repairs=[int(time.time())] * earlier)
    with pytest.raises(Corrupted):
        node.check_not_admitted(Mock(live={4: Mock(uuid=b"\xab" * 16)}))
    assert node.allows_restart()
    await started(tmp_path).rejoin(DAMAGE, OWN, None)
    assert len(started(tmp_path).record.repairs) == min(earlier + 1, REPAIRS_MAX)


def test_a_file_that_cannot_be_looked_up_is_not_taken_for_lost(tmp_path):
    with pytest.raises(Corrupted, match="CURRENT is missing"):
        started(tmp_path, node=3).check_current()
    (tmp_path / "CURRENT").symlink_to("x" * 300)
    with pytest.raises(OSError, match="too long"):
        started(tmp_path).check_current()
