"""Random Redis commands over few keys, valid and invalid, whose replies do not depend on chance.

A template's lower-case words are drawn from `VALUES`. `(A|B C)` is a choice, which may be empty,
and `word+` repeats. Times lie in the past or far in the future, so that no key expires during a
test.
"""

import re
from random import Random

_PADDED = [b"%d" % number + b"." * 3_000 for number in range(3)]
#: Too long for a row's key, and equal in the part that would fit.
_LONG = [b"m" + bytes(5_000) + end for end in (b"", b"\0", b"a", b"b", b"\xff" * 40)]
_LAST_ID = f"{2**64 - 1}-{2**64 - 1}"
VALUES = {
    "s": ["s1", "s2", b"\x00\xff\r\n", ""],
    "h": ["h1", "h2"],
    "l": ["l1", "l2"],
    "t": ["t1", "t2", "t3"],
    "z": ["z1", "z2", "z3"],
    "value": ["", "a", "b", "0", "7", "-3", "1.5", "007", 2**63 - 1, b"\x00\xff", "x" * 50],
    "name": ["", "a", "b", "c", "ab", "1", "m7", "m150", "m299", b"a\x00", b"\xff\xff"],
    "index": [0, 0, 1, 2, 3, 9, 150, 299, 1_000, -1, -1, -2, -3, -150, -1_000],
    "count": [0, 1, 1, 2, 3, 20, 400, -1],
    "number": [1, 1, -1, 5, 0, 2**63 - 1, -(2**63)],
    "float": [1, "0.1", "-2.5", "3e3", "1e-7", "5.0e20", "inf"],
    "score": [1, 1, 2, 3, "1.1", "-2.5", "1e100", 150, "inf", "-inf", "+inf"],
    "bound": [1, 2, "(1", "(3", "-inf", "+inf", "(-inf", "1.1", 100, "(200", -5],
    "lex": ["-", "+", "[a", "(a", "[b", "(c", "[", "[m2", "(m150", b"(" + _LONG[2]],
    "weight": [1, 2, "0.5"],
    "later": [100_000, 100_000, 0, -1, 2**63 - 1],
    "moment": [4_000_000_000, 4_100_000_000, 1, 0, -1],
    "instant": [4_000_000_000_000, 4_000_000_000_499, 4_100_000_000_500, 1, 2**63 - 1],
    "glob": ["*", "s*", "?1", "[hl]*", "[^s]?", "*[1-2]", "\\s1", "z[", "*a*", ""],
    "end": ["LEFT", "right"],
    "db": [0, 0, 1, 1, 16],
    "x": ["x1", "x2"],
    "group": ["g1", "g1", "g1", "g2"],
    "reader": ["ann", "bo", ""],
    "id": [0, 1, "1-1", "1-2", "2-0", "3", "5-1", "150", "299-1", "301", "400-0", "x", _LAST_ID],
    "next": ["1-*", "1-*", "2-*", "5-*", "3-0", "0-0", "0-*", "301-*", "301-*", "400-*"],
    "edge": ["-", "-", "+", "+", 1, "(1-1", 3, "(150", 300, "(0-0", "(-", f"({_LAST_ID}"],
    "idle": [0, 0, 0, 10**9],
    "bit": [0, 1],
    "offset": [0, 1, 7, 8, 13, 100, 1_000],
    "width": ["u1", "u8", "i8", "i5", "u13", "i64", "u63", "u64"],
    "place": [0, 3, 8, "#0", "#2", 100, -1],
    "amount": [0, 1, -1, 100, -129, 255, 2**62, 2**63 - 1, -(2**62)],
    "sketch": ["H1", "H2", "H3"],
    "pattern": ["#", "w*", "w*", "o*->f", "none", "w*->", "o*"],
}
VALUES["name"] += [*_PADDED, *_LONG]
VALUES["key"] = [key for kind in "shltzx" for key in VALUES[kind]]
_JUNK = ["x", "", "1.5", "nan", " 1", "+1", "NX", "-0", "1e", 2**63]

STRINGS = """
GET s; GET s; MGET key+; SET s value; SET s value
SET s value (|NX|XX) (|GET) (|KEEPTTL|EXAT moment)
SET s value (EX later|PXAT instant|NX XX|EX later KEEPTTL|PX) (|NX); SETNX s value; GETSET s value
SETEX s later value; MSET s value (|s value|s value s value); MSETNX s value s value; GETDEL s
GETEX s (|PERSIST|EXAT moment|PXAT instant); APPEND s value; STRLEN s; GETRANGE s index index
SETRANGE s count value; INCR s; DECR s; INCRBY s number; DECRBY s number; INCRBYFLOAT s float"""
KEYS = """
DEL key+; UNLINK key; EXISTS key+; TOUCH key+; TYPE key; PERSIST key; TTL key; PTTL key; KEYS glob
EXPIRE key later; EXPIREAT key moment (|NX|XX|GT|LT|XX GT|NX GT|GT LT); PEXPIREAT key instant
RENAME key key; RENAMENX key key; COPY key key (|REPLACE) (||DB db); MOVE key db; DBSIZE
SCAN 0 COUNT 1000 (|MATCH glob) (|TYPE list|TYPE string); SELECT db; PING (|value); ECHO value"""
HASHES = """
HSET h name value; HSET h name value name value; HMSET h name value; HSETNX h name value; HLEN h
HGET h name; HMGET h name+; HDEL h name+; HEXISTS h name; HSTRLEN h name; HGETALL h
HKEYS h; HVALS h
HINCRBY h name number; HINCRBYFLOAT h name float; HSCAN h 0 COUNT 1000 (|MATCH glob)
HRANDFIELD h (0|1000) (|WITHVALUES)"""
LISTS = """
LPUSH l name+; RPUSH l name+; LPUSHX l name; RPUSHX l name+; LPOP l (|count)
RPOP l (|count); LLEN l
LRANGE l index index; LRANGE l 0 -1; LINDEX l index; LSET l index name; LTRIM l index index
LINSERT l (BEFORE|after) name name; LREM l (0|1|-1|2|-2) name; LMOVE l l end end; RPOPLPUSH l l
LPOS l name (|RANK index) (|COUNT count) (|MAXLEN count); LMPOP 2 l l end (|COUNT count)
BLPOP l+ 0.002; BRPOP l+ 0.002; BLMOVE l l end end 0.002; BRPOPLPUSH l l 0.002
BLMPOP 0.002 1 l end"""
SETS = """
SADD t name+; SADD t name+; SREM t name+; SMEMBERS t; SISMEMBER t name; SMISMEMBER t name+; SCARD t
SMOVE t t name; SPOP t (0|1000); SRANDMEMBER t (0|1000); SSCAN t 0 COUNT 1000 (|MATCH glob)
(SUNION|SINTER|SDIFF) t+; (SUNIONSTORE|SINTERSTORE|SDIFFSTORE) t t+
SINTERCARD 2 t t (|LIMIT count)"""
SORTED_SETS = """
ZADD z score name; ZADD z (|NX|XX) (||GT|LT) (|CH) (||INCR) score name (|score name); ZCARD z
ZINCRBY z score name; ZREM z name+; ZSCORE z name; ZMSCORE z name+; (ZRANK|ZREVRANK) z name
ZRANGE z index index (|REV) (|WITHSCORES); ZREVRANGE z index index; ZRANGE z 0 -1 WITHSCORES
ZRANGE z bound bound BYSCORE (|REV) (|LIMIT count count) (|WITHSCORES); ZCOUNT z bound bound
(ZRANGEBYSCORE|ZREVRANGEBYSCORE) z bound bound (|WITHSCORES) (|LIMIT count count)
ZREMRANGEBYRANK z index index; ZREMRANGEBYSCORE z bound bound; (ZPOPMIN|ZPOPMAX) z (|count)
(BZPOPMIN|BZPOPMAX) z+ 0.002; ZMPOP 2 z z (MIN|MAX) (|COUNT count); BZMPOP 0.002 1 z MIN
ZRANGESTORE z z index index (|REV); ZSCAN z 0 COUNT 1000; ZRANDMEMBER z (0|1000) (|WITHSCORES)
(ZUNION|ZINTER) 2 z (z|t) (|WEIGHTS weight weight) (|AGGREGATE MIN|AGGREGATE MAX) (|WITHSCORES)
(ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE) z 2 z z; ZDIFF 2 z z (|WITHSCORES); ZINTERCARD 2 z z
ZADD LEX 0 name 0 name; (ZRANGEBYLEX|ZREVRANGEBYLEX) LEX lex lex (|LIMIT count count)
ZLEXCOUNT LEX lex lex; ZREMRANGEBYLEX LEX lex lex; ZRANGE LEX lex lex BYLEX (|REV)"""
STREAMS = """
XADD x next name value; XADD x next name value; XADD x next name value name value; XLEN x
XADD x (|NOMKSTREAM) (MAXLEN count|MAXLEN = count|MINID id|LIMIT count) next name value
XTRIM x (MAXLEN index|MINID id|MAXLEN ~ 0|MINID = id LIMIT 1); XDEL x id+
(XRANGE|XREVRANGE) x edge edge (|COUNT count); XREAD (|COUNT count) (||BLOCK 2) STREAMS x (id|$|>)
XREAD STREAMS x x id id; XSETID x (1|5-1|301|400-0) (|ENTRIESADDED index) (|MAXDELETEDID id)
XGROUP CREATE x group (0|0|$|id) (|MKSTREAM) (||ENTRIESREAD count); XGROUP DESTROY x g2
XGROUP CREATE x group 0 MKSTREAM; XGROUP SETID x group (0|$|id) (||ENTRIESREAD count)
XGROUP (CREATECONSUMER|DELCONSUMER) x group reader; XACK x group id+
XREADGROUP GROUP group reader (|COUNT count) (|||NOACK) (||BLOCK 2) STREAMS x >
XREADGROUP GROUP group reader COUNT 2 STREAMS x x > >
XREADGROUP GROUP group reader (|COUNT count) STREAMS x (0|id|$); XPENDING x group
XPENDING x group (|IDLE idle) edge edge count (|reader); XINFO CONSUMERS x group
XCLAIM x group reader idle id+ (|RETRYCOUNT count) (|FORCE) (|JUSTID) (|||LASTID id)
XAUTOCLAIM x group reader idle edge (|COUNT count) (|JUSTID); XINFO GROUPS x; XINFO GROUPS x
XINFO STREAM x (|FULL|FULL COUNT count)"""
BITS = """
SETBIT s offset bit; GETBIT s offset; SET s value; GET s; BITCOUNT s (|index index|index index BIT)
BITPOS s bit (|index|index index|index index BIT); BITOP (AND|OR|XOR|NOT) s s+
BITFIELD s (|OVERFLOW SAT|OVERFLOW FAIL) (SET|INCRBY) width place amount (|GET width place)
(BITFIELD|BITFIELD_RO) s (GET width place|SET u8 0 1|)
PFADD sketch (|name+|value+); PFCOUNT sketch+; PFMERGE sketch+; PFCOUNT s"""
SORTS = """
RPUSH l (count+|count+|count+|float); SADD t count+; ZADD z score count; DEL (l|t|z)
MSET w0 5 w1 -1.5 w2 5 w3 1e3; HSET o1 f 7; HSET o20 f -7; SET w20 (1|1|1|x)
(SORT|SORT_RO) (l|t|z) (|BY w*|BY o*->f) (|LIMIT index count) (|GET pattern|GET # GET w*) (|DESC)
SORT (l1|z1) BY none (|LIMIT index count) (|DESC) (|STORE l)
SORT (l|t|z) ALPHA (|DESC) (|STORE l)"""
TRANSACTIONS = "MULTI; MULTI; EXEC; EXEC; EXEC; DISCARD; UNWATCH; NOSUCH value+"
FAMILIES = {
    "strings": STRINGS,
    "hashes": HASHES,
    "lists": LISTS,
    "sets": SETS,
    "sorted_sets": SORTED_SETS,
    "streams": STREAMS,
    "bits": BITS,
    "sorts": SORTS,
}
#: Junk would make these block for ever, or choose by chance.
_WITHOUT_JUNK = re.compile(r"B[^I]|XREAD|SETBIT|SORT|.*RAND|SPOP|.?SCAN|.*LEX|SET|.?EXPIRE|GETEX")


def large_collections() -> list[list]:
    """Return commands that make one collection of each type too large for its key's row."""
    names = [f"m{number}" for number in range(300)]
    return [
        ["HSET", "h1", *(part for at, name in enumerate(names) for part in (name, at))],
        ["RPUSH", "l1", *names, "a", "b", "a"],
        ["SADD", "t1", *names],
        ["SADD", "t2", *names[100:], *(f"o{name}" for name in names)],
        ["ZADD", "z1", *(part for at, name in enumerate(names) for part in (at // 2, name))],
        ["ZADD", "LEX", *(part for name in names for part in (0, name))],
        ["ZADD", "z2", *(part for at in range(600) for part in (at // 4, f"m{at}"))],
        *(["XADD", "x1", f"{at}-1", "n", at] for at in range(1, 301)),
        ["XGROUP", "CREATE", "x1", "g1", 0],
        ["XREADGROUP", "GROUP", "g1", "ann", "COUNT", 200, "STREAMS", "x1", ">"],
        ["PFADD", "H1", *range(5_000)],
    ]


def draw(random: Random, family: str) -> list:
    """Return a command of a family; sometimes one on keys or transactions."""
    [templates] = random.choices([FAMILIES[family], KEYS, TRANSACTIONS], [20, 4, 1])
    template = random.choice(re.split(r"[;\n]", templates.strip()))
    chosen = re.sub(r"\((.*?)\)", lambda found: random.choice(found[1].split("|")), template)
    words = []
    for word in chosen.split():
        kind = word.removesuffix("+")
        for _ in range(random.randint(1, 3) if kind != word else 1):
            is_other_type = len(kind) == 1 and kind in VALUES and random.random() < 0.06
            words.append(random.choice(VALUES.get("key" if is_other_type else kind, [word])))
    # A missing word could make a key of a long name.
    allows_junk = not _WITHOUT_JUNK.match(words[0]) and not set(words) & set(_LONG)
    if random.random() < 0.06 and words[1:] and allows_junk:
        at = random.randrange(1, len(words) + 1)
        words[at : at + 1] = random.choice([[], [random.choice(_JUNK)]])
    return words
