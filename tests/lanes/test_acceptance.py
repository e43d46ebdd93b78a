"""The acceptance suite is whole, and its script and plugin do what they say."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from kit.harness.acceptance import SUITE
from kit.harness.named import read_target
from kit.ratios import RATIOS

from phantomdb.base.world import Address

ROOT = Path(__file__).parents[2]
SCRIPT = ROOT / "tests" / "integration" / "run_integration_tests.sh"
PYTEST = [sys.executable, "-P", "-m", "pytest"]

pytestmark = pytest.mark.slow


def run(command, **variables):
    variables = os.environ | {"PYTEST_ADDOPTS": "", "PYTHON": sys.executable} | variables
    return subprocess.run(
        command, cwd=ROOT, env=variables, capture_output=True, text=True, check=False, timeout=280
    )


def collected(command, **variables):
    # pytest-benchmark warns if it finds the variables of an xdist worker, unless it is disabled.
    done = run([*command, "--collect-only", "--benchmark-disable", "-q"], **variables)
    assert done.returncode == 0, done.stdout + done.stderr
    return set(re.findall(r"(?m)^(?:tests|bench)/\S+::.*$", done.stdout))


def missing(folder, found):
    """Return the suite's names in a folder that are not among the collected tests."""
    functions = {it.partition("[")[0] for it in found}
    files = {file: classes for file, classes in SUITE["tests"].items() if file.startswith(folder)}
    wanted = {
        f"{file}::{name}" if owner == "functions" else f"{file}::{owner}::{name}"
        for file, classes in files.items()
        for owner, names in classes.items()
        for name in names
    }
    return sorted((wanted - functions) | (files.keys() - {it.split("::")[0] for it in found}))


def test_the_script_collects_every_name_of_the_suite(tmp_path):
    found = collected([SCRIPT, "all"], PHANTOMDB_TEST_RESULTS=str(tmp_path))
    assert not missing("tests/", found)
    targets = SUITE["targets"].keys() | SUITE["full_size_targets"].keys()
    assert targets <= {it.split("::")[-1].partition("[")[0] for it in found}


def test_the_performance_suite_enforces_every_target(tmp_path):
    found = collected([SCRIPT, "performance"], PHANTOMDB_TEST_RESULTS=str(tmp_path))
    assert not SUITE["targets"].keys() - {it.split("::")[-1].partition("[")[0] for it in found}
    assert re.search(r"(?ms)^performance\)$[^;]* --targets\)$", SCRIPT.read_text())


def test_the_benchmarks_of_the_suite_and_of_the_ratios_exist():
    found = collected([*PYTEST, "bench/suites"])
    assert not missing("bench/", found)
    assert {f"bench/suites/{it['test']}" for it in RATIOS.values()} <= found


def test_the_other_suites_together_are_all(tmp_path):
    suites = re.findall(r"(?m)^  ([a-z]+)   +(?!a suite)\w", run([SCRIPT, "help"]).stdout)
    found = {it: collected([SCRIPT, it], PHANTOMDB_TEST_RESULTS=str(tmp_path)) for it in suites}
    assert found.pop("all") == set().union(*found.values())
    assert len(found) == 8
    assert run([SCRIPT, "nonsense"]).returncode == 2


def test_a_missed_target_and_a_skip_fail_and_are_reported(tmp_path):
    (tmp_path / "test_sample.py").write_text(
        "import pytest\n"
        "def test_cache_throughput(record_property): record_property('commands_per_s', 999.0)\n"
        "def test_master_failover(record_property): record_property('failover_s', 1.5)\n"
        "def test_skipped(): pytest.skip('no reason')\n"
    )
    command = [*PYTEST, "-c", "pyproject.toml", tmp_path, f"--report={tmp_path}/report.md"]
    assert run(command).returncode == 0
    assert "commands_per_s 999 (at least 1000: MISSED)" in (tmp_path / "report.md").read_text()
    assert run([*command, "--targets", "--no-skips"]).returncode == 1
    report = (tmp_path / "report.md").read_text()
    assert "Scenarios: 2 failed, 1 passed" in report
    assert re.search(r"test_master_failover +\| pass +(\| [\d.]+ +){6}\| failover_s 1.5", report)
    assert "commands_per_s is 999.0; its target is at least 1000" in report


@pytest.mark.parametrize(
    "source",
    [
        "pytest.importorskip('no_such_module')",
        "@pytest.mark.skipif(True, reason='none')\ndef test_marked(): pass",
        "@pytest.mark.xfail\ndef test_expected(): assert False",
    ],
    ids=["module", "marker", "xfail"],
)
def test_any_kind_of_skip_fails_a_run_without_skips(tmp_path, source):
    (tmp_path / "test_skips.py").write_text(f"import pytest\n{source}\n")
    (tmp_path / "test_passes.py").write_text("def test_passes(): pass\n")
    command = [*PYTEST, "-c", "pyproject.toml", tmp_path]
    assert run(command).returncode == 0
    refused = run([*command, "--no-skips"])
    assert refused.returncode != 0
    assert "the test was skipped" in refused.stdout


def test_the_environment_names_a_cluster():
    assert read_target({"REDIS_HOST": "cache"}) is None
    target = read_target({"RUVECTOR_HOST": "db", "REDIS_HOST": "cache"})
    assert (target.pg, target.resp) == (Address("db", 5432), Address("cache", 6379))
    assert read_target({"PHANTOMDB_TEST_HOST": "db"}).resp is None
    with pytest.raises(ValueError, match="PHANTOMDB_TEST_PG_PORT"):
        read_target({"PHANTOMDB_TEST_HOST": "db", "PHANTOMDB_TEST_PG_PORT": "x"})
