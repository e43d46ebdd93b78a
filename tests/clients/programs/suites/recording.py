"""Selects an outside suite's tests and records their outcomes, for `kit.clients.outside_suites`.

This runs in the suite's environment: as a program for unittest, or as a plugin of pytest.
"""

import faulthandler
import json
import os
import re
import sys
import unittest
from functools import partial
from pathlib import Path

#: A driver can hang in C, where no exception reaches it, so this limit ends the process.
TEST_S = 180
PLAN = json.loads(Path(os.environ["PHANTOM_SUITE_PLAN"]).read_text())


def is_selected(name):
    if name in PLAN["left_out"]:
        return False
    return name.startswith(PLAN["prefix"]) and (PLAN["tests"] is None or name in PLAN["tests"])


def record(name, status, text=""):
    with Path(PLAN["outcomes"]).open("a") as file:
        file.write(json.dumps([name, status, text]) + "\n")


def flatten(suite):
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


class Result(unittest.TextTestResult):
    """Records each outcome before the next test starts, because that one may hang."""

    def __init__(self, names, *arguments, **options):
        super().__init__(*arguments, **options)
        self._names = names
        self._recorded = set()

    def startTest(self, test):  # noqa: N802  # The name is unittest's.
        self.record_failures_and_skips()
        faulthandler.dump_traceback_later(TEST_S, exit=True, file=sys.__stderr__)
        super().startTest(test)

    def addSuccess(self, test):  # noqa: N802  # As above.
        super().addSuccess(test)
        record(test.id(), "passed")

    def record_failures_and_skips(self):
        unexpected = [(it, "an expected failure passed") for it in self.unexpectedSuccesses]
        for status, cases in (
            ("skipped", self.skipped + self.expectedFailures),
            ("failed", self.errors + self.failures + unexpected),
        ):
            for case, text in cases:
                if (id(case), text) not in self._recorded:
                    self._recorded.add((id(case), text))
                    for name in affected_tests(case, self._names):
                        record(name, status, f"{case}\n{text}")


class Runner(unittest.TextTestRunner):
    """Runs the selected tests of unittest."""

    def run(self, test):
        tests = [it for it in flatten(test) if is_selected(it.id())]
        self.resultclass = partial(Result, [it.id() for it in tests])
        result = super().run(unittest.TestSuite(tests))
        result.record_failures_and_skips()
        record(PLAN["part"], "finished")
        return result


def affected_tests(case, names):
    """A subtest counts for its test, and a fixture for all tests of its class or module."""
    if fixture := re.fullmatch(r"\w+ \((.+)\)", case.id()):
        return [name for name in names if name.startswith(f"{fixture[1]}.")] or [fixture[1]]
    return [getattr(case, "test_case", case).id()]


def stable_name(nodeid):
    """Remove the driver and the server's version, which SQLAlchemy appends to a class's name."""
    return re.sub(r"_postgresql\+\w+", "", nodeid)


def pytest_collection_finish(session):
    session.items[:] = [it for it in session.items if is_selected(stable_name(it.nodeid))]


def pytest_runtest_logreport(report):
    if report.when == "call" or not report.passed:
        record(stable_name(report.nodeid), report.outcome, report.longreprtext)


def pytest_sessionfinish(exitstatus):
    # The statuses of success, failed tests and an empty selection.
    if exitstatus in {0, 1, 5}:
        record(PLAN["part"], "finished")


if __name__ == "__main__":
    # Last, so that the installed package is imported: its sources lack the C extensions.
    sys.path.append(str(Path.cwd()))
    Runner(verbosity=2).run(unittest.defaultTestLoader.discover(PLAN["part"], top_level_dir="."))
