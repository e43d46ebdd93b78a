"""HyperLogLog in Redis's format, so that a value can be copied between the two with GET and SET.

A value is a header of 16 bytes and then 16,384 registers: *dense*, with six bits each and the
lowest bits first, or *sparse*, as runs of equal registers. The count uses the improved estimator of
Ertl, "New cardinality estimation algorithms for HyperLogLog sketches".
"""

import math
import re
import struct
from base64 import b64decode, b64encode
from string import ascii_lowercase, ascii_uppercase, digits

from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.strings import update
from phantomdb.server.redis.commands.table import ALL_KEYS, GROW, READ, Args, Table
from phantomdb.server.redis.limits import INT_MAX
from phantomdb.server.redis.replies import OK, Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace

TABLE = Table[Keyspace]("hyperloglog")
_INDEX_BITS = 14
_REGISTERS = 1 << _INDEX_BITS
_RANK_BITS = 64 - _INDEX_BITS
#: The last bit says that the header holds no cached count.
_DENSE, _SPARSE = (b"HYLL%c" % encoding + bytes(10) + b"\x80" for encoding in (0, 1))
_HEADER_BYTES, _KIND_BYTES = 16, 5
_DENSE_BYTES = _HEADER_BYTES + _REGISTERS * 6 // 8
#: A sparse value has at most this many bytes, and no greater register.
_SPARSE_BYTES_MAX, _SPARSE_RANK_MAX = 3_000, 32
_SHORT_ZEROS_MAX = 64
_RUNS = re.compile(rb"\0+|(.)\1{0,3}", re.DOTALL)
_LONG_ZEROS, _RANKS = 0x40, 0x80
#: Base64 splits bytes into groups of six bits, as the dense form does when it is read backwards.
_ALPHABET = (ascii_uppercase + ascii_lowercase + digits + "+/").encode()
_FROM_LETTERS = bytes.maketrans(_ALPHABET, bytes(range(64)))
_TO_LETTERS = bytes.maketrans(bytes(range(64)), _ALPHABET)
_MULTIPLIER, _SEED, _MASK = 0xC6A4A7935BD1E995, 0xADC83B19, (1 << 64) - 1
_HASHED_AT_ONCE = 32 << 10


async def _murmur64a(db: Keyspace, data: bytes) -> int:
    state = _SEED ^ len(data) * _MULTIPLIER & _MASK
    whole = len(data) - len(data) % 8
    for start in range(0, whole, _HASHED_AT_ONCE):
        await db.pacer.pause()
        for [word] in struct.iter_unpack("<Q", data[start : min(start + _HASHED_AT_ONCE, whole)]):
            mixed = word * _MULTIPLIER & _MASK
            state = (state ^ (mixed ^ mixed >> 47) * _MULTIPLIER) * _MULTIPLIER & _MASK
    if whole < len(data):
        state = (state ^ int.from_bytes(data[whole:], "little")) * _MULTIPLIER & _MASK
    state = (state ^ state >> 47) * _MULTIPLIER & _MASK
    return state ^ state >> 47


def _registers(value: bytes | None) -> bytearray:
    """Decode a value, into a byte for each register."""
    if value is None:
        return bytearray(_REGISTERS)
    kind, body = value[:_KIND_BYTES], value[_HEADER_BYTES:]
    if kind == _DENSE[:_KIND_BYTES] and len(value) == _DENSE_BYTES:
        return bytearray(b64encode(body[::-1]).translate(_FROM_LETTERS)[::-1])
    if kind != _SPARSE[:_KIND_BYTES] or len(value) < _HEADER_BYTES:
        raise ReplyError("WRONGTYPE Key is not a valid HyperLogLog string value.")
    registers, codes = bytearray(), iter(body)
    for code in codes:
        if code >= _RANKS:
            registers += bytes([(code >> 2 & 31) + 1]) * ((code & 3) + 1)
        else:
            zeros = code if code < _LONG_ZEROS else (code & 63) << 8 | next(codes, _REGISTERS)
            registers += bytes(zeros + 1)
        if len(registers) > _REGISTERS:
            break
    if len(registers) != _REGISTERS:
        raise ReplyError("INVALIDOBJ Corrupted HLL object detected")
    return registers


def _encode(registers: bytearray) -> bytes:
    if _REGISTERS - registers.count(0) < _SPARSE_BYTES_MAX and max(registers) <= _SPARSE_RANK_MAX:
        value = bytearray(_SPARSE)
        for run in _RUNS.finditer(registers):
            rank, more = registers[run.start()], len(run[0]) - 1
            if rank:
                value.append(_RANKS | (rank - 1) << 2 | more)
            elif more < _SHORT_ZEROS_MAX:
                value.append(more)
            else:
                value += (_LONG_ZEROS << 8 | more).to_bytes(2)
        if len(value) <= _SPARSE_BYTES_MAX:
            return bytes(value)
    return _DENSE + b64decode(registers[::-1].translate(_TO_LETTERS))[::-1]


def _sigma(share: float) -> float:
    total, weight, previous = share, 1.0, -1.0
    while total != previous:
        share *= share
        previous, total, weight = total, total + share * weight, 2 * weight
    return total


def _tau(share: float) -> float:
    total, weight, previous = 1 - share, 1.0, -1.0
    while share and total != previous:
        share, weight = math.sqrt(share), weight / 2
        previous, total = total, total - (1 - share) ** 2 * weight
    return total / 3 if share else 0.0


def _estimate(registers: bytearray) -> int:
    if (zeros := registers.count(0)) == _REGISTERS:
        return 0
    total = _REGISTERS * _tau(1 - registers.count(_RANK_BITS + 1) / _REGISTERS)
    for rank in range(_RANK_BITS, 0, -1):
        total = (total + registers.count(rank)) / 2
    total += _REGISTERS * _sigma(zeros / _REGISTERS)
    return min(round(_REGISTERS**2 / (2 * math.log(2)) / total), INT_MAX) if total else INT_MAX


async def _union(db: Keyspace, keys: Args) -> bytearray:
    union = _registers(db.string(keys[0]))
    for key in dict.fromkeys(keys[1:]):
        await db.pacer.pause()
        union = bytearray(map(max, union, _registers(db.string(key)), strict=True))
    return union


@TABLE.add("pfadd", -2, GROW)
async def _pfadd(db: Keyspace, args: Args) -> Reply:
    old = db.string(args[0])
    registers, is_changed = _registers(old), old is None
    async for elements in Slices(args[1:]):
        for element in elements:
            rest, index = divmod(await _murmur64a(db, element), _REGISTERS)
            rest |= 1 << _RANK_BITS
            if (rank := (rest & -rest).bit_length()) > registers[index]:
                registers[index], is_changed = rank, True
    if is_changed:
        update(db, args[0], _encode(registers))
        db.notify("pfadd", args[0])
    return int(is_changed)


@TABLE.add("pfcount", -2, READ, ALL_KEYS)
async def _pfcount(db: Keyspace, args: Args) -> Reply:
    return _estimate(await _union(db, args))


@TABLE.add("pfmerge", -2, GROW, ALL_KEYS)
async def _pfmerge(db: Keyspace, args: Args) -> Reply:
    update(db, args[0], _encode(await _union(db, args)))
    db.notify("pfadd", args[0])
    return OK
