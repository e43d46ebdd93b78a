"""Commands on the bits of strings. Bit 0 is the highest of the first byte."""

import operator
import re
from dataclasses import dataclass

from phantomdb.base.budget import charge
from phantomdb.core.pacing import Slices
from phantomdb.server.redis.commands.arguments import check_string, integer, syntax_error
from phantomdb.server.redis.commands.strings import update
from phantomdb.server.redis.commands.table import GROW, READ, Args, Table
from phantomdb.server.redis.limits import STRING_BYTES_MAX
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.store.keyspace import Keyspace
from phantomdb.server.redis.store.tables import KeyKind

TABLE = Table[Keyspace]("bitmap")
_BAD_OFFSET = "bit offset is not an integer or out of range"
#: Redis's limit. Only a write is held to the smaller limit of values.
_OFFSET_MAX = (1 << 32) - 1
_OPERATIONS = {b"and": operator.and_, b"or": operator.or_, b"xor": operator.xor, b"not": None}
_FIELD_TYPE = re.compile(rb"([iu])([1-9][0-9]?)", re.IGNORECASE).fullmatch
_WIDTH_MAX = 64


def _offset(text: bytes, width: int = 0) -> int:
    """Parse a bit's offset. With a `width`, `#n` is the nth field of that many bits."""
    is_index = bool(width) and text.startswith(b"#")
    offset = integer(text[is_index:], _BAD_OFFSET, least=0) * (width if is_index else 1)
    if offset > _OFFSET_MAX:
        raise ReplyError(f"ERR {_BAD_OFFSET}")
    return offset


def _padded(db: Keyspace, key: bytes, bits: int) -> bytearray:
    """Return a copy of a key's value that is long enough for a number of bits."""
    value, length = db.string(key) or b"", -(-bits // 8)
    if bits > 8 * STRING_BYTES_MAX:
        raise ReplyError(f"ERR {_BAD_OFFSET}: a string has at most {8 * STRING_BYTES_MAX} bits")
    check_string(length)
    return bytearray(value.ljust(length, b"\0"))


def _read(value: bytes | bytearray, bits: range) -> int:
    """Return some bits as a number. Those after the value are zeros."""
    first, end = bits.start // 8, -(-bits.stop // 8)
    number = int.from_bytes(value[first:end].ljust(end - first, b"\0"))
    return number >> -bits.stop % 8 & (1 << len(bits)) - 1


def _write(value: bytearray, bits: range, number: int) -> None:
    first, end = bits.start // 8, -(-bits.stop // 8)
    flipped = (_read(value, bits) ^ number % (1 << len(bits))) << -bits.stop % 8
    value[first:end] = (int.from_bytes(value[first:end]) ^ flipped).to_bytes(end - first)


def _store(db: Keyspace, key: bytes, value: bytes) -> None:
    if value != db.string(key):
        update(db, key, value)
        db.notify("setbit", key)


@TABLE.add("getbit", 3, READ)
async def _getbit(db: Keyspace, args: Args) -> Reply:
    offset = _offset(args[1])
    return _read(db.string(args[0]) or b"", range(offset, offset + 1))


@TABLE.add("setbit", 4, GROW)
async def _setbit(db: Keyspace, args: Args) -> Reply:
    offset = _offset(args[1])
    if args[2] not in (b"0", b"1"):
        raise ReplyError("ERR bit is not an integer or out of range")
    value, bits = _padded(db, args[0], offset + 1), range(offset, offset + 1)
    old = _read(value, bits)
    _write(value, bits, int(args[2]))
    _store(db, args[0], bytes(value))
    return old


def _unit_bits(words: Args) -> int:
    match [word.lower() for word in words]:
        case [] | [b"byte"]:
            return 8
        case [b"bit"]:
            return 1
        case _:
            raise syntax_error()


def _bits_between(start: int, end: int, unit_bits: int, value: bytes) -> range:
    """Return the bits from one byte or bit to another; negative ones count from the end."""
    length = 8 * len(value) // unit_bits
    start, end = (max(at + length, 0) if at < 0 else at for at in (start, end))
    return range(start * unit_bits, min(end + 1, length) * unit_bits)


@TABLE.add("bitcount", -2, READ)
async def _bitcount(db: Keyspace, args: Args) -> Reply:
    if (value := db.string(args[0])) is None:
        return 0
    if (args[1:] and not args[2:]) or args[4:]:
        raise syntax_error()
    start, end = map(integer, args[1:3] or (b"0", b"-1"))
    if end < start < 0:
        return 0
    bits = _bits_between(start, end, _unit_bits(args[3:]), value)
    return _read(value, bits).bit_count() if bits else 0


@TABLE.add("bitpos", -3, READ)
async def _bitpos(db: Keyspace, args: Args) -> Reply:
    if (wanted := integer(args[1])) not in (0, 1):
        raise ReplyError("ERR The bit argument must be 1 or 0.")
    if (value := db.string(args[0])) is None:
        return -wanted
    if args[5:]:
        raise syntax_error()
    start, unit_bits = integer(args[2]) if args[2:] else 0, _unit_bits(args[4:])
    bits = _bits_between(start, integer(args[3]) if args[3:] else -1, unit_bits, value)
    if not bits:
        return -1
    matches = _read(value, bits) ^ (0 if wanted else (1 << len(bits)) - 1)
    # Without an end, the zeros after the value count.
    return bits.stop - matches.bit_length() if matches or not (wanted or args[3:]) else -1


@TABLE.add("bitop", -4, GROW, (2, -1, 1))
async def _bitop(db: Keyspace, args: Args) -> Reply:
    name, target, *keys = args
    if name.lower() not in _OPERATIONS:
        raise syntax_error()
    operation = _OPERATIONS[name.lower()]
    if operation is None and keys[1:]:
        raise ReplyError("ERR BITOP NOT must be called with a single source key.")
    values = [db.string(key) or b"" for key in keys]
    length = max(map(len, values))
    result = int.from_bytes(values[0], "little")
    if operation is None:
        result ^= (1 << 8 * length) - 1
    else:
        for value in values[1:]:
            await db.pacer.pause()
            result = operation(result, int.from_bytes(value, "little"))
    charge(length)
    if length:
        db[target].reset(KeyKind.STRING, result.to_bytes(length, "little"))
        db.notify("set", target)
    else:
        db.delete(target)
    return length


@dataclass(frozen=True, slots=True)
class _Access:
    """A subcommand of BITFIELD."""

    verb: bytes
    bits: range
    is_signed: bool
    operand: int
    overflow: bytes

    def run(self, value: bytearray) -> int | None:
        """Read or change the field, and return the subcommand's reply."""
        size = 1 << len(self.bits)
        least = -size // 2 if self.is_signed else 0
        old = (_read(value, self.bits) - least) % size + least
        if self.verb == b"get":
            return old
        given = self.operand if self.is_signed else self.operand % (1 << _WIDTH_MAX)
        new = old + self.operand if self.verb == b"incrby" else given
        if not least <= new < least + size:
            if self.overflow == b"fail":
                return None
            saturated = least if new < least else least + size - 1
            new = saturated if self.overflow == b"sat" else (new - least) % size + least
        _write(value, self.bits, new)
        return new if self.verb == b"incrby" else old


def _access(words: Args, overflow: bytes) -> _Access:
    found = _FIELD_TYPE(words[1])
    is_signed = words[1][:1].lower() == b"i"
    if not found or (width := int(found[2])) >= _WIDTH_MAX + is_signed:
        raise ReplyError(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported "
            "but i64 is."
        )
    offset = _offset(words[2], width)
    operand = integer(words[3]) if words[3:] else 0
    return _Access(words[0].lower(), range(offset, offset + width), is_signed, operand, overflow)


@TABLE.add("bitfield", -2, GROW, may_write=True)
@TABLE.add("bitfield_ro", -2, READ, may_write=False)
async def _bitfield(db: Keyspace, args: Args, *, may_write: bool) -> Reply:
    accesses, overflow, at = list[_Access](), b"wrap", 1
    while at < len(args):
        await db.pacer.pause()
        verb = args[at].lower()
        size = {b"get": 3, b"set": 4, b"incrby": 4, b"overflow": 2}.get(verb)
        if size is None or len(words := args[at : at + size]) < size:
            raise syntax_error()
        if verb != b"overflow":
            accesses.append(_access(words, overflow))
        elif (overflow := words[1].lower()) not in (b"wrap", b"sat", b"fail"):
            raise ReplyError("ERR Invalid OVERFLOW type specified")
        at += size
    written_bits = max(
        (access.bits.stop for access in accesses if access.verb != b"get"), default=0
    )
    if written_bits and not may_write:
        raise ReplyError("ERR BITFIELD_RO only supports the GET subcommand")
    value = _padded(db, args[0], written_bits)
    replies = [access.run(value) async for some in Slices(accesses) for access in some]
    results = zip(accesses, replies, strict=True)
    if any(access.verb != b"get" and reply is not None for access, reply in results):
        _store(db, args[0], bytes(value))
    elif written_bits:
        update(db, args[0], bytes(value))  # Writes that overflow still lengthen the value.
    return replies
