"""The watchdog, the timer, the frames and the counts of the serving process."""

import socket
import sys

import cbor2
import pytest
import trio.testing

from phantomdb.base.budget import Budget, OverBudget, Spending
from phantomdb.core.events import HttpRequest
from phantomdb.core.remote import CoreConnection, RemoteReactor
from phantomdb.server.admin.search_metrics import SearchMetrics
from phantomdb.server.children.frames import Frames
from phantomdb.server.children.process import STABLE_S, RestartPauses
from phantomdb.server.children.watchdog import Sample, Watchdog
from phantomdb.server.console.pages import PAGES
from phantomdb.server.console.service import PAGE_NAMES
from phantomdb.server.node.serving.counts import Counts, Report
from phantomdb.server.node.serving.timer import StretchTimer
from phantomdb.server.search.node import is_read
from phantomdb.server.search.shards.layout import ClusterLayout, GroupLayout, LayoutCopy


def verdicts(state, cpu_s, count):
    watchdog = Watchdog()
    watchdog.heard(5.0)
    return [watchdog.check(Sample(state, cpu_s)) for _ in range(count)]


@pytest.mark.parametrize("state", "RD")
def test_a_process_that_waits_for_a_processor_or_the_disk_is_never_killed(state):
    assert not any(verdicts(state, 6.9, 1_000))


def test_a_process_is_killed_after_two_seconds_of_its_own_time():
    assert verdicts("R", 7.0, 1) == ["computed for too long without yielding"]


@pytest.mark.parametrize(("state", "samples"), [("T", 8), ("S", 40)])
def test_a_process_that_does_not_run_is_killed_after_enough_samples(state, samples):
    *earlier, last = verdicts(state, 5.0, samples)
    assert last
    assert not any(earlier)


def test_a_starting_process_may_compute_for_longer():
    assert Watchdog().check(Sample("R", 20.0)) is None
    assert Watchdog().check(Sample("R", 30.0))


def tick_in(timer, *modules, ticks=7):
    """Tick in a stack of functions of these modules, the outermost first."""

    def call():
        for _ in range(ticks):
            timer.tick(sys._getframe())

    for module in reversed(modules):
        call = eval("lambda: inner()", {"__name__": module, "inner": call})
    call()


@pytest.fixture
def timer():
    with Spending(Budget(lambda: 0.0)):
        yield StretchTimer(lambda: None)


@pytest.mark.parametrize("inner", [(), ("re",)])
def test_request_code_fails_after_six_whole_ticks(timer, inner):
    tick_in(timer, "trio", "phantomdb.server.search.values", *inner, ticks=6)
    with pytest.raises(OverBudget, match="300 ms"):
        tick_in(timer, "trio", "phantomdb.server.search.values", *inner, ticks=1)
    assert timer.interrupts == 1


@pytest.mark.parametrize(
    "modules",
    [
        ("phantomdb.server.search.values", "trio._sync"),
        ("phantomdb.server.search.values", "phantomdb.core.sql", "json"),
        ("phantomdb.server.redis.store.lanes",),
        ("phantomdb.server.redis.store.runner", "phantomdb.core.sql.pool"),
        ("importlib._bootstrap", "phantomdb.server.search.values"),
    ],
)
def test_other_code_is_not_interrupted_until_it_returns(timer, modules):
    tick_in(timer, *modules)
    with pytest.raises(OverBudget):
        tick_in(timer, "phantomdb.server.redis.commands.keys", ticks=1)


def test_cleanup_is_not_interrupted(timer):
    with Spending(None):
        tick_in(timer, "phantomdb.server.search.values")
    try:
        int("")
    except ValueError:
        tick_in(timer, "phantomdb.server.search.values")
    assert timer.interrupts == 0


def test_short_steps_do_not_add_up_and_are_reported_as_progress():
    reports = []
    timer = StretchTimer(lambda: reports.append(1))
    with Spending(Budget(lambda: 0.0)):
        for _ in range(8):
            tick_in(timer, "phantomdb.server.search.values", ticks=5)
            timer.before_task_step(None)
    assert (timer.interrupts, len(reports)) == (0, 4)


def test_frames_survive_any_split_and_precede_the_end():
    stream = b"\0\0\0\3abc\0\0\0\0\0\0\0\1d"
    for at in range(1, len(stream)):
        ours, theirs = socket.socketpair()
        with ours, theirs:
            frames = Frames(ours)
            theirs.sendall(stream[:at])
            first = frames.poll()
            theirs.sendall(stream[at:])
            theirs.close()
            assert first + frames.poll() == [b"abc", b"", b"d"]
            with pytest.raises(EOFError):
                frames.poll()


def test_a_blocking_read_takes_one_frame_at_a_time():
    ours, theirs = socket.socketpair()
    with ours, theirs:
        frames = Frames(ours)
        theirs.sendall(b"\0\0\0\1a\0\0\0\1b\0\0\0\2c")
        theirs.close()
        assert [frames.read(), frames.read()] == [b"a", b"b"]
        with pytest.raises(EOFError):
            frames.read()


async def test_restarts_slow_down_until_a_process_has_lasted(mock_clock):
    pauses = RestartPauses()
    assert [next(pauses) for _ in range(8)] == [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 5, 5]
    mock_clock.jump(5 + STABLE_S)
    assert next(pauses) == 0.1


def test_the_rest_of_a_frame_is_no_frame_even_if_it_looks_like_one():
    ours, theirs = socket.socketpair()
    with ours, theirs:
        frames, inner = Frames(ours), b"\0\0\0\1x"
        theirs.sendall(b"\0\0\0\5")
        assert frames.poll() == []
        theirs.sendall(inner)
        assert frames.poll() == [inner]


@pytest.mark.parametrize(
    ("number", "data"), [(0, b""), (2**64 - 1, b"x" * 70_000)], ids=["least", "large"]
)
def test_packed_commands_are_cbor(number, data):
    ours, theirs = socket.socketpair()
    with ours, theirs:
        connection = CoreConnection(Frames(ours), Frames(ours))
        connection.sql(number, data)
        connection.reply(number, data, (None, 3, 2, True))
        connection.search(number, number, (2**32 - 1, 7), data[:9])
        connection.control(3, data[:9])
        connection.respond(number, 404, [("a", "b")], data[:9])
        connection.flush()
        [frame] = Frames(theirs).poll()
    assert cbor2.loads(frame) == [
        {"sql": [number, data]},
        {"reply": [number, data, [None, 3, 2, True]]},
        {"search": [number, number, [2**32 - 1, 7], data[:9]]},
        {"control": [3, data[:9]]},
        {"respond": [number, 404, [["a", "b"]], data[:9]]},
    ]


@pytest.mark.parametrize("others", [0, 1], ids=["alone", "behind another event"])
@pytest.mark.parametrize("size", [1, 100_000])
async def test_blocking_for_a_result_loses_no_event_and_lets_other_tasks_run(others, size):
    ours, theirs = socket.socketpair()
    core, seen, turns = Frames(theirs), [], []
    reactor = RemoteReactor(CoreConnection(Frames(ours), Frames(ours)), None, 1)
    reactor.on_event = seen.append

    def submit(token):
        ended = {"kind": "Ended", "token": token, "outcome": cbor2.dumps([True, "x" * size])}
        core.send(cbor2.dumps([{"kind": "SearchLeft", "connection": 2}] * others + [ended]))

    async def take_turn():
        turns.append(asked)

    with ours, theirs, trio.fail_after(10):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(reactor.run)
            core.send(
                cbor2.dumps([{"kind": "RespCommands", "connection": 1, "commands": [[b"PING"]]}])
            )
            await trio.testing.wait_all_tasks_blocked()
            nursery.start_soon(take_turn)
            asked = 0
            while asked < 5:
                assert await reactor.ask(submit) == "x" * size
                asked += 1
            nursery.cancel_scope.cancel()
    assert len(seen) == 1 + 5 * others
    assert turns == [3 if (others, size) == (0, 1) else 0]


def test_counters_go_on_after_a_restart_and_gauges_do_not():
    total, child = SearchMetrics(), SearchMetrics()
    counts = Counts(total)
    for commands in (3, 5, None, 1):
        if commands is None:
            counts.retire()
            assert counts.cache({"commands": 0})["resp_clients"] == 0
            continue
        child.counts["requests"] += 1
        child.timings["query_seconds"].add(0.25)
        counts.add(Report({"commands": commands}, {"clients": 2}, child.take(), 0, None, {}))
    assert counts.cache({"commands": 10}) == {
        "resp_commands": 16,
        "resp_shortcut_commands": 10,
        "resp_clients": 2,
    }
    assert (total.counts["requests"], total.timings["query_seconds"].histogram().sum_s) == (3, 0.75)


async def test_the_layout_is_fetched_when_it_is_old_or_lacks_a_group(mock_clock):
    asked, groups = [], {3: GroupLayout([1], [1], [1])}

    def fetch(known):
        asked.append(known)
        version = [len(groups)]
        members = {1: ("a", ""), 2: ("b", "")}
        return ClusterLayout(members, {}, {}, 500, version, None if known == version else groups)

    copy = LayoutCopy(fetch)
    assert copy.group(3).holders == [1]
    mock_clock.jump(0.0625)
    assert (copy.group(3).holders, copy.lag_ms(), asked) == ([1], 562.5, [[]])
    groups[4] = GroupLayout([2], [2], [2])
    assert copy.group(4).holders == [2]
    mock_clock.jump(1)
    assert (copy.group(4).holders, asked) == ([2], [[], [1], [2]])
    assert copy.group(5).holders == [1, 2]


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("GET /i/_doc/1", True),
        ("POST /i/_search/", True),
        ("POST /_search/scroll", True),
        ("DELETE /_search/scroll", False),
        ("POST /i/_doc/_search", False),
        ("POST /_bulk", False),
        ("PUT /scroll", False),
    ],
)
def test_only_reads_are_cancelled(line, expected):
    assert is_read(HttpRequest(1, "", "", "", *line.split(), "", [], b"")) is expected


def test_the_control_plane_knows_every_page():
    assert set(PAGE_NAMES) == PAGES.keys()
