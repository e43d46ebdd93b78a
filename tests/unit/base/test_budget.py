"""The budget of a request."""

import pytest

from phantomdb.base.budget import Budget, OverBudget, Spending, charge, current


def test_a_charge_past_the_limit_is_refused_and_not_counted():
    budget = Budget(lambda: 0.0, limit_bytes=2 << 20)
    budget.charge(1 << 20)
    with pytest.raises(OverBudget, match="more than 2 MiB") as caught:
        budget.charge((1 << 20) + 1)
    assert caught.value.is_memory
    budget.charge(1 << 20)
    budget.release(5)
    assert budget.charged_bytes == (2 << 20) - 5


def test_the_deadline_counts_from_the_start():
    times = iter([100.0, 101.9, 102.0])
    budget = Budget(lambda: next(times), limit_s=2)
    budget.check_time()
    with pytest.raises(OverBudget, match="longer than 2 s") as caught:
        budget.check_time()
    assert not caught.value.is_memory


def test_only_request_code_is_charged():
    budget = Budget(lambda: 0.0)
    charge(1)
    with Spending(budget):
        charge(2)
        with Spending(None):
            assert current() is None
            charge(4)
        assert current() is budget
    assert current() is None
    assert budget.charged_bytes == 2
