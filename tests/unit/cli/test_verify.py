"""`phantomdb verify` shows the progress of a node's verifier, and cancels it."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
import trio
import trio.testing
from click.testing import CliRunner

from phantomdb.cli.operate.verify import verify
from phantomdb.client.admin import Absent, Admin
from phantomdb.control.repair.files import Step
from phantomdb.control.scaling.operations import NotFound
from phantomdb.server.admin import verification
from phantomdb.server.admin.verify import ROUTES

MIB = 1 << 20
CHECKS = ("--only", "files", "--only", "replicas")


class SlowNode:
    """A node with two files and two groups, which reads one of them for each look at its run."""

    def __init__(self):
        peers = Mock(node=Mock(id=1, incarnation=1, members=[1]))
        self.verifier = verification.Verifier(peers, Mock(store=AsyncMock(placements={})))
        self.turns = trio.Semaphore(0)
        self.on_look = self.turns.release

    async def read_files(self, _peers, _node, after):
        await self.turns.acquire()
        if after:
            return Step([], read_bytes=5 * MIB)
        return Step(["table", 1], read_bytes=3 * MIB, left_bytes=5 * MIB)

    async def compare(self, count):
        await count(2 * MIB)
        await self.turns.acquire()

    async def answer(self, method, path, body=None):
        await trio.testing.wait_all_tasks_blocked()
        fields = {name: list(it) for name, it in (body or {}).items()}
        call = SimpleNamespace(services=self, audit=AsyncMock(), body=lambda _: fields)
        _, route = ROUTES[method, path]
        try:
            response = await route(call)
        except NotFound as error:
            raise Absent(error.message) from error
        if method == "GET":
            self.on_look()
        return response.body


@pytest.fixture
async def slow_node(monkeypatch, nursery):
    node = SlowNode()
    monkeypatch.setattr(verification, "read_files", node.read_files)
    monkeypatch.setattr(verification, "Comparison", lambda *_: Mock(run=node.compare, failures=[]))
    monkeypatch.setattr(Admin, "ask", lambda _, *it: trio.from_thread.run(node.answer, *it))
    monkeypatch.setattr("phantomdb.cli.operate.verify.LOOK_S", 0)
    monkeypatch.setattr("phantomdb.cli.output.LINE_S", 0)
    nursery.start_soon(node.verifier.run)
    return node


async def command(*options):
    result = await trio.to_thread.run_sync(CliRunner().invoke, verify, options)
    await trio.testing.wait_all_tasks_blocked()
    return result


async def test_each_check_shows_its_progress_and_its_total(slow_node):
    done = await command(*CHECKS)
    assert (done.exit_code, slow_node.verifier.latest.state) == (0, "ended")
    assert done.stderr.splitlines() == [
        "0 of 0 MiB, checking files",
        "3 of 8 MiB, checking files",
        "0 of 2 groups, checking replicas, 4 MiB read",
        "1 of 2 groups, checking replicas, 4 MiB read",
    ]
    assert "8 MiB" in done.stdout
    assert "2 groups" in done.stdout


async def test_cancel_stops_the_reads_and_allows_another_run(slow_node):
    run = slow_node.verifier.start(["files", "tables"])
    assert "verify --cancel" in (await command(*CHECKS)).stderr

    done = await command("--cancel")
    assert (done.exit_code, done.stdout) == (0, "the verification is cancelled\n")
    assert (run.state, len(run.checks)) == ("cancelled", 1)
    assert slow_node.turns.statistics().tasks_waiting == 0

    again = await command("--cancel")
    assert (again.exit_code, "running no verification" in again.stderr) == (1, True)
    assert (await command(*CHECKS)).exit_code == 0


async def test_a_cancelled_run_is_not_reported_as_clean(slow_node):
    slow_node.on_look = slow_node.verifier.cancel
    done = await command("--only", "files")
    assert (done.exit_code, done.stdout) == (3, "")
    assert "was cancelled" in done.stderr


async def test_an_interrupt_cancels_the_run(slow_node):
    slow_node.on_look = Mock(side_effect=KeyboardInterrupt)
    assert (await command(*CHECKS)).exit_code == 130
    assert slow_node.verifier.latest.state == "cancelled"
