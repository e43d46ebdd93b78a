"""Scripts run in child processes, whose end harms no other script and no connection."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import psutil
import pytest
from kit.cluster import running_cluster, session, wait_until
from kit.gauges import metric
from kit.resp import Raw

from phantomdb.server.redis.scripts.processes import PROCESSES_MAX

#: Backtracks inside Lua's matcher, which is C, for years.
ENDLESS = "return ('a'):rep(1e5):find('.-.-.-.-b')"


def lua_processes(node):
    found = []
    for child in psutil.Process(node.pid).children(recursive=True):
        with suppress(psutil.Error):
            if "phantomdb.server.redis.scripts.child" in child.cmdline():
                found.append(child)
    return found


def started(node):
    return metric(node, "phantomdb_resp_scripts_total")


def has_ended(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@pytest.mark.slow
def test_a_loop_in_c_is_killed_and_rolled_back(cache_node, raw):
    assert raw("EVAL", "return 1", 0) == ":1"
    before = lua_processes(cache_node)
    reply = raw("EVAL", f"redis.call('set', 'a', 1) {ENDLESS}", 0)
    assert reply.startswith("-ERR script exceeded 5 s of processor time")
    assert sum(map(has_ended, before)) == 1
    assert raw("EVAL", "return redis.call('exists', 'a')", 0) == ":0"


def test_table_insert_refuses_only_positions_that_would_loop(raw):
    for position in (-200_000_000, "'-9'", "2^31", "0/0"):
        assert "out of bounds" in raw("EVAL", f"table.insert({{}}, {position}, 1)", 0)
    script = """local t = {} table.insert(t, -5) table.insert(t, 1, 'a') table.insert(t, 9, 'z')
        return {t[1], t[2], t[9]}"""
    assert raw("EVAL", script, 0) == [b"a", ":-5", b"z"]


def test_patterns_run_on_long_strings(raw):
    script = "local n = 0 for _ in ARGV[1]:gmatch('[^,]+') do n = n + 1 end return n"
    assert raw("EVAL", script, 0, "element," * 100_000) == ":100000"


@pytest.mark.slow
def test_scripts_that_lose_their_process_run_again_and_count_once(cache_node, raw):
    script = "redis.call('incr', KEYS[1]) return redis.call('incr', 'locked')"
    count = PROCESSES_MAX + 3
    raw.pipeline([["SET", "locked", 0], ["SCRIPT", "LOAD", script]])
    before = started(cache_node)
    with ExitStack() as stack, session(cache_node) as db, ThreadPoolExecutor(count) as pool:
        clients = [stack.enter_context(Raw(cache_node.resp.port)) for _ in range(count)]
        with db.transaction():
            db.execute("UPDATE kv.keys0 SET value = '0' WHERE id = phantom.kv_id('locked')")
            # Scripts with two keys share no transaction, so each waits in a process.
            replies = [
                pool.submit(it, "EVAL", script, 2, f"own{at}", f"other{at}")
                for at, it in enumerate(clients)
            ]
            wait_until(cache_node, "all run", lambda: started(cache_node) == before + count)
            wait_until(
                cache_node, "all exist", lambda: lua_processes(cache_node)[PROCESSES_MAX - 1 :]
            )
            processes = lua_processes(cache_node)
            assert len(processes) == PROCESSES_MAX
            for process in processes:
                process.kill()
        assert {it.result() for it in replies} == {f":{at + 1}" for at in range(count)}
    assert raw("MGET", *(f"own{at}" for at in range(count))) == [b"1"] * count


@pytest.mark.slow
def test_processes_start_on_demand_and_end_with_a_killed_node(tmp_path):
    with running_cluster(tmp_path, nodes=1, serves_resp=True) as cluster:
        [node] = cluster.nodes
        with Raw(node.resp.port) as busy, Raw(node.resp.port) as other:
            assert (busy("SET", "a", 1), lua_processes(node)) == ("+OK", [])
            busy.send("EVAL", ENDLESS, 0)
            wait_until(node, "Lua runs", lambda: lua_processes(node))
            assert other("EVAL", "return 2", 0) == ":2"
            processes = lua_processes(node)
            node.kill()
        assert processes
        _, alive = psutil.wait_procs(processes, timeout=15)
        wait_until(node, "they have ended", lambda: all(map(has_ended, alive)))
