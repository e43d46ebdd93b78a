"""Whose row a new copy sends."""

import pytest

from phantomdb.regions.recopy import Outcome, Version, choose

MIRRORED = {Outcome.FIRST: Outcome.SECOND, Outcome.SECOND: Outcome.FIRST}


@pytest.mark.parametrize(
    ("first", "second", "outcome"),
    [
        (Version("new", 1, is_written=True), Version("old", 9), Outcome.FIRST),
        (Version(None, 1, is_written=True), Version("old", 9), Outcome.FIRST),
        (Version("new", 1, is_written=True), Version("cast", 9, is_rewritten=True), Outcome.FIRST),
        (Version("cast", 1, is_rewritten=True), Version("old", 9), Outcome.FIRST),
        (Version("old", 1), Version(), Outcome.FIRST),
        (Version("a", is_written=True), Version("a", is_written=True), Outcome.BOTH),
        (Version("a", is_written=True), Version(is_written=True), Outcome.BOTH),
        (Version(is_written=True), Version(is_written=True), Outcome.NEITHER),
        (Version("a", is_written=True), Version("a"), Outcome.NEITHER),
        (Version("a", 1), Version("b", 9), Outcome.UNDECIDED),
        (Version("a", is_rewritten=True), Version("b", is_rewritten=True), Outcome.UNDECIDED),
    ],
)
def test_the_history_decides_and_never_the_timestamps_of_rows(first, second, outcome):
    assert choose(first, second) is outcome
    assert choose(second, first) is MIRRORED.get(outcome, outcome)
