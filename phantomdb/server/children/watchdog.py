"""Decides whether a silent child process is stuck.

Silence alone proves nothing: on a busy machine the process may wait for a processor, or for its
pages. So the watchdog counts only the processor time that it has used, and the samples in which it
did not want any. Samples are counted, not timed, because the node may have been paused too.
"""

from dataclasses import dataclass

#: The interval of samples while the process is silent.
SAMPLE_S = 0.25
#: How long it may compute, or be stopped by a signal, without a report.
SILENT_S = 2.0
#: How long it may sleep without a report. It may wait for another process that is not scheduled.
BLOCKED_S = 10.0
#: How long it may compute before its first report.
STARTING_S = 30.0


@dataclass(frozen=True, slots=True)
class Sample:
    """A process's state, as the letter that `ps` shows, and its processor time."""

    state: str
    cpu_s: float

    @property
    def is_stopped(self) -> bool:
        """Whether a signal or a debugger has stopped it."""
        return self.state in "Tt"

    @property
    def is_ready(self) -> bool:
        """Whether it runs, or waits only for a processor or the disk."""
        return self.state in "RD"


class Watchdog:
    """Watches one process."""

    def __init__(self) -> None:
        self._cpu_s_max = STARTING_S
        self._stopped_s = 0.0
        self._blocked_s = 0.0

    def heard(self, cpu_s: float) -> None:
        """Record a report, which the process sent at this processor time."""
        self._cpu_s_max, self._stopped_s, self._blocked_s = cpu_s + SILENT_S, 0.0, 0.0

    def check(self, sample: Sample) -> str | None:
        """Count a sample, and return why the process must be killed, if it must."""
        self._stopped_s = self._stopped_s + SAMPLE_S if sample.is_stopped else 0.0
        self._blocked_s = 0.0 if sample.is_ready else self._blocked_s + SAMPLE_S
        if sample.cpu_s >= self._cpu_s_max:
            return "computed for too long without yielding"
        if self._stopped_s >= SILENT_S:
            return f"was stopped for {SILENT_S:g} s"
        return f"was blocked for {BLOCKED_S:g} s" if self._blocked_s >= BLOCKED_S else None
