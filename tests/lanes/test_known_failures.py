"""An outside suite passes only if exactly its listed tests fail."""

import json

import pytest
from kit.clients.outside_suites import FOLDER, SUITES
from kit.harness.known_failures import (
    differences,
    fixed_tests,
    read_causes,
    read_outcomes,
    without_tests,
)

LISTING = """\
# A heading.

["no money"]
tests = [
    "a",
]

# A remark.
["a race"]
is_unstable = true
tests = [
    "b",
]
"""
CAUSES = read_causes(LISTING)


def outcomes_of(records):
    return read_outcomes(json.dumps([*it.split(), ""]) for it in records.split(","))


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ("a failed, b failed, c passed, d skipped", []),
        ("a failed, a passed, b passed", []),
        ("a failed, b failed, c passed, c failed", ["new failure: c"]),
        ("a passed, b failed", ["listed, but passes: a"]),
        ("a finished, b failed", ["listed, but passes: a"]),
        ("a skipped", ["listed, but did not run: a", "listed, but did not run: b"]),
    ],
)
def test_each_outcome_that_contradicts_the_list_is_reported(records, expected):
    assert differences(CAUSES, outcomes_of(records)) == expected


def test_a_rewrite_removes_only_fixed_tests_and_their_empty_causes():
    fixed = fixed_tests(CAUSES, outcomes_of("a passed, b passed, c failed"))
    removed = '["no money"]\ntests = [\n    "a",\n]\n\n'
    assert without_tests(LISTING, fixed) == LISTING.replace(removed, "")


@pytest.mark.parametrize("name", SUITES)
def test_each_list_can_be_rewritten(name):
    listing = (FOLDER / f"{SUITES[name].program.lower()}.toml").read_text()
    assert without_tests(listing, set()) == listing
    assert "tests = [" not in without_tests(listing, set(read_causes(listing)))
