"""The pytest plugins of the lanes: how tests reach workers, and what they are charged."""

import csv
import os
import re
import subprocess
import sys
from itertools import groupby, product
from pathlib import Path

import pytest
from kit.harness.lanes import unit_of_work

ROOT = Path(__file__).parents[2]
SAMPLE = """
import subprocess, sys, time
import pytest

BURN = "import time\\nwhile time.process_time() < 0.5: pass\\nprint(flush=True)\\ninput()"

@pytest.fixture(scope="session")
def server():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", BURN], **pipes) as process:
        yield process
        process.communicate(b"\\n")

def test_living(server): server.stdout.readline()
def test_ended(): subprocess.run([sys.executable, "-c", BURN], input=b"\\n", check=True)
def test_sleeping(): time.sleep(0.5)
"""

pytestmark = pytest.mark.slow


def test_only_the_sql_files_and_the_crates_are_spread_by_test():
    def units(test):
        return len({unit_of_work(f"{test}[{case}]") for case in ("a", "b::c")})

    assert units("tests/sql/test_files.py::test_a_statement_has_postgresqls_answer") == 2
    assert units("tests/sql/test_files.py::test_distributed_tables_have_postgresqls_answer") == 2
    assert units("rust_core/replication/raft/Cargo.toml::it/scripts") == 2
    assert units("tests/sql/test_plans.py::test_joins") == 1


@pytest.mark.parametrize("options", [[], ["-n1", "--dist=loadfile"]], ids=["alone", "xdist"])
def test_a_test_is_charged_for_its_processes_and_not_for_waiting(tmp_path, options):
    (tmp_path / "test_sample.py").write_text(SAMPLE)
    times = tmp_path / "times.csv"
    command = [sys.executable, "-P", "-m", "pytest", "-c", "pyproject.toml", tmp_path, *options]
    done = subprocess.run(
        [*command, "--cpu-times=3", f"--cpu-times-file={times}"],
        cwd=ROOT,
        env=os.environ | {"PYTEST_ADDOPTS": ""},
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "processor time of tests and their nodes" in done.stdout
    charged = dict.fromkeys(("test_living", "test_ended", "test_sleeping"), 0.0)
    for row in csv.DictReader(times.read_text().splitlines()):
        charged[row["test"].rpartition("::")[2]] += float(row["cpu_s"])
    assert min(charged["test_living"], charged["test_ended"]) > 0.45 > charged["test_sleeping"]


def test_a_seed_fixes_the_order_also_of_fewer_tests_and_keeps_files_together(tmp_path):
    for file in "abcde":
        (tmp_path / f"test_{file}.py").write_text("".join(f"def test_{n}(): 0\n" for n in range(5)))

    def order(seed, *options):
        command = [sys.executable, "-P", "-m", "pytest", "-c", ROOT / "pyproject.toml", "-q", "."]
        command += ["--rootdir=.", "--collect-only", "--benchmark-disable", "--lane=test"]
        printed = subprocess.check_output(
            [*command, f"--shuffle={seed}", *options],
            cwd=tmp_path,
            env=os.environ | {"PYTEST_ADDOPTS": ""},
            text=True,
            timeout=120,
        )
        assert f"ci/test -n0 --shuffle={seed} ." in printed
        return re.findall(r"(?m)^test_(\w)\.py::test_(\d)$", printed)

    first, second = order(0), order(1)
    assert first != second
    assert sorted(first) == sorted(second) == list(product("abcde", "01234"))
    assert len(list(groupby(file for file, _ in first))) == 5
    assert order(0, "--ignore=test_c.py") == [it for it in first if it[0] != "c"]
