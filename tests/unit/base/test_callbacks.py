"""Callbacks whose call runs none of their work are detected."""

import sys
from functools import partial

import pytest

from phantomdb.base.callbacks import NotRun, check_ran, is_lazy
from phantomdb.base.errors import UsageError
from phantomdb.regions import resolver
from phantomdb.regions.datatypes import DataType
from phantomdb.regions.tables import Column, Table


async def coroutine(*_):
    pass


def generator(*_):
    yield


async def stream():
    yield


class Client:
    async def __call__(self):
        pass


class Awaitable:
    def __await__(self):
        yield


@pytest.mark.parametrize("function", [coroutine, generator, stream, partial(coroutine), Client()])
def test_a_lazy_function_is_known_before_and_after_its_call(function):
    assert is_lazy(function)
    with pytest.raises(NotRun, match="the step returned"):
        check_ran(function(), "the step")


@pytest.mark.parametrize(
    "function",
    [
        Awaitable,
        lambda: map(print, "ab"),
        lambda: [coroutine(), coroutine()],
        lambda: {"refund": generator()},
    ],
)
def test_deferred_work_in_the_result_of_a_plain_function_is_refused(function):
    assert not is_lazy(function)
    with pytest.raises(NotRun):
        check_ran(function(), "the step")


def test_a_resolver_must_return_its_row(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    (tmp_path / "async_resolver.py").write_text("async def merge(conflict): pass")
    with pytest.raises(UsageError, match="plain function"):
        resolver.load(f"{tmp_path}/async_resolver.py:merge")
    key = Column("k", DataType("text", oid=25, typmod=-1), is_required=True, is_generated=False)
    table = Table("public.t", (key,), ("k",), frozenset(), {})
    with pytest.raises(resolver.ResolverFailed, match="coroutine, which nothing runs"):
        resolver.merge(coroutine, table, '["a"]', [None, '["a"]', None])
