"""Input past a limit, and scripts that misbehave, get an error and change nothing."""

import pytest
from kit.redis.resp import Raw

from phantomdb.server.redis import limits

LONG_KEY = b"k" * (limits.KEY_BYTES_MAX + 1)


@pytest.mark.slow
def test_the_largest_keys_fields_and_values_are_stored(raw):
    key, value = bytes(limits.KEY_BYTES_MAX), bytes(limits.VALUE_BYTES_MAX)
    string = bytes(limits.STRING_BYTES_MAX)
    assert (raw("SET", key, string), raw("GET", key) == string) == ("+OK", True)
    assert raw("APPEND", key, "x").startswith("-ERR string exceeds")
    assert (raw("HSET", "h", key[1:], value), raw("HSTRLEN", "h", key[1:])) == (
        ":1",
        f":{len(value)}",
    )
    assert raw("ZADD", "z", 1, key[1:], 2, key[2:]) == ":2"
    assert raw("ZRANGE", "z", 0, -1) == [key[1:], key[2:]]


@pytest.mark.parametrize(
    ("words", "error"),
    [
        (["GET", LONG_KEY], "key is longer"),
        (["MSET", "a", 1, LONG_KEY, 1], "key is longer"),
        (["MSET", "a", 1, "b", bytes(limits.STRING_BYTES_MAX + 1)], "string exceeds"),
        (["RPUSH", "a", 1, bytes(limits.VALUE_BYTES_MAX + 1)], "string exceeds"),
        (["SETRANGE", "a", 2**62, "x"], "string exceeds"),
        (["SADD", "a", 1, bytes(limits.VALUE_BYTES_MAX + 1)], "string exceeds"),
        (["HSET", "a", bytes(2_000_001), bytes(2_000_000)], "string exceeds"),
        (["XADD", "a", "*", "f", bytes(limits.VALUE_BYTES_MAX)], "string exceeds"),
        (["XGROUP", "CREATE", "a", LONG_KEY, 0, "MKSTREAM"], "name is longer"),
        (["SETBIT", "a", 8 * limits.STRING_BYTES_MAX, 1], "at most 128000000 bits"),
        (["CONFIG", "SET", "notify-keyspace-events", "KEA"], "open connection"),
        (["CONFIG", "SET", "notify-keyspace-events", "Em"], "not supported"),
        (["SADD", "a", *range(limits.ARGUMENTS_MAX)], "at most 65536 arguments"),
        (["SRANDMEMBER", "a", -(2**62)], "out of range"),
        (["INCRBYFLOAT", "a", "1e9999"], "NaN or Infinity"),
        (["INCRBY", "a", "9" * 5_000], "not an integer"),
        (["KEYS", "*" * 2_000], "pattern is longer"),
        (["EVAL", "-" * (limits.SCRIPT_BYTES_MAX + 1), 0], "script is longer"),
        (["EVAL", "return 1", "9" * 5_000], "not an integer"),
        (["x\r\n+OK", "\r\n+OK"], "unknown command 'x  +OK'"),
        (["LCS", "a", "b"], "unknown command 'LCS'"),
    ],
    ids=lambda it: it if isinstance(it, str) else it[0][:4],
)
def test_a_command_past_a_limit_is_refused(raw, words, error):
    reply = raw(*words)
    assert reply.startswith("-ERR")
    assert error in reply
    assert raw("DBSIZE") == ":0"


def test_patterns_with_many_stars_or_escapes_end(raw):
    raw("SET", "a" * 4_000, 1)
    assert raw("KEYS", "*a" * 500 + "*b") == raw("KEYS", "[" + "\\a-" * 300) == []


@pytest.mark.slow
def test_a_transaction_past_its_limit_is_discarded(raw):
    raw("MULTI")
    replies = [raw("SET", number, bytes(limits.VALUE_BYTES_MAX)) for number in range(17)]
    assert replies[-2] == "+QUEUED"
    assert replies[-1].startswith("-ERR a transaction may have")
    assert raw("EXEC").startswith("-EXECABORT")
    assert raw("DBSIZE") == ":0"


def test_a_broken_frame_closes_its_connection_alone(cache_node, raw):
    with Raw(cache_node.resp.port) as broken:
        broken.socket.sendall(b"LPUSH a 1\r\nMULTI\r\nLPUSH a 2\r\n*1\r\n$x\r\n")
        assert [broken.read() for _ in range(3)] == [":1", "+OK", "+QUEUED"]
        assert broken.read().startswith("-ERR Protocol error")
        with pytest.raises(EOFError):
            broken.read()
    assert raw("LRANGE", "a", 0, -1) == [b"1"]


@pytest.mark.slow
def test_a_subscriber_that_never_reads_is_dropped(cache_node, raw):
    with Raw(cache_node.resp.port) as slow:
        slow("SUBSCRIBE", "flood")
        assert ":0" in (raw("PUBLISH", "flood", bytes(1 << 20)) for _ in range(200))


@pytest.mark.parametrize(
    "script",
    [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "local function f() pcall(f) pcall(f) end f()",
        "return ('a'):rep(1e5):find('.-.-.-.-b')",
        "return ('a'):rep(2e6):find(('a'):rep(1e6) .. 'b', 1, true)",
        "local s = ('x'):rep(4e6) while true do s:upper() end",
        "return ('x'):rep(1e9)",
        "while true do (''):rep(2e9) end",
        "return ('a'):rep(1e6):find(('a?'):rep(1e6))",
        "return redis.call('srandmember', 's', -1e6 * redis.call('sadd', 's', ('m'):rep(99)))",
        "local t = {} while true do pcall(function() t[#t + 1] = ('x'):rep(1e6) .. #t end) end",
        "local t = {} for i = 1, 1e9 do t[i] = redis.call('echo', ('x'):rep(1e6) .. i) end",
        "local t = {} t[1] = t return t",
        "local t = {} for _ = 1, 60 do t = {t, t} end return cjson.encode(t)",
        "while true do redis.call('incr', 'a') end",
    ],
)
@pytest.mark.slow
def test_a_script_past_a_limit_is_rolled_back(raw, script):
    commands = [
        ["INCR", "a"],
        ["EVAL", f"redis.call('set', 'a', 9) {script}", 1, "a"],
        ["INCR", "a"],
    ]
    first, reply, last = raw.pipeline(commands)
    assert (first, last) == (":1", ":2")
    assert reply.startswith("-ERR script")
    assert reply.endswith("rolled back")


def test_a_script_reaches_nothing_outside_and_leaves_nothing_behind(raw):
    names = """os io package require dofile loadfile load loadstring debug python getfenv setfenv
        coroutine newproxy collectgarbage print module"""
    for name in names.split():
        assert "nonexistent global variable" in raw("EVAL", f"return {name}", 0)
    assert "Error compiling" in raw("EVAL", b"\x1bLuaQ\0", 0)
    assert raw("EVAL", "return {getmetatable(''), getmetatable(_G), string.dump}", 0) == ["$-1"] * 2
    assert raw("EVAL", "return type(select(2, pcall(cjson.decode, '{')))", 0) == b"string"
    assert (
        raw("EVAL", "return setmetatable({}, {__index = function() while 1 do end end})", 0) == []
    )
    assert raw("EVAL", "error({})", 0).startswith("-ERR unknown error")
    assert raw("EVAL", "return {ok = 'a\\r\\n+b'}", 0) == "+a  +b"
    assert raw("EVAL", "rawset(_G, 'left', 1) rawset(redis, 'call', 1) return left", 0) == ":1"
    assert "nonexistent global" in raw("EVAL", "redis.call('ping') return left", 0)


def test_sort_stores_no_string_that_is_too_long_for_an_element(raw):
    raw("SETRANGE", "long", limits.VALUE_BYTES_MAX, "x")
    raw("RPUSH", "names", "long")
    assert "string exceeds" in raw("SORT", "names", "ALPHA", "GET", "*", "STORE", "names")
    assert raw("LRANGE", "names", 0, -1) == [b"long"]
