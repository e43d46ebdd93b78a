"""Scripts run in child processes, whose end harms no other script and no connection."""

import select
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import psutil
import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import running_cluster, session, wait_until
from kit.redis.resp import Raw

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
            # After the first lock timeout, each script has its own transaction.
            replies = [
                pool.submit(it, "EVAL", script, 2, f"own{at}", f"other{at}")
                for at, it in enumerate(clients)
            ]
            wait_until(cache_node, "all run", lambda: started(cache_node) >= before + count)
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


def exchanges(node, raw, commands):
    """Return the replies to a pipeline, and its round trips to Lua's processes."""
    before = metric(node, "phantomdb_resp_script_exchanges_total")
    replies = raw.pipeline(commands)
    return replies, metric(node, "phantomdb_resp_script_exchanges_total") - before


def test_a_batch_of_scripts_on_declared_keys_takes_one_exchange(cache_node, raw):
    script = """for n = 1, 10 do
        redis.call('hset', KEYS[1], n, cjson.encode{n}) redis.call('xadd', KEYS[2], '*', 'n', n)
    end return redis.call('xlen', KEYS[2])"""
    replies, count = exchanges(cache_node, raw, [["EVAL", script, 2, it, "x"] for it in range(9)])
    assert replies == [f":{10 * it}" for it in range(1, 10)]
    assert count <= 2  # A process that is kept waiting for the processor also reports its progress.


@pytest.mark.parametrize(
    "stem", ["KEYS[1]", "'job:' .. redis.call('incr', 'n')", "'job:' .. redis.call('rpop', 'l')"]
)
def test_the_keys_that_a_batch_builds_around_ids_are_locked_together(cache_node, raw, stem):
    script = f"local job = {stem} redis.call('incr', job) return redis.call('incr', job .. ':lock')"
    raw("LPUSH", "l", *range(1, 31))
    calls = [["EVAL", script, 3, f"job:{it}", "n", "l"] for it in range(1, 21)]
    replies, count = exchanges(cache_node, raw, calls)
    assert (replies, len(raw("KEYS", "job:*"))) == ([":1"] * 20, 40)
    assert count <= 4


@pytest.mark.parametrize("name", ["ARGV[1]", "redis.call('rpop', 'l')"])
def test_the_members_that_a_batch_names_are_read_together(cache_node, raw, name):
    script = f"""local id = {name}
        return {{redis.call('zadd', 'z', 1, id), redis.call('hdel', 'h', id)}}"""
    pairs, ids = [it // 2 for it in range(600)], [*range(290, 310), 290, 309]
    raw.pipeline([["ZADD", "z", *pairs], ["HSET", "h", *pairs], ["LPUSH", "l", *ids]])
    replies, count = exchanges(cache_node, raw, [["EVAL", script, 3, *"zhl", it] for it in ids])
    assert replies == [[":0", ":1"]] * 10 + [[":1", ":0"]] * 10 + [[":0", ":0"]] * 2
    assert count <= 4


def test_scripts_and_commands_of_a_transaction_see_each_other_in_a_large_collection(raw):
    raw("ZADD", "z", *(part for it in range(600) for part in (it, it)))
    script = ["EVAL", "redis.call('zpopmin', 'z') return redis.call('zrank', 'z', 599)", 0]
    commands = [["ZREM", "z", 7], script, script, ["ZRANK", "z", 599], ["ZADD", "z", 9, 7], script]
    assert raw.pipeline([["MULTI"], *commands, ["EXEC"]])[-1] == [
        f":{it}" for it in (1, 597, 596, 596, 1, 596)
    ]
    assert raw("ZRANGE", "z", 0, 0) == [b"3"]


@pytest.mark.parametrize(
    "excess", ["local t = {} t[1] = t return t", pytest.param(ENDLESS, marks=pytest.mark.slow)]
)
def test_only_the_script_at_fault_fails_in_a_batch(raw, excess):
    count = ["EVAL", "return redis.call('incr', 'n')", 1, "n"]
    first, failed, last = raw.pipeline(
        [count, ["EVAL", f"redis.call('incr', 'n') {excess}", 1, "n"], count]
    )
    assert (first, failed.endswith("rolled back"), last) == (":1", True, ":2")


@pytest.mark.slow
def test_an_endless_script_holds_up_no_other_key_of_its_shard(cache_node, raw):
    before = started(cache_node)
    with Raw(cache_node.resp.port) as busy:
        busy.send("EVAL", ENDLESS, 2, "a", "b")
        wait_until(cache_node, "it runs", lambda: started(cache_node) > before)
        assert raw("HSET", "h", "f", 1) == raw("EVAL", "return 1", 2, "c", "d") == ":1"
        assert select.select([busy.socket], [], [], 0)[0] == []
        assert busy.read().endswith("rolled back")
