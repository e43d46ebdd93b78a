"""A verification names the derived indexes that it could not audit."""

from unittest.mock import AsyncMock, Mock

import pytest
import trio

from phantomdb.control.catalog.descriptors import Index, Table
from phantomdb.server.admin.consistency import snapshot
from phantomdb.server.admin.verification import Verifier

HNSW = Index(8, 9, "h", ((1, 0),), is_unique=False, is_constraint=False, method=(0,))
TABLE = Table(6, 1, 7, 1, "public", "t", (), (), "", indexes=(HNSW,)).encode()
OPEN = [[1 << 32 | 7, 9, "h"]]
MISSED = ["index h of public.t in group 2 is not open on n1"]


@pytest.mark.parametrize(
    ("first", "later", "tables_later", "failures"),
    [
        pytest.param([], [], [TABLE], MISSED, id="never open"),
        pytest.param(OPEN, [], [TABLE], MISSED, id="closed"),
        pytest.param([], OPEN, [TABLE], [], id="new"),
        pytest.param(OPEN, [], [], [], id="dropped"),
    ],
)
async def test_an_index_that_is_not_open_is_not_clean(
    autojump_clock, monkeypatch, first, later, tables_later, failures
):
    del autojump_clock
    page = Mock(rest=None, rows=Mock(side_effect=[[TABLE], tables_later]))
    changes = AsyncMock(**{"now.return_value": (1, 1), "read.return_value": page})
    monkeypatch.setattr(snapshot, "Changes", lambda _: changes)
    lists = iter([first])

    def answer(_node, name, *_):
        return next(lists, later) if name == "indexes" else [0, ""]

    peers = Mock(call=AsyncMock(side_effect=answer), name_of="n{}".format)
    peers.node.members = peers.node.find_group().committed.nodes = [1]
    verifier = Verifier(peers, AsyncMock())
    run = verifier.start(["search"])
    with trio.move_on_after(60):
        await verifier.run()
    assert (run.state, run.checks[0].failures) == ("ended", failures)
