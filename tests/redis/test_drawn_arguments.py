"""No command with drawn arguments, however wrong, is an internal error or closes its connection."""

import os
from random import Random

import pytest
from kit.redis.drawn_commands import FAMILIES, draw, large_collections

FIRST_SEED = int(os.environ.get("PHANTOM_FIRST_SEED", "1"))
SEEDS = range(FIRST_SEED, FIRST_SEED + int(os.environ.get("PHANTOM_SEEDS", "8")))
WORDS = """NX XX GT GET EX PXAT KEEPTTL COUNT MATCH TYPE LIMIT WEIGHTS AGGREGATE WITHSCORES REV
BYLEX BYSCORE RANK MAXLEN LEFT MIN INCR DB REPLACE SAMPLES ID maxmemory row:1 row:x"""
EDGES = [
    *(0, 1, -1, 2, 15, 16, 300, -300, 2**31, 2**32, 2**48, 2**53 + 1, 2**62, 2**63 - 1, 2**63),
    *(-(2**31), -(2**63), -(2**63) + 1, -(2**63) - 1, 2**64 - 1, 2**63 // 1_000, "9" * 5_000),
    *("", " ", "-", "+", "-0", "00", ".", "1.", "1e308", "-1e308", "1e309", "5e-324", "1e-9999"),
    *("1e9999", "nan", "inf", "-inf", "(inf", "(", "[", "(nan", "0x10", "1_0", "²", "٣", "\r\n"),
    *("*", "[]", "[^]", "*[]*", "[z-a]", "\\", "*\\", "?*?", "%s", "'", "a|b", "k" * 4_001),
    *(b"\0", b"\xff" * 17, b"\xed\xa0\x80", b"\0" * 4_000, "s1", "h1", "l1", "t1", "z1", "LEX"),
    *WORDS.split(),
    *("{}", '{"n": 1e999}', '{"n": "\\u0000"}', '{"tags": [[1], 2]}', '{"doc": NaN}', "[" * 5_000),
]
OTHERS = [
    *("GEOADD z1 1 2 a", "GEOPOS z1 a b", "GEOHASH z1 a b", "GEODIST z1 a b km", "DUMP x1"),
    *("GEORADIUS z1 1 2 3 km STORE z2", "GEOSEARCH z1 FROMMEMBER a BYBOX 1 2 m COUNT 1 ANY"),
    *("RESTORE s1 0 a FREQ 1", "FCALL f 0", "FUNCTION LIST LIBRARYNAME a", "FUNCTION DELETE a"),
    *(f"{it} row:1" for it in ("GET", "HGETALL", "DEL", "WATCH")),
    *("SET row:1 {}", "HSET row:1 n 1", "HINCRBY row:1 n 1", "HDEL row:1 n", "MSET row:2 {} s1 1"),
    *("SRANDMEMBER t1 -3", "HRANDFIELD h1 -3 WITHVALUES", "ZRANDMEMBER z1 -3", "SPOP t2 2"),
    *("PSETEX s1 100000 a", "PEXPIRE s1 100000", "PEXPIRETIME s1", "MEMORY USAGE h1 SAMPLES 1"),
    *("PUBLISH c m", "PUBSUB CHANNELS *", "PUBSUB NUMSUB c", "CONFIG GET *", "INFO server"),
    *("COMMAND INFO get", "COMMAND DOCS get", "COMMAND GETKEYS zunion 1 a", "WAIT 0 0"),
    *("CLIENT LIST ID 1", "CLIENT SETNAME a", "CLIENT SETINFO lib-name a", "SCRIPT EXISTS a"),
    *("SCRIPT LOAD return", "EVALSHA a 0", "EVAL return(cjson.decode(ARGV[1])) 0 {}"),
    *("EVAL return(cjson.encode{[ARGV[1]+0]=ARGV[2]+0}) 0 1 1", "OBJECT ENCODING z1"),
    *("EVAL return{double=ARGV[1]+0} 0 1", "EVAL return{map={[ARGV[1]+0]={ok=ARGV[2]}}} 0 1 a"),
    *("EVAL redis.log(ARGV[1]+0,ARGV[2]) 0 0 a", "EVAL error{err=ARGV[1]} 0 a"),
]
SCRIPT = "redis.setresp(ARGV[1] + 0) return redis.pcall(unpack(ARGV, 2))"


def drawn_command(random):
    words = draw(random, random.choice(list(FAMILIES)))
    if random.random() < 0.2:
        words = random.choice(OTHERS).split()
    for _ in range(random.choice([0, 1, 1, 1, 2])):
        at = random.randint(1, len(words))
        words[at : at + random.choice([0, 1, 1, 1])] = random.choices(
            EDGES, k=random.random() < 0.9
        )
    if words[0].startswith("B") and words[1:]:
        # A valid timeout could block for ever.
        words[1 if words[0].endswith("MPOP") else -1] = random.choice(["0.001", "-1", "inf", "x"])
    return ["EVAL", SCRIPT, 0, random.choice([2, 3]), *words] if random.random() < 0.1 else words


@pytest.fixture
def bound_table(db):
    db.execute("CREATE TABLE drawn_rows (id int PRIMARY KEY, n int, tags int[], doc jsonb)")
    db.execute("ALTER TABLE drawn_rows SET (phantom.key_prefix = 'row:')")
    yield
    db.execute("DROP TABLE drawn_rows")


@pytest.mark.usefixtures("bound_table")
@pytest.mark.parametrize(
    ("seed", "count"),
    [(0, 150), *(pytest.param(seed, 2_000, marks=pytest.mark.slow) for seed in SEEDS)],
)
def test_a_command_gets_a_reply_or_an_ordinary_error(raw, seed, count):
    random, errors = Random(seed), 0
    raw("HELLO", 2 + seed % 2)
    raw.pipeline(large_collections())
    for _ in range(count):
        words = drawn_command(random)
        reply = str(raw(*words))
        for sign in ("-UNKNOWN", "internal error", "ended its process"):
            assert sign not in reply, words
        errors += reply.startswith("-")
    assert 0.1 * count < errors < 0.9 * count
    raw("DISCARD")
    assert raw("PING") == "+PONG"
