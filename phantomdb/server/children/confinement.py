"""The child's side: its sockets, its tie to the parent, its limits and its clocks."""

import ctypes
import os
import resource
import signal
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import FrameType

from phantomdb.server.children.frames import Frames

#: The limit on the child's address space: a backstop behind the budgets of requests.
MEMORY_BYTES_MAX = 4 << 30
#: Makes the kernel choose the child before the node when the machine has no memory left.
_OOM_SCORE = 800
_PR_SET_PDEATHSIG = 1


def confine(socket_count: int = 1) -> tuple[list[Frames], list[str]]:
    """Tie this process to its parent, and limit its memory.

    Returns the sockets, the control socket last, and the arguments of `Process.start`.
    """
    parent, *rest = sys.argv[1:]

    # Terminals and service managers signal the whole group, but the node needs this process to
    # finish its requests.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: None)
    # A stuck process would not notice that its sockets have closed.
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
    if os.getppid() != int(parent):
        sys.exit()

    soft, hard = resource.getrlimit(resource.RLIMIT_AS)
    if soft == resource.RLIM_INFINITY or soft > MEMORY_BYTES_MAX:
        resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES_MAX, hard))
    with suppress(OSError):
        Path("/proc/self/oom_score_adj").write_text(str(_OOM_SCORE), encoding="ascii")

    sockets = [Frames.inherited(int(descriptor)) for descriptor in rest[:socket_count]]
    return sockets, rest[socket_count:]


def start_timer(interval_s: float, tick: Callable[[FrameType | None], None]) -> None:
    """Call `tick` with the interrupted frame for each `interval_s` of processor time; 0 stops."""
    signal.signal(signal.SIGPROF, lambda _number, frame: tick(frame))
    signal.setitimer(signal.ITIMER_PROF, interval_s, interval_s)


#: The clock of slices, which is read for each command. Reading trio's takes three calls in Python.
monotonic_s = time.monotonic


def cpu_s() -> float:
    """Return the processor time of this process."""
    return time.process_time()
