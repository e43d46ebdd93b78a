"""What drawn commands cannot show of streams: blocking, time, rough trimming, many readers."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from kit.cluster.nodes import wait_until
from kit.redis.resp import Raw, client

GROUP = ("XREADGROUP", "GROUP", "g")


@pytest.fixture
def block(cache_node, cache):
    """Give a function that sends a command on a new connection, and returns once it waits."""
    wait_until(cache_node, "no client waits", lambda: not cache.info("clients")["blocked_clients"])
    opened = []

    def start(*words):
        opened.append(waiting := Raw(cache_node.resp.port))
        before = cache.info("clients")["blocked_clients"]
        waiting.send(*words)
        wait_until(
            cache_node, "it waits", lambda: cache.info("clients")["blocked_clients"] > before
        )
        return waiting

    yield start
    for it in opened:
        it.__exit__()


def test_each_blocked_reader_gets_the_entries_after_its_own_id(raw, block):
    raw("XADD", "x", "1-0", "old", 1)
    later = block("XREAD", "BLOCK", 0, "STREAMS", "x", "5-0")
    readers = [block("XREAD", "BLOCK", 0, "STREAMS", "none", "x", "$", "$") for _ in range(2)]
    raw("XADD", "x", "2-0", "f", "a")
    assert [it.read() for it in readers] == [[[b"x", [[b"2-0", [b"f", b"a"]]]]]] * 2
    raw("XADD", "x", "6-0", "f", "b")
    assert later.read() == [[b"x", [[b"6-0", [b"f", b"b"]]]]]


def test_a_blocked_consumer_gets_an_entry_or_learns_that_its_group_is_gone(raw, block):
    raw("XGROUP", "CREATE", "x", "g", "$", "MKSTREAM")
    first = block(*GROUP, "ann", "BLOCK", 0, "STREAMS", "x", ">")
    raw("XADD", "x", "1-0", "f", "a")
    assert first.read() == [[b"x", [[b"1-0", [b"f", b"a"]]]]]
    assert raw("XPENDING", "x", "g") == [":1", b"1-0", b"1-0", [[b"ann", b"1"]]]
    for removal, error in ((["XGROUP", "DESTROY", "x", "g"], "-NOGROUP"), (["DEL", "x"], "-UNBL")):
        raw("XGROUP", "CREATE", "x", "g", "$")
        waiting = block(*GROUP, "bo", "BLOCK", 0, "STREAMS", "x", ">")
        raw(*removal)
        assert waiting.read().startswith(error)


@pytest.mark.parametrize(
    ("words", "push", "reply"),
    [
        ("BLPOP x y 0", "RPUSH y a", [b"y", b"a"]),
        ("BZMPOP 0 2 x y MIN COUNT 2", "ZADD y 1 a", [b"y", [[b"a", b"1"]]]),
    ],
)
def test_a_blocked_pop_passes_over_a_key_that_gets_another_type(raw, block, words, push, reply):
    waiting = block(*words.split())
    raw.pipeline([["SET", "x", "text"], push.split()])
    assert waiting.read() == reply


def test_new_ids_rise_with_the_wall_clock(cache):
    with cache.pipeline(transaction=False) as pipeline:
        for number in range(300):
            pipeline.xadd("x", {"n": number})
        ids = [tuple(map(int, it.split(b"-"))) for it in pipeline.execute()]
    assert ids == sorted(set(ids))
    assert abs(ids[-1][0] / 1_000 - time.time()) < 60


def test_only_entries_that_are_idle_for_long_enough_are_claimed(cache):
    cache.xgroup_create("x", "g", 0, mkstream=True)
    old, new = (cache.xadd("x", {"n": it}) for it in range(2))
    cache.xreadgroup("g", "ann", {"x": ">"})
    assert cache.xclaim("x", "g", "ann", 0, [old], idle=3_600_000, justid=True) == [old]
    [idle] = cache.xpending_range("x", "g", "-", "+", 10, idle=3_000_000)
    assert (idle["message_id"], idle["time_since_delivered"] >= 3_600_000) == (old, True)
    assert cache.xautoclaim("x", "g", "bo", 3_000_000, justid=True) == [old]
    owners = [
        (it["message_id"], it["consumer"]) for it in cache.xpending_range("x", "g", 0, "+", 9)
    ]
    assert owners == [(old, b"bo"), (new, b"ann")]


def test_approximate_trimming_keeps_at_least_what_was_asked_for(raw):
    raw.pipeline([["XADD", "x", "MAXLEN", "~", 400, f"{it}-1", "f", 1] for it in range(750)])
    assert raw("XLEN", "x") == ":450"
    assert raw("XTRIM", "x", "MINID", "~", 450) == ":100"
    assert raw("XTRIM", "x", "MAXLEN", "~", 0, "LIMIT", 250) == ":200"
    assert raw("XRANGE", "x", "-", "+", "COUNT", 1)[0][0] == b"600-1"


@pytest.mark.slow
def test_consumers_on_three_nodes_get_each_entry_once(cache_cluster):
    def consume(node):
        numbers = []
        with client(node, protocol=2) as cache:
            while True:
                [[_, [(entry, fields)]]] = cache.xreadgroup("g", node.name, {"work": ">"}, 1, 0)
                assert cache.xack("work", "g", entry) == 1
                if (number := int(fields[b"n"])) < 0:
                    return numbers
                numbers.append(number)

    with client(cache_cluster.nodes[0]) as cache, ThreadPoolExecutor(3) as pool:
        cache.delete("work")
        cache.xgroup_create("work", "g", "$", mkstream=True)
        consuming = [pool.submit(consume, node) for node in cache_cluster.nodes]
        for number in [*range(100), -1, -1, -1]:
            cache.xadd("work", {"n": number})
        shares = [it.result() for it in consuming]
        assert cache.xpending("work", "g")["pending"] == 0
        cache.delete("work")
    assert sorted(number for share in shares for number in share) == list(range(100))
    assert all(share and share == sorted(share) for share in shares)
