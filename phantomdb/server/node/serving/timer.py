"""Fails request code that computes for 300 ms without yielding to other tasks.

A timer ticks with the process's processor time, so a process that is not scheduled loses nothing.
Python handles signals between bytecodes, so a long call into C, or a garbage collection, counts as
one tick. The watchdog bounds those.

The error is raised only where a request has a budget, and never inside trio, the core's interface,
an import, or the handling of another exception. If a tick lands there, the next one tries again.
"""

import sys
from collections.abc import Callable
from types import FrameType

import trio

from phantomdb.base.budget import OverBudget, current
from phantomdb.server.node.serving.calls import REPORT_S

TICK_S = 0.05
STRETCH_S_MAX = 0.3
_STRETCH_TICKS = round(STRETCH_S_MAX / TICK_S)
_REPORT_TICKS = round(REPORT_S / TICK_S)

_REQUEST_CODE = ("phantomdb.server.redis", "phantomdb.server.search")
#: The modules among those that keep state for all requests.
_SHARED_CODE = (
    "phantomdb.server.redis.peers",
    "phantomdb.server.redis.scripts.processes",
    "phantomdb.server.redis.store.lanes",
    "phantomdb.server.search.indexes.sessions",
    "phantomdb.server.search.shards.layout",
    "phantomdb.server.search.shards.peers",
)
#: Other libraries only compute, so they may be interrupted along with their caller.
_PROTECTED_CODE = ("phantomdb", "trio", "outcome", "contextlib", "logging", "subprocess")


class StretchTimer(trio.abc.Instrument):
    """Counts the ticks of each step of a task."""

    def __init__(self, on_progress: Callable[[], None]) -> None:
        """`on_progress` is called between steps, for every `REPORT_S` of processor time.

        Many long steps in a row would otherwise delay the reporting task, and look like one.
        """
        self._on_progress = on_progress
        self._step_ticks = 0
        self._unreported_ticks = 0
        #: The errors raised so far.
        self.interrupts = 0

    def before_task_step(self, task: trio.lowlevel.Task) -> None:
        """Begin a new stretch."""
        del task
        self._step_ticks = 0
        if self._unreported_ticks >= _REPORT_TICKS:
            self._unreported_ticks = 0
            self._on_progress()

    def tick(self, frame: FrameType | None) -> None:
        """Handle the timer's signal, which has interrupted `frame`. May raise `OverBudget`."""
        self._step_ticks += 1
        self._unreported_ticks += 1
        if self._step_ticks > _STRETCH_TICKS and _may_interrupt(frame):
            self._step_ticks = 0
            self.interrupts += 1
            limit_ms = round(1_000 * STRETCH_S_MAX)
            raise OverBudget(f"the request computed for over {limit_ms} ms without a pause")


def _may_interrupt(frame: FrameType | None) -> bool:
    if current() is None or sys.exception() is not None:
        return False
    modules = []
    while frame is not None:
        modules.append(frame.f_globals.get("__name__", ""))
        frame = frame.f_back
    innermost = next((module for module in modules if module.startswith(_PROTECTED_CODE)), "")
    is_importing = any(module.startswith("importlib") for module in modules)
    return innermost.startswith(_REQUEST_CODE) and not (innermost in _SHARED_CODE or is_importing)
