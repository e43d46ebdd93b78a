"""The child processes that run Lua, as their parent uses them.

A script has a process to itself, so that its end harms no other. Only beyond `PROCESSES_MAX` do
scripts share one: waiting for a process could deadlock with the locks that scripts hold. A script
that loses its process through no fault of its own gets a `Conflict`, and so runs again.

Processes start on demand, by exec, because the core has threads.
"""

import select
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from typing import cast

import trio

from phantomdb.base.budget import REQUEST_S, OverBudget
from phantomdb.base.errors import Conflict, PhantomError, by_sqlstate
from phantomdb.server.redis.limits import SCRIPT_STRETCH_S_MAX, ScriptOverrun
from phantomdb.server.redis.scripts import messages
from phantomdb.server.redis.scripts.messages import LENGTH, Call, Done, Exceeded, Log, Request

PROCESSES_MAX = 4
#: `-P` keeps the working directory off the module path.
_COMMAND = (sys.executable, "-P", "-m", "phantomdb.server.redis.scripts.child")
#: Most steps of a script end this soon. Blocking for them saves a round of the event loop.
_BLOCKING_MS = 1
_RECEIVED_AT_ONCE = 64 << 10
#: The signals with which an operator or the kernel ends a process.
_FROM_OUTSIDE = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


def _lost() -> Conflict:
    return Conflict("the process that ran the script has ended")


class LuaProcess:
    """One child. It serves one request at a time."""

    def __init__(self) -> None:
        """Start the process. Raises `OSError`."""
        self._link, theirs = socket.socketpair()
        with theirs:
            try:
                # In a session of its own, the child gets no signals from the node's terminal.
                self._process = subprocess.Popen(  # noqa: S603 - the command is a constant
                    _COMMAND,
                    stdin=theirs.fileno(),
                    stdout=subprocess.DEVNULL,
                    start_new_session=True,
                )
            except OSError:
                self._link.close()
                raise
        self._link.setblocking(False)  # noqa: FBT003
        self._readable = select.poll()
        self._readable.register(self._link, select.POLLIN)
        self._lock = trio.Lock()
        #: The numbers of the runs that use it.
        self.running: list[int] = []

    def check_alive(self) -> bool:
        """Return whether the child still runs, and release it if not."""
        # While it serves a request, the task that waits for the response will notice.
        if not self._lock.locked() and self._process.poll() is not None:
            self._link.close()
        return self._process.returncode is None

    async def ask(self, request: Request) -> Call | Log | Done:
        """Return the response. Raises `ScriptOverrun` or `Conflict`. Cancelling kills the child."""
        frame = messages.encode(request)
        if self._lock.locked():
            await self._lock.acquire()
        else:
            self._lock.acquire_nowait()
        try:
            if self._process.returncode is not None:
                raise _lost()
            response = await self._exchange(frame)
        finally:
            self._lock.release()
        if isinstance(response, Exceeded):
            raise ScriptOverrun(response.message)
        return response

    def _kill(self) -> int:
        """Kill and reap the child. Returns its exit status, which is negative for a signal."""
        self._link.close()
        self._process.kill()
        return self._process.wait()

    async def _exchange(self, frame: bytes) -> messages.Response:
        try:
            await self._send(memoryview(frame))
            return await self._receive()
        except (EOFError, ConnectionError):
            raise _reason(self._kill()) from None
        except trio.TooSlowError:
            self._kill()
            raise ScriptOverrun(f"script made no progress for {REQUEST_S:g} seconds") from None
        except BaseException:
            self._kill()
            raise

    async def _send(self, rest: memoryview) -> None:
        while rest:
            try:
                rest = rest[self._link.send(rest) :]
            except BlockingIOError:
                with trio.fail_after(REQUEST_S):
                    await trio.lowlevel.wait_writable(self._link)

    async def _receive(self) -> messages.Response:
        frame = bytearray()
        while len(frame) < LENGTH.size or len(frame) < LENGTH.size + LENGTH.unpack_from(frame)[0]:
            if not self._readable.poll(0 if frame else _BLOCKING_MS):
                with trio.fail_after(REQUEST_S):
                    await trio.lowlevel.wait_readable(self._link)
            with suppress(BlockingIOError):
                if not (received := self._link.recv(_RECEIVED_AT_ONCE)):
                    raise EOFError
                frame += received
        return cast("messages.Response", messages.decode(memoryview(frame)[LENGTH.size :]))


def _reason(status: int) -> OverBudget | PhantomError:
    """Return the error for a script during whose step the process has ended."""
    if status == -signal.SIGPROF:
        limit = f"{SCRIPT_STRETCH_S_MAX:g} s of processor time between two commands"
        return ScriptOverrun(f"script exceeded {limit}")
    if -status in _FROM_OUTSIDE:
        return _lost()
    how = f"signal {-status}" if status < 0 else f"status {status}"
    return ScriptOverrun(f"script ended its process with {how}")


class LuaProcesses:
    """The children of one node."""

    def __init__(self) -> None:
        self._processes: list[LuaProcess] = []
        self._numbers = count(1)

    @contextmanager
    def lend(self) -> Iterator[tuple[LuaProcess, int]]:
        """Give the least busy process, and the number of a new run."""
        process, number = self._least_busy(), next(self._numbers)
        process.running.append(number)
        try:
            yield process, number
        finally:
            process.running.remove(number)

    def _least_busy(self) -> LuaProcess:
        processes = self._processes = [it for it in self._processes if it.check_alive()]
        if len(processes) < PROCESSES_MAX and all(it.running for it in processes):
            try:
                processes.append(LuaProcess())
            except OSError as error:
                if not processes:
                    raise by_sqlstate("53000", f"cannot start Lua's process: {error}") from error
        return min(processes, key=lambda it: len(it.running))
