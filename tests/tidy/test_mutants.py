"""Every mutant is tried by `ci/gates`."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def test_the_gates_list_exactly_the_mutants_that_exist():
    core = "".join(it.read_text() for it in ROOT.glob("rust_core/**/src/**/*.rs"))
    replacements = (ROOT / "tests/kit/harness/mutants.py").read_text()
    of_core = re.findall(r'mutant!\(\s*"(\w+)"', core)
    of_control_plane = re.findall(r'^    "(\w+)": \(', replacements, re.MULTILINE)

    table = (ROOT / "ci/gates").read_text().partition('table="')[2].partition('"')[0]
    assert {line.split()[0] for line in table.splitlines()} == {*of_core, *of_control_plane}
