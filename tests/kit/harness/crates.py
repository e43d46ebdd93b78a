"""A pytest plugin that collects the crates' Rust tests, and runs each in a process of its own.

    pytest rust_core/replication/raft -k scripts

Rust and Python tests thus share the lanes, the workers and the list of the slowest tests.
`#[ignore = "slow"]` is the marker `slow`. Run as a script, this module only builds the tests.
"""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
#: Seeds of each simulation, unless `PHANTOM_SEEDS` is set.
SEEDS = 4
#: Generous, because one test may run hundreds of seeds, on the processor time that others leave.
TIMEOUT_S = 10_800
#: An ignored function that is no test by itself: tests/fault/test_workloads.py drives it.
DRIVEN_BY_PYTHON = "clients_of_processes_get_correct_answers"
#: Cargo's arguments for each build, by the prefix of its programs' names. Selecting the whole
#: workspace gives the crates the wheel's features, so they are compiled once for both.
_BUILDS = {"": ["--workspace"], "loom-": ["--package=phantom_base", "--features=model"]}
#: Names the file in which this module, run as a script, lists the programs for pytest's workers.
_LIST_VARIABLE = "PHANTOM_TEST_PROGRAMS"


@dataclass(frozen=True)
class Program:
    """A compiled test harness: `lib` has a crate's unit tests, `it` its integration tests."""

    name: str
    crate_directory: Path
    executable: str

    def tests(self, *options: str) -> list[str]:
        command = [self.executable, "--list", "--format=terse", *options]
        listed = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60)
        return re.findall(r"(?m)^(\S+): test$", listed.stdout)


@cache
def programs() -> dict[tuple[str, str], Program]:
    """Return the programs by crate folder and name, from the list of a script or a new build."""
    listed = os.environ.get(_LIST_VARIABLE)
    rows = json.loads(Path(listed).read_text()) if listed else _build()
    found = {(Path(at).name, name): Program(name, Path(at), file) for name, at, file in rows}
    return dict(sorted(found.items()))


def _build() -> list[tuple[str, str, str]]:
    """Build what is out of date, and return each program's name, crate folder and file."""
    found = []
    for prefix, selection in _BUILDS.items():
        command = [ROOT / "ci" / "cargo", "test", "--locked", "--no-run", *selection]
        command += ["--message-format=json-render-diagnostics"]
        built = subprocess.run(command, check=True, stdout=subprocess.PIPE)
        for artifact in map(json.loads, built.stdout.splitlines()):
            if artifact.get("executable") and artifact["profile"]["test"]:
                target, directory = artifact["target"], Path(artifact["manifest_path"]).parent
                name = prefix + ("lib" if target["kind"] == ["lib"] else target["name"])
                found.append((name, str(directory), artifact["executable"]))
    return found


class RustTest(pytest.Item):
    obj = None  # pytest-trio expects the attribute on every item.

    def __init__(self, *, program: Program, test: str, parent: pytest.Collector, name: str) -> None:
        super().__init__(name, parent)
        self._program, self._test = program, test

    def runtest(self) -> None:
        done = subprocess.run(
            [self._program.executable, "--exact", "--include-ignored", self._test],
            cwd=self._program.crate_directory,
            env={"PHANTOM_SEEDS": str(SEEDS)} | os.environ,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            check=False,
        )
        if done.returncode != 0 or "test result: ok. 1 passed" not in done.stdout:
            pytest.fail(f"exit code {done.returncode}\n{done.stdout}", pytrace=False)

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, self.name


class Crate(pytest.File):
    def collect(self) -> Iterator[RustTest]:
        for (folder, _), program in programs().items():
            if folder != self.path.parent.name:
                continue
            ignored = program.tests("--ignored")
            for test in program.tests():
                if test.endswith(f"::{DRIVEN_BY_PYTHON}"):
                    continue
                name = f"{program.name}/{test.replace('::', '/')}"
                item = RustTest.from_parent(self, name=name, program=program, test=test)
                item.add_marker(pytest.mark.timeout(TIMEOUT_S))
                if test in ignored:
                    item.add_marker(pytest.mark.slow)
                yield item


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> Crate | None:
    if file_path.name == "Cargo.toml" and file_path.is_relative_to(ROOT / "rust_core"):
        return Crate.from_parent(parent, path=file_path)
    return None


if __name__ == "__main__":
    Path(os.environ.get(_LIST_VARIABLE, os.devnull)).write_text(json.dumps(_build()))
