"""Whose row a new copy sends."""

import pytest

from phantomdb.regions.recopy import MergeOutcome, RowVersion, choose

MIRRORED = {MergeOutcome.FIRST: MergeOutcome.SECOND, MergeOutcome.SECOND: MergeOutcome.FIRST}


@pytest.mark.parametrize(
    ("first", "second", "outcome"),
    [
        (RowVersion("new", 1, is_written=True), RowVersion("old", 9), MergeOutcome.FIRST),
        (RowVersion(None, 1, is_written=True), RowVersion("old", 9), MergeOutcome.FIRST),
        (
            RowVersion("new", 1, is_written=True),
            RowVersion("cast", 9, is_rewritten=True),
            MergeOutcome.FIRST,
        ),
        (RowVersion("cast", 1, is_rewritten=True), RowVersion("old", 9), MergeOutcome.FIRST),
        (RowVersion("old", 1), RowVersion(), MergeOutcome.FIRST),
        (RowVersion("a", is_written=True), RowVersion("a", is_written=True), MergeOutcome.BOTH),
        (RowVersion("a", is_written=True), RowVersion(is_written=True), MergeOutcome.BOTH),
        (RowVersion(is_written=True), RowVersion(is_written=True), MergeOutcome.NEITHER),
        (RowVersion("a", is_written=True), RowVersion("a"), MergeOutcome.NEITHER),
        (RowVersion("a", 1), RowVersion("b", 9), MergeOutcome.UNDECIDED),
        (
            RowVersion("a", is_rewritten=True),
            RowVersion("b", is_rewritten=True),
            MergeOutcome.UNDECIDED,
        ),
    ],
)
def test_the_history_decides_and_never_the_timestamps_of_rows(first, second, outcome):
    assert choose(first, second) is outcome
    assert choose(second, first) is MIRRORED.get(outcome, outcome)
