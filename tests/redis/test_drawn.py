"""Drawn sequences of commands get the replies of Redis 7, with the core's shortcut on and off."""

import os
import re
from contextlib import contextmanager
from random import Random

import pytest
from kit.cluster.nodes import running_cluster
from kit.redis.drawn_commands import FAMILIES, VALUES, draw, large_collections
from kit.redis.resp import Raw

from phantomdb.tools.processes import COMMAND

#: The sequences of each slow test.
SEEDS = int(os.environ.get("PHANTOM_SEEDS", "8"))
FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "1"))
UNORDERED = {
    "KEYS",
    "HKEYS",
    "HVALS",
    "SMEMBERS",
    "SUNION",
    "SINTER",
    "SDIFF",
    "SPOP",
    "SRANDMEMBER",
}
RANDOM = {"HRANDFIELD", "ZRANDMEMBER"}
SKETCHES = {name.encode() for name in VALUES["sketch"]}


@pytest.fixture(scope="module", params=["shortcut", pytest.param("python", marks=pytest.mark.slow)])
def port(request, tmp_path_factory):
    if request.param == "shortcut":
        yield request.getfixturevalue("cache_node").resp.port
        return
    directory, command = tmp_path_factory.mktemp("python"), (*COMMAND, "--no-resp-shortcut")
    with running_cluster(directory, nodes=1, command=command, serves_resp=True) as cluster:
        yield cluster.nodes[0].resp.port


def in_order(elements, width=1):
    return sorted((elements[at : at + width] for at in range(0, len(elements), width)), key=repr)


def without_internals(reply):
    """Remove times, and the sizes of Redis's own structures, from a reply of XINFO."""
    if isinstance(reply, tuple):
        return reply[0], without_internals(reply[1])
    if not isinstance(reply, list):
        return "time" if re.fullmatch(r":1[0-9]{12}", str(reply)) else reply
    hidden = (b"idle", b"radix-tree-keys", b"radix-tree-nodes")
    pairs = zip([None, *reply], reply, strict=False)
    return [without_internals(it) for before, it in pairs if before not in hidden]


def comparable(words, reply):
    """Remove from a reply what Redis leaves open: some orders, and the passing of time."""
    name = words[0]
    kind, elements = reply if isinstance(reply, tuple) else ("*", reply)
    if name in ("TTL", "PTTL") and reply[:1] == ":" and int(reply[1:]) > 0:
        return f"{int(reply[1:]):.1e}"
    if not isinstance(elements, list):
        return reply
    if name == "XINFO":
        return without_internals(reply)
    if name == "XPENDING" and words[3:]:
        return [[number, consumer, deliveries] for number, consumer, _idle, deliveries in reply]
    if name.endswith("SCAN"):
        return elements[0], in_order(elements[1], 2 if name in ("HSCAN", "ZSCAN") else 1)
    if name == "HGETALL":
        return kind, in_order(elements, 2)
    return (kind, in_order(elements)) if name in UNORDERED | RANDOM else reply


def comparables(commands, replies, queued):
    """Return the comparable replies. `queued` tracks the commands that await an EXEC."""
    found = []
    for words, reply in zip(commands, replies, strict=True):
        if words == ["EXEC"] and isinstance(reply, list) and len(reply) == len(queued):
            found.append(list(map(comparable, queued, reply, strict=True)))
        else:
            found.append(comparable(words, reply))
        if reply == "+QUEUED":
            queued.append(words)
        elif words[0] == "MULTI" and reply == "+OK":
            queued.clear()
    return found


def contents(raw):
    """Return every key of the two databases, with its value and whether it expires."""
    readers = {
        "+string": ("GET",),
        "+hash": ("HGETALL",),
        "+list": ("LRANGE", 0, -1),
        "+set": ("SMEMBERS",),
        "+zset": ("ZRANGE", 0, -1, "WITHSCORES"),
        "+stream": ("XINFO STREAM", "FULL", "COUNT", 0),
    }
    found = {}
    raw("DISCARD")
    for number in (0, 1):
        raw("SELECT", number)
        for key in raw("KEYS", "*"):
            name, *rest = readers[raw("TYPE", key)]
            # Equal sketches may differ in their bytes.
            words = ["PFCOUNT", key] if key in SKETCHES else [*name.split(), key, *rest]
            value = comparable(words, raw(*words))
            found[number, key] = value, comparable(["TTL"], raw("TTL", key))
    return found


def compare(port, redis_port, family, seed, length):
    random = Random(f"{family} {seed}")
    with Raw(port) as ours, Raw(redis_port) as theirs:
        setup = [["HELLO", 2 + seed % 2], ["FLUSHALL"], *(large_collections() * (seed // 2 % 2))]
        assert ours.pipeline(setup)[1:] == theirs.pipeline(setup)[1:]
        history, our_queue, their_queue = [], [], []
        while len(history) < length:
            commands = [draw(random, family) for _ in range(random.choice([1, 1, 1, 2, 8]))]
            expected = comparables(commands, theirs.pipeline(commands), their_queue)
            found = comparables(commands, ours.pipeline(commands), our_queue)
            for words, reply, wanted in zip(commands, found, expected, strict=True):
                history.append(repr(words)[:200])
                assert reply == wanted, f"seed {seed}, after\n" + "\n".join(history[-8:])
        assert contents(ours) == contents(theirs), f"seed {seed}"


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
def test_a_short_sequence_gets_the_replies_of_redis(port, redis_port, family):
    compare(port, redis_port, family, seed=list(FAMILIES).index(family), length=50)


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
def test_long_sequences_get_the_replies_of_redis(port, redis_port, family):
    for seed in range(FIRST_SEED, FIRST_SEED + SEEDS):
        compare(port, redis_port, family, seed, length=300)


@contextmanager
def events_of(port, flags):
    """Give a list, which has the keyspace notifications of the block once that has ended."""
    with Raw(port) as raw, Raw(port) as subscriber:
        assert raw("CONFIG", "SET", "notify-keyspace-events", flags) == "+OK"
        try:
            subscriber("PSUBSCRIBE", "__key*")
            yield (events := [raw("CONFIG", "GET", "notify-keyspace-events")])
            raw("PUBLISH", "__key", "end")
            events += iter(lambda: subscriber.read()[2:], [b"__key", b"end"])
        finally:
            raw("CONFIG", "SET", "notify-keyspace-events", "")


@pytest.mark.parametrize("family", FAMILIES)
def test_a_sequence_publishes_the_events_of_redis(request, port, redis_port, family):
    has_shortcut = request.node.callspec.params["port"] == "shortcut"
    flags, length = ("E$lshztn", 30) if has_shortcut else ("KEg$lshztn", 400)
    with events_of(port, flags) as ours, events_of(redis_port, flags) as theirs:
        compare(port, redis_port, family, seed=FIRST_SEED, length=length)
    assert ours == theirs


def test_a_script_publishes_its_events_only_if_it_commits(port):
    with events_of(port, "Eh") as events, Raw(port) as raw:
        raw("EVAL", "redis.call('hset', 'a', 1, 1) redis.call('dbsize') return ('x'):rep(1e9)", 0)
        raw("EVAL", "redis.call('hset', 'written', 1, 1)", 0)
    assert events[1:] == [[b"__keyevent@0__:hset", b"written"]]


def test_the_messages_of_a_script_keep_their_place_among_its_events(port):
    script = "redis.call('hset', 'o', 1, 1) redis.call('publish', '__key', 1)"
    with events_of(port, "Kh") as events, Raw(port) as raw:
        raw.pipeline([["EVAL", script, 1, "o"], ["HDEL", "o", 1], ["EVAL", script, 1, "o"]])
    assert [message for _, message in events[1:]] == [b"hset", b"1", b"hdel", b"hset", b"1"]


#: Runs commands, each of which follows its number of words. It then fails if ARGV[1] is 1.
CALLER = """local replies, at = {}, 2
while ARGV[at] do
  replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  at = at + ARGV[at] + 1
end
if ARGV[1] == '1' then error('midway') end
return replies"""
INEXACT = UNORDERED | RANDOM | {"HGETALL", "TTL", "PTTL", "XINFO", "XPENDING"}


def draw_script(random, family):
    drawn = (draw(random, family) for _ in range(4))
    calls = [it for it in drawn if it[0] not in INEXACT and not it[0].endswith("SCAN")]
    words = [word for it in calls for word in (len(it), *it)]
    name = "EVAL_RO" if random.random() < 0.15 else "EVAL"
    return [name, CALLER, 1, "l1", int(random.random() < 0.3), *words]


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
def test_drawn_scripts_that_may_fail_midway_leave_the_keys_of_redis(cache_node, redis_port, family):
    random = Random(f"{family} {FIRST_SEED}")
    with Raw(cache_node.resp.port) as ours, Raw(redis_port) as theirs:
        for raw in (ours, theirs):
            raw.pipeline([["FLUSHALL"], *large_collections()])
        for _ in range(20):
            scripts = [draw_script(random, family) for _ in range(4)]
            assert ours.pipeline(scripts) == theirs.pipeline(scripts), [it[4:] for it in scripts]
        assert contents(ours) == contents(theirs)


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
def test_drawn_keys_move_to_and_from_redis_by_their_dumps(cache_node, redis_port, family):
    compare(cache_node.resp.port, redis_port, family, seed=FIRST_SEED, length=150)
    check_exchange_of_dumps(cache_node.resp.port, redis_port)


def test_each_encoding_moves_to_and_from_redis_by_its_dump(cache_node, redis_port):
    numbers = [0, 127, 128, -1, -4_096, 4_096, 2**15, -(2**23), 2**31, -(2**63)]
    texts = ["", "ab" * 32, "c" * 5_000, "d" * 16_378, Random(1).randbytes(300)]
    commands = [
        *(["FLUSHALL"], *large_collections(), ["RPUSH", "list", *numbers, *texts]),
        *(["SET", f"string{at}", it] for at, it in enumerate(numbers + texts)),
        *(["SADD", "set", *numbers], ["HSET", "hash", *numbers], ["ZADD", "zset", *numbers]),
        *(["XADD", "stream", f"{at}-{9 - at}", at // 2, it] for at, it in enumerate(texts)),
        *(["ZADD", "zset", "-inf", "a", 0.1, "b"], ["XGROUP", "CREATE", "stream", "g", 0]),
        ["XREADGROUP", "GROUP", "g", "ann", "COUNT", 2, "STREAMS", "stream", ">"],
        ["XDEL", "stream", "1-8"],
    ]
    for port in (cache_node.resp.port, redis_port):
        with Raw(port) as raw:
            raw.pipeline(commands)
    check_exchange_of_dumps(cache_node.resp.port, redis_port)


def check_exchange_of_dumps(port, redis_port):
    """Replace the keys of two equal servers with each other's, which must change nothing."""
    with Raw(port) as ours, Raw(redis_port) as theirs:
        theirs("CONFIG", "SET", "sanitize-dump-payload", "yes")
        before = contents(theirs)
        for number, key in before:
            reads = [["SELECT", number], ["PEXPIRETIME", key], ["DUMP", key]]
            dumps = [it.pipeline(reads) for it in (theirs, ours)]
            for raw, (_, expires, dump) in zip((ours, theirs), dumps, strict=True):
                expires_ms = max(0, int(expires[1:]))
                assert raw("RESTORE", key, expires_ms, dump, "REPLACE", "ABSTTL") == "+OK", key
        assert contents(ours) == contents(theirs) == before


SCRIPTS = [
    "return {KEYS[1], ARGV[1], #ARGV, 3.9, -3.9, true, false, nil, 1}",
    "return {1, {2, {ok='fine'}, {err='MY error'}}}",
    "return 1e30",
    "return redis.status_reply('PONG')",
    "return redis.error_reply('x')",
    "return redis.error_reply('-MY x')",
    "return undefined",
    "leaked = 1",
    "\n\nerror('x')",
    "error({err='MY y'})",
    "retur 1",
    "return redis.call('set', KEYS[1], 0.1)",
    "return {redis.call('get', KEYS[1]), redis.call('get', 'none') == false}",
    "redis.call('set', 'kept', 1)\nreturn redis.call('lpush', KEYS[1], 1)",
    "return redis.call('get', 'kept')",
    "return redis.pcall('lpush', KEYS[1], 1)",
    "return {pcall(redis.call, 'lpush', KEYS[1], 1)}",
    "return {pcall(function() return redis.call('incr', 'kept') end)}",
    "return {xpcall(function() error('a', 0) end, function(e) return e .. 'b' end)}",
    "return redis.call('nosuch')",
    "return redis.call('get')",
    "return redis.call()",
    "return redis.call('get', {})",
    "return redis.call('multi')",
    "redis.call('zadd', 'z', 1.5, 'a') return redis.call('zrange', 'z', 0, -1, 'withscores')",
    "redis.setresp(3) return redis.call('zscore', 'z', 'a').double * 2",
    "redis.call('hset', 'h', 'a', 1) return redis.call('hgetall', 'h')",
    "redis.setresp(3) return redis.call('hgetall', 'h')",
    "return redis.call('blpop', 'none', 0)",
    "redis.call('select', 1) redis.call('set', 'other', 1) return redis.call('dbsize')",
    "return redis.call('exists', 'other')",
    "return redis.sha1hex('')",
    "return cjson.encode({1, 2.5, 'a/b\\n\\255', {}, {a=1e20}, 0.1, cjson.null, true})",
    """local it = cjson.decode('{"a":[null,"\\\\u00e9"]}').a return {it[1] == cjson.null, it[2]}""",
    "local t = {3, 1, 2} table.sort(t) return table.concat(t, ',') .. ('x'):rep(2):upper()",
    "return {string.match(('k:12:'):rep(999) .. 'end', '^(%a+):(%d+):.-(e.*)$')}",
    "return {string.gsub(('ab  cd '):rep(999), '%f[%w](%w+)%s*()', '<%2%1>', 5)}",
    """local n = 0
    for a, b in (('(a(b))=1,'):rep(999)):gmatch('(%b())=(%d*),?') do n = n + #a + b end return n""",
    "return {string.find(('x'):rep(5000) .. 'aa]', '([^x]+)%1[]]?%s*$', -100)}",
    "return cmsgpack.pack(1, -1, -33, 200, 2^40, -2^40, 0.5, 0.1, 1e300, 1/0, true, nil, 'a')",
    "return cmsgpack.pack({}, {1, 2}, {a={b='\\255'}}, {[2]=1}, ('x'):rep(40), ('x'):rep(300))",
    "local t = {} for _ = 1, 20 do t = {t} end return cmsgpack.pack(t)",
    "return {cmsgpack.unpack(cmsgpack.pack(-5, 70000, 'a\\0', {1, {k=2}}, true))}",
    "return {cmsgpack.unpack_one('\\1\\2\\3', 1)}",
    "return {cmsgpack.unpack_limit('\\1\\2\\3', 2, 1)}",
    "return {(pcall(cmsgpack.unpack, '\\146\\1')), (pcall(cmsgpack.unpack, '\\193'))}",
    "return cmsgpack.pack(2^63, -2^63, 2^64, 2^128, 3e38, 2^-149, 2^-150, -1/0, 2^32, -129, 65536)",
    "return {cmsgpack.unpack(cmsgpack.pack('\\237\\160\\128\\195', 'é\\255', {['\\254']=''}))}",
    "return {pcall(cmsgpack.unpack, '\\196\\1a') or 0, pcall(cmsgpack.unpack, '\\212\\1a') or 0}",
    "return {(pcall(cmsgpack.unpack, '\\214\\255abcd')), (pcall(cmsgpack.unpack, '\\221zzzz'))}",
    "return {cmsgpack.unpack_one('\\1', 1), cmsgpack.unpack('')}",
    "return struct.pack('>bHi3 <Ifd !4 xlsc2c0', -1, 258, -2, 7, 0.5, 0.1, 9, 'ab', 'cde', 'fg')",
    "return {struct.unpack('>hBc0s<I2', '\\255\\254\\2abcd\\0\\1\\2')}",
    "return {struct.size('!bdh'), struct.unpack('B', 'ab', 2), (pcall(struct.unpack, 'i', 'a'))}",
    "return {bit.band(-1, 255, '15'), bit.bor(2^31, 1), bit.bxor(5, 2^32 + 1), bit.bnot(0)}",
    "return {bit.lshift(1, 33), bit.rshift(-1, 4), bit.arshift(-256, 4), bit.rol(2^31 + 2, 1)}",
    "return {bit.ror(1, 1), bit.bswap(258), bit.tobit(2.5), bit.tohex(-1), bit.tohex(171, -3)}",
    """local t = {'{"n":2}', '{"n":1}'}
    table.sort(t, function(a, b) return cjson.decode(a).n < cjson.decode(b).n end) return t""",
    "redis.call('xadd', 'x', '1-1', 'a', 1) return redis.call('xread', 'streams', 'x', 0)",
    "redis.setresp(3) return redis.call('xread', 'streams', 'x', 0)",
    "return redis.call('xread', 'block', 1, 'streams', 'x', 0)",
    """local t = {'a', 'b'} redis.call('mset', 'a', 2, 'b', 1)
    table.sort(t, function(x, y) return redis.call('get', x) < redis.call('get', y) end)
    return {t, (('ab'):gsub('.', function(key) return redis.call('incr', key) end))}""",
    "return setmetatable({}, {__index = function(_, key) return redis.call('get', key) end}).a",
    "redis.call('del', 'a') local n = redis.call('dbsize') return {n, redis.call('incr', 'a')}",
    "redis.call('set', 'a', ('x'):rep(2e6)) return #redis.call('getdel', 'a')",
    "return redis.call('spublish', 'c', 'm')",
]
OTHERS = """
EVAL x -1; EVAL x 2 a; EVALSHA ff 0; EVAL_RO return(redis.call('del','k')) 0; SCRIPT nosuch; SCRIPT
SCRIPT LOAD return(7); SCRIPT EXISTS 9d3fd9e0b7c3f7e5e4fd0b5b7a7e7b1b0b7f2a11 x; SCRIPT FLUSH x
CLIENT GETNAME; CLIENT SETNAME né; CLIENT SETNAME n; CLIENT GETNAME; CLIENT KILL; CLIENT KILL ID 0
CLIENT KILL 1.2.3.4:5; CLIENT LIST TYPE x; CLIENT REPLY x; CONFIG GET
CONFIG GET maxmemory databases x
CONFIG SET a b; CONFIG SET maxmemory x; CONFIG SET maxmemory-policy x; CONFIG SET maxmemory 1 b
CONFIG SET maxmemory-samples 0; CONFIG SET databases 3; HELLO 4; HELLO x; HELLO 3 x; AUTH a b
AUTH a b c; COMMAND GETKEYS mset a 1 b 2; COMMAND GETKEYS zunionstore d 2 a b; COMMAND GETKEYS x y
SELECT x; PING a b; WAIT 0 0; FLUSHDB x; SCAN x; SCAN 0 COUNT 0; BLPOP k -1; BLPOP k x; RANDOMKEY x
SET k v EXAT 4000000000; EXPIRETIME k; PEXPIRETIME k; OBJECT ENCODING k; OBJECT ENCODING none
WATCH k; MULTI; WATCH k; SET k w; PUBLISH c m; EXEC; WATCH k; SET k x; MULTI; GET k; EXEC
WATCH none; RPUSH none 1; MULTI; EXEC; WATCH k; DEL k; UNWATCH; MULTI; EXEC; MULTI; EXEC x; EXEC
UNSUBSCRIBE; PUBSUB NUMSUB a b; PUBSUB NUMPAT; PUBSUB CHANNELS; SUBSCRIBE a
PSUBSCRIBE a*; PING; PING x
GET k; PUNSUBSCRIBE; UNSUBSCRIBE b; SSUBSCRIBE s; SUNSUBSCRIBE; SUNSUBSCRIBE; RESET; GET k
SPUBLISH s m; PUBSUB SHARDNUMSUB s; PUBSUB SHARDCHANNELS; PUBSUB SHARDCHANNELS a b
CLUSTER SLOTS; READONLY; COMMAND GETKEYS xread count 1 streams a b 0 0
COMMAND GETKEYS sort a store b; XREAD STREAMS a b 0; XREAD NOACK STREAMS a 0; XGROUP x; XINFO
XREADGROUP COUNT 1 NOACK STREAMS a a 0 0; XREADGROUP GROUP g c STREAMS a b 0; XREAD BLOCK -1 a b
ZADD names 1 ann 2 bob 3 cy; ZRANGEBYLEX names (ann [cy; ZREMRANGEBYLEX names [cy +; ZCARD names"""


@pytest.mark.parametrize("protocol", [2, 3])
def test_scripts_and_commands_without_keys_get_the_replies_of_redis(port, redis_port, protocol):
    scripts = [["EVAL", script, 1, "k", "argument"] for script in SCRIPTS]
    others = [it.split() for it in OTHERS.strip().replace("\n", ";").split(";")]
    with Raw(port) as ours, Raw(redis_port) as theirs:
        found, expected = [], []
        for raw, replies in ((ours, found), (theirs, expected)):
            raw.pipeline([["HELLO", protocol], ["FLUSHALL"]])
            for words in scripts + others:
                name = "HGETALL" if words[0] == "CONFIG" else words[0]
                replies.append((words, comparable([name], raw(*words))))
    differences = [f"{a}, not {b[1]}" for a, b in zip(found, expected, strict=True) if a != b]
    assert not differences, "\n".join(differences)
