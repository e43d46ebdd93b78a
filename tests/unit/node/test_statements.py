"""The log lines of slow statements."""

import json
import logging

import pytest

from phantomdb.core.events import SlowStatement
from phantomdb.server.node.logs import JsonFormatter
from phantomdb.server.node.logs.statements import log_left_out, log_slow


def slow(sqlstate: str, waited_ms: dict[str, int]) -> SlowStatement:
    return SlowStatement(
        ms=812,
        session=7,
        user="shop",
        database="postgres",
        application_name="till",
        client="10.0.0.7:51234",
        statement="SELECT '\n\x01\"'",
        rows=3,
        sqlstate=sqlstate,
        waited_ms=waited_ms,
    )


@pytest.mark.parametrize(
    ("sqlstate", "waited_ms", "message"),
    [
        ("", {}, "a statement took 812 ms; it waited for: nothing"),
        (
            "57014",
            {"text": 10, "leader": 790},
            "a statement took 812 ms, failed with 57014; it waited for: leader 790 ms, text 10 ms",
        ),
    ],
)
def test_a_log_line_has_all_known_fields(
    caplog: pytest.LogCaptureFixture, sqlstate: str, waited_ms: dict[str, int], message: str
) -> None:
    log_slow(slow(sqlstate, waited_ms))
    [record] = caplog.records
    line = JsonFormatter("n1").format(record)
    assert "\n" not in line
    told = json.loads(line)
    del told["time"]
    assert told == {
        "level": "warning",
        "node": "n1",
        "logger": "phantomdb.node.logs.statements",
        "message": message,
        "duration_ms": 812,
        "session": 7,
        "user": "shop",
        "database": "postgres",
        "application_name": "till",
        "client": "10.0.0.7:51234",
        "statement": "SELECT '\n\x01\"'",
        "rows": 3,
        "sqlstate": sqlstate,
        "waited_ms": waited_ms,
    }


def test_the_number_of_omitted_statements_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    log_left_out(5)
    [record] = caplog.records
    assert record.levelno == logging.WARNING
    told = json.loads(JsonFormatter("n1").format(record))
    assert (told["message"], told["left_out"]) == ("5 more slow statements within a second", 5)
