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


def test_leaving_only_shortens_the_deadline():
    budget = Budget(lambda: 7.0, limit_s=30)
    budget.abandon(2)
    budget.abandon(9)
    assert budget.deadline == 9
    assert "closing" in budget.timeout_error().message


def test_a_reply_reuses_the_memory_of_what_was_read():
    budget = Budget(lambda: 0.0, limit_bytes=100)
    budget.charge(80)
    budget.charge_reply(50)
    budget.charge_reply(40)
    assert budget.charged_bytes == 90
    with pytest.raises(OverBudget):
        budget.charge_reply(11)


def test_parts_share_the_memory_of_the_whole():
    whole = Budget(lambda: 0.0, limit_bytes=100)
    first, second = whole.part(), whole.part()
    first.charge(60)
    with pytest.raises(OverBudget):
        second.charge(60)
    first.release(60)
    second.charge(60)
    assert (whole.charged_bytes, first.charged_bytes, second.charged_bytes) == (60, 0, 60)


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
