import sys

import pytest

from phantomdb import Retry, Saga
from phantomdb.base.errors import UsageError
from phantomdb.sagas.loading import load


def reserve(_):
    pass


async def asynchronous(_):
    pass


@pytest.mark.parametrize(
    ("declare", "message"),
    [
        (lambda saga: saga.step(reserve), "already has a step named 'reserve'"),
        (lambda saga: saga.step(name="second", pivot=True)(reserve), "already has one"),
        (lambda saga: saga.step(asynchronous), "plain function"),
        (lambda saga: saga.step(name="b", compensate="undo")(reserve), "must be a function"),
        (lambda saga: saga.step(retry=3), "phantomdb.Retry"),
        (lambda _: Saga(""), "name of a saga"),
        (lambda _: Saga("order", version="2"), "version"),
        (lambda _: Saga("order", deadline_s=float("nan")), "deadline_s"),
        (lambda _: Retry(attempts=0), "attempts"),
    ],
)
def test_a_bad_declaration_is_refused(declare, message):
    saga = Saga("order")
    assert saga.step(pivot=True)(reserve) is reserve
    with pytest.raises((TypeError, ValueError), match=message):
        declare(saga)
    assert len(saga.steps) == 1


def test_pauses_double_up_to_their_limit():
    retry = Retry(attempts=10**6, first_s=1, max_s=5)
    assert [retry.pause_s(failures) for failures in (1, 2, 3, 4, 10**5)] == [1, 2, 4, 5, 5]


@pytest.fixture
def module(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    yield tmp_path / "shop_under_test.py"
    sys.modules.pop("shop_under_test", None)


@pytest.mark.parametrize("by_path", [False, True])
def test_a_module_gives_each_of_its_sagas_once(module, by_path):
    module.write_text("from phantomdb import Saga\na = b = Saga('x')\nc = Saga('x', version=2)")
    assert [saga.version for saga in load(str(module) if by_path else module.stem)] == [1, 2]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("import not_installed", "No module named 'not_installed'"),
        ("def (", "SyntaxError"),
        ("raise SystemExit", "SystemExit"),
        ("", "defines no saga"),
        ("from phantomdb import Saga\na, b = Saga('x'), Saga('x')", "twice"),
    ],
)
def test_a_bad_module_is_refused(module, text, message):
    module.write_text(text)
    with pytest.raises(UsageError, match=message):
        load(module.stem)
