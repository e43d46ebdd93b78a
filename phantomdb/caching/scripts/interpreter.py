"""A Lua 5.1 interpreter with limits. Only this module imports lupa.

Only strings, numbers, booleans and tables cross between the languages. They are copied, within a
budget, and without running a metamethod.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Any, NoReturn, TypeAlias

import trio
from lupa import lua51

from phantomdb.base.errors import LimitExceeded
from phantomdb.caching.limits import (
    SCRIPT_INSTRUCTIONS_MAX,
    SCRIPT_MEMORY_BYTES_MAX,
    SCRIPT_S_MAX,
    SCRIPT_STRETCH_S_MAX,
    SCRIPT_VALUES_MAX,
)
from phantomdb.caching.replies import ReplyError


@dataclass(frozen=True, slots=True)
class Opaque:
    """A Lua value that has no copy: `cjson.null`, or a function."""

    is_null: bool


NULL = Opaque(is_null=True)
Key: TypeAlias = bytes | float
#: Lua's tables are read as dicts. Lists are written as tables that count from 1.
Value: TypeAlias = "bytes | float | bool | Opaque | dict[Key, Value] | list[Value] | None"

_STEP_INSTRUCTIONS = 100
_DEPTH_MAX = 100
_COMPILED_MAX = 256
#: Beyond the limit, for the stack of a call into Lua, where a failed allocation would abort.
_HEADROOM_BYTES = 1 << 20
_OUT_OF_MEMORY = f"script exceeded {SCRIPT_MEMORY_BYTES_MAX >> 20} MiB of memory"


@cache
def _source(name: str) -> bytes:
    return files(__package__).joinpath(name).read_bytes()


def _deny(*_: object) -> NoReturn:
    raise AttributeError("scripts cannot access Python objects")


def exceeded(message: str) -> LimitExceeded:
    """Return the error for a script beyond a limit. Its transaction is rolled back."""
    return LimitExceeded(f"{message}; its writes were rolled back")


class Interpreter:
    """Runs one script at a time. After `LimitExceeded` it must not be used again."""

    def __init__(self) -> None:
        self._lua: Any = lua51.LuaRuntime(
            encoding=None,
            register_eval=False,
            register_builtins=False,
            attribute_filter=_deny,
            max_memory=0,
        )
        patterns = self._lua.execute(_source("patterns.lua"))
        self._sandbox = self._lua.execute(
            _source("sandbox.lua"), self._spend, _STEP_INSTRUCTIONS, patterns
        )
        self._step: Callable[[], tuple[bytes, object, object]] = self._sandbox[b"step"]
        self._used_kib: Callable[[int], float] = self._sandbox[b"used"]
        self._compiled: dict[bytes, object] = {}
        self._deadline = self._stretch_deadline = 0.0
        self._is_late = False
        self._instructions = self._values_left = self._bytes_left = 0

    def compile(self, body: bytes) -> object:
        """Return a script's function. Raises `ReplyError` for a syntax error."""
        if body not in self._compiled:
            function, failure = self._sandbox[b"compile"](body)
            if function is None:
                raise ReplyError(b"ERR Error compiling script (new function): " + failure)
            if len(self._compiled) >= _COMPILED_MAX or self._is_above(SCRIPT_MEMORY_BYTES_MAX // 4):
                self._compiled.clear()
            self._compiled[body] = function
        return self._compiled[body]

    def start(self, body: bytes, keys: Sequence[bytes], arguments: Sequence[bytes]) -> None:
        """Prepare a script for its first `resume`."""
        table = self._lua.table_from
        self._sandbox[b"start"](self.compile(body), table(keys), table(arguments))
        self._deadline = trio.current_time() + SCRIPT_S_MAX

    def resume(self, result: Value = None, *, is_ok: bool = True) -> tuple[bytes, Value, Value]:
        """Answer the script's request, and run it until the next.

        Returns `suspended` with a request and its arguments, `dead` with the script's result, or
        `failed` with its error and line. Raises `LimitExceeded`.
        """
        self._renew_budget()
        if trio.current_time() > self._deadline:
            raise exceeded(f"script exceeded {SCRIPT_S_MAX:g} seconds")
        self._sandbox[b"is_ok"], self._sandbox[b"result"] = is_ok, self._to_lua(result, 0)
        # Lua 5.1 does not collect when an allocation fails, so garbage must not fill the limit.
        if self._is_above(SCRIPT_MEMORY_BYTES_MAX // 2) and self._is_above(SCRIPT_MEMORY_BYTES_MAX):
            raise exceeded(_OUT_OF_MEMORY)
        self._instructions, self._is_late = 0, False
        self._stretch_deadline = trio.current_time() + SCRIPT_STRETCH_S_MAX / 2
        self._lua.set_max_memory(SCRIPT_MEMORY_BYTES_MAX + _HEADROOM_BYTES, total=True)
        try:
            state, first, second = self._step()
        except lua51.LuaError as error:
            raise exceeded(_OUT_OF_MEMORY) from error
        finally:
            self._lua.set_max_memory(0)
        if state == b"exceeded":
            if isinstance(first, bytes) and b"memory" not in first:
                raise exceeded(first.decode())
            raise exceeded(_OUT_OF_MEMORY)
        self._renew_budget()
        return state, self._from_lua(first, 0), self._from_lua(second, 0)

    def _is_above(self, size_bytes: int) -> bool:
        return self._used_kib(size_bytes >> 10) > size_bytes >> 10

    def _spend(self) -> bytes | None:
        self._instructions += _STEP_INSTRUCTIONS
        if self._instructions > SCRIPT_INSTRUCTIONS_MAX:
            return b"script exceeded %d instructions between two commands" % SCRIPT_INSTRUCTIONS_MAX
        if (now := trio.current_time()) > self._stretch_deadline:
            if self._is_late:
                return b"script exceeded %g seconds between two commands" % SCRIPT_STRETCH_S_MAX
            # The time has two halves, so that one stall of the process ends no script.
            self._is_late, self._stretch_deadline = True, now + SCRIPT_STRETCH_S_MAX / 2
        return None

    def _renew_budget(self) -> None:
        self._values_left, self._bytes_left = SCRIPT_VALUES_MAX, SCRIPT_MEMORY_BYTES_MAX

    def _count(self, value: object, depth: int) -> None:
        self._values_left -= 1
        self._bytes_left -= len(value) if isinstance(value, bytes) else 0
        if self._bytes_left < 0:
            raise exceeded(_OUT_OF_MEMORY)
        if self._values_left < 0 or depth > _DEPTH_MAX:
            raise exceeded(
                f"script passed more than {SCRIPT_VALUES_MAX} values, or {_DEPTH_MAX} nested tables"
            )

    def _to_lua(self, value: Value, depth: int) -> object:
        self._count(value, depth)
        match value:
            case list():
                return self._lua.table_from([self._to_lua(it, depth + 1) for it in value])
            case dict():
                return self._lua.table_from({k: self._to_lua(value[k], depth + 1) for k in value})
            case Opaque():
                return self._sandbox[b"null"]
            case _:
                return value

    def _from_lua(self, value: Any, depth: int) -> Value:
        self._count(value, depth)
        if value is None or isinstance(value, bytes | float | int):
            return value
        if (kind := lua51.lua_type(value)) != "table":
            return Opaque(is_null=kind == "userdata")
        table: dict[Key, Value] = {}
        for key, element in value.items():
            self._count(key if isinstance(key, bytes) else None, depth)
            if isinstance(key, bytes | float | int) and not isinstance(key, bool):
                table[key] = self._from_lua(element, depth + 1)
        return table
