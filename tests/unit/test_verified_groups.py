"""The order in which `phantomdb verify` compares groups."""

from unittest.mock import AsyncMock, Mock

import pytest
import trio
from trio.testing import MockClock

from phantomdb.server.admin import verification


async def test_four_groups_are_compared_at_once_and_reported_in_order(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    running: set[int] = set()
    counts: list[int] = []

    def comparison(_peers: object, group: int, _members: object) -> Mock:
        async def run(_on_range: object) -> str:
            running.add(group)
            counts.append(len(running))
            await trio.sleep(10 if group == 1 else 1)
            running.remove(group)
            return f"group {group} differs"

        return Mock(run=run, failures=["n2 is unreachable"])

    monkeypatch.setattr(verification, "Comparison", comparison)
    groups = range(1, 31)
    survey = Mock(store=AsyncMock(placements=dict.fromkeys(groups)))
    verifier = verification.Verifier(Mock(), survey)
    run = verifier.start(["replicas"])
    with trio.move_on_after(10.5):
        await verifier.run()

    assert run.state == "ended", f"it still runs after {autojump_clock.current_time()} s"
    assert max(counts) == 4
    [check] = run.checks
    assert check.done == check.total == len(groups)
    assert check.problems == [f"group {it} differs" for it in groups]
    assert check.failures == [f"group {it}: n2 is unreachable" for it in groups]


async def test_a_cancelled_run_keeps_the_findings_of_finished_groups(
    autojump_clock: MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    def comparison(_peers: object, group: int, _members: object) -> Mock:
        async def run(_on_range: object) -> str:
            await trio.sleep(100 if group == 1 else 1)
            return f"group {group} differs"

        return Mock(run=run, failures=[])

    monkeypatch.setattr(verification, "Comparison", comparison)
    survey = Mock(store=AsyncMock(placements=dict.fromkeys([1, 2, 3])))
    verifier = verification.Verifier(Mock(), survey)
    run = verifier.start(["replicas"])
    with trio.move_on_at(autojump_clock.current_time() + 5):
        await verifier.run()

    assert run.checks[0].problems == ["group 2 differs", "group 3 differs"]
