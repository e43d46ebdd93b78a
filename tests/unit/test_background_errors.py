"""Background jobs warn once of each failure, and repeat no costly work after one."""

import threading
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from phantomdb.base.errors import Conflict, Corrupted, NoLeader, Refused
from phantomdb.client.admin import Admin
from phantomdb.control.cluster import analyzer
from phantomdb.control.transactions.prepared import service
from phantomdb.core.changes import KeyRange
from phantomdb.feed.lines import Feed
from phantomdb.logical.jobs import Failure, Subscription
from phantomdb.regions import reports
from phantomdb.server.admin.changes import dropped
from phantomdb.server.admin.consistency import snapshot
from phantomdb.server.node.subscriptions import supervisor


async def analyze(fail, monkeypatch):
    monkeypatch.setattr(analyzer, "due", lambda *_: [Mock(oid=7)])
    await analyzer.Analyzer(AsyncMock(led=lambda: [2], connect=fail), 1).run()


async def report(fail, _monkeypatch):
    stored = Mock(report=Mock(progress=supervisor.Progress()))
    await supervisor._Supervised(Mock(store=Mock(report=fail)), stored)._keep_reporting()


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


SHOP = Subscription(1, "shop", 1, 1, "", "", [], None, 1)


async def pause(store):
    worker = supervisor._Supervised(Mock(store=store), Mock(subscription=SHOP))
    await worker._pause(Failure("a table is missing"))


@pytest.mark.parametrize("error", [Conflict("it was dropped"), NoLeader("an election")])
async def test_a_pause_that_is_not_stored_is_not_logged(error, caplog):
    with pytest.raises(type(error)):
        await pause(Mock(change=AsyncMock(side_effect=error), known=[Mock(subscription=SHOP)]))
    assert caplog.messages == []


@pytest.mark.parametrize("is_stored", [True, False])
async def test_a_cancelled_pause_is_logged_if_stored_and_delays_no_stop(
    is_stored, caplog, autojump_clock
):
    async def change(_, paused):
        # DROP SUBSCRIPTION disables it first.
        new = paused if is_stored else replace(SHOP, is_enabled=False)
        store.known = [Mock(subscription=replace(new, generation=SHOP.generation + 1))]
        scope.cancel()
        await trio.sleep_forever()

    store = Mock(change=change)
    with trio.CancelScope() as scope:
        await pause(store)
    assert autojump_clock.current_time() == 0
    assert caplog.messages == ["subscription_paused shop: a table is missing"] * is_stored


async def test_a_backup_searches_for_dropped_relations_once(monkeypatch):
    node, search = Mock(), AsyncMock(return_value={20_000})
    read = AsyncMock(side_effect=Corrupted("a block"))
    monkeypatch.setattr(dropped, "Changes", lambda _: Mock(read=read))
    monkeypatch.setattr(dropped, "_dropped", search)
    for at in (1, 1, 2, 1):
        await dropped.read_rows(node, KeyRange.of_relation(2, 20_000), at, 1)
    assert [it.args[1] for it in search.await_args_list] == [1, 2]


def test_a_feed_warns_once_of_each_failure_to_renew_its_hold(monkeypatch, caplog):
    errors = [None, Refused("first"), Refused("first"), Refused("second")]
    is_done = threading.Event()

    def hold(*_, **__):
        if not errors:
            is_done.set()
        elif error := errors.pop(0):
            raise error

    monkeypatch.setattr("phantomdb.feed.lines._RENEW_S", 0.001)
    with Feed(Mock(hold=hold), ["t"], "shop", 60)._holding():
        assert is_done.wait(30)
    warnings = [it.getMessage() for it in caplog.records if it.levelname == "WARNING"]
    assert [it.split()[-1] for it in warnings] == ["first", "second"]


@pytest.mark.parametrize(("outage_s", "count"), [(8, 0), (40, 2)])
def test_a_link_warns_once_of_each_long_outage_of_its_reports(outage_s, count, monkeypatch, caplog):
    answers = [*(Refused(f"node {it % 3} is down") for it in range(outage_s)), ""] * 2
    monkeypatch.setattr(Admin, "ask", Mock(side_effect=answers))
    site = Mock(tables=[], feed=Mock(admin=Admin(Mock())))
    reporter = reports.Reporter("shop", site, site)
    for now_s in range(len(answers)):
        monkeypatch.setattr(reports, "time", Mock(monotonic=Mock(return_value=now_s)))
        reporter.send()
    warnings = [it.getMessage() for it in caplog.records if it.levelname == "WARNING"]
    assert [it.startswith("cannot report on link shop") for it in warnings] == [True] * count


def test_a_link_warns_if_its_last_report_fails(monkeypatch, caplog):
    monkeypatch.setattr(Admin, "ask", Mock(side_effect=Refused("no leader")))
    site = Mock(tables=[], feed=Mock(admin=Admin(Mock())))
    reports.Reporter("shop", site, site).send_last()
    assert "cannot report the end of link shop" in caplog.text
