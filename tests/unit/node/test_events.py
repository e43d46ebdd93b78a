"""Each event reaches its handler, and changes of leadership are logged."""

from types import SimpleNamespace
from typing import Any

import pytest
import trio

from phantomdb.core import events
from phantomdb.core.session_events import PlanWanted
from phantomdb.server.node.events import Events, ListenerEvents


class Recorder:
    """Records the calls that each handler receives."""

    def __init__(self) -> None:
        self.did: list[tuple[str, object]] = []

    def fake_handler(self, name: str, *commands: str) -> Any:
        """Return a fake handler that records calls of these methods."""

        def tell(what: object) -> None:
            self.did.append((name, what))

        return SimpleNamespace(**dict.fromkeys(commands, tell))


@pytest.fixture
def recorder() -> Recorder:
    return Recorder()


def listeners(recorder: Recorder, clients_gone: trio.Event | None = None) -> ListenerEvents:
    stopping: Any = SimpleNamespace(clients_gone=clients_gone)
    return ListenerEvents(
        recorder.fake_handler("listeners", "log_failure"),
        recorder.fake_handler("greetings", "heard"),
        stopping,
        recorder.fake_handler("admin", "on_request"),
    )


def test_each_event_reaches_its_handler(
    recorder: Recorder, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")
    fake_handler = recorder.fake_handler
    left, allocated = events.TablesLeft(), events.ShardsAllocated()
    all_of_them = Events(
        listeners(recorder),
        fake_handler("links", "on_link_up", "on_link_down", "heard"),
        fake_handler("decisions", "wanted", "gone"),
        fake_handler("elections", "due"),
        fake_handler("control", "received"),
        snapshots=SimpleNamespace(look=lambda: None),
        orphaned_schemas=SimpleNamespace(
            has_more=lambda: recorder.did.append(("orphaned_schemas", left))
        ),
        disks=fake_handler("disks", "changed"),
        disk_log=fake_handler("disk log", "changed"),
        roster=SimpleNamespace(linked=lambda _: None),
        event_history=SimpleNamespace(look=lambda: None),
        shards=SimpleNamespace(
            on_rows_applied=lambda: recorder.did.append(("shards", allocated)),
            on_group_changed=lambda: None,
        ),
        transactions=fake_handler("transactions", "take"),
        on_link_changed=lambda _: None,
    )
    disk = events.DiskChanged("none", 1, 20, 5)
    wants = events.SessionRequest(3, PlanWanted(1, b""))
    first = events.FirstMessage(7, "1.2.3.4:5", None, b"m")
    concerned = [
        ("links", events.LinkUp(2, b"n")),
        ("links", events.LinkDown(2, b"n", "why")),
        ("decisions", wants),
        ("orphaned_schemas", left),
        ("shards", allocated),
        ("transactions", events.CommitExpired(4)),
        ("transactions", events.LongLockWait()),
        ("greetings", first),
        ("listeners", events.ListenerFull(1)),
        ("listeners", events.AcceptFailed(1, "why")),
    ]
    for _, event in concerned:
        all_of_them.take(event)
    assert recorder.did == concerned
    recorder.did.clear()
    all_of_them.take(message := events.ControlReceived(2, b"m"))
    assert recorder.did == [("links", 2), ("control", message)]
    recorder.did.clear()
    for event in (
        events.ElectionDue((1, 2)),
        disk,
        events.BecameLeader(1, 5),
        events.LostLeadership(2, 5, "Asked"),
        events.MemberTooFarBehind(2, 3, 9),
        events.ClockChanged("forward", 1_000),
    ):
        all_of_them.take(event)
    assert recorder.did == [("elections", (1, 2)), ("disks", disk), ("disk log", disk)]
    assert [record.getMessage() for record in caplog.records] == [
        "became_leader [1, 5]",
        "lost_leadership [2, 5, 'Asked']",
        "member_too_far_behind [2, 3, 9]",
        "the clock jumped 1.0 s forward, to the other nodes' time",
    ]
    assert {record.name for record in caplog.records[:3]} == {"phantomdb.node.events"}


@pytest.mark.parametrize(("dialled", "whence"), [(True, "to"), (False, "from")])
def test_nodes_that_reject_each_other_are_logged(
    recorder: Recorder,
    caplog: pytest.LogCaptureFixture,
    dialled: bool,  # noqa: FBT001 - pytest gives it by name
    whence: str,
) -> None:
    listeners(recorder).take(
        events.Distrusted("10.0.0.7:7400", dialled, "the certificate has expired")
    )
    [record] = caplog.records
    assert record.getMessage() == (
        f"a link {whence} 10.0.0.7:7400 failed: the certificate has expired"
    )


async def test_the_departure_of_the_last_client_is_noticed(recorder: Recorder) -> None:
    gone = trio.Event()
    listeners(recorder, gone).take(events.ClientsGone())
    assert gone.is_set()


def test_a_core_event_before_there_is_a_core_is_a_bug(recorder: Recorder) -> None:
    with pytest.raises(AssertionError, match="before the core is open"):
        listeners(recorder).take(events.BecameLeader(1, 5))
