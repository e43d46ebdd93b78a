"""Runs a library's code in a Lua process, to learn which functions it registers."""

from typing import cast

from phantomdb.server.redis.limits import SCRIPT_BYTES_MAX
from phantomdb.server.redis.replies import ReplyError
from phantomdb.server.redis.scripts.flags import FLAGS
from phantomdb.server.redis.scripts.functions import compute
from phantomdb.server.redis.scripts.interpreter import Interpreter, Value
from phantomdb.server.redis.scripts.messages import Function
from phantomdb.server.redis.scripts.values import error_text

FUNCTIONS_MAX = 1_024
_FAILED = b"ERR Error registering functions: "


class _LoadingHost:
    def call(self, _arguments: tuple[Value, ...], /) -> Value:
        raise AssertionError("a library has no redis.call while it loads")

    def compute(self, library: bytes, name: bytes, arguments: list[Value]) -> list[Value]:
        return compute(library, name, arguments)


def functions_of(interpreter: Interpreter, code: bytes) -> list[Function]:
    """Return a library's functions. Raises `ReplyError` or `ScriptOverrun`."""
    value, line = interpreter.run(code, [], [], _LoadingHost(), function=b"")
    if line is not None:
        raise ReplyError(_FAILED + error_text(value))
    registered = cast("dict[bytes, dict[bytes, bytes]]", value)
    if not registered:
        raise ReplyError("ERR No functions registered")
    if len(registered) > FUNCTIONS_MAX or interpreter.copied_bytes > 4 * SCRIPT_BYTES_MAX:
        raise ReplyError(f"ERR a library may register {FUNCTIONS_MAX} functions, with short texts")
    functions = []
    for name, function in registered.items():
        flags = function[b"flags"].decode(errors="replace").lower().split()
        if not set(flags) <= set(FLAGS):
            raise ReplyError(_FAILED + b"ERR unknown flag given")
        ordered = [flag for flag in FLAGS if flag in flags]
        functions.append(Function(name, function.get(b"description"), ordered))
    return functions
