"""FUNCTION and FCALL get the replies of Redis, and functions stay in the sandbox of scripts."""

from kit.redis.resp import Raw

from phantomdb.server.redis.scripts.messages import sha1_of

COUNTERS = """#!lua name=counters
local function add(keys, args)
  local sum = redis.call('incrby', keys[1], args[1])
  return sum
end
redis.register_function('Add', add)
redis.register_function{function_name = 'sly', callback = add, flags = {'no-writes'}}
redis.register_function('fail', function() error('no') end)
redis.register_function('global', function() return KEYS end)"""
READER = """#!lua name=reader
redis.register_function{
  function_name = 'read', description = 'reads', flags = {'allow-stale', 'no-writes'},
  callback = function(keys) return cjson.encode{redis.call('get', keys[1])} end}"""
INVALID = [
    *("return 1", "#!lua name=a", "#!lua\n", "#!js name=a\n", "#!lua name=a-b\n", "#!lua a=b\n"),
    *("#!lua name=a name=b\n", "#!lua name=a\n", "#!lua name=a\nretur 1", READER),
    "#!lua name=a\nredis.call('ping')",
    "#!lua name=a\nredis.register_function{function_name = 'a'}",
    "#!lua name=a\nfor _ = 1, 2 do redis.register_function('a', function() end) end",
    READER.replace("reader", "other"),
    READER.replace("reader", "other").replace("allow-stale", "unknown"),
]
CALLS = """FCALL add 1 n 2; FCALL ADD 1 n x; FCALL_RO add 1 n 2; FCALL sly 1 n 2; FCALL_RO read 1 n;
FCALL fail 0; FCALL global 0; FCALL none 0; FCALL add x; FCALL add 1; FCALL add -1; MULTI;
FCALL add 1 n 1; GET n; EXEC; FUNCTION LIST LIBRARYNAME R* WITHCODE; FUNCTION LIST x;
FUNCTION LIST LIBRARYNAME; FUNCTION LOAD x y; FUNCTION DELETE counters; FUNCTION DELETE counters;
FCALL add 0; FLUSHALL; SCRIPT FLUSH; FUNCTION LIST; FUNCTION FLUSH x; FUNCTION RESTORE x;
FUNCTION RESTORE x y; EVAL redis.call('fcall','read',0) 0; FUNCTION FLUSH; FUNCTION DUMP"""


def test_libraries_are_loaded_called_and_deleted(same_replies):
    loads = [["FUNCTION", "LOAD", it] for it in (COUNTERS, READER, *INVALID)]
    same_replies([["FUNCTION", "FLUSH"], *loads, *(it.split() for it in CALLS.split(";"))])


def test_libraries_move_to_and_from_redis(raw, redis_port):
    with Raw(redis_port) as peer:
        peer.pipeline([["FUNCTION", "FLUSH"], ["FUNCTION", "LOAD", READER]])
        dump, listed = peer.pipeline([["FUNCTION", "DUMP"], ["FUNCTION", "LIST", "WITHCODE"]])
        assert raw("FUNCTION", "RESTORE", dump, "FLUSH") == "+OK"
        assert "already exists" in raw("FUNCTION", "RESTORE", dump)
        assert raw("FUNCTION", "RESTORE", dump, "REPLACE") == "+OK"
        assert peer("FUNCTION", "RESTORE", raw("FUNCTION", "DUMP"), "FLUSH") == "+OK"
        assert [it("FUNCTION", "LIST", "WITHCODE") for it in (raw, peer)] == [listed] * 2


def test_a_library_has_the_limits_of_a_script_and_keeps_nothing_between_calls(raw):
    def load(code):
        return raw("FUNCTION", "LOAD", "REPLACE", f"#!lua name=it\n{code}")

    assert load("local n = 0 redis.register_function('f', function() n = n + 1 return n end)")
    assert "nonexistent global variable 'os'" in load("os.exit()")
    assert "64 MiB" in load("local text = ('x'):rep(1e9)")
    assert "1024 functions" in load(
        "for n = 1, 2000 do redis.register_function('f' .. n, type) end"
    )
    assert raw.pipeline([["FCALL", "f", 0]] * 2) == [":1", ":1"]


def test_a_script_without_writes_publishes_nothing(same_replies):
    calls = ("'publish', 'a', 'b'", "'spublish', 'a', 'b'", "'pfcount', 'a'", "'get', 'a'")
    same_replies([["EVAL_RO", f"return redis.call({it})", 0] for it in calls])


def test_the_first_line_of_a_script_gives_its_flags(same_replies):
    lines = ("lua", "lua flags=", "lua flags=allow-oom,no-writes", "lua flags=x", "js", "lua a=b")
    scripts = ["#!lua", *(f"#!{it}\nreturn redis.call('incr', 'n')" for it in lines)]
    same_replies([[name, it, 0] for it in scripts for name in ("EVAL", "EVAL_RO")])
    same_replies([["SCRIPT", "LOAD", it] for it in scripts])


def test_a_library_sees_the_version_and_registers_only_while_it_loads(same_replies):
    code = """#!lua name=late
    local register, number = redis.register_function, redis.REDIS_VERSION_NUM
    register('version', function() return {number / 256, redis.REDIS_VERSION:sub(1, 4)} end)
    register('late', function() register('later', function() end) end)"""
    calls = [["FCALL", it, 0] for it in ("version", "late")]
    same_replies([["FUNCTION", "LOAD", "REPLACE", code], *calls])


def test_a_transaction_runs_the_script_that_it_loads(same_replies):
    calls = [["SCRIPT", "LOAD", "return 1"], ["EVALSHA", sha1_of(b"return 1"), 0]]
    same_replies([["SCRIPT", "FLUSH"], ["MULTI"], *calls, ["SCRIPT", "LOAD", "x"], ["EXEC"]])


def test_a_transaction_never_calls_a_function_that_it_has_replaced(raw):
    load = ["FUNCTION", "LOAD", "REPLACE", READER]
    *_, call, outcome = raw.pipeline([load, ["MULTI"], load, ["FCALL", "read", 1, "a"], ["EXEC"]])
    assert "FCALL cannot follow" in call
    assert outcome.startswith("-EXECABORT")
