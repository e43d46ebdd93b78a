"""A Lua 5.1 interpreter with limits on memory. Only this module imports lupa.

Only strings, numbers, booleans and tables cross between the languages. They are copied, within a
budget, and without running a metamethod.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from typing import Any, NoReturn, Protocol

from lupa import lua51

from phantomdb.server.redis.limits import (
    ELEMENT_BYTES,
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
type Key = bytes | float
#: Lua's tables are read as dicts. Lists are written as tables that count from 1.
type Value = bytes | float | bool | Opaque | dict[Key, Value] | list[Value] | None

_DEPTH_MAX = 100
_COMPILED_MAX = 256
#: Beyond the limit, for the stack of a call into Lua, where a failed allocation would abort.
_HEADROOM_BYTES = 1 << 20
#: A string of up to this size is passed to Lua under the limit, while half of that is free.
_DIRECT_BYTES_MAX = 1 << 20
#: The same for a flat table of up to this many values, whose strings share that size.
_DIRECT_VALUES_MAX = 32
#: The second result of a call from Lua, if the first is not its plain value; as in `sandbox.lua`.
_BOXED, _FAILED, _STOPPED = 1, 2, 3
_SCALARS = frozenset({int, float, bool, type(None)})
_PLAIN = _SCALARS | {bytes}
_OUT_OF_MEMORY = f"script exceeded {SCRIPT_MEMORY_BYTES_MAX >> 20} MiB of memory"


class ScriptError(Exception):
    """Becomes a Lua error, which the script may catch."""


class Host(Protocol):
    """Serves a script. Any error but those named here ends the script, which cannot catch it."""

    def call(self, arguments: tuple[Value, ...], /) -> Value:
        """Run a command. Raises `ReplyError`."""
        ...

    def compute(self, library: bytes, name: bytes, arguments: list[Value]) -> list[Value]:
        """Run a function of a library. Raises `ScriptError`."""
        ...


@cache
def _source(name: str) -> bytes:
    return files(__package__).joinpath(f"lua/{name}.lua").read_bytes()


def _is_small_table(reply: Value) -> bool:
    """Whether a reply is a status, or a short list of scalars and short strings."""
    elements = list(reply.values()) if type(reply) is dict and b"ok" in reply else reply
    if type(elements) is not list or len(elements) > _DIRECT_VALUES_MAX:
        return False
    size_bytes = 0
    for element in elements:
        if type(element) is bytes:
            size_bytes += len(element)
        elif type(element) not in _SCALARS:
            return False
    return size_bytes <= _DIRECT_BYTES_MAX


def _deny(*_: object) -> NoReturn:
    raise AttributeError("scripts cannot access Python objects")


class Interpreter:
    """Runs one script at a time. After `ScriptOverrun` it must not be used again."""

    _host: Host

    def __init__(self) -> None:
        #: The error that is ending the running script.
        self._stop: BaseException | None = None
        self._lua: Any = lua51.LuaRuntime(
            encoding=None,
            register_eval=False,
            register_builtins=False,
            attribute_filter=_deny,
            unpack_returned_tuples=True,
            max_memory=0,
        )
        execute = self._lua.execute
        binary = execute(_source("binary"))
        written = {
            name.encode(): execute(_source(name), binary) for name in ("bit", "struct", "cmsgpack")
        }
        self._sandbox = execute(
            _source("sandbox"), self._lua.table_from(written), self._call, self._compute
        )
        self._finish: Callable[[], tuple[bytes, object, int | None]] = self._sandbox[b"finish"]
        self._used_kib: Callable[[int], float] = self._sandbox[b"used"]
        self._null: object = self._sandbox[b"null"]
        self._compiled: dict[tuple[bytes, bool], object] = {}
        self._values_left = self._bytes_left = 0

    def compile(self, body: bytes, *, is_library: bool = False) -> object:
        """Return a script's function. Raises `ReplyError` for a syntax error."""
        if (body, is_library) not in self._compiled:
            function, failure = self._sandbox[b"compile"](body, is_library)
            if function is None:
                subject = b"function" if is_library else b"script (new function)"
                raise ReplyError(b"ERR Error compiling %b: %b" % (subject, failure))
            if len(self._compiled) >= _COMPILED_MAX or self._is_above(SCRIPT_MEMORY_BYTES_MAX // 4):
                self._compiled.clear()
            self._compiled[body, is_library] = function
        return self._compiled[body, is_library]

    @property
    def copied_bytes(self) -> int:
        """About the size of the last script's result."""
        values = SCRIPT_VALUES_MAX - self._values_left
        return SCRIPT_MEMORY_BYTES_MAX - self._bytes_left + ELEMENT_BYTES * values

    def run(
        self,
        body: bytes,
        keys: Sequence[bytes],
        arguments: Sequence[bytes],
        host: Host,
        function: bytes | None,
    ) -> tuple[Value, int | None]:
        """Return a script's result and `None`, or its error and the error's line.

        With a `function`, the body is a library. For an empty name, the result is its functions.
        Raises `ScriptOverrun`, `ReplyError` for a syntax error, or an error of the host.
        """
        table = self._lua.table_from
        compiled = self.compile(body, is_library=function is not None)
        self._sandbox[b"start"](compiled, table(keys), table(arguments), function)
        self._check_memory()
        self._host = host
        self._limit_memory()
        try:
            state, value, line = self._finish()
        except lua51.LuaError as error:
            raise self._stop or ScriptOverrun(_OUT_OF_MEMORY) from error
        finally:
            self._lua.set_max_memory(0)
            stop, self._stop = self._stop, None
            del self._host
        if stop or state == b"exceeded":
            raise stop or ScriptOverrun(_OUT_OF_MEMORY)
        self._renew_budget()
        return self._from_lua(value, 0), line

    def _call(self, *arguments: Value) -> object:
        """Serve `redis.call`. The host accepts only strings and numbers, which need no copy."""
        try:
            try:
                value = self._host.call(arguments)
            except ReplyError as error:
                return self._copied({b"err": error.text}), _FAILED
            if self._lua.get_memory_used() <= SCRIPT_MEMORY_BYTES_MAX // 2:
                if type(value) in _SCALARS or (
                    type(value) is bytes and len(value) <= _DIRECT_BYTES_MAX
                ):
                    return value
                if _is_small_table(value):
                    return self._lua.table_from(value)
            if isinstance(value, (list, dict)):
                return self._copied(value)
            return self._copied([value]), _BOXED
        except BaseException as error:  # noqa: BLE001 - `run` raises it once Lua has unwound
            self._stop = error
            return None, _STOPPED

    def _compute(self, library: bytes, name: bytes, *arguments: object) -> object:
        """Serve a function of a library. Its results follow their number, in a table."""
        try:
            self._lua.set_max_memory(0)
            self._renew_budget()
            try:
                given = [self._from_lua(argument, 1) for argument in arguments]
                results = self._host.compute(library, name, given)
            except ScriptError as error:
                return self._copied([str(error).encode(errors="replace")]), _FAILED
            return self._copied([len(results), *results])
        except BaseException as error:  # noqa: BLE001 - the same
            self._stop = error
            return None, _STOPPED

    def _copied(self, table: Value) -> object:
        """Build a table for the running script. An allocation must not fail below Python."""
        self._lua.set_max_memory(0)
        self._renew_budget()
        copy = self._to_lua(table, 0)
        self._check_memory()
        self._limit_memory()
        return copy

    def _check_memory(self) -> None:
        # Lua 5.1 does not collect when an allocation fails, so garbage must not fill the limit.
        if self._is_above(SCRIPT_MEMORY_BYTES_MAX // 2) and self._is_above(SCRIPT_MEMORY_BYTES_MAX):
            raise ScriptOverrun(_OUT_OF_MEMORY)

    def _limit_memory(self) -> None:
        self._lua.set_max_memory(SCRIPT_MEMORY_BYTES_MAX + _HEADROOM_BYTES, total=True)

    def _is_above(self, size_bytes: int) -> bool:
        if self._lua.get_memory_used() <= size_bytes:
            return False
        return self._used_kib(size_bytes >> 10) > size_bytes >> 10

    def _renew_budget(self) -> None:
        self._values_left, self._bytes_left = SCRIPT_VALUES_MAX, SCRIPT_MEMORY_BYTES_MAX

    def _count(self, values: int, size_bytes: int, depth: int) -> None:
        self._values_left -= values
        self._bytes_left -= size_bytes
        if self._bytes_left < 0:
            raise ScriptOverrun(_OUT_OF_MEMORY)
        if self._values_left < 0 or depth > _DEPTH_MAX:
            raise ScriptOverrun(
                f"script passed more than {SCRIPT_VALUES_MAX} values, or {_DEPTH_MAX} nested tables"
            )

    def _to_lua(self, value: Value, depth: int) -> object:
        if isinstance(value, list):
            return self._lua.table_from(self._elements_to_lua(value, depth))
        if isinstance(value, dict):
            elements = self._elements_to_lua(list(value.values()), depth)
            return self._lua.table_from(dict(zip(value, elements, strict=True)))
        return self._null if isinstance(value, Opaque) else value

    def _elements_to_lua(self, values: list[Value], depth: int) -> Sequence[object]:
        lengths = [len(value) for value in values if type(value) is bytes]
        self._count(len(values), sum(lengths), depth)
        if len(lengths) == len(values):
            return values
        return [
            value if type(value) in _PLAIN else self._to_lua(value, depth + 1) for value in values
        ]

    def _from_lua(self, value: Any, depth: int) -> Value:
        if type(value) is bytes:
            self._count(1, len(value), depth)
            return value
        self._count(1, 0, depth)
        if value is None or isinstance(value, (int, float)):
            return value
        if (kind := lua51.lua_type(value)) != "table":
            return Opaque(is_null=kind == "userdata")
        table: dict[Key, Value] = {}
        for key, element in value.items():
            if type(key) in (int, bytes, float):
                self._values_left -= 1
                self._bytes_left -= len(key) if type(key) is bytes else 0
                table[key] = self._from_lua(element, depth + 1)
            else:
                self._count(1, 0, depth)
        return table
