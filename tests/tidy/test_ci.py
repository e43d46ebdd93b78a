"""The scripts in ci/, the workflows and the manifests agree with each other."""

import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]
NIGHTLY = (ROOT / "ci" / "nightly").read_text()


def find(pattern, text):
    [found] = re.findall(pattern, text, re.MULTILINE)
    return found


def features(*selection):
    """Return each crate of a build with its features, as `name version features`."""
    command = ["cargo", "tree", "--offline", "--locked", "--prefix=none", "--format={p} {f}"]
    # Without a target, the tree merges a build dependency with the same crate in the product.
    command.append("--target=x86_64-unknown-linux-gnu")
    tree = subprocess.run(
        [*command, *selection], cwd=ROOT, check=True, capture_output=True, text=True, timeout=200
    )
    lines = (line.removesuffix(" (*)") for line in tree.stdout.splitlines())
    return {line for line in lines if line and not line.startswith("phantom_py ")}


def test_the_test_wheel_and_the_rust_tests_share_one_build():
    wheel = features("--package=phantom_py", "--features=dev-dependencies", "--edges=no-dev")
    names = {line.split()[0] for line in wheel}
    tests = {line for line in features("--workspace") if line.split()[0] in names}
    assert wheel == tests, "see the feature dev-dependencies in rust_core/py/Cargo.toml"


def test_the_nightly_workflow_runs_every_part():
    workflow = (ROOT / ".github" / "workflows" / "nightly.yml").read_text()
    parts = find(r"^parts=\((.*)\)$", NIGHTLY).split()
    assert find(r"part: \[(.*)\]", workflow).split(", ") == parts
    assert re.findall(r"(?m)^    (\w+)\)", NIGHTLY) == parts


def test_the_nightly_seeds_reach_the_assertion_on_rare_events():
    scenario = (ROOT / "rust_core/server/reactor/tests/it/statements/scenario.rs").read_text()
    needed = int(find(r"^const SEEDS_FOR_RARE_EVENTS: u64 = (\d+);", scenario))
    assert int(find(r"^seeds=(\d+)$", NIGHTLY)) >= needed
