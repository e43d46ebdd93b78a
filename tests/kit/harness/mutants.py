"""Runs Python tests for `ci/gates`, under the mutant that `PHANTOM_MUTANT` names.

    python -P tests/kit/harness/mutants.py FILE KEYWORD

Nodes inherit that variable, which activates a mutant of the core. A mutant of the control plane is
a replacement of text, which is made in a temporary copy of the installed package.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import phantomdb

INSTALLED = Path(phantomdb.__file__).parent
#: The file, the text and its replacement.
REPLACEMENTS = {
    "split_reuses_a_left_set": ("control/sharding/groups.py", " | change.left_sets()", ""),
    "feed_reads_through_a_split": (
        "server/admin/changes/followed.py",
        "await with_splits(changes, it, start)",
        "it",
    ),
    "split_fills_a_disk": (
        "control/sharding/split_policy.py",
        "min(spare_bytes)",
        "max(spare_bytes)",
    ),
    "hot_group_circles": ("control/sharding/relief.py", "moves if is_worth_it else []", "moves"),
    "relief_does_not_wait": ("control/sharding/relief.py", "now - since >= self._after_s", "True"),
    "relief_undoes_an_operators_move": (
        "control/sharding/relief.py",
        "it.group not in pinned",
        "True",
    ),
    "relief_ignores_regions": (
        "control/sharding/relief.py",
        "cluster.policy.is_preferred(old)",
        "False",
    ),
    "unknown_load_counts_as_zero": (
        "control/sharding/rebalancing/survey.py",
        "all(map(self.loads.current",
        "any(map(self.loads.current",
    ),
    "balancing_undoes_relief": (
        "control/sharding/load.py",
        "load > bound for load in after",
        "False for load in after",
    ),
    "homes_overload_their_sender": ("control/sharding/following.py", "if is_busy or", "if"),
    "empty_home_counts_as_unused": (
        "control/catalog/distribution/tables.py",
        "set(self.homes)",
        "set()",
    ),
    "recovery_skips_home_sequences": (
        "tools/recovery/catalog.py",
        "keys.sequences(it.groups[0])",
        "keys.SEQUENCES",
    ),
}


def mutated(name: str) -> tuple[str, str]:
    """Return the file of a mutant, and its new text."""
    file, old, new = REPLACEMENTS[name]
    source = (INSTALLED / file).read_text()
    assert source.count(old) == 1, f"the mutant {name} no longer fits {file}"
    return file, source.replace(old, new)


def main(tests: str, keyword: str) -> int:
    # The run without a mutant fails on an outdated replacement, which would later seem caught.
    mutants = {name: mutated(name) for name in REPLACEMENTS}
    environment = dict(os.environ)
    with tempfile.TemporaryDirectory() as scratch:
        if environment.get("PHANTOM_MUTANT") in mutants:
            file, text = mutants[environment.pop("PHANTOM_MUTANT")]
            copy = shutil.copytree(INSTALLED, Path(scratch, "phantomdb"))
            (copy / file).write_text(text)
            environment["PYTHONPATH"] = scratch
        command = [
            sys.executable,
            "-P",
            "-m",
            "pytest",
            "--quiet",
            "--exitfirst",
            tests,
            "-k",
            keyword,
        ]
        return subprocess.run(command, env=environment, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
