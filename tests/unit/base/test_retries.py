"""The classes of SQLSTATEs, and the pauses between attempts."""

from itertools import islice
from types import SimpleNamespace

import pytest

from phantomdb.base import retries


def test_two_characters_stand_for_a_whole_class():
    both = retries.CONNECTION_FAILED | retries.CONFLICT
    codes = ("08001", "08P01", "40001", "40003", "00008", "", None)
    assert [it for it in codes if it in both] == ["08001", "08P01", "40001"]


@pytest.mark.parametrize("sqlstate", ["40003", "08006", "57P01", "57014", "XX000"])
def test_an_unknown_outcome_never_counts_as_without_effect(sqlstate):
    safe = retries.WRITE_RACE | retries.LOCK_TIMEOUT | retries.NO_QUORUM | retries.OVERLOADED
    assert sqlstate not in safe


def test_pauses_double_up_to_their_limit():
    pauses = retries.backoff(SimpleNamespace(random=lambda: 0.5), first_s=2, max_s=10)
    assert list(islice(pauses, 5)) == [1, 2, 4, 5, 5]
