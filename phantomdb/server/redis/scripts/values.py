"""Converts between replies, Lua's values and JSON, by Redis's rules."""

import json
import math
from collections.abc import Mapping
from itertools import count, takewhile

from phantomdb.server.redis.limits import INT_MAX, INT_MIN, SCRIPT_VALUES_MAX, ScriptOverrun
from phantomdb.server.redis.replies import (
    RESP3,
    MapOrPairs,
    Members,
    NullArray,
    Pairs,
    Reply,
    ReplyError,
    double_text,
)
from phantomdb.server.redis.scripts.interpreter import NULL, Key, Opaque, ScriptError, Value

#: cjson fills the gaps of an array up to this length, or up to twice its number of elements.
_SPARSE_LENGTH = 10


def as_string(value: Value) -> bytes:
    """Convert an argument as Lua's functions do."""
    if isinstance(value, bytes):
        return value
    if isinstance(value, int | float) and not isinstance(value, bool):
        return b"%.14g" % value
    raise ScriptError("bad argument (string expected)")


def elements(table: Mapping[Key, Value]) -> list[Value]:
    """Return a table's values from 1 to the first gap."""
    return [table[at] for at in takewhile(table.__contains__, count(1))]


def _check_length(length: int) -> None:
    if length > SCRIPT_VALUES_MAX:
        raise ScriptOverrun(f"script received more than {SCRIPT_VALUES_MAX} values")


def to_lua(reply: Reply, protocol: int) -> Value:
    """Convert a command's reply for a script that has chosen `protocol`."""
    is_resp3 = protocol == RESP3
    match reply:
        case None | NullArray():
            return None if is_resp3 else False
        case [*_]:
            _check_length(len(reply))
            return [
                element if type(element) is bytes else to_lua(element, protocol)
                for element in reply
            ]
        case bytes() | int():
            return reply
        case str():
            return {b"ok": reply.encode("latin-1")}
        case float():
            return {b"double": float(reply)} if is_resp3 else double_text(reply)
        case ReplyError():
            return {b"err": reply.text}
        case Members(members) if is_resp3:
            return {b"set": {member: True for member in members if isinstance(member, bytes)}}
        case Members(members):
            return to_lua(members, protocol)
        case Pairs(pairs):
            return to_lua(
                pairs if is_resp3 else [part for pair in pairs for part in pair], protocol
            )
        case MapOrPairs(pairs):
            return to_lua(dict(pairs) if is_resp3 else pairs, protocol)
        case Mapping() if is_resp3:
            return {b"map": {key: to_lua(reply[key], protocol) for key in reply}}
        case Mapping():
            return to_lua(Pairs(list(reply.items())), protocol)
        case _:
            raise AssertionError(f"no command that scripts may call returns {type(reply)}")


def to_reply(value: Value) -> Reply:
    """Convert a script's result."""
    match value:
        case bool():
            return 1 if value else None
        case bytes():
            return value
        case int() | float():
            return int(value) if INT_MIN <= value <= INT_MAX else INT_MIN
        case {b"err": bytes() as text}:
            return ReplyError(text)
        case {b"ok": bytes() as text}:
            return text.decode("latin-1")
        case {b"double": int() | float() as number}:
            return float(number)
        case {b"map": dict() as table}:
            return {word(key): to_reply(element) for key, element in table.items()}
        case {b"set": dict() as table}:
            return Members([to_reply(key) for key in table])
        case dict():
            return [
                element if type(element) is bytes else to_reply(element)
                for element in elements(value)
            ]
        case _:
            return None


def word(value: Value) -> bytes:
    """Convert an argument of a command."""
    if isinstance(value, bytes):
        return value
    if isinstance(value, (int, float)) and type(value) is not bool:
        return double_text(value)
    raise ReplyError("ERR Lua redis lib command arguments must be strings or integers")


def error_text(error: Value) -> bytes:
    """Convert the value that a script has raised."""
    match error:
        case {b"err": bytes() as text}:
            return text
        case bytes() | int() | float() if not isinstance(error, bool):
            return b"ERR " + word(error)
        case _:
            return b"ERR unknown error"


def encode_json(value: Value) -> bytes:
    """Encode as cjson does."""
    match value:
        case None | Opaque(is_null=True):
            return b"null"
        case bool():
            return b"true" if value else b"false"
        case bytes():
            text = json.dumps(value.decode("latin-1"), ensure_ascii=False)
            return text.encode("latin-1").replace(b"/", b"\\/").replace(b"\x7f", b"\\u007f")
        case int() | float() if math.isfinite(value):
            return b"%.14g" % value
        case int() | float():
            raise ScriptError("Cannot serialise number: must not be NaN or Inf")
        case dict():
            return _encode_table(value)
        case _:
            raise ScriptError("Cannot serialise function: type not supported")


def _encode_table(table: dict[Key, Value]) -> bytes:
    indexes = [key for key in table if isinstance(key, int) and key >= 1]
    if table and len(indexes) == len(table):
        if max(indexes) > max(_SPARSE_LENGTH, 2 * len(indexes)):
            raise ScriptError("Cannot serialise table: excessively sparse array")
        return b"[%b]" % b",".join(encode_json(table.get(at + 1)) for at in range(max(indexes)))
    names = (encode_json(key if isinstance(key, bytes) else b"%.14g" % key) for key in table)
    pairs = zip(names, map(encode_json, table.values()), strict=True)
    return b"{%b}" % b",".join(map(b":".join, pairs))


def decode_json(text: bytes) -> Value:
    """Decode as cjson does. Bytes that are no UTF-8 pass through."""
    _check_length(text.count(b",") // 4)  # Refuses the worst before it is parsed.
    try:
        parsed = json.loads(text.decode(errors="surrogateescape"), parse_int=float, strict=False)
        return _from_json(parsed)
    except (ValueError, RecursionError) as error:
        raise ScriptError(f"Expected valid JSON: {error}") from error


def _from_json(value: object) -> Value:
    match value:
        case str():
            return value.encode(errors="surrogateescape")
        case list():
            return [_from_json(element) for element in value]
        case dict():
            return {
                k.encode(errors="surrogateescape"): _from_json(member)
                for k, member in value.items()
            }
        case bool() | float():
            return value
        case _:
            return NULL
