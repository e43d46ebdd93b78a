"""A request beyond its budget fails alone, changes nothing, and leaves its connection usable."""

import socket

import pytest
from kit.redis.resp import Raw, frame

from phantomdb.server.redis import limits

BLOB = bytes(1 << 20)
TOO_LARGE = "-ERR the request needs more than 256 MiB of memory; nothing was changed"


def transaction(raw, commands):
    return raw.pipeline([["MULTI"], *commands, ["EXEC"]])[-1]


@pytest.mark.slow
@pytest.mark.parametrize(
    "commands",
    [
        [["MGET", *["blob"] * 300]],
        [["HMGET", "hash", *["field"] * 300]],
        [["GET", "blob"]] * 300,
        [["GETRANGE", "blob", 1, -1]] * 300,
        [["HGETALL", "hash"]] * 300,
        [["HRANDFIELD", "hash", -100, "WITHVALUES"]] * 3,
        [["SETRANGE", number, 3_999_999, "x"] for number in range(100)],
        [["COPY", "blob", number] for number in range(300)],
        [["EVAL", "return ('x'):rep(4e6)", 0]] * 100,
    ],
    ids=lambda it: it[0][0],
)
def test_a_transaction_that_multiplies_its_input_is_rolled_back(raw, commands):
    raw.pipeline([["SET", "blob", BLOB], ["HSET", "hash", "field", BLOB]])
    assert transaction(raw, [["SET", "written", 1], *commands]) == TOO_LARGE
    assert raw("DBSIZE") == ":2"


@pytest.mark.slow
def test_a_command_with_too_large_a_reply_fails_alone_in_its_pipeline(raw):
    raw("HSET", "hash", "field", BLOB)
    large = ["HMGET", "hash", *["field"] * 300]
    replies = raw.pipeline([["RPUSH", "l", "a"], large, large, ["RPUSH", "l", "b"], ["LPOP", "l"]])
    assert replies == [":1", TOO_LARGE, TOO_LARGE, ":2", b"a"]


@pytest.mark.slow
def test_a_pipeline_may_return_more_than_one_budget(raw):
    raw("HSET", "hash", "field", BLOB)
    pair = frame("HINCRBY", "hash", "count", 1) + frame("HMGET", "hash", *["field"] * 10)
    raw.socket.sendall(pair * 30)
    for count in range(1, 31):
        assert (raw.read(), raw.read() == [BLOB] * 10) == (f":{count}", True)


@pytest.mark.slow
def test_reports_after_a_commit_are_refused_once_the_budget_is_spent(raw):
    raw("SET", "blob", BLOB)
    raw("CLIENT", "SETNAME", "n" * 1_000)
    commands = [["MGET", *["blob"] * 255], *[["CLIENT", "INFO"]] * 1_000, ["PUBLISH", "c", "m"]]
    replies = transaction(raw, commands)
    assert (replies[1][:3], replies[-2:]) == (b"id=", [TOO_LARGE, ":0"])


@pytest.mark.slow
def test_a_long_read_stops_when_its_client_leaves_but_a_write_does_not(cache_node, raw):
    raw("SADD", "set", *range(5_000))
    with Raw(cache_node.resp.port) as leaving:
        leaving.socket.sendall(frame("SUNION", *["set"] * 60_000) + frame("SADD", "last", "word"))
        leaving.socket.shutdown(socket.SHUT_WR)
        assert "its connection is closing" in leaving.read()
        assert leaving.read() == ":1"


def test_patterns_that_would_make_each_message_slow_are_refused(cache_node, raw):
    patterns = [f"*{number:a>1000}*" for number in range(limits.PATTERNS_COST_MAX // 1_000 + 1)]
    with Raw(cache_node.resp.port) as subscriber:
        assert "between stars" in subscriber("PSUBSCRIBE", *patterns)
        assert subscriber("PSUBSCRIBE", patterns[0])[-1] == ":1"
        assert raw("PUBLISH", "a" * 3_000 + "0", "m") == ":1"
