"""Compares the outcomes of an outside suite with its list of known failures.

A list is a TOML file. Each table is named after a cause, and has its `tests`, one on each line.
The tests of a cause with `is_unstable = true` may pass or fail. Those with `is_left_out = true`
would make later tests fail, and run only if they are selected by their full name.
"""

import json
import tomllib
from collections.abc import Iterable
from dataclasses import dataclass

#: A test with several records, such as those of its subtests, has the last of these statuses.
#: A part of a suite is `finished` or `failed`.
STATUSES = ("finished", "skipped", "passed", "failed")


@dataclass(frozen=True, slots=True)
class Outcome:
    """A status, with the error or the reason for the skip."""

    status: str
    text: str = ""


@dataclass(frozen=True, slots=True)
class Cause:
    """The reason for which some tests fail."""

    title: str
    is_unstable: bool = False
    is_left_out: bool = False


def read_outcomes(lines: Iterable[str]) -> dict[str, Outcome]:
    """Merge the records of `recording.py` by test."""
    outcomes = {}
    for name, status, text in map(json.loads, lines):
        earlier = outcomes.get(name, Outcome(status))
        worst = max(earlier.status, status, key=STATUSES.index)
        outcomes[name] = Outcome(worst, f"{earlier.text}\n{text}".strip())
    return outcomes


def read_causes(listing: str) -> dict[str, Cause]:
    """Return the cause of each listed test."""
    causes = {}
    for title, table in tomllib.loads(listing).items():
        for name in table.pop("tests"):
            assert name not in causes, f"{name} is listed twice"
            causes[name] = Cause(title, **table)
    return causes


def fixed_tests(causes: dict[str, Cause], outcomes: dict[str, Outcome]) -> set[str]:
    """Return the listed tests that pass, and the listed parts that finish."""
    passed = {name for name, it in outcomes.items() if it.status in {"passed", "finished"}}
    return {name for name in passed & causes.keys() if not causes[name].is_unstable}


def differences(causes: dict[str, Cause], outcomes: dict[str, Outcome]) -> list[str]:
    """Describe each outcome that contradicts the list."""
    failed = {name for name, it in outcomes.items() if it.status == "failed"}
    ran = {name for name, it in outcomes.items() if it.status != "skipped"}
    kinds = {
        "new failure": failed - causes.keys(),
        "listed, but passes": fixed_tests(causes, outcomes),
        "listed, but did not run": causes.keys() - ran,
    }
    return [f"{kind}: {name}" for kind, names in kinds.items() for name in sorted(names)]


def without_tests(listing: str, names: set[str]) -> str:
    """Remove tests from a list, and the causes that have none left. Other comments stay."""
    removed = {json.dumps(name, ensure_ascii=False) + "," for name in names}
    text = "\n".join(line for line in listing.splitlines() if line.strip() not in removed)
    text = "\n\n".join(it for it in text.split("\n\n") if "tests = [\n]" not in it) + "\n"
    assert not names & read_causes(text).keys(), "each test needs its own line, in double quotes"
    return text
