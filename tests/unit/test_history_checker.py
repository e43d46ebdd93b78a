"""The checker of histories reports each kind of anomaly, and accepts the nearest legal history."""

import pytest
from kit.transactions.histories.checker import Read, Transaction, find_cycle


def cycle(history, final, *, real_time=True):
    return sorted(it.number for it in find_cycle(history, final, real_time=real_time))


def test_two_inserts_that_miss_each_other_are_a_cycle():
    final = {1: [1], 2: [2]}
    first = Transaction(1, 0, 9, reads=[Read([1, 2], {})], appends=[1])
    for read, expected in [
        (Read([1, 2], {}), [1, 2]),
        (Read([1, 2], {1: [1]}), []),
        (Read([1, 2], {}, length=2), []),
    ]:
        assert cycle([first, Transaction(2, 0, 9, reads=[read], appends=[2])], final) == expected


def test_a_row_that_has_left_a_result_orders_the_reader_after_its_writer():
    unknown = Transaction(1, 0, appends=[1, 2])
    for found, expected in ({2: []}, [1, 2]), ({}, []), ({1: [], 2: []}, []):
        reader = Transaction(2, 0, 9, reads=[Read([1, 2], found, wants_shorter=True)])
        assert cycle([unknown, reader], {1: [1], 2: [1]}) == expected


def test_appends_in_opposite_orders_are_a_cycle():
    history = [Transaction(number, 0, 9, appends=[1, 2]) for number in (1, 2)]
    assert cycle(history, {1: [1, 2], 2: [2, 1]}) == [1, 2]


@pytest.mark.parametrize(("acknowledged_at", "expected"), [(1, [1, 2]), (3, []), (None, [])])
def test_a_read_is_stale_only_after_an_acknowledgement(acknowledged_at, expected):
    history = [
        Transaction(1, 0, acknowledged_at, appends=[1]),
        Transaction(2, 2, 4, reads=[Read([1], {})]),
    ]
    assert cycle(history, {1: [1]}) == expected
    assert cycle(history, {1: [1]}, real_time=False) == []


@pytest.mark.parametrize(
    ("transaction", "final", "message"),
    [
        (Transaction(1, 0, is_refused=True, appends=[1]), {1: [1]}, "refused"),
        (Transaction(1, 0, 1, appends=[1]), {}, "lost"),
        (Transaction(1, 0, appends=[1, 2]), {1: [1]}, "lost"),
        (Transaction(1, 0, 1, appends=[1]), {1: [1, 1]}, "repeated"),
        (Transaction(1, 0, 1), {1: [2]}, "without a writer"),
        (Transaction(1, 0, 1, reads=[Read([1], {1: [2]})]), {}, "uncommitted"),
        (Transaction(1, 0, 1, reads=[Read([1], {1: []})]), {}, "does not match"),
        (Transaction(1, 0, 1, reads=[Read([1], {}, wants_shorter=True)]), {}, "missing"),
    ],
)
def test_an_anomaly_without_a_cycle_is_reported(transaction, final, message):
    with pytest.raises(AssertionError, match=message):
        cycle([transaction], final)
