"""A blocked client is served right after the command that it waited for, as in Redis."""

from contextlib import ExitStack, contextmanager

import pytest
from kit.cluster.gauges import metric
from kit.cluster.nodes import wait_until
from kit.redis.resp import Raw, login_role

GROUP = "XREADGROUP GROUP g {} COUNT 1 BLOCK 0 STREAMS x >"
#: The blocking commands, and the pipeline that serves all of them.
CASES = [
    ("BLPOP a 0", "RPUSH a 1; DEL a"),
    ("BLPOP b a 0; BRPOP a 0", "RPUSH a 1 2 3; LRANGE a 0 -1"),
    ("BLPOP a 0; BLPOP a 0", "LPUSH a 1; LPUSH a 2; LPUSH a 3; LPOP a"),
    ("BLPOP a 0", "MULTI; RPUSH a 1; DEL a; RPUSH a 2; LPUSH a 3; EXEC; LPOP a"),
    ("BLPOP a 0", "RPUSH b 1; RENAME b a; EXISTS a"),
    ("BLPOP b 0; BLMOVE a b LEFT LEFT 0", "RPUSH a 1; EXISTS a b"),
    ("BLMOVE a x LEFT LEFT 0; BLPOP a 0", "RPUSH a 1; EXISTS a"),
    ("BLMPOP 0 2 b a LEFT COUNT 2", "RPUSH a 1 2 3; LLEN a"),
    ("BLPOP a 0; BZPOPMIN a 0", "ZADD a 1 m; RPUSH a 1; DEL a"),
    ("BLPOP a 0", "EVAL redis.call('rpush','a',1) 1 b; EVAL return(redis.call('del','a')) 1 b"),
    ("XREAD BLOCK 0 STREAMS y x $ $; XREAD BLOCK 0 STREAMS x 0", "XADD x 1 f 1; XDEL x 1"),
    (f"{GROUP.format('ann')}; {GROUP.format('bo')}", "XADD x 1 f 1; XADD x 2 f 2; XPENDING x g"),
    (f"{GROUP.format('ann')}; {GROUP.format('bo')}", "XGROUP DESTROY x g; XGROUP CREATE x g 0"),
]


@contextmanager
def blocked(node, port, commands, login=()):
    """Give a connection for each command. They have started to wait in that order."""

    def wait_for(count):
        line = b"blocked_clients:%d\r" % count
        wait_until(node, f"{count} clients wait", lambda: line in watcher("INFO", "clients"))

    with Raw(port) as watcher, ExitStack() as stack:
        wait_for(0)
        clients = [stack.enter_context(Raw(port)) for _ in commands]
        for count, (client, command) in enumerate(zip(clients, commands, strict=True), 1):
            assert not login or client("AUTH", *login) == "+OK"
            client.send(*command.split())
            wait_for(count)
        yield clients


@pytest.mark.parametrize(("waiting", "writes"), CASES)
def test_blocked_clients_come_before_the_next_command(cache_node, redis_port, waiting, writes):
    def replies(port):
        with Raw(port) as raw:
            raw.pipeline([["FLUSHALL"], ["XGROUP", "CREATE", "x", "g", 0, "MKSTREAM"]])
            with blocked(cache_node, port, waiting.split(";")) as clients:
                yield raw.pipeline([it.split() for it in writes.split(";")])
                yield [it.read() for it in clients]

    for ours, theirs in zip(replies(cache_node.resp.port), list(replies(redis_port)), strict=True):
        assert ours == theirs


def test_a_client_of_another_role_is_served_too(cache_node, raw):
    with (
        login_role(cache_node, "phantom_cache") as login,
        blocked(cache_node, cache_node.resp.port, ["BLPOP a 0"], login.values()) as [client],
    ):
        assert raw.pipeline([["RPUSH", "a", 1], ["DEL", "a"]]) == [":1", ":0"]
        assert client.read() == [b"a", b"1"]


def test_an_element_is_delivered_once_if_its_transaction_runs_again(cache_node, raw):
    too_deep = ["EVAL", "local t = {} t[1] = t return t", 1, "a"]
    with blocked(cache_node, cache_node.resp.port, ["BLPOP a 0"]) as [client]:
        assert raw.pipeline([["RPUSH", "a", 1, 2], too_deep, ["LPOP", "a", 9]])[2] == [b"2"]
        assert client.read() == [b"a", b"1"]


def test_a_move_to_a_locked_list_does_not_hold_up_the_pusher(cache_node, raw, db):
    raw("RPUSH", "b", 0)
    with blocked(cache_node, cache_node.resp.port, ["BLMOVE a b LEFT LEFT 0"]) as [client]:
        with db.transaction():
            db.execute("SELECT FROM kv.keys0 WHERE id = phantom.kv_id('b') FOR UPDATE")
            assert raw("RPUSH", "a", 1) == ":1"
        assert client.read() == b"1"


def test_an_entry_costs_no_statement_for_the_consumers_that_do_not_get_it(cache_node, raw):
    raw("XGROUP", "CREATE", "x", "g", 0, "MKSTREAM")
    counts = []
    with blocked(cache_node, cache_node.resp.port, [*map(GROUP.format, range(20))]) as clients:
        for client in clients[:5]:
            before = metric(cache_node, "phantomdb_statements_total")
            added = raw("XADD", "x", "*", "f", 1)
            assert client.read() == [[b"x", [[added, [b"f", b"1"]]]]]
            counts.append(metric(cache_node, "phantomdb_statements_total") - before)
    assert min(counts) <= 4
