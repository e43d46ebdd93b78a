"""Which failed transactions the runner repeats, and which jobs share one."""

from types import SimpleNamespace

import pytest
import trio

from phantomdb.base.budget import OverBudget
from phantomdb.base.errors import by_sqlstate
from phantomdb.server.redis.store.job import FunctionJob
from phantomdb.server.redis.store.keyspace import CommandCounts
from phantomdb.server.redis.store.runner import Runner
from phantomdb.server.redis.store.transaction import Access


class Database:
    """A node and its session, whose commits fail with the given SQLSTATEs."""

    in_transaction = is_closed = False
    role = ""

    def __init__(self, *failures):
        self.failures, self.commits = list(failures), 0
        bindings = SimpleNamespace(bound={b"": None}, is_bound=lambda *_: True)
        random = SimpleNamespace(random=lambda: 0)
        self.runner = Runner(
            self,
            SimpleNamespace(
                bindings=bindings, counts=CommandCounts(), random=random, new_version=int
            ),
            waiters=(),
        )

    async def connect(self, _role, _timeout_s):
        return self

    async def execute(self, _text):
        pass

    async def execute_many(self, _statements):
        await trio.sleep(1)
        self.commits += 1
        if self.failures:
            raise by_sqlstate(self.failures.pop(0), "it failed")
        return []


def a_write():
    async def run(databases):
        await databases.transaction.write("UPDATE", ())
        return 1

    return FunctionJob("incr", Access.WRITE, [(0, b"key")], run)


@pytest.mark.parametrize(
    ("sqlstate", "code"),
    [("40003", b"UNKNOWN"), ("57014", b"UNKNOWN"), ("XX000", b"UNKNOWN"), ("53100", b"MISCONF")],
)
async def test_a_commit_that_may_have_happened_is_reported_and_not_repeated(
    sqlstate, code, autojump_clock
):
    del autojump_clock
    database, jobs = Database("40001", "40P01", sqlstate), [a_write(), a_write()]
    await database.runner.run("", jobs)
    assert [job.reply.text.split()[0] for job in jobs] == [code, code]
    assert database.commits == 3


async def test_jobs_that_wait_for_one_key_share_a_commit(autojump_clock):
    del autojump_clock
    database, jobs = Database(), [a_write() for _ in range(50)]
    async with trio.open_nursery() as nursery:
        database.runner.start(nursery)
        for job in jobs:
            nursery.start_soon(database.runner.run, "", [job])
    assert ([job.reply for job in jobs], database.commits) == ([1] * 50, 2)


def an_overrun(attempts):
    async def run(_databases):
        attempts.append(True)
        raise OverBudget

    return FunctionJob("sunion", Access.WRITE, [(0, b"key")], run)


async def test_a_job_over_its_budget_fails_once_and_its_batch_commits_without_it(autojump_clock):
    del autojump_clock
    database, attempts = Database(), []
    jobs = [a_write(), a_write(), an_overrun(attempts), a_write()]
    async with trio.open_nursery() as nursery:
        database.runner.start(nursery)
        for job in jobs:
            nursery.start_soon(database.runner.run, "", [job])
            await trio.sleep(0.01)
    assert jobs.pop(2).reply.text.endswith(b"too long; nothing was changed")
    assert ([job.reply for job in jobs], len(attempts), database.commits) == ([1] * 3, 1, 2)


async def test_the_jobs_of_a_client_stop_before_the_one_that_spends_their_budget(autojump_clock):
    del autojump_clock
    database, jobs = Database(), [a_write(), an_overrun([]), a_write()]
    assert await database.runner.run("", jobs) == 1
    assert (jobs[0].reply, jobs[2].reply, database.commits) == (1, None, 1)


async def test_an_interrupted_commit_has_an_unknown_outcome(autojump_clock):
    del autojump_clock

    async def interrupted(_statements):
        raise OverBudget

    database, job = Database(), a_write()
    database.execute_many = interrupted
    await database.runner.run("", [job])
    assert job.reply.text.startswith(b"UNKNOWN")
