"""The functions of Lua's libraries that Python computes within the script's own process."""

from phantomdb.server.redis.scripts.interpreter import ScriptError, Value
from phantomdb.server.redis.scripts.messages import sha1_of
from phantomdb.server.redis.scripts.values import as_string, decode_json, encode_json


def compute(library: bytes, name: bytes, arguments: list[Value]) -> list[Value]:
    """Return the results of a function. Raises `ScriptError`."""
    match library, name, arguments:
        case b"cjson", b"encode", [value]:
            return [encode_json(value)]
        case b"cjson", b"decode", [text]:
            return [decode_json(as_string(text))]
        case b"redis", b"sha1hex", [text]:
            return [sha1_of(as_string(text)).encode()]
        case _:
            raise ScriptError("wrong number or type of arguments")
