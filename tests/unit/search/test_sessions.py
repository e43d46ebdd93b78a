"""Which failed statements the search service repeats, and when."""

from types import SimpleNamespace

import pytest
import trio

from phantomdb.base.errors import PhantomError, by_sqlstate
from phantomdb.server.search.indexes.sessions import ATTEMPTS, Sessions


class Database:
    """A node and its session, whose statements fail with the given SQLSTATEs."""

    in_transaction = is_closed = False

    def __init__(self, *failures):
        self.failures, self.times = list(failures), []
        self.sessions = Sessions(self, SimpleNamespace(random=lambda: 0.5))

    async def connect(self, _role, _timeout_s):
        return self

    async def execute(self, _text):
        self.times.append(trio.current_time())
        if self.failures:
            raise by_sqlstate(self.failures.pop(0), "it failed")
        return "done"


async def test_a_conflict_is_retried_after_growing_pauses(autojump_clock):
    del autojump_clock
    database = Database("40001", "40P01")
    assert await database.sessions.execute("", "UPDATE") == "done"
    first, second, third = database.times
    assert 0 < second - first < third - second


@pytest.mark.parametrize(("sqlstate", "attempts"), [("40003", 1), ("40001", ATTEMPTS + 1)])
async def test_only_conflicts_are_retried_and_not_for_ever(sqlstate, attempts, autojump_clock):
    del autojump_clock
    database = Database(*[sqlstate] * 100)
    with pytest.raises(PhantomError):
        await database.sessions.execute("", "UPDATE")
    assert len(database.times) == attempts
