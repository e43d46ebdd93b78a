"""The main program of a Lua process.

The kernel ends the process with SIGPROF once a script has computed for too long, even inside a C
function. Its parent then finds that script's position in the file whose descriptor is the last
argument. Otherwise the process ends with its parent, or at the socket's EOF.
"""

import gc
import math
import mmap
import resource
import signal
import sys
import time
from contextlib import suppress
from random import Random
from typing import cast

from phantomdb.base.budget import Budget, OverBudget, Spending
from phantomdb.core import pacing
from phantomdb.server.children.confinement import confine
from phantomdb.server.children.frames import Frames
from phantomdb.server.redis.limits import (
    SCRIPT_CPU_S_MAX,
    SCRIPT_PROCESS_BYTES_MAX,
    SCRIPT_S_MAX,
    ScriptOverrun,
)
from phantomdb.server.redis.replies import Reply, ReplyError
from phantomdb.server.redis.scripts import messages
from phantomdb.server.redis.scripts.borrowed import BorrowedDatabases
from phantomdb.server.redis.scripts.calls import ScriptRun
from phantomdb.server.redis.scripts.interpreter import Interpreter
from phantomdb.server.redis.scripts.loading import functions_of
from phantomdb.server.redis.scripts.messages import (
    POSITION,
    Answer,
    Compile,
    Compiled,
    Exceeded,
    Finished,
    FromChild,
    Progress,
    Request,
    Run,
)

#: The timer is restarted at most this often, since that is a system call.
_TICK_S = 0.02
#: A run that calls commands makes a request at least this often.
_PROGRESS_S = 0.5
#: No further script of a run starts once its writes and replies have this size.
_RUN_BYTES_MAX = 8 << 20


class _Aborted(Exception):
    """The parent has given up the run."""


class _Child:
    """Serves the parent's messages, one at a time."""

    def __init__(self, link: Frames, position: mmap.mmap) -> None:
        self._link = link
        self._position = position
        self._interpreter = Interpreter()
        self._random = Random()  # noqa: S311 - for versions and samples
        self._ticked_at = self._received_at = -math.inf
        self._deadline = math.inf

    def serve(self) -> None:
        """Run until the parent has gone, which raises `EOFError`."""
        while True:
            message = cast("Compile | Run", self._receive())
            with suppress(_Aborted):
                self._link.send(self._response_to(message))

    def tick(self) -> None:
        """Restart the timer, because a command is running. Raises an error if the run must end."""
        now = time.monotonic()
        if now >= self._ticked_at + _TICK_S:
            self._ticked_at = now
            signal.setitimer(signal.ITIMER_PROF, SCRIPT_CPU_S_MAX + _TICK_S)
            if now > self._deadline:
                raise ScriptOverrun(f"script exceeded {SCRIPT_S_MAX:g} seconds")
            if now > self._received_at + _PROGRESS_S:
                self._ask(Progress())

    def _response_to(self, message: Compile | Run) -> bytes:
        response: FromChild
        try:
            self._deadline = math.inf
            self.tick()
            response = self._run(message) if isinstance(message, Run) else self._compile(message)
            return messages.encode(response)
        except OverBudget as error:
            response = Exceeded(error.message, isinstance(error, ScriptOverrun))
        except MemoryError:
            response = Exceeded("script found its process out of memory", is_script_limit=True)
        self._interpreter = Interpreter()
        gc.collect()  # The former interpreter is part of a cycle.
        return messages.encode(response)

    def _compile(self, message: Compile) -> Compiled:
        try:
            if message.is_library:
                return Compiled(None, functions_of(self._interpreter, message.body))
            self._interpreter.compile(message.body)
        except ReplyError as error:
            return Compiled(error, [])
        return Compiled(None, [])

    def _run(self, message: Run) -> Finished:
        databases = BorrowedDatabases(self._ask, message.conditions, self._random)
        for loan in message.loans:
            databases.accept(loan)
        results: list[tuple[Reply, int]] = []
        size_bytes = 0
        for at, script in enumerate(message.scripts):
            POSITION.pack_into(self._position, 0, at)
            self._deadline = time.monotonic() + SCRIPT_S_MAX
            self.tick()
            run = ScriptRun(script, message.scripts[at + 1 :], databases, self.tick, time.time_ns)
            with Spending(budget := Budget(time.monotonic)):
                results.append((run.run(self._interpreter), budget.charged_bytes))
            size_bytes += budget.charged_bytes + self._interpreter.copied_bytes
            if size_bytes > _RUN_BYTES_MAX or run.has_delegated or databases.has_filled_awaited_key:
                break
        self._deadline = math.inf
        self.tick()
        return Finished(results, pacing.run_blocking(databases.give_back()))

    def _ask(self, request: Request) -> object:
        self._link.send(messages.encode(request))
        if not isinstance(answer := self._receive(), Answer):
            raise _Aborted
        return answer.value

    def _receive(self) -> object:
        try:
            payload = self._link.read()
        except MemoryError:
            sys.exit(1)  # The rest of the frame would be taken for the next one.
        self._received_at = time.monotonic()
        return messages.decode(payload)


def _limit_process() -> None:
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGPROF])
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    # The inherited limit may be lower already.
    with suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_AS, (SCRIPT_PROCESS_BYTES_MAX,) * 2)


def main() -> None:
    """Serve requests until the parent has gone."""
    [link], [position] = confine()
    _limit_process()
    gc.freeze()  # Collections then skip the modules' objects.
    with suppress(EOFError):
        child = _Child(link, mmap.mmap(int(position), POSITION.size))
        pacing.do_without_event_loop(time.monotonic, child.tick)
        child.serve()


if __name__ == "__main__":
    main()
