"""What one node's clients do reaches those of the others."""

import threading
from contextlib import ExitStack, nullcontext

import pytest
import redis
from kit.cluster.gauges import reset_peak_memory, resident_mib
from kit.cluster.nodes import leader_of, session, wait_until
from kit.redis.resp import Raw, client

pytestmark = pytest.mark.slow


def is_idle(raw):
    """Whether a node knows of no subscriber and no blocked client."""
    subscribed = raw.pipeline([["PUBSUB", it] for it in ("CHANNELS", "SHARDCHANNELS", "NUMPAT")])
    return subscribed == [[], [], ":0"] and b"blocked_clients:0" in raw("INFO", "clients")


@pytest.fixture
def raws(cache_cluster):
    with ExitStack() as stack:
        raws = [stack.enter_context(Raw(node.resp.port)) for node in cache_cluster.nodes]
        first = cache_cluster.nodes[0]
        wait_until(first, "earlier clients have left", lambda: all(map(is_idle, raws)))
        yield raws


def test_messages_reach_subscribers_on_all_nodes_in_order(cache_cluster, raws):
    publisher, by_name, by_pattern = raws
    assert by_name("SUBSCRIBE", "news") == [b"subscribe", b"news", ":1"]
    by_pattern("HELLO", 3)
    assert by_pattern("PSUBSCRIBE", "n*") == (">", [b"psubscribe", b"n*", ":1"])
    node = cache_cluster.nodes[0]
    wait_until(node, "the nodes know each other", lambda: publisher("PUBLISH", "n", "") == ":1")
    assert publisher("PUBSUB", "CHANNELS") == [b"news"]
    assert publisher("PUBSUB", "NUMSUB", "news", "none") == [b"news", ":1", b"none", ":0"]
    messages = [b"1", bytes(range(256)) * 4_000, b""]
    assert publisher.pipeline([["PUBLISH", "news", it] for it in messages]) == [":2"] * 3
    publisher("EVAL", "redis.call('publish', 'news', 'scripted')", 0)
    messages.append(b"scripted")
    assert [by_name.read() for _ in messages] == [[b"message", b"news", it] for it in messages]
    while (first := by_pattern.read())[1][2] == b"n":
        pass
    received = [first, *(by_pattern.read() for _ in messages[1:])]
    assert received == [(">", [b"pmessage", b"n*", b"news", it]) for it in messages]


def test_shard_channels_reach_all_nodes_and_no_other_subscriber(cache_cluster, raws):
    publisher, sharded, plain = raws
    assert sharded("SSUBSCRIBE", "part") == [b"ssubscribe", b"part", ":1"]
    plain.pipeline([["SUBSCRIBE", "part"], ["PSUBSCRIBE", "p*"]])
    counted = ("PUBSUB", "SHARDNUMSUB", "part")
    wait_until(cache_cluster.nodes[0], "it is known", lambda: publisher(*counted)[1] == ":1")
    assert publisher("SPUBLISH", "part", "m") == ":1"
    assert sharded.read() == [b"smessage", b"part", b"m"]
    assert plain("PING") == [b"pong", b""]


def test_a_push_ends_a_blocking_pop_on_another_node(cache_cluster, raws):
    pusher, popper, _ = raws
    popper.send("BLMOVE", "waiting", "taken", "LEFT", "RIGHT", 0)
    with Raw(cache_cluster.nodes[1].resp.port) as beside:
        node = cache_cluster.nodes[1]
        wait_until(node, "it blocks", lambda: b"blocked_clients:1" in beside("INFO", "clients"))
    assert pusher("RPUSH", "waiting", "job") == ":1"
    assert popper.read() == b"job"
    assert pusher("LPOP", "taken") == b"job"


def test_a_script_is_loaded_and_flushed_for_all_nodes(cache_cluster, raws):
    sha1 = raws[0]("SCRIPT", "LOAD", "return 7")
    assert [raw("EVALSHA", sha1, 0) for raw in raws] == [":7"] * 3
    assert raws[1]("SCRIPT", "FLUSH") == "+OK"
    wait_until(
        cache_cluster.nodes[0],
        "no node has the script",
        lambda: all(raw("EVALSHA", sha1, 0).startswith("-NOSCRIPT") for raw in raws),
    )


def test_a_write_through_another_node_fails_a_watch(raws):
    watcher, writer, _ = raws
    for write in (["SET", "watched", 1], ["SET", "watched", 1], ["DEL", "watched"]):
        assert watcher("WATCH", "watched") == "+OK"
        writer(*write)
        assert watcher.pipeline([["MULTI"], ["SET", "watched", 2], ["EXEC"]])[-1] == "*-1"


def test_a_new_prefix_holds_on_all_nodes_once_it_is_committed(cache_cluster, raws):
    leader = leader_of(cache_cluster, 2)
    slow, raw = next(it for it in zip(cache_cluster.nodes, raws, strict=True) if it[0] != leader)
    assert raw("PING") == "+PONG"

    def wake(has_woken):
        has_woken.set()
        slow.resume()

    with session(leader) as db:
        db.execute("CREATE TABLE fresh (id int PRIMARY KEY, n int)")
        for n in range(4):
            slow.pause()
            has_woken = threading.Event()
            waking = threading.Timer(0.2, wake, [has_woken])
            waking.start()
            with db.transaction() if n % 2 else nullcontext():
                db.execute(f"ALTER TABLE fresh SET (phantom.key_prefix = 'fresh{n}:')")
            assert has_woken.is_set()
            assert raw("SET", f"fresh{n}:{n}", '{"n": 1}') == "+OK"
            waking.join()
        assert db.execute("SELECT count(*) FROM fresh").fetchone() == (4,)
        db.execute("DROP TABLE fresh")


def test_reads_that_repeat_a_large_key_are_answered_in_bounded_parts(cache_cluster, raws):
    value, repeats = b"x" * 3_000_000, 200
    assert raws[0]("SET", "large", value) == "+OK"
    # The shard's leader looks the key up, and the other nodes run a statement.
    for node in cache_cluster.nodes:
        reset_peak_memory(node)
        before_mib = resident_mib(node)[1]
        with client(node) as cache:
            pipeline = cache.pipeline(transaction=False)
            for _ in range(repeats):
                pipeline.get("large")
            assert pipeline.execute() == [value] * repeats
            assert cache.mget(["large"] * 25) == [value] * 25
            with pytest.raises(redis.ResponseError):
                cache.mget(["large"] * repeats)
        assert resident_mib(node)[1] - before_mib < 500


def test_a_replaced_function_holds_on_all_nodes_at_once(raws):
    for number, loader in enumerate(raws):
        code = f"#!lua name=it\nredis.register_function('number', function() return {number} end)"
        assert loader("FUNCTION", "LOAD", "REPLACE", code) == b"it"
        assert [raw("FCALL", "number", 0) for raw in raws] == [f":{number}"] * 3


def test_nodes_that_take_turns_on_a_key_lose_no_write(raws):
    raws[0]("DEL", "turns")
    turns = [raws[int(it)] for it in "0001120220011122"]
    assert [it("RPUSH", "turns", 1) for it in turns] == [f":{it + 1}" for it in range(len(turns))]
