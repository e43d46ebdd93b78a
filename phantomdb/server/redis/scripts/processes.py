"""The child processes that run Lua, as their parent uses them.

A transaction has a process to itself while its scripts run. One that loses it through no fault of
a script gets a `Conflict`, and so runs again. A transaction may hold locks while it waits for a
process, so scripts wait only briefly for a lock (`store/runner.py`).

Processes start on demand (`server.children`).
"""

import ctypes
import mmap
import os
import signal
from collections.abc import Callable
from typing import Self, cast

import trio

from phantomdb.base.budget import REQUEST_S, OverBudget
from phantomdb.base.errors import Conflict, PhantomError, by_sqlstate
from phantomdb.server.children.process import Process
from phantomdb.server.redis.limits import SCRIPT_CPU_S_MAX, ScriptOverrun
from phantomdb.server.redis.scripts import messages
from phantomdb.server.redis.scripts.messages import (
    POSITION,
    Abort,
    Compiled,
    Exceeded,
    Finished,
    FromChild,
    ToChild,
)

PROCESSES_MAX = 4
_MODULE = "phantomdb.server.redis.scripts.child"
#: Most steps of a script end this soon. Blocking for them saves a round of the event loop.
_BLOCKING_MS = 1
#: The signals with which an operator or the kernel ends a process.
_FROM_OUTSIDE = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
_MFD_CLOEXEC = 1


def _memory_file(name: bytes) -> int:
    """Return the descriptor of a new file in memory. Raises `OSError`.

    Builds of Python for old C libraries, such as conda-forge's, lack `os.memfd_create`.
    """
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name, _MFD_CLOEXEC)
    if descriptor < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return descriptor


def _lost() -> Conflict:
    return Conflict("the process that ran the script has ended")


class LuaProcess:
    """One child. As a context manager, it ends its run and becomes free."""

    def __init__(self, on_free: Callable[[LuaProcess], None]) -> None:
        """Start the process. Raises `OSError`."""
        self._on_free = on_free
        self._process = Process(_MODULE)
        self._link = self._process.control
        try:
            with os.fdopen(_memory_file(b"position"), "r+b") as file:
                file.truncate(POSITION.size)
                self._position = mmap.mmap(file.fileno(), POSITION.size)
                self._process.start([str(file.fileno())], files=[file.fileno()])
        except OSError:
            self._process.kill()
            raise
        self._awaits_answer = False

    def __enter__(self) -> Self:
        POSITION.pack_into(self._position, 0, 0)
        return self

    def __exit__(self, *_error: object) -> None:
        if self._awaits_answer:
            self._awaits_answer = False
            try:
                self._link.send(messages.encode(Abort()))  # The socket's buffer is empty.
            except EOFError, OSError:
                self._process.kill()
        self._on_free(self)

    @property
    def position(self) -> int:
        """The position in its `Run` of the script that has started last, even after a death."""
        return int(POSITION.unpack_from(self._position)[0])

    def check_alive(self) -> bool:
        """Return whether the child still runs, and release it if not."""
        if not (is_running := self._process.is_running()):
            self._process.kill()
        return is_running

    async def ask(self, message: ToChild) -> FromChild:
        """Return the response. Raises `OverBudget` or `Conflict`. Cancelling kills the child."""
        response = await self._exchange(messages.encode(message))
        self._awaits_answer = not isinstance(response, (Finished, Compiled, Exceeded))
        if isinstance(response, Exceeded):
            raise (ScriptOverrun if response.is_script_limit else OverBudget)(response.message)
        return response

    async def _exchange(self, frame: bytes) -> FromChild:
        try:
            await self._link.send_async(frame, REQUEST_S)
            return await self._receive()
        except EOFError:
            raise _reason(self._process.kill()) from None
        except trio.TooSlowError:
            self._process.kill()
            raise ScriptOverrun(f"script made no progress for {REQUEST_S:g} seconds") from None
        except BaseException:
            self._process.kill()
            raise

    async def _receive(self) -> FromChild:
        frames = self._link.poll() if self._link.has_input(_BLOCKING_MS) else []
        while not frames:
            with trio.fail_after(REQUEST_S):
                frames = await self._link.receive()
        [frame] = frames
        return cast("FromChild", messages.decode(frame))


def _reason(status: int) -> OverBudget | PhantomError:
    """Return the error for a script during whose step the process has ended."""
    if status == -signal.SIGPROF:
        limit = f"{SCRIPT_CPU_S_MAX:g} s of processor time between two commands"
        return ScriptOverrun(f"script exceeded {limit}")
    if -status in _FROM_OUTSIDE:
        return _lost()
    how = f"signal {-status}" if status < 0 else f"status {status}"
    return ScriptOverrun(f"script ended its process with {how}")


class LuaProcesses:
    """The children of one node."""

    def __init__(self) -> None:
        self._idle: list[LuaProcess] = []
        self._slots = trio.Semaphore(PROCESSES_MAX)

    async def acquire(self) -> LuaProcess:
        """Return a free process, for a `with` block. Raises `PhantomError`."""
        if self._slots.value:
            self._slots.acquire_nowait()  # It saves a pass through the scheduler.
        else:
            try:
                with trio.fail_after(REQUEST_S):
                    await self._slots.acquire()
            except trio.TooSlowError:
                raise Conflict(f"all {PROCESSES_MAX} Lua processes are busy") from None
        while self._idle:
            if (process := self._idle.pop()).check_alive():
                return process
        try:
            return LuaProcess(self._on_free)
        except OSError as error:
            self._slots.release()
            raise by_sqlstate("53000", f"cannot start Lua's process: {error}") from error

    def _on_free(self, process: LuaProcess) -> None:
        self._idle.append(process)
        self._slots.release()
