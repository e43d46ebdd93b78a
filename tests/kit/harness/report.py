"""The acceptance suite's report: the result, time, figures and resource use of each scenario.

Resources are those of pytest and of all its descendants, so they include the nodes and the clients.
A cluster that several scenarios share counts in each of them.
"""

import os
import platform
import runpy
import threading
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from importlib.metadata import version
from itertools import groupby
from pathlib import Path

import psutil
import pytest
from kit.harness.acceptance import verdicts

_SAMPLE_S = 0.5
_MIB = 1 << 20
#: The most characters of a failure, and the most lines of errors from logs, for one scenario.
_FAILURE_MAX, _ERRORS_MAX = 4_000, 10


@dataclass(frozen=True)
class Usage:
    """The first two are totals so far, with processes that have ended. The others are current."""

    cpu_s: float = 0.0
    written_bytes: int = 0
    memory_bytes: int = 0
    descriptors: int = 0
    threads: int = 0


def usage_now() -> Usage:
    """Measure this process and its descendants."""
    own, rows = psutil.Process(), []
    for process in (own, *own.children(recursive=True)):
        with suppress(psutil.Error), process.oneshot():
            totals = sum(process.cpu_times()[:4]), process.io_counters().write_bytes
            current = process.memory_info().rss, process.num_fds(), process.num_threads()
            rows.append((*totals, *current))
    return Usage(*map(sum, zip(*rows, strict=True)))


@dataclass
class Scenario:
    """One test."""

    id: str
    function: str
    outcome: str = "not run"
    seconds: float = 0.0
    samples: list[Usage] = field(default_factory=list)
    figures: dict[str, object] = field(default_factory=dict)
    failure: str = ""
    logged_errors: list[str] = field(default_factory=list)

    def row(self) -> list[str]:
        first, last = self.samples[0], self.samples[-1]
        judged, figures = verdicts(self.function, self.figures), []
        for name, value in self.figures.items():
            text = f"{name} {value:.4g}" if isinstance(value, float) else f"{name} {value}"
            if name in judged:
                text += f" ({judged[name][0]}: {'met' if judged[name][1] else 'MISSED'})"
            figures.append(text)
        return [
            self.id.split("::")[-1],
            "pass" if self.outcome == "passed" else self.outcome.upper(),
            f"{self.seconds:.1f}",
            f"{max(0, last.cpu_s - first.cpu_s):.1f}",
            f"{max(it.memory_bytes for it in self.samples) / _MIB:.0f}",
            f"{max(0, last.written_bytes - first.written_bytes) / _MIB:.0f}",
            str(max(it.descriptors for it in self.samples)),
            str(max(it.threads for it in self.samples)),
            ", ".join(figures),
        ]


class Reporter:
    """A pytest plugin that measures each test, and writes the report at the end."""

    def __init__(self, config: pytest.Config, path: Path, target, left_out: Counter[str]) -> None:
        if config.getoption("numprocesses", None):
            raise pytest.UsageError("--report measures one scenario at a time: leave out -n")
        self._path, self._target, self._left_out = path, target, left_out
        self._scenarios: dict[str, Scenario] = {}
        self._began = time.monotonic()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item):
        function = getattr(item, "originalname", item.name)
        scenario = Scenario(item.nodeid, function, samples=[usage_now()])
        self._scenarios[item.nodeid] = scenario
        has_ended = threading.Event()

        def sample() -> None:
            while not has_ended.wait(_SAMPLE_S):
                scenario.samples.append(usage_now())

        sampler = threading.Thread(target=sample, daemon=True)
        sampler.start()
        try:
            return (yield)
        finally:
            has_ended.set()
            sampler.join()
            scenario.samples.append(usage_now())

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> None:
        folder = (getattr(item, "funcargs", None) or {}).get("tmp_path")
        logs = sorted(folder.glob("*.log")) if folder else []
        lines = (it for log in logs for it in log.read_text(errors="replace").splitlines())
        errors = [it[:300] for it in lines if '"level": "error"' in it]
        self._scenarios[item.nodeid].logged_errors = errors[:_ERRORS_MAX]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        scenario = self._scenarios[report.nodeid]
        scenario.seconds += report.duration
        scenario.figures = dict(report.user_properties)
        if not report.passed or (report.when == "call" and scenario.outcome == "not run"):
            scenario.outcome = report.outcome
        if report.failed:
            scenario.failure += report.longreprtext[-_FAILURE_MAX:]

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        strays = psutil.Process().children(recursive=True)
        if strays and exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        lines = [*self._summary(session.exitstatus, len(strays)), *self._tables(), *self._errors()]
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._path.write_text("\n".join(lines))

    def _summary(self, status: int, strays: int) -> list[str]:
        outcomes = Counter(it.outcome for it in self._scenarios.values())
        suite = runpy.run_path(str(Path(__file__).parents[2] / "acceptance" / "__init__.py"))
        where = "nodes that the suite started"
        if self._target:
            where = f"the one at {self._target.admin}, of size {len(self._target.cluster.nodes)}"
            where += "; resource use is that of the clients alone"
        return [
            f"# Acceptance report: {'passed' if status == pytest.ExitCode.OK else 'FAILED'}",
            "",
            f"- Scenarios: {', '.join(f'{n} {it}' for it, n in outcomes.items()) or 'none'}",
            *(f"- Not run: {count} that {why}" for why, count in self._left_out.items()),
            f"- Time: {time.monotonic() - self._began:.0f} s, until {datetime.now(UTC):%F %R} UTC",
            f"- Cluster: {where}",
            f"- PhantomDB {version('phantomdb')}, suite {suite['__version__']}",
            f"- Machine: {platform.machine()}, {os.cpu_count()} processors",
            f"- Seed: {os.environ.get('PHANTOM_SEED', '1')}",
            f"- Processes left running: {strays}",
            "",
        ]

    def _tables(self) -> list[str]:
        head = ["Scenario", "Result", "Time, s", "CPU, s", "Peak MiB", "Written MiB"]
        head += ["Descriptors", "Threads", "Figures"]
        lines = []
        for file, scenarios in groupby(self._scenarios.values(), lambda it: it.id.split("::")[0]):
            rows = [head, *([cell.replace("|", "/") for cell in it.row()] for it in scenarios)]
            widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
            widths[-1] = len(head[-1])
            rows.insert(1, ["-" * width for width in widths])
            table = [f"| {' | '.join(map(str.ljust, row, widths, strict=True))} |" for row in rows]
            lines += [f"## {file}", "", *table, ""]
        return lines

    def _errors(self) -> list[str]:
        lines = []
        for it in self._scenarios.values():
            logged = "\n".join(it.logged_errors)
            for title, text in (("Failure", it.failure), ("Errors in the nodes' logs", logged)):
                lines += [f"## {title}: {it.id}", "", "````", text, "````", ""] if text else []
        return lines
