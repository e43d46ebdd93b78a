"""The parent's side: starts a child, watches it, ends it, and paces its restarts."""

import os
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import trio

from phantomdb.server.children.frames import Frames
from phantomdb.server.children.watchdog import SAMPLE_S, Sample, Watchdog

#: The pause before a restart doubles within these bounds, unless the process had run for a while.
BACKOFF_S_MIN, BACKOFF_S_MAX = 0.1, 5.0
STABLE_S = 30.0
_REAP_S = 0.005


class Stuck(Exception):
    """A child must be killed. The message follows "the process"."""


class RestartPauses(Iterator[float]):
    """The pauses before the restarts of one process. Take the next when the process has ended."""

    def __init__(self) -> None:
        #: The last pause, or 0 before the first start.
        self.pause_s = 0.0
        self._started_at = trio.current_time()

    def __next__(self) -> float:
        is_stable = trio.current_time() - self._started_at >= STABLE_S
        self.pause_s = min(max(0 if is_stable else 2 * self.pause_s, BACKOFF_S_MIN), BACKOFF_S_MAX)
        self._started_at = trio.current_time() + self.pause_s
        return self.pause_s


class Process:
    """A child process. Its sockets exist before it starts, so that events can queue for it."""

    def __init__(self, module: str, *, core_sockets: int = 0, report_s: float = 0.0) -> None:
        """Raises `OSError` if no descriptors are left.

        The main program of `module` must call `confine`. `report_s` is the interval of its reports.
        """
        self._module = module
        self._report_s = report_s
        self.watchdog = Watchdog()
        pairs = [socket.socketpair() for _ in range(core_sockets + 1)]
        (*self._core_ends, control), self._far_ends = zip(*pairs, strict=True)
        #: Carries the child's messages to its parent, and answers to its blocking calls.
        self.control = Frames(control)
        self._child: subprocess.Popen[bytes] | None = None

    def detach(self) -> tuple[int, int]:
        """Give up the core's ends of the sockets for events and for queries."""
        events, queries = self._core_ends
        return events.detach(), queries.detach()

    def start(self, arguments: Sequence[str], files: Sequence[int] = ()) -> int:
        """Execute the child, which inherits `files`, and return its process id. Raises `OSError`.

        A fork without exec would copy locks that the core's threads hold.
        """
        descriptors = [end.fileno() for end in self._far_ends]
        numbers = map(str, [os.getpid(), *descriptors])
        command = [sys.executable, "-P", "-m", self._module, *numbers, *arguments]
        # The child imports the same code as the node, wherever that was found.
        path = os.pathsep.join(os.path.abspath(entry) for entry in sys.path)  # noqa: PTH100 - as text
        self._child = subprocess.Popen(  # noqa: S603 - our own interpreter and module
            command,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=[*descriptors, *files],
            env=os.environ | {"PYTHONPATH": path},
        )
        for end in self._far_ends:
            end.close()
        return self._child.pid

    def sample(self) -> Sample:
        """Return the child's state and processor time. Without `/proc` it seems to be ready."""
        try:
            text = Path(f"/proc/{self._child.pid if self._child else 0}/stat").read_bytes()
        except OSError:
            return Sample("R", 0.0)
        state, *fields = text.rpartition(b")")[2].split()
        return Sample(state.decode(), sum(map(int, fields[10:12])) / os.sysconf("SC_CLK_TCK"))

    async def receive(self) -> list[bytes]:
        """Return the next frames. Raises `EOFError`, or `Stuck` if the watchdog gives up.

        The caller passes the child's reports to the watchdog.
        """
        frames: list[bytes] = []
        patience_s = self._report_s + SAMPLE_S
        while not frames:
            with trio.move_on_after(patience_s) as silence:
                frames = await self.control.receive()
            if silence.cancelled_caught:
                why = self.watchdog.check(self.sample())
                # A report may have come just before the sample.
                frames = self.control.poll()
                if why and not frames:
                    raise Stuck(why)
            patience_s = SAMPLE_S
        return frames

    def is_running(self) -> bool:
        """Whether the child has started, and not ended."""
        return self._child is not None and self._child.poll() is None

    def kill(self) -> int:
        """End the child without yielding. Returns its exit status, negative for a signal."""
        self._close_sockets()
        if self._child is None:
            return 0
        self._child.kill()
        return self._child.wait()

    async def end(self, patience_s: float) -> str:
        """Close the sockets, kill the child unless it exits in time, and return how it ended."""
        self._close_sockets()
        if (child := self._child) is None:
            return "did not start"
        with trio.CancelScope(shield=True):
            await _wait(child, patience_s)
            child.kill()
            await _wait(child, 1.0)
        code = child.returncode or 0
        return f"ended by signal {-code}" if code < 0 else f"exited with code {code}"

    def _close_sockets(self) -> None:
        for end in (*self._core_ends, self.control, *self._far_ends):
            end.close()


async def _wait(child: subprocess.Popen[bytes], patience_s: float) -> None:
    with trio.move_on_after(patience_s):
        while child.poll() is None:
            await trio.sleep(_REAP_S)
