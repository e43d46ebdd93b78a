"""`bit`, `struct` and `cmsgpack` give Redis's results for drawn numbers and bytes."""

import random
import struct

import pytest
from kit.redis.resp import Raw, redis_server

#: Returns the results of a call for each two arguments, as exact texts.
EACH = """
local function shown(value)
  if type(value) == 'number' then return ('%%.17g'):format(value) end
  return type(value) == 'table' and #cmsgpack.pack(value) or tostring(value)
end
local all = {}
for at = 2, #ARGV do
  local data, a, b = ARGV[at], tonumber(ARGV[at]), tonumber(ARGV[at - 1])
  local is_ok, first, second = pcall(function() return %s end)
  all[at - 1] = is_ok and {shown(first), shown(second)} or 'failed'
end
return all"""
DRAW = random.Random(1)
EDGES = [sign * 2**it + step for it in range(50) for sign in (1, -1) for step in (-1, 0, 0.5, 1)]
INTEGERS = DRAW.sample(EDGES, len(EDGES)) + [DRAW.getrandbits(33) for _ in range(200)]
REALS = [
    *EDGES,
    *(struct.unpack("d", DRAW.randbytes(8))[0] for _ in range(300)),
    *(it * 2.0**power for it in (1, 1.5, 2 - 2**-24, 1 + 2**-24) for power in range(-152, 130)),
    *("-0", "inf", "-inf", "nan", "5e-324", "2e-308"),
]
BYTES = [DRAW.randbytes(DRAW.randrange(14)) for _ in range(3_000)]
FIELDS = ("b", ">H", "i3", ">i4", "I4", ">l", "L", "!4 xi2", "f", ">d")
OF_BITS = "tobit bnot bswap band bor bxor lshift rshift arshift rol ror"
CALLS = {
    **{f"bit.{it}(a, b)": INTEGERS for it in OF_BITS.split()},
    "bit.tohex(a, b % 20 - 10)": INTEGERS,
    **{f"struct.pack('{it}', a)": REALS if it[-1] in "fd" else INTEGERS for it in FIELDS},
    **{f"struct.unpack('{it}', data)": BYTES for it in (*FIELDS, "s", "Bc0")},
    "cmsgpack.pack(a), cmsgpack.unpack(cmsgpack.pack(a))": REALS,
    "cmsgpack.unpack_one(data)": BYTES,
    "cmsgpack.pack(('x'):rep(a), {('x'):rep(a % 300):byte(1, -1)})": [0, 15, 16, 32, 256, 65_536],
}


@pytest.fixture(scope="module")
def servers(shared_node, tmp_path_factory):
    with (
        redis_server(tmp_path_factory.mktemp("redis")) as peer,
        Raw(shared_node.resp.port) as ours,
        Raw(peer.port) as theirs,
    ):
        yield ours, theirs


@pytest.mark.parametrize("call", CALLS)
def test_a_function_has_equal_results(servers, call):
    ours, theirs = (it("EVAL", EACH % call, 0, *CALLS[call]) for it in servers)
    results = zip(CALLS[call][1:], ours, theirs, strict=True)
    assert [it for it in results if it[1] != it[2]][:5] == []


def test_an_error_has_the_line_of_the_call(servers):
    script = "local a\nlocal b = cmsgpack.unpack('\\146')"
    assert servers[0]("EVAL", script, 0) == servers[1]("EVAL", script, 0)


def test_a_cyclic_table_ends_its_script_within_the_limits(servers):
    script = "local t = {} for at = 1, 99 do t[at] = t end pcall(cmsgpack.pack, t)"
    assert "script " in servers[0]("EVAL", script, 0)
    assert servers[0]("EVAL", "return bit.bor(1, 2)", 0) == ":3"
