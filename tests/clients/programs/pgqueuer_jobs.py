"""PgQueuer installs and verifies its schema, works off jobs, and reports on them.

Takes the URL of an empty database.
"""

import asyncio
import logging
import subprocess
import sys
from collections import Counter
from datetime import timedelta

import asyncpg
from pgqueuer import AsyncpgPoolDriver, PgQueuer, Queries, RetryRequested
from pgqueuer.types import QueueExecutionMode

URL = sys.argv[1]
HOUR = timedelta(hours=1)
logging.getLogger("pgqueuer").setLevel(logging.CRITICAL)
done = asyncio.Queue()


def command(*arguments):
    program = sys.executable, "-m", "pgqueuer", f"--pg-dsn={URL}"
    subprocess.run([*program, *arguments], check=True)


def worker(pool):
    queuer = PgQueuer(AsyncpgPoolDriver(pool))

    @queuer.entrypoint("note", concurrency_limit=4)
    async def note(job):
        await done.put(job.payload)

    @queuer.entrypoint("flaky")
    async def flaky(job):
        if job.attempts == 0:
            raise RetryRequested

    @queuer.entrypoint("broken", on_failure="hold")
    async def broken(_job):
        raise ConnectionError("every attempt fails")

    return queuer


async def drain(pool, queries):
    """Two workers share a queue, and each job runs once."""
    payloads = [bytes([n]) for n in range(20)]
    await queries.enqueue(["note"] * 20, payloads, list(range(20)))
    [flaky] = await queries.enqueue("flaky", None)
    [broken] = await queries.enqueue("broken", None)
    [cancelled] = await queries.enqueue("note", b"first", dedupe_key="once")
    assert await queries.enqueue("note", b"again", dedupe_key="once", on_conflict="skip") == [None]
    await queries.mark_job_as_cancelled([cancelled])
    assert sum(it.count for it in await queries.queue_size()) == 22

    options = {"mode": QueueExecutionMode.drain, "dequeue_timeout": timedelta(seconds=1)}
    while await queries.queued_work(["note", "flaky", "broken"]):
        await asyncio.gather(*(worker(pool).qm.run(**options) for _ in range(2)))
    assert sorted(done.get_nowait() for _ in range(done.qsize())) == payloads
    statuses = dict(await queries.job_status([flaky, broken, cancelled]))
    assert statuses == {flaky: "successful", broken: "failed", cancelled: "canceled"}

    counts = Counter()
    for bucket in await queries.log_statistics(None, HOUR):
        counts[bucket.status] += bucket.count
    assert counts["successful"] == 21
    assert "note" in {it.entrypoint for it in await queries.job_duration_percentiles(HOUR)}
    assert await queries.throughput_timeseries(HOUR)
    assert len(await queries.schema_info()) == 4


async def serve(pool, queries):
    """A worker runs a schedule. It polls for jobs once an hour, so NOTIFY must wake it."""
    queuer = worker(pool)
    has_ticked = asyncio.Event()

    @queuer.schedule("tick", "* * * * * *")
    async def tick(_schedule):
        has_ticked.set()

    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
        tasks.create_task(queuer.run(dequeue_timeout=HOUR))
        await has_ticked.wait()
        await queries.enqueue("note", b"late")
        assert await done.get() == b"late"
        queuer.shutdown.set()


async def main():
    async with asyncpg.create_pool(URL) as pool:
        queries = Queries(AsyncpgPoolDriver(pool))
        plan = await queries.plan_upgrade()
        assert not plan.statements, plan
        await drain(pool, queries)
        await serve(pool, queries)


command("install")
command("verify", "--expect=present")
command("autovac")
asyncio.run(main())
command("uninstall")
command("verify", "--expect=absent")
