"""The lanes that the scripts in ci/ run hold every Python and Rust test, each exactly once."""

import ast
import os
import re
import shlex
import subprocess
import sys
from collections import Counter
from functools import cache
from pathlib import Path

import pytest
from kit.harness.crates import DRIVEN_BY_PYTHON
from kit.harness.lanes import LANES

ROOT = Path(__file__).parents[2]

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@cache
def collected(*options):
    command = [sys.executable, "-P", "-m", "pytest", "--collect-only", "-q", *options]
    done = subprocess.run(
        [*command, "-o", "testpaths=tests rust_core"],
        cwd=ROOT,
        env=os.environ | {"PYTEST_ADDOPTS": ""},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return re.findall(r"(?m)^(?:tests|rust_core)/\S+::.*$", done.stdout)


def test_the_lanes_together_collect_every_test_once():
    found = Counter(test for lane in LANES for test in collected("--lane", lane))
    assert found == Counter(collected())


def test_the_parts_of_the_nightly_script_run_each_nightly_test_once():
    parts = re.findall(r" lane nightly (.*) --no-skips", (ROOT / "ci" / "nightly").read_text())
    found = Counter(
        test for part in parts for test in collected("--lane", "nightly", *shlex.split(part))
    )
    assert found == Counter(collected("--lane", "nightly"))


def test_every_python_test_in_the_sources_is_collected():
    written = {
        (path.relative_to(ROOT).as_posix(), node.name)
        for path in (ROOT / "tests").rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and node.name.startswith("test_")
    }
    ids = (test.partition("[")[0].split("::") for test in collected() if test.startswith("tests/"))
    assert written == {(parts[0], parts[-1]) for parts in ids}


def test_every_rust_test_in_the_sources_is_collected():
    # Other attributes and comments may stand between `#[test]` and its function.
    test = re.compile(r"#\[test\]\n(?:\s*(?:#\[|//).*\n)*\s*fn (\w+)")
    written = {
        (manifest.relative_to(ROOT).as_posix(), name)
        for manifest in (ROOT / "rust_core").rglob("Cargo.toml")
        for path in manifest.parent.rglob("*.rs")
        for name in test.findall(path.read_text())
    }
    ids = (test.split("::") for test in collected() if test.startswith("rust_core/"))
    found = {(manifest, name.split("/")[-1]) for manifest, name in ids}
    assert written - found == {("rust_core/server/reactor/Cargo.toml", DRIVEN_BY_PYTHON)}
