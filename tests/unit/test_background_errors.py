"""Background jobs warn once of each failure, and repeat no costly work after one."""

from unittest.mock import AsyncMock, Mock

import pytest
import trio

from phantomdb.base.errors import Corrupted, Refused
from phantomdb.control.cluster import analyzer
from phantomdb.control.transactions.prepared import service
from phantomdb.core.changes import KeyRange
from phantomdb.server.admin.changes import dropped
from phantomdb.server.admin.consistency import snapshot
from phantomdb.server.node.subscriptions import supervisor


async def analyze(fail, monkeypatch):
    monkeypatch.setattr(analyzer, "due", lambda *_: [Mock(oid=7)])
    await analyzer.Analyzer(AsyncMock(led=lambda: [2], connect=fail), 1).run()


async def report(fail, _monkeypatch):
    stored = Mock(report=Mock(progress=supervisor.Progress()))
    await supervisor._Supervised(Mock(store=Mock(report=fail)), stored)._report()


async def remove_entry(fail, monkeypatch):
    monkeypatch.setattr(service, "Store", lambda _: Mock(swap=fail))
    prepared = service.PreparedTransactions(AsyncMock())
    while True:
        await prepared._sweep_one(Mock(stage=service.Stage.ABORTING, participants=()))


async def renew_hold(fail, _monkeypatch):
    held = snapshot.Snapshot(Mock(id=1, hlc=lambda: 1, write_rows=fail), 1)
    while True:
        await trio.sleep(snapshot.RENEW_S)
        await held._renew()


@pytest.mark.parametrize("job", [analyze, report, remove_entry, renew_hold])
async def test_a_job_warns_once_of_each_failure(job, monkeypatch, caplog, autojump_clock):
    del autojump_clock
    errors = [Refused("first"), Refused("first"), Refused("second"), EOFError()]
    with pytest.raises(EOFError):
        await job(AsyncMock(side_effect=errors), monkeypatch)
    warnings = [it.getMessage() for it in caplog.records if it.levelname == "WARNING"]
    assert [it.split()[-1] for it in warnings] == ["first", "second"]


async def test_a_backup_searches_for_dropped_relations_once(monkeypatch):
    node, search = Mock(), AsyncMock(return_value={20_000})
    read = AsyncMock(side_effect=Corrupted("a block"))
    monkeypatch.setattr(dropped, "Changes", lambda _: Mock(read=read))
    monkeypatch.setattr(dropped, "_dropped", search)
    for at in (1, 1, 2, 1):
        await dropped.read_rows(node, KeyRange.of_relation(2, 20_000), at, 1)
    assert [it.args[1] for it in search.await_args_list] == [1, 2]
