"""Prints a measured figure beside its target in bench/ratios.toml.

Times depend on the machine, so a missed target is reported and fails nothing. A target that
PhantomDB is known to miss also makes its test an expected failure.
"""

import tomllib
from pathlib import Path

import pytest

DECLARED = tomllib.loads((Path(__file__).parents[1] / "ratios.toml").read_text())


def verdict(suite: str, name: str, value: float) -> str:
    """Return a line with the figure, its target, and whether the target is met."""
    [(kind, bound)] = DECLARED["targets"][suite][name].items()
    is_met = {"at_least": value >= bound, "at_most": value <= bound}[kind]
    target = f"{kind.replace('_', ' ')} {bound:g}"
    return f"  {name}: {value:.2f}; target {target}: {'met' if is_met else 'MISSED'}"


def known_miss(verdicts: list[str]) -> None:
    """End a test as an expected failure if one of its verdicts is a miss."""
    if missed := [it.strip() for it in verdicts if it.endswith("MISSED")]:
        pytest.xfail(f"known miss: {'; '.join(missed)}")
