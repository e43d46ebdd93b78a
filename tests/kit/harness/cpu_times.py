"""A pytest plugin that reports the processor time of tests, with that of the processes they start.

It depends far less on the machine's load than elapsed time does. A test is charged for all that its
worker and the worker's descendants use while it runs. That includes the start of a shared server if
it is the first user, and a few percent of the elapsed time for each idle node.
"""

import csv
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path

import psutil
import pytest

#: Reading all processes takes milliseconds, so a shorter phase is counted with the next one.
_SAMPLED_S = 0.1


def cpu_s_so_far() -> float:
    """Return the processor time of this process and its descendants, living or ended."""
    own, total = psutil.Process(), 0.0
    for process in (own, *own.children(recursive=True)):
        with suppress(psutil.Error):
            total += sum(process.cpu_times()[:4])
    return total


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--cpu-times",
        metavar="N",
        type=int,
        default=0,
        help="show the N files and tests that took the most processor time, with their nodes",
    )
    parser.addoption(
        "--cpu-times-file",
        metavar="FILE",
        type=Path,
        help="write the elapsed and processor time of each phase of each test, as CSV",
    )


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("cpu_times") or config.getoption("cpu_times_file"):
        config.pluginmanager.register(Meter())
        if not hasattr(config, "workerinput"):
            config.pluginmanager.register(Summary(config))


class Meter:
    """Adds `cpu_s` to each report, in the process that runs the tests."""

    def __init__(self) -> None:
        self._charged_s = 0.0

    def pytest_collection_finish(self) -> None:
        self._charged_s = cpu_s_so_far()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo):
        report = yield
        report.cpu_s = 0.0
        if call.when == "teardown" or call.duration >= _SAMPLED_S:
            report.cpu_s = max(0.0, cpu_s_so_far() - self._charged_s)
            self._charged_s += report.cpu_s
        return report


class Summary:
    """Sums the reports, in the process that owns the terminal."""

    def __init__(self, config: pytest.Config) -> None:
        self._shown = config.getoption("cpu_times")
        self._tests: Counter[str] = Counter()
        self._rows = None
        if path := config.getoption("cpu_times_file"):
            path.parent.mkdir(parents=True, exist_ok=True)
            files = ExitStack()
            config.add_cleanup(files.close)
            self._rows = csv.writer(files.enter_context(path.open("w", newline="", buffering=1)))
            self._rows.writerow(["test", "phase", "outcome", "elapsed_s", "cpu_s"])

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        cpu_s = getattr(report, "cpu_s", 0.0)  # The report of a crashed worker has none.
        self._tests[report.nodeid] += cpu_s
        if self._rows:
            times = f"{report.duration:.2f}", f"{cpu_s:.2f}"
            self._rows.writerow([report.nodeid, report.when, report.outcome, *times])

    def pytest_terminal_summary(self, terminalreporter) -> None:
        if not self._shown or not self._tests:
            return
        files: Counter[str] = Counter()
        for test, cpu_s in self._tests.items():
            files[test.partition("::")[0]] += cpu_s
        terminalreporter.section(f"processor time of tests and their nodes: {files.total():.0f} s")
        for kind, times in (("file", files), ("test", self._tests)):
            for name, cpu_s in times.most_common(self._shown):
                terminalreporter.write_line(f"{cpu_s:7.1f} s {kind} {name}")
