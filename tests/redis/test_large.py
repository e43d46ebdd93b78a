"""Members as long as values, the ranks of large sorted sets, and scripts that do much."""

from random import Random

import pytest
import redis
from kit.redis.resp import Raw, redis_server

from phantomdb.server.redis import limits
from phantomdb.server.redis.store.item_rows import SEPARATOR


@pytest.mark.slow
def test_members_and_fields_may_be_as_long_as_values(raw):
    first, second = (bytes(limits.VALUE_BYTES_MAX - 1) + end for end in (b"a", b"b"))
    assert raw("ZADD", "z", 1, second, 1, first) == raw("SADD", "t", first, second) == ":2"
    assert (raw("ZRANK", "z", second), raw("ZPOPMIN", "z") == [first, b"1"]) == (":1", True)
    assert (raw("SREM", "t", first), raw("SMEMBERS", "t") == [second]) == (":1", True)
    assert (raw("HSET", "h", first, ""), raw("HEXISTS", "h", second)) == (":1", ":0")
    assert (raw("RENAME", "h", "k" * 4_000), raw("HKEYS", "k" * 4_000) == [first]) == ("+OK", True)


def test_a_long_member_leaves_those_that_are_stored_in_full_as_they_are(raw):
    members = [b"m" * 3_000 + b"%03d" % it for it in range(10)]
    raw("ZADD", "z", *(part for it in members for part in (0, it)))
    members += [members[4] + bytes(9_000) + end for end in (b"b", b"a", b"c")]
    assert raw("ZSCORE", "z", members[-1]) == "$-1"
    assert raw("ZADD", "z", *(part for it in members for part in (0, it))) == ":3"
    members.sort()
    assert [raw("ZRANK", "z", it) for it in members] == [f":{at}" for at in range(13)]
    assert [raw("ZRANGE", "z", at, at) for at in range(13)] == [[it] for it in members]
    assert raw("ZREVRANGEBYLEX", "z", b"(" + members[7], "-", "LIMIT", 1, 2) == members[5:3:-1]


def test_an_element_may_contain_the_separator_of_a_joined_read(raw):
    elements = [*[b""] * 300, SEPARATOR, SEPARATOR[:3], SEPARATOR[3:]]
    raw("RPUSH", "l", *elements)
    assert (raw("LRANGE", "l", 0, -1), raw("LRANGE", "l", 0, 299)) == (elements, elements[:300])


def ranked_commands(random, size):
    """Return a change of many members, and then questions about ranks."""
    names = [f"m{random.randrange(2 * size)}" for _ in range(random.choice([1, 30, size // 3]))]
    low, rank = random.randrange(size), random.randrange(size)
    scores = [random.choice([low, random.randrange(size)]) for _ in names]
    added = ["ZADD", "z", *(part for pair in zip(scores, names, strict=True) for part in pair)]
    change = random.choice(
        [
            *[added] * 5,
            ["ZREM", "z", *names],
            ["ZREMRANGEBYSCORE", "z", low, low + size // 3],
            ["ZREMRANGEBYRANK", "z", 0, rank // 2],
            ["ZPOPMAX", "z", 700],
            ["COPY", "z", "copy", "REPLACE"],
        ]
    )
    key = "copy" if change[0] == "COPY" else "z"
    return [
        change,
        *([random.choice(["ZRANK", "ZREVRANK"]), key, it] for it in names[:3]),
        [random.choice(["ZRANGE", "ZREVRANGE"]), key, rank // 2, rank // 2 + 2],
        ["ZCOUNT", key, low // 2, f"({low}"],
        ["ZRANGEBYSCORE", key, low // 2, "+inf", "LIMIT", rank // 4, 2],
        ["ZREVRANGEBYSCORE", key, low, 5, "LIMIT", rank // 8, 2],
    ]


@pytest.mark.parametrize(
    ("size", "steps"), [(1_800, 15), pytest.param(24_000, 40, marks=pytest.mark.slow)]
)
def test_ranks_equal_those_of_redis_while_a_set_grows_and_shrinks(raw, tmp_path, size, steps):
    random = Random(size)
    with redis_server(tmp_path) as server, Raw(server.port) as theirs:
        for step in range(steps):
            commands = ranked_commands(random, size)
            assert raw.pipeline(commands) == theirs.pipeline(commands), step


def test_a_sorted_set_without_ranks_answers_and_gets_them_with_its_next_write(raw, db):
    """Earlier releases stored no root in the key's row."""
    root = "SELECT length(value) FROM kv.keys0"
    raw("ZADD", "z", *(part for it in range(1_500) for part in (it, it)))
    db.execute("UPDATE kv.keys0 SET value = ''")
    assert (raw("ZRANK", "z", 900), raw("ZRANGE", "z", 700, 700)) == (":900", [b"700"])
    assert (raw("ZREM", "z", 3), db.execute(root).fetchone() > (0,)) == (":1", True)
    assert (raw("ZRANK", "z", 900), raw("ZRANGE", "z", 700, 700)) == (":899", [b"701"])


def test_a_sketch_can_be_copied_to_and_from_redis(raw, tmp_path):
    with redis_server(tmp_path) as server, Raw(server.port) as theirs:
        for count in (0, 300, 9_000):
            for source, target in ((raw, theirs), (theirs, raw)):
                source.pipeline([["DEL", "h"], ["PFADD", "h", *range(count)]])
                target("SET", "h", source("GET", "h"))
                assert target("PFADD", "h", *range(count)) == ":0"
                assert target("PFCOUNT", "h") == source("PFCOUNT", "h")
                assert abs(int(target("PFCOUNT", "h")[1:]) - count) <= count / 50
    raw("SET", "h", b"HYLL\1" + bytes(11) + b"\x7f\xff\x7f")
    assert raw("PFCOUNT", "h").startswith("-INVALIDOBJ")


def test_a_script_that_walks_a_list_of_keys_deletes_only_those_that_it_names(cache):
    cache.mset({f"k{it}": 1 for it in range(0, 100, 2)})
    cache.rpush("names", *(f"k{it // 2}" if it % 7 == 0 else f"k{it}" for it in range(100)))
    script = """local seen = {}
        for at, key in ipairs(redis.call('lrange', 'names', 0, -1)) do
            if at == 90 then error(table.concat(seen), 0) end
            if at % 25 ~= 0 then seen[#seen + 1] = redis.call('del', key) end
        end"""
    left, seen = set(cache.keys("k*")), ""
    for at, key in enumerate(cache.lrange("names", 0, 88), start=1):
        if at % 25:
            seen += str(int(key in left))
            left.discard(key)
    with pytest.raises(redis.ResponseError, match=f"^{seen} "):
        cache.eval(script, 0)
    assert set(cache.keys("k*")) == left


@pytest.mark.slow
def test_a_script_deletes_thirty_thousand_keys_by_pattern(cache):
    for start in range(0, 30_000, 1_000):
        cache.mset({f"old:{it}": 1 for it in range(start, start + 1_000)})
    cache.set("kept", 1)
    script = """local n = 0
        for _, key in ipairs(redis.call('keys', 'old:*')) do n = n + redis.call('del', key) end
        return n"""
    assert (cache.eval(script, 0), cache.keys()) == (30_000, [b"kept"])


@pytest.mark.slow
def test_a_script_sorts_a_large_list(cache):
    for start in range(0, 150_000, 50_000):
        cache.rpush("l", *(it * 7_919 % 150_000 for it in range(start, start + 50_000)))
    script = """local t = redis.call('lrange', KEYS[1], 0, -1)
        table.sort(t, function(a, b) return tonumber(a) < tonumber(b) end) return t"""
    assert cache.eval(script, 1, "l") == [b"%d" % it for it in range(150_000)]


def test_a_command_may_write_more_values_than_fit_one_log_entry(raw):
    keys, value = range(8), bytes(700_000)
    assert raw("MSET", *(word for key in keys for word in (key, value))) == "+OK"
    assert raw("MGET", *keys) == [value] * 8


@pytest.mark.slow
def test_the_longest_bitmaps_and_strings_get_the_replies_of_redis(raw, redis_port):
    last = 8 * limits.STRING_BYTES_MAX - 1
    lines = f"""SETBIT a 73000000 1; GETBIT a 73000000; BITPOS a 1; APPEND a xyz; SETBIT b {last} 1;
        BITFIELD b INCRBY u16 #7000000 300 GET u8 {last}; BITOP OR c a b; BITCOUNT c; BITOP NOT d c;
        BITPOS d 0 -5; SETRANGE a 12000000 far; GETRANGE a -5 -1; COPY c e; RENAME e f; STRLEN f;
        INCR f; EXPIRE f 1000; MGET a f; GETSET f short; DEL f; COPY c e; COPY c f;
        EXISTS c d e f"""
    script = "redis.call('setbit', KEYS[1], 99000000, 1) return redis.call('bitcount', KEYS[1])"
    reads = [["GET", "e"], ["GET", "f"], *(["STRLEN", key] for key in "abcdef")]
    with Raw(redis_port) as peer:
        peer("FLUSHALL")
        for words in [*map(str.split, lines.split(";")), ["EVAL", script, 1, "a"]]:
            # Pytest would take minutes to show a difference between such values.
            is_same = (reply := raw(*words)) == peer(*words)
            assert is_same, (words, repr(reply)[:200])
        assert "exceeds the limit" in raw("MGET", *"abcdef")
        assert raw("RESTORE", "e", 0, peer("DUMP", "c"), "REPLACE") == "+OK"
        assert peer("RESTORE", "f", 0, raw("DUMP", "c"), "REPLACE") == "+OK"
        assert [*map(hash, raw.pipeline(reads))] == [*map(hash, peer.pipeline(reads))]
