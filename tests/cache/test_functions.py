"""FUNCTION and FCALL get the replies of Redis, and functions stay in the sandbox of scripts."""

from kit.resp import Raw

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
