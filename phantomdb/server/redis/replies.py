"""Replies as Python values, and their encoding in RESP2 and RESP3.

`None` is a missing string, `bytes` a string, `str` a status, and `float` a double. The classes
below are the replies that no built-in type expresses.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Sized
from dataclasses import dataclass
from itertools import chain, islice
from operator import itemgetter
from typing import cast

from phantomdb.base.budget import OverBudget
from phantomdb.base.errors import PhantomError
from phantomdb.core.pacing import SLICE

RESP2, RESP3 = 2, 3
OK = "OK"
_STATUSES = {OK: b"+OK\r\n", "QUEUED": b"+QUEUED\r\n"}
#: A piece of an encoded reply ends with the element that takes it beyond this size.
_PIECE_BYTES = 1 << 20
#: From this many short strings on, one join is faster than a format call for each.
_RUN_MIN = 16
#: By length, the bytes between the previous string and one of that length.
_JOINTS = [b"\r\n$%d\r\n" % length for length in range(1_024)]


class ReplyError(Exception):
    """An error reply, whose text starts with its code. A command that raises it changes nothing."""

    def __init__(self, text: str | bytes) -> None:
        super().__init__(text)
        self.text = text.encode(errors="replace") if isinstance(text, str) else text


@dataclass(frozen=True, slots=True)
class NullArray:
    """A missing array, which RESP2 distinguishes from a missing string."""


@dataclass(frozen=True, slots=True)
class Members:
    """A set."""

    elements: Sequence[Reply]


@dataclass(frozen=True, slots=True)
class Pairs:
    """An array of pairs in RESP3, and a flat array in RESP2."""

    pairs: Sequence[tuple[Reply, Reply]]


@dataclass(frozen=True, slots=True)
class MapOrPairs:
    """A map in RESP3, and an array of pairs in RESP2."""

    pairs: Sequence[tuple[bytes, Reply]]


@dataclass(frozen=True, slots=True)
class Push:
    """An out-of-band message."""

    elements: Sequence[Reply]


@dataclass(frozen=True, slots=True)
class ReplySequence:
    """Consecutive replies to one command, as SUBSCRIBE sends them."""

    replies: Sequence[Reply]


@dataclass(frozen=True, slots=True)
class Verbatim:
    """Text for people, which redis-cli prints without quotes."""

    text: str


class Coordinate(float):
    """A double that is shown with up to 17 decimals, and no exponent."""

    __slots__ = ()


type Reply = (
    bytes
    | str
    | int
    | float
    | Sequence["Reply"]
    | Mapping[bytes, "Reply"]
    | NullArray
    | Members
    | Pairs
    | MapOrPairs
    | Push
    | ReplySequence
    | Verbatim
    | ReplyError
    | None
)

NULL_ARRAY = NullArray()

#: The error code for a SQLSTATE, or for its class. All others are ERR.
_CODES = {
    "25006": "READONLY",
    "40001": "TRYAGAIN",
    "40P01": "TRYAGAIN",
    "42501": "NOPERM",
    "53100": "MISCONF",
    "53200": "TRYAGAIN",
    "57014": "TRYAGAIN",
    "57P03": "CLUSTERDOWN",
}


def from_sql(error: PhantomError, command: str) -> ReplyError:
    """Return the reply for a failed statement of `command`."""
    if error.sqlstate == "40003":
        return ReplyError(f"UNKNOWN outcome of {command.upper()}: {error.message}")
    return ReplyError(f"{_CODES.get(error.sqlstate, 'ERR')} {error.message}")


def from_budget(error: OverBudget) -> ReplyError:
    """Return the reply for a command that was stopped before it had any effect."""
    return ReplyError(f"ERR {error.message}; nothing was changed")


def printable(text: bytes, length_max: int = 128) -> str:
    """Return the start of a client's text, for an error message."""
    return text[:length_max].partition(b"\0")[0].decode(errors="replace")


def double_text(number: float) -> bytes:
    """Format a double as Redis 7.0 does."""
    if type(number) is Coordinate:
        return (b"%.17f" % number).rstrip(b"0").removesuffix(b".")
    return b"%.17g" % number


def encode(reply: Reply, protocol: int) -> bytes:
    """Encode a small reply."""
    return b"".join(pieces(reply, protocol))


def encode_scalar(reply: Reply) -> bytes | None:
    """Encode a string, an integer, OK or QUEUED, which most replies are, and nothing else."""
    if type(reply) is bytes:
        return b"$%d\r\n%b\r\n" % (len(reply), reply)
    if type(reply) is str:
        return _STATUSES.get(reply)
    return b":%d\r\n" % reply if type(reply) is int else None


def pieces(reply: Reply, protocol: int) -> Iterator[bytes]:
    """Encode a reply in pieces, each of which takes a bounded time."""
    out: list[bytes] = []
    size_bytes = 0
    stack: list[Iterator[Reply | bytearray]] = [iter((reply,))]
    while stack:
        for element in stack[-1]:
            if len(out) >= SLICE or size_bytes > _PIECE_BYTES:
                yield b"".join(out)
                out, size_bytes = [], 0
            if type(element) is bytes:
                size_bytes += len(element)
                out.append(b"$%d\r\n%b\r\n" % (len(element), element))
            elif isinstance(element, bytearray):
                size_bytes += max(len(element), _PIECE_BYTES // 8)
                out.append(bytes(element))
            else:
                head, children = split(element, is_resp3=protocol == RESP3)
                out.append(head)
                if children is not None:
                    is_short = isinstance(children, Sized) and len(children) < _RUN_MIN
                    stack.append(iter(children) if is_short else _in_runs(iter(children)))
                    break
        else:
            stack.pop()
    yield b"".join(out)


def string_lengths(elements: list[Reply]) -> list[int] | None:
    """Return the lengths of elements if all are strings, without a loop in Python."""
    are_strings = set(map(type, elements)) == {bytes}
    return list(map(len, cast("list[bytes]", elements))) if are_strings else None


def _in_runs(elements: Iterator[Reply]) -> Iterator[Reply | bytearray]:
    """Yield elements, with each long run of short strings as its encoding."""
    while run := list(islice(elements, SLICE)):
        lengths = string_lengths(run) if len(run) >= _RUN_MIN else None
        if lengths is None or max(lengths) >= len(_JOINTS):
            yield from run
        else:
            parts = [b"\r\n"] * (2 * len(run) + 1)
            parts[:-1:2], parts[1::2] = itemgetter(*lengths)(_JOINTS), cast("list[bytes]", run)
            yield bytearray(b"".join(parts)[2:])


def split(reply: Reply, *, is_resp3: bool) -> tuple[bytes, Iterable[Reply] | None]:
    """Return a reply's first bytes, and the replies that follow them."""
    match reply:
        case int():
            return b":%d\r\n" % reply, None
        case str():
            return b"+%b\r\n" % _line(reply.encode("latin-1")), None
        case None:
            return b"_\r\n" if is_resp3 else b"$-1\r\n", None
        case float():
            text = double_text(reply)
            return (b",%b\r\n" % text, None) if is_resp3 else (b"", [text])
        case Sequence():
            return b"*%d\r\n" % len(reply), reply
        case ReplyError():
            return b"-%b\r\n" % _line(reply.text), None
        case NullArray():
            return b"_\r\n" if is_resp3 else b"*-1\r\n", None
        case Members(elements):
            return (b"~%d\r\n" if is_resp3 else b"*%d\r\n") % len(elements), elements
        case Push(elements):
            return (b">%d\r\n" if is_resp3 else b"*%d\r\n") % len(elements), elements
        case Pairs(pairs) if is_resp3:
            return b"*%d\r\n" % len(pairs), pairs
        case Pairs(pairs):
            return b"*%d\r\n" % (2 * len(pairs)), chain.from_iterable(pairs)
        case MapOrPairs(pairs) if is_resp3:
            return b"%%%d\r\n" % len(pairs), chain.from_iterable(pairs)
        case MapOrPairs(pairs):
            return b"*%d\r\n" % len(pairs), pairs
        case ReplySequence(replies):
            return b"", replies
        case Verbatim():
            text = reply.text.encode()
            return (
                (b"=%d\r\ntxt:%b\r\n" % (len(text) + 4, text), None) if is_resp3 else (b"", [text])
            )
        case Mapping():
            head = b"%%%d\r\n" % len(reply) if is_resp3 else b"*%d\r\n" % (2 * len(reply))
            return head, chain.from_iterable(reply.items())


def _line(text: bytes) -> bytes:
    """Keep a client's text from ending the line, which would forge a second reply."""
    return text.replace(b"\r", b" ").replace(b"\n", b" ")
