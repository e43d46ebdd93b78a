"""RESTORE checks its options and its payload. `test_drawn.py` exchanges keys with Redis."""

import struct
from random import Random

import trio
from kit.redis.resp import Raw

from phantomdb.server.redis.commands.dumps.payload import sealed, string


def ziplist(*elements):
    body, previous = b"", 0
    for element in elements:
        body += bytes([previous]) + element
        previous = 1 + len(element)
    head = struct.pack("<IIH", len(body) + 11, len(body) + 10 - previous, len(elements))
    return string(head + body + b"\xff")


def test_options_and_older_encodings_are_as_in_redis(same_replies):
    text = trio.run(sealed, b"\0\1a")
    options = ["0", "0", "-1 REPLACE", "x REPLACE", "0 x", "0 FREQ 256", "0 IDLETIME -1", "0 FREQ"]
    options += ["0 FREQ 1 IDLETIME 1", "1 REPLACE ABSTTL", "100400 IDLETIME 5"]
    commands = [["RESTORE", "k", ttl, text, *rest] for ttl, *rest in map(str.split, options)]
    commands += [["PERSIST", "k"], ["DUMP", "k"], ["DUMP", "none"]]
    commands += [["RESTORE", "new", 0, it] for it in ("", text[1:], trio.run(sealed, b"\1\0"))]
    pairs = ziplist(b"\1a", b"\xfe\xfe", b"\x40\x41" + bytes(65), b"\xf3", b"\0", b"\xf0\1\2\3")
    for head, (name, *rest) in {
        b"\x0e\1": ["LRANGE", 0, -1],
        b"\x0d": ["HGETALL"],
        b"\x0c": ["ZRANGE", 0, -1, "WITHSCORES"],
    }.items():
        commands += [["RESTORE", name, 0, trio.run(sealed, head + pairs)], [name, name, *rest]]
    same_replies(commands)


def test_a_damaged_body_is_restored_whole_or_changes_nothing(raw, redis_port):
    writes = f"""FLUSHALL; RPUSH l 1 -300 {"ab" * 30}; SADD t 1 2; ZADD z 1.5 a 2 b; HSET h a 1 b 2;
        XADD x 1 a 1; XADD x 2 b 2; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >"""
    with Raw(redis_port) as peer:
        peer.pipeline([it.split() for it in writes.split(";")])
        bodies = [peer("DUMP", it)[:-10] for it in "ltzhxxx"]
    random, commands = Random(1), []
    for _ in range(300):
        body = bytearray(random.choice(bodies))
        body[random.randrange(len(body))] = random.choice([0, 1, 0x81, 0xFF, random.randrange(256)])
        restore = ["RESTORE", "k", 0, trio.run(sealed, bytes(body)), "REPLACE"]
        commands += [["SET", "k", "old", "KEEPTTL"], restore, ["DUMP", "k"]]
    replies = raw.pipeline(commands)
    outcomes = {
        (a, b.startswith(b"\0\3old")) for a, b in zip(replies[1::3], replies[2::3], strict=True)
    }
    assert outcomes == {("+OK", False), ("-ERR Bad data format", True)}
