"""A Lua 5.1 interpreter with limits on memory. Only this module imports lupa.

Only strings, numbers, booleans and tables cross between the languages. They are copied, within a
budget, and without running a metamethod.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Any, NoReturn, TypeAlias

from lupa import lua51

from phantomdb.server.redis.limits import (
    SCRIPT_MEMORY_BYTES_MAX,
    SCRIPT_VALUES_MAX,
    ScriptOverrun,
)
from phantomdb.server.redis.replies import ReplyError


@dataclass(frozen=True, slots=True)
class Opaque:
    """A Lua value that has no copy: `cjson.null`, or a function."""

    is_null: bool


NULL = Opaque(is_null=True)
Key: TypeAlias = bytes | float
#: Lua's tables are read as dicts. Lists are written as tables that count from 1.
Value: TypeAlias = "bytes | float | bool | Opaque | dict[Key, Value] | list[Value] | None"

#: Takes the names of a library and a function, and the arguments. Raises `ScriptError`.
Compute: TypeAlias = "Callable[[bytes, bytes, list[Value]], list[Value]]"

_DEPTH_MAX = 100
_COMPILED_MAX = 256
#: Beyond the limit, for the stack of a call into Lua, where a failed allocation would abort.
_HEADROOM_BYTES = 1 << 20
_OUT_OF_MEMORY = f"script exceeded {SCRIPT_MEMORY_BYTES_MAX >> 20} MiB of memory"


class ScriptError(Exception):
    """Becomes a Lua error, which the script may catch."""


@cache
def _source(name: str) -> bytes:
    return files(__package__).joinpath(name).read_bytes()


def _deny(*_: object) -> NoReturn:
    raise AttributeError("scripts cannot access Python objects")


class Interpreter:
    """Runs one script at a time. After `ScriptOverrun` it must not be used again."""

    def __init__(self, compute: Compute) -> None:
        self._compute = compute
        self._overrun: ScriptOverrun | None = None
        self._lua: Any = lua51.LuaRuntime(
            encoding=None,
            register_eval=False,
            register_builtins=False,
            attribute_filter=_deny,
            max_memory=0,
        )
        self._sandbox = self._lua.execute(_source("sandbox.lua"), self._call)
        self._step: Callable[[], tuple[bytes, object, object]] = self._sandbox[b"step"]
        self._used_kib: Callable[[int], float] = self._sandbox[b"used"]
        self._null: object = self._sandbox[b"null"]
        self._compiled: dict[bytes, object] = {}
        self._values_left = self._bytes_left = 0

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

    def resume(self, result: Value = None, *, is_ok: bool = True) -> tuple[bytes, Value, Value]:
        """Answer the script's request, and run it until the next.

        Returns `suspended` with a request and its arguments, `dead` with the script's result, or
        `failed` with its error and line. Raises `ScriptOverrun`.
        """
        self._renew_budget()
        self._sandbox[b"is_ok"], self._sandbox[b"result"] = is_ok, self._to_lua(result, 0)
        # Lua 5.1 does not collect when an allocation fails, so garbage must not fill the limit.
        if self._is_above(SCRIPT_MEMORY_BYTES_MAX // 2) and self._is_above(SCRIPT_MEMORY_BYTES_MAX):
            raise ScriptOverrun(_OUT_OF_MEMORY)
        self._limit_memory()
        try:
            state, first, second = self._step()
        except lua51.LuaError as error:
            raise ScriptOverrun(_OUT_OF_MEMORY) from error
        finally:
            self._lua.set_max_memory(0)
        if state == b"exceeded":
            raise self._overrun or ScriptOverrun(_OUT_OF_MEMORY)
        self._renew_budget()
        return state, self._from_lua(first, 0), self._from_lua(second, 0)

    def _call(self, library: bytes, name: bytes, count: int, table: object) -> object:
        """Serve a call from Lua. Return its results, an error's text, or false at a limit."""
        self._lua.set_max_memory(0)
        try:
            self._renew_budget()
            given = self._from_lua(table, 0)
            assert isinstance(given, dict), "the sandbox passes a table of arguments"
            results = self._compute(library, name, [given.get(at + 1) for at in range(count)])
            self._renew_budget()
            return self._to_lua([len(results), *results], 0)
        except ScriptError as error:
            return str(error).encode(errors="replace")
        except (ScriptOverrun, MemoryError) as error:
            self._overrun = error if isinstance(error, ScriptOverrun) else None
            return False
        finally:
            self._limit_memory()

    def _limit_memory(self) -> None:
        self._lua.set_max_memory(SCRIPT_MEMORY_BYTES_MAX + _HEADROOM_BYTES, total=True)

    def _is_above(self, size_bytes: int) -> bool:
        return self._used_kib(size_bytes >> 10) > size_bytes >> 10

    def _renew_budget(self) -> None:
        self._values_left, self._bytes_left = SCRIPT_VALUES_MAX, SCRIPT_MEMORY_BYTES_MAX

    def _count(self, value: object, depth: int) -> None:
        self._values_left -= 1
        self._bytes_left -= len(value) if isinstance(value, bytes) else 0
        if self._bytes_left < 0:
            raise ScriptOverrun(_OUT_OF_MEMORY)
        if self._values_left < 0 or depth > _DEPTH_MAX:
            raise ScriptOverrun(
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
                return self._null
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
