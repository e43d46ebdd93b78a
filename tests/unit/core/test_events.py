"""Events from the core are decoded into Python's types."""

from dataclasses import asdict

import cbor2
import pytest

from phantomdb.base.settings import Network
from phantomdb.core import events, session_events
from phantomdb.core.events import decode_event
from phantomdb.core.session_events import decode_session_event

SLOW = events.SlowStatement(
    ms=812,
    session=2_097_160,
    user="shop",
    database="postgres",
    application_name="till",
    client="10.0.0.7:51234",
    statement="SELECT 1",
    rows=1,
    sqlstate="",
    waited_ms={"leader": 790},
)
CHANGE = session_events.SchemaWanted(5, b"\x82")


@pytest.mark.parametrize(
    ("encoded", "event"),
    [
        (["became_leader", 2, 7], events.BecameLeader(2, 7)),
        (["lost_leadership", 2, 7, "Asked"], events.LostLeadership(2, 7, "Asked")),
        (["member_too_far_behind", 2, 3, 9], events.MemberTooFarBehind(2, 3, 9)),
        (["disk_room", "short", 4, 20, 5], events.DiskChanged("short", 4, 20, 5)),
        (["clock", "waits", 8_000], events.ClockChanged("waits", 8_000)),
        (["slow_statement", asdict(SLOW)], SLOW),
        (["slow_statements_left_out", 3], events.SlowStatementsLeftOut(3)),
        (["tables_left"], events.TablesLeft()),
        (["support_withdrawn", 2], events.SupportWithdrawn(2)),
        (["leader_lost", [1, 2]], events.LeaderLost((1, 2))),
        (["network", "wan"], events.NetworkChanged(Network.WAN)),
    ],
)
def test_each_event_of_the_core_is_read(encoded: list[object], event: events.Event) -> None:
    assert decode_event(("core", cbor2.dumps(encoded))) == event


@pytest.mark.parametrize(
    ("told", "event"),
    [
        (("election_due", [2, 1]), events.ElectionDue((2, 1))),
        (("control", 2, b"m"), events.ControlReceived(2, b"m")),
        (("session", 4, 5, "schema", b"\x82"), events.SessionRequest(4, CHANGE)),
        (
            ("first", 7, "1.2.3.4:5", "n2", b"m"),
            events.FirstMessage(7, "1.2.3.4:5", "n2", b"m"),
        ),
        (("link_up", 2, b"name"), events.LinkUp(2, b"name")),
        (("link_down", 2, b"name", "why"), events.LinkDown(2, b"name", "why")),
        (("door_full", 1), events.ListenerFull(1)),
        (("accept_failed", 1, "why"), events.AcceptFailed(1, "why")),
        (("clients_gone",), events.ClientsGone()),
        (("slow_turn", 60, "reading"), events.SlowTurn(60, "reading")),
        (("ended", 3, b"cbor"), events.Ended(3, b"cbor")),
        (("answer", 3, 7, None, b"m"), events.Answered(3, 7, None, b"m")),
        (("dial_failed", 3, "why", True), events.DialFailed(3, "why", is_refused=True)),
        (
            ("distrusted", "1.2.3.4:5", False, "why"),
            events.Distrusted("1.2.3.4:5", dialled=False, why="why"),
        ),
    ],
)
def test_each_event_of_the_reactor_is_read(
    told: tuple[object, ...], event: events.Event | events.Reply
) -> None:
    assert decode_event(told) == event


def test_an_unknown_event_is_a_bug() -> None:
    with pytest.raises(AssertionError, match="unknown event kind weather"):
        decode_event(("core", cbor2.dumps(["weather", 1])))
    with pytest.raises(AssertionError, match="unknown event kind snow"):
        decode_event(("snow", 1))
    with pytest.raises(AssertionError, match="unknown kind of session request: rain"):
        decode_session_event(1, "rain", b"")


def test_a_query_is_left_to_the_planner_and_a_schema_change_to_the_catalog() -> None:
    assert decode_session_event(5, "plan", b"\x83") == session_events.PlanWanted(5, b"\x83")
    assert decode_session_event(5, "schema", b"\x82") == session_events.SchemaWanted(5, b"\x82")
