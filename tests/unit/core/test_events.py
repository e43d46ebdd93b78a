"""Events from the core are decoded into Python's types."""

import dataclasses
import re
from pathlib import Path
from typing import get_args

import cbor2
import pytest

from phantomdb.base.settings import Network
from phantomdb.core import events, session_events
from phantomdb.core.events import decode_event
from phantomdb.core.resp.events import Binding, RespBindings
from phantomdb.core.session_events import decode_session_event
from phantomdb.core.status import Members

RUST = Path(__file__).parents[3] / "rust_core"
#: The enums that declare events, by their files.
DECLARATIONS = {
    "server/node/src/control/events.rs": "CoreEvent",
    "server/reactor/src/traffic/encoding.rs": "NamedEvent",
    "server/session/src/driver/slow.rs": "SlowEvent",
    "txn/gateway/src/commit/mod.rs": "CommitEvent",
}


def declared_fields(path, enum):
    """Return the names of the fields of each variant of a Rust enum, unless it wraps a struct."""
    body = re.search(rf"enum {enum}\b.*?\n(.*?)\n}}", (RUST / path).read_text(), re.DOTALL)[1]
    variants = re.findall(r"^    (\w+)(?: {(.*?)})?,", body, re.DOTALL | re.MULTILINE)
    return {name: re.findall(r"(\w+): ", fields) for name, fields in variants}


def test_each_class_has_the_fields_that_the_core_sends():
    declared = {}
    for path, enum in DECLARATIONS.items():
        declared |= declared_fields(path, enum)
    # The first is a struct of its own, and the second is decoded apart.
    classes = set(get_args(events.Event | events.Reply)) - {
        events.HttpRequest,
        events.SessionRequest,
    }
    for cls in classes:
        names = [field.name for field in dataclasses.fields(cls) if field.name != "payload"]
        assert declared[cls.__name__] == names, cls


def test_each_request_of_a_session_has_the_fields_that_the_core_sends():
    declared = declared_fields("server/session/src/driver/decisions/requests.rs", "RequestBody")
    assert declared
    for variant, names in declared.items():
        cls = getattr(session_events, f"{variant}Wanted")
        assert [field.name for field in dataclasses.fields(cls)] == ["event", *names]


@pytest.mark.parametrize(
    "event",
    [
        events.TablesLeft(),
        events.LeaderLost((1, 2)),
        events.NetworkChanged(Network.WAN),
        events.MembersChanged(3, Members(7, 1, (1,), (65_538,))),
        events.CommitReplies(
            4, "client", is_strict=False, participants=[3], replies=[(3, "prepared")]
        ),
        RespBindings(1, (Binding(7, "public", "t", "k:", None, "id", (("id", "int4"),)),)),
    ],
)
def test_the_fields_of_an_event_get_their_types(event):
    message = cbor2.dumps({"kind": type(event).__name__, **dataclasses.asdict(event)})
    assert decode_event({"kind": "Core", "message": message}) == event


def test_the_request_of_a_session_gets_its_number():
    body = cbor2.dumps({"source": "BEGIN END"})
    sent = {"kind": "Session", "session": 4, "event": 5, "request": "compile", "body": body}
    assert decode_event(sent) == events.SessionRequest(
        4, session_events.CompileWanted(5, "BEGIN END")
    )
    assert decode_session_event(5, "release", b"") == session_events.ReleaseWanted(5)


def test_an_unknown_event_is_a_bug() -> None:
    with pytest.raises(AssertionError, match="unknown event kind Snow"):
        decode_event({"kind": "Snow"})
    with pytest.raises(AssertionError, match="unknown kind of session request: rain"):
        decode_session_event(1, "rain", b"")


def test_a_query_is_left_to_the_planner_and_a_schema_change_to_the_catalog() -> None:
    assert decode_session_event(5, "plan", b"\x83") == session_events.PlanWanted(5, b"\x83")
    assert decode_session_event(5, "schema", b"\x82") == session_events.SchemaWanted(5, b"\x82")
