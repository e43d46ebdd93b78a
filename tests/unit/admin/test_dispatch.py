"""A bug in an admin route costs its request, and never the node."""

import json
from types import SimpleNamespace

import pytest
import trio

from phantomdb.core.events import HttpRequest
from phantomdb.server.admin import dispatch
from phantomdb.server.admin.login import Power


async def broken(_call):
    raise KeyError("a secret")


async def broken_in_a_task(call):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(broken, call)


@pytest.mark.parametrize("path", ["/broken", "/in-a-task", "/cluster", "/metrics"])
async def test_an_unexpected_exception_is_answered_with_500_and_logged(path, monkeypatch, caplog):
    monkeypatch.setitem(dispatch.ROUTES, ("GET", "/broken"), (Power.NONE, broken))
    monkeypatch.setitem(dispatch.ROUTES, ("GET", "/in-a-task"), (Power.NONE, broken_in_a_task))
    responses = []
    reactor = SimpleNamespace(respond=lambda *response: responses.append(response))
    async with trio.open_nursery() as nursery:
        api = dispatch.AdminApi(reactor, nursery, lambda: {}["a secret"], None)
        api.services = SimpleNamespace(node=None)
        api.on_request(HttpRequest(7, "127.0.0.1:1", "anyone", "", "GET", path, "", [], b""))
    [(connection, status, _, body)] = responses
    assert (connection, status, json.loads(body)["sqlstate"]) == (7, 500, "XX000")
    assert b"a secret" not in body
    assert f"GET {path} from 127.0.0.1:1 failed" in caplog.text
    assert "KeyError: 'a secret'" in caplog.text
